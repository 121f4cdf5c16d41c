//! What a report lists, and its encoding.

use super::*;
use crate::id::{PartitionIndex, TopicId};

fn empty() -> Disk {
    Disk {
        id: DirectoryId([7; 16]),
        file_system: 1,
        capacity: 900,
        free: 300,
        shards: 2,
        replicas: 0,
        total: Figures::default(),
        listed: Vec::new(),
    }
}

/// Loads and sizes are permutations that have nothing to do with each other.
fn replica(index: u32) -> (TopicPartition, Figures) {
    let (bytes, load) = (u64::from(index) * 7_919 % 10_007, u64::from(index) * 613 % 10_007);
    let partition = TopicPartition { topic: TopicId([1; 16]), index: PartitionIndex(index) };
    (partition, Figures { bytes, load, leader_load: load })
}

fn disk(replicas: impl Iterator<Item = u32>) -> Disk {
    let mut disk = empty();
    for (partition, figures) in replicas.map(replica) {
        disk.add(partition, figures);
        assert!(disk.listed.len() < 8 * LISTED);
    }
    disk.finish();
    disk
}

#[test]
fn a_disk_lists_the_hottest_and_the_largest_of_all_its_shards() {
    for count in [0, 5, 256, 257, 5_000] {
        let mut all = Vec::from_iter((0..count).map(replica));
        let total = all.iter().fold(Figures::default(), |sum, one| sum.plus(one.1));
        all.sort_by_key(|one| Reverse(one.1.load));
        let hottest = LISTED.min(all.len());
        all[hottest..].sort_by_key(|one| Reverse(one.1.bytes));
        all.truncate(2 * LISTED);
        all.sort_by_key(|one| one.0);
        let mut merged = disk(0..count / 3);
        merged.merge(&disk(count / 3..count));
        assert_eq!(merged, Disk { replicas: count, total, listed: all, ..empty() }, "{count}");
    }
}

#[test]
fn a_log_that_two_shards_have_seen_counts_once() {
    let mut merged = disk(0..6);
    merged.merge(&disk(5..9));
    assert_eq!(merged, disk(0..9));
}

#[test]
fn only_whole_and_bounded_reports_are_decoded() {
    let mut report = Report { metadata_offset: Offset(77), disks: vec![disk(0..3), empty()] };
    let bytes = report.encode();
    assert_eq!(Report::decode(&[&bytes[..], b"later"].concat()).as_ref(), Some(&report));
    (0..bytes.len()).for_each(|len| assert_eq!(Report::decode(&bytes[..len]), None, "{len}"));
    assert_eq!(Report::decode(&[&[1], &bytes[1..]].concat()), None);
    report.disks[1].listed = (0..=2 * LISTED as u32).map(replica).collect();
    assert_eq!(Report::decode(&report.encode()), None);
}
