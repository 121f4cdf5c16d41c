//! The configs that the controller reads itself.

use super::{Cluster, Pairs, State, broker_config, ids, pairs, shown};
use crate::metadata::command::*;
use crate::metadata::record::BrokerId;
use crate::metadata::refusal::AlterRefusal;
use crate::metadata::{Image, Record};
use crate::mirror::{ADOPTED, NAME};
use crate::quorum::partitions::ELR_VERSION;
use crate::settings::controller::DRAINED_NODES;
use crate::settings::controller::MIN_ISR;

const ALL: Configured = Configured::Broker(None);
const ONE: Configured = Configured::Broker(Some(BrokerId(1)));

/// Topics `a` and `b` have an ELR, and `min.insync.replicas` is 2 for all brokers.
fn cluster(has_elr: bool) -> Cluster {
    let mut cluster = Cluster::without_racks(&[State::Active; 2]);
    let feature = Record::FeatureLevel { name: ELR_VERSION.to_owned(), level: has_elr.into() };
    cluster.replay([broker_config("", MIN_ISR, "2"), broker_config("1", "store", "x"), feature]);
    for name in ["a", "b"] {
        cluster.add_topic(name, |state| state.eligible_leaders = Some(ids(&[1])));
    }
    cluster
}

fn replace(image: &Image, of: Configured, to: Pairs<'_>) -> Command {
    let from = match &of {
        Configured::Broker(id) => image.broker_configs(*id),
        _ => pairs(&[]),
    };
    let alterations = vec![Alteration { of, from, to: pairs(to) }];
    Command::AlterConfigs(AlterConfigs { alterations, mode: Mode::Apply, max_groups: 1 })
}

#[test]
fn lowering_the_minimum_isr_clears_the_elrs_that_it_affects() {
    let topic = || Configured::Topic("a".into());
    // The feature, the change, the records, and whether `a` and `b` keep their ELRs.
    type Row<'a> = (bool, Configured, Pairs<'a>, &'a [&'a str], [bool; 2]);
    let table: [Row<'_>; 10] = [
        (
            true,
            topic(),
            &[(MIN_ISR, "1")],
            &["a/min.insync.replicas=1", "clear_elr"],
            [false, true],
        ),
        (true, topic(), &[("retention.ms", "1")], &["a/retention.ms=1"], [true; 2]),
        (true, ALL, &[(MIN_ISR, "1")], &["/min.insync.replicas=1", "clear_elr"], [false; 2]),
        (true, ALL, &[(MIN_ISR, "2")], &[], [true; 2]),
        (true, ONE, &[("store", "x")], &["1/store=x"], [true; 2]),
        (true, topic(), &[(MIN_ISR, "2")], &["a/min.insync.replicas=2"], [true; 2]),
        (true, ALL, &[(MIN_ISR, "3")], &["/min.insync.replicas=3"], [true; 2]),
        (
            false,
            topic(),
            &[(MIN_ISR, "1")],
            &["a/min.insync.replicas=1", "clear_elr"],
            [false, true],
        ),
        (false, ALL, &[], &["/min.insync.replicas=null", "clear_elr"], [false; 2]),
        (
            false,
            ONE,
            &[(MIN_ISR, "1")],
            &["1/store=null", "1/min.insync.replicas=1", "clear_elr"],
            [false; 2],
        ),
    ];
    for (has_elr, of, to, expected, keeps) in table {
        let mut cluster = cluster(has_elr);
        let command = replace(&cluster.image, of, to);
        let (outcome, records) = cluster.run(&command);
        assert_eq!(outcome, Ok(Outcome::Altered(vec![Ok(Altered::Done)])), "{command:?}");
        assert_eq!(shown(&records), expected, "{command:?}");
        let has = ["a", "b"].map(|name| !cluster.partition(name, 0).eligible_leaders.is_empty());
        assert_eq!(has, keeps, "{command:?}");
    }
}

#[test]
fn the_minimum_isr_does_not_fall_while_an_offline_partition_depends_on_its_elr() {
    let topic = |name: &str| Configured::Topic(name.into());
    // The offline partition's replicas, ELR and last leader; the change; and whether it is refused.
    type Row<'a> = ([&'a [i32]; 3], Configured, Pairs<'a>, bool);
    let table: [Row<'_>; 9] = [
        ([&[0, 1], &[0, 1], &[0]], topic("off"), &[(MIN_ISR, "1")], true),
        ([&[0, 1], &[0, 1], &[0]], ALL, &[(MIN_ISR, "1")], true),
        ([&[0, 1], &[0, 1], &[0]], ALL, &[], true),
        ([&[0, 1], &[], &[0]], ALL, &[(MIN_ISR, "1")], true),
        ([&[0, 1], &[0, 1], &[0]], ALL, &[(MIN_ISR, "3")], false),
        ([&[0, 1], &[0, 1], &[0]], topic("a"), &[(MIN_ISR, "1")], false),
        ([&[0, 1], &[], &[]], ALL, &[(MIN_ISR, "1")], false),
        ([&[0], &[0], &[0]], ALL, &[(MIN_ISR, "1")], false),
        ([&[0], &[0], &[0]], ALL, &[], false),
    ];
    for ([replicas, elr, last], of, to, is_refused) in table {
        let mut cluster = cluster(true);
        cluster.settings.min_insync_replicas = None;
        cluster.add_topic("off", |state| {
            (state.replicas, state.isr, state.leader) = (ids(replicas), Vec::new(), BrokerId::NONE);
            (state.eligible_leaders, state.last_eligible_leaders) =
                (Some(ids(elr)), Some(ids(last)));
        });
        let command = replace(&cluster.image, of, to);
        let (outcome, records) = cluster.run(&command);
        let refusal = AlterRefusal::Offline("off".into(), 0);
        let expected = if is_refused { Err(refusal) } else { Ok(Altered::Done) };
        assert_eq!(outcome, Ok(Outcome::Altered(vec![expected])), "{replicas:?} {command:?}");
        assert_eq!(records.is_empty(), is_refused, "{replicas:?} {command:?}");
    }
}

#[test]
fn an_offline_topic_with_its_own_minimum_keeps_its_elr_when_the_clusters_falls() {
    let mut cluster = cluster(true);
    cluster.add_topic("off", |state| {
        (state.isr, state.leader) = (Vec::new(), BrokerId::NONE);
        state.eligible_leaders = Some(ids(&[0, 1]));
    });
    for (of, minimum) in [(Configured::Topic("off".into()), "2"), (ALL, "1")] {
        let command = replace(&cluster.image, of, &[(MIN_ISR, minimum)]);
        assert_eq!(cluster.run(&command).0, Ok(Outcome::Altered(vec![Ok(Altered::Done)])));
    }
    let has = ["a", "b", "off"].map(|name| !cluster.partition(name, 0).eligible_leaders.is_empty());
    assert_eq!(has, [false, false, true]);
}

#[test]
fn only_the_broker_configs_that_the_controller_reads_are_checked() {
    let with = |name, value| vec![(MIN_ISR, "2"), (name, value)];
    // The change, and the config that is refused.
    for (of, to, expected) in [
        (ALL, vec![], Some(MIN_ISR)),
        (ALL, vec![(MIN_ISR, "0")], Some(MIN_ISR)),
        (ALL, vec![(MIN_ISR, "two")], Some(MIN_ISR)),
        (ONE, vec![(MIN_ISR, "2")], Some(MIN_ISR)),
        (ALL, with("no.such.config", "?"), None),
        (ALL, with(DRAINED_NODES, ""), None),
        (ALL, with(DRAINED_NODES, "0, 7"), None),
        (ALL, with(DRAINED_NODES, "1,"), Some(DRAINED_NODES)),
        (ALL, with(DRAINED_NODES, "-1"), Some(DRAINED_NODES)),
        (ALL, with(DRAINED_NODES, "host"), Some(DRAINED_NODES)),
        (ONE, vec![(DRAINED_NODES, "1")], Some(DRAINED_NODES)),
        (ALL, with("autopilot", "off"), None),
        (ALL, with("autopilot", "true"), Some("autopilot")),
        (ONE, vec![("autopilot", "on")], Some("autopilot")),
        (ALL, with("autopilot.interval.ms", "10"), None),
        (ALL, with("autopilot.interval.ms", "9"), Some("autopilot.interval.ms")),
        (ALL, with("autopilot.replace.after.ms", "15m"), Some("autopilot.replace.after.ms")),
        (ALL, with("autopilot.copy.rate", "0"), Some("autopilot.copy.rate")),
        (ALL, with("changes.retention.ms", "1000"), None),
        (ALL, with("changes.retention.bytes", "1000"), Some("changes.retention.bytes")),
    ] {
        let mut cluster = cluster(true);
        let command = replace(&cluster.image, of, &to);
        let (outcome, records) = cluster.run(&command);
        let Ok(Outcome::Altered(results)) = outcome else { panic!("{outcome:?}") };
        let refused = match results[..] {
            [Ok(Altered::Done)] => None,
            [Err(AlterRefusal::ClusterRule(config, _))] => Some(config),
            _ => panic!("{results:?}"),
        };
        assert_eq!((refused, records.is_empty()), (expected, expected.is_some()), "{command:?}");
    }
}

#[test]
fn only_a_new_adoption_of_a_mirrored_topic_starts_a_leader_epoch() {
    let mut cluster = Cluster::without_racks(&[State::Active; 2]);
    cluster.add_topic("a", |_| {});
    let table: [(Pairs<'_>, i32); 5] = [
        (&[(NAME, "m"), (ADOPTED, "1")], 0),
        (&[(NAME, "m"), (ADOPTED, "1"), ("retention.ms", "1")], 0),
        (&[(NAME, "m"), (ADOPTED, "2")], 1),
        (&[(NAME, "m"), (ADOPTED, "3")], 2),
        (&[(ADOPTED, "4")], 2),
    ];
    for (to, epoch) in table {
        let from = cluster.image.topic("a").unwrap().configs.clone();
        let of = Configured::Topic("a".into());
        let alterations = vec![Alteration { of, from, to: pairs(to) }];
        let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 1 };
        let (outcome, _) = cluster.run(&Command::AlterConfigs(command));
        assert_eq!(outcome, Ok(Outcome::Altered(vec![Ok(Altered::Done)])), "{to:?}");
        let state = cluster.partition("a", 0);
        assert_eq!((state.leader, state.epochs.leader.0), (BrokerId(0), epoch), "{to:?}");
    }
}
