//! Broker 1, which leads the partition and the quorum, is slow.

use super::*;
use crate::autopilot::slow::Effort;
use crate::quorum::notice::ControllerNotice;

fn report(rig: &mut Rig, ms: u64, is_slow: bool) {
    for _ in 0..ms / 500 {
        for id in 1..=3 {
            let delay = |peer| (BrokerId(peer), if peer == 1 && is_slow { 600_000 } else { 100 });
            rig.beat(id, |Heartbeat { timings, .. }| {
                timings.delays = (1..=3).filter(|peer| *peer != id).map(delay).collect();
                timings.effort = Some(Effort::default());
            });
        }
        rig.wait(500);
    }
}

fn problems(rig: &mut Rig) -> Vec<String> {
    let Ok(Response::DescribeQuorum(quorum)) = rig.call(Request::DescribeQuorum) else {
        panic!("the controller is active")
    };
    let all = quorum.findings.kinds().flat_map(|(examples, _)| examples);
    all.filter(|one| one.kind == "broker_slow").map(|one| one.problem.clone()).collect()
}

fn logged(rig: &mut Rig) -> Vec<String> {
    rig.take(|effect| match effect {
        Effect::Notice(ControllerNotice::Slowness(_, text)) => Some(text.clone()),
        _ => None,
    })
}

fn cluster(mode: &str) -> Rig {
    let mut rig = Rig::cluster(settings());
    if mode != "on" {
        rig.configure("autopilot", mode);
    }
    report(&mut rig, 1_000, false);
    report(&mut rig, 8_000, true);
    rig
}

#[test]
fn it_gives_up_its_leaderships_until_it_has_recovered() {
    let mut rig = cluster("on");
    assert_eq!((rig.image().sidelined(), rig.partition().0), (Some(BrokerId(1)), 2));
    let asked = rig.take(|effect| match effect {
        Effect::TransferLeadership(successors) => Some(successors.len()),
        _ => None,
    });
    assert_eq!(asked.first(), Some(&2));
    rig.admin(create_topic(2, &[&[1, 3]]));
    let new = rig.image().partition(TopicPartition { topic: TopicId([2; 16]), ..PARTITION });
    assert_eq!(new.map(|state| state.leader), Some(BrokerId(3)));
    rig.fail_over();
    assert!(problems(&mut rig)[0].starts_with("broker 1 is sidelined because it is slow: its"));
    report(&mut rig, 40_000, true);
    report(&mut rig, 25_000, false);
    assert_eq!((rig.status().slow_brokers, rig.partition().0), (1, 2));
    report(&mut rig, 25_000, false);
    assert_eq!((problems(&mut rig).len(), rig.partition().0), (0, 1));
    assert_eq!(logged(&mut rig).len(), 2);
}

#[test]
fn it_leads_in_place_of_a_drained_node_only() {
    let mut rig = cluster("on");
    for (drained, leader) in [("2", 3), ("2,3", 1), ("3", 2)] {
        rig.configure("drained.nodes", drained);
        report(&mut rig, 12_000, true);
        assert_eq!(rig.partition().0, leader, "{drained}");
    }
}

#[test]
fn without_the_mode_on_it_is_at_most_named() {
    for (mode, named) in [("advise", 1), ("off", 0)] {
        let mut rig = cluster(mode);
        let end = rig.end();
        report(&mut rig, 20_000, true);
        assert_eq!((problems(&mut rig).len(), logged(&mut rig).len()), (named, named), "{mode}");
        assert_eq!((rig.end(), rig.partition().0), (end, 1), "{mode}");
    }
}
