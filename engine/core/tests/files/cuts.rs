//! A log that was cut, wherever the process is killed at it, and what a start makes of its files.

use corelog_core::file::SegmentId;
use corelog_core::id::{Offset, ShardId};
use corelog_core::placement::owner;

use super::broker::{Broker, partition};
use super::directory::{Directory, Name};
use super::{RESCUED, SHARDS, left};

/// The segments of a partition with the lengths of their files.
fn files(directory: &Directory, index: u32) -> Vec<(SegmentId, usize)> {
    let files = directory.files.iter().filter_map(|(name, bytes)| match name {
        Name::Segment(segment) if segment.partition == partition(index) => {
            Some((*segment, bytes.len()))
        }
        _ => None,
    });
    files.collect()
}

/// Batches of 1,000 bytes and a little: the first of the third segment, and one in the middle of
/// it.
fn places(directory: &Directory, index: u32) -> [i64; 4] {
    let third = files(directory, index)[2].0.base.0;
    [0, 1, third, third + 5]
}

#[test]
fn a_log_is_cut_or_not_wherever_the_process_is_killed() {
    let left = left("killed");
    let before = left.acknowledged[&0];
    for at in places(&left.directory, 0) {
        let mut outcomes = Vec::new();
        for changes in 0.. {
            let mut directory = left.directory.clone();
            let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
            broker.directory.fuse = Some(changes);
            let told = broker.cut(0, at);
            let mut directory = Directory { fuse: None, ..broker.directory };
            let mut again = Broker::start(&mut directory, SHARDS).expect("it starts again");
            let read = again.read(0);
            assert!(read == Ok(before) || read == Ok(at), "at {at}, {changes} changes: {read:?}");
            outcomes.push(read == Ok(at));
            if told == Ok(Offset(at)) {
                assert_eq!(read, Ok(at), "it was told of");
                break;
            }
            assert!(changes < 1_000, "the cut at {at} does not end: {told:?}");
        }
        assert!(outcomes.is_sorted(), "once it is cut it stays so: {outcomes:?}");
    }
}

#[test]
fn what_was_cut_off_leaves_the_disk_now_or_at_the_next_start() {
    let left = left("stopped");
    for at in places(&left.directory, 0) {
        for waits in [true, false] {
            let mut directory = left.directory.clone();
            let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
            assert_eq!(broker.cut(0, at), Ok(Offset(at)));
            assert!(broker.append(0, at) && broker.append(0, at + 1), "it goes on at {at}");
            broker.pass(if waits { 70_000 } else { 0 });
            let mut directory = if waits {
                broker.directory
            } else {
                let mut directory = broker.stop();
                Broker::start(&mut directory, SHARDS).expect("it starts again").directory
            };
            let found = files(&directory, 0);
            let last = found.last().expect("segments").0;
            assert_eq!(last.base, Offset(at), "{found:?}");
            for (segment, _) in &found {
                let earlier = segment.base < last.base && segment.generation < last.generation;
                assert!(*segment == last || earlier, "{found:?}");
            }
            let batches: usize = found.iter().map(|(_, len)| len / 1_000).sum();
            assert!(
                batches as i64 <= at + 9,
                "no more than there are, and a last block: {found:?}"
            );
            let mut again = Broker::start(&mut directory, SHARDS).expect("it starts again");
            assert_eq!(again.read(0), Ok(at + 2));
        }
    }
}

#[test]
fn without_a_manifest_the_files_of_after_the_cut_count() {
    let of_other = |index: &u32| owner(partition(*index), SHARDS) == ShardId(1);
    let index = (0..RESCUED).find(of_other).expect("shard 1 has partitions");
    let left = left("stopped");
    let places = places(&left.directory, index);
    for (at, stops) in places.into_iter().flat_map(|at| [(at, true), (at, false)]) {
        let mut directory = left.directory.clone();
        let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
        // What is in the journal of before the cut counts no more.
        assert!(broker.append(index, left.acknowledged[&index]));
        assert_eq!(broker.cut(index, at), Ok(Offset(at)));
        assert!(broker.append(index, at) && broker.append(index, at + 1));
        let mut directory = if stops { broker.stop() } else { broker.directory };
        let of_shard =
            |name: &Name| matches!(name, Name::Manifest(name) if name.shard == ShardId(1));
        directory.files.retain(|name, _| !of_shard(name));
        let mut again = Broker::start(&mut directory, SHARDS).expect("it starts again");
        assert!(again.report.offline.is_empty(), "{:?}", again.report);
        assert_eq!(again.read(index), Ok(at + 2), "cut at {at}, stops: {stops}");
    }
}

/// Shard 0 journals the truncated log, and after a restart overwrites some of those commits.
#[test]
fn a_truncated_log_that_changed_its_shard_is_rebuilt_whole() {
    let of_shard =
        |shard| (0..RESCUED).find(|index| owner(partition(*index), SHARDS) == ShardId(shard));
    let [stays, moves] = [0, 1].map(|shard| of_shard(shard).expect("both have partitions"));
    let left = left("stopped");
    for (before, after) in (0..48).step_by(6).flat_map(|before| [(before, 12), (before, 30)]) {
        let mut broker = Broker::start(&mut left.directory.clone(), 1).expect("it starts");
        let next = left.acknowledged[&stays] + before;
        assert!((next - before..next).all(|number| broker.append(stays, number)));
        assert_eq!(broker.cut(moves, 1), Ok(Offset(1)));
        assert!((1..after).all(|number| broker.append(moves, number)));
        let mut broker = Broker::start(&mut broker.stop(), SHARDS).expect("it starts again");
        for overwritten in 0..32 {
            let mut directory = broker.directory.clone();
            let is_lost = |name: &Name| matches!(name, Name::Manifest(name) if name.shard.0 == 1);
            directory.files.retain(|name, _| !is_lost(name));
            let mut rebuilt = Broker::start(&mut directory, SHARDS).expect("it is rebuilt");
            assert_eq!(rebuilt.read(moves), Ok(after), "{before} before, {overwritten} since");
            assert!(broker.append(stays, next + overwritten));
        }
    }
}

#[test]
fn a_manifest_of_before_the_cut_is_noticed() {
    let mut directory = left("stopped").directory;
    let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
    let manifests = |directory: &Directory| {
        let files = directory.files.clone().into_iter();
        files.filter(|(name, _)| matches!(name, Name::Manifest(_))).collect::<Vec<_>>()
    };
    let before = manifests(&broker.directory);
    assert_eq!(broker.cut(0, 0), Ok(Offset(0)));
    assert!(broker.append(0, 0));
    let mut directory = broker.directory;
    directory.files.extend(before);
    let again = Broker::start(&mut directory, SHARDS).expect("it starts again");
    let [(of, why)] = &again.report.offline[..] else { panic!("{:?}", again.report) };
    assert!(*of == partition(0) && why.contains("of before it was cut"), "{why}");
}

#[test]
fn nothing_is_left_of_a_log_that_was_cut_to_nothing() {
    let mut directory = left("stopped").directory;
    let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
    assert_eq!(broker.cut(0, 0), Ok(Offset(0)));
    let again = Broker::start(&mut broker.stop(), SHARDS).expect("it starts again");
    assert_eq!(files(&again.directory, 0), []);
}
