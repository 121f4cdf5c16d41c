//! Places where a reader has failed. The scrubber reads them again and records any damage.

use std::collections::BTreeSet;

use crate::id::Offset;
use crate::storage::{LogSlot, Storage};

/// Offsets from which the rest of a segment is to be scanned.
#[derive(Debug, Default)]
pub(super) struct Suspects {
    places: BTreeSet<(LogSlot, Offset)>,
}

impl Suspects {
    pub(super) fn add(&mut self, slot: LogSlot, from: Offset) {
        self.places.insert((slot, from));
    }

    fn take_first(&mut self) -> Option<(LogSlot, Offset)> {
        self.places.pop_first()
    }

    /// Drops the places that a scan from the first one covers. An active segment has no `end`.
    fn drop_covered(&mut self, slot: LogSlot, end: Option<Offset>) {
        let end = (slot, end.unwrap_or(Offset(i64::MAX)));
        while self.places.first().is_some_and(|next| *next < end) {
            self.places.pop_first();
        }
    }
}

impl Storage {
    /// Asks for a scan from an offset to the end of its segment.
    pub(crate) fn suspect(&mut self, slot: LogSlot, from: Offset) {
        self.suspects.add(slot, from);
    }

    /// Takes the next suspected place, and drops the later ones that its scan covers.
    pub(crate) fn next_suspect(&mut self) -> Option<(LogSlot, Offset)> {
        let (slot, from) = self.suspects.take_first()?;
        let end = self.log(slot).ok().and_then(|log| log.segment_of(from).end);
        self.suspects.drop_covered(slot, end.map(|end| end.next_offset));
        Some((slot, from))
    }
}
