//! A manifest replayed: what is known of each partition of a shard.

use std::collections::{BTreeMap, BTreeSet};

use crate::file::{RescueFile, SegmentId};
use crate::id::{Offset, TopicPartition};
use crate::journal::commit::Seq;
use crate::log::{Index, LogImage, Segment};
use crate::manifest::record::{Header, Record, Synced};
use crate::position::{Boundary, LogVersion, Position};

/// What a manifest says.
#[derive(Clone, Debug)]
pub struct ManifestState {
    /// Whose it is.
    pub header: Header,
    /// The first commit of its journal that is still needed.
    pub needed: Seq,
    /// The last commit of its journal that was complete, with all before it, as far as it knows.
    pub durable: Seq,
    /// Its journal files by their slots, with their lengths.
    pub journals: BTreeMap<u16, u64>,
    /// Rescue files of its partitions, with their lengths.
    pub rescues: BTreeMap<RescueFile, u64>,
    /// Its partitions.
    pub partitions: BTreeMap<TopicPartition, LogImage>,
    /// Those of which only their segments can tell how far they are.
    pub lost: BTreeSet<TopicPartition>,
}

impl ManifestState {
    /// Replays records; `None` when they contradict each other, or are not all that a manifest has
    /// been made of: what it starts with is written in several appends, of which the last says what
    /// is needed.
    #[must_use]
    pub fn replay(records: Vec<Record>) -> Option<ManifestState> {
        let mut records = records.into_iter();
        let Some(Record::Header(header)) = records.next() else { return None };
        let mut state = ManifestState {
            header,
            needed: Seq(0),
            durable: Seq(0),
            journals: BTreeMap::new(),
            rescues: BTreeMap::new(),
            partitions: BTreeMap::new(),
            lost: BTreeSet::new(),
        };
        for record in records {
            state.apply(record)?;
        }
        for image in state.partitions.values_mut() {
            image.epochs.trim_before(image.epochs_from());
        }
        (state.needed > Seq(0)).then_some(state)
    }

    fn apply(&mut self, record: Record) -> Option<()> {
        match record {
            Record::Header(_) => return None,
            Record::Needed(seq) => self.needed = seq,
            Record::Partition { partition, version, log_start, cleaned } => {
                let image = LogImage { cleaned, ..LogImage::starting(version, log_start) };
                self.partitions.insert(partition, image);
                self.lost.remove(&partition);
            }
            Record::Closed { segment, end, max_timestamp, first_timestamp, appended } => {
                let image = self.partitions.get_mut(&segment.partition)?;
                let SegmentId { base, generation, .. } = segment;
                image.closed(Segment {
                    generation,
                    end: Some(end),
                    max_timestamp,
                    first_timestamp,
                    appended,
                    index: Index::in_file(end.bytes),
                    ..Segment::new(base)
                })?;
            }
            Record::Synced(synced) => {
                self.partitions.get_mut(&synced.partition)?.synced(synced)?;
            }
            Record::LogStart { partition, offset } => {
                _ = self.partitions.get_mut(&partition)?.start_at(offset);
            }
            Record::Committed(partition, committed) => {
                self.partitions.get_mut(&partition)?.committed = committed;
            }
            Record::Purged(partition, offset) => {
                self.partitions.get_mut(&partition)?.purged = offset;
            }
            Record::Tiered(partition, start) => {
                self.partitions.get_mut(&partition)?.tiered_start = Some(start);
            }
            Record::Lost(partition) => {
                self.partitions.remove(&partition);
                self.lost.insert(partition);
            }
            Record::Journal { slot, bytes } => drop(self.journals.insert(slot, bytes)),
            Record::Durable(seq) => self.durable = self.durable.max(seq),
            Record::Rescue { file, bytes } => drop(self.rescues.insert(file, bytes)),
        }
        Some(())
    }
}

impl LogImage {
    /// A log without a record whose first offset is this.
    #[must_use]
    pub fn starting(version: LogVersion, log_start: Offset) -> LogImage {
        let position = Position::start_of(log_start);
        LogImage {
            log_start,
            segments: vec![Segment::new(log_start)],
            end: Boundary { offset: log_start, position },
            synced: position,
            ..LogImage::empty(version)
        }
    }

    fn closed(&mut self, segment: Segment) -> Option<()> {
        let (fresh, end) = (self.segments.len() == 1, segment.end?);
        let active = self.segments.last_mut().filter(|s| fresh || s.base == segment.base)?;
        *active = segment;
        let next = active.next(end.next_offset);
        self.segments.push(next);
        let position = Position::start_of(end.next_offset);
        self.end = Boundary { offset: end.next_offset, position };
        self.synced = position;
        // A segment may have been deleted when the manifest was told of its end.
        _ = self.start_at(self.log_start);
        Some(())
    }

    fn synced(&mut self, synced: Synced) -> Option<()> {
        let fresh = self.segments.len() == 1;
        let active = self.segments.last_mut()?;
        if active.base != synced.position.segment {
            if !fresh {
                return None;
            }
            *active = Segment::new(synced.position.segment);
        }
        active.generation = synced.generation;
        active.max_timestamp = active.max_timestamp.max(synced.max_timestamp);
        active.first_timestamp = synced.first_timestamp;
        active.appended = synced.appended;
        if !active.index.restore(synced.points) {
            return None;
        }
        active.index.set_stored(synced.indexed);
        self.end = synced.boundary;
        self.synced = synced.position;
        self.epochs.restore(synced.epochs);
        self.aborted.restore(synced.aborted);
        self.producers.apply(&synced.producers).ok()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::id::{LeaderEpoch, ShardId};
    use crate::journal::commit::Incarnation;
    use crate::log::snapshot;
    use crate::manifest::record::{Committed, decode, encode};
    use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord};

    fn restarted(image: &LogImage) -> LogImage {
        let header =
            Header { start: 1, shard: ShardId(0), shards: 1, incarnation: Incarnation([1; 16]) };
        let mut records = vec![Record::Header(header), Record::Needed(Seq(1))];
        records.extend(snapshot(TopicPartition::METADATA, image, Bytes::new()));
        let state = ManifestState::replay(decode(&encode(&records)).expect("a manifest"));
        state.expect("its state").partitions[&TopicPartition::METADATA].clone()
    }

    #[test]
    fn a_start_keeps_the_epoch_of_the_last_deleted_record() {
        for (start, tiered_start, deleted) in [
            (0, None, None),
            (2, None, Some(1)),
            (4, None, Some(1)),
            (7, None, Some(3)),
            (7, Some(0), None),
            (7, Some(4), Some(1)),
        ] {
            let mut image = LogImage::starting(LogVersion::default(), Offset(start));
            image.tiered_start = tiered_start.map(Offset);
            image.epochs.note(LeaderEpoch(1), Offset(0));
            image.epochs.note(LeaderEpoch(3), Offset(4));
            _ = image.start_at(Offset(start));
            let epochs = restarted(&restarted(&image)).epochs;
            assert_eq!(epochs.last_deleted(), deleted.map(LeaderEpoch), "{start} {tiered_start:?}");
            assert_eq!(epochs, image.epochs, "{start} {tiered_start:?}");
        }
    }

    /// As after an unclean election whose leader lacks the epoch of the deleted records.
    #[test]
    fn an_earlier_epoch_follows_that_of_an_emptied_log() {
        let mut image = LogImage::starting(LogVersion::default(), Offset(7));
        image.epochs.note(LeaderEpoch(5), Offset(2));
        _ = image.start_at(Offset(7));
        let expected = [(LeaderEpoch(3), Offset(9))];

        let mut from_manifest = restarted(&image);
        from_manifest.epochs.restore(expected.to_vec());
        assert_eq!(from_manifest.epochs.all(), expected);

        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(NewRecord::default());
        let batch = builder.build().expect("a small batch");
        let header = BatchHeader::parse(&batch).expect("a batch");
        let header = BatchHeader { base_offset: Offset(9), leader_epoch: LeaderEpoch(3), ..header };
        let mut from_journal = restarted(&image);
        from_journal.take_batch(&header, &batch, image.end);
        assert_eq!(from_journal.epochs.all(), expected);
    }

    #[test]
    fn a_start_keeps_the_high_watermark_unless_the_log_ends_below_it() {
        let offsets = |(high, stable)| Committed {
            high_watermark: Offset(high),
            last_stable: Offset(stable),
        };
        let log = LogImage::starting(LogVersion::default(), Offset(7));
        for (stored, kept) in [((0, 0), (0, 0)), ((7, 5), (7, 5)), ((9, 8), (7, 7))] {
            let image = LogImage { committed: offsets(stored), ..log.clone() };
            assert_eq!(restarted(&image).committed, offsets(kept));
        }
    }
}
