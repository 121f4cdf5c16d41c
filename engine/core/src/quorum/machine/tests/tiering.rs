//! Tiered storage and brokers of earlier releases.

use super::*;
use crate::metadata::image::Features;
use crate::metadata::tiering::{RestoredTopic, TieringCommand};
use crate::settings::cluster::TIERING_LEVEL;
use crate::tiered;

fn of_level(id: i32, level: i16) -> BrokerRegistration {
    let mut request = registration(id, 1);
    *request.features.last_mut().unwrap() = (CORELOG_VERSION.into(), 0..=level);
    request
}

/// A command, with the levels that the voters from 2 on have reported.
fn surveyed(command: &TieringCommand, levels: &[i16]) -> Request {
    let reports = (2..).zip(levels).map(|(id, level)| {
        let features: Features = [(Arc::from(CORELOG_VERSION), 0..=*level)].into_iter().collect();
        (BrokerId(id), features)
    });
    Request::AdminWithFeatures(Command::Tiering(command.clone()), reports.collect())
}

#[test]
fn a_store_is_taken_only_if_every_voter_is_known_to_have_tiering() {
    let owner = TieringCommand::SetConfigs(vec![(tiered::OWNER.into(), Some("a".into()))]);
    let (new, old) = (TIERING_LEVEL, TIERING_LEVEL - 1);
    for (levels, is_taken) in [(vec![new, new], true), (vec![new, old], false), (vec![new], false)]
    {
        let mut rig = Rig::active(settings());
        rig.call(surveyed(&owner, &levels)).unwrap();
        assert_eq!(tiered::owner(rig.image()).is_some(), is_taken, "{levels:?}");
    }
}

#[test]
fn tiering_and_older_brokers_exclude_each_other() {
    let owner = TieringCommand::SetConfigs(vec![(tiered::OWNER.into(), Some("a".into()))]);
    let begin = TieringCommand::BeginRestore { owner: "a".into(), marker: "1".into() };
    let end = TieringCommand::SetConfigs(vec![(tiered::RESTORING.into(), None)]);
    let topic = TieringCommand::RestoreTopic(RestoredTopic {
        name: "t".into(),
        id: crate::id::TopicId([7; 16]),
        partitions: 1,
        replication_factor: 3,
        configs: std::sync::Arc::new([(tiered::ENABLE.into(), "true".into())].into()),
        leader_epoch: crate::id::LeaderEpoch(5),
    });
    for (level, commands, admits_older) in [
        (TIERING_LEVEL - 1, vec![&owner, &begin], true),
        (TIERING_LEVEL, vec![&owner], true),
        (TIERING_LEVEL, vec![&begin], false),
        (TIERING_LEVEL, vec![&begin, &topic, &end], false),
    ] {
        let mut rig = Rig::active(settings());
        rig.join(of_level(1, level));
        for &command in &commands {
            rig.call(surveyed(command, &[TIERING_LEVEL; 2])).unwrap();
        }
        assert_eq!(tiered::owner(rig.image()).is_some(), level == TIERING_LEVEL, "{commands:?}");
        let admitted = [TIERING_LEVEL - 1, TIERING_LEVEL]
            .map(|level| rig.call(Request::Register(of_level(2, level).into())).is_ok());
        assert_eq!(admitted, [admits_older, true], "{commands:?}");
    }
}
