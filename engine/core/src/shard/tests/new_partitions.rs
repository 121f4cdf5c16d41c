//! New partitions avoid a full directory while another one has room.

use std::collections::BTreeMap;

use super::*;
use crate::io::disk::{Evidence, Intake, Shortage};
use crate::metadata::command::{Clamp, Cordoned, CreateTopics, Defaults, Limits, Mode, NewTopic};
use crate::metadata::record::{Broker, BrokerId, DirectoryId};
use crate::metadata::{Command, Controller, Image};

const DIRECTORIES: [DirectoryId; 2] = [DirectoryId([3; 16]), DirectoryId([4; 16])];
const PARTITIONS: u32 = 4;
const FULL: Intake =
    Intake::Refused(Shortage { free: 0, kept_back: 1, evidence: Evidence::Measured });

/// Shard 0 of four, with the controller. The odd shards have the second directory.
fn controller_shard() -> World {
    let broker = Broker { id: BrokerId(1), directory: DIRECTORIES[0] };
    World::new(ShardSetup {
        shards: 4,
        directories: DIRECTORIES.into(),
        controller: Some(Controller::new(broker, Image::default())),
        ..ShardSetup::small([TopicPartition::METADATA])
    })
}

fn create_topic(cordoned: &[DirectoryId]) -> Request {
    Request::Metadata(Command::CreateTopics(CreateTopics {
        topics: vec![NewTopic {
            name: "new".into(),
            id: partition(0).topic,
            partitions: -1,
            replication_factor: -1,
            assignments: Vec::new(),
            configs: BTreeMap::new(),
        }],
        mode: Mode::Apply,
        defaults: Defaults { partitions: PARTITIONS, replication_factor: Some(1) },
        clamp: Clamp::Off,
        limits: Limits { partitions: 100, cordoned: Cordoned::Only(cordoned.to_vec()) },
    }))
}

#[test]
fn a_full_directory_is_the_last_choice() {
    for (reports, cordoned, expected) in [
        (&[][..], &[][..], [2, 2]),
        (&[(1, FULL)], &[], [4, 0]),
        (&[(2, FULL)], &[], [0, 4]),
        (&[(1, FULL), (2, FULL)], &[], [2, 2]),
        (&[(1, FULL), (1, Intake::Open)], &[], [2, 2]),
        (&[(1, FULL), (3, FULL), (1, Intake::Open)], &[], [4, 0]),
        (&[(1, FULL)], &DIRECTORIES[..1], [0, 4]),
    ] {
        let mut world = controller_shard();
        for (shard, intake) in reports {
            world.step(Event::Message(ShardId(*shard), Message::Disk(*intake)));
        }
        world.ask(create_topic(cordoned));
        world.run_job();
        let placed = world.shard.partitions.placement().image().directories();
        let counts = DIRECTORIES.map(|id| placed.get(&id).copied().unwrap_or(0));
        assert_eq!(counts, expected, "{reports:?}, cordoned {cordoned:?}");
    }
}

#[test]
fn an_idle_shard_of_another_directory_reports_to_the_controller() {
    let directories = DIRECTORIES.into();
    let mut world = World::new(ShardSetup { id: ShardId(3), directories, ..setup(4, 0) });
    assert!(world.shard.wants_measures());
    world.step(Event::DiskFree(0));
    let reports = world.fx.messages.iter().filter(|(_, sent)| matches!(sent, Message::Disk(_)));
    assert_eq!(reports.map(|(to, _)| to.0).collect::<Vec<_>>(), [1, 0]);
}
