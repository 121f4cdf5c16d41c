//! How the command line connects to a broker.

use std::time::Duration;

pub(super) use corelog_client::Connection;
use corelog_client::{ClientError, Options};

/// More than any request made here lets a broker wait.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// Connects to `HOST:PORT`.
pub(super) fn open(address: &str) -> Result<Connection, ClientError> {
    Connection::open(address, Options::new("corelog-cli", ANSWER_TIMEOUT))
}
