//! Brokers decline leaderships, and report broken links and their memory for replicas.

use super::*;
use crate::io::peer::IsrChange;
use crate::metadata::name::{CONSUMER_OFFSETS, TRANSACTION_STATE};
use crate::metadata::record::LeaderRecovery;
use crate::quorum::request::Reassignments;

/// Pairs of a follower and the broker that it cannot reach.
type Cuts = &'static [(i32, i32)];

/// Lets time pass, with heartbeats of the `running` brokers.
fn report(rig: &mut Rig, ms: u64, running: &[i32], declining: &[i32], cuts: Cuts) {
    for _ in 0..ms / 500 {
        for id in running {
            let peers = cuts.iter().filter(|(from, _)| from == id).map(|(_, to)| BrokerId(*to));
            rig.beat(*id, |Heartbeat { fitness, .. }| {
                fitness.declined.extend(declining.contains(id).then_some(PARTITION));
                (fitness.unreachable, fitness.stalled) = (peers.clone().collect(), peers.collect());
            });
        }
        rig.wait(500);
    }
}

#[test]
fn a_declined_leadership_stays_away_until_the_cause_is_gone() {
    let rows: [(&[i32], &str, i32); 5] =
        [(&[1], "", 2), (&[1, 2], "", 3), (&[1, 2, 3], "", 1), (&[1], "2", 3), (&[1], "2,3", 2)];
    for (declining, drained, leader) in rows {
        let mut rig = Rig::cluster(settings());
        if !drained.is_empty() {
            rig.configure("drained.nodes", drained);
        }
        for ms in [500, 25_000] {
            report(&mut rig, ms, &[1, 2, 3], declining, &[]);
            assert_eq!(rig.partition(), (leader, vec![1, 2, 3], vec![]), "{declining:?} {drained}");
            rig.fail_over();
        }
        report(&mut rig, 25_000, &[1, 2, 3], declining, &[]);
        rig.run(11_000, &[1, 2, 3]);
        assert_eq!(rig.partition().0, 1, "{declining:?} {drained}");
    }
}

#[test]
fn broken_links_change_a_partition_at_most_once() {
    const ALL: Cuts = &[(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)];
    let rows: [(&str, u32, Cuts, i32, &[i32]); 9] = [
        ("blocked port", 2, &[(2, 1), (3, 1)], 2, &[2, 3]),
        ("blocked port", 1, &[(2, 1), (3, 1)], 2, &[2, 3]),
        ("blocked port", 3, &[(2, 1), (3, 1)], 2, &[1, 2, 3]),
        ("two blocked ports", 2, &[(2, 1), (3, 1), (1, 2), (3, 2)], 3, &[2, 3]),
        ("a follower's port", 2, &[(1, 2), (3, 2)], 1, &[1, 2, 3]),
        ("ring", 2, &[(2, 1), (3, 2), (1, 3)], 1, &[1, 3]),
        ("one link", 3, &[(2, 1), (1, 2)], 3, &[1, 2, 3]),
        ("no link", 2, ALL, 1, &[1, 2, 3]),
        ("no link", 1, ALL, 1, &[1]),
    ];
    for (name, min_insync_replicas, cuts, leader, isr) in rows {
        let mut rig = Rig::cluster(ControllerSettings {
            min_insync_replicas: Some(min_insync_replicas),
            ..settings()
        });
        rig.run(2_000, &[1, 2, 3]);
        let before = rig.end();
        for ms in [1_500, 25_000] {
            report(&mut rig, ms, &[1, 2, 3], &[], cuts);
            assert_eq!(rig.partition(), (leader, isr.to_vec(), vec![]), "{name}");
            assert!(rig.end() <= before.plus(1), "{name}");
        }
    }
}

#[test]
fn a_leader_whose_links_are_reported_one_by_one_yields_once() {
    const BOTH: Cuts = &[(2, 1), (3, 1), (1, 2), (1, 3)];
    let rows: [(&str, &[i32], Cuts, i32); 4] = [
        ("both links", &[1, 2, 3], BOTH, 3),
        ("the removed follower is down", &[1, 3], BOTH, 1),
        ("it reaches nobody", &[1, 2, 3], &[(2, 1), (3, 1), (1, 3), (2, 3)], 1),
        ("it reaches the leader again", &[1, 2, 3], &[(3, 1), (1, 3)], 1),
    ];
    for (name, running, cuts, leader) in rows {
        let mut rig = Rig::cluster(settings());
        report(&mut rig, 5_000, &[1, 2, 3], &[], &[(2, 1)]);
        report(&mut rig, 10_000, running, &[], &[(2, 1)]);
        assert_eq!(rig.partition(), (1, vec![1, 3], vec![]), "{name}");
        let before = rig.end();
        for ms in [1_500, 25_000] {
            report(&mut rig, ms, running, &[], cuts);
            assert_eq!(rig.partition(), (leader, vec![1, 3], vec![]), "{name}");
            assert!(rig.end() <= before.plus(1), "{name}");
        }
    }
}

/// Broker 1 removes its followers from the ISR, because they lag.
fn shrink(rig: &mut Rig) {
    ask_for_isr(rig, &[1]);
    assert_eq!(rig.partition(), (1, vec![1], vec![2, 3]));
}

fn ask_for_isr(rig: &mut Rig, isr: &[i32]) {
    let epochs = rig.image().partition(PARTITION).expect("the partition exists").epochs;
    let (id, epoch) = (BrokerId(1), rig.broker_epoch(1));
    let change = IsrChange {
        partition: PARTITION,
        leader_epoch: epochs.leader,
        partition_epoch: epochs.partition,
        isr: isr.iter().map(|id| (BrokerId(*id), rig.broker_epoch(*id))).collect(),
        recovery: LeaderRecovery::Recovered,
    };
    rig.call(Request::AlterPartition(id, epoch, vec![change])).expect("the epoch is current");
}

#[test]
fn a_leader_that_has_not_seen_a_raised_minimum_cannot_shrink_below_it() {
    for fails_over in [false, true] {
        let mut rig =
            Rig::cluster(ControllerSettings { min_insync_replicas: Some(1), ..settings() });
        let seen = rig.end().plus(-1);
        rig.configure("min.insync.replicas", "2");
        if fails_over {
            rig.fail_over();
        }
        rig.run(500, &[2, 3]);
        rig.beat(1, |heartbeat| heartbeat.metadata_offset = seen);
        ask_for_isr(&mut rig, &[1]);
        assert_eq!(rig.partition(), (1, vec![1, 2, 3], vec![]), "{fails_over}");
        rig.beat(1, |_| {});
        shrink(&mut rig);
    }
}

#[test]
fn a_leader_that_has_not_seen_a_raised_minimum_cannot_expand_to_the_old_one() {
    let mut rig = Rig::cluster(settings());
    shrink(&mut rig);
    rig.configure("min.insync.replicas", "3");
    ask_for_isr(&mut rig, &[1, 2]);
    assert_eq!(rig.partition(), (1, vec![1], vec![2, 3]));
    rig.beat(1, |_| {});
    ask_for_isr(&mut rig, &[1, 2]);
    assert_eq!(rig.partition(), (1, vec![1, 2], vec![3]));
}

fn restart(rig: &mut Rig, id: i32) {
    let previous_epoch = Some(rig.broker_epoch(id));
    rig.join(BrokerRegistration { previous_epoch, ..registration(id, 2) });
}

#[test]
fn a_leader_that_has_shrunk_its_isr_before_the_reports_yields_to_a_running_replica() {
    type Meanwhile = fn(&mut Rig);
    let rows: [(&str, Meanwhile, i32, [i32; 2]); 5] = [
        ("at once", |_| {}, 2, [1, 3]),
        ("under the next controller", Rig::fail_over, 2, [1, 3]),
        ("one restart", |rig| restart(rig, 2), 3, [1, 2]),
        ("two restarts", |rig| (2..=3).for_each(|id| restart(rig, id)), 1, [2, 3]),
        ("much later", |rig| rig.run(61_000, &[1, 2, 3]), 1, [2, 3]),
    ];
    for (name, meanwhile, leader, eligible) in rows {
        let mut rig = Rig::cluster(settings());
        shrink(&mut rig);
        meanwhile(&mut rig);
        let before = rig.end();
        for ms in [4_000, 25_000] {
            report(&mut rig, ms, &[1, 2, 3], &[], &[(2, 1), (3, 1), (1, 2), (1, 3)]);
            assert_eq!(rig.partition(), (leader, vec![leader], eligible.to_vec()), "{name}");
            assert!(rig.end() <= before.plus(1), "{name}");
        }
    }
}

#[test]
fn a_leader_alone_in_its_isr_stays_unless_the_others_can_take_writes_without_it() {
    let rows: [(&[i32], &[i32]); 2] = [(&[1, 2], &[]), (&[1, 2, 3], &[2, 3])];
    for (running, declining) in rows {
        let mut rig = Rig::cluster(settings());
        shrink(&mut rig);
        report(&mut rig, 10_000, running, declining, &[]);
        report(&mut rig, 10_000, running, declining, &[(2, 1), (3, 1)]);
        assert_eq!(rig.partition().0, 1, "{running:?} {declining:?}");
    }
}

#[test]
fn a_paused_leader_or_a_passing_report_changes_nothing() {
    for pause_ms in [0, 2_000] {
        let mut rig = Rig::cluster(settings());
        rig.run(2_000, &[1, 2, 3]);
        let before = rig.end();
        report(&mut rig, pause_ms, &[2, 3], &[], &[(2, 1), (3, 1)]);
        report(&mut rig, 500, &[1, 2, 3], &[], &[(2, 1), (3, 1)]);
        rig.run(5_000, &[1, 2, 3]);
        assert_eq!(rig.end(), before, "{pause_ms}");
    }
}

#[test]
fn a_link_on_probation_does_not_count_against_the_leader() {
    let mut rig = Rig::cluster(settings());
    for _ in 0..10 {
        rig.beat(2, |beat| beat.fitness.unreachable = [BrokerId(1)].into());
        report(&mut rig, 500, &[1, 3], &[], &[(3, 1)]);
    }
    assert_eq!(rig.partition(), (1, vec![1, 2], vec![]));
}

#[test]
fn an_isolated_follower_blocks_no_handover() {
    const ISOLATED: Cuts = &[(3, 1), (3, 2)];
    let rows: [(&[i32], &str); 2] = [(&[1], "3"), (&[], "1")];
    for (declining, drained) in rows {
        let mut rig = Rig::cluster(settings());
        report(&mut rig, 5_000, &[1, 2, 3], &[], ISOLATED);
        // The leadership leaves, and then returns to the preferred replica.
        for (declining, drained, leader) in [(declining, drained, 2), (&[][..], "4", 1)] {
            rig.configure("drained.nodes", drained);
            report(&mut rig, 25_000, &[1, 2, 3], declining, ISOLATED);
            assert_eq!(rig.partition(), (leader, vec![1, 2], vec![]), "{declining:?} {drained}");
        }
    }
}

#[test]
fn a_declining_leader_yields_only_to_a_replica_that_can_stay() {
    let rows: [(Cuts, i32, [i32; 2]); 2] =
        [(&[(2, 3), (3, 2)], 2, [1, 2]), (&[(2, 1), (3, 2), (1, 3)], 1, [1, 3])];
    for (cuts, leader, isr) in rows {
        let mut rig = Rig::cluster(settings());
        report(&mut rig, 5_000, &[1, 2, 3], &[], cuts);
        report(&mut rig, 5_000, &[1, 2, 3], &[1], cuts);
        let settled = rig.end();
        report(&mut rig, 25_000, &[1, 2, 3], &[1], cuts);
        assert_eq!((rig.partition(), rig.end()), ((leader, isr.to_vec(), vec![]), settled));
    }
}

#[test]
fn only_internal_topics_get_replicas_on_a_broker_without_memory() {
    let full = Err(ControllerError::PolicyViolation);
    for (name, expected) in [("t", full), (CONSUMER_OFFSETS, Ok(())), (TRANSACTION_STATE, Ok(()))] {
        let mut rig = Rig::active(settings());
        (1..=2).for_each(|id| rig.join(registration(id, 1)));
        rig.beat(2, |beat| beat.fitness.replica_memory = Some(0));
        let create_on = |broker| {
            let mut command = create_topic(1, &[&[broker]]);
            if let Command::CreateTopics(creation) = &mut command {
                creation.topics[0].name = name.into();
            }
            command
        };
        rig.admin(create_on(1));
        let targets = vec![(PARTITION, Some(vec![BrokerId(1), BrokerId(2)]))];
        let request =
            Request::Reassign(Reassignments { targets, may_change_factor: true, rate: None });
        let Ok(Response::Reassign(mut results)) = rig.call(request) else { panic!("{name}") };
        assert_eq!(results.remove(0).map_err(|refused| refused.error), expected, "{name}");
        let adding = rig.image().partition(PARTITION).expect("the partition exists").adding;
        assert_eq!(adding.contains(&BrokerId(2)), expected.is_ok(), "{name}");

        let mut rig = Rig::active(settings());
        rig.join(registration(2, 1));
        rig.beat(2, |beat| beat.fitness.replica_memory = Some(0));
        rig.call(Request::Admin(create_on(2))).expect("a result for each topic");
        assert_eq!(rig.image().topic(name).is_some(), expected.is_ok(), "{name}");
    }
}
