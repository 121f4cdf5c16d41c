//! How the command line connects to a broker.

use std::time::Duration;

pub(crate) use corelog_client::Connection;
use corelog_client::{ClientError, ClientSettings, Options};

use crate::progress;

/// More than any request made here lets a broker wait.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// For the first response of a broker, where others can take its place.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Connects to `HOST:PORT`.
pub(super) fn open(address: &str, has_alternative: bool) -> Result<Connection, ClientError> {
    let timeout = if has_alternative { HANDSHAKE_TIMEOUT } else { ANSWER_TIMEOUT };
    let mut connection = open_within(address, timeout)?;
    connection.set_timeout(ANSWER_TIMEOUT)?;
    Ok(connection)
}

/// Connects to a node that may be down. The connection keeps this timeout.
pub(crate) fn open_within(address: &str, timeout: Duration) -> Result<Connection, ClientError> {
    let security = &ClientSettings::current().security;
    Connection::open(address, Options::new("corelog-cli", timeout).secured(security))
}

/// Connects to the first of these addresses that responds.
///
/// # Errors
/// That of the last one, or of the first that refuses the credentials.
pub(super) fn open_any(addresses: &[String]) -> Result<Connection, ClientError> {
    let mut failure = ClientError::NotAnAddress(String::new());
    for address in addresses {
        progress::set(format_args!("waiting for the cluster at {address}"));
        match open(address, addresses.len() > 1) {
            Ok(connection) => return Ok(connection),
            Err(error @ ClientError::Authentication { .. }) => return Err(error),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}
