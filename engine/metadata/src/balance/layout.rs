//! The assignment while it is planned, with brokers and racks numbered from 0. Partitions are
//! numbered in their [`Order`], so that a sweep reads memory in sequence.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{Broker, Goal, Move, Partition};
use crate::metadata::record::BrokerId;

/// Sizes come from peers. With this bound no product of sizes overflows.
const LARGEST: u64 = 1 << 48;

#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) id: BrokerId,
    pub(super) rack: usize,
    pub(super) is_available: bool,
    /// It is evacuated or unregistered, so no new assignment may name it.
    pub(super) is_leaving: bool,
}

#[derive(Debug)]
pub(super) struct Layout<'a> {
    partitions: &'a [Partition],
    /// The position in the input and the size of each partition.
    sources: Vec<(usize, u64)>,
    pub(super) nodes: Vec<Node>,
    pub(super) racks: usize,
    /// The nodes of each partition.
    pub(super) replicas: Vec<Vec<usize>>,
}

/// The partitions that the goal may change, largest first.
#[derive(Debug)]
pub(super) struct Order {
    /// Equal sizes alternate between topics, so that no topic moves as a whole.
    pub(super) all: Vec<usize>,
    /// By topic, without the topics that have one partition.
    pub(super) topics: Vec<Vec<usize>>,
}

impl<'a> Layout<'a> {
    pub(super) fn new(
        brokers: &[Broker],
        partitions: &'a [Partition],
        goal: Goal,
    ) -> (Layout<'a>, Order) {
        let brokers: BTreeMap<_, _> = brokers.iter().map(|broker| (broker.id, broker)).collect();
        let (mut racks, mut numbers, mut nodes) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (&id, broker) in &brokers {
            let next = racks.len();
            let rack = *racks.entry(broker.rack.as_deref()).or_insert(next);
            let is_leaving = goal == Goal::Evacuate(id);
            let is_available = broker.is_available && !is_leaving;
            numbers.insert(id, nodes.len());
            nodes.push(Node { id, rack, is_available, is_leaving });
        }
        let mut number = |&id: &BrokerId| {
            *numbers.entry(id).or_insert_with(|| {
                nodes.push(Node { id, rack: 0, is_available: false, is_leaving: true });
                nodes.len() - 1
            })
        };
        let (sources, order) = sorted(partitions, |one| may_change(one, goal, &brokers));
        let inputs = sources.iter().map(|(at, _)| &partitions[*at]);
        let replicas = inputs.map(|one| one.replicas.iter().map(&mut number).collect()).collect();
        (Layout { partitions, sources, nodes, racks: racks.len().max(1), replicas }, order)
    }

    pub(super) fn bytes(&self, partition: usize) -> i128 {
        self.sources[partition].1.min(LARGEST).into()
    }

    /// A partition's position in the input.
    pub(super) fn position(&self, partition: usize) -> usize {
        self.sources[partition].0
    }

    pub(super) fn input(&self, partition: usize) -> &Partition {
        &self.partitions[self.position(partition)]
    }

    /// The number of a partition's replicas that stay in a rack.
    pub(super) fn in_rack(&self, partition: usize, rack: usize) -> usize {
        let nodes = self.replicas[partition].iter().map(|node| &self.nodes[*node]);
        nodes.filter(|node| node.rack == rack && !node.is_leaving).count()
    }

    /// The differences from the input. The order of followers is none.
    pub(super) fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for (&(partition, _), after) in self.sources.iter().zip(&self.replicas) {
            let before = &self.partitions[partition];
            let ids = || after.iter().map(|node| self.nodes[*node].id);
            let is_same = after.len() == before.replicas.len()
                && ids().next() == before.replicas.first().copied()
                && ids().all(|id| before.replicas.contains(&id));
            if !is_same {
                moves.push(Move { partition, replicas: ids().collect() });
            }
        }
        moves.sort_unstable_by_key(|one| one.partition);
        moves
    }
}

fn may_change(partition: &Partition, goal: Goal, brokers: &BTreeMap<BrokerId, &Broker>) -> bool {
    let Partition { replicas, is_pinned, .. } = partition;
    let is_concerned = match goal {
        Goal::Balance => replicas.iter().all(|id| brokers.contains_key(id)),
        Goal::Evacuate(broker) => replicas.contains(&broker),
        Goal::Factor { topic, factor } => partition.topic == topic && replicas.len() != factor,
    };
    is_concerned && !is_pinned && !replicas.is_empty()
}

/// The positions and sizes of the partitions that may change, in their order, then of the others.
fn sorted(
    partitions: &[Partition],
    may_change: impl Fn(&Partition) -> bool,
) -> (Vec<(usize, u64)>, Order) {
    let mut topics: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    let (mut keys, mut others) = (Vec::new(), Vec::new());
    for (at, partition) in partitions.iter().enumerate() {
        if may_change(partition) {
            let siblings = topics.entry(partition.topic).or_default();
            keys.push((Reverse(partition.bytes), siblings.len(), at));
            siblings.push(at);
        } else {
            others.push((at, partition.bytes));
        }
    }
    keys.sort_unstable();
    let mut numbers = vec![0; partitions.len()];
    keys.iter().enumerate().for_each(|(number, (.., at))| numbers[*at] = number);
    let mut topics: Vec<_> = topics.into_values().filter(|topic| topic.len() > 1).collect();
    for topic in &mut topics {
        topic.iter_mut().for_each(|at| *at = numbers[*at]);
        topic.sort_unstable();
    }
    topics.sort_by_cached_key(|topic| keys[topic[topic.len() / 2]].0);
    let order = Order { all: (0..keys.len()).collect(), topics };
    (keys.into_iter().map(|(bytes, _, at)| (at, bytes.0)).chain(others).collect(), order)
}
