//! The nodes of all partitions in one allocation, so that a sweep follows no pointers.

use std::ops::{Index, IndexMut};

#[derive(Clone, Debug, Default)]
pub(super) struct Lists {
    /// Where each list begins and ends.
    spans: Vec<(usize, usize)>,
    nodes: Vec<usize>,
}

impl Lists {
    /// With room for so many lists, and nodes in all.
    pub(super) fn with_capacity(lists: usize, nodes: usize) -> Lists {
        Lists { spans: Vec::with_capacity(lists), nodes: Vec::with_capacity(nodes) }
    }

    /// Adds a list.
    pub(super) fn push(&mut self, nodes: impl Iterator<Item = usize>) {
        let start = self.nodes.len();
        self.nodes.extend(nodes);
        self.spans.push((start, self.nodes.len()));
    }

    /// Changes a list, also in its length.
    pub(super) fn edit<T>(&mut self, at: usize, change: impl FnOnce(&mut Vec<usize>) -> T) -> T {
        let mut list = self[at].to_vec();
        let (result, (mut start, end)) = (change(&mut list), self.spans[at]);
        if list.len() > end - start {
            start = self.nodes.len();
            self.nodes.resize(start + list.len(), 0);
        }
        self.spans[at] = (start, start + list.len());
        self[at].copy_from_slice(&list);
        result
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[usize]> {
        self.spans.iter().map(|(start, end)| &self.nodes[*start..*end])
    }
}

impl Index<usize> for Lists {
    type Output = [usize];

    fn index(&self, at: usize) -> &[usize] {
        let (start, end) = self.spans[at];
        &self.nodes[start..end]
    }
}

impl IndexMut<usize> for Lists {
    fn index_mut(&mut self, at: usize) -> &mut [usize] {
        let (start, end) = self.spans[at];
        &mut self.nodes[start..end]
    }
}
