//! Small clusters with known outcomes. The checker watches all their rounds too.

use std::sync::Arc;

use corelog_base::id::Offset;
use corelog_metadata::autopilot::history::Stance;
use corelog_metadata::autopilot::planner::Planner;
use corelog_metadata::autopilot::report::{Disk, Figures, Received};
use corelog_metadata::autopilot::round::Situation;
use corelog_metadata::autopilot::settings::Mode;
use corelog_metadata::metadata::image::Reason;
use corelog_metadata::metadata::record::BrokerId;

use crate::checker::Allowed;
use crate::commands::{balance, pause};
use crate::events::{Event, Shape, befall};
use crate::random::Random;
use crate::run::{Run, most, text};
use crate::traffic::{DAY, GIB, HOUR, Topic};
use crate::world::{Lie, Node, World};

pub(crate) const MIB: f64 = GIB / 1024.0;

pub(crate) fn node(rack: usize) -> Node {
    Node::new(rack, 1000.0, 2)
}

/// A letter is a broker's rack. The replicas of each topic go round all brokers.
pub(crate) fn cluster(racks: &str, topics: &[Topic]) -> Run {
    let mut world = World::new(0, racks.bytes().map(|rack| node(rack.into())));
    for topic in topics {
        let place = |index: usize| (index..index + topic.factor).map(|n| n % racks.len()).collect();
        world.add_placed(topic.clone(), (0..topic.partitions).map(place).collect());
    }
    let mut run = Run::new(world);
    run.rounds(1);
    run
}

fn counts(run: &Run) -> Vec<usize> {
    run.world.nodes.iter().map(|node| node.held.len()).collect()
}

/// The leaders of the topics from this one on, by node.
pub(crate) fn leaders(run: &Run, topic: usize) -> Vec<usize> {
    let parts = || run.world.parts.iter().filter(|part| part.topic >= topic);
    (0..run.world.nodes.len()).map(|n| parts().filter(|it| it.leader == Some(n)).count()).collect()
}

#[test]
fn a_fourth_node_gets_its_share_of_two_hot_but_small_topics() {
    for (cold, rounds_before) in [(0.0, 1), (GIB, 1), (GIB, HOUR), (64.0 * MIB, DAY + HOUR)] {
        let hot = Topic::plain(3, MIB, 1e6);
        let mut run = cluster("aaa", &[Topic::plain(24, cold, 0.0), hot.clone(), hot]);
        run.allowed = Allowed::Nothing;
        run.rounds(rounds_before);
        run.allowed = Allowed::All;
        run.world.add_node(node(b'a'.into()));
        run.rounds(HOUR);
        let mut hot = leaders(&run, 1);
        hot.sort_unstable();
        assert_eq!(hot, [1, 1, 2, 2], "{cold} {rounds_before}");
        assert!(most(&run.loads()) < 1.25, "{:?}", run.loads());
        run.rounds(3 * HOUR);
        run.allowed = Allowed::Nothing;
        run.rounds(5 * HOUR);
    }
}

#[test]
fn an_idle_cluster_moves_only_for_a_new_broker() {
    let noise = Topic { skew: 0.9, ..Topic::plain(12, 0.2 * MIB, 5e3) };
    let mut run = cluster("aaa", &[noise, Topic { factor: 1, ..Topic::plain(4, 0.0, 0.0) }]);
    run.allowed = Allowed::Nothing;
    run.rounds(DAY + HOUR);
    run.allowed = Allowed::All;
    run.world.add_node(node(b'a'.into()));
    run.rounds(2 * HOUR);
    assert_eq!(counts(&run), [10; 4]);
    assert!(leaders(&run, 0).iter().all(|count| (3..=5).contains(count)), "{:?}", leaders(&run, 0));
}

#[test]
fn a_dead_broker_is_replaced_in_time_and_refilled_when_it_returns() {
    let mut run = cluster("aaaa", &[Topic::plain(40, GIB, 1e5)]);
    run.world.stop(3);
    run.rounds(HOUR / 4);
    assert_eq!(counts(&run), [30; 4]);
    run.rounds(HOUR / 4);
    assert_eq!(counts(&run), [40, 40, 40, 0]);
    run.world.start(3);
    run.rounds(5 * HOUR);
    assert_eq!(counts(&run), [30; 4]);
}

/// The most replicas, and the most leaders, that a node has of a topic.
fn gathered(run: &Run, topic: usize) -> [usize; 2] {
    let parts = || run.world.parts.iter().filter(|part| part.topic == topic);
    let of = |node: usize| {
        let held = parts().filter(|part| part.replicas.contains(&node));
        [held.count(), parts().filter(|part| part.leader == Some(node)).count()]
    };
    [0, 1].map(|at| (0..run.world.nodes.len()).map(|node| of(node)[at]).max().unwrap_or(0))
}

#[test]
fn no_topic_gathers_on_a_broker_that_returns() {
    // The bytes and the load of the topics under watch, and of the others. A plan for counts tries
    // the smallest partitions first, one for bytes the largest, and one for load the busiest.
    for ([bytes, load], others) in
        [([0.0, 0.0], [0.1 * MIB, 0.0]), ([1.2 * GIB, 0.0], [GIB, 0.0]), ([MIB, 2e6], [GIB, 1e6])]
    {
        for by_command in [false, true] {
            let mut run = cluster("aaaa", &[Topic::plain(24, others[0], others[1])]);
            run.world.stop(3);
            run.rounds(HOUR);
            for factor in [1, 3] {
                let place = |index: usize| (index..index + factor).map(|n| n % 3).collect();
                let topic = Topic { factor, ..Topic::plain(4, bytes, load) };
                run.world.add_placed(topic, (0..4).map(place).collect());
            }
            run.world.start(3);
            if by_command {
                pause(&mut run);
                balance(&mut run);
            } else {
                run.rounds(6 * HOUR);
            }
            let found = [gathered(&run, 1), gathered(&run, 2)];
            let name = format!("{bytes} {load} {by_command}: {found:?} {:?}", counts(&run));
            // Three brokers had two replicas and two leaders at most.
            assert!(found[0][0] <= 2 && found[1][1] <= 2 && counts(&run)[3] >= 19, "{name}");
        }
    }
}

#[test]
fn a_repair_spreads_a_topic_although_one_broker_is_the_emptiest() {
    let mut run = cluster("aaaaa", &[]);
    let place = |index: usize| vec![index % 3, (index + 1) % 3];
    let pairs = |partitions, bytes| Topic { factor: 2, ..Topic::plain(partitions, bytes, 0.0) };
    run.world.add_placed(pairs(30, 10.0 * GIB), (0..30).map(place).collect());
    run.world.add_placed(pairs(6, GIB), (0..6).map(|index| vec![index % 3, 4]).collect());
    run.world.stop(4);
    run.rounds(HOUR / 3);
    // The share is three. The last partition may find only brokers that have that many.
    assert!(counts(&run)[4] == 0 && gathered(&run, 1)[0] <= 4, "{:?}", gathered(&run, 1));
}

#[test]
fn a_spread_yields_to_a_load_that_nothing_else_evens_out() {
    let mut run = cluster("aaa", &[Topic::plain(12, GIB, 1e6), Topic::plain(1, GIB, 3e6)]);
    run.rounds(HOUR);
    assert_eq!((leaders(&run, 0), run.tally.gathering), (vec![3, 5, 5], 2));
}

#[test]
fn the_partitions_with_the_fewest_replicas_are_repaired_first() {
    let mut run = cluster("aaaaaa", &[Topic::plain(60, 10.0 * GIB, 0.0)]);
    [0, 1].into_iter().for_each(|node| run.world.stop(node));
    run.rounds(HOUR / 4 + 1);
    let moving = Vec::from_iter(run.world.moving.iter().map(|it| run.world.parts[*it].isr.len()));
    assert!(moving.iter().filter(|in_sync| **in_sync == 1).count() >= 7, "{moving:?}");
}

#[test]
fn a_repair_that_waits_for_a_second_dead_broker_replaces_that_too() {
    let mut run = cluster("aaaaaa", &[Topic { min_isr: Some(3), ..Topic::plain(6, GIB, 0.0) }]);
    run.world.stop(0);
    run.rounds(HOUR / 6);
    run.world.stop(1);
    run.rounds(HOUR);
    assert!(counts(&run)[..2] == [0, 0] && run.world.moving.is_empty(), "{:?}", counts(&run));
}

#[test]
fn each_refusal_has_its_line() {
    use Event::{Cordon, Drain, Heat, Java, Squeeze, Stop};
    let rows: [(&str, &[Event], &[&str]); 9] = [
        ("aaa", &[Stop(0)], &["Does not repair 12 partitions of broker 0", "rebuild_blocked"]),
        ("aaaaa", &[Stop(0), Stop(1)], &["2 of 5 brokers are absent", "too_many_absent"]),
        ("abcabc", &[Stop(0), Stop(3)], &["a whole rack is absent", "rebuild_blocked"]),
        ("aaaa", &[Drain(0, true), Stop(0)], &["broker 0: drained for maintenance"]),
        ("aaaa", &[Java(3, true)], &["broker 3 runs Apache Kafka or an earlier release"]),
        ("aaa", &[Squeeze(0, Some(0.9))], &["are up to 90% full", "no_room"]),
        (
            "aaa",
            &[Event::Lie(1, Lie::Inflated, DAY)],
            &["broker 1 reports sizes that peers contradict"],
        ),
        ("aaa", &[Heat(Some(2e9))], &["partition_hot: t1-0 has the load of"]),
        (
            "abcabc",
            &[
                Stop(0),
                Squeeze(1, Some(0.8)),
                Squeeze(2, Some(0.8)),
                Cordon(3, true),
                Java(4, true),
                Java(5, true),
            ],
            &["would pass 80% of a disk", "rebuild_blocked"],
        ),
    ];
    for (racks, events, expected) in rows {
        let mut run = cluster(racks, &[Topic::plain(12, 10.0 * GIB, 0.0)]);
        run.allowed = Allowed::Nothing;
        events.iter().for_each(|event| befall(&mut run.world, event.clone()));
        run.rounds(HOUR);
        let text = text(&run.decision);
        assert!(expected.iter().all(|part| text.contains(part)), "{events:?}: {text}");
    }
}

#[test]
fn a_filling_disk_is_relieved_unless_the_others_share_it() {
    for is_shared in [false, true] {
        let mut run = cluster("aaaa", &[Topic::plain(40, 5.0 * GIB, 0.0)]);
        if is_shared {
            for node in &mut run.world.nodes {
                (node.file_system, node.foreign, node.is_dirty) = (1, 330.0 * GIB, true);
            }
        } else {
            befall(&mut run.world, Event::Squeeze(0, Some(0.9)));
        }
        run.rounds(HOUR);
        assert_eq!(run.tally.moves.get("disk"), (!is_shared).then_some(&4));
        assert_eq!(text(&run.decision).contains("no_room"), is_shared);
    }
}

#[test]
fn a_relief_goes_on_from_a_cordoned_broker_and_while_another_is_absent() {
    for event in [Event::Cordon(0, true), Event::Stop(1)] {
        let mut run = cluster("aaaaa", &[Topic::plain(5, 30.0 * GIB, 0.0)]);
        befall(&mut run.world, Event::Squeeze(0, Some(0.9)));
        befall(&mut run.world, event);
        run.rounds(HOUR / 5);
        assert_eq!(run.tally.moves.get("disk"), Some(&1));
    }
}

#[test]
fn a_broker_that_an_operator_has_emptied_stays_empty_for_a_day() {
    let mut run = cluster("aaaa", &[Topic { factor: 1, ..Topic::plain(40, GIB, 0.0) }]);
    for number in run.world.nodes[3].held.clone() {
        run.world.reassign(number, Some(&[number % 3]), Reason::Operator);
    }
    run.rounds(DAY - HOUR);
    assert_eq!(counts(&run)[3], 0);
    run.rounds(4 * HOUR);
    assert_eq!(counts(&run), [10; 4]);
}

#[test]
fn advice_moves_nothing_and_a_pause_cancels_the_copies() {
    let mut run = cluster("aaa", &[Topic::plain(40, 10.0 * GIB, 0.0)]);
    run.world.set_mode(Mode::Advise);
    run.world.add_node(node(b'a'.into()));
    run.rounds(HOUR);
    assert!(text(&run.decision).contains("Advises bytes: Would move t0-"), "{:?}", run.decision);
    run.world.set_mode(Mode::On);
    while run.world.moving.is_empty() {
        assert!(run.world.round < 3 * HOUR);
        run.rounds(1);
    }
    run.world.set_mode(Mode::Off);
    run.rounds(2);
    assert_eq!((counts(&run), run.decision.lines.len()), (vec![40, 40, 40, 0], 0));
}

#[test]
fn a_new_controller_recalls_the_moves_and_repeats_none() {
    let mut run = cluster("aaaa", &[Topic::plain(40, 10.0 * GIB, 0.0)]);
    run.world.stop(3);
    run.rounds(HOUR / 3);
    let (begun, bytes) = (run.tally.moves["repair"] as usize, 30.0 * 10.0 * GIB);
    assert!(!run.world.moving.is_empty() && begun < 30);
    run.fail_over();
    run.rounds(1);
    assert_eq!(run.decision.lines.iter().filter(|it| it.stance == Stance::Did).count(), begun);
    run.rounds(2 * HOUR);
    assert_eq!((counts(&run)[3], run.tally.bytes), (0, bytes));
}

#[test]
fn no_wrong_report_moves_anything() {
    let shape = Shape { brokers: 8, racks: 1, partitions: 200, has_waves: false };
    let mut run = Run::new(shape.world(1, 8));
    run.rounds(2 * DAY);
    run.allowed = Allowed::Nothing;
    let lasting = [Lie::Missing, Lie::Stale, Lie::Impossible, Lie::Inflated, Lie::Zeros];
    let brief = [Lie::Spike, Lie::Full, Lie::Roomy];
    for (lie, rounds) in lasting.map(|it| (it, HOUR)).into_iter().chain(brief.map(|it| (it, 4))) {
        for node in 0..8 {
            befall(&mut run.world, Event::Lie(node, lie, rounds));
            run.rounds(rounds + 13);
        }
    }
    run.rounds(DAY);
}

/// Any figures. If `agreed` is a seed, all brokers have the same for a partition, and right sums.
fn scramble(disk: &mut Disk, random: &mut Random, agreed: Option<u64>) {
    let any = |random: &mut Random, bits: u64| match random.below(12) {
        0 => 0,
        1 if agreed.is_none() => u64::MAX,
        _ => (1_u64 << (bits - random.below(20))) - 1,
    };
    let figures = |random: &mut Random| {
        let [bytes, load, leader_load] = [49, 40, 40].map(|bits| any(random, bits));
        Figures { bytes, load, leader_load }
    };
    disk.total = if agreed.is_some() { Figures::default() } else { figures(random) };
    for (id, it) in &mut disk.listed {
        let Some(seed) = agreed else {
            *it = figures(random);
            continue;
        };
        *it = figures(&mut Random(seed + u64::from(id.index.0)));
        disk.total.bytes += it.bytes;
        disk.total.load += it.load;
        disk.total.leader_load += it.leader_load;
    }
    disk.capacity = any(random, 54).max(disk.total.bytes).max(1);
    (disk.free, disk.shards) = (any(random, 54).min(disk.capacity), any(random, 30) as u16 | 1024);
}

#[test]
fn no_figure_in_a_report_makes_the_planner_panic() {
    let mut run = cluster("aabbcc", &[Topic::plain(12, GIB, 1e6)]);
    let (mut planner, mut reports) = (Planner::default(), run.world.reports.clone());
    let (world, mut moves) = (&mut run.world, 0);
    for round in 0..2 * DAY {
        world.round += 1;
        if round == 3 * DAY / 2 {
            world.stop(5);
        }
        let (now, last) = (world.now(), world.image.version() as i64 - 1);
        for Received { at, report, .. } in reports.values_mut() {
            let report = Arc::make_mut(report);
            let wrong = world.random.pick(&[i64::MAX, i64::MIN, -1]);
            (*at, report.metadata_offset) =
                (now.instant, Offset(if round % 70 == 0 { wrong } else { last }));
            if round % 50 == 0 {
                scramble(
                    &mut report.disks[0],
                    &mut world.random,
                    (round % 150 > 0).then_some(round),
                );
                let disk = Disk {
                    shards: u16::MAX,
                    total: Figures { bytes: 0, load: 1 << 57, leader_load: 1 },
                    ..report.disks[0].clone()
                };
                report.disks.resize(if round == 100 { 256 } else { 1 }, disk);
            }
        }
        let situation = Situation {
            now,
            image: world.image.clone(),
            reports: reports.clone(),
            drained: Default::default(),
            sidelined: None,
            replica_memory: [(BrokerId(0), round << 8)].into(),
        };
        moves += planner.decide(&situation).moves.len();
    }
    assert!(moves > 0, "no report was good enough for a move");
}
