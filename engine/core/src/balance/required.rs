//! The moves that a goal requires whatever the load: off a leaving broker, to another replication
//! factor, and into more racks. The load only chooses the broker.

use super::TooFewBrokers;
use super::layout::{Layout, Order};
use super::loads::{Loads, Subject};

/// Replaces the replicas on leaving brokers, and sets the replication factor if one is given.
pub(super) fn resize(
    layout: &mut Layout<'_>,
    order: &Order,
    factor: Option<usize>,
) -> Result<(), TooFewBrokers> {
    let mut loads = Loads::new(layout, Subject::Replicas);
    for &partition in &order.all {
        let factor = factor.unwrap_or(layout.replicas[partition].len());
        let bytes = layout.bytes(partition);
        layout.replicas[partition].retain(|node| !layout.nodes[*node].is_leaving);
        while layout.replicas[partition].len() > factor {
            let position = most_dispensable(layout, &loads, partition);
            loads.remove(layout.replicas[partition].remove(position), bytes);
        }
        while layout.replicas[partition].len() < factor {
            let node = best_broker(layout, &loads, partition);
            let node = node.ok_or(TooFewBrokers { partition, factor })?;
            layout.replicas[partition].push(node);
            loads.add(node, bytes);
        }
    }
    Ok(())
}

/// Moves replicas until no rack has two more of a partition than a rack with a free broker.
pub(super) fn fix_racks(layout: &mut Layout<'_>, order: &Order) {
    let mut loads = Loads::new(layout, Subject::Replicas);
    for &partition in &order.all {
        while let Some((position, to)) = rack_fix(layout, &loads, partition) {
            let from = std::mem::replace(&mut layout.replicas[partition][position], to);
            loads.remove(from, layout.bytes(partition));
            loads.add(to, layout.bytes(partition));
        }
    }
}

/// The position of a replica in a crowded rack, and its new broker.
fn rack_fix(layout: &Layout<'_>, loads: &Loads, partition: usize) -> Option<(usize, usize)> {
    let crowding = |node: usize| layout.in_rack(partition, layout.nodes[node].rack);
    let replicas = layout.replicas[partition].iter().copied().enumerate();
    let (position, from) = replicas
        .filter(|(_, node)| layout.nodes[*node].is_available)
        .max_by_key(|(_, node)| (crowding(*node), loads.cost(*node, layout.bytes(partition))))?;
    let is_emptier = |rack: usize| layout.in_rack(partition, rack) + 1 < crowding(from);
    // Most partitions end here, without a look at every broker.
    if crowding(from) < 2 || !(0..layout.racks).any(is_emptier) {
        return None;
    }
    let to = best_broker(layout, loads, partition)?;
    is_emptier(layout.nodes[to].rack).then_some((position, to))
}

/// The least loaded free broker in the racks with the fewest replicas of the partition.
fn best_broker(layout: &Layout<'_>, loads: &Loads, partition: usize) -> Option<usize> {
    let (replicas, bytes) = (&layout.replicas[partition], layout.bytes(partition));
    let in_racks: Vec<_> = (0..layout.racks).map(|rack| layout.in_rack(partition, rack)).collect();
    (0..layout.nodes.len())
        .filter(|node| layout.nodes[*node].is_available && !replicas.contains(node))
        .min_by_key(|node| (in_racks[layout.nodes[*node].rack], loads.cost(*node, bytes)))
}

/// The position of the replica to drop. One that is out of sync goes first, because a controller
/// completes a reduction only when all remaining replicas are in sync.
fn most_dispensable(layout: &Layout<'_>, loads: &Loads, partition: usize) -> usize {
    let replicas = &layout.replicas[partition];
    let key = |position: &usize| {
        let node = &layout.nodes[replicas[*position]];
        (
            layout.partitions[partition].out_of_sync.contains(&node.id),
            layout.in_rack(partition, node.rack),
            !node.is_available,
            loads.cost(replicas[*position], layout.bytes(partition)),
        )
    };
    (0..replicas.len()).max_by_key(key).expect("it has more replicas than its factor")
}
