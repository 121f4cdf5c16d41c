//! An ordered list that is cheap to clone: a B-tree whose clones share their nodes. A change copies
//! one path, so every change of the metadata can clone the image at a cost that hardly depends on
//! its size. Nodes are split when full and removed when empty, but never merged.
//!
//! The order is the caller's: each function takes a closure that compares a value with the wanted
//! one, always by the same order. To look things up, a coarser order that agrees with it will do.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// The most values or children of a node.
const FANOUT: usize = if cfg!(test) { 4 } else { 32 };

/// Distinct values in ascending order.
#[derive(Clone)]
pub struct Sorted<T> {
    node: Node<T>,
    len: usize,
    /// A copy of the first value, so that a search reads no node off its path. Only its place in
    /// the order is current: `get_mut` does not change the copy.
    first: Option<T>,
}

/// Only a leaf at the root may be empty.
#[derive(Clone)]
enum Node<T> {
    Leaf(Arc<Vec<T>>),
    Branch(Arc<Vec<Sorted<T>>>),
}

impl<T> Default for Sorted<T> {
    fn default() -> Sorted<T> {
        Sorted { node: Node::Leaf(Arc::default()), len: 0, first: None }
    }
}

/// The position of the child in which the wanted value belongs.
fn child_of<T>(children: &[Sorted<T>], order: &impl Fn(&T) -> Ordering) -> usize {
    children[1..].partition_point(|child| order(child.first.as_ref().expect("a value")).is_le())
}

impl<T> Sorted<T> {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.iter_from(0)
    }

    pub fn get(&self, order: impl Fn(&T) -> Ordering) -> Option<&T> {
        match &self.node {
            Node::Leaf(values) => values.binary_search_by(order).ok().map(|at| &values[at]),
            Node::Branch(children) => children[child_of(children, &order)].get(order),
        }
    }

    /// The first value behind the wanted one, which need not be there.
    pub fn after(&self, order: impl Fn(&T) -> Ordering) -> Option<&T> {
        self.leaf_from(self.rank(order)).first()
    }

    /// All values that a coarser order finds equal to the wanted one.
    pub fn range(&self, order: impl Fn(&T) -> Ordering) -> impl Iterator<Item = &T> {
        let first = self.rank(|value| order(value).then(Ordering::Greater));
        self.iter_from(first).take_while(move |value| order(value).is_eq())
    }

    /// The number of values up to and including the wanted one.
    fn rank(&self, order: impl Fn(&T) -> Ordering) -> usize {
        match &self.node {
            Node::Leaf(values) => values.partition_point(|value| order(value).is_le()),
            Node::Branch(children) => {
                let at = child_of(children, &order);
                children[..at].iter().map(Sorted::len).sum::<usize>() + children[at].rank(order)
            }
        }
    }

    /// The values from a position to the end of their leaf; empty at the end of the list.
    fn leaf_from(&self, mut position: usize) -> &[T] {
        let children = match &self.node {
            Node::Leaf(values) => return &values[position..],
            Node::Branch(children) => children,
        };
        for child in children.iter() {
            if position < child.len {
                return child.leaf_from(position);
            }
            position -= child.len;
        }
        &[]
    }

    fn iter_from(&self, mut position: usize) -> impl Iterator<Item = &T> {
        let leaves = std::iter::from_fn(move || {
            let values = self.leaf_from(position);
            position += values.len();
            (!values.is_empty()).then_some(values)
        });
        leaves.flatten()
    }

    fn shares_node_with(&self, other: &Sorted<T>) -> bool {
        match (&self.node, &other.node) {
            (Node::Leaf(own), Node::Leaf(other)) => Arc::ptr_eq(own, other),
            (Node::Branch(own), Node::Branch(other)) => Arc::ptr_eq(own, other),
            _ => false,
        }
    }
}

impl<T: Clone> Sorted<T> {
    fn leaf(values: Vec<T>) -> Sorted<T> {
        let (len, first) = (values.len(), values.first().cloned());
        Sorted { node: Node::Leaf(Arc::new(values)), len, first }
    }

    fn branch(children: Vec<Sorted<T>>) -> Sorted<T> {
        let (len, first) = (children.iter().map(Sorted::len).sum(), children[0].first.clone());
        Sorted { node: Node::Branch(Arc::new(children)), len, first }
    }

    fn renew_first(&mut self) {
        self.first = match &self.node {
            Node::Leaf(values) => values.first().cloned(),
            Node::Branch(children) => children.first().and_then(|child| child.first.clone()),
        };
    }

    pub fn get_mut(&mut self, order: impl Fn(&T) -> Ordering) -> Option<&mut T> {
        match &mut self.node {
            Node::Leaf(values) => {
                let at = values.binary_search_by(order).ok()?;
                Some(&mut Arc::make_mut(values)[at])
            }
            Node::Branch(children) => {
                let at = child_of(children, &order);
                Arc::make_mut(children)[at].get_mut(order)
            }
        }
    }

    /// Adds `value`, which `order` compares with. Whether it was not there before.
    pub fn insert(&mut self, value: T, order: impl Fn(&T) -> Ordering) -> bool {
        let is_new = self.insert_below(value, order);
        if let Some(upper) = self.split() {
            *self = Sorted::branch(vec![self.clone(), upper]);
        }
        is_new
    }

    /// The same, but this node may be left too large.
    fn insert_below(&mut self, value: T, order: impl Fn(&T) -> Ordering) -> bool {
        match &mut self.node {
            Node::Leaf(values) => {
                let Err(at) = values.binary_search_by(order) else { return false };
                Arc::make_mut(values).insert(at, value);
            }
            Node::Branch(children) => {
                let (at, children) = (child_of(children, &order), Arc::make_mut(children));
                if !children[at].insert_below(value, order) {
                    return false;
                }
                if let Some(upper) = children[at].split() {
                    children.insert(at + 1, upper);
                }
            }
        }
        self.len += 1;
        self.renew_first();
        true
    }

    /// Takes the upper half of a node that is too large.
    fn split(&mut self) -> Option<Sorted<T>> {
        let upper = match &mut self.node {
            Node::Leaf(values) => Sorted::leaf(upper_half(values)?),
            Node::Branch(children) => Sorted::branch(upper_half(children)?),
        };
        self.len -= upper.len;
        Some(upper)
    }

    pub fn remove(&mut self, order: impl Fn(&T) -> Ordering) -> Option<T> {
        let removed = self.remove_below(order)?;
        while let Node::Branch(children) = &self.node
            && let [only] = &children[..]
        {
            *self = only.clone();
        }
        Some(removed)
    }

    /// The same, but this node may be left empty.
    fn remove_below(&mut self, order: impl Fn(&T) -> Ordering) -> Option<T> {
        let removed = match &mut self.node {
            Node::Leaf(values) => {
                let at = values.binary_search_by(order).ok()?;
                Arc::make_mut(values).remove(at)
            }
            Node::Branch(children) => {
                let (at, children) = (child_of(children, &order), Arc::make_mut(children));
                let removed = children[at].remove_below(order)?;
                if children[at].len == 0 {
                    children.remove(at);
                }
                removed
            }
        };
        self.len -= 1;
        self.renew_first();
        Some(removed)
    }
}

fn upper_half<T: Clone>(items: &mut Arc<Vec<T>>) -> Option<Vec<T>> {
    (items.len() > FANOUT).then(|| {
        let lower = Arc::make_mut(items);
        let upper = lower.split_off(FANOUT / 2);
        lower.shrink_to_fit();
        upper
    })
}

/// The values of two lists outside the nodes that both share, ascending and paired by their order.
/// A list without other references is freed along the way.
#[derive(Debug)]
pub struct Unshared<T> {
    sides: [Rest<T>; 2],
    order: fn(&T, &T) -> Ordering,
}

/// The rest of a list as two stacks: its next values, and the subtrees behind those.
#[derive(Debug)]
struct Rest<T> {
    values: Vec<T>,
    trees: Vec<Sorted<T>>,
}

impl<T: Clone> Rest<T> {
    fn next_tree(&self) -> Option<&Sorted<T>> {
        self.trees.last().filter(|_| self.values.is_empty())
    }

    fn descend(&mut self) {
        match self.trees.pop().expect("a subtree is next").node {
            Node::Leaf(all) => self.values.extend(Arc::unwrap_or_clone(all).into_iter().rev()),
            Node::Branch(all) => self.trees.extend(Arc::unwrap_or_clone(all).into_iter().rev()),
        }
    }
}

impl<T> Unshared<T> {
    pub fn new(lists: [Sorted<T>; 2], order: fn(&T, &T) -> Ordering) -> Unshared<T> {
        Unshared { sides: lists.map(|list| Rest { values: Vec::new(), trees: vec![list] }), order }
    }
}

impl<T: Clone> Iterator for Unshared<T> {
    type Item = [Option<T>; 2];

    fn next(&mut self) -> Option<[Option<T>; 2]> {
        let [left, right] = &mut self.sides;
        loop {
            match (left.next_tree(), right.next_tree()) {
                (None, None) => break,
                (Some(a), Some(b)) if a.shares_node_with(b) => {
                    left.trees.pop();
                    right.trees.pop();
                }
                (a, b) if a.map(Sorted::len) > b.map(Sorted::len) => left.descend(),
                _ => right.descend(),
            }
        }
        let order = match (left.values.last(), right.values.last()) {
            (None, None) => return None,
            (Some(a), Some(b)) => (self.order)(a, b),
            _ => Ordering::Equal,
        };
        Some([left.values.pop_if(|_| order.is_le()), right.values.pop_if(|_| order.is_ge())])
    }
}

impl<T: PartialEq> PartialEq for Sorted<T> {
    /// By the values: how they are cut into nodes depends on how they came.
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
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// The height of a tree whose nodes are all well formed.
    fn height<T>(list: &Sorted<T>) -> usize {
        let Node::Branch(children) = &list.node else {
            assert!(list.len <= FANOUT);
            return 0;
        };
        assert!(children.len() <= FANOUT && children.iter().all(|child| child.len > 0));
        let heights = Vec::from_iter(children.iter().map(height));
        assert!(heights.iter().all(|one| *one == heights[0]));
        heights[0] + 1
    }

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
        assert!(height(list) <= 8);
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
            for (old, old_model) in clones {
                check(&old, &old_model);
                let pairs = Unshared::new([old, list.clone()], u8::cmp).filter(|[a, b]| a != b);
                let pair = |value| [&old_model, &model].map(|set| set.get(value).copied());
                assert!(pairs.eq(old_model.symmetric_difference(&model).map(pair)));
            }
        }
    }

    #[test]
    fn one_change_leaves_all_but_a_few_values_shared() {
        let mut list = Sorted::default();
        for value in (0..2_000_u32).map(|step| step * 7 % 1_000) {
            let before = list.clone();
            if list.remove(|v: &u32| v.cmp(&value)).is_none() {
                list.insert(value, |v| v.cmp(&value));
            }
            let unshared = Unshared::new([before, list.clone()], u32::cmp).count();
            assert!((1..=2 * FANOUT + 1).contains(&unshared), "{unshared} for {value}");
        }
        assert_eq!((list.len(), height(&list)), (0, 0));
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
        assert_ne!(backwards.leaf_from(0), before.leaf_from(0));
        assert_eq!(backwards, before);
        assert_eq!(format!("{before:?}").matches('a').count(), 10);
    }
}
