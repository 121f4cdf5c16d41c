//! Decisions: from the state and a request to records and a response, without I/O.
//!
//! A decision that parses takes the state's lock only for moments, so the state may advance
//! meanwhile. Then the log has grown, and the conditional append refuses the decision's records.

pub(crate) mod compatibility;
pub(crate) mod delete;
pub(crate) mod draft;
mod imports;
pub(crate) mod lookup;
pub(crate) mod register;
pub(crate) mod settings;

use corelog_http_listener::ApiError;

use crate::config::{self, Mode};
use crate::error::{Code, Result};
use crate::record::Raw;
use crate::state::State;

#[derive(Debug)]
pub(crate) struct Decision<T> {
    pub(crate) records: Vec<Raw>,
    /// The response once the records are committed.
    pub(crate) response: T,
    /// Whether any prefix of the records may be appended alone. The same request then decides on
    /// the rest.
    pub(crate) is_divisible: bool,
}

impl<T> Decision<T> {
    fn atomic(records: Vec<Raw>, response: T) -> Decision<T> {
        Decision { records, response, is_divisible: false }
    }

    fn divisible(records: Vec<Raw>, response: T) -> Decision<T> {
        Decision { records, response, is_divisible: true }
    }
}

/// How messages name a scope.
pub(crate) fn describe(scope: &str) -> String {
    match crate::subject::split(scope) {
        _ if scope.is_empty() => "the registry".to_owned(),
        (context, "") => format!("the context '{context}'"),
        _ => format!("the subject '{scope}'"),
    }
}

fn wrong_mode(scope: &str, mode: Mode, why: &str) -> ApiError {
    let (scope, mode) = (describe(scope), config::name(mode));
    Code::NotPermitted.error(format!("The mode of {scope} is {mode}: {why}."))
}

fn writable_mode(state: &State, scope: &str) -> Result<Mode> {
    match state.effective_mode(scope) {
        mode if mode.is_writable() => Ok(mode),
        mode => Err(wrong_mode(scope, mode, "nothing can be changed in read-only mode")),
    }
}
