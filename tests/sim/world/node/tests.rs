//! Several nodes in one environment.

use super::*;
use crate::sim::rng::Rng;
use crate::sim::scenario::{BatchSizes, Faults};
use crate::sim::trace::Detail;

fn start(node: &mut Node, env: &mut Env) -> Step<()> {
    for setup in node.boot(env)?.expect("no faults").shards {
        let (id, effects) = (setup.id, node.start_shard(setup, env));
        node.perform(env, id, effects)?;
    }
    node.tell_space(env);
    Ok(())
}

/// Runs for ten seconds; returns the turns of each node.
fn run(nodes: &mut [Node; 2], env: &mut Env) -> Step<[u32; 2]> {
    let (until, mut turns) = (env.now + 10_000_000, [0; 2]);
    while env.now < until {
        let Some(((at, _), Due::Node(id, due))) = env.queue.pop_first() else {
            return broken("no node has an event");
        };
        env.now = env.now.max(at);
        let node = &mut nodes[id.0 as usize];
        if let Some(shard) = node.on_due(env, due)? {
            let (effects, only_time) = node.take_turn(env, shard)?;
            node.perform(env, shard, effects)?;
            node.end_turn(env, shard, only_time)?;
            turns[id.0 as usize] += 1;
        }
    }
    Ok(turns)
}

#[test]
fn a_node_crashes_and_restarts_beside_another_with_its_own_clock() -> Step<()> {
    let mut env = Env::new(1, Rng::stream(1, "setup"), Faults::default(), Detail::Hash);
    let clocks = [(0, Clock::default()), (1, Clock { ahead_us: 3_000_000, skew_ms: -7_000 })];
    let mut nodes = clocks.map(|(id, clock)| {
        let mut rng = Rng::stream(id as u64, "node");
        let geometry = Geometry::draw(BatchSizes::draw(&mut rng), &mut rng);
        Node::new(BrokerId(id), clock, geometry, Directories::draw(rng))
    });
    nodes.iter_mut().try_for_each(|node| start(node, &mut env))?;
    assert!(!run(&mut nodes, &mut env)?.contains(&0));
    let [first, second] = nodes.each_ref().map(|node| node.time(&env));
    assert_eq!(second.instant.0 - first.instant.0, 3_000_000);
    assert_eq!(second.wall.0 - first.wall.0, -7_000);

    nodes[0].crash(&mut env, End::Sudden);
    assert_eq!(run(&mut nodes, &mut env)?.map(|turns| turns > 0), [false, true]);
    start(&mut nodes[0], &mut env)?;
    assert!(!run(&mut nodes, &mut env)?.contains(&0));
    assert_eq!(nodes.each_ref().map(|node| node.start), [2, 1]);
    assert!(nodes.iter().all(Node::has_journals));
    Ok(())
}
