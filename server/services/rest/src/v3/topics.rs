//! Lists, creates, grows and deletes topics.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use corelog_client::nonblocking::Target;
use corelog_http_listener::ApiError;
use corelog_metadata::acl::Operation;
use corelog_metadata::metadata::name;
use corelog_wire::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use corelog_wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use corelog_wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use corelog_wire::messages::metadata::MetadataResponseTopic;
use serde::Deserialize;

use crate::admin::{TIMEOUT_MS, change, topics};
use crate::call::{Call, Reply, located, no_content};
use crate::error::{self, Result, check, only};
use crate::json::{Loose, Object};
use crate::link::{self, Link};

/// What a response says of a topic.
struct Summary<'a> {
    name: &'a str,
    is_internal: bool,
    replication_factor: usize,
    partitions: usize,
    /// A bit for each operation's code; negative if they were not asked for.
    operations: i32,
}

impl Summary<'_> {
    fn of(topic: &MetadataResponseTopic) -> Summary<'_> {
        Summary {
            name: topics::name_of(topic),
            is_internal: topic.is_internal,
            replication_factor: topic.partitions.first().map_or(0, |one| one.replica_nodes.len()),
            partitions: topic.partitions.len(),
            operations: topic.topic_authorized_operations,
        }
    }

    fn describe(&self, cluster: &Link) -> Object {
        let link = cluster.child("topic", self.name);
        let allowed = Operation::ALL.iter().filter(|one| self.operations >> one.code() & 1 == 1);
        link.resource("KafkaTopic")
            .with("topic_name", self.name)
            .with("is_internal", self.is_internal)
            .with("replication_factor", self.replication_factor)
            .with("partitions_count", self.partitions)
            .with("partitions", link.related_at("partitions"))
            .with("configs", link.related_at("configs"))
            .with("partition_reassignments", link.related_at("partitions/-/reassignment"))
            .with("authorized_operations", Vec::from_iter(allowed.map(|one| one.name())))
    }
}

/// Confluent spells this parameter one way for the list and another for one topic.
fn with_operations(call: &Call) -> Result<bool> {
    let snake = call.flag("include_authorized_operations")?;
    Ok(call.flag("includeAuthorizedOperations")?.or(snake).unwrap_or(false))
}

pub(crate) async fn list(call: Call) -> Reply {
    let (cluster, all) =
        (call.cluster(), topics::list(call.client(), with_operations(&call)?).await?);
    let public = all.iter().filter(|topic| !topic.is_internal);
    let data = public.map(|topic| Summary::of(topic).describe(&cluster));
    call.ok(link::list("KafkaTopicList", &cluster.url_of("topics"), data)?)
}

pub(crate) async fn get(call: Call) -> Reply {
    let topic = topics::describe(call.client(), call.path("topic_name"), with_operations(&call)?);
    call.ok(Summary::of(&topic.await?).describe(&call.cluster()))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    topic_name: String,
    partitions_count: Option<Loose<i32>>,
    replication_factor: Option<Loose<i16>>,
    replicas_assignments: Option<BTreeMap<i32, Vec<i32>>>,
    configs: Option<Vec<Setting>>,
    validate_only: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Setting {
    name: String,
    value: Option<Loose<String>>,
}

pub(crate) async fn create(call: Call) -> Reply {
    let creation = call.body::<Creation>().await?;
    let (name, validate_only) = (&creation.topic_name, creation.validate_only.unwrap_or(false));
    name::check(name).map_err(|fault| ApiError::new(error::INVALID_PAYLOAD, fault.to_string()))?;
    let assignments = creation.replicas_assignments.into_iter().flatten();
    let assignments = assignments.map(|(partition_index, broker_ids)| CreatableReplicaAssignment {
        partition_index,
        broker_ids,
    });
    let configs = creation.configs.into_iter().flatten().map(|setting| CreatableTopicConfig {
        name: setting.name.into(),
        value: setting.value.map(|value| value.0.into()),
    });
    let mut topic = CreatableTopic {
        name: name[..].into(),
        num_partitions: creation.partitions_count.map_or(-1, |count| count.0),
        replication_factor: creation.replication_factor.map_or(-1, |factor| factor.0),
        assignments: assignments.collect(),
        configs: configs.collect(),
    };
    // Kafka refuses counts beside an assignment; those that agree with it are not needed.
    if let Some(first) = topic.assignments.first()
        && [-1, topic.assignments.len() as i64].contains(&topic.num_partitions.into())
        && [-1, first.broker_ids.len() as i64].contains(&topic.replication_factor.into())
    {
        (topic.num_partitions, topic.replication_factor) = (-1, -1);
    }
    let request =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only };
    let result = only(change(call.client(), Target::Controller, &request).await?.topics)?;
    let why = result.error_message.as_deref();
    check(result.error_code, why, format_args!("topic `{name}` cannot be created"))?;
    // Kafka tells these only to a caller who may describe the topic's configs.
    let asked = &request.topics[0];
    let count = |told: i32, assigned: usize| usize::try_from(told).unwrap_or(assigned);
    let replicas = asked.assignments.first().map_or(0, |first| first.broker_ids.len());
    let partitions =
        count(result.num_partitions.max(asked.num_partitions), asked.assignments.len());
    let factor = count(result.replication_factor.max(asked.replication_factor).into(), replicas);
    if !validate_only {
        topics::await_change(call.client(), name, usize::max(partitions, 1)).await;
    }
    let summary =
        Summary { name, is_internal: false, replication_factor: factor, partitions, operations: 0 };
    let status = if validate_only { StatusCode::OK } else { StatusCode::CREATED };
    let cluster = call.cluster();
    let response = call.reply(status, summary.describe(&cluster).finish())?;
    Ok(located(response, &cluster.child("topic", name).url))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Growth {
    partitions_count: Loose<i32>,
}

pub(crate) async fn grow(call: Call) -> Reply {
    let (name, Loose(count)) =
        (call.path("topic_name"), call.body::<Growth>().await?.partitions_count);
    topics::check_name(name)?;
    let topic = CreatePartitionsTopic { name: name.into(), count, assignments: None };
    let request = CreatePartitionsRequest {
        topics: vec![topic],
        timeout_ms: TIMEOUT_MS,
        validate_only: false,
    };
    let result = only(change(call.client(), Target::Controller, &request).await?.results)?;
    let why = result.error_message.as_deref();
    check(result.error_code, why, format_args!("topic `{name}` cannot get {count} partitions"))?;
    topics::await_change(call.client(), name, count.try_into().unwrap_or(1)).await;
    let topic = topics::describe(call.client(), name, false).await?;
    call.ok(Summary::of(&topic).describe(&call.cluster()))
}

pub(crate) async fn delete(call: Call) -> Reply {
    let name = call.path("topic_name");
    topics::check_name(name)?;
    let topics = vec![DeleteTopicState { name: Some(name.into()), ..Default::default() }];
    let request = DeleteTopicsRequest { topics, timeout_ms: TIMEOUT_MS, ..Default::default() };
    let result = only(change(call.client(), Target::Controller, &request).await?.responses)?;
    let why = result.error_message.as_deref();
    check(result.error_code, why, format_args!("topic `{name}` cannot be deleted"))?;
    topics::await_change(call.client(), name, 0).await;
    Ok(no_content())
}
