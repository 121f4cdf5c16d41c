//! A partition's segments: which files hold which offsets, and when a new one starts.

use corelog_mem::SlabSlice;

use crate::file::{SegmentGeneration, SegmentId};
use crate::id::{AgingTime, Now, Offset, Timestamp, TopicPartition};
use crate::log::LogConfig;
use crate::log::damage::DamagedRanges;
use crate::log::index::Index;
use crate::log::read::FileLease;
use crate::manifest::record::Record;
use crate::position::SegmentEnd;

/// A segment write: whole blocks.
#[derive(Clone, Debug)]
pub struct SegmentWrite {
    /// Which segment.
    pub segment: SegmentId,
    /// Bytes from the start of its file.
    pub at: u64,
    /// Consecutive pieces.
    pub bytes: Vec<SlabSlice>,
    /// Bytes that the file must have already.
    pub reach: u64,
}

/// One segment. The last of a partition is active, the others are closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The first offset that it may hold.
    pub base: Offset,
    /// Which file of that offset it is in.
    pub generation: SegmentGeneration,
    /// Its end, once it is closed.
    pub end: Option<SegmentEnd>,
    /// The greatest timestamp of its batches.
    pub max_timestamp: Timestamp,
    /// The greatest timestamp of its first batch, else when that was appended: `segment.ms` counts
    /// from here (Kafka's `LogSegment.rollingBasedTimestamp`).
    pub first_timestamp: Timestamp,
    /// When its last batch was appended, by the broker's clock; [`Timestamp::NONE`] where that is
    /// not known.
    pub appended: Timestamp,
    /// Its index.
    pub index: Index,
    /// What keeps its file.
    pub lease: FileLease,
    /// Its damaged ranges, in order. They are not stored: a read or the scrub finds them again.
    pub damage: DamagedRanges,
}

impl Segment {
    /// A new, empty, active segment of the first generation.
    #[must_use]
    pub fn new(base: Offset) -> Segment {
        Segment {
            base,
            generation: SegmentGeneration::default(),
            end: None,
            max_timestamp: Timestamp::NONE,
            first_timestamp: Timestamp::NONE,
            appended: Timestamp::NONE,
            index: Index::default(),
            lease: FileLease::default(),
            damage: DamagedRanges::default(),
        }
    }

    /// The active segment that follows this one. It is of after as many cuts: behind a segment that
    /// was cut, which then has a later generation than all files of before, no name is used again.
    #[must_use]
    pub fn next(&self, base: Offset) -> Segment {
        let generation = SegmentGeneration::appended(self.generation.cut);
        Segment { generation, ..Segment::new(base) }
    }

    /// Its file; `partition` is whose segment it is.
    #[must_use]
    pub fn id(&self, partition: TopicPartition) -> SegmentId {
        SegmentId { partition, base: self.base, generation: self.generation }
    }

    /// What a manifest says of it, if it is closed; `partition` is whose segment it is.
    #[must_use]
    pub fn closed(&self, partition: TopicPartition) -> Option<Record> {
        Some(Record::Closed {
            segment: self.id(partition),
            end: self.end?,
            max_timestamp: self.max_timestamp,
            first_timestamp: self.first_timestamp,
            appended: self.appended,
        })
    }

    /// The same with another spacing of its index.
    #[must_use]
    pub fn spaced(self, spacing: u64) -> Segment {
        Segment { index: self.index.spaced(spacing), ..self }
    }

    /// Takes note of a batch appended at `at`.
    pub fn note(&mut self, offset: Offset, at: u64, max_timestamp: Timestamp, now: Timestamp) {
        self.index.offer(offset, at, self.max_timestamp);
        if at == 0 {
            let known = max_timestamp > Timestamp::NONE;
            self.first_timestamp = if known { max_timestamp } else { now };
        }
        self.max_timestamp = self.max_timestamp.max(max_timestamp);
        self.appended = now;
    }

    /// Batches that a start has found do not say when they were appended. Where their timestamps do
    /// not tell their age either, it counts from `now`. So does `segment.ms` if the time of the
    /// first batch is unknown.
    pub(crate) fn recovered_at(&mut self, now: Timestamp) {
        if self.appended == Timestamp::NONE && !self.has_timestamp_by(now) {
            self.appended = now;
        }
        if self.first_timestamp <= Timestamp::NONE {
            self.first_timestamp =
                if self.has_timestamp_by(now) { self.max_timestamp } else { now };
        }
    }

    fn has_timestamp_by(&self, now: Timestamp) -> bool {
        self.max_timestamp > Timestamp::NONE && self.max_timestamp <= now
    }

    /// Its age in milliseconds. A wall clock that is not trusted counts only up to the time that
    /// has certainly passed since the last append.
    #[must_use]
    pub fn age(&self, now: AgingTime) -> u64 {
        self.age_at(now.wall).min(now.elapsed_ms(self.appended)).max(self.age_at(now.steady))
    }

    /// Milliseconds since its newest record was written, 0 where nobody can tell. A record that
    /// says that it is of a later time than now is as old as its append.
    fn age_at(&self, now: Timestamp) -> u64 {
        let newest = if self.has_timestamp_by(now) { self.max_timestamp } else { self.appended };
        let is_known = newest > Timestamp::NONE;
        if is_known { u64::try_from(now.ms_since(newest)).unwrap_or(0) } else { 0 }
    }

    /// Milliseconds by which it is closed earlier than others, so that not all are at once.
    fn jitter(&self, config: &LogConfig) -> u64 {
        let most = config.segment_jitter_ms.min(config.max_segment_ms());
        // Any number will do that differs from partition to partition and from segment to segment.
        let seed = self.first_timestamp.0.unsigned_abs() ^ self.base.0.unsigned_abs();
        seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) % (most + 1)
    }

    /// Whether a batch starts a new segment, as Kafka's `LogSegment.shouldRoll`: the file would
    /// grow too large, is too old, or its offsets would no longer fit an `i32`. An empty segment
    /// takes any batch.
    #[must_use]
    pub fn should_roll(&self, config: &LogConfig, now: Now, bytes: u64, batch: Incoming) -> bool {
        let full = bytes + batch.bytes > config.segment_bytes;
        let known = batch.max_timestamp > Timestamp::NONE;
        let time = if known { batch.max_timestamp } else { now.wall };
        let waited = time.ms_since(self.first_timestamp);
        let limit =
            i64::try_from(config.max_segment_ms() - self.jitter(config)).unwrap_or(i64::MAX);
        let old = self.first_timestamp > Timestamp::NONE && waited > limit;
        let far = batch.last_offset.0 - self.base.0 > i64::from(i32::MAX);
        bytes > 0 && (full || old || far)
    }
}

/// The file of the segment with this base offset. A log that has no such segment has no such file.
pub(crate) fn file_of(segments: &[Segment], partition: TopicPartition, base: Offset) -> SegmentId {
    let found = segments.binary_search_by_key(&base, |segment| segment.base);
    found.map_or_else(|_| SegmentId::new(partition, base), |at| segments[at].id(partition))
}

/// A batch that is about to be appended.
#[derive(Clone, Copy, Debug)]
pub struct Incoming {
    /// Its size.
    pub bytes: u64,
    /// The offset that its last record will get.
    pub last_offset: Offset,
    /// Its greatest timestamp.
    pub max_timestamp: Timestamp,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Instant;

    #[test]
    fn jitter_closes_segments_earlier_each_by_its_own_time() {
        let config = LogConfig { segment_ms: 100, segment_jitter_ms: 30, ..LogConfig::default() };
        let age_when_closed = |first: i64| {
            let mut segment = Segment::new(Offset(0));
            segment.note(Offset(0), 0, Timestamp(first), Timestamp(first));
            (0..).find(|age| {
                let max_timestamp = Timestamp(first + age);
                let batch = Incoming { bytes: 1, last_offset: Offset(1), max_timestamp };
                segment.should_roll(&config, Now::default(), 1, batch)
            })
        };
        let ages: Vec<i64> = (1_000..2_000).filter_map(age_when_closed).collect();
        assert_eq!((ages.iter().min(), ages.iter().max()), (Some(&71), Some(&101)));
    }

    #[test]
    fn a_segment_rolls_as_kafkas_does() {
        let config = LogConfig { segment_bytes: 1000, segment_ms: 50, ..LogConfig::default() };
        let rows = [
            ("fits", 900, 100, 10, 149, false),
            ("too large", 901, 100, 10, 149, true),
            ("empty takes any", 0, 5000, 10, 149, false),
            ("as old as allowed", 10, 100, 10, 150, false),
            ("too old", 10, 100, 10, 151, true),
            ("offsets too far", 10, 100, 5 + i64::from(i32::MAX) + 1, 100, true),
            ("offsets at the limit", 10, 100, 5 + i64::from(i32::MAX), 100, false),
            ("no timestamp: the clock", 10, 100, 10, -1, true),
        ];
        for (name, filled, bytes, last, timestamp, rolls) in rows {
            let mut segment = Segment::new(Offset(5));
            segment.note(Offset(5), 0, Timestamp(100), Timestamp(7));
            let now = Now { instant: Instant(0), wall: Timestamp(151) };
            let batch =
                Incoming { bytes, last_offset: Offset(last), max_timestamp: Timestamp(timestamp) };
            assert_eq!(segment.should_roll(&config, now, filled, batch), rolls, "{name}");
        }
    }
}
