//! Counts the work that a shard does for each log or connection in one round of the balancer
//! (docs/design/balancing.md).
//!
//! Work is counted in *weights*, which are rough nanoseconds. Only their ratios matter: a shard's
//! measured processor time is divided among its logs and connections by their weights.

use std::cmp::Reverse;

/// The weight of a request on its connection's shard: receiving, decoding and responding.
pub const REQUEST_WEIGHT: u64 = 5_000;

/// What a partition with so many bytes of records adds to that.
#[must_use]
pub fn transfer_weight(bytes: u64) -> u64 {
    500 + bytes / 3
}

/// The weight of an append on its log's shard, with its part of a commit.
#[must_use]
pub fn append_weight(bytes: u64) -> u64 {
    3_000 + bytes / 4
}

/// The weight of a read on its log's shard, which plans it and copies nothing.
#[must_use]
pub fn read_weight(bytes: u64) -> u64 {
    1_000 + bytes / 64
}

/// Where a log or a connection was last counted. It keeps this, so that counting needs no search.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mark(u32);

/// The work for one log or connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metered<K, N> {
    /// Which one.
    pub key: K,
    /// What was last noted of it.
    pub note: N,
    /// The sum of its weights.
    pub weight: u64,
}

/// The logs or the connections that have had work in this round. It counts nothing before its first
/// round begins, so it stays empty on a broker that does not balance.
#[derive(Debug)]
pub struct Meter<K, N>(Option<Vec<Metered<K, N>>>);

impl<K, N> Default for Meter<K, N> {
    fn default() -> Self {
        Meter(None)
    }
}

impl<K: PartialEq, N> Meter<K, N> {
    /// Adds work.
    pub fn count(&mut self, mark: &mut Mark, key: K, note: N, weight: u64) {
        let Some(all) = &mut self.0 else { return };
        if let Some(known) = all.get_mut(mark.0 as usize).filter(|known| known.key == key) {
            (known.note, known.weight) = (note, known.weight.saturating_add(weight));
        } else {
            *mark = Mark(all.len() as u32);
            all.push(Metered { key, note, weight });
        }
    }

    /// Begins the next round. Returns the weight of all work in the previous one, and its `most`
    /// heaviest entries in descending order.
    pub fn take(&mut self, most: usize) -> (u64, Vec<Metered<K, N>>) {
        let expected = self.0.as_ref().map_or(0, Vec::len);
        let mut all = self.0.replace(Vec::with_capacity(expected)).unwrap_or_default();
        let total = all.iter().fold(0u64, |sum, one| sum.saturating_add(one.weight));
        if all.len() > most {
            all.select_nth_unstable_by_key(most, |one| Reverse(one.weight));
            all.truncate(most);
        }
        all.sort_unstable_by_key(|one| Reverse(one.weight));
        (total, all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_has_its_total_and_its_heaviest_whatever_the_marks_were() {
        let (mut meter, mut marks) = (Meter::default(), [Mark::default(); 5]);
        // The keys that get their own number as a weight; the total, and the two heaviest.
        type Row = (&'static [usize], u64, &'static [(usize, u64)]);
        let rows: [Row; 4] = [
            (&[1, 2], 0, &[]),
            (&[1, 2, 3, 2, 4, 3, 2], 17, &[(2, 6), (3, 6)]),
            (&[4, 1, 4], 9, &[(1, 1), (4, 8)]),
            (&[], 0, &[]),
        ];
        for (keys, total, heaviest) in rows {
            keys.iter().for_each(|key| meter.count(&mut marks[*key], *key, (), *key as u64));
            let (sum, mut found) = meter.take(2);
            assert!(found.is_sorted_by_key(|one| Reverse(one.weight)), "{keys:?}");
            found.sort_by_key(|one| one.key);
            let found = Vec::from_iter(found.iter().map(|one| (one.key, one.weight)));
            assert_eq!((sum, &found[..]), (total, heaviest), "{keys:?}");
        }
    }
}
