//! The buckets of the whole broker. A connection that has a quota looks its buckets up when it
//! begins, and when the metadata or its client id have changed.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Arc, Mutex, PoisonError};

use corelog_core::id::Instant;

use crate::limits::{Limit, LimitLog};
use crate::quotas::bucket::Bucket;
use crate::quotas::connections::OpenConnections;
use crate::quotas::kind::QuotaKind;

/// Buckets that have an owner. Clients choose their ids: those beyond it share one for each quota.
const MAX_BUCKETS: usize = if cfg!(test) { 2 } else { 20_000 };

/// Those and the shared ones, whose debts outlast their quotas. Beyond it each connection counts
/// for itself.
const MAX_ALL: usize = MAX_BUCKETS + MAX_BUCKETS.div_ceil(10);

/// Milliseconds between two looks for buckets that are not needed.
const SWEEP_MS: u64 = 1_000;

/// Shared by all shards.
#[derive(Default)]
pub(crate) struct Buckets {
    /// Keys are hashes, which are short whatever the ids are, and which clients cannot foresee.
    hasher: RandomState,
    table: Mutex<Table>,
    pub(super) connections: OpenConnections,
}

#[derive(Default)]
struct Table {
    buckets: HashMap<u64, Arc<Bucket>>,
    swept: Instant,
    limits: LimitLog,
}

impl Buckets {
    /// An owner's bucket for a quota. With another value it is another bucket, without the debts.
    pub(super) fn get(
        &self,
        kind: QuotaKind,
        value: f64,
        owner: impl Hash,
        now: Instant,
    ) -> Arc<Bucket> {
        let quota = (kind, value.to_bits());
        let mut key = self.hasher.hash_one((quota, owner));
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let Table { buckets, swept, limits } = &mut *table;
        if buckets.len() >= MAX_BUCKETS && now >= swept.plus_ms(SWEEP_MS) {
            buckets.retain(|_, bucket| Arc::strong_count(bucket) > 1 || !bucket.is_full(now));
            *swept = now;
        }
        if buckets.len() >= MAX_BUCKETS && !buckets.contains_key(&key) {
            key = self.hasher.hash_one(quota);
            let remedy = "further ones share a quota; use fewer client ids";
            let why = format_args!("{MAX_BUCKETS} clients have quotas of their own, and {remedy}");
            limits.log(now, Limit::QuotaBuckets, None, why);
        }
        let new = || Arc::new(Bucket::new(kind, value));
        if buckets.len() >= MAX_ALL && !buckets.contains_key(&key) {
            return new();
        }
        buckets.entry(key).or_insert_with(new).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debts_of_ever_new_quotas_take_bounded_memory() {
        let (buckets, now) = (Buckets::default(), Instant(0));
        for value in 1..100 {
            buckets.get(QuotaKind::Produce, f64::from(value), "a", now).take(u64::MAX, now);
        }
        assert_eq!(buckets.table.lock().expect("no panic").buckets.len(), MAX_ALL);
    }

    #[test]
    fn too_many_owners_share_a_bucket_until_others_are_not_needed() {
        let buckets = Buckets::default();
        // At which second who takes how much, and its debt in seconds.
        for (second, owner, amount, debt) in [
            (0, "a", 100, 90),
            (0, "b", 11, 1),
            (0, "c", 11, 1),
            (0, "d", 1, 2),
            (50, "e", 11, 1),
            (50, "f", 11, 1),
            (50, "a", 0, 40),
        ] {
            let now = Instant(0).plus_ms(second * 1000);
            let bucket = buckets.get(QuotaKind::Produce, 1.0, owner, now);
            bucket.take(amount, now);
            assert_eq!(bucket.debt_ms(now), debt * 1000, "{owner} at {second}");
        }
    }
}
