//! The commands of a start: the broker's registration and new leader epochs.

use super::replay::{feature, id, image, named, partition};
use crate::id::{LeaderEpoch, PartitionIndex, TopicPartition};
use crate::metadata::delta::Fate;
use crate::metadata::image::METADATA_VERSION;
use crate::metadata::record::{Broker, BrokerId, DirectoryId};
use crate::metadata::registration::{RegisterBroker, Registration};
use crate::metadata::{Command, Controller};

const BROKER: Broker = Broker { id: BrokerId(1), directory: DirectoryId([9; 16]) };

#[test]
fn a_registration_follows_the_missing_features_and_its_offset_is_the_broker_epoch() {
    let command = Command::RegisterBroker(Box::new(RegisterBroker {
        registration: Registration::default(),
        incarnation: [1; 16],
        directories: [BROKER.directory].into(),
        features: vec![("group.version", 1)],
        bootstrap: Vec::new(),
    }));
    let version = || feature(METADATA_VERSION, 30);
    let rows = [
        (vec![], 2, Some(1)),
        (vec![version(), named("t", 1)], 3, Some(1)),
        (vec![version(), feature("group.version", 0)], 2, None),
    ];
    for (before, epoch, level) in rows {
        let mut controller = Controller::new(BROKER, image(&before));
        let after = controller.replay(&controller.decide(&command).records).unwrap().image;
        assert_eq!((after.broker_epoch(BROKER.id), after.version()), (epoch, epoch as u64 + 1));
        assert_eq!(after.metadata_version(), Some(if before.is_empty() { 33 } else { 30 }));
        assert_eq!(after.features().get("group.version").copied(), level);
        assert_eq!(controller.decide(&command).records, [], "it registers once");
    }
}

#[test]
fn only_a_new_node_gets_share_and_streams_groups_by_itself() {
    let command = Command::RegisterBroker(Box::new(RegisterBroker {
        registration: Registration::default(),
        incarnation: [1; 16],
        directories: [BROKER.directory].into(),
        features: vec![("share.version", 2), ("streams.version", 1)],
        bootstrap: Vec::new(),
    }));
    for (before, levels) in [(vec![], (2, 1)), (vec![feature(METADATA_VERSION, 30)], (0, 0))] {
        let mut controller = Controller::new(BROKER, image(&before));
        let after = controller.replay(&controller.decide(&command).records).unwrap().image;
        assert_eq!((after.share_version(), after.streams_version()), levels);
    }
}

#[test]
fn an_election_raises_the_epoch_and_chooses_no_directory() {
    // The broker's id, the least epoch, and the epoch that the partition gets.
    for (broker, least, epoch) in [(1, 0, 1), (1, 1, 1), (1, 7, 7), (5, 0, 1)] {
        let before = image(&[named("t", 1), partition(1, 0), partition(1, 1), partition(1, 2)]);
        let broker = Broker { id: BrokerId(broker), ..BROKER };
        let mut controller = Controller::new(broker, before).using(vec![DirectoryId([8; 16])]);
        let of = |index| TopicPartition { topic: id(1), index: PartitionIndex(index) };
        let wanted = [1, 2, 3].map(|index| (of(index), LeaderEpoch(least)));
        let decision = controller.decide(&Command::ElectLeaders(wanted.into()));
        let delta = controller.replay(&decision.records).unwrap();
        let elected = delta.changes.iter().filter(|change| change.fate == Fate::Elected);
        assert!(elected.map(|one| (one.partitions.start, one.partitions.end)).eq([(1, 3)]));
        let topic = delta.image.topic("t").unwrap();
        assert_eq!([0, 1, 2].map(|at| topic.epochs(of(at).index).leader.0), [0, epoch, epoch]);
        let replicas = topic.replicas(PartitionIndex(1));
        let replicas = replicas.map(|(id, on)| (id, on.unwrap_or(BROKER.directory)));
        assert!(replicas.eq([(broker.id, BROKER.directory)]));
    }
}
