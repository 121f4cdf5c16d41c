//! The moves that a goal requires whatever the load: off a leaving broker, to another replication
//! factor, and into more racks. The load only chooses the broker.

use super::TooFewBrokers;
use super::layout::{Layout, Order};
use super::loads::{Loads, Subject};
use super::ranking::{RACKS, Ranking};

/// Chooses the brokers of new replicas. Partitions must come in the order of their sizes.
struct Chooser {
    loads: Loads,
    /// By the cost of a partition of `size` bytes, a power of two.
    ranking: Ranking,
    size: i128,
}

impl Chooser {
    fn new(layout: &Layout<'_>) -> Chooser {
        let loads = Loads::new(layout, Subject::Replicas);
        Chooser { ranking: Ranking::new(layout, |node| loads.cost(node, 1)), loads, size: 1 }
    }

    fn add(&mut self, layout: &Layout<'_>, node: usize, partition: usize) {
        self.loads.add(node, layout.bytes(partition));
        self.ranking.set(layout, node, self.loads.cost(node, self.size));
    }

    fn remove(&mut self, layout: &Layout<'_>, node: usize, partition: usize) {
        self.loads.remove(node, layout.bytes(partition));
        self.ranking.set(layout, node, self.loads.cost(node, self.size));
    }

    /// A little loaded free broker in the racks with the fewest replicas of the partition.
    fn best_broker(&mut self, layout: &Layout<'_>, partition: usize) -> Option<usize> {
        let (replicas, bytes) = (&layout.replicas[partition], layout.bytes(partition));
        let size = 1 << bytes.max(1).ilog2();
        if std::mem::replace(&mut self.size, size) != size {
            self.ranking = Ranking::new(layout, |node| self.loads.cost(node, size));
        }
        let best_in = |rack: usize| {
            let free = self.ranking.free_in(rack, replicas);
            let best = free.map(|(_, node)| (self.loads.cost(node, bytes), node)).min()?;
            Some((layout.in_rack(partition, rack), best))
        };
        let racks = || self.ranking.racks().map(|(_, rack)| rack);
        let empty = racks().filter(|rack| layout.in_rack(partition, *rack) == 0).take(RACKS);
        // Without an empty rack, there are no more racks than replicas.
        let best = empty.filter_map(best_in).min().or_else(|| racks().filter_map(best_in).min());
        best.map(|(_, (_, node))| node)
    }
}

/// Replaces the replicas on leaving brokers, and sets the replication factor if one is given.
pub(super) fn resize(
    layout: &mut Layout<'_>,
    order: &Order,
    factor: Option<usize>,
) -> Result<(), TooFewBrokers> {
    let mut chooser = Chooser::new(layout);
    for &partition in &order.all {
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

/// Moves replicas until no rack has two more of a partition than a rack with a free broker.
pub(super) fn fix_racks(layout: &mut Layout<'_>, order: &Order) {
    let mut chooser = Chooser::new(layout);
    for &partition in &order.all {
        while let Some((position, to)) = rack_fix(layout, &mut chooser, partition) {
            let from = std::mem::replace(&mut layout.replicas[partition][position], to);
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
    let replicas = layout.replicas[partition].iter().copied().enumerate();
    let (position, from) =
        replicas.filter(|(_, node)| layout.nodes[*node].is_available).max_by_key(|(_, node)| {
            (crowding(*node), chooser.loads.cost(*node, layout.bytes(partition)))
        })?;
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
            loads.cost(replicas[*position], layout.bytes(partition)),
        )
    };
    (0..replicas.len()).max_by_key(key).expect("it has more replicas than its factor")
}
