//! Places where a reader has failed. The scrubber reads them again and records any damage.

use std::collections::BTreeSet;

use crate::id::Offset;
use crate::storage::{LogSlot, Storage};

/// Offsets from which the rest of a segment is to be scanned.
pub(super) type Suspects = BTreeSet<(LogSlot, Offset)>;

/// Asks for a scan from an offset to the end of its segment.
pub(crate) fn suspect(storage: &mut Storage, slot: LogSlot, from: Offset) {
    storage.suspects.insert((slot, from));
}

/// Takes the next suspected place, and drops the later ones that its scan covers.
pub(crate) fn next_suspect(storage: &mut Storage) -> Option<(LogSlot, Offset)> {
    let (slot, from) = storage.suspects.pop_first()?;
    let end = storage.log(slot).ok().and_then(|log| log.segment_of(from).end);
    let end = (slot, end.map_or(Offset(i64::MAX), |end| end.next_offset));
    while storage.suspects.first().is_some_and(|next| *next < end) {
        storage.suspects.pop_first();
    }
    Some((slot, from))
}
