//! The rules of mirroring for a leader's appends. They are checked in the step that appends: a
//! topic may be sealed or adopted while a batch waits.

use crate::id::{Now, Offset, ProducerId};
use crate::io::mirrored::batches_of;
use crate::io::request::{Append, AppendError, MirrorRefusal};
use crate::log::{CopiedBatch, Log, Offsets, PreparedAppend};
use crate::metadata::Image;
use crate::mirror::mirror_of;
use crate::record::{BatchHeader, Marker};

/// Whether a batch that no mirror has copied is written. If not, it is a marker that ends no
/// transaction, and succeeds without an offset.
#[inline]
pub(super) fn admits_local(log: &Log, header: &BatchHeader) -> Result<bool, MirrorRefusal> {
    let (producers, is_mirrored) = (log.producers(), log.config().is_mirrored);
    let ends_mirrored = header.is_control() && header.producer_id.is_mirrored();
    let may_skip = ends_mirrored || (is_mirrored && header.is_control());
    if may_skip && !producers.has_open(header.producer_id) {
        Ok(false)
    } else if is_mirrored {
        // A coordinator retries the marker of an open transaction, so its decision is not lost.
        Err(MirrorRefusal::ReadOnly)
    } else if producers.has_mirrored_open() && !ends_mirrored {
        Err(MirrorRefusal::Sealing)
    } else {
        Ok(true)
    }
}

/// Checks that copied batches continue the log.
pub(super) fn check_copy(log: &Log, append: &Append, image: &Image) -> Result<(), AppendError> {
    // A shard applies a change in pieces, so an election may reach the log before an earlier seal.
    let topic = image.topic_by_id(append.partition.topic);
    if !log.config().is_mirrored || topic.and_then(|topic| mirror_of(topic)).is_none() {
        return Err(AppendError::Mirror(MirrorRefusal::NotMirrored));
    }
    let end = log.watermarks().end().offset;
    if append.header.base_offset != end {
        return Err(AppendError::Conflict { end });
    }
    let missed = missed_marker(log, append).map(MirrorRefusal::MissedMarker);
    missed.map_or(Ok(()), |refusal| Err(AppendError::Mirror(refusal)))
}

/// The first batch that neither continues nor ends its producer's open transaction, such as a
/// marker that compaction has emptied. The producer's next marker would decide that transaction.
fn missed_marker(log: &Log, append: &Append) -> Option<Offset> {
    let (producers, mut changes) = (log.producers(), Vec::<(ProducerId, bool)>::new());
    for (header, batch) in batches_of(append).filter(|(header, _)| header.producer_id.0 >= 0) {
        let (id, has_records) = (header.producer_id, !header.is_control());
        if header.is_transactional() && (has_records || Marker::of(&header, batch).is_some()) {
            changes.push((id, has_records));
            continue;
        }
        let was_open = || producers.has_mirrored_open() && producers.has_open(id);
        if changes.iter().rfind(|(of, _)| *of == id).map_or_else(was_open, |(_, open)| *open) {
            return Some(header.base_offset);
        }
    }
    None
}

/// Appends batches that have passed [`check_copy`], in the log's own leader epoch.
pub(super) fn append_copy(
    log: &mut Log,
    append: &Append,
    copied: Option<&CopiedBatch>,
    now: Now,
) -> Offset {
    for (header, bytes) in batches_of(append) {
        let batch = PreparedAppend { bytes, header, offsets: Offsets::Assigned };
        let base = log.append_copied(now, &batch, copied);
        assert_eq!(base, header.base_offset, "a copied batch keeps its offsets");
    }
    append.header.base_offset
}
