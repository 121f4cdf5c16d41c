//! The handle of one identity, and one request to a known broker.

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use corelog_wire::api::{ApiKey, Request};
use tokio::time::Instant;

use super::connector::{Broker, Identity};
use super::error::Error;
use super::pool::{Dedicated, Pool, Usage};
use super::session::{Session, Traffic, lock};
use super::view::View;
use super::wait::{Wait, after};
use crate::error::ClientError;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Sends requests as one identity. Clones are cheap, and share connections and metadata.
#[derive(Clone, Debug)]
pub struct Client {
    pub(super) pool: Arc<Pool>,
    pub(super) session: Arc<Session>,
    timeout: Duration,
}

impl Pool {
    /// The client of an identity, with a timeout of 30 s.
    #[must_use]
    pub fn client(self: &Arc<Self>, identity: Identity) -> Client {
        Client { pool: self.clone(), session: self.session(identity), timeout: TIMEOUT }
    }
}

impl Client {
    /// The same client with another timeout for each method, including its retries.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Client {
        Client { timeout, ..self.clone() }
    }

    /// How long each method may take.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Whom this client acts for.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.session.identity
    }

    pub(super) fn deadline(&self) -> Instant {
        after(self.timeout)
    }

    pub(super) fn view(&self) -> MutexGuard<'_, View> {
        lock(&self.session.view)
    }

    pub(super) async fn lease(
        &self,
        broker: Option<Arc<Broker>>,
        traffic: Traffic,
        usage: Usage,
        wait: Wait,
    ) -> Result<Dedicated, Error> {
        self.pool.lease(&self.session, (broker, traffic), usage, wait).await
    }

    /// One attempt. A request that only reads is repeated if the broker has closed its idle
    /// connection at the same moment.
    pub(super) async fn send<R: Request>(
        &self,
        broker: Option<Arc<Broker>>,
        request: &R,
        usage: Usage,
        wait: Wait,
    ) -> Result<R::Response, Error> {
        loop {
            let mut lease = self.lease(broker.clone(), Traffic::of(R::API), usage, wait).await?;
            match lease.call(request).await {
                Err(ClientError::Closed { .. }) if lease.is_reused && only_reads(R::API) => {}
                result => return Ok(result?),
            }
        }
    }
}

fn only_reads(api: ApiKey) -> bool {
    use ApiKey::{Fetch, FindCoordinator, Metadata, OffsetFetch};
    matches!(api, Fetch | FindCoordinator | Metadata | OffsetFetch)
        || api.name().contains("Describe")
        || api.name().starts_with("List")
}
