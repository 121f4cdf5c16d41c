//! The directories that the metadata name for a broker's replicas, and its exceptions to them.

use std::collections::BTreeMap;

use crate::id::TopicPartition;
use crate::metadata::image::Image;
use crate::metadata::record::{BrokerId, DirectoryId};

/// Kafka's ids 0 and 1 stand for a directory that is not assigned yet.
pub(crate) fn is_assigned(id: DirectoryId) -> bool {
    u128::from_be_bytes(id.0) > 1
}

/// The directory in which each anchored replica is.
pub type Anchors = BTreeMap<TopicPartition, DirectoryId>;

/// The directory that the metadata name for a broker's replica, if they name one.
#[must_use]
pub fn recorded_directory(
    image: &Image,
    broker: BrokerId,
    partition: TopicPartition,
) -> Option<DirectoryId> {
    let mut replicas = image.topic_by_id(partition.topic)?.replicas(partition.index);
    replicas.find(|(id, _)| *id == broker)?.1.filter(|id| is_assigned(*id))
}
