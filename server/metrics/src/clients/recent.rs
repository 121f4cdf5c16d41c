//! Counters that forget: they cover the current period and the one before it.

use corelog_core::id::Instant;

/// Periods begin at the same instants on all shards, so that their counts add up.
#[derive(Default)]
pub(super) struct Recent<T, const SECONDS: u64> {
    period: u64,
    current: T,
    previous: T,
}

/// For rates.
pub(super) type LastMinute<T> = Recent<T, 30>;

impl<T: Default, const SECONDS: u64> Recent<T, SECONDS> {
    const US: u64 = SECONDS * 1_000_000;

    /// The counters to add to. A request that began in an earlier period counts in the latest.
    pub(super) fn at(&mut self, now: Instant) -> &mut T {
        let period = now.0 / Self::US;
        if period > self.period {
            let last = std::mem::take(&mut self.current);
            self.previous = if period == self.period + 1 { last } else { T::default() };
            self.period = period;
        }
        &mut self.current
    }

    /// The counters of the time since [`start`](Self::start).
    pub(super) fn parts(&self, now: Instant) -> impl Iterator<Item = &T> {
        let passed = (now.0 / Self::US).saturating_sub(self.period);
        [&self.current, &self.previous].into_iter().take(2_u64.saturating_sub(passed) as usize)
    }

    pub(super) fn start(now: Instant) -> Instant {
        Instant((now.0 / Self::US).saturating_sub(1) * Self::US)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_lasts_for_one_to_two_periods() {
        // The seconds at which 1 is added; the second of the reading, the sum and its start.
        for (added, read, sum, start) in [
            (&[0, 29][..], 29, 2, 0),
            (&[0, 29, 30], 59, 3, 0),
            (&[0, 29, 30], 60, 1, 30),
            (&[0, 29, 30], 90, 0, 60),
            (&[29, 60], 60, 1, 30),
            (&[60, 5], 61, 2, 30),
        ] {
            let (mut recent, at) = (LastMinute::<u64>::default(), |s: u64| Instant(s * 1_000_000));
            added.iter().for_each(|second| *recent.at(at(*second)) += 1);
            assert_eq!(recent.parts(at(read)).sum::<u64>(), sum, "{added:?} at {read}");
            assert_eq!(LastMinute::<u64>::start(at(read)), at(start));
        }
    }
}
