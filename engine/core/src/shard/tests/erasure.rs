//! Old copies of records leave the journal, recycled files and rescue files.

use super::*;
use crate::file::{RescueFile, SegmentId};

const INTERVAL_MS: u64 = 100_000;

/// A shard whose journal files are new.
fn world(disk: Disk) -> World {
    let mut plan = setup(1, 2);
    (plan.formatted, plan.limits.erase_interval_ms) = (Vec::new(), INTERVAL_MS);
    World::on(disk, plan)
}

fn remove(world: &mut World, index: u32) {
    world.act(|shard, cx| assert!(shard.partitions.remove(partition(index), cx).is_some()));
    world.settle();
}

#[test]
fn an_idle_journal_is_erased_once() {
    let mut world = world(Disk::Works);
    assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
    world.pass(2 * INTERVAL_MS);
    assert_eq!(world.erased, [(0, 0..8_192)], "the commit, and the one that confirms it");
    world.pass(5 * INTERVAL_MS);
    assert_eq!(world.erased.len(), 1);
}

#[test]
fn the_journal_of_an_earlier_start_is_erased_whole() {
    let mut world = World::new(setup(1, 1));
    world.pass(70_000);
    assert_eq!(world.erased, Vec::from_iter((0..4).map(|slot| (slot, 0..1 << 20))));
}

#[test]
fn a_journal_that_commits_overwrite_costs_few_zeros() {
    let mut world = world(Disk::Works);
    for _ in 0..300 {
        assert_eq!(world.produce(append(0, 100_000)), Some(Ok(())));
        world.pass(INTERVAL_MS / 100);
    }
    let erased: u64 = world.erased.iter().map(|(_, bytes)| bytes.end - bytes.start).sum();
    assert!(erased < 1_000_000, "{erased} bytes for 30 MB");
}

#[test]
fn a_removed_log_waits_for_no_interval_and_takes_its_rescue_file_along() {
    let mut world = world(Disk::Works);
    world.pass(70_000);
    world.disk = Disk::Refuses(Failure::Io(5));
    (0..2).for_each(|index| assert_eq!(world.produce(append(index, 10)), Some(Ok(()))));
    world.pass(10_000);
    world.disk = Disk::Works;
    remove(&mut world, 0);
    world.pass(65_000);
    assert_eq!(world.erased.len(), 1);
    assert_eq!(world.removed_rescues, [RescueFile { partition: partition(0), start: 1 }]);
}

#[test]
fn a_segment_in_a_recycled_file_is_closed() {
    for (is_recycled, segments) in [(true, 2), (false, 1)] {
        let mut world = world(Disk::Works);
        assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
        if is_recycled {
            world.step(Event::Recycled(SegmentId::new(partition(0), Offset::ZERO)));
        }
        world.pass(2 * INTERVAL_MS);
        assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
        world.pass(10_000);
        assert_eq!(world.stored.len(), segments);
    }
}

/// The partitions of the findings that erasure is late; `None` stands for the journal.
fn late(world: &mut World) -> Vec<Option<TopicPartition>> {
    let mut found = Vec::new();
    world.act(|shard, cx| {
        let findings = shard.findings(cx);
        let all = findings.kinds().flat_map(|(examples, _)| examples);
        found.extend(all.filter(|one| one.kind == "erasure_late").map(|one| one.partition));
    });
    found
}

#[test]
fn a_round_that_cannot_end_is_reported_and_holds_up_no_recycled_segment() {
    let mut world = world(Disk::Works);
    assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
    world.disk = Disk::RefusesZeros;
    world.pass(2 * INTERVAL_MS);
    world.step(Event::Recycled(SegmentId::new(partition(0), Offset::ZERO)));
    assert_eq!(late(&mut world), []);
    world.pass(3 * INTERVAL_MS);
    assert_eq!(late(&mut world), [None]);
    let log = world.shard.partitions.storage().logs().next().expect("a log");
    assert_eq!(log.watermarks().end().position.segment, Offset(1), "the segment is closed");
    world.disk = Disk::Works;
    world.pass(10_000);
    assert_eq!(late(&mut world), []);
}

#[test]
fn a_segment_that_cannot_be_trimmed_is_reported_until_it_is() {
    let mut world = world(Disk::Works);
    (0..2).for_each(|_| assert_eq!(world.produce(append(0, 10)), Some(Ok(()))));
    let slot = world.shard.partitions.slot(partition(0)).expect("it is there");
    world.act(|shard, _| shard.partitions.storage_mut().delete_before(slot, Offset(1)));
    world.settle();
    for (free, expected) in [(0, &[Some(partition(0))][..]), (1 << 30, &[])] {
        world.pass(10_000);
        world.step(Event::DiskFree(free));
        for _ in 0..50 {
            world.pass(INTERVAL_MS / 10);
            while !world.jobs.is_empty() {
                world.run_job();
            }
        }
        assert_eq!(late(&mut world), expected, "{free} bytes free");
    }
}
