//! What a program tells the client, and how the client connects to a broker.

use std::fmt::Arguments;
use std::sync::Arc;
use std::time::Duration;

use super::dialer::Dialer;
use crate::connection::{Connection, Options};
use crate::error::ClientError;

/// For the first response of a broker, where others can take its place.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The credentials and deadlines of a program, and where its progress is shown.
#[derive(Clone, Debug)]
pub struct Context {
    /// For all connections. The timeout must be more than any request lets a broker wait.
    pub options: Options,
    /// Opens all connections, in place of the credentials of `options`.
    pub dialer: Option<Arc<dyn Dialer>>,
    /// How long a request is retried in a cluster.
    pub request_patience: Duration,
    /// The same for records that are written or read.
    pub records_patience: Duration,
    /// The same for a step of a long task.
    pub long_patience: Duration,
    /// Is told what the client waits for.
    pub progress: fn(Arguments<'_>),
    /// Is told why an attempt has failed.
    pub retry: fn(Arguments<'_>),
    /// Is told of a retry that has gone on for long.
    pub warn: fn(Arguments<'_>),
}

impl Context {
    /// With the default deadlines, and silent.
    #[must_use]
    pub fn new(options: Options) -> Context {
        Context {
            options,
            dialer: None,
            // Longer than the election of a controller and a broker's session together.
            request_patience: Duration::from_secs(30),
            // Kafka's `delivery.timeout.ms`.
            records_patience: Duration::from_secs(120),
            long_patience: Duration::from_secs(600),
            progress: |_| {},
            retry: |_| {},
            warn: |_| {},
        }
    }

    /// Connects to `HOST:PORT`.
    pub(super) fn open(
        &self,
        address: &str,
        has_alternative: bool,
    ) -> Result<Connection, ClientError> {
        let answer = self.options.timeout;
        let timeout = if has_alternative { HANDSHAKE_TIMEOUT.min(answer) } else { answer };
        let mut connection = self.open_within(address, timeout)?;
        connection.set_timeout(answer)?;
        Ok(connection)
    }

    /// Connects to a node that may be down. The connection keeps this timeout.
    pub fn open_within(&self, address: &str, timeout: Duration) -> Result<Connection, ClientError> {
        match &self.dialer {
            Some(dialer) => dialer.open(address, timeout),
            None => Connection::open(address, Options { timeout, ..self.options.clone() }),
        }
    }

    /// Connects to the first of these addresses that responds.
    ///
    /// # Errors
    /// That of the last one, or of the first that refuses the credentials.
    pub(super) fn open_any(&self, addresses: &[String]) -> Result<Connection, ClientError> {
        let mut failure = ClientError::NotAnAddress(String::new());
        for address in addresses {
            (self.progress)(format_args!("waiting for the cluster at {address}"));
            match self.open(address, addresses.len() > 1) {
                Ok(connection) => return Ok(connection),
                Err(error @ ClientError::Authentication { .. }) => return Err(error),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}
