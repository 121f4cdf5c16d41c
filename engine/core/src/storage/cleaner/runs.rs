//! The results of a log's compactions, and the backoff after a failure.

use std::sync::Arc;

use crate::id::Instant;
use crate::storage::cleaning_step::Stopped;

/// A log that fails again and again is tried after twice the time, so often.
const MOST_DOUBLINGS: u32 = 8;

/// How cleaning a log has gone since the start.
#[derive(Clone, Debug, Default)]
pub(in crate::storage) struct Runs {
    /// When it was done last.
    pub(in crate::storage) cleaned: Option<Instant>,
    /// Why it could not be done since.
    pub(in crate::storage) failure: Option<Arc<str>>,
    /// So often in a row.
    failures: u32,
    /// Not before this is it tried again.
    again: Instant,
    /// The disk space that its last compaction lacked. That much room ends the backoff.
    needs_room: Option<u64>,
    /// An estimate of the keys of its next compaction; 0 if there is none.
    pub(super) expected_keys: u64,
    /// Whether its next compaction must be the first in the directory.
    pub(super) needs_idle_directory: bool,
}

impl Runs {
    /// A compaction has ended. `how` has the number of its keys.
    pub(super) fn ended(&mut self, how: Result<u64, Stopped>, backoff_ms: u64, now: Instant) {
        match how {
            Ok(keys) => {
                *self =
                    Runs { cleaned: Some(now), expected_keys: keys + keys / 2, ..Runs::default() };
            }
            Err(Stopped::Changed) => {}
            Err(Stopped::NeedsLargerLoan) => self.expected_keys = u64::MAX,
            Err(Stopped::NeedsIdleDirectory) => self.needs_idle_directory = true,
            Err(stopped @ (Stopped::NeedsRoom(_) | Stopped::Failed(_))) => {
                self.again = now.plus_ms(backoff_ms << self.failures.min(MOST_DOUBLINGS));
                self.failures += 1;
                self.failure = stopped.failure().map(Arc::from);
                self.needs_room =
                    if let Stopped::NeedsRoom(bytes) = stopped { Some(bytes) } else { None };
            }
        }
    }

    /// The log has rolled early. Its new closed segment may fit where the others did not.
    pub(super) fn rolled(&mut self, now: Instant) {
        if self.needs_room.is_some() {
            (self.again, self.failures) = (now, 0);
        }
    }

    /// Whether a compaction may start on a disk with `room` bytes for its files.
    pub(super) fn is_ready(&self, room: u64, now: Instant) -> bool {
        self.again <= now || self.needs_room.is_some_and(|bytes| bytes <= room)
    }
}
