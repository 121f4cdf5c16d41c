//! When a share group checks that its initialized partitions still have state. Kafka's request to
//! delete state has no epoch, so a late one can remove newer state. That is likeliest soon after a
//! load or a change, so the pauses begin short there and grow.

use crate::id::Instant;

/// Milliseconds before an audit, doubled from the first to the last.
const PAUSE_MS: (u64, u64) = (15_000, 300_000);

#[derive(Clone, Debug, Default)]
pub(super) struct Audits {
    next: Option<Instant>,
    pause_ms: u64,
}

impl Audits {
    pub(super) fn starting(now: Instant) -> Audits {
        Audits { next: Some(now.plus_ms(PAUSE_MS.0)), pause_ms: PAUSE_MS.0 }
    }

    /// Whether an audit is due. If so, the next one is scheduled.
    pub(super) fn take_due(&mut self, now: Instant) -> bool {
        let is_due = self.next.is_some_and(|at| at <= now);
        if is_due {
            self.pause_ms = (2 * self.pause_ms).min(PAUSE_MS.1);
            self.next = Some(now.plus_ms(self.pause_ms));
        }
        is_due
    }
}
