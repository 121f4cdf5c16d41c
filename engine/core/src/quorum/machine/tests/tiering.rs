//! Tiered storage and brokers of earlier releases.

use super::*;
use crate::io::cluster::TIERING_LEVEL;
use crate::metadata::tiering::{RestoredTopic, TieringCommand};
use crate::tiered;

fn of_level(id: i32, level: i16) -> BrokerRegistration {
    let mut request = registration(id, 1);
    *request.features.last_mut().unwrap() = (CORELOG_VERSION.into(), 0..=level);
    request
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
            rig.call(Request::Admin(Command::Tiering(command.clone()))).unwrap();
        }
        assert_eq!(tiered::owner(rig.image()).is_some(), level == TIERING_LEVEL, "{commands:?}");
        let admitted = [TIERING_LEVEL - 1, TIERING_LEVEL]
            .map(|level| rig.call(Request::Register(of_level(2, level).into())).is_ok());
        assert_eq!(admitted, [admits_older, true], "{commands:?}");
    }
}
