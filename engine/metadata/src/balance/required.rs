//! The moves that a goal requires whatever the load: off a leaving broker or a filling disk, to
//! another replication factor, and into more racks. The load only chooses the broker.

use super::layout::{Layout, Order};
use super::loads::{Amounts, Loads, Subject};
use super::ranking::{RACKS, Ranking};
use super::{Cause, TooFewBrokers};
use crate::metadata::record::BrokerId;

/// Chooses the brokers of new replicas. Partitions must come in the order of their sizes.
struct Chooser {
    loads: Loads,
    /// By the cost of an idle partition of this size, whose bytes are a power of two.
    ranking: Ranking,
    size: Amounts,
}

impl Chooser {
    fn new(layout: &Layout<'_>) -> Chooser {
        let (loads, size) = (Loads::new(layout, Subject::Replicas), Amounts::idle(1));
        Chooser { ranking: Ranking::new(layout, |node| loads.cost(node, size)), loads, size }
    }

    fn add(&mut self, layout: &mut Layout<'_>, node: usize, partition: usize) {
        layout.occupy(node, partition);
        self.loads.add(node, self.loads.amounts(layout, partition));
        self.ranking.set(layout, node, self.loads.cost(node, self.size));
    }

    fn remove(&mut self, layout: &Layout<'_>, node: usize, partition: usize) {
        self.loads.remove(node, self.loads.amounts(layout, partition));
        self.ranking.set(layout, node, self.loads.cost(node, self.size));
    }

    /// A little loaded free broker in the racks with the fewest replicas of the partition.
    fn best_broker(&mut self, layout: &Layout<'_>, partition: usize) -> Option<usize> {
        let amounts = self.loads.amounts(layout, partition);
        let size = Amounts::idle(1 << layout.size(partition).bytes.max(1).ilog2());
        if std::mem::replace(&mut self.size, size) != size {
            self.ranking = Ranking::new(layout, |node| self.loads.cost(node, size));
        }
        let best_in = |rack: usize| {
            let free = self.ranking.free_in(rack, layout, partition);
            let best = free.map(|(_, node)| (self.loads.cost(node, amounts), node)).min()?;
            Some((layout.in_rack(partition, rack), best))
        };
        let racks = || self.ranking.racks().map(|(_, rack)| rack);
        let empty = racks().filter(|rack| layout.in_rack(partition, *rack) == 0);
        // Without an empty rack, no more racks than replicas have room.
        let best = empty.filter_map(best_in).take(RACKS).min();
        best.or_else(|| racks().filter_map(best_in).min()).map(|(_, (_, node))| node)
    }
}

/// Replaces the replicas on leaving brokers, and sets the replication factor if one is given.
pub(super) fn resize(
    layout: &mut Layout<'_>,
    order: &Order,
    factor: Option<usize>,
) -> Result<(), TooFewBrokers> {
    for node in &mut layout.nodes {
        (node.resources.room, node.resources.free_replicas) = (None, None);
    }
    let mut chooser = Chooser::new(layout);
    for &partition in &order.all {
        layout.explain(partition, Cause::Required);
        let factor = factor.unwrap_or(layout.replicas[partition].len());
        layout.replicas[partition].retain(|node| !layout.nodes[*node].is_leaving);
        while layout.replicas[partition].len() > factor {
            let position = most_dispensable(layout, &chooser.loads, partition);
            let node = layout.replicas[partition].remove(position);
            chooser.remove(layout, node, partition);
        }
        while layout.replicas[partition].len() < factor {
            let node = chooser.best_broker(layout, partition);
            let node =
                node.ok_or(TooFewBrokers { partition: layout.position(partition), factor })?;
            layout.replicas[partition].push(node);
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
        let mut lost = layout.replicas[partition].clone();
        lost.retain(|node| gone.contains(&layout.nodes[*node].id));
        lost.sort_by_key(|node| dark.contains(&layout.nodes[*node].id));
        for from in lost {
            let Some(to) = chooser.best_broker(layout, partition) else { break };
            let is_crowded = layout.in_rack(partition, layout.nodes[to].rack) >= share;
            if is_crowded && dark.contains(&layout.nodes[from].id) {
                break;
            }
            layout.replicas[partition].retain(|node| *node != from);
            layout.replicas[partition].push(to);
            layout.explain(partition, Cause::Required);
            chooser.add(layout, to, partition);
        }
    }
}

/// Takes so many bytes off each node, the largest replicas first. Those nodes must have no room. A
/// partition ends in fewer racks only if nothing else helps.
pub(super) fn relieve(layout: &mut Layout<'_>, order: &Order, mut excess: Vec<u64>) {
    let mut chooser = Chooser::new(layout);
    for keeps_racks in [true, false] {
        for &partition in &order.all {
            let bytes = layout.size(partition).bytes;
            let position = layout.replicas[partition].iter().position(|node| excess[*node] > 0);
            let Some(position) = position.filter(|_| bytes > 0) else { continue };
            let from = layout.replicas[partition].remove(position);
            let to = chooser.best_broker(layout, partition);
            let crowding = |node: usize| layout.in_rack(partition, layout.nodes[node].rack);
            let to = to.filter(|to| !keeps_racks || crowding(*to) <= crowding(from));
            layout.replicas[partition].insert(position, to.unwrap_or(from));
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

/// The position of a replica in a crowded rack, and its new broker.
fn rack_fix(
    layout: &Layout<'_>,
    chooser: &mut Chooser,
    partition: usize,
) -> Option<(usize, usize)> {
    let crowding = |node: usize| layout.in_rack(partition, layout.nodes[node].rack);
    if layout.replicas[partition].iter().all(|node| crowding(*node) < 2) {
        return None;
    }
    let amounts = chooser.loads.amounts(layout, partition);
    let replicas = layout.replicas[partition].iter().copied().enumerate();
    let (position, from) = replicas
        .filter(|(_, node)| layout.nodes[*node].is_available)
        .max_by_key(|(_, node)| (crowding(*node), chooser.loads.cost(*node, amounts)))?;
    let is_emptier = |rack: usize| layout.in_rack(partition, rack) + 1 < crowding(from);
    if crowding(from) < 2 || !(0..layout.racks).any(is_emptier) {
        return None;
    }
    let to = chooser.best_broker(layout, partition)?;
    is_emptier(layout.nodes[to].rack).then_some((position, to))
}

/// The position of the replica to drop. One that is out of sync goes first, because a controller
/// completes a reduction only when all remaining replicas are in sync.
fn most_dispensable(layout: &Layout<'_>, loads: &Loads, partition: usize) -> usize {
    let replicas = &layout.replicas[partition];
    let key = |position: &usize| {
        let node = &layout.nodes[replicas[*position]];
        (
            layout.input(partition).out_of_sync.contains(&node.id),
            layout.in_rack(partition, node.rack),
            !node.is_available,
            loads.cost(replicas[*position], loads.amounts(layout, partition)),
        )
    };
    (0..replicas.len()).max_by_key(key).expect("it has more replicas than its factor")
}
