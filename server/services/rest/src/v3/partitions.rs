//! Partitions with their offsets, replicas and reassignments.

use corelog_client::nonblocking::{EARLIEST, LATEST, Target};
use corelog_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, OngoingPartitionReassignment,
};
use corelog_wire::messages::metadata::MetadataResponsePartition;
use corelog_wire::text::Str;

use super::clusters::find_broker;
use crate::admin::{TIMEOUT_MS, ask, topics};
use crate::call::{Call, Reply};
use crate::error::{self, Result, check, not_found};
use crate::json::Object;
use crate::link::{self, Link};

/// The partition of the path; `code` is that of one that does not exist.
async fn find(call: &Call, code: u32) -> Result<(&str, MetadataResponsePartition)> {
    let (topic, index) = (call.path("topic_name"), call.id("partition_id")?);
    Ok((topic, topics::partition(call.client(), topic, index, code).await?))
}

fn resource(link: &Link, kind: &str, topic: &str, index: i32) -> Object {
    link.resource(kind).with("topic_name", topic).with("partition_id", index)
}

pub(crate) async fn list(call: Call) -> Reply {
    let (cluster, name) = (call.cluster(), call.path("topic_name"));
    let topic = topics::describe(call.client(), name, false).await?;
    let data = topic.partitions.iter().map(|partition| describe(&cluster, name, partition));
    let url = cluster.child("topic", name).url_of("partitions");
    call.ok(link::list("KafkaPartitionList", &url, data)?)
}

pub(crate) async fn get(call: Call) -> Reply {
    let (topic, partition) = find(&call, error::NOT_FOUND).await?;
    call.ok(describe(&call.cluster(), topic, &partition))
}

fn describe(cluster: &Link, topic: &str, partition: &MetadataResponsePartition) -> Object {
    let link = cluster.partition(topic, partition.partition_index);
    let leader = Some(partition.leader_id).filter(|id| *id >= 0);
    resource(&link, "KafkaPartition", topic, partition.partition_index)
        .with("leader", leader.map(|id| link.child("replica", id).related()))
        .with("replicas", link.related_at("replicas"))
        .with("reassignment", link.related_at("reassignment"))
}

pub(crate) async fn offset(call: Call) -> Reply {
    const BOTH: &str = "earliest_and_latest";
    call.choice("offset_type", &[(BOTH, ())])?;
    let (topic, partition) = find(&call, error::PARTITION_NOT_FOUND).await?;
    let index = partition.partition_index;
    let earliest = topics::offsets(call.client(), &[(topic, index)], EARLIEST).await?[0];
    let latest = topics::offsets(call.client(), &[(topic, index)], LATEST).await?[0];
    let link =
        call.cluster().partition(topic, index).below("offset", &format!("offset_type={BOTH}"));
    let object = resource(&link, "KafkaPartitionWithOffsets", topic, index);
    call.ok(object.with("earliest_offset", earliest).with("latest_offset", latest))
}

pub(crate) async fn replicas(call: Call) -> Reply {
    let (cluster, (topic, partition)) = (call.cluster(), find(&call, error::NOT_FOUND).await?);
    let data =
        partition.replica_nodes.iter().map(|&id| replica_of(&cluster, topic, &partition, id));
    let url = cluster.partition(topic, partition.partition_index).url_of("replicas");
    call.ok(link::list("KafkaReplicaList", &url, data)?)
}

pub(crate) async fn replica(call: Call) -> Reply {
    let (id, (topic, partition)) = (call.id("broker_id")?, find(&call, error::NOT_FOUND).await?);
    if !partition.replica_nodes.contains(&id) {
        let index = partition.partition_index;
        return Err(not_found(format!("broker {id} has no replica of {topic}-{index}")));
    }
    call.ok(replica_of(&call.cluster(), topic, &partition, id))
}

pub(crate) async fn replicas_of_broker(call: Call) -> Reply {
    let (cluster, id) = (&call.cluster(), find_broker(&call).await?.node_id);
    let all = topics::list(call.client(), false).await?;
    let data = all.iter().flat_map(|topic| {
        let own = topic.partitions.iter().filter(move |one| one.replica_nodes.contains(&id));
        own.map(move |partition| replica_of(cluster, topics::name_of(topic), partition, id))
    });
    let url = cluster.child("broker", id).url_of("partition-replicas");
    call.ok(link::list("KafkaReplicaList", &url, data)?)
}

fn replica_of(
    cluster: &Link,
    topic: &str,
    partition: &MetadataResponsePartition,
    id: i32,
) -> Object {
    let link = cluster.partition(topic, partition.partition_index).child("replica", id);
    resource(&link, "KafkaReplica", topic, partition.partition_index)
        .with("broker_id", id)
        .with("is_leader", partition.leader_id == id)
        .with("is_in_sync", partition.isr_nodes.contains(&id))
        .with("broker", cluster.child("broker", id).related())
}

/// The reassignments of the path's topic, or of all topics.
pub(crate) async fn reassignments(call: Call) -> Reply {
    let topic = call.has("topic_name").then(|| call.path("topic_name"));
    if let Some(topic) = topic {
        topics::describe(call.client(), topic, false).await?;
    }
    let (cluster, all) = (call.cluster(), ongoing(&call).await?);
    let own = all.iter().filter(|(name, _)| topic.is_none_or(|topic| **name == *topic));
    let data = own.map(|(name, partition)| reassignment_of(&cluster, name, partition));
    let url = cluster.child("topic", topic.unwrap_or("-")).url_of("partitions/-/reassignment");
    call.ok(link::list("KafkaReassignmentList", &url, data)?)
}

pub(crate) async fn reassignment(call: Call) -> Reply {
    let (topic, partition) = find(&call, error::NOT_FOUND).await?;
    let (index, all) = (partition.partition_index, ongoing(&call).await?);
    let found = all.iter().find(|(name, one)| **name == *topic && one.partition_index == index);
    let found =
        found.ok_or_else(|| not_found(format!("{topic}-{index} is not being reassigned")))?;
    call.ok(reassignment_of(&call.cluster(), topic, &found.1))
}

async fn ongoing(call: &Call) -> Result<Vec<(Str, OngoingPartitionReassignment)>> {
    let request = ListPartitionReassignmentsRequest { timeout_ms: TIMEOUT_MS, topics: None };
    let listed = ask(call.client(), Target::Controller, &request, |list| list.error_code).await?;
    check(listed.error_code, listed.error_message.as_deref(), "reassignments cannot be listed")?;
    let mut all = Vec::from_iter(listed.topics.into_iter().flat_map(|topic| {
        topic.partitions.into_iter().map(move |partition| (topic.name.clone(), partition))
    }));
    all.sort_by_key(|(name, partition)| (name.clone(), partition.partition_index));
    Ok(all)
}

fn reassignment_of(cluster: &Link, topic: &str, ongoing: &OngoingPartitionReassignment) -> Object {
    let partition = cluster.partition(topic, ongoing.partition_index);
    let link = partition.below("reassignment", "reassignment");
    resource(&link, "KafkaReassignment", topic, ongoing.partition_index)
        .with("adding_replicas", &ongoing.adding_replicas)
        .with("removing_replicas", &ongoing.removing_replicas)
        .with("replicas", partition.related_at("replicas"))
}
