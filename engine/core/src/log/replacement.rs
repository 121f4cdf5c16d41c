//! Puts the files of a repair in the place of damaged segments.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::id::{LeaderEpoch, Offset};
use crate::log::cleaning::{CleanedSegment, Source};
use crate::log::{Aborted, Epochs, Log};
use crate::producer::AbortedTransaction;

/// The state that is derived from the batches of another replica. That replica may still have
/// batches of which this log has kept no trace.
#[derive(Clone, Debug, Default)]
pub struct CopiedHistory {
    /// The offsets of each leader epoch's batches.
    pub epochs: BTreeMap<LeaderEpoch, Range<Offset>>,
    /// In the order of their markers.
    pub aborted: Vec<AbortedTransaction>,
    /// The offset below which that replica has dropped tombstones or markers.
    pub purged: Offset,
}

/// Durable files that replace closed segments, all in one manifest record.
#[derive(Debug, Default)]
pub struct Replacement {
    /// Each new file, after the segments that it replaces.
    pub files: Vec<(Vec<Source>, CleanedSegment)>,
    /// Present if the files are a copy of another replica, from the log start offset on.
    pub history: Option<CopiedHistory>,
    /// Whether the files may have records that this log had compacted away.
    pub needs_compaction: bool,
}

impl Replacement {
    /// Whether every transaction that began below an offset has a committed marker. A copy needs
    /// that, since it learns the aborted transactions from the other replica's batches.
    #[must_use]
    pub fn is_decided(log: &Log, until: Offset) -> bool {
        let unstable = log.producers.first_unstable(log.high_watermark_offset());
        unstable.is_none_or(|first| first.offset >= until)
    }

    /// Whether the log has not compacted any record from an offset on.
    #[must_use]
    pub fn is_uncompacted(log: &Log, from: Offset) -> bool {
        let mut later = log.segments.iter().rev().take_while(|segment| segment.base >= from);
        log.has_segment(from)
            && log.cleaning.cleaned <= from
            && later.all(|segment| segment.generation.cleaning == 0)
    }

    /// Changes a log that still has the replaced segments. Returns the bytes of freed memory.
    pub fn apply(self, log: &mut Log) -> usize {
        let (mut freed, mut until) = (0, Offset::ZERO);
        for (sources, file) in &self.files {
            freed += log.swap_segments(sources, *file).expect("the log has the replaced segments");
            until = sources[sources.len() - 1].end.next_offset;
            // The manifest gets all producers together with the new files.
            log.producers.forget_positions(file.segment.base..until);
        }
        // Another replica's first batch may have deleted records.
        log.cleaning.trimmed = Offset::ZERO;
        if self.needs_compaction {
            // The cleaner must see every key again before it drops a tombstone.
            log.cleaning.cleaned = Offset::ZERO;
        }
        if let Some(history) = self.history {
            log.raise_purged(history.purged.min(until));
            log.epochs = merge_epochs(&log.epochs, &history.epochs);
            let epochs_from = log.log_start();
            log.epochs.trim_before(epochs_from);
            let mut aborted = Aborted::default();
            aborted.restore(history.aborted);
            aborted.restore(log.aborted_from(until).to_vec());
            log.aborted = aborted;
        }
        freed
    }
}

/// Keeps each known start of an epoch unless a copied batch contradicts it.
fn merge_epochs(own: &Epochs, copied: &BTreeMap<LeaderEpoch, Range<Offset>>) -> Epochs {
    let mut starts = BTreeMap::from_iter(copied.iter().map(|(epoch, run)| (*epoch, run.start)));
    for &(epoch, start) in own.all() {
        let earlier = copied.range(..epoch).next_back();
        let start = earlier.map_or(start, |(_, run)| start.max(run.end));
        starts.entry(epoch).and_modify(|first| *first = start.min(*first)).or_insert(start);
    }
    let mut merged = Epochs::default();
    starts.into_iter().for_each(|(epoch, start)| merged.note(epoch, start));
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::TopicPartition;
    use crate::log::{LogImage, ManifestEntry};

    #[test]
    fn a_truncation_does_not_free_the_file_name_of_a_running_repair() {
        let (image, entry) = (LogImage::empty(Default::default()), ManifestEntry::Present);
        let mut log =
            Log::new(TopicPartition::METADATA, image, Default::default(), LeaderEpoch(1), entry);
        let damaged = log.segment_id(Offset::ZERO);
        let repaired = log.next_cleaned(damaged);
        let truncated = log.starting_at(Offset::ZERO);
        log.begin_anew(truncated, None);
        assert!(log.next_cleaned(repaired).generation.cleaning > repaired.generation.cleaning);
    }
}
