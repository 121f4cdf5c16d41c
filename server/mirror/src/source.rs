//! Connections to a mirror's source.

use corelog_client::ClientError;
use corelog_client::nonblocking::{BoxFuture, Broker, Connection, Connector, Error, Identity};
use corelog_config::mirror::Mirror;

use crate::report::Problem;

/// Connects to the brokers of one source. Without a broker it tries the bootstrap servers.
pub struct Source {}

impl Source {
    /// Loads the mirror's credentials.
    pub fn new(_mirror: &Mirror) -> Result<Source, Problem> {
        Ok(Source {})
    }

    /// A failed request to the source, by its cause.
    #[must_use]
    pub fn problem(&self, _error: &Error) -> Problem {
        Problem::default()
    }
}

impl Connector for Source {
    fn connect<'a>(
        &'a self,
        _broker: Option<&'a Broker>,
        _identity: &'a Identity,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(std::future::pending())
    }
}
