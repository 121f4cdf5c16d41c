//! How long a log keeps its records: whole segments go, the oldest first, when they are too old or
//! too many (Kafka's `UnifiedLog.deleteOldSegments`).

use crate::id::{AgingTime, Offset, TopicPartition};
use crate::log::{Log, Retention};

/// Records that retention deletes from one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expired {
    /// Their partition.
    pub partition: TopicPartition,
    /// The previous log start offset.
    pub from: Offset,
    /// The new log start offset.
    pub until: Offset,
    /// The bytes of their segments.
    pub bytes: u64,
    /// `retention.ms`, if one of the segments is older.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`, if one of the segments is deleted for the log's size alone.
    pub retention_bytes: Option<u64>,
}

impl Log {
    /// Ends the mirrored transactions whose records are all deleted. A copy that has passed over
    /// deleted offsets may never get their markers.
    pub fn forget_deleted_transactions(&mut self) {
        let log_start = self.log_start();
        self.producers.forget_deleted_mirrored(log_start);
    }

    /// Where the log is to start for its retention, if anything is to go. An active segment that is
    /// to go with the others is closed: the log then has something to journal.
    pub fn expire(&mut self, now: impl Into<AgingTime>) -> Option<Offset> {
        let (log_start, end) = (self.log_start(), self.watermarks.end().offset);
        self.forget_deleted_transactions();
        // Whatever the retention, the last segment goes once all its records are deleted.
        let is_emptied = log_start == end && self.partition != TopicPartition::METADATA;
        if self.is_tiered() && !is_emptied {
            return None;
        }
        let now = now.into();
        let retention = self.config.retention_at(now);
        let start = if is_emptied { Some(end) } else { self.expired(retention, now) };
        let closes = start == Some(end) && self.close_segment();
        // Records of it may have been deleted before.
        start.filter(|start| closes || *start > self.watermarks.log_start())
    }

    /// Describes the deletion that [`expire`](Self::expire) has asked for; `None` if all its
    /// records are being deleted already.
    #[must_use]
    pub fn describe_expired(&self, until: Offset, now: AgingTime) -> Option<Expired> {
        let (from, retention) = (self.pending_start(), self.config.retention_at(now));
        let mut expired = (from < until).then_some(Expired {
            partition: self.partition,
            from,
            until,
            bytes: 0,
            retention_ms: None,
            retention_bytes: None,
        })?;
        for segment in self.segments.iter().take_while(|segment| segment.base < until) {
            let Some(end) = segment.end.filter(|end| end.next_offset > from) else { continue };
            expired.bytes += end.bytes;
            match retention.ms.filter(|most| segment.age(now) > *most) {
                Some(ms) => expired.retention_ms = Some(ms),
                None => expired.retention_bytes = retention.bytes,
            }
        }
        Some(expired)
    }

    /// Begins a new segment unless the active one is empty; whether it has that to journal.
    pub fn close_segment(&mut self) -> bool {
        let closes = self.watermarks.end().position.at > 0;
        if closes {
            self.roll();
        }
        closes
    }

    /// Where the segments end that are too old or too many for this retention, if any are.
    #[must_use]
    pub fn expired(&self, retention: Retention, now: impl Into<AgingTime>) -> Option<Offset> {
        if !retention.deletes {
            return None;
        }
        let (now, end) = (now.into(), self.watermarks.end());
        // What a crash may take does not push out what is there.
        let durable = self.watermarks.durable();
        let size = self.size().saturating_sub(self.bytes_between(durable.position, end.position));
        let mut excess = retention.bytes.map_or(0, |most| size.saturating_sub(most));
        let mut start = None;
        for segment in &self.segments {
            let active = (end.offset, end.position.at);
            let (next, bytes) = segment.end.map_or(active, |end| (end.next_offset, end.bytes));
            let is_too_many = excess >= bytes;
            let is_too_old = retention.ms.is_some_and(|most| segment.age(now) > most);
            let is_committed = next <= durable.offset.min(self.high_watermark_offset());
            if bytes == 0 || !is_committed || !(is_too_old || is_too_many && excess > 0) {
                break;
            }
            excess = excess.saturating_sub(bytes);
            start = Some(next);
        }
        start
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::id::{LeaderEpoch, ProducerEpoch, ProducerId, Timestamp, TopicId};
    use crate::log::{LogConfig, LogImage, ManifestEntry, Retention, Segment};
    use crate::position::{Boundary, LogVersion, Position, SegmentEnd};
    use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Sequence};

    const NOW: i64 = 1_000_000;

    /// Three segments of ten records and 100 bytes, the last one active, written at these times.
    fn log(retention: Retention, times: [(i64, i64); 3], log_start: i64) -> Log {
        let segment = |(at, (newest, appended)): (i64, (i64, i64))| Segment {
            end: (at < 2).then_some(SegmentEnd { next_offset: Offset(10 * at + 10), bytes: 100 }),
            max_timestamp: Timestamp(newest),
            appended: Timestamp(appended),
            ..Segment::new(Offset(10 * at))
        };
        let position = Position { segment: Offset(20), at: 100 };
        let image = LogImage {
            segments: (0..).zip(times).map(segment).collect(),
            end: Boundary { offset: Offset(30), position },
            synced: position,
            log_start: Offset(log_start),
            ..LogImage::empty(LogVersion::default())
        };
        let config = Arc::new(LogConfig { retention, ..LogConfig::default() });
        let of = TopicPartition { topic: TopicId([7; 16]), ..TopicPartition::default() };
        let entry = ManifestEntry::Present;
        Log::new(of, image, config, LeaderEpoch(0), entry)
    }

    #[test]
    fn the_oldest_segments_go_as_in_kafka() {
        let written = [NOW - 900, NOW - 500, NOW - 100].map(|at| (at, at));
        let future = [(NOW + 9_000, NOW - 900), written[1], written[2]];
        let unknown = [(-1, -1), written[1], written[2]];
        let rows = [
            ("none is old", written, true, Some(900), None, None),
            ("one is", written, true, Some(899), None, Some(10)),
            ("two are", written, true, Some(100), None, Some(20)),
            ("all are, the active one too", written, true, Some(99), None, Some(30)),
            ("a later time than now: the append counts", future, true, Some(899), None, Some(10)),
            ("and that is not old", future, true, Some(901), None, None),
            ("nobody knows when", unknown, true, Some(1), None, None),
            ("room for all", written, true, None, Some(300), None),
            ("less than one too many", written, true, None, Some(201), None),
            ("one too many", written, true, None, Some(200), Some(10)),
            ("no room", written, true, None, Some(0), Some(30)),
            ("no limit", written, true, None, None, None),
            ("another policy", written, false, Some(1), Some(1), None),
        ];
        for (name, times, deletes, ms, bytes, start) in rows {
            let mut log = log(Retention { deletes, ms, bytes }, times, 0);
            assert_eq!(log.expire(Timestamp(NOW)), start.map(Offset), "{name}");
            assert_eq!(log.has_unjournaled(), start == Some(30), "{name}: a new segment begins");
        }
    }

    #[test]
    fn a_log_closes_its_last_segment_once_all_records_are_deleted() {
        let retention = Retention { deletes: false, ms: None, bytes: None };
        let rows = [(true, 30, true), (true, 29, false), (false, 30, true), (false, 29, false)];
        for (is_mirrored, log_start, closes) in rows {
            let mut log = log(retention, [(NOW, NOW); 3], log_start);
            log.set_config(Arc::new(LogConfig { is_mirrored, retention, ..LogConfig::default() }));
            assert_eq!(log.expire(Timestamp(NOW)), closes.then_some(Offset(30)));
            assert_eq!((log.has_unjournaled(), log.expire(Timestamp(NOW))), (closes, None));
        }
    }

    #[test]
    fn a_mirrored_transaction_stays_open_while_the_store_has_its_records() {
        let batch = BatchBuilder::new(Codec::None).base_offset(Offset(5)).transactional();
        let mut batch = batch.producer(ProducerId(1).mirrored(), ProducerEpoch(0), Sequence(0));
        batch.append(NewRecord::default());
        let header = BatchHeader::parse(&batch.build().expect("small")).expect("a batch");
        let retention = Retention { deletes: false, ms: None, bytes: None };
        for (tiered_start, stays) in [(None, false), (Some(5), true), (Some(6), false)] {
            let mut log = log(retention, [(NOW, NOW); 3], 10);
            log.tiered_start = tiered_start.map(Offset);
            log.producers.append(&header, None, Position::default());
            assert_eq!(log.expire(Timestamp(NOW)), None);
            assert_eq!(log.producers.has_mirrored_open(), stays, "{tiered_start:?}");
        }
    }

    #[test]
    fn a_deletion_is_described_once_with_its_reason() {
        let written = [NOW - 900, NOW - 500, NOW - 100].map(|at| (at, at));
        // The limits and the log start offset; then the offsets, bytes and exceeded limits.
        let rows = [
            ((Some(899), Some(300)), 0, (0, 10, 100, Some(899), None)),
            ((Some(900), Some(200)), 0, (0, 10, 100, None, Some(200))),
            ((Some(899), Some(100)), 0, (0, 20, 200, Some(899), Some(100))),
            ((Some(99), None), 15, (15, 30, 200, Some(99), None)),
        ];
        let now = AgingTime::from(Timestamp(NOW));
        for ((ms, bytes), log_start, expected) in rows {
            let mut log = log(Retention { deletes: true, ms, bytes }, written, log_start);
            let start = log.expire(now).expect("a segment has expired");
            let Expired { from, until, bytes, retention_ms, retention_bytes, .. } =
                log.describe_expired(start, now).expect("it has records");
            assert_eq!((from.0, until.0, bytes, retention_ms, retention_bytes), expected);
            log.delete_before(start);
            assert_eq!(log.describe_expired(start, now), None, "{expected:?}");
        }
    }

    #[test]
    fn a_segment_whose_records_were_all_deleted_goes_too() {
        let written = [NOW - 900, NOW - 500, NOW - 100].map(|at| (at, at));
        let retention = Retention { deletes: true, ms: Some(99), bytes: None };
        let mut log = log(retention, written, 30);
        assert_eq!(log.expire(Timestamp(NOW)), Some(Offset(30)), "there is something to journal");
        assert!(log.has_unjournaled());
        assert_eq!(log.expire(Timestamp(NOW)), None, "once");
    }
}
