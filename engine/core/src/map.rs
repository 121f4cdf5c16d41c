//! The hash maps of the core.

use std::hash::{BuildHasher, Hash};

use foldhash::fast::FixedState;
use hashbrown::HashMap;

/// A map whose order depends on nothing but what is put in, so that a run can be repeated.
pub(crate) type Map<K, V> = HashMap<K, V, FixedState>;

const PARTS: usize = 64;

/// A map that grows one part at a time: rehashing 30,000 entries at once stalls a shard.
#[derive(Debug)]
pub(crate) struct LargeMap<K, V>(Box<[Map<K, V>; PARTS]>);

impl<K, V> Default for LargeMap<K, V> {
    fn default() -> LargeMap<K, V> {
        LargeMap(Box::new(std::array::from_fn(|_| Map::default())))
    }
}

impl<K: Eq + Hash, V> LargeMap<K, V> {
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.0[part(key)].get(key)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.0[part(&key)].insert(key, value)
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.0[part(key)].remove(key)
    }
}

/// A part's own table uses the lowest and the highest bits.
fn part(key: &impl Hash) -> usize {
    (FixedState::default().hash_one(key) >> 32) as usize % PARTS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_has_much_of_a_large_map() {
        let (mut map, keys) = (LargeMap::default(), 0..100 * PARTS);
        keys.clone().for_each(|key| assert_eq!(map.insert(key, key), None));
        assert!(map.0.iter().all(|part| part.len() < 200));
        keys.for_each(|key| assert_eq!((map.remove(&key), map.get(&key)), (Some(key), None)));
    }
}
