//! Creates the topics that coordinators write.

use corelog_core::io::request::Request;
use corelog_core::metadata::command::{Mode, NewTopic};
use corelog_core::metadata::name::{SHARE_GROUP_STATE, TRANSACTION_STATE};
use corelog_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};

use crate::auto_creation;
use crate::broker::Broker;
use crate::forwarding::Origin;
use crate::topic_creation;
use corelog_config::broker::CoordinatorTopic;

/// Creates a coordinator's topic, unless it exists or a restore may bring it.
pub(crate) async fn create(broker: &Broker, name: &str, settings: CoordinatorTopic) {
    if broker.is_restoring() {
        return;
    }
    let segment_bytes = settings.segment_bytes.to_string();
    // The share coordinators prune their topic.
    let policy = if name == SHARE_GROUP_STATE { "delete" } else { "compact" };
    let common = [("cleanup.policy", policy), ("segment.bytes", &segment_bytes)];
    let min_isr = settings.min_isr.filter(|_| broker.is_clustered()).unwrap_or(1).to_string();
    let own: &[_] = match name {
        TRANSACTION_STATE => &[
            ("compression.type", "uncompressed"),
            ("min.insync.replicas", &*min_isr),
            ("unclean.leader.election.enable", "false"),
        ],
        SHARE_GROUP_STATE => &[
            ("compression.type", "producer"),
            ("min.insync.replicas", &*min_isr),
            ("retention.ms", "-1"),
        ],
        _ => &[("compression.type", "producer")],
    };
    let configs = common.iter().chain(own);
    if broker.is_clustered() {
        let config = |&(name, value): &(&str, &str)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        };
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: settings.partitions,
            replication_factor: settings.replication_factor,
            assignments: Vec::new(),
            configs: configs.map(config).collect(),
        };
        let factor = match name {
            TRANSACTION_STATE => "transaction.state.log.replication.factor",
            SHARE_GROUP_STATE => "share.coordinator.state.topic.replication.factor",
            _ => "offsets.topic.replication.factor",
        };
        let client = (&*broker.id().to_string(), Origin::own(broker));
        return Box::pin(auto_creation::create(broker, vec![topic], client, factor)).await;
    }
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
