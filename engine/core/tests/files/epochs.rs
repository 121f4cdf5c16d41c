//! Leader epochs are above all that a partition's batches bear, and all that clients were told of.

use corelog_core::boot::Boot;
use corelog_core::boot::effect::BootStep;
use corelog_core::file::ManifestName;
use corelog_core::id::{LeaderEpoch, ShardId};

use super::broker::{Broker, plan};
use super::directory::{Directory, Name};
use super::earlier::format_2;
use super::{PARTITIONS, SHARDS, left};

fn epochs(broker: &Broker) -> Vec<i32> {
    let topic = broker.image.topics().next().expect("a topic");
    topic.partitions_from(0).map(|partition| topic.epochs(partition.index).leader.0).collect()
}

#[test]
fn each_start_gives_the_next() {
    let mut directory = Directory::default();
    let mut broker = Broker::start(&mut directory, SHARDS).expect("fresh");
    broker.create(PARTITIONS as i32);
    assert!(broker.append(0, 0));
    for start in 1..5 {
        directory = if start % 2 == 0 { broker.stop() } else { broker.directory };
        broker = Broker::start(&mut directory, SHARDS).expect("it starts");
        assert_eq!(epochs(&broker), [start; PARTITIONS as usize]);
        assert!(!broker.directory.files.keys().any(|name| matches!(name, Name::Rescue(_))));
    }
    assert_eq!(broker.read(0), Ok(1));
}

#[test]
fn recovery_appends_no_metadata() {
    let mut broker = Broker::start(&mut Directory::default(), SHARDS).expect("fresh");
    broker.create(PARTITIONS as i32);
    for (version, mut directory) in
        [(0, Directory::default()), (broker.image.version(), broker.stop())]
    {
        directory.starts += 1;
        let (mut boot, mut answers) = (Boot::new(plan(&directory, SHARDS)), Vec::new());
        let recovered = loop {
            match boot.step(std::mem::take(&mut answers)) {
                BootStep::Perform(effects) => {
                    answers.extend(effects.iter().filter_map(|effect| directory.carry_out(effect)));
                }
                BootStep::Ready(recovered) => break recovered,
                BootStep::Refuse(refusal) => panic!("{refusal}"),
            }
        };
        assert_eq!(recovered.image.version(), version);
        assert!(recovered.shards.iter().all(|shard| shard.is_fenced));
    }
}

#[test]
fn a_start_that_is_killed_leaves_the_metadata_whole() {
    let left = left("stopped");
    for changes in 0.. {
        let mut directory = Directory { fuse: Some(changes), ..left.directory.clone() };
        let killed = Broker::start(&mut directory, SHARDS).is_err();
        directory.fuse = None;
        let broker = Broker::start(&mut directory, SHARDS).expect("it starts");
        let epochs = epochs(&broker);
        assert!(epochs.iter().all(|epoch| *epoch == epochs[0] && [1, 2].contains(epoch)));
        if !killed {
            return;
        }
    }
}

/// There, each start had one epoch for all partitions: its number.
#[test]
fn a_directory_of_before_gets_epochs_above_its_own() {
    let rows = [(0, 2), (1, 2), (2, 2), (9, 9)];
    for (least, expected) in rows {
        let mut directory = format_2();
        directory.least_epoch = LeaderEpoch(least);
        let mut broker = Broker::start(&mut directory, SHARDS).expect("it starts");
        assert_eq!(epochs(&broker), [expected; PARTITIONS as usize], "at least {least}");
        assert_eq!(broker.read(0), Ok(108));
        let manifest = ManifestName { start: 2, shard: ShardId(0) };
        assert!(broker.directory.files.contains_key(&Name::Manifest(manifest)));
    }
}
