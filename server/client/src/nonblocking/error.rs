//! Why a request of the nonblocking client has failed.

use corelog_wire::error_code::ErrorCode;

use crate::error::ClientError;
use crate::failure::{Cause, Failure};
use crate::retry::is_transient;

/// Why a request has failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// A connection failed, or cannot be had.
    #[error(transparent)]
    Client(ClientError),
    /// A broker responded with an error.
    #[error("{} ({})", .message.as_deref().unwrap_or(.code.message()), .code.name())]
    Kafka {
        /// The error code.
        code: ErrorCode,
        /// The broker's message, or else what the request was for.
        message: Option<String>,
    },
    /// The time is up, and the request may have taken effect.
    #[error("{0}")]
    Timeout(String),
    /// A limit of the pool is reached, and nothing was sent.
    #[error("{0}")]
    Busy(String),
}

impl Error {
    /// The error code, if a broker has responded.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Kafka { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Whether a later attempt may succeed. A topic or partition that does not exist is final.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        match self {
            Error::Client(error) => is_transient(Cause::Client(error), true),
            Error::Kafka { code: ErrorCode::UnknownTopicOrPartition, .. } => false,
            Error::Kafka { code, .. } => is_transient(Cause::Code(*code), true),
            Error::Timeout(_) | Error::Busy(_) => true,
        }
    }

    pub(super) fn kafka(code: ErrorCode, message: String) -> Error {
        Error::Kafka { code, message: Some(message) }
    }

    /// A refusal that has no message of the broker.
    pub(super) fn refused(code: ErrorCode, what: &str) -> Error {
        Error::kafka(code, format!("{what}: {}", code.message()))
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Error {
        match error {
            ClientError::Silent { .. } => Error::Timeout(error.to_string()),
            error => Error::Client(error),
        }
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Error {
        let code = match failure {
            Failure::Client(error) => return error.into(),
            Failure::Refused { what, code, message } => {
                return match message.filter(|text| !text.is_empty()) {
                    Some(text) => Error::kafka(code, text.into()),
                    None => Error::refused(code, &what),
                };
            }
            Failure::NoTopic(_) | Failure::NoPartition { .. } => ErrorCode::UnknownTopicOrPartition,
            Failure::NoLeader { .. } => ErrorCode::LeaderNotAvailable,
            Failure::NoBroker { .. } | Failure::Fenced(_) => ErrorCode::BrokerNotAvailable,
            Failure::BadUnit { .. } => ErrorCode::InvalidConfig,
            Failure::NoAnswer { .. } => ErrorCode::UnknownServerError,
        };
        Error::kafka(code, failure.to_string())
    }
}
