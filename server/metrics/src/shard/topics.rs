//! A shard's counters by topic.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use corelog_core::id::TopicId;

use crate::monitor::TOPICS;
use crate::traffic::Counts;

/// Topics that are checked for each new one: deleted ones go faster than new ones come.
const CHECKED: usize = 4;

#[derive(Default)]
pub(super) struct TopicCounters {
    counts: BTreeMap<TopicId, Counts>,
    /// The one that was checked last.
    checked: Option<TopicId>,
}

impl TopicCounters {
    pub(super) fn add(&mut self, topic: TopicId, more: &Counts, exists: impl Fn(TopicId) -> bool) {
        if let Some(counts) = self.counts.get_mut(&topic) {
            return counts.add(more);
        }
        for _ in 0..CHECKED {
            let next = self.behind(self.checked).next().map(|(topic, _)| topic);
            self.checked = next;
            if let Some(deleted) = next.filter(|topic| !exists(*topic)) {
                self.counts.remove(&deleted);
            }
        }
        self.counts.insert(topic, *more);
    }

    /// The next topics behind this one.
    pub(super) fn page(&self, last: Option<TopicId>) -> Vec<(TopicId, Counts)> {
        self.behind(last).take(TOPICS).collect()
    }

    fn behind(&self, last: Option<TopicId>) -> impl Iterator<Item = (TopicId, Counts)> {
        let range = self.counts.range((last.map_or(Unbounded, Excluded), Unbounded));
        range.map(|(topic, counts)| (*topic, *counts))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_topics_are_forgotten_and_the_rest_comes_in_pages() {
        let id = |number: u128| TopicId(number.to_be_bytes());
        let mut topics = TopicCounters::default();
        for number in 0..60_000 {
            topics.add(id(number), &Counts::default(), |topic| topic < id(4_500));
        }
        assert!((4_500..9_000).contains(&topics.counts.len()), "{}", topics.counts.len());
        assert_eq!(topics.page(None).len(), TOPICS);
        assert_eq!(topics.page(Some(id(999)))[0].0, id(1_000));
    }
}
