//! Confluent's error codes, and the code of each error of the client.

use std::fmt::Display;

use axum::http::StatusCode;
use corelog_client::ClientError;
use corelog_client::nonblocking::Error;
use corelog_http_listener::ApiError;
use corelog_wire::error_code::ErrorCode;

pub(crate) const BAD_REQUEST: u32 = 400;
pub(crate) const REFUSED_BY_KAFKA: u32 = 40002;
pub(crate) const NOT_AUTHORIZED: u32 = 40301;
pub(crate) const NOT_FOUND: u32 = 404;
pub(crate) const TOPIC_NOT_FOUND: u32 = 40401;
pub(crate) const PARTITION_NOT_FOUND: u32 = 40402;
pub(crate) const UNKNOWN_TOPIC_OR_PARTITION: u32 = 40403;
pub(crate) const INSTANCE_NOT_FOUND: u32 = 40403;
pub(crate) const FORMAT_MISMATCH: u32 = 40601;
pub(crate) const UNDECODABLE: u32 = 40801;
pub(crate) const INSTANCE_EXISTS: u32 = 40902;
pub(crate) const ILLEGAL_STATE: u32 = 40903;
pub(crate) const TOO_LARGE: u32 = 413;
pub(crate) const UNPROCESSABLE: u32 = 422;
pub(crate) const KEY_SCHEMA_MISSING: u32 = 42201;
pub(crate) const VALUE_SCHEMA_MISSING: u32 = 42202;
pub(crate) const INVALID_CONSUMER_CONFIG: u32 = 42204;
pub(crate) const INVALID_SCHEMA: u32 = 42205;
pub(crate) const INVALID_PAYLOAD: u32 = 42206;
pub(crate) const SCHEMA_UNUSABLE: u32 = 42207;
pub(crate) const INVALID_BATCH: u32 = 42208;
pub(crate) const TOO_MANY: u32 = 429;
pub(crate) const KAFKA_FAILED: u32 = 50002;
pub(crate) const RETRIABLE: u32 = 50003;
pub(crate) const UNAVAILABLE: u32 = 50302;

pub(crate) type Result<T> = std::result::Result<T, ApiError>;

/// Characters of a client's text in a message.
const SHOWN: usize = 300;

pub(crate) fn bad_request(message: impl Into<String>) -> ApiError {
    ApiError::new(BAD_REQUEST, message.into())
}

pub(crate) fn not_found(message: impl Into<String>) -> ApiError {
    ApiError::new(NOT_FOUND, message.into())
}

/// A message that may quote much of a request, cut short.
pub(crate) fn brief(message: impl Display) -> String {
    let message = message.to_string();
    match message.char_indices().nth(SHOWN) {
        Some((end, _)) => format!("{}...", &message[..end]),
        None => message,
    }
}

/// The response to an error of the client.
pub(crate) fn from_client(error: Error) -> ApiError {
    let code = match &error {
        Error::Kafka { code, .. } => from_code(*code),
        Error::Client(ClientError::Request { .. } | ClientError::Versions { .. }) => {
            REFUSED_BY_KAFKA
        }
        Error::Timeout(..) => RETRIABLE,
        _ => UNAVAILABLE,
    };
    ApiError::new(code, error.to_string())
}

/// Turns the error code of a Kafka response into an error about `what`.
pub(crate) fn check(code: ErrorCode, message: Option<&str>, what: impl Display) -> Result<()> {
    if code == ErrorCode::None {
        return Ok(());
    }
    let why = message.filter(|message| !message.is_empty()).unwrap_or(code.message());
    Err(ApiError::new(from_code(code), format!("{}: {why} ({code})", brief(what))))
}

/// The only element of a list in a Kafka response.
pub(crate) fn only<T>(list: Vec<T>) -> Result<T> {
    let missing = || ApiError::new(KAFKA_FAILED, "the broker's response lacks the result");
    list.into_iter().next().ok_or_else(missing)
}

/// The code of a record's error inside a response, where Confluent has only 422 for its 422xx.
pub(crate) fn nested_code(error: &ApiError) -> u32 {
    match error.status {
        StatusCode::UNPROCESSABLE_ENTITY => UNPROCESSABLE,
        _ => error.code,
    }
}

fn from_code(code: ErrorCode) -> u32 {
    match code {
        ErrorCode::TopicAuthorizationFailed
        | ErrorCode::GroupAuthorizationFailed
        | ErrorCode::ClusterAuthorizationFailed => NOT_AUTHORIZED,
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {
            UNKNOWN_TOPIC_OR_PARTITION
        }
        ErrorCode::GroupIdNotFound => NOT_FOUND,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => TOO_LARGE,
        ErrorCode::IllegalGeneration
        | ErrorCode::UnknownMemberId
        | ErrorCode::RebalanceInProgress
        | ErrorCode::StaleMemberEpoch
        | ErrorCode::InconsistentGroupProtocol => ILLEGAL_STATE,
        ErrorCode::ThrottlingQuotaExceeded => TOO_MANY,
        ErrorCode::BrokerNotAvailable => UNAVAILABLE,
        // Also the code for a record without a key in a compacted topic.
        ErrorCode::CorruptMessage => REFUSED_BY_KAFKA,
        code if code.retriable() => RETRIABLE,
        _ => REFUSED_BY_KAFKA,
    }
}
