//! Creates the topics that coordinators write.

use corelog_core::io::request::Request;
use corelog_core::metadata::command::{Mode, NewTopic};
use corelog_core::metadata::name::TRANSACTION_STATE;

use crate::config::broker::CoordinatorTopic;
use crate::requests::broker::Broker;
use crate::requests::topic_creation;

/// Creates a compacted topic, unless it exists.
pub(crate) async fn create(broker: &Broker, name: &str, settings: CoordinatorTopic) {
    let compression = if name == TRANSACTION_STATE { "uncompressed" } else { "producer" };
    let configs = [
        ("cleanup.policy", "compact".to_owned()),
        ("compression.type", compression.to_owned()),
        ("segment.bytes", settings.segment_bytes.to_string()),
    ];
    let topic = NewTopic {
        name: name.into(),
        id: topic_creation::topic_id(broker),
        partitions: settings.partitions,
        // There is one broker.
        replication_factor: 1,
        assignments: Vec::new(),
        configs: configs.map(|(name, value)| (name.to_owned(), Some(value))).into(),
    };
    let command = topic_creation::command(broker, vec![topic], Mode::Apply);
    // The caller looks whether it exists now.
    broker.shard.submit(Request::Metadata(command)).await;
}
