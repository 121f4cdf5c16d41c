//! A shard serves only once its new leader epochs are durable, also on a full disk.

use super::*;
use crate::id::LeaderEpoch;
use crate::io::request::MetadataError;
use crate::metadata::record::{Broker, BrokerId, DirectoryId};
use crate::metadata::{Command, Controller, Image, Record, first_state};
use crate::shard::registration::Standing;

const BROKER: Broker = Broker { id: BrokerId(1), directory: DirectoryId([3; 16]) };

/// A recovered shard with one partition in epoch 0, and so many journal files.
fn fenced(journal_files: u16) -> ShardSetup {
    let (mut image, TopicPartition { topic, index }) = (Image::default(), partition(0));
    image.replay(&Record::Topic { name: "t".into(), id: topic }).expect("a new topic");
    image.replay(&Record::Partition(first_state(BROKER, topic, index))).expect("its partition");
    ShardSetup {
        controller: Some(Controller::new(BROKER, image.clone())),
        image: Arc::new(image),
        formatted: (0..journal_files).map(FileSlot).collect(),
        is_fenced: true,
        registration: vec![Command::ElectLeaders(vec![(partition(0), LeaderEpoch(0))])],
        ..ShardSetup::small([TopicPartition::METADATA, partition(0)])
    }
}

fn state(world: &World) -> (Standing, i32) {
    let partitions = &world.shard.partitions;
    let log = partitions.storage().log(partitions.slot(partition(0)).expect("adopted"));
    (world.shard.standing().clone(), log.expect("online").leader_epoch().0)
}

#[test]
fn a_shard_is_fenced_until_its_epochs_are_durable() {
    let no_room = || Standing::Failed(MetadataError::Unwritten(AppendError::DiskFull));
    let rows = [
        (Disk::Works, 0, (Standing::Registered, 1)),
        (Disk::Hangs, 4, (Standing::Fenced, 0)),
        (Disk::Refuses(Failure::Full), 4, (Standing::Registered, 1)),
        (Disk::Small, 1, (Standing::Registered, 1)),
        (Disk::Small, 0, (no_room(), 0)),
    ];
    for (disk, journal_files, expected) in rows {
        let mut world = World::on(disk, fenced(journal_files));
        assert_eq!(state(&world), (Standing::Fenced, 0));
        world.run_job();
        world.pass(11_000);
        assert_eq!(state(&world), expected, "{disk:?} with {journal_files} journal files");
    }
}

#[test]
fn a_registration_waits_for_room_for_the_first_journal_file() {
    let mut world = World::on(Disk::Small, fenced(0));
    world.run_job();
    world.pass(3_000);
    assert_eq!(state(&world), (Standing::Fenced, 0));
    world.disk = Disk::Works;
    world.step(Event::DiskFree(1 << 30));
    world.pass(500);
    world.run_job();
    assert_eq!(state(&world), (Standing::Registered, 1));
}

#[test]
fn a_registration_is_flushed_to_its_segment_at_once() {
    let mut world = World::new(fenced(4));
    world.run_job();
    assert!(world.stored.keys().any(|segment| segment.partition == TopicPartition::METADATA));
}

#[test]
fn a_slow_disk_below_its_reserve_does_not_fail_the_registration() {
    for journal_files in [0, 4] {
        let mut world = World::on(Disk::Hangs, fenced(journal_files));
        world.step(Event::DiskFree(1));
        world.run_job();
        world.pass(11_000);
        assert_eq!(state(&world), (Standing::Fenced, 0), "{journal_files} journal files");
        world.disk = Disk::Works;
        world.settle();
        assert_eq!(state(&world), (Standing::Registered, 1), "{journal_files} journal files");
    }
}
