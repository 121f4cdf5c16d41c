//! Refusals, with Confluent's error codes.

use corelog_http_listener::ApiError;
use corelog_schema::SchemaError;

pub(crate) type Result<T> = std::result::Result<T, ApiError>;

/// The `error_code` of a response. The first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    BadRequest = 400,
    NoRoute = 404,
    WrongMethod = 405,
    /// Confluent sends 40901 since 8.2, but older clients test for 409.
    Incompatible = 409,
    WrongMediaType = 415,
    NoBody = 422,
    Denied = 40301,
    NoSubject = 40401,
    NoVersion = 40402,
    NoSchema = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    NoConfig = 40408,
    NoMode = 40409,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    Referenced = 42206,
    InvalidSubject = 42208,
    TooLarge = 42209,
    InvalidRuleSet = 42210,
    ContextNotEmpty = 42211,
    Throttled = 42901,
    Store = 50001,
    Timeout = 50002,
    Unavailable = 50301,
    /// `_schemas` does not fit into memory. Unlike `Unavailable`, a change is not retried.
    Oversized = 50302,
    /// Never sent: a job has done one slice of a long task, and wants to run again.
    Again = 50399,
}

impl Code {
    pub(crate) fn error(self, message: impl Into<String>) -> ApiError {
        ApiError::new(self as u32, message)
    }

    pub(crate) fn refuse<T>(self, message: impl Into<String>) -> Result<T> {
        Err(self.error(message))
    }

    pub(crate) fn is(self, error: &ApiError) -> bool {
        error.code == self as u32
    }
}

pub(crate) fn no_subject(subject: &str) -> ApiError {
    Code::NoSubject.error(format!("Subject '{subject}' not found."))
}

pub(crate) fn no_version(version: Option<i32>) -> ApiError {
    Code::NoVersion.error(format!("Version {} not found.", version.unwrap_or(-1)))
}

pub(crate) fn no_match() -> ApiError {
    Code::NoSchema.error("Schema not found")
}

/// `what` starts the message.
pub(crate) fn of_schema(what: &str, error: &SchemaError) -> ApiError {
    let code = match error {
        SchemaError::Invalid(_) => Code::InvalidSchema,
        SchemaError::Limit(_) => Code::TooLarge,
    };
    code.error(format!("{what}: {error}"))
}
