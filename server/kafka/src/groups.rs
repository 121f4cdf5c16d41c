//! Finds and asks the coordinators of groups: each partition of `__consumer_offsets` has one.

use std::sync::Arc;

use corelog_core::group::name::partition_of;
use corelog_core::group::request::{
    GroupError, Reply as Answer, Request as Question, ShareRequest,
};
use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::io::request::{GroupCall, Reply, Request};
use corelog_core::metadata::image::GROUP_VERSION;
use corelog_core::metadata::{Image, Topic};
use corelog_core::transaction::request::PartitionName;

use crate::broker::Broker;
use crate::internal_topics;

/// The topic that stores groups and their offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// That topic, if it exists.
pub(crate) fn topic(image: &Image) -> Option<&Arc<Topic>> {
    image.topic(OFFSETS_TOPIC)
}

/// Whether the consumer protocol is enabled (KIP-848).
pub(crate) fn has_consumer_protocol(image: &Image) -> bool {
    image.features().get(GROUP_VERSION).is_some_and(|level| *level >= 1)
}

/// What its clients are told if it is not.
pub(crate) const NO_CONSUMER_PROTOCOL: &str =
    "The feature group.version is 0; raise it, or use group.protocol=classic.";

/// The partition that stores a group.
pub(crate) fn partition(topic: &Topic, group: &str) -> TopicPartition {
    let index = PartitionIndex(partition_of(group, topic.partitions));
    TopicPartition { topic: topic.id, index }
}

/// Asks the coordinator of a group.
pub(crate) fn ask(
    broker: &Broker,
    group: &str,
    question: Question,
) -> impl Future<Output = Result<Answer, GroupError>> + use<> {
    let image = broker.image();
    let partition = topic(&image).map(|topic| partition(topic, group));
    let partition = match &question {
        // A restore sends these, and their handlers shut out other clients.
        Question::Commit(_) | Question::Share(_, ShareRequest::AlterOffsets(_)) => Ok(partition),
        _ if broker.is_restoring() => Err(GroupError::LoadInProgress),
        _ => Ok(partition),
    };
    let partition = partition.and_then(|partition| partition.ok_or(GroupError::NotCoordinator));
    let pending = partition.map(|partition| submit(broker, &image, partition, question));
    async move { answer(pending?.await) }
}

/// Asks the coordinator of a partition.
pub(crate) fn ask_partition(
    broker: &Broker,
    partition: TopicPartition,
    question: Question,
) -> impl Future<Output = Result<Answer, GroupError>> + use<> {
    let pending = submit(broker, &broker.image(), partition, question);
    async move { answer(pending.await) }
}

fn submit(
    broker: &Broker,
    image: &Arc<Image>,
    partition: TopicPartition,
    request: Question,
) -> impl Future<Output = Reply> + use<> {
    let image = image.clone();
    broker.shard.submit(Request::Group(Box::new(GroupCall { partition, image, request })))
}

fn answer(reply: Reply) -> Result<Answer, GroupError> {
    match reply {
        Reply::Group(answer) => answer,
        _ => Err(GroupError::Unknown),
    }
}

/// The partition that stores a group, as transactions name it.
pub(crate) fn partition_name(image: &Image, group: &str) -> Option<PartitionName> {
    let topic = topic(image)?;
    let index = partition_of(group, topic.partitions);
    Some((topic.name.clone(), i32::try_from(index).ok()?))
}

/// Creates `__consumer_offsets`, unless it exists.
pub(crate) async fn create_topic(broker: &Broker) {
    internal_topics::create(broker, OFFSETS_TOPIC, broker.config.groups.topic).await;
}
