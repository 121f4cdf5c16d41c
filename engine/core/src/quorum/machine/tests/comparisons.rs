//! Elections by the reported logs, and the registration of a cloned disk.

use super::*;
use crate::io::log_end::LogEnd;
use crate::settings::cluster::LOG_ENDS_LEVEL;

const TIMEOUT_MS: u64 = 5_000;

fn reporting(id: i32, incarnation: u8) -> BrokerRegistration {
    let mut request = registration(id, incarnation);
    *request.features.last_mut().unwrap() = (CORELOG_VERSION.into(), 0..=LOG_ENDS_LEVEL);
    request
}

fn cluster(min_insync_replicas: u32, partitions: &[&[i32]]) -> Rig {
    let comparison_timeout_ms = TIMEOUT_MS;
    let mut rig = Rig::active(ControllerSettings {
        min_insync_replicas: Some(min_insync_replicas),
        comparison_timeout_ms,
        ..settings()
    });
    (1..=3).for_each(|id| rig.join(reporting(id, 1)));
    rig.admin(create_topic(1, partitions));
    rig
}

/// Brokers 3, 2 and 1 have left in this order, so the first `min_isr` are eligible.
fn offline(min_isr: u32, partitions: &[&[i32]]) -> Rig {
    let mut rig = cluster(min_isr, partitions);
    for id in [3, 2, 1] {
        rig.beat(id, |beat| beat.wants_fence = true);
    }
    rig.wait(3_000);
    rig
}

fn report(rig: &mut Rig, id: i32, log: &str) {
    let all = rig.image().topics().flat_map(|topic| topic.partitions_from(0));
    let logs = Vec::from_iter(all.map(|partition| {
        let leader_epoch = rig.image().partition(partition).unwrap().epochs.leader;
        LogEnd { partition, leader_epoch, ..LogEnd::parse(log) }
    }));
    rig.beat(id, |beat| beat.log_ends = logs);
    rig.wait(10);
}

/// A broker returns: `2=11|1` with that log, `2?11` uncleanly, `2=old` as an earlier release,
/// `2?wiped` with another disk.
fn restart(rig: &mut Rig, word: &str) -> i32 {
    let (id, log) = (word[..1].parse().unwrap(), &word[2..]);
    let mut request = if log == "old" { registration(id, 2) } else { reporting(id, 2) };
    request.previous_epoch = word.contains('=').then(|| rig.broker_epoch(id));
    if log == "wiped" {
        request.directories = vec![directory(9)];
    }
    rig.join(request);
    match log {
        "old" | "wiped" => rig.wait(10),
        _ => report(rig, id, log),
    }
    id
}

pub(super) fn findings(rig: &mut Rig) -> Vec<&'static str> {
    let Ok(Response::DescribeQuorum(all)) = rig.call(Request::DescribeQuorum) else { panic!() };
    all.findings.kinds().map(|(examples, _)| examples[0].kind).collect()
}

#[test]
fn the_most_complete_log_leads() {
    // Replicas, the minimum ISR and the returns; then the leader at once and after the timeout,
    // and the unconfirmed and the unclean elections.
    for (name, replicas, min_isr, returns, leaders, counts) in [
        ("rolled back, and first", 3, 2, "1=1 2=111", [2, 2], [0, 0]),
        ("rolled back, and last", 3, 2, "2=111 1=1", [2, 2], [0, 0]),
        ("equal logs", 3, 2, "2=11 1=11", [1, 1], [0, 0]),
        ("any two of three", 3, 3, "1=111 3=12", [3, 3], [0, 0]),
        ("alone", 3, 2, "2=1", [-1, 2], [1, 0]),
        ("alone, but stayed up", 3, 2, "2=1+", [2, 2], [0, 0]),
        ("a lagging replica confirms nothing", 3, 2, "1=11 3=1", [-1, 1], [1, 0]),
        ("nor does it lead", 3, 2, "3=111+", [-1, -1], [0, 0]),
        ("nor does an unclean one", 3, 2, "1?111 3=11", [-1, -1], [0, 0]),
        ("unclean, but the longest", 3, 2, "1=1 2?111 3=11", [2, 2], [0, 0]),
        ("all unclean", 3, 2, "1?1 2?111 3?11", [2, 2], [0, 1]),
        ("all unclean and equal", 3, 2, "2?1 3?1 1?1", [1, 1], [0, 1]),
        ("the only eligible one is stale", 3, 1, "1=1 2=111 3=12", [3, 3], [0, 0]),
        ("a deposed leader's records", 3, 1, "1=11 2=122 3=1", [1, 1], [0, 0]),
        ("two replicas", 2, 1, "1=1 2=11", [2, 2], [0, 0]),
        ("the other is wiped", 2, 2, "1=1 2?wiped", [1, 1], [0, 0]),
        ("one replica", 1, 1, "1=1", [1, 1], [0, 0]),
        ("an eligible one cannot report", 3, 2, "1=1 2=old", [2, 2], [0, 0]),
        ("another cannot report", 2, 1, "1=1 2=old", [1, 1], [1, 0]),
    ] {
        let mut rig = offline(min_isr, &[&[1, 2, 3][..replicas]]);
        let running = Vec::from_iter(returns.split(' ').map(|word| restart(&mut rig, word)));
        assert_eq!(rig.partition().0, leaders[0], "{name}");
        rig.run(TIMEOUT_MS - 500, &running);
        assert_eq!(findings(&mut rig) == ["election_waiting"], leaders[0] != leaders[1], "{name}");
        rig.run(1_000, &running);
        assert_eq!(rig.partition().0, leaders[1], "{name}");
        let counters = rig.status().counters;
        assert_eq!([counters.unconfirmed_elections, counters.unclean_elections], counts, "{name}");
        assert_eq!(findings(&mut rig), vec!["election_unconfirmed"; counts[0] as usize], "{name}");
    }
}

#[test]
fn a_stale_follower_does_not_lead_when_its_leader_dies() {
    let mut rig = cluster(2, &[&[1, 2, 3]]);
    rig.beat(1, |beat| beat.wants_fence = true);
    assert_eq!(rig.partition().0, 2, "a member of the ISR needs no report");
    restart(&mut rig, "3=1");
    rig.beat(2, |beat| beat.wants_fence = true);
    report(&mut rig, 3, "1");
    assert_eq!(rig.partition(), (-1, vec![], vec![2, 3]));
    restart(&mut rig, "2=11|1");
    assert_eq!(rig.partition(), (2, vec![2], vec![]));
}

#[test]
fn a_report_ends_with_its_controller_or_its_registration() {
    let register_again: Action = |rig| {
        let previous_epoch = Some(rig.broker_epoch(1));
        rig.join(BrokerRegistration { previous_epoch, ..reporting(1, 3) });
    };
    for (end, is_new_controller) in [(Rig::fail_over as Action, true), (register_again, false)] {
        let mut rig = offline(2, &[&[1, 2, 3][..]; 9]);
        restart(&mut rig, "1=111");
        let activation = rig.beat(1, |_| {}).activation;
        end(&mut rig);
        assert_eq!(rig.beat(1, |_| {}).activation != activation, is_new_controller);
        restart(&mut rig, "2=11");
        assert_eq!(rig.partition().0, -1);
        report(&mut rig, 1, "1");
        let mut all = rig.image().topics().flat_map(|topic| topic.partitions_from(0));
        assert!(all.all(|id| rig.image().partition(id).unwrap().leader == BrokerId(2)));
    }
}

#[test]
fn the_timeout_waits_for_a_broker_that_is_reporting_other_partitions() {
    let mut rig = offline(2, &[&[1, 2, 3]]);
    restart(&mut rig, "1=1");
    for _ in 0..2 * TIMEOUT_MS / 500 {
        rig.beat(2, |beat| beat.log_ends = vec![LogEnd::parse("1")]);
        rig.run(500, &[1]);
    }
    assert_eq!(rig.partition().0, -1);
    rig.run(4_000, &[1, 2]);
    assert_eq!(rig.partition().0, 1);
}

#[test]
fn a_clone_is_refused_while_the_original_has_a_session() {
    for has_failed_over in [false, true] {
        let mut rig = cluster(2, &[&[1, 2, 3]]);
        let (previous_epoch, has_previous_ended) = (Some(rig.broker_epoch(1)), false);
        let clone = BrokerRegistration { previous_epoch, has_previous_ended, ..reporting(1, 2) };
        if has_failed_over {
            rig.fail_over();
        }
        for running in [&[1, 2, 3][..], &[2, 3]] {
            let duplicate = ControllerError::Peer(PeerError::DuplicateBrokerRegistration);
            assert_eq!(rig.register(clone.clone()), Err(duplicate));
            assert_eq!(rig.partition(), (1, vec![1, 2, 3], vec![]));
            rig.run(4_000, running);
        }
        assert!(rig.register(clone).is_ok(), "a disk may move to another host");
    }
}
