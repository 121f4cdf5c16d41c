//! A shard's share of a rate of the broker: the shards that are active divide it equally.

use crate::id::Instant;

/// Paces the transfers of one shard.
#[derive(Clone, Copy, Debug)]
pub(super) struct RateShare {
    /// Of all shards together; 0 is no limit.
    bytes_per_second: u64,
    shards: u16,
    /// The next transfer does not start before.
    ready_at: Instant,
}

impl RateShare {
    pub(super) fn new(bytes_per_second: u64) -> RateShare {
        RateShare { bytes_per_second, shards: 1, ready_at: Instant::default() }
    }

    pub(super) fn ready_at(&self) -> Instant {
        self.ready_at
    }

    /// Charges a transfer that started at `began`.
    pub(super) fn charge(&mut self, began: Instant, bytes: u64) {
        let scaled = bytes.saturating_mul(1_000_000).saturating_mul(self.shards.into());
        let us = scaled.checked_div(self.bytes_per_second).unwrap_or(0);
        self.ready_at = Instant(began.0.saturating_add(us));
    }

    /// A new rate ends the pause that followed from the old one. Returns whether it is new.
    pub(super) fn set_rate(&mut self, bytes_per_second: u64, now: Instant) -> bool {
        let is_new = self.bytes_per_second != bytes_per_second;
        if is_new {
            self.bytes_per_second = bytes_per_second;
            self.ready_at = self.ready_at.min(now);
        }
        is_new
    }

    /// The rest of the pause grows or shrinks with the number of active shards.
    pub(super) fn set_shards(&mut self, shards: u16, now: Instant) {
        assert!(shards > 0, "a shard that shares a rate counts itself");
        if let Some(rest) = self.ready_at.0.checked_sub(now.0) {
            let rest = rest.saturating_mul(shards.into()) / u64::from(self.shards);
            self.ready_at = Instant(now.0.saturating_add(rest));
        }
        self.shards = shards;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_active_shards_divide_the_rate() {
        let at = |ms| Instant(0).plus_ms(ms);
        // The rate, the active shards at 0 and from 500 ms on, and the end of the pause.
        for (rate, before, after, ready_ms) in [
            (1_000, 1, 1, 1_000),
            (1_000, 128, 128, 128_000),
            (1_000, 1, 4, 2_500),
            (1_000, 4, 1, 1_375),
            (10_000, 1, 128, 100),
            (0, 128, 128, 0),
        ] {
            let mut share = RateShare::new(rate);
            share.set_shards(before, at(0));
            share.charge(at(0), 1_000);
            share.set_shards(after, at(500));
            assert_eq!(share.ready_at(), at(ready_ms), "{rate}, {before}, {after}");
        }
    }
}
