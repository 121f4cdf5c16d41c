//! SASL in Kafka's frames, for brokers, controllers and clients. No frame here has its length
//! prefix.
//!
//! A server passes every frame of a connection through an [`Authenticator`]. A client sends the
//! frames of a [`Login`].

mod authenticator;
mod login;
mod password;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use corelog_wire::error::EncodeError;
use corelog_wire::frame::PREFIX;
use corelog_wire::writer::Frame;

pub use authenticator::{Authenticator, Reply, Route};
pub use login::{Login, LoginStep};

use crate::sasl::AuthError;

/// Characters of a peer's text that a message repeats.
const MAX_QUOTED_CHARS: usize = 1_000;

/// A peer's text, shortened and with its control characters escaped, for a log line.
#[must_use]
pub fn printable(text: &str) -> String {
    let mut line = String::new();
    for c in text.chars().take(MAX_QUOTED_CHARS) {
        match c {
            '"' | '\'' | '\\' => line.push(c),
            _ => line.extend(c.escape_debug()),
        }
    }
    line
}

/// An error that has the same text for the client and the log.
fn failure(why: impl Into<String>) -> AuthError {
    let for_client = why.into();
    AuthError { for_log: printable(&for_client), for_client }
}

fn without_prefix(frame: Result<Frame, EncodeError>) -> Result<Bytes, AuthError> {
    let frame = frame.map_err(|error| failure(format!("a frame cannot be encoded: {error}")))?;
    Ok(frame.into_bytes().expect("only a Fetch response has holes").slice(PREFIX..))
}
