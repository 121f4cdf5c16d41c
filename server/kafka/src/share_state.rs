//! `__share_group_state`, whose partitions have the share coordinators, and the wire form of their
//! state batches.

use corelog_config::broker::CoordinatorTopic;
use corelog_core::id::{Offset, TopicId};
use corelog_core::metadata::name::SHARE_GROUP_STATE;
use corelog_core::share::{DeliveryState, StateBatch};
use corelog_wire::messages::share_group_state as wire;

use crate::broker::Broker;
use crate::internal_topics;

/// Creates the topic, unless it exists. In a cluster the topic may appear only after the return.
pub(crate) async fn ensure_topic(broker: &Broker) {
    if broker.image().topic(SHARE_GROUP_STATE).is_none() {
        let state = broker.config.groups.coordinator.share.state;
        let settings = CoordinatorTopic {
            partitions: state.partitions,
            segment_bytes: state.segment_bytes.unsigned_abs(),
            replication_factor: state.replication_factor,
            min_isr: Some(state.min_isr.into()),
        };
        Box::pin(internal_topics::create(broker, SHARE_GROUP_STATE, settings)).await;
    }
}

/// Whether a key of FindCoordinator has the form `group:topicId:partition`.
pub(crate) fn is_key(key: &str) -> bool {
    let mut parts = key.rsplitn(3, ':');
    parts.next().is_some_and(|index| index.parse::<i32>().is_ok())
        && parts.next().and_then(TopicId::parse).is_some()
        && parts.next().is_some_and(|group| !group.trim().is_empty())
}

pub(crate) fn to_wire(batches: &[StateBatch]) -> Vec<wire::StateBatch> {
    let convert = |batch: &StateBatch| wire::StateBatch {
        first_offset: batch.first.0,
        last_offset: batch.last.0,
        delivery_state: batch.state as i8,
        delivery_count: batch.delivery_count,
    };
    batches.iter().map(convert).collect()
}

/// `None` if a delivery state is unknown.
pub(crate) fn from_wire(batches: &[wire::StateBatch]) -> Option<Vec<StateBatch>> {
    let convert = |batch: &wire::StateBatch| {
        Some(StateBatch {
            first: Offset(batch.first_offset),
            last: Offset(batch.last_offset),
            state: DeliveryState::of(batch.delivery_state)?,
            delivery_count: batch.delivery_count,
        })
    };
    batches.iter().map(convert).collect()
}
