//! How a request reaches its share coordinator, on this broker or on another.

use std::sync::Arc;

use crate::group::name::partition_of;
use crate::id::{PartitionIndex, TopicPartition};
use crate::metadata::Image;
use crate::metadata::name::SHARE_GROUP_STATE;
use crate::share::ShareKey;
use crate::share::state::{Reply, Request, StateError};

/// The result of one request about share state.
pub type StateResult = Result<Reply, StateError>;

/// A request to a share coordinator of this broker.
#[derive(Clone, Debug)]
pub struct StateCall {
    /// The coordinator's partition of `__share_group_state`.
    pub partition: TopicPartition,
    /// The sender's metadata.
    pub image: Arc<Image>,
    /// The request.
    pub request: Request,
}

/// The partition of `__share_group_state` that stores a share-partition, if the topic exists.
#[must_use]
pub fn coordinator_of(key: &ShareKey, image: &Image) -> Option<TopicPartition> {
    let topic = image.topic(SHARE_GROUP_STATE)?;
    let index = PartitionIndex(partition_of(&key.to_string(), topic.partitions));
    Some(TopicPartition { topic: topic.id, index })
}
