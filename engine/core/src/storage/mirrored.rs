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
/// mirrored transaction, and succeeds without an offset.
///
/// A local marker never succeeds in a mirrored log: no follower would confirm that this broker
/// still leads, and a successor may have the seal and the transaction. `ReadOnly` tells the
/// coordinator that nothing is left to end in this log, and `Sealing` that it must retry.
#[inline]
pub(super) fn admits_local(log: &Log, header: &BatchHeader) -> Result<bool, MirrorRefusal> {
    let (producers, id) = (log.producers(), header.producer_id);
    let ends_mirrored = header.is_control() && id.is_mirrored();
    if ends_mirrored && !producers.has_open(id) {
        Ok(false)
    } else if log.config().is_mirrored {
        let is_needed = header.is_control() && !ends_mirrored && !is_stable(log, id);
        Err(if is_needed { MirrorRefusal::Sealing } else { MirrorRefusal::ReadOnly })
    } else if producers.has_mirrored_open() && !ends_mirrored {
        Err(MirrorRefusal::Sealing)
    } else {
        Ok(true)
    }
}

/// Whether each transaction of the producer has a marker that is durable and replicated.
fn is_stable(log: &Log, id: ProducerId) -> bool {
    let (before, end) = (ProducerId(id.0.saturating_sub(1)), log.watermarks().end().offset);
    let from_id = log.producers().last_offsets(Some(before), end).next();
    let Some((_, last)) = from_id.filter(|(of, _)| *of == id) else { return true };
    let safe = log.high_watermark_offset().min(log.watermarks().durable().offset);
    last < log.last_stable().offset
        && log.producers().first_unstable(safe).is_none_or(|first| last < first.offset)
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
    // An adoption has overtaken a local transaction, whose marker the source will never send. No
    // local batch follows an open mirrored transaction, so the oldest open one tells.
    let local = log.producers().oldest_open().filter(|(_, open)| !open.producer.is_mirrored());
    let missed = local.map(|_| end).or_else(|| missed_marker(log, append));
    missed.map_or(Ok(()), |at| Err(AppendError::Mirror(MirrorRefusal::MissedMarker(at))))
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
