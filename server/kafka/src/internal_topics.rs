//! Creates the topics that coordinators write.

use corelog_core::io::request::Request;
use corelog_core::metadata::command::{Mode, NewTopic};
use corelog_core::metadata::name::TRANSACTION_STATE;

use crate::broker::Broker;
use crate::topic_creation;
use corelog_config::broker::CoordinatorTopic;

/// Creates a compacted topic, unless it exists.
pub(crate) async fn create(broker: &Broker, name: &str, settings: CoordinatorTopic) {
    let segment_bytes = settings.segment_bytes.to_string();
    let common = [("cleanup.policy", "compact"), ("segment.bytes", &segment_bytes)];
    let own: &[_] = match name {
        TRANSACTION_STATE => &[
            ("compression.type", "uncompressed"),
            ("min.insync.replicas", "1"),
            ("unclean.leader.election.enable", "false"),
        ],
        _ => &[("compression.type", "producer")],
    };
    let configs = common.iter().chain(own);
    let topic = NewTopic {
        name: name.into(),
        id: topic_creation::topic_id(broker),
        partitions: settings.partitions,
        // There is one broker.
        replication_factor: 1,
        assignments: Vec::new(),
        configs: configs.map(|&(name, value)| (name.to_owned(), Some(value.to_owned()))).collect(),
    };
    let command = topic_creation::command(broker, vec![topic], Mode::Apply);
    // The caller looks whether it exists now.
    broker.shard.submit(Request::Metadata(command)).await;
}
