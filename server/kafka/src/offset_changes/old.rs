//! Looks up a group's offsets before a request changes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::group::request::{FetchRequest, Reply as GroupReply, Request as GroupRequest};
use corelog_core::id::TopicPartition;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::changes::Field;
use corelog_core::metadata::name::SHARE_GROUP_STATE;
use corelog_core::share::{ShareKey, state};

use crate::broker::{AT_ONCE, Broker};
use crate::groups;
use crate::portions::{Indexes, Portions};

/// Share-partitions that are asked for at a time.
const SUMMARIES: usize = 250;

/// Offsets by topic and partition. One that could not be read is missing.
#[derive(Default)]
pub(crate) struct OldOffsets {
    topics: BTreeMap<Arc<str>, BTreeMap<i32, i64>>,
    count: usize,
}

impl OldOffsets {
    /// Offsets that are kept for one request. More would not fit into its changes.
    pub(crate) const MOST: usize = 20_000;

    /// The committed offsets of these partitions.
    pub(crate) async fn committed(broker: &Broker, group: &str, topics: &[Indexes]) -> OldOffsets {
        let mut old = OldOffsets::default();
        for portion in Portions::of(topics) {
            if old.count >= Self::MOST {
                break;
            }
            old.fetch(broker, group, Some(portion.topics)).await;
        }
        old
    }

    /// All committed offsets of a group.
    pub(crate) async fn all(broker: &Broker, group: &str) -> OldOffsets {
        let mut old = OldOffsets::default();
        old.fetch(broker, group, None).await;
        old
    }

    async fn fetch(&mut self, broker: &Broker, group: &str, topics: Option<Vec<Indexes>>) {
        broker.shard.yield_if_needed().await;
        let request = FetchRequest { group: group.into(), member: None, stable: false, topics };
        let reply = groups::ask(broker, group, GroupRequest::Fetch(request)).await;
        let Ok(GroupReply::Fetch(Ok(found))) = reply else { return };
        for topic in found {
            for (partition, committed) in topic.partitions {
                broker.shard.yield_if_needed().await;
                if let Some(committed) = committed {
                    self.insert(&topic.topic, partition, committed.offset.0);
                }
            }
        }
    }

    /// The start offsets of a share group in these partitions.
    pub(crate) async fn starts(
        broker: &Broker,
        group: &str,
        partitions: impl Iterator<Item = TopicPartition>,
    ) -> OldOffsets {
        let (image, mut old) = (broker.image(), OldOffsets::default());
        if image.topic(SHARE_GROUP_STATE).is_none() {
            return old;
        }
        let group = Arc::<str>::from(group);
        for some in Vec::from_iter(partitions.take(Self::MOST)).chunks(SUMMARIES) {
            let mut pending = Vec::with_capacity(some.len());
            for &partition in some {
                broker.shard.yield_if_needed().await;
                let key = ShareKey { group: group.clone(), partition };
                let request = Request::ShareState(Box::new(state::Request::Summary { key }));
                pending.push(broker.shard.submit(request));
            }
            for (partition, pending) in some.iter().zip(pending) {
                if let Reply::ShareState(Ok(state::Reply::Summary { start, .. })) = pending.await
                    && start != state::NO_START
                    && let Some(topic) = image.topic_by_id(partition.topic)
                {
                    old.insert(&topic.name, partition.index.0.cast_signed(), start.0);
                }
            }
        }
        old
    }

    fn insert(&mut self, topic: &Arc<str>, partition: i32, offset: i64) {
        if self.count < Self::MOST {
            self.topics.entry(topic.clone()).or_default().insert(partition, offset);
            self.count += 1;
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        self.topics.get(topic)?.get(&partition).copied()
    }

    /// Removes the offsets of a topic, and returns the fields of their deletion.
    pub(crate) async fn take(&mut self, broker: &Broker, topic: &str) -> Vec<Field> {
        let mut fields = Vec::new();
        for (partition, offset) in self.topics.remove(topic).unwrap_or_default() {
            if fields.len() % AT_ONCE == 0 {
                broker.shard.yield_if_needed().await;
            }
            fields.push(super::field(topic, partition, Some(offset), None));
        }
        fields
    }

    /// The same for all topics.
    pub(crate) async fn take_all(mut self, broker: &Broker) -> Vec<Field> {
        let mut fields = Vec::new();
        while let Some(topic) = self.topics.keys().next().cloned() {
            fields.extend(self.take(broker, &topic).await);
        }
        fields
    }
}
