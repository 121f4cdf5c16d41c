//! How many operations run at a time, and for how long.

use std::sync::Arc;
use std::time::Duration;

use corelog_core::remote::store::{Operation, Outage, PutMode, StoreError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::failure::outage;

/// A transfer of so many bytes gets the timeout once more.
const BYTES_PER_TIMEOUT: f64 = (4 << 20) as f64;

/// `remote.log.storage.request.timeout.ms`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeout(pub(crate) Duration);

impl Timeout {
    /// Limits the time of a step that moves so many bytes.
    pub(crate) async fn limit<T>(
        self,
        bytes: u64,
        step: impl Future<Output = T>,
    ) -> Result<T, StoreError> {
        let limit = self.0.mul_f64(1.0 + bytes.min(1 << 32) as f64 / BYTES_PER_TIMEOUT);
        let result = tokio::time::timeout(limit, step).await;
        result.map_err(|_| outage(Outage::Slow, format!("no response within {limit:.1?}")))
    }
}

/// A queue for each kind of operation, so that no kind waits behind another.
pub(crate) struct Queues {
    ranges: Arc<Semaphore>,
    uploads: Arc<Semaphore>,
    /// Reads of whole objects, and conditional writes.
    manifests: Arc<Semaphore>,
    /// Lists and deletions.
    sweeps: Arc<Semaphore>,
}

impl Queues {
    /// Allows so many uploads at a time, and the other kinds in proportion.
    pub(crate) fn new(uploads: usize) -> Queues {
        let queue = |slots| Arc::new(Semaphore::new(slots));
        Queues {
            ranges: queue(2 * uploads),
            uploads: queue(uploads),
            manifests: queue(uploads),
            sweeps: queue(uploads / 2),
        }
    }

    /// Waits for a slot, in the order of arrival.
    pub(crate) async fn admit(&self, operation: &Operation) -> OwnedSemaphorePermit {
        let queue = match operation {
            Operation::Get { range: Some(_), .. } => &self.ranges,
            Operation::Put { mode: PutMode::Immutable, .. } => &self.uploads,
            Operation::Get { .. } | Operation::Put { .. } => &self.manifests,
            Operation::List { .. }
            | Operation::Find(_)
            | Operation::Folders(_)
            | Operation::Delete(_) => &self.sweeps,
        };
        queue.clone().acquire_owned().await.expect("no queue is closed")
    }
}

/// The bytes that an operation moves, as far as they are known in advance.
pub(crate) fn known_bytes(operation: &Operation) -> u64 {
    match operation {
        Operation::Get { range: Some(range), .. } => range.end.saturating_sub(range.start),
        Operation::Put { parts, .. } => parts.iter().map(|part| part.len() as u64).sum(),
        _ => 0,
    }
}
