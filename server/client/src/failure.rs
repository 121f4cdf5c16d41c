//! Why a cluster has not done what was asked of it.

use std::fmt::Display;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

use crate::error::ClientError;
use crate::escape::Escaped;

/// Why a query or a change has failed. A program may add its own remedies; see [`Fault`].
#[allow(missing_docs, reason = "each variant has its message")]
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A broker responded with an error. `what` is what the request was for.
    #[error("{what}: {}", refusal(*.code, .message.as_ref()))]
    Refused { what: String, code: ErrorCode, message: Option<Str> },
    #[error("{what}: the broker did not answer that part of the request")]
    NoAnswer { what: String },
    #[error("there is no topic `{}`", Escaped(.0))]
    NoTopic(String),
    #[error("topic `{topic}` has no partition {partition}, it has {count}, from 0 on")]
    NoPartition { topic: String, partition: i32, count: usize },
    #[error("partition {partition} of `{topic}` has no leader; its brokers are down or starting")]
    NoLeader { topic: String, partition: i32 },
    #[error("there is no broker `{name}`; the numbers of those there are: {brokers:?}")]
    NoBroker { name: String, brokers: Vec<i32> },
    #[error(
        "broker {0} is fenced: it is down or starting, or cannot reach the controllers; only the \
         broker itself has its settings, so start it first"
    )]
    Fenced(i32),
    #[error("`{name}={value}`: the value must be whole, and {expected}")]
    BadUnit { name: String, value: String, expected: &'static str },
}

/// What the rules for retries need to know of an error.
#[derive(Clone, Copy, Debug)]
pub enum Cause<'a> {
    /// A connection failed.
    Client(&'a ClientError),
    /// A broker responded with this error.
    Code(ErrorCode),
    /// A partition or the controllers have no leader that is known here.
    Leaderless,
    /// Another attempt fails in the same way.
    Final,
}

/// The error type of a program that uses a [`Cluster`](crate::blocking::Cluster), so that the
/// attempts which it has retried can fail for reasons of its own.
pub trait Fault: From<Failure> + From<ClientError> + Display {
    /// What has happened, as far as retries depend on it.
    fn cause(&self) -> Cause<'_>;
}

impl Fault for Failure {
    fn cause(&self) -> Cause<'_> {
        match self {
            Failure::Client(error) => Cause::Client(error),
            Failure::Refused { code, .. } => Cause::Code(*code),
            // The second: from a broker that does not know yet that the topic has grown.
            Failure::NoLeader { .. } | Failure::NoPartition { .. } => Cause::Leaderless,
            _ => Cause::Final,
        }
    }
}

/// `Ok` without an error code, else the refusal of `what`.
pub fn check(
    code: ErrorCode,
    message: Option<Str>,
    what: impl FnOnce() -> String,
) -> Result<(), Failure> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(Failure::Refused { what: what(), code, message }),
    }
}

/// The broker's message, or the general one of the code if the broker has sent none.
#[must_use]
pub fn refusal(code: ErrorCode, message: Option<&Str>) -> String {
    let words = message.map_or(code.message(), |message| message);
    format!("{words} ({})", code.name())
}
