//! Appending: a batch gets its offset, is stamped and goes to memory.

use crate::id::{LeaderEpoch, Now, Offset};
use crate::limits::EXPIRE_PRODUCERS_MS;
use crate::log::segment::Incoming;
use crate::log::{CopiedBatch, Growth, Log};
use crate::position::{Boundary, Position, SegmentEnd};
use crate::producer::Decision;
use crate::record::batch::{HEADER_LEN, stamp};
use crate::record::{BatchHeader, Marker};

/// Where the offsets of a batch come from, and its leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offsets {
    /// The log gives them, as the leader's does.
    Assigned,
    /// They stay as they are: the batch is of another replica's log, or of a copy. Offsets before
    /// it that no record has stay without one.
    Kept {
        /// The log end offset that the batch must follow: the end of the batch before it. This
        /// tells a gap in the leader's log from a batch that was refused here.
        after: Offset,
    },
}

/// A batch that has passed every check.
#[derive(Debug)]
pub struct PreparedAppend<'a> {
    /// The whole batch.
    pub bytes: &'a [u8],
    /// Its header.
    pub header: BatchHeader,
    /// Whether its offsets and leader epoch are to be the log's next.
    pub offsets: Offsets,
}

impl Log {
    /// Whether the unfinished last block must be read back before anything can be appended: a block
    /// is only ever written whole.
    #[must_use]
    pub fn needs_tail(&self) -> bool {
        let end = self.watermarks.end().position;
        end != end.block_start() && !self.tail.holds(end.block_start())
    }

    /// The bytes of the unfinished last block, where it starts.
    #[must_use]
    pub fn missing_tail(&self) -> (Position, u32) {
        let end = self.watermarks.end().position;
        let start = end.block_start();
        (start, (end.at - start.at) as u32)
    }

    /// Takes the unfinished last block back into memory; `false` when these are not its bytes.
    /// It is not missed any more where the segment was closed while it was read.
    #[must_use]
    pub fn restore_tail(&mut self, now: Now, bytes: &[u8]) -> bool {
        let (_, len) = self.missing_tail();
        if !self.needs_tail() {
            return true;
        }
        let end = self.watermarks.end().position;
        let same = bytes.len() == len as usize && self.tail.is_last_block(end, bytes);
        if same {
            self.tail.restore(now.instant, end, bytes);
        }
        same
    }

    /// Where a batch is going to be, unless others come before it.
    #[must_use]
    pub fn expected_position(&self, now: Now, header: &BatchHeader) -> Position {
        let end = self.watermarks.end();
        let last_offset = end.offset.plus(i64::from(header.last_offset_delta));
        let (bytes, max_timestamp) = (header.total_len() as u64, header.max_timestamp);
        let incoming = Incoming { bytes, last_offset, max_timestamp };
        let active = self.segments.last();
        let rolls =
            active.is_some_and(|one| one.should_roll(&self.config, now, end.position.at, incoming));
        if rolls { Position::start_of(end.offset) } else { end.position }
    }

    /// Appends a batch and says where; the last block must be in memory.
    pub fn append(&mut self, now: Now, batch: &PreparedAppend<'_>) -> Offset {
        self.append_copied(now, batch, None)
    }

    /// The same for a batch that may have been copied before.
    pub fn append_copied(
        &mut self,
        now: Now,
        batch: &PreparedAppend<'_>,
        copied: Option<&CopiedBatch>,
    ) -> Offset {
        let (size, delta) = (batch.bytes.len() as u64, batch.header.last_offset_delta);
        let end = self.watermarks.end().offset;
        self.check(!self.needs_tail(), || "its unfinished last block is not in memory".to_owned());
        self.check(delta >= 0, || format!("a batch's last offset is its first and {delta}"));
        let (base, epoch) = match batch.offsets {
            Offsets::Assigned => (end, self.epoch.max(self.epochs.latest())),
            Offsets::Kept { .. } => (batch.header.base_offset, batch.header.leader_epoch),
        };
        self.check(base >= end, || format!("a batch of offset {base} follows offset {end}"));
        let last_offset = base.plus(i64::from(delta));
        let max_timestamp = batch.header.max_timestamp;
        self.roll_if_due(now, Incoming { bytes: size, last_offset, max_timestamp });
        let position = self.watermarks.end().position;
        let stored = BatchHeader { base_offset: base, leader_epoch: epoch, ..batch.header };
        self.push(now, position, &stored, (batch.bytes, copied));
        if base > end {
            self.active().index.note_gap();
        }
        self.active().note(base, position.at, max_timestamp, now.wall);
        self.epochs.append(epoch, base, end);
        self.producers.set_time(now.instant);
        self.note_producer(&stored, batch.bytes, position);
        self.watermarks
            .set_end(Boundary { offset: last_offset.plus(1), position: position.plus(size) });
        self.last_append = now.instant;
        base
    }

    fn note_producer(&mut self, stored: &BatchHeader, batch: &[u8], position: Position) {
        let marker = Marker::of(stored, batch);
        if let Some(ended) = self.producers.append(stored, marker, position) {
            self.aborted.note(ended, &self.producers);
        }
    }

    /// Whether a client's batch must be refused once, so that it cannot overtake an earlier one.
    pub fn needs_retry(&mut self, header: &BatchHeader, decided: Decision, now: Now) -> bool {
        self.producers.needs_retry(header, decided, self.epoch, now)
    }

    /// Whether the producer of a client's batch is known, or can be remembered for long enough.
    pub fn admits_producer(&mut self, header: &BatchHeader, now: Now, is_crowded: bool) -> bool {
        self.producers.admits(header, now.instant, is_crowded)
    }

    /// Forgets parked producers that retry no more, as far as there are more than `kept` or they
    /// have expired. Returns whether that is done.
    pub fn expire_parked_producers(&mut self, now: Now, kept: usize) -> bool {
        // Recovery parks by the default limit. Those within a higher one are no surplus.
        let unused = self.config.producers.most.saturating_sub(self.producers.len());
        let kept = kept.saturating_add(unused);
        self.producers.expire_parked(now, self.config.producers.expiration_ms, kept)
    }

    /// A batch was refused for the moment, and will come again.
    pub fn put_off(&mut self, header: &BatchHeader, now: Now) {
        self.producers.put_off(header, now.wall);
    }

    /// Whether it is time to look for producers that have been silent for too long.
    #[must_use]
    pub fn has_producers_to_check(&self, now: Now) -> bool {
        let is_due = now.instant.ms_since(self.looked_for_expired) >= EXPIRE_PRODUCERS_MS;
        is_due && !self.producers.is_empty()
    }

    /// Forgets those; of very many only some, and it is still time then.
    pub fn expire_producers(&mut self, now: Now) {
        self.producers.set_time(now.instant);
        if self.producers.expire(now.wall, self.config.producers.expiration_ms) {
            self.looked_for_expired = now.instant;
        }
    }

    /// From now on its memory grows fast with its rate, or not.
    pub fn set_growth(&mut self, growth: Growth) {
        self.tail.set_growth(growth);
    }

    fn push(
        &mut self,
        now: Now,
        position: Position,
        stored: &BatchHeader,
        (batch, copied): (&[u8], Option<&CopiedBatch>),
    ) {
        let mut header = [0; HEADER_LEN];
        header.copy_from_slice(&batch[..HEADER_LEN]);
        stamp(&mut header, stored.base_offset, stored.leader_epoch);
        let (end, max_before) = (self.watermarks.end().offset, self.active().max_timestamp);
        self.tail.add_start(end, position, max_before);
        let now = now.instant;
        match copied.and_then(|copied| copied.of(batch, position)) {
            None => self.tail.push(now, position, &[&header, &batch[HEADER_LEN..]]),
            Some((from, to, slabs)) => {
                self.tail.push(now, position, &[&header, &batch[HEADER_LEN..from]]);
                self.tail.adopt(now, position.plus(from as u64), slabs);
                self.tail.push(now, position.plus(to as u64), &[&batch[to..]]);
            }
        }
        self.checksums.add(position, stored);
    }

    /// Whether a batch that keeps its offsets and leader epoch can follow what is here: the log
    /// ends at `after`, and a gap from there is allowed (Kafka's `UnifiedLog.appendAsFollower`).
    #[must_use]
    pub fn follows(&self, header: &BatchHeader, after: Offset) -> bool {
        let end = self.watermarks.end().offset;
        let last_epoch = self.epochs.at(Offset(end.0 - 1));
        let ascends = header.base_offset >= end && Some(header.leader_epoch) >= last_epoch;
        let is_valid = header.leader_epoch >= LeaderEpoch(0) && header.last_offset_delta >= 0;
        end == after && ascends && is_valid
    }

    fn roll_if_due(&mut self, now: Now, batch: Incoming) {
        let Position { segment, at: filled } = self.watermarks.end().position;
        let is_early = filled > 0 && self.direct.room.closes_early(segment);
        let config = self.config.clone();
        if is_early || self.active().should_roll(&config, now, filled, batch) {
            self.roll();
        }
    }

    /// Closes the active segment and starts the next one.
    pub(super) fn roll(&mut self) {
        let end = self.watermarks.end();
        let closed = SegmentEnd { next_offset: end.offset, bytes: end.position.at };
        let spacing = self.config.index_spacing;
        let active = self.active();
        active.end = Some(closed);
        let next = active.next(end.offset).spaced(spacing);
        self.tail.close();
        self.segments.push(next);
        let position = Position::start_of(end.offset);
        self.watermarks.set_end(Boundary { offset: end.offset, position });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::id::{
        Instant, LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId,
        TopicPartition,
    };
    use crate::log::{LogConfig, LogImage, ManifestEntry, ProducerMemory};
    use crate::position::LogVersion;
    use crate::record::{BatchBuilder, Codec, NewRecord, Sequence};

    fn append(log: &mut Log, producer: i64, after_ms: u64) {
        let timestamp = Timestamp(after_ms as i64);
        let now = Now { instant: Instant(after_ms * 1000), wall: timestamp };
        let batch = BatchBuilder::new(Codec::None);
        let mut batch = batch.producer(ProducerId(producer), ProducerEpoch(0), Sequence(0));
        batch.append(NewRecord { timestamp, key: None, value: Some(b"v"), headers: &[] });
        let bytes = batch.build().expect("small");
        let header = BatchHeader::parse(&bytes).expect("a batch");
        log.append(now, &PreparedAppend { bytes: &bytes, header, offsets: Offsets::Assigned });
        log.expire_producers(now);
    }

    #[test]
    fn silent_producers_are_forgotten_and_too_many_are_parked() {
        let partition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };
        let producers = ProducerMemory { most: 3, expiration_ms: 3_600_000 };
        let config = Arc::new(LogConfig { producers, ..LogConfig::default() });
        let image = LogImage::empty(LogVersion::default());
        let mut log = Log::new(partition, image, config, LeaderEpoch(1), ManifestEntry::Missing);
        (0..5).for_each(|producer| append(&mut log, producer, 1));
        assert_eq!(log.producers().len(), 3, "no more than the limit");
        append(&mut log, 5, EXPIRE_PRODUCERS_MS);
        assert_eq!(log.producers().len(), 3, "none is old");
        append(&mut log, 6, 3_600_001 + EXPIRE_PRODUCERS_MS / 2);
        let left: Vec<i64> = log.producers().iter().map(|producer| producer.id.0).collect();
        assert_eq!(left, [5, 6]);
    }

    #[test]
    fn producers_within_the_limit_stay_although_recovery_has_parked_them() {
        let partition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };
        let config = |most| {
            let producers = ProducerMemory { most, expiration_ms: 3_600_000 };
            Arc::new(LogConfig { producers, ..LogConfig::default() })
        };
        for (most, parked) in [(3, 0), (5, 2)] {
            let (image, entry) = (LogImage::empty(LogVersion::default()), ManifestEntry::Missing);
            let mut log = Log::new(partition, image, config(3), LeaderEpoch(1), entry);
            (0..5).for_each(|producer| append(&mut log, producer, 1));
            log.set_config(config(most));
            let now = Now { instant: Instant(1_800_000_000), wall: Timestamp(1_800_000) };
            assert!(log.expire_parked_producers(now, 0));
            assert_eq!(log.producers().parked(), parked, "a limit of {most}");
        }
    }

    #[test]
    fn a_segment_may_be_closed_while_its_last_block_is_read() {
        let partition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };
        let position = Position { segment: Offset::ZERO, at: 100 };
        let end = Boundary { offset: Offset(1), position };
        let image = LogImage { end, synced: position, ..LogImage::empty(LogVersion::default()) };
        let config = Arc::new(LogConfig::default());
        let mut log = Log::new(partition, image, config, LeaderEpoch(1), ManifestEntry::Missing);
        assert!(log.needs_tail());
        assert!(!log.restore_tail(Now::default(), &[0; 99]), "a byte is missing");
        log.roll();
        assert!(log.restore_tail(Now::default(), &[0; 100]), "and nothing is missed any more");
        append(&mut log, 1, 1);
    }
}
