//! The planner of `corelog cluster balance` for a cluster that grows by a tenth, at three sizes.
//! Each line has the times in ms, and their ratios.

use std::hint::black_box;
use std::time::Instant;

use corelog_core::balance::{Broker, Goal, Partition, Resources, plan};
use corelog_core::metadata::record::BrokerId;

/// The numbers of brokers, topics and partitions at a scale.
type Shape = fn(usize) -> [usize; 3];

fn milliseconds([brokers, topics, partitions]: [usize; 3], racks: usize) -> f64 {
    let id = |number: usize| BrokerId(number as i32);
    let broker = |n| Broker {
        id: id(n),
        rack: Some((n % racks).to_string()),
        is_available: true,
        resources: Resources::default(),
    };
    let partition = |index: usize| {
        let topic = index / (partitions / topics);
        let random = (index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        let replicas = (index..index + 3).map(|n| id(n % (brokers / 10 * 9))).collect();
        Partition { topic, replicas, bytes: random << (topic % 8), ..Partition::default() }
    };
    let partitions = Vec::from_iter((0..partitions).map(partition));
    let brokers = Vec::from_iter((0..brokers).map(broker));
    let started = Instant::now();
    black_box(plan(&brokers, &partitions, Goal::Balance).expect("a balance has enough brokers"));
    started.elapsed().as_secs_f64() * 1e3
}

fn main() {
    let shapes: [(&str, Shape); 4] = [
        ("partitions", |scale| [100, 50, 10_000 * scale]),
        ("topics", |scale| [100, 1_000 * scale, 10_000 * scale]),
        ("brokers", |scale| [10 * scale, 500, 100_000]),
        ("all", |scale| [10 * scale, 50 * scale, 10_000 * scale]),
    ];
    for (grown, shape) in shapes {
        for (name, racks) in [("no racks", 1), ("3 racks", 3), ("a rack each", usize::MAX)] {
            let [a, b, c] = [1, 10, 100].map(|scale| milliseconds(shape(scale), racks));
            println!("{grown:11}{name:12}{a:8.1}{b:8.1}{c:8.1}{:7.1}{:6.1}", b / a, c / b);
        }
    }
}
