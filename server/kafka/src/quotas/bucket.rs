//! A token bucket that can be overdrawn, and that shards use without a lock.

use std::sync::atomic::{AtomicU64, Ordering};

use corelog_core::id::Instant;

use crate::quotas::kind::QuotaKind;

/// Times are in nanoseconds, since a small request takes less than a microsecond of a large quota.
const SECOND: u64 = 1_000_000_000;

/// A full bucket holds the quota of this time: the window over which Kafka measures rates.
const WINDOW: u64 = 10 * SECOND;

/// What has been used of one quota.
#[derive(Debug)]
pub(super) struct Bucket {
    per_second: f64,
    /// The longest that it can be overdrawn.
    max_debt: u64,
    /// When it is full again.
    full_at: AtomicU64,
}

impl Bucket {
    /// A full one, for a quota of this value.
    pub(super) fn new(kind: QuotaKind, value: f64) -> Bucket {
        let (per_second, max_debt) = match kind {
            // Every request counts, also the one that would remove the quota.
            QuotaKind::RequestTime => (value / 100.0 * 1e6, SECOND),
            _ => (value, i32::MAX as u64 * 1_000_000),
        };
        Bucket { per_second, max_debt, full_at: AtomicU64::new(0) }
    }

    /// Takes so much, whether it is there or not.
    pub(super) fn take(&self, amount: u64, now: Instant) {
        let now = nanoseconds(now);
        let cost = (amount as f64 / self.per_second * SECOND as f64) as u64;
        let latest = now.saturating_add(WINDOW + self.max_debt);
        let later = |full_at: u64| Some(full_at.max(now).saturating_add(cost).min(latest));
        // It fails only where `later` has no value.
        let _ = self.full_at.fetch_update(Ordering::Relaxed, Ordering::Relaxed, later);
    }

    /// What is in it; negative when it is overdrawn.
    pub(super) fn balance(&self, now: Instant) -> f64 {
        (WINDOW as f64 - self.until_full(now) as f64) / SECOND as f64 * self.per_second
    }

    /// Milliseconds until it is no longer overdrawn.
    pub(super) fn debt_ms(&self, now: Instant) -> u64 {
        self.until_full(now).saturating_sub(WINDOW).div_ceil(1_000_000)
    }

    pub(super) fn per_second(&self) -> f64 {
        self.per_second
    }

    pub(super) fn is_full(&self, now: Instant) -> bool {
        self.until_full(now) == 0
    }

    fn until_full(&self, now: Instant) -> u64 {
        self.full_at.load(Ordering::Relaxed).saturating_sub(nanoseconds(now))
    }
}

fn nanoseconds(instant: Instant) -> u64 {
    instant.0.saturating_mul(1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debts_follow_from_the_rate() {
        use QuotaKind::{Mutations, Produce, RequestTime};
        // The quota, what is taken at which millisecond, and the debt after that.
        for (kind, value, taken, debt_ms) in [
            (Produce, 1000.0, &[(0, 10_000)][..], 0),
            (Produce, 1000.0, &[(0, 12_000)], 2000),
            (Produce, 1000.0, &[(0, 12_000), (500, 1000)], 2500),
            (Produce, 1000.0, &[(0, 12_000), (2000, 0)], 0),
            (Produce, 1000.0, &[(0, 1), (3_600_000, 11_000)], 1000),
            (RequestTime, 10.0, &[(0, 1_050_000)], 500),
            (RequestTime, 10.0, &[(0, u64::MAX)], 1000),
            (Mutations, f64::MIN_POSITIVE, &[(0, u64::MAX), (0, 1)], i32::MAX as u64),
            (RequestTime, f64::MAX, &[(0, u64::MAX)], 0),
        ] {
            let (bucket, mut now) = (Bucket::new(kind, value), Instant(0));
            for (ms, amount) in taken {
                now = Instant(0).plus_ms(*ms);
                bucket.take(*amount, now);
            }
            assert_eq!(bucket.debt_ms(now), debt_ms, "{kind:?} {value} {taken:?}");
            assert_eq!(bucket.balance(now) < 0.0, debt_ms > 0, "{kind:?} {value} {taken:?}");
        }
    }
}
