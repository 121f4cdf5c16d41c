//! The level of `corelog.version`, and nodes of earlier releases.

use super::*;
use crate::metadata::Outcome;
use crate::metadata::command::FeatureUpdate;
use crate::metadata::image::Features;
use crate::metadata::tiering::TieringCommand;
use crate::settings::cluster::{
    COPIES_LEVEL, CORELOG_HISTORY, HISTORY_LEVEL, SCHEDULE_LEVEL, UNFINALIZED_LEVEL,
    finalized_level,
};
use crate::{mirror, schedule, tiered};

/// The highest levels of 0.2.0, of 0.3.0 and of a node that has no history.
const OLDEST: i16 = 2;
const OLD: i16 = UNFINALIZED_LEVEL;
const NEW: i16 = COPIES_LEVEL;

fn of_level(id: i32, level: i16) -> BrokerRegistration {
    let mut request = registration(id, 1);
    *request.features.last_mut().unwrap() = (CORELOG_VERSION.into(), 0..=level);
    request
}

/// Whether a command is accepted when the voters from 2 on report these levels.
fn accepts(rig: &mut Rig, command: Command, levels: &[i16]) -> bool {
    let reports = (2..).zip(levels).map(|(id, level)| {
        let features: Features = [(Arc::from(CORELOG_VERSION), 0..=*level)].into_iter().collect();
        (BrokerId(id), features)
    });
    match rig.call(Request::AdminWithFeatures(command, reports.collect())).unwrap() {
        Response::Admin(Ok(Outcome::Features(result))) => result.is_ok(),
        Response::Admin(result) => result.is_ok(),
        other => panic!("{other:?}"),
    }
}

fn admitted(rig: &mut Rig) -> [bool; 3] {
    [OLDEST, OLD, NEW].map(|level| rig.register(of_level(level.into(), level)).is_ok())
}

fn topic_with(number: u8, name: &str, value: &str) -> Command {
    let Command::CreateTopics(mut create) = create_topic(number, &[&[1]]) else { unreachable!() };
    create.topics[0].configs.insert(name.into(), Some(value.into()));
    Command::CreateTopics(create)
}

fn set_level(level: i16, is_downgrade: bool) -> Command {
    let update = FeatureUpdate { name: CORELOG_VERSION.into(), level, is_downgrade };
    Command::UpdateFeatures(vec![update], Mode::Apply)
}

/// Each command, and whether its result prevents a downgrade.
fn first_uses() -> [(Command, bool); 5] {
    let owner = TieringCommand::SetConfigs(vec![(tiered::OWNER.into(), Some("a".into()))]);
    let restore = TieringCommand::BeginRestore { owner: "a".into(), marker: "1".into() };
    let image = Rig::active(settings()).image().clone();
    [
        (Command::Tiering(owner), false),
        (Command::Tiering(restore), true),
        (set_broker_config(&image, None, "mirror.dr.bootstrap.servers", "a:1"), false),
        (topic_with(1, mirror::NAME, "dr"), true),
        (topic_with(1, tiered::ENABLE, "true"), true),
    ]
}

#[test]
fn a_first_use_raises_the_level_only_if_every_node_is_known_to_support_it() {
    for (command, _) in first_uses() {
        for (broker, voters, is_raised) in [
            (NEW, &[NEW, NEW][..], true),
            (OLD, &[NEW, NEW], false),
            (NEW, &[NEW, OLD], false),
            // Voter 3 is silent, and has never registered.
            (NEW, &[NEW], false),
            // Node 4 waits to become a voter.
            (NEW, &[NEW, NEW, OLD], false),
        ] {
            let mut rig = Rig::active(settings());
            rig.join(of_level(1, broker));
            let (row, before) = (format!("{command:?} {broker} {voters:?}"), rig.end());
            assert_eq!(accepts(&mut rig, command.clone(), voters), is_raised, "{row}");
            assert_eq!(rig.end() > before, is_raised, "{row}");
            assert_eq!(admitted(&mut rig), [!is_raised, !is_raised, true], "{row}");
        }
    }
}

#[test]
fn a_silent_voter_is_judged_by_its_registration() {
    let mut rig = Rig::active(settings());
    [1, 3].into_iter().for_each(|id| rig.join(of_level(id, NEW)));
    assert!(accepts(&mut rig, topic_with(1, tiered::ENABLE, "false"), &[]));
    assert_eq!(finalized_level(rig.image()), 0);
    assert!(accepts(&mut rig, topic_with(2, tiered::ENABLE, "true"), &[NEW]));
    assert_eq!(finalized_level(rig.image()), NEW);
}

#[test]
fn a_downgrade_admits_older_brokers_unless_they_would_do_harm() {
    for (command, is_in_use) in first_uses() {
        let mut rig = Rig::active(settings());
        rig.join(of_level(1, NEW));
        assert!(accepts(&mut rig, command.clone(), &[NEW; 2]));
        assert!(!accepts(&mut rig, set_level(OLD, true), &[NEW; 2]));
        assert_eq!(accepts(&mut rig, set_level(0, true), &[]), !is_in_use, "{command:?}");
        assert_eq!(admitted(&mut rig), [!is_in_use, !is_in_use, true], "{command:?}");
    }
}

#[test]
fn a_mirror_without_a_level_goes_on_beside_brokers_that_have_mirrors() {
    for (broker, goes_on) in [(OLD, true), (OLDEST, false)] {
        let mut rig = Rig::active(settings());
        rig.join(of_level(1, NEW));
        let mirror = set_broker_config(rig.image(), None, "mirror.dr.bootstrap.servers", "a:1");
        assert!(accepts(&mut rig, mirror, &[NEW; 2]) && accepts(&mut rig, set_level(0, true), &[]));
        rig.join(of_level(7, broker));
        assert_eq!(accepts(&mut rig, topic_with(1, mirror::NAME, "dr"), &[]), goes_on);
        assert_eq!(finalized_level(rig.image()), 0);
        assert_eq!(admitted(&mut rig), [!goes_on, true, true]);
    }
}

fn ask_for_history() -> Command {
    Command::Tiering(TieringCommand::SetConfigs(vec![(tiered::RAISE_LEVEL.into(), None)]))
}

#[test]
fn a_cluster_with_a_store_gets_the_history_once_every_node_supports_it() {
    const BEST: i16 = HISTORY_LEVEL;
    let [(take_store, _), ..] = first_uses();
    for (command, broker, voters, expected) in [
        (take_store.clone(), BEST, &[BEST, BEST][..], BEST),
        (take_store, BEST, &[BEST, NEW], NEW),
        (ask_for_history(), BEST, &[BEST, BEST], BEST),
        (ask_for_history(), OLD, &[BEST, BEST], 0),
        (ask_for_history(), BEST, &[BEST, OLD], 0),
        (ask_for_history(), BEST, &[BEST], 0),
    ] {
        let mut rig = Rig::active(settings());
        rig.join(of_level(1, broker));
        assert_eq!(accepts(&mut rig, command, voters), expected > 0, "{broker} {voters:?}");
        assert_eq!(finalized_level(rig.image()), expected, "{broker} {voters:?}");
    }
}

#[test]
fn a_downgrade_deletes_a_history_only_with_the_order_to_purge_it() {
    // Whether the store has backups, the level of the order, and the cluster's level afterwards.
    for (has_backups, order, expected) in [
        (false, None, 0),
        (true, None, HISTORY_LEVEL),
        (true, Some(1), HISTORY_LEVEL),
        (true, Some(0), 0),
    ] {
        let (mut rig, voters) = (Rig::active(settings()), [HISTORY_LEVEL; 2]);
        rig.join(of_level(1, HISTORY_LEVEL));
        let names = [tiered::OWNER].into_iter().chain(has_backups.then_some(tiered::BACKED_UP));
        let configs = names.map(|name| (name.into(), Some("a".into()))).collect();
        assert!(accepts(&mut rig, Command::Tiering(TieringCommand::SetConfigs(configs)), &voters));
        let levels = order.map(|level| (CORELOG_HISTORY, level)).into_iter();
        let updates = levels.chain([(CORELOG_VERSION, 0)]).map(|(name, level)| FeatureUpdate {
            name: name.into(),
            level,
            is_downgrade: true,
        });
        let command = Command::UpdateFeatures(updates.collect(), Mode::Apply);
        assert_eq!(accepts(&mut rig, command, &voters), expected == 0, "{has_backups} {order:?}");
        assert_eq!(finalized_level(rig.image()), expected, "{has_backups} {order:?}");
        assert!(!rig.image().knows_feature(CORELOG_HISTORY));
    }
}

#[test]
fn a_lowered_level_is_not_raised_unasked() {
    let (mut rig, voters) = (Rig::active(settings()), [HISTORY_LEVEL; 2]);
    rig.join(of_level(1, HISTORY_LEVEL));
    assert!(accepts(&mut rig, ask_for_history(), &voters));
    assert!(!accepts(&mut rig, set_level(NEW, true), &voters));
    assert!(accepts(&mut rig, set_level(0, true), &voters));
    assert!(accepts(&mut rig, ask_for_history(), &voters));
    assert_eq!(finalized_level(rig.image()), 0);
    assert!(accepts(&mut rig, set_level(HISTORY_LEVEL, false), &voters));
    assert_eq!(finalized_level(rig.image()), HISTORY_LEVEL);
}

#[test]
fn a_holding_topic_raises_the_level_and_keeps_it_up() {
    const BEST: i16 = SCHEDULE_LEVEL;
    let mut rig = Rig::active(settings());
    rig.join(of_level(1, BEST));
    let holding = || topic_with(1, schedule::TARGET, "jobs");
    assert!(!accepts(&mut rig, holding(), &[BEST, HISTORY_LEVEL]));
    assert!(accepts(&mut rig, holding(), &[BEST; 2]));
    assert_eq!(finalized_level(rig.image()), BEST);
    assert!(rig.register(of_level(6, HISTORY_LEVEL)).is_err());
    for level in [0, HISTORY_LEVEL] {
        assert!(!accepts(&mut rig, set_level(level, true), &[BEST; 2]), "{level}");
    }
    let held = rig.image().topic("t1").unwrap().configs.clone();
    let change = |from, to| {
        let alterations = vec![Alteration { of: Configured::Topic("t1".into()), from, to }];
        Command::AlterConfigs(AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 })
    };
    assert!(accepts(&mut rig, change(held.clone(), Arc::default()), &[]));
    assert!(accepts(&mut rig, set_level(0, true), &[BEST; 2]));
    assert!(accepts(&mut rig, change(Arc::default(), held), &[BEST; 2]));
    assert_eq!(finalized_level(rig.image()), BEST);
}
