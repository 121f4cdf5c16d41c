//! A connection to a broker: which versions both sides know, and one request after the other.
//!
//! This is for everything around the load. What is measured goes past [`Connection::call`], to the
//! socket itself ([`crate::load`], [`crate::fetch`]).

use std::io;
use std::thread;
use std::time::{Duration, Instant};

pub(crate) use corelog_client::Connection;
use corelog_client::{ClientSettings, Options, StreamError};
use corelog_measure::address::Address;
use corelog_wire::api::ApiKey;
use corelog_wire::error::{DecodeError, EncodeError};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::frame::FrameError;
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::text::Str;

/// The name that brokers see.
pub(crate) const CLIENT_ID: &str = "corelog-bench";
/// A broker that says nothing for so long is taken for dead.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(2);
/// The largest response that is read.
pub(crate) const MAX_RESPONSE: usize = 1 << 30;
/// The key types of FindCoordinator.
pub(crate) const GROUP_KEY: i8 = 0;
pub(crate) const TRANSACTION_KEY: i8 = 1;

/// Why a broker could not be used any further.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientError {
    #[error(transparent)]
    Connection(#[from] corelog_client::ClientError),
    #[error(transparent)]
    Share(#[from] corelog_client::failure::Failure),
    #[error("the connection failed: {0}")]
    Io(#[from] io::Error),
    #[error("re-authentication failed: {0}")]
    Renewal(StreamError),
    #[error("the broker closed the connection")]
    Closed,
    #[error("the broker said nothing for {} s", PATIENCE.as_secs())]
    Silent,
    #[error("the broker sent {0}")]
    Frame(#[from] FrameError),
    #[error("a response is broken: {0}")]
    Decode(#[from] DecodeError),
    #[error("a request cannot be written: {0}")]
    Encode(#[from] EncodeError),
    #[error("a response answers request {got}, not {expected}")]
    Order { expected: i32, got: i32 },
    #[error("the broker serves no version of {0} that is known here")]
    NoVersion(ApiKey),
    #[error("the answer to {api} lacks what was asked for")]
    Missing { api: ApiKey },
    #[error("{api}: {code}{}", missing_right(*.api, *.code))]
    Refused { api: ApiKey, code: ErrorCode },
}

/// The right that a denied request needs, as the end of a message.
fn missing_right(api: ApiKey, code: ErrorCode) -> String {
    let resource = match code {
        ErrorCode::TopicAuthorizationFailed => "topic",
        ErrorCode::ClusterAuthorizationFailed if api == ApiKey::InitProducerId => "topic",
        ErrorCode::ClusterAuthorizationFailed => "cluster",
        ErrorCode::GroupAuthorizationFailed => "group",
        ErrorCode::TransactionalIdAuthorizationFailed => "transactional id",
        _ => return String::new(),
    };
    let operation = match api {
        ApiKey::Metadata | ApiKey::ListOffsets | ApiKey::FindCoordinator => "DESCRIBE",
        ApiKey::Produce | ApiKey::InitProducerId | ApiKey::AddPartitionsToTxn | ApiKey::EndTxn => {
            "WRITE"
        }
        ApiKey::CreateTopics => "CREATE",
        ApiKey::DeleteTopics | ApiKey::DeleteRecords => "DELETE",
        ApiKey::CreatePartitions | ApiKey::CreateAcls => "ALTER",
        ApiKey::IncrementalAlterConfigs => "ALTER_CONFIGS",
        _ => "READ",
    };
    format!("; the user needs {operation} on the {resource}")
}

/// `Ok` when the broker reports no error.
pub(crate) fn accepted(api: ApiKey, code: ErrorCode) -> Result<(), ClientError> {
    match code {
        ErrorCode::None => Ok(()),
        code => Err(ClientError::Refused { api, code }),
    }
}

/// Does something again until the broker no longer asks to try again, as it does while it takes up
/// what was just made.
///
/// # Errors
/// The first error of another kind; or the last one when it has not come to an end in time.
pub(crate) fn persist<T>(
    mut attempt: impl FnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt() {
            Err(ClientError::Refused { code, .. })
                if code.retriable() && Instant::now() < deadline =>
            {
                thread::sleep(BETWEEN_ATTEMPTS);
            }
            result => return result,
        }
    }
}

/// Connects, and asks which versions the broker serves.
///
/// # Errors
/// Nobody answers there, or not as a Kafka broker does.
pub(crate) fn connect(address: &Address) -> Result<Connection, ClientError> {
    let options = Options { response_max: MAX_RESPONSE, ..options(PATIENCE) };
    Ok(Connection::open(&address.to_string(), options)?)
}

/// Waits until a group or a transactional id has a coordinator, and returns its address.
///
/// # Errors
/// The connection fails, or the request is refused.
pub(crate) fn coordinator(
    connection: &mut Connection,
    key_type: i8,
    key: &str,
) -> Result<Address, ClientError> {
    let api = ApiKey::FindCoordinator;
    let request = FindCoordinatorRequest {
        key_type,
        coordinator_keys: vec![Str::from(key)],
        ..FindCoordinatorRequest::default()
    };
    persist(|| {
        let response = connection.call(&request)?;
        let found = response.coordinators.first().ok_or(ClientError::Missing { api })?;
        accepted(api, found.error_code)?;
        let port = u16::try_from(found.port).map_err(|_| ClientError::Missing { api })?;
        Ok(Address { host: found.host.to_string(), port })
    })
}

/// With the TLS and SASL settings of this process.
pub(crate) fn options(timeout: Duration) -> Options {
    Options::new(CLIENT_ID, timeout).secured(&ClientSettings::current().security)
}

/// What a failed read or write of a socket with a time limit means.
pub(crate) fn read_error(error: io::Error) -> ClientError {
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => ClientError::Silent,
        io::ErrorKind::UnexpectedEof => ClientError::Closed,
        _ => ClientError::Io(error),
    }
}
