//! A hash table that is cheap to clone: a trie of small tables. Clones share its nodes, and a
//! change copies one path.

use std::sync::Arc;

use hashbrown::HashTable;

/// A leaf with so many values is split, unless the hash has no bits left.
const LEAF: usize = if cfg!(test) { 2 } else { 56 };

/// The bits of the hash that choose a child at each level. A leaf uses the lowest and the highest.
const BITS: u32 = 4;
const FIRST_BIT: u32 = 16;
const END_BIT: u32 = 56;
const FANOUT: usize = 1 << BITS;

/// Values with their hashes.
#[derive(Clone)]
pub(super) enum Table<T> {
    Leaf(Arc<HashTable<(u64, T)>>),
    /// With the first bit that chooses a child.
    Branch(u32, Arc<[Table<T>; FANOUT]>),
}

impl<T> Default for Table<T> {
    fn default() -> Table<T> {
        Table::Leaf(Arc::default())
    }
}

fn child(hash: u64, bit: u32) -> usize {
    (hash >> bit) as usize % FANOUT
}

impl<T: Clone> Table<T> {
    pub(super) fn get(&self, hash: u64, is_wanted: impl Fn(&T) -> bool) -> Option<&T> {
        match self {
            Table::Branch(bit, children) => children[child(hash, *bit)].get(hash, is_wanted),
            Table::Leaf(leaf) => {
                let found = leaf.find(hash, |(other, value)| *other == hash && is_wanted(value));
                found.map(|(_, value)| value)
            }
        }
    }

    /// Adds a value that is not there.
    pub(super) fn insert(&mut self, hash: u64, value: T) {
        self.insert_at(FIRST_BIT, hash, value);
    }

    fn insert_at(&mut self, bit: u32, hash: u64, value: T) {
        match self {
            Table::Branch(_, children) => {
                Arc::make_mut(children)[child(hash, bit)].insert_at(bit + BITS, hash, value);
            }
            Table::Leaf(leaf) if leaf.len() < LEAF || bit == END_BIT => {
                Arc::make_mut(leaf).insert_unique(hash, (hash, value), |(hash, _)| *hash);
            }
            Table::Leaf(leaf) => {
                let mut branch = Table::Branch(bit, Arc::default());
                for (hash, value) in leaf.iter().cloned().chain([(hash, value)]) {
                    branch.insert_at(bit, hash, value);
                }
                *self = branch;
            }
        }
    }

    pub(super) fn remove(&mut self, hash: u64, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
        match self {
            Table::Branch(bit, children) => {
                Arc::make_mut(children)[child(hash, *bit)].remove(hash, is_wanted)
            }
            Table::Leaf(leaf) => {
                let is_wanted = |(other, value): &(u64, T)| *other == hash && is_wanted(value);
                let ((_, value), _) =
                    Arc::make_mut(leaf).find_entry(hash, is_wanted).ok()?.remove();
                Some(value)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_of_a_clone_copies_one_leaf() {
        // The factor that makes a hash, and the most values that are copied.
        for (factor, most) in [(0x9e37_79b9_7f4a_7c15_u64, LEAF), (0, 300)] {
            let (mut table, shared) = (Table::default(), Arc::new(()));
            (0..300).for_each(|n| table.insert(factor.wrapping_mul(n), (n, shared.clone())));
            for n in 0..300 {
                let (mut clone, hash) = (table.clone(), factor.wrapping_mul(n));
                assert!(clone.remove(hash, |value| value.0 == n).is_some());
                assert!(Arc::strong_count(&shared) <= 300 + most);
                let found = [&table, &clone].map(|one| one.get(hash, |it| it.0 == n).is_some());
                assert_eq!(found, [true, false]);
            }
        }
    }
}
