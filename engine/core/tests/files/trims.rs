//! Deleted records leave a segment that still has live ones.

use corelog_core::file::SegmentId;
use corelog_core::id::{Offset, ShardId, Timestamp};
use corelog_core::io::request::DeletedRange;
use corelog_core::record::records::Records;
use corelog_core::record::{BatchBuilder, Codec, NewRecord, batch};

use super::broker::{Broker, limits, partition};
use super::compaction::index;
use super::directory::{Directory, Name};
use super::{PARTITIONS, SHARDS};

/// Records in the log, three to a batch. They fill more than one segment.
const RECORDS: i64 = 60;

/// Longer than a segment takes to be closed, trimmed and deleted, once it is due.
const A_WHILE_MS: u64 = 40_000;

fn mark(offset: i64) -> String {
    format!("<record {offset}>")
}

/// A log that starts at `start`.
fn deleted_before(start: i64, policy: &str) -> Broker {
    let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
    let configs = [("cleanup.policy", policy), ("file.delete.delay.ms", "1000")];
    broker.create_with(PARTITIONS as i32, &configs);
    for base in (0..RECORDS).step_by(3) {
        let mut builder = BatchBuilder::new(Codec::None);
        for mark in (base..base + 3).map(mark) {
            let (key, value) = (Some(mark.as_bytes()), Some(&[7; 700][..]));
            builder.append(NewRecord { timestamp: Timestamp::NONE, key, value, headers: &[] });
        }
        let batch = builder.build().expect("a small batch");
        assert_eq!(broker.produce(index(), batch), Some(Offset(base)));
    }
    let range = DeletedRange::Before(Some(Offset(start)));
    assert_eq!(broker.delete(index(), range), Ok(Offset(start)));
    broker.pass(5_000);
    broker
}

fn pass_interval(broker: &mut Broker) {
    broker.leap(limits().erase_interval_ms);
    broker.pass(A_WHILE_MS);
}

fn segments(directory: &Directory) -> Vec<SegmentId> {
    let files = directory.files.keys().filter_map(|name| match name {
        Name::Segment(segment) if segment.partition == partition(index()) => Some(*segment),
        _ => None,
    });
    files.collect()
}

/// The offsets whose records are in a segment's file.
fn on_disk(directory: &Directory) -> Vec<i64> {
    let files = segments(directory).into_iter().map(|one| &directory.files[&Name::Segment(one)]);
    let text = String::from_iter(files.map(|bytes| String::from_utf8_lossy(bytes)));
    (0..RECORDS).filter(|offset| text.contains(&mark(*offset))).collect()
}

/// The offsets of the records that fetches from `next` on return.
fn read(broker: &mut Broker, mut next: i64) -> Vec<i64> {
    let mut found = Vec::new();
    while next < RECORDS {
        let (bytes, before) = (broker.fetch(index(), next, 1 << 20).expect("readable").0, next);
        for (header, batch) in batch::split(&bytes).flatten() {
            let records = Records::open(&header, &batch, 1 << 20).expect("records");
            for record in records.iter().flatten() {
                assert_eq!(record.key, Some(mark(record.offset.0).as_bytes()));
                found.push(record.offset.0);
            }
            next = header.next_offset().0;
        }
        assert!(next > before, "nothing at {next}");
    }
    found
}

#[test]
fn deleted_records_leave_their_segment_once() {
    // Within a batch, between two, and in the active segment.
    for (start, policy) in [(1, "delete"), (9, "delete"), (58, "delete"), (10, "compact,delete")] {
        let (mut broker, live) = (deleted_before(start, policy), Vec::from_iter(start..RECORDS));
        assert!(on_disk(&broker.directory).contains(&(start - 1)), "{start}: it waits");
        pass_interval(&mut broker);
        assert_eq!(on_disk(&broker.directory), live, "{start}");
        assert_eq!(read(&mut broker, start), live, "{start}");

        let mut directory = broker.stop();
        let files = segments(&directory);
        let mut again = Broker::start(&mut directory, SHARDS).expect("it starts again");
        pass_interval(&mut again);
        assert_eq!(segments(&again.directory), files, "{start}");
        assert!(again.segment_bytes_written <= 4_096, "{start}: more than the metadata's block");

        let mut rebuilt = without_manifest(again.stop());
        assert_eq!(on_disk(&rebuilt.directory), live, "{start}: without a manifest");
        assert_eq!(read(&mut rebuilt, start), live, "{start}: without a manifest");
    }
}

fn without_manifest(mut directory: Directory) -> Broker {
    let is_lost = |name: &Name| matches!(name, Name::Manifest(it) if it.shard == ShardId(1));
    directory.files.retain(|name, _| !is_lost(name));
    Broker::start(&mut directory, SHARDS).expect("it starts again")
}

#[test]
fn records_that_are_not_erased_yet_stay_deleted_without_a_manifest() {
    for (start, is_killed) in [(1, false), (1, true), (9, true), (58, false), (58, true)] {
        let broker = deleted_before(start, "delete");
        let mut rebuilt =
            without_manifest(if is_killed { broker.directory } else { broker.stop() });
        assert!(rebuilt.fetch(index(), start - 1, 1 << 20).is_err(), "{start}");
        pass_interval(&mut rebuilt);
        assert_eq!(read(&mut rebuilt, start), Vec::from_iter(start..RECORDS), "{start}");
    }
}

#[test]
fn a_later_deletion_is_erased_too() {
    let mut broker = deleted_before(1, "delete");
    pass_interval(&mut broker);
    assert_eq!(broker.delete(index(), DeletedRange::Before(Some(Offset(2)))), Ok(Offset(2)));
    pass_interval(&mut broker);
    assert_eq!(on_disk(&broker.directory), Vec::from_iter(2..RECORDS));
}

#[test]
fn no_live_record_is_lost_wherever_the_process_is_killed() {
    let (left, live) = (deleted_before(10, "delete").stop(), Vec::from_iter(10..RECORDS));
    for changes in 0.. {
        let (mut directory, mut lives) = (Directory { fuse: Some(changes), ..left.clone() }, false);
        if let Ok(mut broker) = Broker::start(&mut directory, SHARDS) {
            pass_interval(&mut broker);
            (lives, directory) = (broker.lives(), broker.directory);
        }
        directory.fuse = None;
        let mut again = Broker::start(&mut directory, SHARDS).expect("it starts again");
        assert!(again.report.offline.is_empty(), "{changes} changes: {:?}", again.report);
        pass_interval(&mut again);
        assert_eq!(read(&mut again, 10), live, "{changes} changes");
        assert_eq!(on_disk(&again.directory), live, "{changes} changes");
        if lives {
            break;
        }
    }
}
