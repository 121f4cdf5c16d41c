//! The bytes that a balance copies, and the time that planning takes.

use std::time::Duration;

use crate::events::Shape;
use crate::month::seeds;
use crate::run::{Run, most};
use crate::traffic::{DAY, HOUR};

/// The fewest bytes that must move to bring every disk into the range that the disks have now.
fn least_bytes(run: &Run, before: &[f64]) -> f64 {
    let nodes = &run.world.nodes;
    let uses = (0..nodes.len()).map(|node| run.world.bytes_on(node) / nodes[node].capacity);
    let (low, high) = uses.fold((1.0_f64, 0.0_f64), |(low, high), it| (low.min(it), high.max(it)));
    let sum = |of: &dyn Fn(f64, f64) -> f64| -> f64 {
        nodes.iter().zip(before).map(|(node, bytes)| of(*bytes, node.capacity).max(0.0)).sum()
    };
    sum(&|bytes, size| bytes - high * size).max(sum(&|bytes, size| low * size - bytes))
}

/// Lets a cluster settle. Returns the busiest broker, the fullest disk, and the bytes against the
/// least.
fn settle(run: &mut Run, name: &str) -> [f64; 3] {
    let before = Vec::from_iter((0..run.world.nodes.len()).map(|node| run.world.bytes_on(node)));
    run.tally = Default::default();
    run.rounds(5 * DAY / 2);
    let [load, disk] = [run.loads(), run.uses()].map(|shares| most(&shares));
    let ratio = run.tally.bytes / least_bytes(run, &before);
    println!("  {name}: load {load:.3}, disk {disk:.3}, bytes {ratio:.2}, {:?}", run.tally);
    [load, disk, ratio]
}

/// Brokers of unequal sizes begin with equal counts, and are later joined by a tenth more.
fn grow(seed: u64, shape: Shape) {
    println!("seed {seed}: {shape:?}");
    let first = shape.brokers - shape.brokers / 10;
    let mut run = Run::new(shape.world(seed, first));
    let at_first = settle(&mut run, "unequal disks");
    (first..shape.brokers).for_each(|node| run.world.add_node(shape.node(node)));
    for [load, disk, ratio] in [at_first, settle(&mut run, "new brokers")] {
        assert!(load <= 1.1 && disk <= 1.1 && ratio <= 1.3);
    }
}

#[test]
fn a_balance_is_even_and_copies_little() {
    grow(0, Shape { brokers: 10, racks: 1, partitions: 1000, has_waves: false });
}

#[test]
#[ignore = "takes a minute; scripts/soak sim-autopilot"]
fn a_balance_of_a_hundred_brokers_is_even_and_copies_little() {
    for seed in seeds(3) {
        let racks = [5, 1, 10][seed as usize % 3];
        grow(seed, Shape { brokers: 100, racks, partitions: 10_000, has_waves: false });
    }
}

#[test]
#[ignore = "for timing"]
fn planning_time() {
    let times = [10_000, 100_000].map(|partitions| {
        let shape = Shape { brokers: 100, racks: 5, partitions, has_waves: false };
        let measure = |_| {
            let mut run = Run::new(shape.world(0, 90));
            (90..100).for_each(|node| run.world.add_node(shape.node(node)));
            Vec::from_iter((0..HOUR / 3).map(|_| {
                run.rounds(1);
                run.took
            }))
        };
        let runs = [0; 3].map(measure);
        let least = |round: usize| runs.iter().map(|it| it[round]).min().expect("three runs");
        let longest = (0..runs[0].len()).map(least).max().expect("rounds");
        // During the warm-up nothing is planned, and only the first round makes a survey.
        [least(10), least(0), longest].map(|it: Duration| it.as_secs_f64() * 1e3)
    });
    for (at, name) in ["idle round", "survey", "whole plan"].into_iter().enumerate() {
        let [small, large] = times.map(|all| all[at]);
        println!("{name}: {small:.2} ms, {large:.2} ms, ratio {:.1}", large / small);
    }
}
