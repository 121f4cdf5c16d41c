//! All machines lose power and return with every record: every order in which three brokers expire,
//! register and are unfenced.

use std::collections::BTreeSet;

use super::*;
use crate::quorum::partitions::{Departure, elect_for_leaderless, remove_broker};

/// The progress of a broker, as the controller sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// It is dead, and its session has not expired.
    Dead,
    Expired,
    Registered,
    Unfenced,
}

/// The partitions without their leader epochs.
fn states(cluster: &Cluster) -> Vec<String> {
    let states = (0..cluster.image.partition_count() as u32).map(|index| cluster.show(index));
    states.map(|state| state.split(" epoch").next().unwrap().to_owned()).collect()
}

fn step(cluster: &Cluster, broker: BrokerId, phase: Phase) -> Cluster {
    let mut next = cluster.clone();
    if phase == Phase::Unfenced {
        next.set_fenced(broker, false);
        next.decide(elect_for_leaderless);
    } else {
        next.decide(|draft| remove_broker(draft, broker, Departure::Clean));
        next.set_fenced(broker, true);
    }
    next
}

/// Every leader is a replica that had all committed records when the power failed.
fn check(before: &[&str], after: &[String], phases: [Phase; 3]) {
    for (before, after) in before.iter().zip(after) {
        let complete = [list(before, "isr"), list(before, "elr")].concat();
        let is_valid = match list(after, "leader").pop() {
            Some(leader) => complete.contains(&leader),
            None => complete.iter().any(|id| phases[id.0 as usize - 1] != Phase::Unfenced),
        };
        assert!(is_valid, "{before} became {after} at {phases:?}");
    }
}

#[test]
fn every_partition_gets_a_clean_leader_once_its_complete_replicas_are_back() {
    let common = ["123 isr=123 leader=1", "321 isr=12 leader=2", "123 isr=3 leader=3"];
    let others = ["1 isr=1 leader=1", "231 isr=12 leader=1 add=3 remove=1"];
    let rows = [
        ("min=1", None),
        ("min=2 no-elr", None),
        ("min=2", Some("123 isr=1 leader=1 elr=3")),
        ("min=3 drained=1", Some("123 isr=2 leader=2 elr=13")),
    ];
    for (words, with_elr) in rows {
        let partitions = Vec::from_iter(common.into_iter().chain(others).chain(with_elr));
        let mut pending = vec![(Cluster::new(words, &partitions), [Phase::Dead; 3])];
        let mut seen = BTreeSet::new();
        while let Some((cluster, phases)) = pending.pop() {
            let states = states(&cluster);
            assert_eq!(cluster.unclean_elections, 0, "{words}: {states:?}");
            check(&partitions, &states, phases);
            if !seen.insert((phases, states)) {
                continue;
            }
            for (at, broker) in ids("123").into_iter().enumerate() {
                let successors: &[Phase] = match phases[at] {
                    Phase::Dead => &[Phase::Expired, Phase::Registered],
                    Phase::Expired => &[Phase::Registered],
                    Phase::Registered => &[Phase::Unfenced],
                    Phase::Unfenced => &[],
                };
                for phase in successors {
                    let mut phases = phases;
                    phases[at] = *phase;
                    pending.push((step(&cluster, broker, *phase), phases));
                }
            }
        }
        assert_eq!(BTreeSet::from_iter(seen.iter().map(|(phases, _)| phases)).len(), 4 * 4 * 4);
    }
}
