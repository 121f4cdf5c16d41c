//! A hash table that is cheap to clone. Clones share its parts, and a change copies one part.

use std::sync::Arc;

use hashbrown::HashTable;

const PARTS: usize = if cfg!(test) { 4 } else { 256 };

type Part<T> = Arc<HashTable<(u64, T)>>;

/// Values with their hashes.
#[derive(Clone)]
pub(super) struct Table<T> {
    parts: [Option<Part<T>>; PARTS],
}

impl<T> Default for Table<T> {
    fn default() -> Table<T> {
        Table { parts: std::array::from_fn(|_| None) }
    }
}

/// A part's own table uses the lowest and the highest bits.
fn part(hash: u64) -> usize {
    (hash >> 32) as usize % PARTS
}

impl<T: Clone> Table<T> {
    pub(super) fn get(&self, hash: u64, is_wanted: impl Fn(&T) -> bool) -> Option<&T> {
        let part = self.parts[part(hash)].as_ref()?;
        let found = part.find(hash, |(other, value)| *other == hash && is_wanted(value));
        found.map(|(_, value)| value)
    }

    /// Adds a value that is not there.
    pub(super) fn insert(&mut self, hash: u64, value: T) {
        let part = Arc::make_mut(self.parts[part(hash)].get_or_insert_default());
        part.insert_unique(hash, (hash, value), |(hash, _)| *hash);
    }

    pub(super) fn remove(&mut self, hash: u64, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
        let part = Arc::make_mut(self.parts[part(hash)].as_mut()?);
        let found = part.find_entry(hash, |(other, value)| *other == hash && is_wanted(value));
        let ((_, value), _) = found.ok()?.remove();
        Some(value)
    }
}
