//! The assignment while it is planned, with brokers and racks numbered from 0. Partitions are
//! numbered in their [`Order`], so that a sweep reads memory in sequence.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{Broker, Cause, Move, Partition, Resources};
use crate::metadata::record::BrokerId;

#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) id: BrokerId,
    pub(super) rack: usize,
    pub(super) is_available: bool,
    /// It is evacuated or unregistered, so no new assignment may name it.
    pub(super) is_leaving: bool,
    /// Whether its own excess or lack of load is a reason for a move.
    pub(super) is_in_focus: bool,
    /// Its room shrinks with each replica that it gets. One that leaves frees its space only later.
    pub(super) resources: Resources,
}

/// The figures of a partition that sweeps read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) bytes: u64,
    /// The load of a replica that leads as often as the others.
    pub(super) shared_load: u64,
    pub(super) leader_load: u64,
}

impl Size {
    fn of(partition: &Partition) -> Size {
        let Partition { bytes, load, leader_load, .. } = *partition;
        let share = leader_load / partition.replicas.len().max(1) as u64;
        Size { bytes, shared_load: load.saturating_add(share), leader_load }
    }
}

#[derive(Debug)]
pub(super) struct Layout<'a> {
    partitions: &'a [Partition],
    /// The position in the input and the size of each partition.
    sources: Vec<(usize, Size)>,
    causes: Vec<Option<Cause>>,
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
    /// `is_concerned` also gets whether all the partition's brokers are registered.
    pub(super) fn new(
        brokers: &[Broker],
        partitions: &'a [Partition],
        is_leaving: impl Fn(BrokerId) -> bool,
        is_concerned: impl Fn(&Partition, bool) -> bool,
    ) -> (Layout<'a>, Order) {
        let brokers: BTreeMap<_, _> = brokers.iter().map(|broker| (broker.id, broker)).collect();
        let (mut racks, mut numbers, mut nodes) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for (&id, broker) in &brokers {
            let next = racks.len();
            let rack = *racks.entry(broker.rack.as_deref()).or_insert(next);
            let (is_leaving, resources) = (is_leaving(id), broker.resources);
            let is_available = broker.is_available && !is_leaving;
            numbers.insert(id, nodes.len());
            nodes.push(Node { id, rack, is_available, is_leaving, is_in_focus: true, resources });
        }
        let mut number = |&id: &BrokerId| {
            *numbers.entry(id).or_insert_with(|| {
                let (is_available, is_leaving, resources) = (false, true, Resources::default());
                let is_in_focus = false;
                nodes.push(Node { id, rack: 0, is_available, is_leaving, is_in_focus, resources });
                nodes.len() - 1
            })
        };
        let (positions, order) = sorted(partitions, |one| {
            let is_registered = || one.replicas.iter().all(|id| brokers.contains_key(id));
            !one.is_pinned && !one.replicas.is_empty() && is_concerned(one, is_registered())
        });
        let sources = Vec::from_iter(positions.iter().map(|at| (*at, Size::of(&partitions[*at]))));
        let inputs = positions.iter().map(|at| &partitions[*at]);
        let replicas = inputs.map(|one| one.replicas.iter().map(&mut number).collect()).collect();
        let (causes, racks) = (vec![None; partitions.len()], racks.len().max(1));
        (Layout { partitions, sources, causes, nodes, racks, replicas }, order)
    }

    pub(super) fn size(&self, partition: usize) -> Size {
        self.sources[partition].1
    }

    /// Whether a broker may take a replica of a partition.
    pub(super) fn has_room(&self, node: usize, partition: usize) -> bool {
        let Resources { room, free_replicas, .. } = self.nodes[node].resources;
        room.is_none_or(|room| room > self.size(partition).bytes) && free_replicas != Some(0)
    }

    /// Takes a new replica off its broker's room.
    pub(super) fn occupy(&mut self, node: usize, partition: usize) {
        let bytes = self.size(partition).bytes;
        let Resources { room, free_replicas, .. } = &mut self.nodes[node].resources;
        *room = room.map(|room| room.saturating_sub(bytes));
        *free_replicas = free_replicas.map(|count| count.saturating_sub(1));
    }

    /// Notes why a partition has changed.
    pub(super) fn explain(&mut self, partition: usize, cause: Cause) {
        self.causes[partition] = Some(self.causes[partition].map_or(cause, |old| old.min(cause)));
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
        for (number, after) in self.replicas.iter().enumerate() {
            let (partition, Some(cause)) = (self.position(number), self.causes[number]) else {
                continue;
            };
            let before = &self.partitions[partition];
            let ids = || after.iter().map(|node| self.nodes[*node].id);
            let is_same = after.len() == before.replicas.len()
                && ids().next() == before.replicas.first().copied()
                && ids().all(|id| before.replicas.contains(&id));
            if !is_same {
                moves.push(Move { partition, replicas: ids().collect(), cause });
            }
        }
        moves.sort_unstable_by_key(|one| one.partition);
        moves
    }
}

/// The positions of the partitions that may change, in their order, then of the others.
fn sorted(
    partitions: &[Partition],
    may_change: impl Fn(&Partition) -> bool,
) -> (Vec<usize>, Order) {
    let mut topics: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    let (mut keys, mut others) = (Vec::new(), Vec::new());
    for (at, partition) in partitions.iter().enumerate() {
        if may_change(partition) {
            let siblings = topics.entry(partition.topic).or_default();
            keys.push((Reverse(partition.bytes), siblings.len(), at));
            siblings.push(at);
        } else {
            others.push(at);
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
    (keys.into_iter().map(|(.., at)| at).chain(others).collect(), order)
}
