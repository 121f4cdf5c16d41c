//! When each follower's broker has last fetched from this broker. An idle partition is not read at
//! every fetch, so its followers' lag counts from this time once it gets a record.

use std::collections::BTreeMap;

use crate::id::Instant;
use crate::metadata::record::BrokerId;

/// Updates of one follower's time within `replica.lag.time.max.ms`, at most.
const UPDATES: u64 = 30;

/// One shard's copy of the times.
#[derive(Debug)]
pub(crate) struct Presence {
    interval_ms: u64,
    fetched_at: BTreeMap<BrokerId, Instant>,
}

impl Presence {
    pub(crate) fn new(lag_ms: u64) -> Presence {
        Presence { interval_ms: lag_ms / UPDATES, fetched_at: BTreeMap::new() }
    }

    /// Whether a fetch at this time is worth a message to every shard.
    pub(crate) fn is_outdated(&self, id: BrokerId, now: Instant) -> bool {
        self.last_fetch(id).is_none_or(|at| now.ms_since(at) > self.interval_ms)
    }

    pub(crate) fn record(&mut self, id: BrokerId, now: Instant) {
        self.fetched_at.insert(id, now);
    }

    pub(super) fn last_fetch(&self, id: BrokerId) -> Option<Instant> {
        self.fetched_at.get(&id).copied()
    }
}
