//! A client's topics or groups: a list, within a bound that the clients of a shard share.

use std::borrow::Borrow;
use std::cell::Cell;
use std::collections::HashMap;
use std::hash::Hash;
use std::rc::Rc;

/// Elements that a list may always have, so that no client can crowd out the others.
pub(super) const OWN: usize = 4;

/// Elements of one list.
pub(super) const MOST: usize = 10_000;

/// How many more elements all lists together may have, beyond their own.
pub(super) type Room = Rc<Cell<usize>>;

pub(super) struct Uses<K, V> {
    /// In the order of their first use, so that a new one moves no other.
    all: Vec<(K, V)>,
    /// The indexes of those behind the first [`OWN`].
    indexes: HashMap<K, usize>,
    /// The index of the last one that was asked for. Clients keep their order, so the next is
    /// usually this one or the one behind it, and needs no hash.
    last: usize,
    room: Room,
}

impl<K: Clone + Eq + Hash, V> Uses<K, V> {
    pub(super) fn new(room: &Room) -> Uses<K, V> {
        Uses { all: Vec::new(), indexes: HashMap::new(), last: 0, room: room.clone() }
    }

    pub(super) fn all(&self) -> &[(K, V)] {
        &self.all
    }

    fn find<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<usize>
    where
        K: Borrow<Q>,
    {
        let is_at = |index: &usize| self.all.get(*index).is_some_and(|one| one.0.borrow() == key);
        let near = [self.last, self.last + 1].into_iter().find(is_at);
        near.or_else(|| (0..OWN).find(is_at)).or_else(|| self.indexes.get(key).copied())
    }

    /// The value of a key. `None` if it is new, and there is no room.
    pub(super) fn of<Q>(&mut self, key: &Q, own: impl Fn(&Q) -> K) -> Option<&mut V>
    where
        Q: Eq + Hash + ?Sized,
        K: Borrow<Q>,
        V: Default,
    {
        self.last = match self.find(key) {
            Some(index) => index,
            None => {
                self.take_room()?;
                self.push(own(key), V::default())
            }
        };
        Some(&mut self.all[self.last].1)
    }

    fn push(&mut self, key: K, value: V) -> usize {
        let index = self.all.len();
        if index >= OWN {
            self.indexes.insert(key.clone(), index);
        }
        self.all.push((key, value));
        index
    }

    fn take_room(&mut self) -> Option<()> {
        match self.all.len() {
            ..OWN => self.all.reserve_exact(1),
            MOST.. => return None,
            _ => self.room.set(self.room.get().checked_sub(1)?),
        }
        Some(())
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&V) -> bool) {
        if self.all.iter().all(|(_, value)| keeps(value)) {
            return;
        }
        // The new index of each, or 0, which like any other below `OWN` has no place in `indexes`.
        let (mut moved, mut kept) = (Vec::with_capacity(self.all.len()), 0_usize);
        self.all.retain(|(_, value)| {
            let stays = keeps(value);
            moved.push(if stays { kept } else { 0 });
            kept += usize::from(stays);
            stays
        });
        self.indexes.retain(|_, index| {
            *index = moved[*index];
            *index >= OWN
        });
        self.all.shrink_to_fit();
        self.indexes.shrink_to_fit();
        self.room.set(self.room.get() + moved.len().max(OWN) - kept.max(OWN));
    }
}

impl<K, V> Drop for Uses<K, V> {
    fn drop(&mut self) {
        self.room.set(self.room.get() + self.all.len().saturating_sub(OWN));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(uses: &mut Uses<usize, usize>, count: usize) -> usize {
        let mut add = |key: &usize| uses.of(key, |key| *key).map(|value| *value = *key).is_some();
        (0..count).filter(&mut add).count()
    }

    #[test]
    fn lists_share_the_room_and_give_it_back() {
        let room = Room::new(Cell::new(10));
        let (mut greedy, mut other) = (Uses::new(&room), Uses::new(&room));
        assert_eq!((fill(&mut greedy, 99), fill(&mut other, 99)), (OWN + 10, OWN));
        greedy.retain(|value| *value >= 3);
        assert_eq!((greedy.find(&3), fill(&mut other, 99)), (Some(0), OWN + 3));
        drop((greedy, other));
        assert_eq!(room.get(), 10);
        assert_eq!(fill(&mut Uses::new(&Room::new(Cell::new(2 * MOST))), 2 * MOST), MOST);
    }

    #[test]
    fn a_new_key_moves_no_other_and_all_are_found_after_some_have_gone() {
        let mut uses = Uses::<usize, usize>::new(&Room::new(Cell::new(100)));
        for key in (0..100_usize).rev() {
            *uses.of(&key, |key| *key).expect("room") = key;
        }
        assert!(uses.all().iter().map(|one| one.0).eq((0..100).rev()));
        for step in [1_usize, 3, 33] {
            uses.retain(|value| value.is_multiple_of(step));
            for key in 0..100_usize {
                let found = uses.find(&key).map(|index| uses.all()[index]);
                assert_eq!(found, key.is_multiple_of(step).then_some((key, key)), "{step}");
            }
            assert_eq!(uses.indexes.len(), uses.all().len() - OWN);
        }
    }
}
