//! The topics of an image by id, and their comparison with those of another image.

use std::sync::Arc;

use crate::id::TopicId;
use crate::metadata::image::topic::Topic;
use crate::sorted::{Sorted, Unshared};

/// The id is repeated so that a search reads no topic.
type Entry = (TopicId, Arc<Topic>);

/// Topics by ascending id. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topics(Sorted<Entry>);

impl Topics {
    /// The topic with this id.
    pub fn get(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.0.get(place(id)).map(|(_, topic)| topic)
    }

    /// Takes time in proportion to the changes if `later` derives from these topics.
    pub fn compare(self, later: &Topics) -> TopicPairs {
        TopicPairs(Unshared::new([self.0, later.0.clone()], |a, b| place(b.0)(a)))
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Topic> {
        self.0.iter().map(|(_, topic)| topic.as_ref())
    }

    pub(super) fn after(&self, id: Option<TopicId>) -> Option<&Arc<Topic>> {
        self.0.after(|(other, _)| Some(*other).cmp(&id)).map(|(_, topic)| topic)
    }

    pub(super) fn get_mut(&mut self, id: TopicId) -> Option<&mut Topic> {
        self.0.get_mut(place(id)).map(|(_, topic)| Arc::make_mut(topic))
    }

    pub(super) fn insert(&mut self, topic: Topic) {
        let id = topic.id;
        assert!(self.0.insert((id, Arc::new(topic)), place(id)), "topic {id} exists");
    }

    pub(super) fn remove(&mut self, id: TopicId) -> Option<Arc<Topic>> {
        self.0.remove(place(id)).map(|(_, topic)| topic)
    }
}

/// The order of ids, without a call of `memcmp`.
fn place(id: TopicId) -> impl Fn(&Entry) -> std::cmp::Ordering {
    move |(other, _)| u128::from_be_bytes(other.0).cmp(&u128::from_be_bytes(id.0))
}

/// The earlier and the later state of each topic that may have changed. Some neighbours of those
/// topics come as two `None`, so that each item is a bounded amount of work.
#[derive(Debug)]
pub struct TopicPairs(Unshared<Entry>);

impl Iterator for TopicPairs {
    type Item = [Option<Arc<Topic>>; 2];

    fn next(&mut self) -> Option<Self::Item> {
        Some(match self.0.next()? {
            [Some((_, old)), Some((_, new))] if Arc::ptr_eq(&old, &new) => [None, None],
            pair => pair.map(|entry| entry.map(|(_, topic)| topic)),
        })
    }
}
