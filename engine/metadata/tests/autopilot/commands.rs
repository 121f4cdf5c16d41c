//! The plan of `corelog cluster balance`, with the figures of the brokers' reports.

use corelog_metadata::autopilot::figures;
use corelog_metadata::autopilot::settings::Mode;
use corelog_metadata::balance::{self, Broker, Goal, Partition, Resources};
use corelog_metadata::metadata::image::Reason;
use corelog_metadata::metadata::record::BrokerId;

use crate::cases::{MIB, cluster, leaders, node};
use crate::checker::numbers;
use crate::events::Shape;
use crate::run::{Run, most};
use crate::traffic::{GIB, Topic};
use crate::world::ids;

/// Carries out a balance as an operator's moves. Returns the number of copies.
pub(crate) fn balance(run: &mut Run) -> usize {
    run.rounds(2);
    let world = &mut run.world;
    let mut brokers = Vec::from_iter((0..).zip(&world.nodes).map(|(id, node)| Broker {
        id: BrokerId(id),
        rack: Some(node.rack.to_string()),
        is_available: true,
        resources: Resources::default(),
    }));
    let mut partitions = Vec::from_iter(world.parts.iter().map(|part| Partition {
        topic: part.topic,
        replicas: ids(&part.replicas),
        bytes: world.bytes(part) as u64,
        ..Partition::default()
    }));
    let names = Vec::from_iter(world.parts.iter().map(|part| part.id));
    let reports = world.reports.iter().map(|(id, it)| (*id, &*it.report)).collect();
    assert!(figures::apply(&reports, &names, &mut brokers, &mut partitions));
    let moves = balance::plan(&brokers, &partitions, Goal::Balance).expect("a balance never fails");
    for one in &moves {
        world.reassign(one.partition, Some(&numbers(&one.replicas)), Reason::Operator);
    }
    let copies = world.moving.len();
    while !run.world.moving.is_empty() {
        run.rounds(1);
    }
    run.rounds(20);
    copies
}

pub(crate) fn pause(run: &mut Run) {
    run.world.set_mode(Mode::Off);
}

#[test]
fn a_balance_spreads_hot_but_small_topics_over_a_fourth_node() {
    for cold in [0.0, 8.0 * MIB, GIB] {
        let hot = Topic::plain(3, MIB, 1e6);
        let mut run = cluster("aaa", &[Topic::plain(24, cold, 0.0), hot.clone(), hot]);
        pause(&mut run);
        run.world.add_node(node(b'a'.into()));
        for has_copies in [true, false] {
            assert_eq!(balance(&mut run) > 0, has_copies, "{cold}");
            let mut hot = leaders(&run, 1);
            hot.sort_unstable();
            assert_eq!(hot, [1, 1, 2, 2], "{cold}");
        }
    }
}

#[test]
fn a_balance_goes_by_the_sizes_of_disks_and_by_shards() {
    for (seed, racks) in [(0, 1), (1, 4), (2, 3)] {
        let shape = Shape { brokers: 12, racks, partitions: 1200, has_waves: false };
        let mut run = Run::new(shape.world(seed, 12));
        pause(&mut run);
        assert!(most(&run.uses()) > 1.2 && most(&run.loads()) > 1.1);
        balance(&mut run);
        let [load, disk] = [run.loads(), run.uses()].map(|shares| most(&shares));
        assert!(load <= 1.1 && disk <= 1.1, "seed {seed}: {load} {disk}");
    }
}
