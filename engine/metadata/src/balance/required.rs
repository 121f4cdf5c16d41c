//! The moves that a goal requires whatever the load: off a leaving broker or a filling disk, to
//! another replication factor, and into more racks. The topic's spread, and then the load, only
//! choose the broker.

use super::layout::{Layout, Order};
use super::loads::{Amounts, Loads, Subject};
use super::ranking::{RACKS, Ranking};
use super::topics::Topics;
use super::{Cause, TooFewBrokers};
use crate::metadata::record::BrokerId;

/// Chooses the brokers of new replicas. Partitions must come in the order of their sizes.
struct Chooser {
    loads: Loads,
    /// By the cost of an idle partition of this size, whose bytes are a power of two.
    ranking: Ranking,
    size: Amounts,
    topics: Topics,
    /// The room of the brokers, where it does not bind. The topic's spread does not fill them.
    spare: Vec<Option<u64>>,
}

impl Chooser {
    fn new(layout: &Layout<'_>) -> Chooser {
        let (loads, size) = (Loads::new(layout, Subject::Replicas), Amounts::idle(1));
        let ranking = Ranking::new(layout, |node| loads.cost(node, size));
        let (topics, spare) =
            (Topics::new(layout, Subject::Replicas), vec![None; layout.nodes.len()]);
        Chooser { loads, ranking, size, topics, spare }
    }

    fn add(&mut self, layout: &mut Layout<'_>, node: usize, partition: usize) {
        layout.occupy(node, partition);
        if self.gathers(layout, node, partition) {
            layout.note_gathering(partition);
        }
        let bytes = layout.size(partition).bytes;
        self.spare[node] = self.spare[node].map(|room| room.saturating_sub(bytes));
        self.topics.add(layout, partition, node);
        self.loads.add(node, self.loads.amounts(layout, partition));
        self.ranking.set(layout, node, self.loads.cost(node, self.size));
    }

    fn remove(&mut self, layout: &Layout<'_>, node: usize, partition: usize) {
        self.topics.remove(layout, partition, node);
        self.loads.remove(node, self.loads.amounts(layout, partition));
        self.ranking.set(layout, node, self.loads.cost(node, self.size));
    }

    /// Whether a replica takes a broker beyond its even share of the topic.
    fn gathers(&self, layout: &Layout<'_>, node: usize, partition: usize) -> bool {
        self.topics.excess_after(layout.topic(partition), node) > 0
    }

    /// Orders a partition's replicas by how much their leaving helps.
    fn burden(&self, layout: &Layout<'_>, node: usize, partition: usize) -> (i64, i128) {
        let excess = self.topics.excess(layout.topic(partition), node).max(0);
        (excess, self.loads.cost(node, self.loads.amounts(layout, partition)))
    }

    /// A free broker in the racks with the fewest replicas of the partition. It stays within its
    /// share of the topic if any does, and has little load.
    fn best_broker(&mut self, layout: &Layout<'_>, partition: usize) -> Option<usize> {
        let (amounts, bytes) =
            (self.loads.amounts(layout, partition), layout.size(partition).bytes);
        let size = Amounts::idle(1 << bytes.max(1).ilog2());
        if std::mem::replace(&mut self.size, size) != size {
            self.ranking = Ranking::new(layout, |node| self.loads.cost(node, size));
        }
        let key = |node: usize| {
            let excess = match self.spare[node] {
                Some(room) if room <= bytes => i64::MAX,
                _ => self.topics.excess_after(layout.topic(partition), node).max(0),
            };
            let crowding = layout.in_rack(partition, layout.nodes[node].rack);
            (crowding, excess, self.loads.cost(node, amounts), node)
        };
        let best_in = |rack: usize| {
            self.ranking.free_in(rack, layout, partition).map(|(_, node)| key(node)).min()
        };
        let racks = || self.ranking.racks().map(|(_, rack)| rack);
        let empty = racks().filter(|rack| layout.in_rack(partition, *rack) == 0);
        // Without an empty rack, no more racks than replicas have room.
        let best = empty.filter_map(best_in).take(RACKS).min();
        let (_, excess, _, node) = best.or_else(|| racks().filter_map(best_in).min())?;
        if excess == 0 {
            return Some(node);
        }
        let is_free = |node: &usize| {
            layout.nodes[*node].is_available
                && !layout.replicas[partition].contains(node)
                && layout.has_room(*node, partition)
        };
        (0..layout.nodes.len()).filter(is_free).min_by_key(|node| key(*node))
    }
}

/// Replaces the replicas on leaving brokers, and sets the replication factor if one is given.
pub(super) fn resize(
    layout: &mut Layout<'_>,
    order: &Order,
    factor: Option<usize>,
) -> Result<(), TooFewBrokers> {
    let mut chooser = Chooser::new(layout);
    for (node, spare) in layout.nodes.iter_mut().zip(&mut chooser.spare) {
        (*spare, node.resources.free_replicas) = (node.resources.room.take(), None);
    }
    for &partition in &order.all {
        let before = layout.replicas[partition].len();
        chooser.topics.resize(layout.topic(partition), before, factor.unwrap_or(before));
    }
    for &partition in &order.all {
        layout.explain(partition, Cause::Required);
        let factor = factor.unwrap_or(layout.replicas[partition].len());
        let nodes = &layout.nodes;
        layout.replicas.edit(partition, |all| all.retain(|node| !nodes[*node].is_leaving));
        while layout.replicas[partition].len() > factor {
            let position = most_dispensable(layout, &chooser, partition);
            let node = layout.replicas.edit(partition, |all| all.remove(position));
            chooser.remove(layout, node, partition);
        }
        while layout.replicas[partition].len() < factor {
            let node = chooser.best_broker(layout, partition);
            let node =
                node.ok_or(TooFewBrokers { partition: layout.position(partition), factor })?;
            layout.replicas.edit(partition, |all| all.push(node));
            chooser.add(layout, node, partition);
        }
    }
    Ok(())
}

/// Replaces as many of the replicas on `gone` brokers as possible. Those on `dark` brokers, whose
/// whole rack is absent, go only to a rack that has less than its share of the partition.
pub(super) fn replace(
    layout: &mut Layout<'_>,
    order: &Order,
    gone: &[BrokerId],
    dark: &[BrokerId],
) {
    let mut chooser = Chooser::new(layout);
    for &partition in &order.all {
        let share = layout.replicas[partition].len().div_ceil(layout.racks);
        let mut lost = layout.replicas[partition].to_vec();
        lost.retain(|node| gone.contains(&layout.nodes[*node].id));
        lost.sort_by_key(|node| dark.contains(&layout.nodes[*node].id));
        for from in lost {
            let Some(to) = chooser.best_broker(layout, partition) else { break };
            let is_crowded = layout.in_rack(partition, layout.nodes[to].rack) >= share;
            if is_crowded && dark.contains(&layout.nodes[from].id) {
                break;
            }
            layout.replicas.edit(partition, |all| {
                all.retain(|node| *node != from);
                all.push(to);
            });
            layout.explain(partition, Cause::Required);
            chooser.add(layout, to, partition);
        }
    }
}

/// Takes so many bytes off each node, the largest replicas first. Those nodes must have no room. A
/// topic is gathered, and then a partition ends in fewer racks, only if nothing else helps.
pub(super) fn relieve(layout: &mut Layout<'_>, order: &Order, mut excess: Vec<u64>) {
    let mut chooser = Chooser::new(layout);
    for (keeps_racks, keeps_spread) in [(true, true), (true, false), (false, false)] {
        for &partition in &order.all {
            let bytes = layout.size(partition).bytes;
            let position = layout.replicas[partition].iter().position(|node| excess[*node] > 0);
            let Some(position) = position.filter(|_| bytes > 0) else { continue };
            let from = layout.replicas.edit(partition, |all| all.remove(position));
            let to = chooser.best_broker(layout, partition);
            let crowding = |node: usize| layout.in_rack(partition, layout.nodes[node].rack);
            let to = to.filter(|to| !keeps_racks || crowding(*to) <= crowding(from));
            let to = to.filter(|to| !keeps_spread || !chooser.gathers(layout, *to, partition));
            layout.replicas.edit(partition, |all| all.insert(position, to.unwrap_or(from)));
            if let Some(to) = to {
                excess[from] = excess[from].saturating_sub(bytes);
                layout.explain(partition, Cause::Required);
                chooser.remove(layout, from, partition);
                chooser.add(layout, to, partition);
            }
        }
    }
}

/// Moves replicas until no rack has two more of a partition than a rack with a free broker.
pub(super) fn fix_racks(layout: &mut Layout<'_>, order: &Order) {
    if layout.racks < 2 || !order.all.iter().any(|one| shares_a_rack(layout, *one)) {
        return;
    }
    let mut chooser = Chooser::new(layout);
    for &partition in &order.all {
        while let Some((position, to)) = rack_fix(layout, &mut chooser, partition) {
            let from = std::mem::replace(&mut layout.replicas[partition][position], to);
            layout.explain(partition, Cause::Racks);
            chooser.remove(layout, from, partition);
            chooser.add(layout, to, partition);
        }
    }
}

fn shares_a_rack(layout: &Layout<'_>, partition: usize) -> bool {
    let crowding = |node: &usize| layout.in_rack(partition, layout.nodes[*node].rack);
    layout.replicas[partition].iter().any(|node| crowding(node) > 1)
}

/// The position of a replica in a crowded rack, and its new broker.
fn rack_fix(
    layout: &Layout<'_>,
    chooser: &mut Chooser,
    partition: usize,
) -> Option<(usize, usize)> {
    let crowding = |node: usize| layout.in_rack(partition, layout.nodes[node].rack);
    if !shares_a_rack(layout, partition) {
        return None;
    }
    let replicas = layout.replicas[partition].iter().copied().enumerate();
    let (position, from) = replicas
        .filter(|(_, node)| layout.nodes[*node].is_available)
        .max_by_key(|(_, node)| (crowding(*node), chooser.burden(layout, *node, partition)))?;
    let is_emptier = |rack: usize| layout.in_rack(partition, rack) + 1 < crowding(from);
    if crowding(from) < 2 || !(0..layout.racks).any(is_emptier) {
        return None;
    }
    let to = chooser.best_broker(layout, partition)?;
    is_emptier(layout.nodes[to].rack).then_some((position, to))
}

/// The position of the replica to drop. One that is out of sync goes first, because a controller
/// completes a reduction only when all remaining replicas are in sync.
fn most_dispensable(layout: &Layout<'_>, chooser: &Chooser, partition: usize) -> usize {
    let replicas = &layout.replicas[partition];
    let key = |position: &usize| {
        let node = &layout.nodes[replicas[*position]];
        (
            layout.input(partition).out_of_sync.contains(&node.id),
            layout.in_rack(partition, node.rack),
            !node.is_available,
            chooser.burden(layout, replicas[*position], partition),
        )
    };
    (0..replicas.len()).max_by_key(key).expect("it has more replicas than its factor")
}

/// Chooses the first replica of the partitions whose leader has moved away. The one that has taken
/// its place stays, unless it leads its share of the topic already.
pub(super) fn succeed_leaders(layout: &mut Layout<'_>, order: &Order) {
    let has_lost = |partition: &usize| {
        layout.before(*partition).is_some_and(|before| before[0] != layout.replicas[*partition][0])
    };
    let orphans = Vec::from_iter(order.all.iter().copied().filter(has_lost));
    if orphans.is_empty() {
        return;
    }
    let mut topics = Topics::new(layout, Subject::Leaders);
    orphans.iter().for_each(|one| topics.remove(layout, *one, layout.replicas[*one][0]));
    for partition in orphans {
        let (topic, replicas) = (layout.topic(partition), &layout.replicas[partition]);
        let key = |position: &usize| {
            let node = replicas[*position];
            (!layout.nodes[node].is_available, topics.excess_after(topic, node).max(0))
        };
        let position = (0..replicas.len()).min_by_key(key).expect("it has a replica");
        topics.add(layout, partition, replicas[position]);
        layout.replicas[partition].swap(0, position);
    }
}
