//! The backoff after consecutive failures, and the rate at which the operator hears of them.

use crate::id::Instant;

/// Milliseconds up to which a backoff doubles. A new leader is found no later.
const LONGEST_BACKOFF_MS: u64 = 100;

/// Milliseconds of failures before the first notice: longer than an election takes.
const FIRST_NOTICE_MS: u64 = 5_000;

/// Milliseconds between later notices.
const NOTICE_INTERVAL_MS: u64 = 60_000;

/// The failures since the last success.
#[derive(Debug)]
pub(crate) struct Retry {
    first_backoff_ms: u64,
    failures: u32,
    until: Option<Instant>,
    /// The time of the first failure.
    since: Instant,
    last: Instant,
    noticed: Option<Instant>,
}

impl Retry {
    pub(crate) fn new(first_backoff_ms: u64) -> Retry {
        let since = Instant::default();
        Retry { first_backoff_ms, failures: 0, until: None, since, last: since, noticed: None }
    }

    /// The end of the latest backoff.
    pub(crate) fn until(&self) -> Option<Instant> {
        self.until
    }

    /// Ends a backoff that is over. Returns whether there is none.
    pub(crate) fn is_due(&mut self, now: Instant) -> bool {
        self.until.take_if(|until| *until <= now);
        self.until.is_none()
    }

    /// Starts a backoff. If a notice is due, returns the milliseconds since the first failure.
    pub(crate) fn fail(&mut self, now: Instant) -> Option<u64> {
        // After a long pause no request was waiting for a retry.
        if self.failures == 0 || now > self.last.plus_ms(NOTICE_INTERVAL_MS) {
            (self.failures, self.since, self.noticed) = (0, now, None);
        }
        self.last = now;
        let doubled = self.first_backoff_ms.max(1).saturating_mul(1 << self.failures.min(8));
        self.until = Some(now.plus_ms(doubled.min(LONGEST_BACKOFF_MS.max(self.first_backoff_ms))));
        self.failures = self.failures.saturating_add(1);
        let due = match self.noticed {
            Some(noticed) => noticed.plus_ms(NOTICE_INTERVAL_MS),
            None => self.since.plus_ms(FIRST_NOTICE_MS),
        };
        (due <= now).then(|| self.noticed.insert(now).ms_since(self.since))
    }

    /// Ends the backoff, although nothing has succeeded yet.
    pub(crate) fn resume(&mut self) {
        self.until = None;
    }

    /// Forgets the failures. Returns whether the operator has heard of them.
    pub(crate) fn succeed(&mut self) -> bool {
        (self.failures, self.until) = (0, None);
        self.noticed.take().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoffs_grow_to_a_bound_and_notices_are_rare() {
        let (mut retry, mut now) = (Retry::new(20), Instant::default());
        let (mut backoffs, mut notices) = (Vec::new(), Vec::new());
        while now < Instant::default().plus_ms(130_000) {
            notices.extend(retry.fail(now).map(|ms| ms / 1_000));
            let until = retry.until().expect("a backoff");
            assert!(!retry.is_due(now) && retry.is_due(until));
            backoffs.push(until.ms_since(now));
            now = until;
        }
        assert_eq!(backoffs[..6], [20, 40, 80, 100, 100, 100]);
        assert_eq!(notices, [5, 65, 125]);
        assert!(retry.succeed() && !retry.succeed());
        assert_eq!((retry.fail(now), retry.until()), (None, Some(now.plus_ms(20))));
    }
}
