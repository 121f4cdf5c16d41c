//! A client's topics or groups: a sorted list, within a bound that the clients of a shard share.

use std::borrow::Borrow;
use std::cell::Cell;
use std::rc::Rc;

/// Elements that a list may always have, so that no client can crowd out the others.
pub(super) const OWN: usize = 4;

/// Elements of one list.
pub(super) const MOST: usize = 10_000;

/// How many more elements all lists together may have, beyond their own.
pub(super) type Room = Rc<Cell<usize>>;

pub(super) struct Uses<K, V> {
    all: Vec<(K, V)>,
    /// The index of the last one that was asked for, which is usually the next one too.
    last: usize,
    room: Room,
}

impl<K, V> Uses<K, V> {
    pub(super) fn new(room: &Room) -> Uses<K, V> {
        Uses { all: Vec::new(), last: 0, room: room.clone() }
    }

    pub(super) fn all(&self) -> &[(K, V)] {
        &self.all
    }

    pub(super) fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.all.binary_search_by(|(one, _)| one.borrow().cmp(key))
    }

    /// The value of a key. `None` if it is new, and there is no room.
    pub(super) fn of<Q: Ord + ?Sized>(&mut self, key: &Q, own: impl Fn(&Q) -> K) -> Option<&mut V>
    where
        K: Borrow<Q>,
        V: Default,
    {
        if self.all.get(self.last).is_none_or(|(last, _)| last.borrow() != key) {
            self.last = match self.find(key) {
                Ok(index) => index,
                Err(index) => {
                    self.take_room()?;
                    self.all.insert(index, (own(key), V::default()));
                    index
                }
            };
        }
        Some(&mut self.all[self.last].1)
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
        let before = self.all.len();
        self.all.retain(|(_, value)| keeps(value));
        if self.all.len() < before {
            self.all.shrink_to_fit();
            self.room.set(self.room.get() + before.max(OWN) - self.all.len().max(OWN));
        }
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
        assert_eq!((greedy.find(&3), fill(&mut other, 99)), (Ok(0), OWN + 3));
        drop((greedy, other));
        assert_eq!(room.get(), 10);
        assert_eq!(fill(&mut Uses::new(&Room::new(Cell::new(2 * MOST))), 2 * MOST), MOST);
    }
}
