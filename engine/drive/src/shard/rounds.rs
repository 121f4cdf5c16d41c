//! The rounds of the balancer (docs/design/balancing.md). They begin at the same time on all
//! shards, so that their loads can be compared. A shard does not wake for a round.

use std::time::Duration;

use corelog_core::id::Instant;
use corelog_core::placement::load::CORE;

/// One shard's view of the rounds.
pub(crate) struct Rounds {
    interval_us: u64,
    /// When the next round begins.
    next: Instant,
    /// When this shard last measured, and its busy time then.
    measured: (Instant, Duration),
}

impl Rounds {
    /// Without an interval, no round ever begins.
    pub(crate) fn new(interval_ms: Option<u64>) -> Rounds {
        let interval_us = interval_ms.map_or(u64::MAX, |ms| ms.saturating_mul(1_000).max(1));
        Rounds { interval_us, next: Instant(interval_us), measured: (Instant(0), Duration::ZERO) }
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        now >= self.next
    }

    /// The number of the round that has begun, and the load since the last call. `busy` counts from
    /// the start of the thread.
    pub(crate) fn begin(&mut self, now: Instant, busy: Duration) -> (u64, u64) {
        let round = now.0 / self.interval_us;
        self.next = Instant((round + 1).saturating_mul(self.interval_us));
        let (since, before) = std::mem::replace(&mut self.measured, (now, busy));
        let used = busy.saturating_sub(before).as_micros();
        let load = u128::from(CORE) * used / u128::from(now.0 - since.0).max(1);
        (round, load.min(CORE.into()) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_measures_once_in_each_round_in_which_it_is_awake() {
        let mut rounds = Rounds::new(Some(100));
        for (ms, busy_ms, expected) in [
            (99, 10, None),
            (100, 50, Some((1, CORE / 2))),
            (199, 60, None),
            (500, 90, Some((5, CORE / 10))),
            (650, 90, Some((6, 0))),
            (700, 140, Some((7, CORE))),
        ] {
            let (now, busy) = (Instant(0).plus_ms(ms), Duration::from_millis(busy_ms));
            assert_eq!(rounds.is_due(now).then(|| rounds.begin(now, busy)), expected, "{ms}");
        }
        assert!(!Rounds::new(None).is_due(Instant(u64::MAX - 1)));
    }
}
