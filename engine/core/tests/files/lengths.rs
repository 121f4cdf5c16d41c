//! No wrong length holds a start, or the loading of groups, for ever.

use corelog_core::file::SegmentId;
use corelog_core::id::{Offset, TopicPartition};

use super::broker::{Broker, index_of, partition};
use super::directory::{Directory, Name};
use super::{Left, Noticed, RESCUED, SHARDS, left, notice};

/// Bytes from the start of a file that hold a length: of a batch, an append or a commit.
const HEADS: usize = 61;

/// The first file of each kind that a start reads, from its first byte on.
fn heads(left: &Left) -> Vec<Name> {
    let is_metadata = |segment: &SegmentId| segment.partition == TopicPartition::METADATA;
    let kinds: [&dyn Fn(&Name) -> bool; 4] = [
        &|name| matches!(name, Name::Journal(_)),
        &|name| matches!(name, Name::Manifest(_)),
        &|name| matches!(name, Name::Rescue(_)),
        &|name| matches!(name, Name::Segment(segment) if is_metadata(segment)),
    ];
    let names = kinds.map(|kind| left.directory.files.keys().find(|name| kind(name)).copied());
    names.into_iter().map(|name| name.expect("there is one of each kind")).collect()
}

#[test]
fn no_flipped_bit_holds_a_start() {
    for left in [left("stopped"), left("killed")] {
        for name in heads(&left) {
            for bit in 0..HEADS * 8 {
                let mut directory = left.directory.clone();
                let file = directory.files.get_mut(&name).expect("a file");
                file[bit / 8] ^= 1 << (bit % 8);
                // Ends, and tells of everything that it does not have.
                let case = format!("{}, {name}, bit {bit}", left.name);
                let noticed = notice(&case, &left, directory, name);
                assert_ne!(noticed, Noticed::WhenRead, "{case}");
            }
        }
    }
}

#[test]
fn a_metadata_batch_that_claims_more_than_there_is_is_refused() {
    let left = left("stopped");
    let name = heads(&left)[3];
    // Two megabytes more than there are, which is more than is read at once.
    let mut directory = left.directory.clone();
    directory.files.get_mut(&name).expect("a file")[9] ^= 0x20;
    assert_eq!(notice("a longer batch", &left, directory, name), Noticed::Refused);
}

#[test]
fn no_flipped_bit_of_a_segment_holds_a_rescan() {
    let left = left("stopped");
    let is_lost = |name: &Name| matches!(name, Name::Manifest(name) if name.shard.0 == 1);
    let manifest = *left.directory.files.keys().find(|name| is_lost(name)).expect("two shards");
    let mut without = left.directory.clone();
    without.files.remove(&manifest);
    let rescanned = {
        let broker = Broker::start(&mut without.clone(), SHARDS).expect("it starts");
        broker.report.rescanned
    };
    assert!(rescanned > 0, "shard 1 has partitions");
    let mut offline = 0;
    let segments = left.directory.files.keys().filter(|name| match name {
        Name::Segment(segment) => segment.base.0 == 0 && index_of(*segment).is_some(),
        _ => false,
    });
    for name in segments {
        for bit in 8 * 8..12 * 8 {
            let mut directory = without.clone();
            let file = directory.files.get_mut(name).expect("a file");
            file[bit / 8] ^= 1 << (bit % 8);
            let broker = Broker::start(&mut directory, SHARDS).expect("it starts");
            offline += broker.report.offline.len();
        }
    }
    assert!(offline > 0, "a length that cannot be is noticed");
}

#[test]
fn a_lost_manifest_is_rebuilt_after_a_restart_without_appends() {
    let mut left = left("stopped");
    left.directory = Broker::start(&mut left.directory, SHARDS).expect("it starts").stop();
    let mut directory = left.directory.clone();
    directory.files.retain(|name, _| !matches!(name, Name::Manifest(name) if name.shard.0 == 1));
    let noticed = super::notice("restarted", &left, directory, super::any(&left));
    assert_eq!(noticed, super::Noticed::Whole);
}

#[test]
fn a_torn_run_of_a_new_log_does_not_keep_it_offline_after_a_lost_manifest() {
    let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
    broker.create(super::PARTITIONS as i32);
    assert!((0..super::PARTITIONS).all(|index| broker.append(index, 0)));
    let mut directory = broker.directory;
    for index in 0..super::PARTITIONS {
        let segment = SegmentId::new(partition(index), Offset::ZERO);
        directory.files.insert(Name::Segment(segment), vec![0xaa; 16 << 10]);
    }
    let mut directory = Broker::start(&mut directory, SHARDS).expect("it starts").stop();
    directory.files.retain(|name, _| !matches!(name, Name::Manifest(name) if name.shard.0 == 1));
    let mut rebuilt = Broker::start(&mut directory, SHARDS).expect("it starts again");
    assert!(rebuilt.report.rescanned > 0, "shard 1 has partitions");
    (0..super::PARTITIONS).for_each(|index| assert_eq!(rebuilt.read(index), Ok(1)));
}

#[test]
fn a_rescan_accepts_preallocated_zeros_and_no_other_bytes() {
    let mut left = left("stopped");
    left.directory = Broker::start(&mut left.directory, SHARDS).expect("it starts").stop();
    let files = &mut left.directory.files;
    // No journal entry may confirm a log end.
    let is_journal = |name: &Name| matches!(name, Name::Journal(file) if file.shard.0 == 1);
    files.iter_mut().filter(|(name, _)| is_journal(name)).for_each(|(_, bytes)| bytes.fill(0));
    files.retain(|name, _| !matches!(name, Name::Manifest(name) if name.shard.0 == 1));
    let active =
        std::collections::BTreeMap::from_iter(files.keys().filter_map(|name| match name {
            Name::Segment(segment) => Some((index_of(*segment)?, *name)),
            _ => None,
        }));
    // The second length takes several reads.
    for (len, last, is_offline) in
        [(8192, 0, false), (9 << 20, 0, false), (8192, 1, true), (9 << 20, 1, true)]
    {
        let mut directory = left.directory.clone();
        for name in active.values() {
            let file = directory.files.get_mut(name).expect("a file");
            file.resize(file.len() + len, 0);
            file.push(last);
        }
        let broker = Broker::start(&mut directory, SHARDS).expect("it starts");
        assert!(broker.report.rescanned > 0, "shard 1 has partitions");
        assert_eq!(!broker.report.offline.is_empty(), is_offline, "{len} zeros and {last}");
    }
}

#[test]
fn groups_whose_segment_was_cut_are_not_loaded_for_ever() {
    let mut left = left("stopped");
    for index in (0..super::PARTITIONS).filter(|index| *index != RESCUED) {
        let mut broker = Broker::start(&mut left.directory, SHARDS).expect("it starts");
        let of = |name: &Name| match name {
            Name::Segment(segment) => segment.partition == partition(index),
            _ => false,
        };
        let Directory { files, .. } = &mut broker.directory;
        for (_, bytes) in files.iter_mut().filter(|(name, _)| of(name)) {
            bytes.truncate(0);
        }
        assert!(!broker.load_groups(index), "partition {index}");
    }
}
