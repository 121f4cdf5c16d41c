//! A log that is compacted: what is left of it, and that it is all there wherever the process is
//! killed at it.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_core::file::SegmentId;
use corelog_core::id::{ShardId, Timestamp};
use corelog_core::placement::owner;
use corelog_core::record::records::Records;
use corelog_core::record::{BatchBuilder, Codec, NewRecord, batch};

use super::broker::{Broker, limits, partition};
use super::directory::{Directory, Name};
use super::{PARTITIONS, SHARDS};

const CONFIGS: &[(&str, &str)] = &[
    ("cleanup.policy", "compact"),
    ("min.cleanable.dirty.ratio", "0"),
    ("delete.retention.ms", "60000"),
    ("file.delete.delay.ms", "1000"),
];

/// Longer than it takes until a log is looked at, and less than tombstones stay.
const A_WHILE_MS: u64 = 40_000;

/// A key that comes once, and one that is deleted at once.
const ONCE: u8 = 100;
const DELETED: u8 = 101;

/// The offset and the key of a record.
type Found = (i64, u8);

/// The partition: one that is not on the shard of the metadata.
pub(crate) fn index() -> u32 {
    let of_other = |index: &u32| owner(partition(*index), SHARDS) == ShardId(1);
    (0..PARTITIONS).find(of_other).expect("shard 1 has partitions")
}

fn key(offset: i64) -> u8 {
    match offset {
        0 => ONCE,
        1 => DELETED,
        _ => (offset % 3) as u8,
    }
}

/// A batch of one record; its value says its offset.
fn keyed(offset: i64) -> Bytes {
    // The second segment is larger than the first.
    let (key, len) = (key(offset), if offset == 30 { 1_500 } else { 1_000 });
    let value = vec![offset as u8; len];
    let value = (key != DELETED).then_some(&value[..]);
    let mut builder = BatchBuilder::new(Codec::None);
    let timestamp = Timestamp(1_000 + offset);
    builder.append(NewRecord { timestamp, key: Some(&[key]), value, headers: &[] });
    builder.build().expect("a small batch")
}

fn append(broker: &mut Broker, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        let at = broker.produce(index(), keyed(offset)).map(|at| at.0);
        assert_eq!(at, Some(offset));
    }
}

/// Some closed segments that nobody has compacted yet.
fn written() -> Broker {
    let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
    broker.create_with(PARTITIONS as i32, CONFIGS);
    append(&mut broker, 0..80);
    broker
}

/// All records, each at its own offset with its own value.
fn read(broker: &mut Broker) -> Vec<Found> {
    let (mut next, mut found) = (0, Vec::new());
    loop {
        let (bytes, end) = broker.fetch(index(), next, 1 << 20).expect("readable");
        if next >= end {
            return found;
        }
        let before = next;
        for part in batch::split(&bytes) {
            let (header, batch) = part.expect("a batch");
            // Some clients do not get on with one that has none (segmentio's kafka-go).
            assert!(header.record_count > 0, "an empty batch at {}", header.base_offset);
            let records = Records::open(&header, &batch, 1 << 20).expect("records");
            for record in records.iter() {
                let record = record.expect("a record");
                let (offset, found_key) = (record.offset.0, record.key.expect("a key")[0]);
                let value = record.value.map(|value| value[0]);
                let expected = (found_key != DELETED).then_some(offset as u8);
                assert_eq!((found_key, value), (key(offset), expected), "at {offset}");
                found.push((offset, found_key));
            }
            next = header.next_offset().0;
        }
        assert!(next > before, "nothing at {next}");
    }
}

/// The latest record of each key but the deleted one.
fn latest(found: &[Found]) -> BTreeMap<u8, i64> {
    let live = found.iter().filter(|(_, key)| *key != DELETED);
    live.map(|(offset, key)| (*key, *offset)).collect()
}

fn files(directory: &Directory) -> Vec<SegmentId> {
    let files = directory.files.keys().filter_map(|name| match name {
        Name::Segment(segment) if segment.partition == partition(index()) => Some(*segment),
        _ => None,
    });
    files.collect()
}

/// What is left if all but the last segment is compacted.
fn compacted(active: i64, end: i64, has_deleted: bool) -> Vec<Found> {
    let closed = |offset: &i64| *offset < active;
    let is_latest = |offset: &i64| {
        (offset + 1..active).all(|later| key(later) != key(*offset))
            && (has_deleted || key(*offset) != DELETED)
    };
    (0..end).filter(|offset| !closed(offset) || is_latest(offset)).map(|at| (at, key(at))).collect()
}

#[test]
fn of_closed_segments_the_latest_record_of_each_key_is_left() {
    let mut broker = written();
    assert_eq!(read(&mut broker).len(), 80);
    broker.pass(A_WHILE_MS);
    let last = |broker: &Broker| files(&broker.directory).last().expect("segments").base.0;
    let active = last(&broker);
    assert!(active > 60, "{active}");
    assert_eq!(read(&mut broker), compacted(active, 80, true));
    let cleaned = files(&broker.directory);
    let is_closed = |segment: &&SegmentId| segment.base.0 < active;
    assert!(cleaned.iter().filter(is_closed).all(|segment| segment.generation.cleaning > 0));
    // A tombstone goes with the first compaction after its time.
    broker.pass(A_WHILE_MS);
    append(&mut broker, 80..120);
    broker.pass(A_WHILE_MS);
    let active = last(&broker);
    assert!(active > 100, "{active}");
    assert_eq!(read(&mut broker), compacted(active, 120, false));
    let directory = &mut broker.stop();
    let mut broker = Broker::start(directory, SHARDS).expect("it starts again");
    assert_eq!(read(&mut broker), compacted(active, 120, false));
}

#[test]
fn no_key_is_lost_wherever_the_process_is_killed() {
    let left = written().stop();
    let mut lives = false;
    for changes in 0.. {
        let mut directory = Directory { fuse: Some(changes), ..left.clone() };
        if let Ok(mut broker) = Broker::start(&mut directory, SHARDS) {
            broker.pass(A_WHILE_MS);
            lives = broker.lives();
            directory = broker.directory;
        }
        directory.fuse = None;
        let mut again = Broker::start(&mut directory, SHARDS).expect("it starts again");
        assert!(again.report.offline.is_empty(), "{changes} changes: {:?}", again.report);
        let found = read(&mut again);
        let expected = BTreeMap::from([(ONCE, 0), (0, 78), (1, 79), (2, 77)]);
        assert_eq!(latest(&found), expected, "{changes} changes");
        if lives {
            assert!(changes > 10 && found.len() < 40, "{changes} changes: {found:?}");
            break;
        }
    }
    assert!(lives);
}

#[test]
fn with_room_for_some_segments_nothing_is_lost() {
    let mut cleaned = Vec::new();
    for room in [0, 4_096].into_iter().chain((23_000..24_600).step_by(200)) {
        let mut broker = written();
        // What was written by then is not taken off.
        broker.pass(10_000);
        broker.disk_free(limits().reserved_disk_bytes(SHARDS) + room);
        broker.pass(A_WHILE_MS);
        let is_cleaned = |segment: &&SegmentId| segment.generation.cleaning > 0;
        cleaned.push(files(&broker.directory).iter().filter(is_cleaned).count());
        let expected = latest(&read(&mut broker));
        let mut again = Broker::start(&mut broker.stop(), SHARDS).expect("it starts again");
        assert!(again.report.offline.is_empty(), "{:?}", again.report);
        let expected_now = BTreeMap::from([(ONCE, 0), (0, 78), (1, 79), (2, 77)]);
        assert_eq!((&latest(&read(&mut again)), &expected), (&expected_now, &expected_now));
    }
    assert!(!cleaned.contains(&0), "{cleaned:?}");
}

#[test]
fn without_a_manifest_damage_is_not_taken_for_a_gap() {
    let mut broker = written();
    broker.pass(A_WHILE_MS);
    let mut directory = broker.stop();
    let of_shard = |name: &Name| matches!(name, Name::Manifest(name) if name.shard == ShardId(1));
    directory.files.retain(|name, _| !of_shard(name));
    let first = files(&directory)[0];
    assert!(first.generation.cleaning > 0);
    let file = directory.files.get_mut(&Name::Segment(first)).expect("a file");
    *file.last_mut().expect("bytes") ^= 1;
    let again = Broker::start(&mut directory, SHARDS).expect("it starts again");
    let offline: Vec<_> = again.report.offline.iter().map(|(of, _)| *of).collect();
    assert_eq!(offline, [partition(index())]);
}

#[test]
fn without_a_manifest_the_compacted_files_count() {
    let mut broker = written();
    // So slowly that a segment has no file for a while, and the one before is compacted by then.
    for offset in 80..130 {
        append(&mut broker, offset..offset + 1);
        broker.pass(3_000);
        let before = read(&mut broker);
        let mut directory = broker.directory.clone();
        let of_shard =
            |name: &Name| matches!(name, Name::Manifest(name) if name.shard == ShardId(1));
        directory.files.retain(|name, _| !of_shard(name));
        let mut again = Broker::start(&mut directory, SHARDS).expect("it starts again");
        assert!(again.report.offline.is_empty(), "{offset}: {:?}", again.report);
        assert_eq!(latest(&read(&mut again)), latest(&before), "{offset}");
        append(&mut again, offset + 1..offset + 3);
    }
}

#[test]
fn lags_and_the_dirty_ratio_say_when() {
    let never = ("min.cleanable.dirty.ratio", "1");
    // Whether it is compacted after 40 and after 120 seconds.
    for (configs, expected) in [
        (&[][..], [true, true]),
        (&[("min.compaction.lag.ms", "60000")], [false, true]),
        (&[never], [false, false]),
        (&[never, ("max.compaction.lag.ms", "60000")], [false, true]),
    ] {
        let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
        broker.create_with(PARTITIONS as i32, &[CONFIGS, configs].concat());
        append(&mut broker, 0..80);
        let found = [A_WHILE_MS, 2 * A_WHILE_MS].map(|ms| {
            broker.pass(ms);
            read(&mut broker).len() < 80
        });
        assert_eq!(found, expected, "{configs:?}");
    }
}

#[test]
fn an_error_can_be_asked_for_until_a_later_run_succeeds() {
    let mut broker = written();
    broker.pass(10_000);
    let first = Name::Segment(files(&broker.directory)[0]);
    // The first round damages a record, the second mends it.
    for expected in [(true, false, Some(1_000_000)), (false, true, Some(0))] {
        broker.directory.files.get_mut(&first).expect("a file")[100] ^= 1;
        broker.pass(4 * A_WHILE_MS);
        let told = broker.describe(index());
        let found = (told.uncleanable.is_some(), told.cleaned_ms_ago.is_some(), told.log.dirty);
        assert_eq!(found, expected, "{told:?}");
    }
}
