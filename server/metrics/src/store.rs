//! The counters of the object store, which its threads share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use corelog_core::remote::catalog::Costs;
use corelog_core::remote::store::{Outage, StoreError};

use crate::report::RemoteLogs;

/// By operation. Empty without a store.
static COUNTS: Mutex<BTreeMap<&'static str, Counts>> = Mutex::new(BTreeMap::new());

/// The age of the oldest admin change that no backup has.
pub static UNSAVED_METADATA_MS: AtomicU64 = AtomicU64::new(0);

/// What the catalog has last reported.
static COSTS: Mutex<Option<Costs>> = Mutex::new(None);

/// The finished requests of one operation.
#[derive(Default)]
pub(crate) struct Counts {
    pub(crate) requests: u64,
    pub(crate) bytes: u64,
    pub(crate) time: Duration,
    /// By cause.
    pub(crate) errors: BTreeMap<&'static str, u64>,
}

/// Counts a request, with the bytes that it has moved or with its error.
pub fn count(operation: &'static str, time: Duration, result: Result<u64, &StoreError>) {
    let mut all = counts();
    let counts = all.entry(operation).or_default();
    counts.requests += 1;
    counts.time += time;
    match result {
        Ok(bytes) => counts.bytes += bytes,
        Err(StoreError::Unavailable(outage, _)) => {
            *counts.errors.entry(cause(*outage)).or_default() += 1;
        }
        // The answers of a working store.
        Err(
            StoreError::NotFound
            | StoreError::TooShort
            | StoreError::TooLong(..)
            | StoreError::Conflict,
        ) => {}
    }
}

pub(crate) fn counts() -> MutexGuard<'static, BTreeMap<&'static str, Counts>> {
    COUNTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Publishes what the store holds besides live topics.
pub fn set_costs(costs: Costs) {
    *COSTS.lock().unwrap_or_else(PoisonError::into_inner) = Some(costs);
}

/// All zeros, except on the keeper.
pub fn costs() -> Costs {
    COSTS.lock().unwrap_or_else(PoisonError::into_inner).unwrap_or_default()
}

/// A broker's figures before its logs are added; `None` if it has never asked a store.
pub(crate) fn without_logs() -> Option<RemoteLogs> {
    let unsaved_ms = UNSAVED_METADATA_MS.load(Ordering::Relaxed);
    let Costs { deleted_topics, deleted_bytes, snapshot_bytes, old_snapshot_bytes } = costs();
    (!counts().is_empty()).then_some(RemoteLogs {
        stored_bytes: Some(deleted_bytes.saturating_add(snapshot_bytes)),
        history_bytes: Some(deleted_bytes.saturating_add(old_snapshot_bytes)),
        deleted_topics,
        deleted_bytes,
        unsaved_ms,
        ..RemoteLogs::EMPTY
    })
}

fn cause(outage: Outage) -> &'static str {
    match outage {
        Outage::NotConfigured => "not_configured",
        Outage::Unverified => "unverified",
        Outage::Unreachable => "unreachable",
        Outage::Slow => "slow",
        Outage::Denied | Outage::NoCredentials | Outage::Inaccessible => "denied",
        Outage::Rejected | Outage::Unordered => "rejected",
        Outage::NoBucket => "no_bucket",
        Outage::Full => "full",
        Outage::Corrupt => "corrupt",
    }
}
