//! Decides whether an idle shard polls before it sleeps. Like the kernel's haltpoll, it polls
//! only while recent idle periods were short enough for a poll to have bridged them.

/// A short idle period adds this to the score, and a long one subtracts 1: a request that waits for
/// the disk and then for the client has one of each.
const SHORT_GAIN: u8 = 2;

/// The shard polls from this score on.
const POLLING_SCORE: u8 = 3;

const MAX_SCORE: u8 = 8;

/// An idle period of this many times the limit resets the score.
const QUIET_FACTOR: u64 = 16;

/// The recent idle periods of a shard.
#[derive(Debug)]
pub(crate) struct IdlePoll {
    limit_us: u64,
    score: u8,
}

impl IdlePoll {
    /// With `limit_us` 0 the shard never polls.
    pub(crate) fn new(limit_us: u32) -> IdlePoll {
        IdlePoll { limit_us: limit_us.into(), score: 0 }
    }

    /// Whether idle periods need to be recorded.
    pub(crate) fn is_enabled(&self) -> bool {
        self.limit_us > 0
    }

    /// Microseconds to poll before the next sleep.
    pub(crate) fn window_us(&self) -> u64 {
        if self.score >= POLLING_SCORE { self.limit_us } else { 0 }
    }

    /// Records an idle period, spent polling or sleeping.
    pub(crate) fn record(&mut self, idle_us: u64) {
        self.score = if idle_us <= self.limit_us {
            (self.score + SHORT_GAIN).min(MAX_SCORE)
        } else if idle_us < self.limit_us * QUIET_FACTOR {
            self.score.saturating_sub(1)
        } else {
            0
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_polls_only_after_short_idle_periods() {
        // The limit, idle periods, and whether it polls after each.
        let rows: [(&str, u32, &[u64], &str); 7] = [
            ("idle", 50, &[1_000_000, 1_000_000], "--"),
            ("a timer and a helper's reply", 50, &[1_000_000, 10, 1_000_000, 10], "----"),
            ("requests keep coming", 50, &[10, 50, 10], "-pp"),
            ("the disk and the client in turn", 50, &[130, 30, 130, 30, 130, 30, 130], "---p-pp"),
            ("requests slow down", 50, &[10, 10, 10, 51, 51, 51, 51], "-ppppp-"),
            ("requests stop", 50, &[10, 10, 10, 10, 10, 800, 10], "-pppp--"),
            ("turned off", 0, &[0, 0, 0], "---"),
        ];
        for (name, limit_us, periods, expected) in rows {
            let mut poll = IdlePoll::new(limit_us);
            let after = |idle_us: &u64| {
                poll.record(*idle_us);
                assert!([0, u64::from(limit_us)].contains(&poll.window_us()), "{name}");
                if poll.window_us() > 0 { 'p' } else { '-' }
            };
            assert_eq!(periods.iter().map(after).collect::<String>(), expected, "{name}");
        }
    }
}
