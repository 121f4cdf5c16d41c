//! The metadata records of a restore.

use crate::id::{PartitionIndex, TopicId};
use crate::metadata::image::{Image, tiered};
use crate::metadata::name;
use crate::metadata::placer::Placer;
use crate::metadata::record::{
    BrokerId, ConfigRecord, ConfigResource, HoldReason, LeaderRecovery, NO_BROKER_EPOCH, Record,
};
use crate::metadata::tiering::command::RestoredTopic;

/// The schema registry creates this topic without a user's request.
const SCHEMAS: &str = "_schemas";

/// The new partitions of one command.
const MAX_PARTITIONS: u32 = 10_000;

/// Whether a restore may write this record of a lost cluster's snapshot.
#[must_use]
pub fn is_restorable(record: &Record) -> bool {
    match record {
        Record::Config(config) if config.resource == ConfigResource::Broker => {
            config.resource_name.is_empty() && !tiered::is_reserved(&config.name)
        }
        Record::Config(_) | Record::ClientQuota(_) => true,
        Record::ProducerIds { next, .. } => !next.is_mirrored(),
        Record::Other(other) => {
            matches!(other.name(), "access_control_entry" | "user_scram_credential")
        }
        _ => false,
    }
}

pub(super) fn begin(image: &Image, owner: &str, marker: &str) -> Result<Vec<Record>, String> {
    let is_resumed = tiered::is_restoring(image) && tiered::owner(image) == Some(owner);
    let of_users = image.topics().find(|topic| !topic.is_internal() && *topic.name != *SCHEMAS);
    if let Some(topic) = of_users.filter(|_| !is_resumed) {
        return Err(format!("the cluster has the topic {}; restore into an empty one", topic.name));
    }
    let configs = [(tiered::OWNER, owner), (tiered::RESTORING, marker)];
    Ok(configs.map(|(name, value)| tiered::config_record(name, Some(value))).into())
}

pub(super) fn topic(
    placer: &mut dyn Placer,
    image: &Image,
    wanted: &RestoredTopic,
) -> Result<Vec<Record>, String> {
    let refuse = |why: String| format!("the topic {:?} cannot be restored: {why}", wanted.name);
    let (mut records, present) = match image.topic(&wanted.name) {
        Some(topic) if topic.id == wanted.id => (Vec::new(), topic.partitions),
        Some(_) => return Err(refuse("another topic has its name; delete that topic".to_owned())),
        None => (new_topic(image, wanted).map_err(refuse)?, 0),
    };
    let count = wanted.partitions.saturating_sub(present);
    if count == 0 {
        return Ok(records);
    } else if count > MAX_PARTITIONS {
        return Err(refuse(format!("add at most {MAX_PARTITIONS} partitions at once")));
    }
    let factor = wanted.replication_factor.min(placer.brokers()).max(1);
    let replicas = placer.place(wanted.id, count, factor).map_err(|it| refuse(it.to_string()))?;
    placer.reserve(&replicas).map_err(|fault| refuse(fault.to_string()))?;
    for (index, replicas) in (present..).zip(replicas) {
        let mut state = placer.record(wanted.id, PartitionIndex(index), replicas);
        state.leader_epoch = wanted.leader_epoch;
        // Only in the restore of a cluster does the store have records under this id.
        if tiered::is_restoring(image) && tiered::is_true(wanted.configs.get(tiered::ENABLE)) {
            state.recovery = LeaderRecovery::Held(HoldReason::Restored);
            state.isr = vec![state.leader];
        }
        records.push(Record::Partition(state));
    }
    Ok(records)
}

fn new_topic(image: &Image, wanted: &RestoredTopic) -> Result<Vec<Record>, String> {
    let RestoredTopic { name: topic, id, configs, .. } = wanted;
    name::check(topic).map_err(|fault| fault.to_string())?;
    let is_reserved =
        [TopicId::default(), TopicId::METADATA].contains(id) || **topic == *name::CLUSTER_METADATA;
    if is_reserved || wanted.partitions == 0 {
        return Err("its name, id or number of partitions is invalid".to_owned());
    } else if image.topic_by_id(*id).is_some() || image.was_removed(*id) {
        return Err(format!("this cluster has used the id {id}; restore into a new cluster"));
    }
    let configs = configs.iter().map(|(name, value)| {
        Record::Config(ConfigRecord {
            resource: ConfigResource::Topic,
            resource_name: topic.to_string(),
            name: name.clone(),
            value: Some(value.clone()),
        })
    });
    Ok([Record::Topic { name: topic.clone(), id: *id }].into_iter().chain(configs).collect())
}

pub(super) fn records(image: &Image, wanted: &[Record]) -> Result<Vec<Record>, String> {
    let (mut records, mut first_id) = (Vec::new(), tiered::first_producer_id(image));
    for (place, record) in wanted.iter().enumerate() {
        match record {
            _ if !is_restorable(record) => return Err(format!("record {place} is not restorable")),
            Record::ProducerIds { next, .. } => first_id = first_id.max(*next),
            _ => records.push(record.clone()),
        }
    }
    if first_id > image.next_producer_id() {
        let (broker, broker_epoch) = (BrokerId::NONE, NO_BROKER_EPOCH);
        records.push(Record::ProducerIds { broker, broker_epoch, next: first_id });
    }
    if first_id > tiered::first_producer_id(image) {
        let value = first_id.0.to_string();
        records.push(tiered::config_record(tiered::FIRST_PRODUCER_ID, Some(&value)));
    }
    Ok(records)
}
