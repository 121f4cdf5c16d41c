//! Why a step has failed.

use std::fmt::Display;

use corelog_client::failure::refusal;
use corelog_client::nonblocking;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Error {
    /// Another attempt may succeed.
    Transient(String),
    /// The operator must act; the text says how.
    Final(String),
    /// The same, but the store lacks what the order needs, so a repeated order would fail too.
    Refused(String),
}

impl From<nonblocking::Error> for Error {
    /// Even an unknown topic is transient: a broker may not have seen its creation.
    fn from(error: nonblocking::Error) -> Error {
        Error::Transient(error.to_string())
    }
}

/// Checks the error code of a response about `what`.
pub(crate) fn check(code: ErrorCode, message: Option<&Str>, what: impl Display) -> Result<()> {
    if code == ErrorCode::None {
        return Ok(());
    }
    let why = format!("{what}: {}", refusal(code, message));
    Err(if code.retriable() { Error::Transient(why) } else { Error::Final(why) })
}
