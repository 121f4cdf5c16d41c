//! Keeps the shards from changing or trusting a store that may be unsound or another cluster's.

use std::sync::Arc;
use std::time::Duration;

use corelog_core::remote::store::{Operation, Outage, StoreError, StoreResult};
use corelog_drive::ObjectStore;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::failure::outage;
use crate::store::Store;

/// How long a request waits for a verdict, so that an ordinary start causes no error.
const PATIENCE: Duration = Duration::from_secs(3);

/// The catalog's verdict on the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Gate {
    Verifying,
    Open,
    /// With the reason.
    Closed(Arc<str>),
}

/// The store behind its gate.
#[derive(Clone, Debug)]
pub(crate) struct GatedStore {
    pub(crate) store: Store,
    pub(crate) gate: watch::Receiver<Gate>,
}

impl GatedStore {
    /// A closed gate passes only the reads that find their object.
    pub(crate) async fn perform(mut self, operation: Operation) -> StoreResult {
        drop(timeout(PATIENCE, self.gate.wait_for(|gate| *gate != Gate::Verifying)).await);
        let before = self.check();
        if !matches!(operation, Operation::Get { .. }) {
            before.clone()?;
        }
        match self.store.perform(operation).await {
            Err(StoreError::NotFound) => before.and(self.check()).and(Err(StoreError::NotFound)),
            result => result,
        }
    }

    fn check(&self) -> Result<(), StoreError> {
        match &*self.gate.borrow() {
            Gate::Open => Ok(()),
            Gate::Verifying => Err(outage(Outage::Unverified, "the store is not verified yet")),
            Gate::Closed(why) => Err(outage(Outage::Unverified, why.clone())),
        }
    }
}

impl ObjectStore for GatedStore {
    fn submit(&self, operation: Operation, done: Box<dyn FnOnce(StoreResult) + Send>) {
        let result = self.clone().perform(operation);
        self.store.runtime().spawn(async move { done(result.await) });
    }
}
