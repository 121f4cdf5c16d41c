//! What the request handlers and the engine count of share groups.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use corelog_core::id::Instant;
use corelog_core::io::followers::ClusterFacts;
use corelog_core::io::share::DiscardCause;

use crate::label::{OTHERS, shortened};

/// Milliseconds without deliveries and acknowledgements, after which a group may be forgotten.
const IDLE_MS: u64 = 600_000;

/// Milliseconds between two searches for such groups.
const SWEEP_MS: u64 = 1_000;

/// Open share sessions, on all shards.
pub static SESSIONS: AtomicU64 = AtomicU64::new(0);

/// The partitions in those sessions.
pub static SESSION_PARTITIONS: AtomicU64 = AtomicU64::new(0);

/// The acknowledge types, in the order of Kafka's numbers.
pub(crate) const ACKNOWLEDGE_TYPES: [&str; 5] = ["gap", "accept", "release", "reject", "renew"];

/// Acknowledged records, indexed by acknowledge type.
pub type Acknowledged = [u64; ACKNOWLEDGE_TYPES.len()];

/// The records that a group's members on one shard have been sent, and have acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ShareTotals {
    pub(crate) delivered: u64,
    pub(crate) redelivered: u64,
    pub(crate) acknowledged: Acknowledged,
}

/// A shard's counters of a bounded number of groups.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupTotals {
    /// Each with the time of its last use.
    groups: BTreeMap<Arc<str>, (ShareTotals, Instant)>,
    swept: Option<Instant>,
    capacity: usize,
    has_warned: bool,
}

impl GroupTotals {
    pub(crate) fn new(capacity: usize) -> GroupTotals {
        GroupTotals { capacity, ..GroupTotals::default() }
    }

    /// Changes the counters of a group, or those of all groups for which there is no room.
    pub(crate) fn count(&mut self, group: &str, now: Instant, add: impl FnOnce(&mut ShareTotals)) {
        let group = shortened(group);
        let (totals, used) = match self.groups.get_mut(&*group) {
            Some(known) => known,
            None => {
                let name = if self.make_room(now) {
                    &*group
                } else {
                    self.warn_once();
                    OTHERS
                };
                self.groups.entry(name.into()).or_insert((ShareTotals::default(), now))
            }
        };
        *used = now;
        add(totals);
    }

    fn make_room(&mut self, now: Instant) -> bool {
        let is_full = self.groups.len() >= self.capacity;
        if is_full && self.swept.is_none_or(|at| now.ms_since(at) >= SWEEP_MS) {
            self.swept = Some(now);
            self.groups.retain(|_, (_, used)| now.ms_since(*used) < IDLE_MS);
        }
        self.groups.len() < self.capacity
    }

    fn warn_once(&mut self) {
        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                limit = "share-group-metrics",
                "limit reached: a shard's metrics have room for {} share groups, and count further \
                 groups as {OTHERS}; raise metrics.share.groups.max",
                self.capacity
            );
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &ShareTotals)> {
        self.groups.iter().map(|(group, (totals, _))| (&**group, totals))
    }
}

/// The share-partitions that the broker leads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueTotals {
    pub(crate) loaded: u64,
    pub(crate) expired: u64,
    pub(crate) writes: u64,
    pub(crate) failed_writes: u64,
    pub(crate) dead_letters: u64,
    /// By the number of the cause.
    pub(crate) discarded: [u64; DiscardCause::ALL.len()],
}

impl QueueTotals {
    /// Adds those of one shard.
    pub(crate) fn add(&mut self, facts: &ClusterFacts) {
        self.loaded += facts.shares.partitions;
        self.expired += facts.shares.expired;
        self.writes += facts.shares.writes;
        self.failed_writes += facts.shares.failed_writes;
        self.dead_letters += facts.dead_letters;
        for (sum, count) in self.discarded.iter_mut().zip(facts.shares.discarded) {
            *sum = sum.saturating_add(count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_beyond_the_bound_share_counters_until_others_are_idle() {
        for bound in [2, 5] {
            let mut all = GroupTotals::new(bound);
            let mut count = |group: &str, ms| {
                all.count(group, Instant(0).plus_ms(ms), |totals| totals.delivered += 1);
                Vec::from_iter(
                    all.iter().map(|(group, totals)| (group.to_owned(), totals.delivered)),
                )
            };
            (0..bound + 2).for_each(|group| drop(count(&group.to_string(), 0)));
            let full = count("0", IDLE_MS - 1);
            assert_eq!((full.len(), &full[0]), (bound + 1, &(OTHERS.to_owned(), 2)));
            assert_eq!(count("new", IDLE_MS), [("0".to_owned(), 2), ("new".to_owned(), 1)]);
        }
    }
}
