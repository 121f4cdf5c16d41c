//! The assignment while it is planned, with brokers and racks numbered from 0. Partitions are
//! numbered in their [`Order`], so that a sweep reads memory in sequence.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::lists::Lists;
use super::{Broker, Cause, Move, Partition, Resources};
use crate::metadata::record::BrokerId;

#[derive(Clone, Copy, Debug)]
pub(super) struct Node {
    pub(super) id: BrokerId,
    pub(super) rack: usize,
    pub(super) is_available: bool,
    /// It is evacuated or unregistered, so no new assignment may name it.
    pub(super) is_leaving: bool,
    /// Whether it has a replica in the input.
    pub(super) is_used: bool,
    /// Whether its own excess or lack of load is a reason for a move.
    pub(super) is_in_focus: bool,
    /// Its room shrinks with each replica that it gets. One that leaves frees its space only later.
    pub(super) resources: Resources,
}

/// The figures of a partition that sweeps read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) bytes: u64,
    pub(super) load: u64,
    /// The load of a replica that leads as often as the others.
    pub(super) shared_load: u64,
    pub(super) leader_load: u64,
    pub(super) is_guessed: bool,
}

impl Size {
    fn of(partition: &Partition) -> Size {
        let Partition { bytes, load, leader_load, is_guessed, .. } = *partition;
        let share = leader_load / partition.replicas.len().max(1) as u64;
        Size { bytes, load, shared_load: load.saturating_add(share), leader_load, is_guessed }
    }
}

#[derive(Clone, Copy, Debug)]
struct Source {
    /// In the input.
    position: usize,
    topic: usize,
    size: Size,
}

#[derive(Debug)]
pub(super) struct Layout<'a> {
    partitions: &'a [Partition],
    sources: Vec<Source>,
    causes: Vec<Option<Cause>>,
    /// The nodes of each partition in the input, by its position there.
    initial: Lists,
    /// Whether the plan takes a broker beyond its even share of each topic.
    gathered: Vec<bool>,
    pub(super) nodes: Vec<Node>,
    pub(super) racks: usize,
    /// The nodes of each partition.
    pub(super) replicas: Lists,
    /// All partitions of each topic, ascending. Topics are numbered from 0 too.
    pub(super) topics: Vec<Vec<usize>>,
    /// Whether the moves may happen in any order, and some of them never.
    pub(super) is_piecemeal: bool,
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
        let (mut nodes, racks) = registered(brokers, is_leaving);
        let known = nodes.len();
        let initial = numbered(&mut nodes, partitions);
        let (sorted, changeable) = sorted(partitions, |position, one| {
            let is_registered = initial[position].iter().all(|node| *node < known);
            !one.is_pinned && !one.replicas.is_empty() && is_concerned(one, is_registered)
        });
        let count = initial.iter().map(<[usize]>::len).sum();
        let (mut replicas, mut topics) = (Lists::with_capacity(sorted.len(), count), Vec::new());
        for (number, Source { position, topic, .. }) in sorted.iter().enumerate() {
            replicas.push(initial[*position].iter().copied());
            topics.resize(topics.len().max(topic + 1), Vec::new());
            topics[*topic].push(number);
        }
        let open = |all: &Vec<usize>| {
            let count = all.partition_point(|number| *number < changeable);
            (count > 1).then(|| all[..count].to_vec())
        };
        let mut order = Order {
            all: (0..changeable).collect(),
            topics: topics.iter().filter_map(open).collect(),
        };
        order.topics.sort_by_cached_key(|all| Reverse(sorted[all[all.len() / 2]].size.bytes));
        let layout = Layout {
            partitions,
            sources: sorted,
            causes: vec![None; partitions.len()],
            initial,
            gathered: vec![false; topics.len()],
            nodes,
            racks,
            replicas,
            topics,
            is_piecemeal: false,
        };
        (layout, order)
    }

    pub(super) fn size(&self, partition: usize) -> Size {
        self.sources[partition].size
    }

    pub(super) fn topic(&self, partition: usize) -> usize {
        self.sources[partition].topic
    }

    /// A partition's nodes in the input.
    pub(super) fn initial(&self, partition: usize) -> &[usize] {
        &self.initial[self.position(partition)]
    }

    /// The same, if the plan has touched it.
    pub(super) fn before(&self, partition: usize) -> Option<&[usize]> {
        self.causes[partition].map(|_| self.initial(partition))
    }

    /// Notes that a partition's move takes a broker beyond its even share of the topic.
    pub(super) fn note_gathering(&mut self, partition: usize) {
        self.gathered[self.sources[partition].topic] = true;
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
        self.sources[partition].position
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
            let (Some(before), Some(cause)) = (self.before(number), self.causes[number]) else {
                continue;
            };
            let is_same = after.len() == before.len()
                && after.first() == before.first()
                && after.iter().all(|node| before.contains(node));
            if !is_same {
                let replicas = after.iter().map(|node| self.nodes[*node].id).collect();
                let gathers = self.gathered[self.topic(number)];
                moves.push(Move { partition: self.position(number), replicas, cause, gathers });
            }
        }
        moves.sort_unstable_by_key(|one| one.partition);
        moves
    }
}

/// The nodes of the brokers by their ids, and the number of racks.
fn registered(brokers: &[Broker], is_leaving: impl Fn(BrokerId) -> bool) -> (Vec<Node>, usize) {
    let brokers: BTreeMap<_, _> = brokers.iter().map(|broker| (broker.id, broker)).collect();
    let (mut racks, mut nodes) = (BTreeMap::new(), Vec::new());
    for (&id, broker) in &brokers {
        let next = racks.len();
        nodes.push(Node {
            id,
            rack: *racks.entry(broker.rack.as_deref()).or_insert(next),
            is_available: broker.is_available && !is_leaving(id),
            is_leaving: is_leaving(id),
            is_used: false,
            is_in_focus: true,
            resources: broker.resources,
        });
    }
    (nodes, racks.len().max(1))
}

/// The nodes of each partition. Brokers that are not registered get the next numbers.
fn numbered(nodes: &mut Vec<Node>, partitions: &[Partition]) -> Lists {
    let mut numbers = Vec::from_iter(nodes.iter().map(|node| node.id).zip(0..));
    let mut number = |&id: &BrokerId| {
        let at = numbers.binary_search_by_key(&id, |(id, _)| *id).unwrap_or_else(|at| {
            numbers.insert(at, (id, nodes.len()));
            nodes.push(Node {
                id,
                rack: 0,
                is_available: false,
                is_leaving: true,
                is_used: true,
                is_in_focus: false,
                resources: Resources::default(),
            });
            at
        });
        let node: usize = numbers[at].1;
        nodes[node].is_used = true;
        node
    };
    let mut lists = Lists::with_capacity(partitions.len(), 3 * partitions.len());
    partitions.iter().for_each(|one| lists.push(one.replicas.iter().map(&mut number)));
    lists
}

/// The partitions that may change, in their order, and then the others. Also the number of the
/// former.
fn sorted(
    partitions: &[Partition],
    may_change: impl Fn(usize, &Partition) -> bool,
) -> (Vec<Source>, usize) {
    // Each topic's number, and its partitions so far that may change.
    let mut topics: BTreeMap<usize, (usize, u32)> = BTreeMap::new();
    let mut sources = Vec::with_capacity(partitions.len());
    let (mut keys, mut others) = (Vec::with_capacity(partitions.len()), Vec::new());
    for run in partitions.chunk_by(|a, b| a.topic == b.topic) {
        let next = topics.len();
        let (topic, siblings) = topics.entry(run[0].topic).or_insert((next, 0));
        for partition in run {
            let position = sources.len();
            sources.push(Source { position, topic: *topic, size: Size::of(partition) });
            if may_change(position, partition) {
                // One number compares faster than its three parts.
                let rest = u64::from(*siblings) << 32 | position as u64;
                keys.push(u128::from(!partition.bytes) << 64 | u128::from(rest));
                *siblings += 1;
            } else {
                others.push(position);
            }
        }
    }
    keys.sort_unstable();
    let positions = keys.iter().map(|key| *key as u32 as usize).chain(others);
    (positions.map(|position| sources[position]).collect(), keys.len())
}
