//! A record of the metadata log as a line of a dump.

use corelog_core::id::Offset;
use corelog_core::metadata::record::{BrokerId, ConfigResource, DirectoryId, Record};
use corelog_wire::uuid::Uuid;

use super::report::Line;

pub(super) fn line(offset: Offset, record: &Record) -> Line {
    let new = |kind| Line::new(kind).with("offset", offset.0);
    let numbers = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0).collect::<Vec<_>>();
    let directory = |id: &DirectoryId| Uuid(id.0).to_string();
    match record {
        Record::Topic { name, id } => new("topic").with("name", &**name).with_id("topic_id", id.0),
        Record::Partition(partition) => new("partition")
            .with_id("topic_id", partition.topic.0)
            .with("partition", partition.index.0)
            .with("leader", partition.leader.0)
            .with("leader_epoch", partition.leader_epoch.0)
            .with("partition_epoch", partition.partition_epoch)
            .with("replicas", numbers(&partition.replicas))
            .with("in_sync", numbers(&partition.isr))
            .with("directories", partition.directories.iter().map(directory).collect::<Vec<_>>()),
        Record::PartitionChange(change) => new("partition_change")
            .with_id("topic_id", change.topic.0)
            .with("partition", change.index.0)
            .with("leader", change.leader.map(|id| id.0))
            .with("directory", change.directory.as_ref().map(directory)),
        Record::Config(config) => new("config")
            .with("resource", resource(config.resource))
            .with("resource_name", &config.resource_name)
            .with("name", &config.name)
            .with("value", &config.value),
        Record::ClientQuota(quota) => new("client_quota")
            .with("entity", &quota.entity)
            .with("name", &quota.key)
            .with("value", quota.value.map(|value| value.0)),
        Record::RemoveTopic(id) => new("remove_topic").with_id("topic_id", id.0),
        Record::FeatureLevel { name, level } => {
            new("feature_level").with("name", name).with("level", level)
        }
        Record::ProducerIds { broker, broker_epoch, next } => new("producer_ids")
            .with("broker", broker.0)
            .with("broker_epoch", broker_epoch)
            .with("next", next.0),
        Record::Opaque { key, version, body } => {
            new("other").with("api_key", key).with("version", version).with("bytes", body.len())
        }
    }
}

fn resource(resource: ConfigResource) -> String {
    format!("{resource:?}").to_lowercase()
}
