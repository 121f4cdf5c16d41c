//! Assigns a broker's cores to its data directories (docs/reference/cores.md).

use std::collections::BTreeMap;

use crate::id::DirectoryIndex;

/// Directories keep to the cores of their NUMA nodes while none gets more than this many times the
/// shards of another. Partitions are spread evenly over the directories, so the one with the fewest
/// shards limits the broker.
const MAX_IMBALANCE: usize = 2;

/// A core's offer to run one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    /// The core's NUMA node, if it is known.
    pub numa_node: Option<u16>,
    /// The directories that the shard may serve; empty means all.
    pub directories: Vec<DirectoryIndex>,
}

/// For each shard, in the order of the ids: the index of its slot, and its directory.
///
/// Every slot runs a shard. A directory that gets no slot has an extra shard, which shares one.
/// Shard 0 is in the metadata directory. `disk_nodes` has the NUMA node of each directory's disk.
///
/// # Panics
/// Without a slot or without a directory.
#[must_use]
pub fn assign(slots: &[Slot], disk_nodes: &[Option<u16>]) -> Vec<(usize, DirectoryIndex)> {
    assert!(!slots.is_empty() && !disk_nodes.is_empty(), "{slots:?} for {disk_nodes:?}");
    let has_nodes = slots.iter().any(|slot| slot.numa_node != slots[0].numa_node);
    let host = Host { slots, disk_nodes, has_nodes };
    // Slots with fewer choices go first.
    let mut groups: BTreeMap<(usize, Vec<usize>), Vec<usize>> = BTreeMap::new();
    for slot in 0..slots.len() {
        let choices = host.choices(slot);
        groups.entry((choices.len(), choices)).or_default().push(slot);
    }
    let mut filled = Filled { counts: vec![0; disk_nodes.len()], shards: Vec::new() };
    for ((_, choices), group) in &groups {
        let local = host.fill(filled.clone(), group, choices, usize::MAX);
        let counts = || choices.iter().map(|directory| local.counts[*directory]);
        let even_share = counts().sum::<usize>() / choices.len();
        filled = match counts().max() <= counts().min().map(|min| min * MAX_IMBALANCE) {
            true => local,
            false => host.fill(filled, group, choices, even_share),
        };
    }
    filled.shards.sort_unstable();
    host.add_extra_shards(&mut filled);
    let first = filled.shards.iter().position(|(_, directory)| *directory == 0);
    filled.shards.swap(0, first.expect("every directory has a shard"));
    filled.shards.into_iter().map(|(slot, at)| (slot, DirectoryIndex(at as u16))).collect()
}

/// An assignment in progress.
#[derive(Clone)]
struct Filled {
    /// Shards of each directory.
    counts: Vec<usize>,
    /// Pairs of slot and directory.
    shards: Vec<(usize, usize)>,
}

impl Filled {
    fn add(&mut self, slot: usize, directory: usize) {
        self.counts[directory] += 1;
        self.shards.push((slot, directory));
    }
}

struct Host<'a> {
    slots: &'a [Slot],
    disk_nodes: &'a [Option<u16>],
    /// Whether the slots are on more than one node.
    has_nodes: bool,
}

impl Host<'_> {
    fn choices(&self, slot: usize) -> Vec<usize> {
        let listed = &self.slots[slot].directories;
        let is_allowed =
            |at: &usize| listed.is_empty() || listed.contains(&DirectoryIndex(*at as u16));
        (0..self.disk_nodes.len()).filter(is_allowed).collect()
    }

    fn is_local(&self, slot: usize, directory: usize) -> bool {
        let node = self.slots[slot].numa_node;
        self.has_nodes && node.is_some() && node == self.disk_nodes[directory]
    }

    /// Gives each slot of `group` the local directory with the fewest shards, up to `max_local` a
    /// directory. The remaining slots go to the directories with the fewest shards on any node.
    fn fill(
        &self,
        mut all: Filled,
        group: &[usize],
        choices: &[usize],
        max_local: usize,
    ) -> Filled {
        let mut remaining = Vec::new();
        for &slot in group {
            let has_room = |at: &usize| self.is_local(slot, *at) && all.counts[*at] < max_local;
            match choices.iter().copied().filter(has_room).min_by_key(|at| all.counts[*at]) {
                Some(directory) => all.add(slot, directory),
                None => remaining.push(slot),
            }
        }
        for slot in remaining {
            let cost = |at: &usize| (all.counts[*at], !self.is_local(slot, *at));
            let directory = choices.iter().copied().min_by_key(cost);
            all.add(slot, directory.expect("a slot lists only directories that exist"));
        }
        all
    }

    fn add_extra_shards(&self, all: &mut Filled) {
        let mut extras = vec![0; self.slots.len()];
        for directory in 0..self.disk_nodes.len() {
            if all.counts[directory] > 0 {
                continue;
            }
            let cost = |slot: &usize| {
                let is_listed = self.choices(*slot).contains(&directory);
                (!is_listed, extras[*slot], !self.is_local(*slot, directory))
            };
            let slot = (0..self.slots.len()).min_by_key(cost).expect("there is a slot");
            extras[slot] += 1;
            all.add(slot, directory);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A digit is a NUMA node, `?` an unknown one.
    fn nodes(text: &str) -> Vec<Option<u16>> {
        text.chars().map(|node| node.to_digit(10).map(|node| node as u16)).collect()
    }

    /// `listed` has the directories of the first slots. A shard is its slot and its directory's
    /// letter.
    fn assigned(cores: &str, disks: &str, listed: &[&[u16]]) -> String {
        let slot = |(at, numa_node): (usize, Option<u16>)| {
            let listed = listed.get(at).copied().unwrap_or_default();
            Slot { numa_node, directories: listed.iter().copied().map(DirectoryIndex).collect() }
        };
        let slots: Vec<Slot> = nodes(cores).into_iter().enumerate().map(slot).collect();
        let shards = assign(&slots, &nodes(disks)).into_iter();
        let shards = shards.map(|(slot, at)| format!("{slot}{}", char::from(b'a' + at.0 as u8)));
        shards.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn shards_are_on_the_node_of_their_disk_while_that_keeps_the_disks_balanced() {
        for (name, cores, disks, expected) in [
            ("one node", "00000", "00", "0a 1b 2a 3b 4a"),
            ("no topology", "???", "??", "0a 1b 2a"),
            ("one node, one disk unknown", "0000", "0?", "0a 1b 2a 3b"),
            ("cores on one of two nodes", "0000", "01", "0a 1b 2a 3b"),
            ("more disks than cores", "00", "00000", "0a 1b 0c 1d 0e"),
            ("a disk on each node", "000111", "01", "0a 1a 2a 3b 4b 5b"),
            ("interleaved cores", "0101", "10", "1a 0b 2b 3a"),
            ("metadata on the second node", "0011", "10", "2a 1b 0b 3a"),
            ("fewer cores on one node", "00111", "01", "0a 1a 2b 3b 4b"),
            ("one disk", "0011", "1", "0a 1a 2a 3a"),
            ("both disks on one node", "0011", "00", "0a 1b 2a 3b"),
            ("one disk unknown", "0011", "?0", "2a 1b 0b 3a"),
            ("two disks and one", "00001111", "001", "0a 1b 2a 3b 4c 5c 6c 7c"),
            ("three disks and one", "00001111", "0001", "0a 1b 2c 3a 4d 5d 6b 7c"),
            ("extra shards stay local", "01", "0110", "0a 1b 1c 0d"),
        ] {
            assert_eq!(assigned(cores, disks, &[]), expected, "{name}");
        }
    }

    #[test]
    fn a_slot_serves_only_the_directories_that_it_lists() {
        type Row<'a> = (&'a str, &'a str, &'a str, &'a [&'a [u16]], &'a str);
        let rows: &[Row<'_>] = &[
            ("dedicated", "000", "00", &[&[0], &[0], &[1]], "0a 1a 2b"),
            ("first core elsewhere", "000", "00", &[&[1], &[0], &[0]], "1a 0b 2a"),
            ("across nodes", "01", "10", &[&[0], &[1]], "0a 1b"),
            ("free slots even out", "0000", "00", &[&[0], &[0]], "0a 1a 2b 3b"),
            ("extra shard", "00", "000", &[&[2], &[0, 1]], "1a 0c 1b"),
            ("nobody lists the metadata", "0", "00", &[&[1]], "0a 0b"),
        ];
        for (name, cores, disks, listed, expected) in rows {
            assert_eq!(assigned(cores, disks, listed), *expected, "{name}");
        }
    }
}
