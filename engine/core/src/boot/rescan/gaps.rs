//! Offsets that a rescanned log lacks. A replica must be a prefix of its partition's log: as the
//! leader it would have the followers delete the records of a lost first segment.

use crate::boot::BootPlan;
use crate::boot::replay::Offline;
use crate::boot::rescan::Reading;
use crate::file::SegmentId;
use crate::id::{Offset, TopicPartition};
use crate::journal::scan::FoundEntry;
use crate::log::LogImage;
use crate::metadata::Image;
use crate::metadata::record::BrokerId;
use crate::record::BatchHeader;

/// Whether other replicas may have the offsets that this one lacks, and the operator has not given
/// those offsets up.
pub(super) fn need_proof(image: &Image, plan: &BootPlan, partition: TopicPartition) -> bool {
    let is_given_up = plan.lost.contains(&plan.directories[usize::from(plan.directory().0)]);
    image.partition(partition).is_some_and(|state| {
        let follows = ![BrokerId::NONE, plan.broker.id].contains(&state.leader);
        state.replicas.len() > 1 && (follows || !is_given_up)
    })
}

/// An offline log as its segments show it. A rebuild frees the old files by these offsets.
pub(super) fn outline(mut log: LogImage, entries: &[FoundEntry]) -> LogImage {
    let known = entries.iter().map(|entry| entry.high_watermark).max();
    let known = known.filter(|offset| *offset > log.log_start);
    log.committed.high_watermark = known.map_or(log.end.offset, |at| at.min(log.end.offset));
    LogImage { synced: log.end.position, ..log }
}

impl Reading {
    /// Takes the log offline if a file before its first segment may be lost.
    pub(super) fn check_start(&mut self) {
        let start = self.image.log_start;
        match &self.deletions {
            Some(known) if known.log_start < start => self.lack(known.log_start, start),
            _ => {}
        }
    }

    /// Whether the log continues at `next`, after a compacted segment whose records end earlier. A
    /// missing file looks the same.
    pub(super) fn pass_gap(&mut self, next: Offset) -> bool {
        let end = self.image.end;
        let gap = (self.image.segment_id(self.partition, end.position.segment), next);
        if self.is_redundant {
            return false;
        } else if self.deletions.as_ref().is_some_and(|known| !known.compacted.contains(&gap)) {
            self.lack(end.offset, next);
        }
        self.image.purged = self.image.purged.max(next);
        true
    }

    /// Whether the log continues at `next`, after a file of `len` bytes. While truncated records
    /// await their deletion, they may have taken the place of a lost segment. The log as it was
    /// before the truncation is safe, since the leader's epochs truncate it again.
    pub(super) fn pass_truncation(&mut self, len: u64, next: SegmentId) -> bool {
        let cut = self.image.segments.last().expect("a log has an active segment").generation.cut;
        let has_later_file = self.last_bases.get(&cut).is_some_and(|last| *last >= next.base);
        let is_unfinished = self.image.end.position.at < len || has_later_file;
        self.ends_before_cut = self.is_redundant && next.generation.cut > cut && is_unfinished;
        !self.ends_before_cut
    }

    /// The log is still read to its end, for [`outline`].
    fn lack(&mut self, from: Offset, until: Offset) {
        self.offline.get_or_insert(Offline::Unknown(format!(
            "its manifest is lost, and no segment has the offsets {from} to {}, which other \
             replicas may have (if none can lead, name this directory's id in `lost.log.dirs`)",
            until.0 - 1
        )));
    }
}

impl LogImage {
    /// Raises the purged offset past the offsets without a record from `from` to the end of a
    /// batch. Any of those offsets may have had a tombstone or a marker.
    pub(in crate::boot) fn infer_purged(&mut self, from: Offset, batch: &BatchHeader) {
        if batch.record_count <= batch.last_offset_delta {
            self.purged = self.purged.max(batch.next_offset());
        } else if from < batch.base_offset {
            self.purged = self.purged.max(batch.base_offset);
        }
    }
}
