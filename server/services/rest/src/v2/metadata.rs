//! Brokers, topics and partitions in v2.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use corelog_client::nonblocking::{EARLIEST, LATEST};
use corelog_wire::messages::metadata::MetadataResponsePartition;

use crate::admin::configs::{self, Owner};
use crate::admin::topics;
use crate::call::{Call, Reply};
use crate::error::{self, Result};
use crate::json::{self, Object};

pub(crate) async fn root(call: Call) -> Reply {
    call.optional_body::<BTreeMap<String, serde::de::IgnoredAny>>().await?;
    call.ok(Object::new())
}

pub(crate) async fn brokers(call: Call) -> Reply {
    let brokers = topics::cluster(call.client()).await?.brokers;
    call.ok(Object::new().with("brokers", Vec::from_iter(brokers.iter().map(|one| one.node_id))))
}

pub(crate) async fn topics(call: Call) -> Reply {
    let all = topics::list(call.client(), false).await?;
    let names = all.iter().filter(|topic| !topic.is_internal).map(topics::name_of);
    let mut out = Vec::new();
    json::write(&mut out, &Vec::from_iter(names));
    call.reply(StatusCode::OK, out)
}

pub(crate) async fn topic(call: Call) -> Reply {
    let name = call.path("topic_name");
    let topic = topics::describe(call.client(), name, false).await?;
    let configs = configs::describe(call.client(), Owner::Topic(name)).await?;
    let configs = BTreeMap::from_iter(configs.iter().map(|one| (&*one.name, one.value.as_deref())));
    let object = Object::new().with("name", name).with("configs", configs);
    call.ok(object.with_json("partitions", &json::array(topic.partitions.iter().map(describe))?))
}

pub(crate) async fn partitions(call: Call) -> Reply {
    let topic = topics::describe(call.client(), call.path("topic_name"), false).await?;
    call.reply(StatusCode::OK, json::array(topic.partitions.iter().map(describe))?)
}

pub(crate) async fn partition(call: Call) -> Reply {
    call.ok(describe(&find(&call).await?))
}

pub(crate) async fn offsets(call: Call) -> Reply {
    let partition = [(call.path("topic_name"), find(&call).await?.partition_index)];
    let beginning = topics::offsets(call.client(), &partition, EARLIEST).await?[0];
    let end = topics::offsets(call.client(), &partition, LATEST).await?[0];
    call.ok(Object::new().with("beginning_offset", beginning).with("end_offset", end))
}

async fn find(call: &Call) -> Result<MetadataResponsePartition> {
    let (topic, index) = (call.path("topic_name"), call.id("partition_id")?);
    topics::partition(call.client(), topic, index, error::PARTITION_NOT_FOUND).await
}

#[derive(serde::Serialize)]
struct Replica {
    broker: i32,
    leader: bool,
    in_sync: bool,
}

fn describe(partition: &MetadataResponsePartition) -> Object {
    let replicas = partition.replica_nodes.iter().map(|&broker| Replica {
        broker,
        leader: broker == partition.leader_id,
        in_sync: partition.isr_nodes.contains(&broker),
    });
    Object::new()
        .with("partition", partition.partition_index)
        .with("leader", partition.leader_id)
        .with("replicas", Vec::from_iter(replicas))
}
