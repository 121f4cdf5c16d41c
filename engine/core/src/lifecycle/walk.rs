//! Passes over the partitions of the topics that have changed since the previous pass, so that a
//! change of one topic costs no look at the others.

use std::collections::BTreeSet;
use std::mem::{replace, take};
use std::sync::Arc;

use crate::id::{PartitionIndex, TopicId, TopicPartition};
use crate::metadata::Image;
use crate::metadata::image::{Topic, TopicPairs, Topics};

/// One step of a pass.
pub(super) enum Visit<'a> {
    /// A partition as an earlier pass has seen it. Its topic is gone, or is visited next.
    Outdated(&'a Topic, PartitionIndex),
    Current(&'a Topic, PartitionIndex),
    /// The pass has moved on to another topic.
    Between,
}

/// A series of passes. The first visits every partition.
#[derive(Debug, Default)]
pub(super) struct Walk {
    topics: Topics,
    /// `None` between two passes.
    pairs: Option<TopicPairs>,
    /// The outdated and the current state of the present topic, and the partitions visited of both.
    pair: [Option<Arc<Topic>>; 2],
    visited: u32,
    /// The topics that this pass and the next visit even if they have not changed.
    due: BTreeSet<TopicId>,
    due_next: BTreeSet<TopicId>,
}

impl Walk {
    pub(super) fn begin(&mut self, image: &Image) {
        assert!(self.is_complete(), "a pass begins during another");
        let earlier = replace(&mut self.topics, image.topic_set().clone());
        (self.pairs, self.due) = (Some(earlier.compare(&self.topics)), take(&mut self.due_next));
    }

    pub(super) fn is_complete(&self) -> bool {
        self.pairs.is_none()
    }

    /// Has the next pass visit a partition in any case.
    pub(super) fn revisit(&mut self, partition: TopicPartition) {
        self.due_next.insert(partition.topic);
    }

    /// `None` once the pass is complete.
    pub(super) fn step(&mut self) -> Option<Visit<'_>> {
        let [old, new] = self.pair.each_ref().map(|one| one.as_ref().map_or(0, |it| it.partitions));
        let at = self.visited;
        if at == old + new {
            (self.pair, self.visited) = (self.next_pair().unwrap_or_default(), 0);
            return self.pairs.is_some().then_some(Visit::Between);
        }
        self.visited += 1;
        Some(match at.checked_sub(old) {
            None => Visit::Outdated(self.pair[0].as_ref()?, PartitionIndex(at)),
            Some(at) => Visit::Current(self.pair[1].as_ref()?, PartitionIndex(at)),
        })
    }

    fn next_pair(&mut self) -> Option<[Option<Arc<Topic>>; 2]> {
        if let Some(pair) = self.pairs.as_mut()?.next() {
            pair.iter().flatten().for_each(|topic| _ = self.due.remove(&topic.id));
            return Some(pair);
        }
        self.pairs.take_if(|_| self.due.is_empty());
        let topic = self.topics.get(self.due.pop_first()?);
        Some([topic.cloned(), topic.cloned()])
    }
}
