//! Segments in files of later generations, as a log is that was cut or cleaned.

use corelog_core::file::{SegmentGeneration, SegmentId};
use corelog_core::id::{Offset, ShardId, TopicPartition};
use corelog_core::manifest::record::{Record, decode, encode};
use corelog_core::placement::owner;

use super::broker::{Broker, partition};
use super::directory::{Directory, Name};
use super::{Left, Noticed, RESCUED, SHARDS, any, left, notice};

const THIRD: SegmentGeneration = SegmentGeneration::appended(3);

/// The base offset of the last closed segment that the manifests know of a partition.
fn last_closed(directory: &Directory, of: TopicPartition) -> Offset {
    let manifests = directory.files.iter().filter(|(name, _)| matches!(name, Name::Manifest(_)));
    let records = manifests.flat_map(|(_, bytes)| decode(bytes).expect("a manifest"));
    let closed = records.filter_map(|record| match record {
        Record::Closed { segment, .. } if segment.partition == of => Some(segment.base),
        _ => None,
    });
    closed.max().expect("segments were closed")
}

/// The same directory, but for a partition whose segments from its last closed one on are of the
/// third generation.
fn regenerated(mut directory: Directory, of: TopicPartition) -> Directory {
    let from = last_closed(&directory, of);
    let later = |segment: SegmentId| match segment.partition == of && segment.base >= from {
        true => SegmentId { generation: THIRD, ..segment },
        false => segment,
    };
    let files = std::mem::take(&mut directory.files).into_iter().map(|(name, bytes)| match name {
        Name::Segment(segment) => (Name::Segment(later(segment)), bytes),
        Name::Index(segment) => (Name::Index(later(segment)), bytes),
        Name::Manifest(_) => {
            let mut records = decode(&bytes).expect("a manifest");
            for record in &mut records {
                match record {
                    Record::Closed { segment, .. } => *segment = later(*segment),
                    Record::Synced(synced) => {
                        let active = SegmentId::new(synced.partition, synced.position.segment);
                        synced.generation = later(active).generation;
                    }
                    _ => {}
                }
            }
            (name, encode(&records).to_vec())
        }
        Name::Journal(_) | Name::Rescue(_) | Name::Snapshot(_) => (name, bytes),
    });
    directory.files = files.collect();
    directory
}

fn segments(directory: &Directory, of: TopicPartition) -> Vec<SegmentId> {
    let names = directory.files.keys().filter_map(|name| match name {
        Name::Segment(segment) if segment.partition == of => Some(*segment),
        _ => None,
    });
    names.collect()
}

/// Appends until a partition has so many segments more.
fn grow(broker: &mut Broker, index: u32, count: &mut i64, segments_more: usize) {
    let wanted = segments(&broker.directory, partition(index)).len() + segments_more;
    for _ in 0..1_000 {
        match broker.append(index, *count) {
            true => *count += 1,
            false => broker.pass(1_000),
        }
        if segments(&broker.directory, partition(index)).len() >= wanted {
            return;
        }
    }
    panic!("no segment is closed");
}

#[test]
fn a_log_goes_on_in_its_generation() {
    for left in [left("stopped"), left("killed")] {
        let mut directory = regenerated(left.directory.clone(), partition(0));
        let from = last_closed(&directory, partition(0));
        assert_eq!(notice(left.name, &left, directory.clone(), any(&left)), Noticed::Whole);
        let mut count = left.acknowledged[&0];
        for ends_by in ["a stop", "a kill"] {
            let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
            assert_eq!(broker.read(0), Ok(count), "{}, then {ends_by}", left.name);
            grow(&mut broker, 0, &mut count, 2);
            assert_eq!(broker.read(0), Ok(count), "{}, before {ends_by}", left.name);
            directory = if ends_by == "a stop" { broker.stop() } else { broker.directory };
        }
        let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
        assert_eq!(broker.read(0), Ok(count), "{}, at last", left.name);
        for segment in segments(&broker.directory, partition(0)) {
            let expected =
                if segment.base >= from { THIRD } else { SegmentGeneration::appended(0) };
            assert_eq!(segment.generation, expected, "{}: {segment}", left.name);
        }
    }
}

/// Puts half of a segment's bytes into another file.
fn leave(directory: &mut Directory, segment: SegmentId, other: SegmentId) -> Name {
    let bytes = &directory.files[&Name::Segment(segment)];
    let half = bytes[..bytes.len() / 2].to_vec();
    let name = Name::Segment(other);
    assert_eq!(directory.files.insert(name, half), None, "{name}");
    name
}

/// The same segment of another generation.
fn of_generation(segment: SegmentId, generation: u32) -> SegmentId {
    SegmentId { generation: SegmentGeneration::appended(generation), ..segment }
}

#[test]
fn files_that_are_not_the_logs_are_cleared_up() {
    let left = left("stopped");
    let (first, third) = (&left.directory, &regenerated(left.directory.clone(), partition(0)));
    let behind = |last: SegmentId| SegmentId { base: Offset(last.base.0 + 1), ..last };
    type Other<'a> = &'a dyn Fn(SegmentId) -> SegmentId;
    // Beside or behind the last segment, and whether it is kept.
    let rows: [(&str, &Directory, Other<'_>, bool); 7] = [
        ("a change that was not finished", first, &|last| of_generation(last, 1), false),
        ("one that was", third, &|last| of_generation(last, 0), false),
        ("an earlier one", third, &|last| of_generation(last, 2), false),
        ("one that was not, after others", third, &|last| of_generation(last, 4), false),
        ("no segment of the log", first, &behind, true),
        ("none of a later generation", third, &behind, true),
        ("one of before a cut", third, &|last| of_generation(behind(last), 2), false),
    ];
    for (case, directory, other, kept) in rows {
        let mut directory = directory.clone();
        let last = *segments(&directory, partition(0)).last().expect("segments");
        let other = other(last);
        let name = leave(&mut directory, last, other);
        assert_eq!(notice(case, &left, directory.clone(), name), Noticed::Whole, "{case}");
        let broker = Broker::start(&mut directory, SHARDS).expect("it starts");
        assert!(!broker.directory.files.contains_key(&name), "{case}");
        assert_eq!(broker.directory.orphans, [other][usize::from(!kept)..], "{case}");
        let told = (broker.report.removed_segments, broker.report.orphaned_segments);
        assert_eq!(told, (usize::from(!kept), usize::from(kept)), "{case}");
    }
}

/// Where the log's own file is missing, the other one may be all there is.
#[test]
fn nothing_of_a_partition_that_is_offline_is_cleared_up() {
    let Left { mut directory, .. } = left("stopped");
    let segment = segments(&directory, partition(0))[0];
    let other = leave(&mut directory, segment, of_generation(segment, 1));
    directory.files.remove(&Name::Segment(segment));
    let broker = Broker::start(&mut directory, SHARDS).expect("it starts");
    assert_eq!(broker.report.offline.len(), 1);
    assert!(broker.directory.files.contains_key(&other));
}

#[test]
fn without_a_manifest_the_last_generation_counts_and_the_others_are_kept_aside() {
    let Left { mut directory, acknowledged, .. } = left("stopped");
    let of_other = |index: &u32| owner(partition(*index), SHARDS) == ShardId(1);
    let index = (0..RESCUED).find(of_other).expect("shard 1 has partitions");
    directory = regenerated(directory, partition(index));
    let last = *segments(&directory, partition(index)).last().expect("segments");
    let others =
        [0, 1, 2].map(|generation| leave(&mut directory, last, of_generation(last, generation)));
    let of_shard = |name: &Name| matches!(name, Name::Manifest(name) if name.shard == ShardId(1));
    directory.files.retain(|name, _| !of_shard(name));
    let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
    assert!(broker.report.rescanned > 0 && broker.report.offline.is_empty());
    assert_eq!(broker.read(index), Ok(acknowledged[&index]));
    let orphans: Vec<Name> = broker.directory.orphans.iter().copied().map(Name::Segment).collect();
    assert_eq!((orphans, broker.report.orphaned_segments), (others.to_vec(), 3));
    assert_eq!(segments(&broker.directory, partition(index)).last(), Some(&last));
    let mut again = Broker::start(&mut broker.stop(), SHARDS).expect("it starts");
    assert_eq!(again.read(index), Ok(acknowledged[&index]));
}
