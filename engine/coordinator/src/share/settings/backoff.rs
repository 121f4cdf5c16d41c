//! How long a record waits after a failed delivery.

use crate::id::{Instant, Offset};
use crate::metadata::group_config::{Bounded, GroupConfigs};
use crate::position::mix;

/// The group config of the pause after a record's first delivery.
pub const BACKOFF_CONFIG: &str = "share.delivery.backoff.ms";
/// The group config of the longest pause.
pub const MAX_BACKOFF_CONFIG: &str = "share.delivery.backoff.max.ms";

/// The pauses of a group, before their jitter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// Milliseconds after a record's first delivery; at least 1.
    pub first_ms: u32,
    /// Milliseconds at which the doubling ends; at least `first_ms`.
    pub max_ms: u32,
}

impl Backoff {
    pub(super) fn of(own: &GroupConfigs<'_>) -> Option<Backoff> {
        let first = own.number(BACKOFF_CONFIG, Bounded::new(0, 0, i32::MAX));
        let max = own.number(MAX_BACKOFF_CONFIG, Bounded::new(300_000, 0, i32::MAX));
        let (first_ms, max_ms) = (first.unsigned_abs(), max.max(first).unsigned_abs());
        (first > 0).then_some(Backoff { first_ms, max_ms })
    }

    /// The least milliseconds of the pause after so many deliveries.
    #[must_use]
    pub fn pause_ms(self, deliveries: i16) -> u64 {
        let doublings = deliveries.clamp(1, 32) - 1;
        (u64::from(self.first_ms) << doublings).min(u64::from(self.max_ms))
    }

    /// The end of a pause that begins at `since`, for records that were first read together from
    /// the offset `origin` on.
    ///
    /// The jitter extends a pause to the next point of a grid, whose step is a fifth of the pause
    /// and whose phase is a hash. So records of one batch that fail one after the other still
    /// return together, and the batch is not read and sent again for each.
    pub(in crate::share) fn end(self, since: Instant, origin: Offset, deliveries: i16) -> Instant {
        let ms = self.pause_ms(deliveries);
        let (least, step) = (since.plus_ms(ms).0, (ms * 200).max(1));
        let hash = mix(mix(origin.0.cast_unsigned()) ^ u64::from(deliveries.unsigned_abs()));
        Instant(least.saturating_add((hash % step + step - least % step) % step))
    }
}
