//! Keeps the largest of any number of things, in bounded memory.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Of equal ones those stay that came first, so that the choice is the same at each scrape.
pub(super) struct Largest<K, T> {
    most: usize,
    kept: BTreeMap<(Reverse<K>, u64), T>,
    seen: u64,
}

impl<K: Ord, T> Largest<K, T> {
    pub(super) fn new(most: usize) -> Largest<K, T> {
        Largest { most, kept: BTreeMap::new(), seen: 0 }
    }

    pub(super) fn add(&mut self, size: K, thing: T) {
        self.kept.insert((Reverse(size), self.seen), thing);
        self.seen += 1;
        if self.kept.len() > self.most {
            self.kept.pop_last();
        }
    }

    /// How many were not kept.
    pub(super) fn omitted(&self) -> u64 {
        self.seen - self.kept.len() as u64
    }

    /// The largest first.
    pub(super) fn into_vec(self) -> Vec<T> {
        self.kept.into_values().collect()
    }
}
