//! The rule that no move gathers a topic: none takes a broker further beyond its even share than
//! any broker has lately been, unless its line says that a higher goal demands it.

use std::collections::BTreeMap;

use corelog_metadata::autopilot::round::{Decision, Move};
use corelog_metadata::metadata::image::Reason;

use crate::checker::numbers;
use crate::traffic::HOUR;
use crate::world::{Node, Part, World, without};

/// What the line of a move says whose plan gathers the topic.
pub(crate) const EXCUSE: &str = "no move that keeps the topic evenly spread suffices";

/// The planner knows the brokers' sizes only from their reports, so shares have a margin.
const MARGIN: f64 = 0.15;

/// The moves of one plan begin within this time.
const PLAN: u64 = 5 * HOUR;

/// The least and the greatest figure for a node's even share of so many replicas or leaders.
fn share(world: &World, node: usize, total: usize) -> [usize; 2] {
    let used = Vec::from_iter(world.nodes.iter().filter(|it| it.is_up && !it.held.is_empty()));
    let size = |of: fn(&Node) -> f64| {
        of(&world.nodes[node]) * world.nodes.len() as f64 / world.nodes.iter().map(of).sum::<f64>()
    };
    let sizes = [size(|it| it.capacity), size(|it| it.shards.into())];
    let least = (sizes[0].min(sizes[1]) * (1.0 - MARGIN), world.nodes.len());
    let most = (sizes[0].max(sizes[1]) * (1.0 + MARGIN), used.len());
    [least, most].map(|(size, nodes)| (total as f64 * size.max(1.0) / nodes as f64).ceil() as usize)
}

/// Counts are no higher goal, so a topic without load and bytes has no excuse.
fn is_excused(world: &World, one: &Move, part: &Part) -> bool {
    let has_weight = world.loads(part)[0] > 0.0 || world.bytes(part) > 0.0;
    one.line.text.contains(EXCUSE) && (one.reason < Reason::Load || has_weight)
}

pub(crate) fn is_worsened(world: &World, decision: &Decision) -> bool {
    let moves = decision.moves.iter().filter_map(|one| {
        Some((one, &world.parts[world.number(one.partition)], numbers(one.replicas.as_ref()?)))
    });
    let moves = Vec::from_iter(moves);
    // While replicas move, leaderships are planned for the places that those will have.
    let is_still = world.moving.is_empty()
        && moves.iter().all(|(_, part, after)| without(after, &part.replicas).is_empty())
        && !decision.lines.iter().any(|line| line.text.starts_with("Has planned"));
    let mut gains: BTreeMap<(usize, usize), usize> = BTreeMap::new();
    for (_, part, after) in moves.iter().filter(|(one, part, _)| !is_excused(world, one, part)) {
        let gainers = match is_still {
            true => without(&after[..1], part.leader.as_slice()),
            false => without(after, &part.wanted()),
        };
        gainers.into_iter().for_each(|node| *gains.entry((part.topic, node)).or_default() += 1);
    }
    gains.into_iter().any(|((topic, node), gain)| {
        let (it, first, _) = &world.topics[topic];
        let (mut now, mut lately) =
            (vec![0_usize; world.nodes.len()], vec![0_usize; world.nodes.len()]);
        for part in &world.parts[*first..*first + it.partitions] {
            let holders = if is_still { Vec::from_iter(part.leader) } else { part.wanted() };
            let is_recent = !is_still && part.copied_at.is_some_and(|at| world.round < at + PLAN);
            holders.iter().for_each(|node| now[*node] += 1);
            let left = part.left.iter().filter(|_| is_recent);
            holders.iter().chain(left).for_each(|node| lately[*node] += 1);
        }
        let total = it.partitions * if is_still { 1 } else { it.factor };
        let excess = (now[node] + gain).saturating_sub(share(world, node, total)[1]);
        let earlier = |other: usize| lately[other].saturating_sub(share(world, other, total)[0]);
        excess > 0 && (0..world.nodes.len()).all(|other| excess > earlier(other))
    })
}
