//! An ordered list that is cheap to clone: values lie in chunks, clones share the chunks, and a
//! change copies the one chunk it touches. Every change of the metadata clones the image, on a core
//! that also serves data; a `BTreeMap` of 100,000 topics takes 20 ms for that.
//!
//! The order is the caller's: each function takes a closure that compares a value with the wanted
//! one, always by the same order. To look things up, a coarser order that agrees with it will do.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// The most values in a chunk.
const CHUNK: usize = if cfg!(test) { 4 } else { 128 };

/// Distinct values in ascending order.
#[derive(Clone)]
pub(crate) struct Sorted<T> {
    /// Ascending; none is empty.
    chunks: Vec<Arc<Vec<T>>>,
    len: usize,
}

impl<T> Default for Sorted<T> {
    fn default() -> Sorted<T> {
        Sorted { chunks: Vec::new(), len: 0 }
    }
}

impl<T> Sorted<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// The values in chunks that are not shared with `other`.
    pub(crate) fn unshared(&self, other: &Sorted<T>) -> impl Iterator<Item = &T> {
        let shared = BTreeSet::from_iter(other.chunks.iter().map(Arc::as_ptr));
        let own = self.chunks.iter().filter(move |chunk| !shared.contains(&Arc::as_ptr(chunk)));
        own.flat_map(|chunk| chunk.iter())
    }

    pub(crate) fn get(&self, order: impl Fn(&T) -> Ordering) -> Option<&T> {
        let (chunk, found) = self.locate(order);
        let place = found.ok()?;
        Some(&self.chunks[chunk][place])
    }

    /// The first value behind the wanted one, which need not be there.
    pub(crate) fn after(&self, order: impl Fn(&T) -> Ordering) -> Option<&T> {
        let (chunk, found) = self.locate(order);
        let place = found.map_or_else(|place| place, |place| place + 1);
        self.chunks.get(chunk)?.get(place).or_else(|| self.chunks.get(chunk + 1)?.first())
    }

    /// All values that a coarser order finds equal to the wanted one.
    pub(crate) fn range(&self, order: impl Fn(&T) -> Ordering) -> impl Iterator<Item = &T> {
        let (chunk, place) = self.locate(|value| order(value).then(Ordering::Greater));
        let (Ok(place) | Err(place)) = place;
        let first = self.chunks.get(chunk).into_iter().flat_map(move |chunk| &chunk[place..]);
        let rest = self.chunks.iter().skip(chunk + 1).flat_map(|chunk| chunk.iter());
        first.chain(rest).take_while(move |value| order(value).is_eq())
    }

    /// The chunk of the wanted value, and its place there: found, or where it belongs.
    fn locate(&self, order: impl Fn(&T) -> Ordering) -> (usize, Result<usize, usize>) {
        let after = self.chunks.partition_point(|chunk| order(&chunk[0]).is_le());
        let index = after.saturating_sub(1);
        match self.chunks.get(index) {
            Some(chunk) => (index, chunk.binary_search_by(order)),
            None => (index, Err(0)),
        }
    }
}

impl<T: Clone> Sorted<T> {
    pub(crate) fn get_mut(&mut self, order: impl Fn(&T) -> Ordering) -> Option<&mut T> {
        let (chunk, found) = self.locate(order);
        let place = found.ok()?;
        Some(&mut Arc::make_mut(&mut self.chunks[chunk])[place])
    }

    /// Adds `value`, which `order` compares with. Whether it was not there before.
    pub(crate) fn insert(&mut self, value: T, order: impl Fn(&T) -> Ordering) -> bool {
        let (index, found) = self.locate(order);
        let Err(place) = found else { return false };
        self.len += 1;
        let Some(chunk) = self.chunks.get_mut(index) else {
            self.chunks.push(Arc::new(vec![value]));
            return true;
        };
        let chunk = Arc::make_mut(chunk);
        chunk.insert(place, value);
        if chunk.len() > CHUNK {
            let upper = chunk.split_off(CHUNK / 2);
            self.chunks.insert(index + 1, Arc::new(upper));
        }
        true
    }

    pub(crate) fn remove(&mut self, order: impl Fn(&T) -> Ordering) -> Option<T> {
        let (index, found) = self.locate(order);
        let place = found.ok()?;
        self.len -= 1;
        let chunk = Arc::make_mut(&mut self.chunks[index]);
        let removed = chunk.remove(place);
        if chunk.is_empty() {
            self.chunks.remove(index);
        }
        Some(removed)
    }
}

impl<T: PartialEq> PartialEq for Sorted<T> {
    /// By the values: how they are cut into chunks depends on how they came.
    fn eq(&self, other: &Sorted<T>) -> bool {
        self.len == other.len && self.iter().eq(other.iter())
    }
}

impl<T: fmt::Debug> fmt::Debug for Sorted<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn check(list: &Sorted<u8>, model: &BTreeSet<u8>) {
        for wanted in [0, 7, 20, u8::MAX] {
            assert_eq!(list.after(|one| one.cmp(&wanted)), model.iter().find(|one| **one > wanted));
        }
        assert!(list.iter().eq(model.iter()));
        assert_eq!(list.len(), model.len());
        for tenth in 0..=26 {
            let expected = model.iter().filter(|v| **v / 10 == tenth);
            assert!(list.range(|v| (v / 10).cmp(&tenth)).eq(expected));
        }
        assert!(list.chunks.iter().all(|chunk| (1..=CHUNK).contains(&chunk.len())));
        for value in 0..=u8::MAX {
            assert_eq!(list.get(|v| v.cmp(&value)).is_some(), model.contains(&value));
            let tenth = list.get(|v| (v / 10).cmp(&(value / 10)));
            assert_eq!(tenth.is_some(), model.iter().any(|v| v / 10 == value / 10));
        }
    }

    proptest! {
        #[test]
        fn behaves_as_a_set_and_leaves_its_clones_alone(
            changes in prop::collection::vec((any::<bool>(), any::<u8>()), 0..300),
        ) {
            let (mut list, mut model) = (Sorted::default(), BTreeSet::new());
            let mut clones = Vec::new();
            for (step, (add, value)) in changes.into_iter().enumerate() {
                if step % 50 == 0 {
                    clones.push((list.clone(), model.clone()));
                }
                if add {
                    assert_eq!(list.insert(value, |v| v.cmp(&value)), model.insert(value));
                } else {
                    assert_eq!(list.remove(|v| v.cmp(&value)), model.take(&value));
                }
            }
            check(&list, &model);
            for (list, model) in &clones {
                check(list, model);
            }
        }
    }

    #[test]
    fn a_change_in_place_leaves_clones_alone_and_chunking_is_not_a_difference() {
        let mut list = Sorted::default();
        for value in 0..10 {
            assert!(list.insert((value, 'a'), |v: &(u32, char)| v.0.cmp(&value)));
        }
        let before = list.clone();
        *list.get_mut(|v| v.0.cmp(&7)).unwrap() = (7, 'b');
        assert_eq!(list.get_mut(|v| v.0.cmp(&10)), None);
        assert_eq!(before.get(|v| v.0.cmp(&7)), Some(&(7, 'a')));
        assert_eq!(list.get(|v| v.0.cmp(&7)), Some(&(7, 'b')));
        assert_ne!(list, before);

        let mut backwards = Sorted::default();
        for value in (0..10).rev() {
            assert!(backwards.insert((value, 'a'), |v: &(u32, char)| v.0.cmp(&value)));
        }
        assert_ne!(backwards.chunks, before.chunks);
        assert_eq!(backwards, before);
        assert_eq!(format!("{before:?}").matches('a').count(), 10);
    }
}
