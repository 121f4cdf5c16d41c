//! Weeks of growth and trouble, and then a steady time in which only leaders may move.

use crate::checker::Allowed;
use crate::events::{Event, Script, Shape};
use crate::random::Random;
use crate::run::{Run, Tally, most};
use crate::traffic::{DAY, HOUR};

/// The days until the trouble begins, until it ends, until the steady time begins, and in all.
pub(crate) type Days = [u64; 4];

/// A tenth of the brokers join as the trouble begins, and one dies for good.
pub(crate) fn prepare(seed: u64, shape: Shape, days: Days) -> (Run, Script) {
    let [begin, end, steady, all] = days.map(|days| days * DAY);
    let first = shape.brokers - shape.brokers / 10;
    let (mut script, mut random) = (Script::default(), Random(!seed));
    (first..shape.brokers).for_each(|node| script.at(begin, Event::AddNode(shape.node(node))));
    script.trouble(&mut random, shape, begin + HOUR..end);
    script.lies(&mut random, first, HOUR..all);
    script.at(end - 2 * HOUR, Event::Stop(random.below(first as u64) as usize));
    script.at((steady + all) / 2, Event::FailOver);
    (Run::new(shape.world(seed, first)), script)
}

#[derive(Debug)]
struct Outcome {
    before: Tally,
    steady: Tally,
    /// The busiest broker's load in each hour of the steady time, ascending, and the fullest disk.
    loads: Vec<f64>,
    fullest: f64,
}

fn live(seed: u64, shape: Shape, days: Days) -> Outcome {
    let (mut run, mut script) = prepare(seed, shape, days);
    let [_, end, steady, all] = days.map(|days| days * DAY);
    let (mut before, mut loads, mut fullest) = (Tally::default(), Vec::new(), 0.0_f64);
    for round in 0..all {
        run.world.grows = round < end;
        if round == steady {
            before = std::mem::take(&mut run.tally);
            run.allowed = if shape.has_waves { Allowed::Leaders } else { Allowed::Nothing };
        }
        script.play(&mut run);
        run.rounds(1);
        if round >= steady && round % HOUR == 5 {
            loads.push(most(&run.loads()));
            fullest = fullest.max(most(&run.uses()));
        }
    }
    loads.sort_by(f64::total_cmp);
    Outcome { before, steady: run.tally, loads, fullest }
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

pub(crate) fn seeds(count: u64) -> std::ops::Range<u64> {
    let first = number("AUTOPILOT_SEED").unwrap_or(0);
    first..first + number("AUTOPILOT_SEEDS").unwrap_or(count)
}

#[test]
fn a_small_cluster_keeps_the_rules_through_a_week_of_trouble() {
    for seed in seeds(2) {
        println!("seed {seed}");
        let racks = [3, 4, 1][seed as usize % 3];
        let shape = Shape { brokers: 12, racks, partitions: 300, has_waves: seed % 2 == 0 };
        let Outcome { before, .. } = live(seed, shape, [0, 3, 6, 8]);
        for kind in ["repair", "bytes", "leader"] {
            assert!(before.moves.contains_key(kind), "no {kind} in {before:?}");
        }
    }
}

#[test]
#[ignore = "takes minutes; scripts/soak sim-autopilot"]
fn a_hundred_brokers_keep_the_rules_for_a_month() {
    for seed in seeds(2) {
        let racks = [5, 5, 3, 3][seed as usize % 4];
        let partitions = number("AUTOPILOT_PARTITIONS").unwrap_or(5000) as usize;
        let shape = Shape { brokers: 100, racks, partitions, has_waves: seed % 2 == 0 };
        println!("seed {seed}: {shape:?}");
        let Outcome { before, steady, loads, fullest } = live(seed, shape, [2, 20, 23, 30]);
        let [median, high, highest] = [50, 95, 100].map(|it| loads[(loads.len() - 1) * it / 100]);
        println!("  moves in 23 days: {:?}, {:.0} TB", before.moves, before.bytes / 1e12);
        println!("  moves in the steady week: {:?}", steady.moves);
        println!("  busiest broker: median {median:.3}, p95 {high:.3}, highest {highest:.3}");
        println!("  fullest disk: {fullest:.3}");
        assert!(median <= 1.1 && fullest <= 1.1);
    }
}
