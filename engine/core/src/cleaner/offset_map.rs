//! Which record is the latest of each key, in bounded memory (Kafka's `SkimpyOffsetMap`). Keys are
//! known by hashes of 128 bits; these depend on a secret of each start, so that nobody can make two
//! keys that have the same.

use std::fmt;
use std::hash::Hasher;

use siphasher::sip128::{Hasher128, SipHasher24};

use crate::id::Offset;
use crate::map::Map;

/// Bytes that a key takes: its hash, its offset, and a byte of the table.
const ENTRY_BYTES: u64 = 25;

/// More keys than any memory holds, and too few to overflow a size.
const MAX_KEYS: u64 = 1 << 48;

/// The latest offsets of keys.
#[derive(Clone)]
pub struct OffsetMap {
    hasher: SipHasher24,
    offsets: Map<[u8; 16], Offset>,
    most: usize,
    end: Offset,
}

impl OffsetMap {
    /// One that has no key yet, and takes so many bytes at most; half as much again for a moment
    /// when it grows.
    #[must_use]
    pub fn new(secret: [u8; 16], bytes: u64) -> OffsetMap {
        let slots = usize::try_from(Self::bytes_within(bytes) / ENTRY_BYTES).unwrap_or(usize::MAX);
        let (hasher, offsets) = (SipHasher24::new_with_key(&secret), Map::default());
        OffsetMap { hasher, offsets, most: slots / 8 * 7, end: Offset::ZERO }
    }

    /// The size of the largest table within so many bytes, or of the smallest table. A table has a
    /// power of two of slots, and is full at seven eighths.
    #[must_use]
    pub fn bytes_within(bytes: u64) -> u64 {
        ENTRY_BYTES << (bytes / ENTRY_BYTES).max(8).ilog2()
    }

    /// The size of the smallest table for so many keys.
    #[must_use]
    pub fn bytes_for(keys: u64) -> u64 {
        ENTRY_BYTES * (keys.min(MAX_KEYS) * 8).div_ceil(7).max(8).next_power_of_two()
    }

    /// All records before this offset that were to be taken in have been.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    /// How many keys it has.
    #[must_use]
    pub fn len(&self) -> usize {
        self.offsets.len()
    }

    /// Whether it has no key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.offsets.is_empty()
    }

    /// A record of this key is at this offset, behind all others of it; `false` if there is no room
    /// for another key.
    pub(super) fn note(&mut self, key: &[u8], offset: Offset) -> bool {
        let hash = self.hash(key);
        if let Some(latest) = self.offsets.get_mut(&hash) {
            *latest = offset;
            return true;
        }
        let has_room = self.offsets.len() < self.most;
        if has_room {
            self.offsets.insert(hash, offset);
        }
        has_room
    }

    /// The records before this offset have been taken in.
    pub(super) fn set_end(&mut self, end: Offset) {
        self.end = end;
    }

    /// Whether a later record has the key of this one.
    pub(super) fn supersedes(&self, key: &[u8], offset: Offset) -> bool {
        self.offsets.get(&self.hash(key)).is_some_and(|latest| *latest > offset)
    }

    fn hash(&self, key: &[u8]) -> [u8; 16] {
        let mut hasher = self.hasher;
        hasher.write(key);
        hasher.finish128().as_bytes()
    }
}

/// One without memory.
impl Default for OffsetMap {
    fn default() -> OffsetMap {
        OffsetMap::new([0; 16], 0)
    }
}

impl fmt::Debug for OffsetMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OffsetMap({} keys before {})", self.len(), self.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_bounded() {
        for (bytes, most) in
            [(0, 7), (100, 7), (25 * 64, 56), (25 * 127, 56), (128 << 20, 3_670_016)]
        {
            assert_eq!(OffsetMap::new([1; 16], bytes).most, most, "{bytes} bytes");
        }
        let mut map = OffsetMap::new([1; 16], 25 << 10);
        assert!((0..896i64).all(|key| map.note(&key.to_be_bytes(), Offset(key))));
        assert!(!map.note(b"another", Offset(896)) && map.note(&[0; 8], Offset(897)));
        assert!(
            map.offsets.allocation_size() < (25 << 10) + 64,
            "{}",
            map.offsets.allocation_size()
        );
    }

    #[test]
    fn a_table_sized_for_its_keys_holds_them() {
        for keys in [0, 7, 8, 56, 57, 896, 897] {
            let bytes = OffsetMap::bytes_for(keys);
            let mut map = OffsetMap::new([1; 16], 1 << 20);
            assert!((0..keys).all(|key| map.note(&key.to_be_bytes(), Offset::ZERO)));
            assert!(map.offsets.allocation_size() as u64 <= bytes + 64, "{keys}");
            assert!(OffsetMap::new([1; 16], bytes).most as u64 >= keys, "{keys}");
        }
    }

    #[test]
    fn only_a_later_record_supersedes_one() {
        let mut map = OffsetMap::new([1; 16], 1 << 10);
        assert!(map.note(b"a", Offset(3)) && map.note(b"a", Offset(5)));
        for (key, offset, superseded) in
            [(b"a", 4, true), (b"a", 5, false), (b"a", 6, false), (b"b", 4, false)]
        {
            assert_eq!(map.supersedes(key, Offset(offset)), superseded, "{key:?} at {offset}");
        }
    }
}
