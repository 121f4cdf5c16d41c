//! The assignment while it is planned, with brokers and racks numbered from 0.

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
    pub(super) partitions: &'a [Partition],
    goal: Goal,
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
    pub(super) fn new(brokers: &[Broker], partitions: &'a [Partition], goal: Goal) -> Layout<'a> {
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
        let numbered = partitions.iter().map(|one| one.replicas.iter().map(&mut number).collect());
        let replicas = numbered.collect();
        Layout { partitions, goal, nodes, racks: racks.len().max(1), replicas }
    }

    pub(super) fn bytes(&self, partition: usize) -> i128 {
        self.partitions[partition].bytes.min(LARGEST).into()
    }

    /// The number of a partition's replicas that stay in a rack.
    pub(super) fn in_rack(&self, partition: usize, rack: usize) -> usize {
        let nodes = self.replicas[partition].iter().map(|node| &self.nodes[*node]);
        nodes.filter(|node| node.rack == rack && !node.is_leaving).count()
    }

    fn may_change(&self, index: usize) -> bool {
        let partition = &self.partitions[index];
        let is_concerned = match self.goal {
            Goal::Balance => self.replicas[index].iter().all(|node| !self.nodes[*node].is_leaving),
            Goal::Evacuate(broker) => partition.replicas.contains(&broker),
            Goal::Factor { topic, factor } => {
                partition.topic == topic && partition.replicas.len() != factor
            }
        };
        is_concerned && !partition.is_pinned && !partition.replicas.is_empty()
    }

    pub(super) fn order(&self) -> Order {
        let mut topics: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        let mut keys = Vec::new();
        for index in (0..self.partitions.len()).filter(|index| self.may_change(*index)) {
            let Partition { topic, bytes, .. } = self.partitions[index];
            let siblings = topics.entry(topic).or_default();
            keys.push((Reverse(bytes), siblings.len(), index));
            siblings.push(index);
        }
        keys.sort_unstable();
        let mut topics: Vec<_> = topics.into_values().filter(|topic| topic.len() > 1).collect();
        for topic in &mut topics {
            topic.sort_by_key(|index| Reverse(self.partitions[*index].bytes));
        }
        topics.sort_by_key(|topic| Reverse(self.partitions[topic[topic.len() / 2]].bytes));
        Order { all: keys.into_iter().map(|(.., index)| index).collect(), topics }
    }

    /// The differences from the input. The order of followers is none.
    pub(super) fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for (partition, (before, after)) in self.partitions.iter().zip(&self.replicas).enumerate() {
            let ids = || after.iter().map(|node| self.nodes[*node].id);
            let is_same = after.len() == before.replicas.len()
                && ids().next() == before.replicas.first().copied()
                && ids().all(|id| before.replicas.contains(&id));
            if !is_same {
                moves.push(Move { partition, replicas: ids().collect() });
            }
        }
        moves
    }
}
