//! Properties of the automatic placement.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::{Cluster, State, topic_id};
use crate::autopilot::report::{Disk, Figures, Received, Report, Reports};
use crate::autopilot::room::Rooms;
use crate::id::{Instant, TopicId};
use crate::metadata::placer::{Placer, Replicas};
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::refusal::PlacementFault;
use crate::quorum::admin::placement::{ClusterPlacer, MAX_REPLICAS};

const RACKS: [Option<&str>; 4] = [None, Some("a"), Some("b"), Some("c")];

/// Active brokers, spread evenly over racks.
fn even(racks: usize, brokers: usize) -> Cluster {
    Cluster::of(&(0..brokers).map(|id| (RACKS[id % racks], State::Active)).collect::<Vec<_>>())
}

/// The difference between the most and the least frequent of these brokers.
fn spread(brokers: impl Iterator<Item = usize>, found: &[BrokerId]) -> usize {
    let count = |id: usize| found.iter().filter(|one| one.0 as usize == id).count();
    let counts: Vec<_> = brokers.map(count).collect();
    counts.iter().max().unwrap_or(&0) - counts.iter().min().unwrap_or(&0)
}

fn leaders(partitions: &Replicas) -> Vec<BrokerId> {
    partitions.iter().map(|replicas| replicas[0]).collect()
}

fn followers(partitions: &Replicas) -> Vec<BrokerId> {
    partitions.iter().flat_map(|replicas| replicas[1..].to_vec()).collect()
}

/// The second replicas of the partitions that a broker leads.
fn successors(partitions: &Replicas, leader: usize) -> Vec<BrokerId> {
    let led = partitions.iter().filter(|replicas| replicas[0].0 as usize == leader);
    led.filter_map(|replicas| replicas.get(1).copied()).collect()
}

fn broker() -> impl Strategy<Value = (Option<&'static str>, State)> {
    use State::*;
    let states = vec![Active, Active, Active, Active, Fenced, ShuttingDown, Drained, Cordoned];
    (prop::sample::select(RACKS.to_vec()), prop::sample::select(states))
}

proptest! {
    #[test]
    fn replicas_go_to_the_best_brokers_in_distinct_racks(
        brokers in prop::collection::vec(broker(), 0..9),
        (id, count, factor) in (any::<[u8; 16]>(), 1..20u32, 1..5u16),
    ) {
        let rank = |id: usize| match brokers[id].1 {
            State::Cordoned => None,
            State::Active | State::TwoDirectories => Some(0),
            State::Fenced | State::ShuttingDown => Some(1),
            State::Drained => Some(2),
        };
        let with_rank = |wanted| (0..brokers.len()).filter(move |id| rank(*id) == Some(wanted));
        let usable: Vec<_> = (0..3).flat_map(with_rank).collect();
        let leading = with_rank(if with_rank(0).count() > 0 { 0 } else { 2 });
        let cluster = Cluster::of(&brokers);
        let placed = ClusterPlacer::new(&cluster.image).place(TopicId(id), count, factor);
        let is_possible = usable.len() >= usize::from(factor) && leading.clone().count() > 0;
        prop_assert_eq!(placed.is_ok(), is_possible);
        let partitions = placed.unwrap_or_default();
        prop_assert!(spread(leading.clone(), &leaders(&partitions)) <= 1);
        for replicas in &partitions {
            let chosen: Vec<_> = replicas.iter().map(|id| id.0 as usize).collect();
            prop_assert_eq!(BTreeSet::from_iter(&chosen).len(), usize::from(factor));
            prop_assert!(chosen.iter().all(|id| usable.contains(id)));
            prop_assert!(leading.clone().any(|id| id == chosen[0]));
            let in_rack = |id: usize| {
                chosen.iter().filter(|other| brokers[**other].0 == brokers[id].0).count()
            };
            // No unused broker would be a better follower.
            for unused in usable.iter().copied().filter(|id| !chosen.contains(id)) {
                for follower in chosen[1..].iter().copied() {
                    let instead = (in_rack(unused) + 1, rank(unused));
                    prop_assert!((in_rack(follower), rank(follower)) <= instead, "{:?}", chosen);
                }
            }
        }
    }
}

#[test]
fn one_command_spreads_leaders_followers_and_successors_evenly() {
    for (racks, brokers) in [(1, 1), (1, 3), (1, 7), (3, 3), (2, 4), (3, 6), (4, 12)] {
        let cluster = even(racks, brokers);
        for factor in 1..=brokers.min(4) as u16 {
            for (topics, count) in [(1, 2), (1, 50), (1, 150), (100, 1), (20, 3), (10, 8)] {
                let mut placer = ClusterPlacer::new(&cluster.image);
                let place = |number| placer.place(topic_id(number), count, factor).unwrap();
                let all: Replicas = (0..topics).flat_map(place).collect();
                let case = format!("{racks} racks, {brokers} brokers, {topics}x{count}x{factor}");
                assert!(spread(0..brokers, &leaders(&all)) <= 1, "{case}");
                assert!(spread(0..brokers, &followers(&all)) <= 3, "{case}");
                for leader in 0..brokers {
                    let is_apart = |id: &usize| match racks {
                        1 => *id != leader,
                        _ => id % racks != leader % racks,
                    };
                    let others = (0..brokers).filter(is_apart);
                    assert!(spread(others, &successors(&all, leader)) <= 1, "{case}");
                }
            }
        }
    }
}

/// Each coordinator's topic is created by a command of its own.
#[test]
fn the_partitions_of_a_coordinator_have_even_leaders_in_any_cluster() {
    for (racks, brokers) in (1..=4).flat_map(|racks| (1..=13).map(move |brokers| (racks, brokers)))
    {
        let cluster = even(racks, brokers);
        for (factor, count) in (1..=brokers.min(3) as u16).zip([50, 7, 50]) {
            let mut placer = ClusterPlacer::new(&cluster.image);
            let placed = placer.place(topic_id(brokers as u64), count, factor).unwrap();
            assert!(spread(0..brokers, &leaders(&placed)) <= 1, "{racks} racks, {brokers} brokers");
        }
    }
}

#[test]
fn separate_commands_spread_evenly_on_average() {
    const PER_BROKER: usize = 400;
    for (racks, brokers) in [(1, 3), (1, 5), (3, 6)] {
        let cluster = even(racks, brokers);
        let place = |number| ClusterPlacer::new(&cluster.image).place(topic_id(number), 1, 2);
        let topics = 0..(PER_BROKER * brokers) as u64;
        let all: Replicas = topics.flat_map(|number| place(number).unwrap()).collect();
        assert!(spread(0..brokers, &leaders(&all)) < PER_BROKER / 4, "{brokers}");
        assert!(spread(0..brokers, &followers(&all)) < PER_BROKER / 4, "{brokers}");
        let apart = if racks == 1 { brokers - 1 } else { brokers - brokers / racks };
        assert_eq!(BTreeSet::from_iter(successors(&all, 0)).len(), apart, "{brokers}");
    }
}

#[test]
fn a_command_places_a_bounded_number_of_replicas() {
    let cluster = even(1, 2);
    let mut placer = ClusterPlacer::new(&cluster.image);
    assert!(placer.place(topic_id(0), MAX_REPLICAS as u32 / 2, 2).is_ok());
    assert_eq!(placer.place(topic_id(1), 1, 1), Err(PlacementFault::TooManyReplicas(MAX_REPLICAS)));
}

/// Reports at the time 0 of disks with so many of 100 bytes used, and as much load.
fn reports(cluster: &Cluster, used: &[u64]) -> Reports {
    let received = |(id, used): (i32, &u64)| {
        let disk = Disk {
            id: DirectoryId([9; 16]),
            file_system: id as u64,
            capacity: 100,
            free: 100 - used,
            shards: 1,
            replicas: 1,
            total: Figures { bytes: *used, load: used << 20, leader_load: 0 },
            listed: Vec::new(),
        };
        let report = Report { disks: vec![disk], ..Report::default() }.into();
        let epoch = cluster.image.broker(BrokerId(id)).expect("a broker").epoch;
        (BrokerId(id), Received { at: Instant(0), epoch, report })
    };
    (0..).zip(used).map(received).collect()
}

#[test]
fn a_filling_broker_gets_only_the_replicas_that_no_other_can_take() {
    // The racks, the reports, their age in seconds, the factor; the first broker's part of 12
    // leaderships, and whether it has replicas.
    type Row = (usize, &'static [u64], u64, u16, usize, bool);
    let rows: [Row; 11] = [
        (1, &[81, 79, 79, 79], 0, 3, 3, true),
        (1, &[85, 79, 79, 79], 0, 3, 0, false),
        (1, &[80, 50, 50, 50], 90, 3, 0, false),
        (1, &[79, 50, 50, 50], 0, 3, 3, true),
        (1, &[90, 50, 50, 50], 0, 4, 3, true),
        (1, &[90, 95, 99, 90], 0, 3, 3, true),
        (1, &[90, 50, 50, 50], 91, 3, 3, true),
        (1, &[90, 50, 50], 0, 3, 3, true),
        (2, &[90, 50, 50, 50], 0, 2, 0, false),
        (4, &[90, 50, 50, 50], 0, 3, 0, false),
        (3, &[50, 90, 50, 50], 0, 3, 3, true),
    ];
    for (racks, used, age, factor, led, has_replicas) in rows {
        let cluster = even(racks, 4);
        let now = Instant(0).plus_ms(age * 1_000);
        let rooms = Rooms::new(&cluster.image, &reports(&cluster, used), now);
        let mut placer = ClusterPlacer::new(&cluster.image).guided_by(&rooms);
        let placed = placer.place(topic_id(1), 12, factor).unwrap();
        let own = leaders(&placed).iter().filter(|id| id.0 == 0).count();
        let found = (own, placed.iter().flatten().any(|id| id.0 == 0));
        assert_eq!(found, (led, has_replicas), "{racks} racks, {used:?}, {age} s, {factor}");
        assert!(spread(1..4, &leaders(&placed)) <= 1, "{used:?}");
    }
}

#[test]
fn a_new_broker_gets_more_small_topics_than_the_others_but_not_all() {
    let cluster = even(1, 4);
    let rooms = Rooms::new(&cluster.image, &reports(&cluster, &[0, 60, 60, 60]), Instant(0));
    let placer = || ClusterPlacer::new(&cluster.image).guided_by(&rooms);
    let place = |number| placer().place(topic_id(number), 1, 1).unwrap();
    let all: Replicas = (0..1_000).flat_map(place).collect();
    let own = leaders(&all).iter().filter(|id| id.0 == 0).count();
    assert!((450..650).contains(&own), "{own}");
    let large = placer().place(topic_id(0), 50, 3).unwrap();
    assert!(spread(0..4, &leaders(&large)) <= 1 && spread(0..4, &followers(&large)) <= 3);
}
