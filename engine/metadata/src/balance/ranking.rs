//! The available brokers in the order of their loads. A choice looks only at the first few brokers
//! of the first few racks, so that its cost does not grow with the cluster.

use std::collections::BTreeSet;

use super::layout::Layout;

/// The racks that a choice compares.
pub(super) const RACKS: usize = 3;
/// The brokers of a rack that a choice compares.
const BROKERS: usize = 6;

/// A broker's load and number.
pub(super) type Rank = (i128, usize);

#[derive(Debug, Default)]
pub(super) struct Ranking {
    loads: Vec<Option<i128>>,
    racks: Vec<BTreeSet<Rank>>,
    /// The first broker of each rack, with the rack.
    heads: BTreeSet<(Rank, usize)>,
}

impl Ranking {
    pub(super) fn new(layout: &Layout<'_>, load: impl Fn(usize) -> i128) -> Ranking {
        let (loads, racks) = (vec![None; layout.nodes.len()], vec![BTreeSet::new(); layout.racks]);
        let mut ranking = Ranking { loads, racks, heads: BTreeSet::new() };
        (0..layout.nodes.len()).for_each(|node| ranking.set(layout, node, load(node)));
        ranking
    }

    pub(super) fn set(&mut self, layout: &Layout<'_>, node: usize, load: i128) {
        if !layout.nodes[node].is_available {
            return;
        }
        let rack = layout.nodes[node].rack;
        let brokers = &mut self.racks[rack];
        let old_head = brokers.first().copied();
        if let Some(old) = self.loads[node].replace(load) {
            brokers.remove(&(old, node));
        }
        brokers.insert((load, node));
        if let Some(head) = brokers.first().filter(|head| old_head != Some(**head)) {
            old_head.into_iter().for_each(|old| _ = self.heads.remove(&(old, rack)));
            self.heads.insert((*head, rack));
        }
    }

    /// The least and the greatest load.
    pub(super) fn range(&self) -> (i128, i128) {
        let loads = || self.loads.iter().flatten().copied();
        (loads().min().unwrap_or(0), loads().max().unwrap_or(0))
    }

    /// The racks with their least loads, ascending.
    pub(super) fn racks(&self) -> impl Iterator<Item = (i128, usize)> {
        self.heads.iter().map(|((load, _), rack)| (*load, *rack))
    }

    /// The least loaded brokers of a rack that have no replica of a partition, and room for one.
    pub(super) fn free_in(
        &self,
        rack: usize,
        layout: &Layout<'_>,
        partition: usize,
    ) -> impl Iterator<Item = Rank> {
        let is_free = move |(_, node): &Rank| {
            !layout.replicas[partition].contains(node) && layout.has_room(*node, partition)
        };
        self.racks[rack].iter().copied().filter(is_free).take(BROKERS)
    }
}
