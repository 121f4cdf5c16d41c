//! The planner on small clusters with known answers, on random ones, and on a large one.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::{Broker, Goal, Move, Partition, Resources, TooFewBrokers, plan};
use crate::metadata::record::BrokerId;

const GIB: u64 = 1 << 30;

/// Brokers from id 1 on. A letter is a rack, a capital one marks an unavailable broker, and `.` or
/// `!` are the same without a rack.
fn brokers(racks: &str) -> Vec<Broker> {
    let broker = |(id, rack): (i32, char)| Broker {
        id: BrokerId(id),
        rack: rack.is_alphabetic().then(|| rack.to_lowercase().to_string()),
        is_available: !rack.is_uppercase() && rack != '!',
        resources: Resources::default(),
    };
    (1..).zip(racks.chars()).map(broker).collect()
}

/// `123:4` has replicas 1, 2 and 3, and 4 GiB. `12~2` has replica 2 out of sync; `12*` is pinned.
fn partitions(text: &str) -> Vec<Partition> {
    let ids = |digits: &str| digits.bytes().map(|id| BrokerId((id - b'0').into())).collect();
    let partition = |word: &str| {
        let (rest, gib) = word.split_once(':').unwrap_or((word, "0"));
        let (replicas, out_of_sync) = rest.split_once('~').unwrap_or((rest, ""));
        Partition {
            topic: 0,
            replicas: ids(replicas.trim_end_matches('*')),
            out_of_sync: ids(out_of_sync),
            bytes: gib.parse::<u64>().expect("a size") * GIB,
            is_pinned: replicas.ends_with('*'),
            ..Partition::default()
        }
    };
    text.split_whitespace().map(partition).collect()
}

/// A topic whose replicas go round the first brokers.
fn striped(topic: usize, count: usize, factor: usize, brokers: usize) -> Vec<Partition> {
    let replicas =
        |index: usize| (index..index + factor).map(|n| BrokerId((n % brokers + 1) as i32));
    let partition =
        |index| Partition { topic, replicas: replicas(index).collect(), ..Default::default() };
    (0..count).map(partition).collect()
}

fn applied(partitions: &[Partition], moves: &[Move]) -> Vec<Partition> {
    let mut after = partitions.to_vec();
    moves.iter().for_each(|one| after[one.partition].replicas.clone_from(&one.replicas));
    after
}

/// The result of a plan, which must leave nothing to plan.
fn planned(brokers: &[Broker], partitions: &[Partition], goal: Goal) -> Vec<Partition> {
    let after = applied(partitions, &plan(brokers, partitions, goal).expect("enough brokers"));
    assert_eq!(plan(brokers, &after, goal), Ok(Vec::new()), "planned again");
    after
}

fn written(partitions: &[Partition]) -> String {
    let word = |one: &Partition| one.replicas.iter().map(|id| id.0.to_string()).collect();
    partitions.iter().map(word).collect::<Vec<String>>().join(" ")
}

/// The sum of a weight for each broker from id 1 on, over the first `replicas` of each partition.
fn sums(partitions: &[Partition], replicas: usize, weight: fn(&Partition) -> u64) -> Vec<u64> {
    let mut sums = Vec::new();
    for partition in partitions {
        for id in partition.replicas.iter().take(replicas) {
            sums.resize(sums.len().max(id.0 as usize), 0);
            sums[id.0 as usize - 1] += weight(partition);
        }
    }
    sums
}

fn copies(before: &[Partition], after: &[Partition]) -> usize {
    let new = |(before, after): (&Partition, &Partition)| {
        after.replicas.iter().filter(|id| !before.replicas.contains(id)).count()
    };
    before.iter().zip(after).map(new).sum()
}

/// Whether the greatest sum is within this percentage of the least.
fn is_within(sums: &[u64], percent: u64) -> bool {
    let (least, most) = (sums.iter().min().expect("sums"), sums.iter().max().expect("sums"));
    most * 100 <= least * (100 + percent)
}

#[test]
fn balance_has_the_known_result() {
    for (name, racks, before, after) in [
        ("nothing", "", "", ""),
        ("even", "...", "12 23 31", "12 23 31"),
        ("empty partitions", "..", "1 1 1 1", "1 1 2 2"),
        ("by size", "..", "1:3 1:1 1:1 1:1", "2 1 1 1"),
        ("no move for a small gain", "..", "1:99 1:1", "1 2"),
        ("within the tolerance", "..", "1:50 1:1 2:49", "1 1 2"),
        ("leaders alone", "..", "12 12", "12 21"),
        ("a rack violation", "aab", "12", "13"),
        ("too few racks", "aa", "12", "12"),
        ("the other rack is unavailable", "aaB", "12", "12"),
        ("two replicas in each rack", "aaabb", "1234", "1254"),
        ("no move into an occupied rack", "abb", "12 21 13 31", "12 21 13 31"),
        ("no move to an unavailable broker", ".!", "1 1 1 1", "1 1 1 1"),
        ("no move from an unavailable broker", "!.", "1 1 1 12", "1 1 1 12"),
        ("pinned partitions count", "..", "1* 1* 1 1", "1 1 2 2"),
        ("an unregistered replica", "..", "19 19 19", "19 19 19"),
    ] {
        let found = planned(&brokers(racks), &partitions(before), Goal::Balance);
        assert_eq!(written(&found), after, "{name}");
    }
}

#[test]
fn evacuation_has_the_known_result() {
    for (name, racks, before, after) in [
        ("only its replicas move", "....", "12 23 23", "42 23 23"),
        ("a dead broker", "!..", "21 31", "23 32"),
        ("the same rack", "abba", "21 4 4", "24 4 4"),
        ("its rack is gone", "abb", "21", "23"),
        ("by size", "....", "1:1 2:9 3:1 3:1 4:1 4:1 4:9", "3 2 3 3 4 4 4"),
        ("the topic's spread comes first", "...", "1:1 2:9 3:1 3:1", "2 2 3 3"),
        ("an unregistered replica goes too", "....", "219", "234"),
        ("a pinned partition stays", "..", "1* 1", "1 2"),
    ] {
        let found = planned(&brokers(racks), &partitions(before), Goal::Evacuate(BrokerId(1)));
        assert_eq!(written(&found), after, "{name}");
    }
}

#[test]
fn a_new_factor_has_the_known_result() {
    for (name, racks, before, factor, after) in [
        ("the same", "...", "12 12", 2, "12 12"),
        ("up into another rack", "aab", "1", 2, "13"),
        ("up past an unavailable broker", ".!.", "1", 2, "13"),
        ("down keeps the racks", "aab", "123", 2, "13"),
        ("down drops the replica out of sync", "...", "123~2", 2, "13"),
        ("down drops the drained broker", ".!.", "123", 2, "13"),
        ("down spreads", "...", "123 123 123", 1, "1 2 3"),
    ] {
        let goal = Goal::Factor { topic: 0, factor };
        assert_eq!(written(&planned(&brokers(racks), &partitions(before), goal)), after, "{name}");
    }
}

#[test]
fn a_goal_that_needs_more_brokers_is_refused() {
    for (racks, before, goal, partition) in [
        ("...", "12 123", Goal::Evacuate(BrokerId(1)), 1),
        ("...!", "123", Goal::Evacuate(BrokerId(1)), 0),
        ("..!", "1", Goal::Factor { topic: 0, factor: 3 }, 0),
    ] {
        let found = plan(&brokers(racks), &partitions(before), goal);
        assert_eq!(found, Err(TooFewBrokers { partition, factor: 3 }), "{racks} {before}");
    }
}

#[test]
fn a_grown_single_node_shares_its_leaderships() {
    let goal = Goal::Factor { topic: 0, factor: 3 };
    let after = planned(&brokers("..."), &striped(0, 12, 1, 1), goal);
    assert_eq!(sums(&after, 1, |_| 1), [4, 4, 4]);
}

#[test]
fn a_new_broker_gets_its_share_of_each_topic_and_nothing_else_moves() {
    for factor in 1..=3 {
        let topics = [10 * GIB, 5 * GIB, 0].into_iter().enumerate().flat_map(|(topic, bytes)| {
            striped(topic, 12, factor, 3).into_iter().map(move |one| Partition { bytes, ..one })
        });
        let before: Vec<_> = topics.collect();
        let after = planned(&brokers("...."), &before, Goal::Balance);
        for topic in after.chunks(12) {
            assert_eq!(sums(topic, factor, |_| 1), [3 * factor as u64; 4], "factor {factor}");
        }
        assert_eq!(sums(&after, 1, |_| 1), [9; 4], "factor {factor}");
        assert_eq!(copies(&before, &after), 9 * factor);
    }
}

#[test]
fn no_goal_gathers_a_topic_without_need() {
    // Topic 1 is the first of each row, and must end with at most so many replicas on a broker.
    for (racks, topic, others, goal, most) in [
        ("....", "1 2 3 1", "123:1 231:1 312:1 ".repeat(4), Goal::Balance, 1),
        ("....", "1:3 2:3 3:3 1:3", "123:2 231:2 312:2 ".repeat(4), Goal::Balance, 1),
        ("....", "1 1 1", "2:9 3:9 ".repeat(4), Goal::Evacuate(BrokerId(1)), 1),
        ("aabb", "12 12 12 12", "1:9 2:9 3:9 ".repeat(4) + "4:1", Goal::Balance, 2),
        ("....", "1 2 3 4", "123:9 ".repeat(4), Goal::Factor { topic: 1, factor: 2 }, 2),
        ("....", "14 24 34 41", "123:9 ".repeat(4), Goal::Factor { topic: 1, factor: 1 }, 1),
    ] {
        let own = partitions(topic).into_iter().map(|one| Partition { topic: 1, ..one });
        let mut after =
            planned(&brokers(racks), &Vec::from_iter(own.chain(partitions(&others))), goal);
        after.retain(|one| one.topic == 1);
        let counts = sums(&after, 3, |_| 1);
        assert!(counts.iter().all(|count| *count <= most), "{topic} {goal:?}: {counts:?}");
    }
}

#[test]
fn an_evacuation_spreads_a_topics_leaders_and_fills_no_disk_for_its_spread() {
    let goal = Goal::Evacuate(BrokerId(1));
    let mut before = partitions("123 123 123 34 34 43 43");
    before[3..].iter_mut().for_each(|one| one.topic = 1);
    assert_eq!(sums(&planned(&brokers("...."), &before, goal)[..3], 1, |_| 1), [0, 1, 1, 1]);

    let mut brokers = brokers("...");
    brokers[1].resources.room = Some(GIB);
    let moves = plan(&brokers, &partitions("1:2 1:2"), goal).expect("enough brokers");
    assert_eq!(written(&applied(&partitions("1 1"), &moves)), "3 3");
    assert!(moves.iter().all(|one| one.gathers));
}

#[test]
fn equal_counts_do_not_hide_unequal_sizes() {
    let before = partitions(&format!("{} {}", "1:50 ".repeat(4), "2 ".repeat(4)));
    let after = planned(&brokers(".."), &before, Goal::Balance);
    assert_eq!(sums(&after, 1, |one| one.bytes / GIB), [100, 100]);
    assert_eq!(sums(&after, 1, |_| 1), [4, 4]);
}

#[test]
fn a_new_broker_of_a_rack_shares_with_that_rack() {
    let after = planned(&brokers("abca"), &striped(0, 12, 3, 3), Goal::Balance);
    assert_eq!(sums(&after, 3, |_| 1), [6, 12, 12, 6]);
    assert_eq!(sums(&after, 1, |_| 1), [3; 4]);
}

#[test]
fn brokers_with_few_but_large_partitions_hide_no_other_broker() {
    let sized = |bytes| move |one| Partition { bytes, ..one };
    let mut before = Vec::from_iter(striped(0, 10, 1, 10).into_iter().map(sized(90_000 * GIB)));
    for (id, count, bytes) in [(11, 900, 10 * GIB), (12, 100, 90 * GIB)] {
        let one = Partition { replicas: vec![BrokerId(id)], bytes, ..Partition::default() };
        before.extend(vec![one; count]);
    }
    // These lower the mean size, and with it the weight of counts.
    let empty = Partition { replicas: vec![BrokerId(13)], is_pinned: true, ..Partition::default() };
    before.extend(vec![empty; 20_000]);
    let counts = sums(&planned(&brokers(&".".repeat(13)), &before, Goal::Balance), 1, |_| 1);
    assert!(counts[..10] == [1; 10] && counts[11] > 130, "{counts:?}");
}

#[test]
fn required_moves_spread_over_more_brokers_and_racks_than_one_choice_compares() {
    for racks in [".".repeat(40), "abcdefghij".repeat(4)] {
        let (brokers, goal) = (brokers(&racks), Goal::Factor { topic: 0, factor: 3 });
        let after = planned(&brokers, &striped(0, 400, 1, 20), goal);
        assert!(is_within(&sums(&after, 3, |_| 1), 10), "{racks}");
        let wanted = if racks.contains('.') { 1 } else { 3 };
        assert!(after.iter().all(|one| racks_of(&brokers, &one.replicas).len() == wanted));
    }
}

/// Ninety brokers in three racks get ten more.
fn grow_to_a_hundred_brokers(count: usize) {
    let brokers = brokers(&"abc".repeat(34)[..100]);
    let mut before = striped(0, count, 3, 90);
    for (index, partition) in before.iter_mut().enumerate() {
        let random = (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        (partition.topic, partition.bytes) = (index / 200, random << (index / 200 % 8));
    }
    let after = planned(&brokers, &before, Goal::Balance);
    for replicas in [1, 3] {
        assert!(is_within(&sums(&after, replicas, |one| one.bytes), 15), "bytes of {replicas}");
        assert!(is_within(&sums(&after, replicas, |_| 1), 15), "count of {replicas}");
    }
    // A tenth of the replicas must move.
    assert!(copies(&before, &after) <= count * 3 * 12 / 100, "{}", copies(&before, &after));
}

#[test]
fn a_hundred_brokers_become_even_with_few_moves() {
    grow_to_a_hundred_brokers(20_000);
}

#[test]
#[ignore = "for timing, in a release build"]
fn a_million_partitions_are_planned() {
    grow_to_a_hundred_brokers(1_000_000);
}

/// Broker 7 is never registered.
fn any_cluster() -> impl Strategy<Value = (Vec<Broker>, Vec<Partition>)> {
    let ids = prop::sample::subsequence((1..=7).map(BrokerId).collect::<Vec<_>>(), 1..=4);
    let bytes = prop_oneof![Just(0), 0..GIB, 0..100 * GIB, any::<u64>()];
    let partition = (0..3_usize, ids.prop_shuffle(), bytes, prop::bool::weighted(0.1)).prop_map(
        |(topic, replicas, bytes, is_pinned)| Partition {
            topic,
            replicas,
            bytes,
            is_pinned,
            ..Default::default()
        },
    );
    let racks = prop_oneof!["[.]{6}", "[.!]{6}", "[abc]{6}", "[abcdA.]{4,6}"];
    (racks.prop_map(|racks| brokers(&racks)), prop::collection::vec(partition, 0..40))
}

fn any_goal() -> impl Strategy<Value = Goal> {
    prop_oneof![
        2 => Just(Goal::Balance),
        1 => (1..=7).prop_map(|id| Goal::Evacuate(BrokerId(id))),
        1 => (1..5_usize).prop_map(|factor| Goal::Factor { topic: 0, factor }),
    ]
}

fn racks_of<'a>(brokers: &'a [Broker], ids: &[BrokerId]) -> BTreeSet<&'a Option<String>> {
    brokers.iter().filter(|one| ids.contains(&one.id)).map(|one| &one.rack).collect()
}

proptest! {
    #[test]
    fn every_plan_is_valid_and_final((brokers, before) in any_cluster(), goal in any_goal()) {
        let Ok(moves) = plan(&brokers, &before, goal) else {
            prop_assert_ne!(goal, Goal::Balance);
            return Ok(());
        };
        let known: BTreeMap<_, _> = brokers.iter().map(|one| (one.id, one.is_available)).collect();
        for Move { partition, replicas, .. } in &moves {
            let old = &before[*partition];
            prop_assert!(!old.is_pinned);
            prop_assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), replicas.len());
            for id in replicas {
                prop_assert!(known.get(id).is_some_and(|is| *is || old.replicas.contains(id)));
            }
            match goal {
                Goal::Balance => prop_assert_eq!(replicas.len(), old.replicas.len()),
                Goal::Evacuate(id) => {
                    prop_assert_eq!(replicas.len(), old.replicas.len());
                    prop_assert!(old.replicas.contains(&id));
                }
                Goal::Factor { topic, .. } => prop_assert_eq!(old.topic, topic),
            }
        }
        for after in planned(&brokers, &before, goal).iter().filter(|one| !one.is_pinned) {
            match goal {
                Goal::Evacuate(id) => prop_assert!(!after.replicas.contains(&id)),
                Goal::Factor { topic, factor } if topic == after.topic => {
                    prop_assert_eq!(after.replicas.len(), factor);
                }
                _ => {}
            }
        }
        let reversed: Vec<_> = brokers.iter().rev().cloned().collect();
        prop_assert_eq!(plan(&reversed, &before, goal), Ok(moves));
    }

    #[test]
    fn balance_uses_every_rack_that_it_can((brokers, before) in any_cluster()) {
        let available = brokers.iter().filter(|one| one.is_available);
        let available: Vec<_> = available.map(|one| one.id).collect();
        for (before, after) in before.iter().zip(planned(&brokers, &before, Goal::Balance)) {
            let racks = racks_of(&brokers, &after.replicas).len();
            prop_assert!(racks >= racks_of(&brokers, &before.replicas).len());
            let mut stuck = before.replicas.clone();
            stuck.retain(|id| !available.contains(id));
            prop_assert!(stuck.iter().all(|id| after.replicas.contains(id)));
            if stuck.is_empty() && !before.is_pinned {
                let possible = racks_of(&brokers, &available).len().min(after.replicas.len());
                prop_assert_eq!(racks, possible);
            }
        }
    }

    #[test]
    fn empty_partitions_spread_by_count(
        (count, factor, old, new) in (1..10_usize, 1..=3_usize, 3..6_usize, 0..3_usize),
    ) {
        let all = brokers(&".".repeat(old + new));
        let before = striped(0, count, factor, old);
        let mut counts = sums(&planned(&all, &before, Goal::Balance), factor, |_| 1);
        counts.resize(all.len(), 0);
        counts.sort_unstable();
        prop_assert!(counts[counts.len() - 1] - counts[0] <= 1, "{:?}", counts);
    }
}
