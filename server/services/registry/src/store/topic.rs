//! Finds and creates `_schemas`, and checks that writing to it is safe.

use std::time::Duration;

use corelog_client::nonblocking::{Client, Target};
use corelog_http_listener::ApiError;
use corelog_metadata::mirror::{self, Seal};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse,
};
use corelog_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use corelog_wire::messages::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use corelog_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use corelog_wire::uuid::Uuid;
use tokio::sync::mpsc;

use super::log::LEADER;
use super::{REQUEST_TIME, Settings, TOPIC};
use crate::error::{Code, Result};
use crate::limits::BATCH_BYTES;
use crate::state::Failovers;

/// With other values the topic can lose an acknowledged schema. Kafka's controllers know all but
/// the last.
const REQUIRED: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("unclean.leader.election.enable", "false"),
    ("write.caching", "false"),
];

/// The configs that a mirror sets.
const MIRRORED: [&str; 3] = [mirror::NAME, mirror::SEALED, "mirror.failovers"];

/// How long another broker may take to confirm the leader.
const WITNESS_TIME: Duration = Duration::from_secs(2);

/// DescribeConfigs' resource type of a topic.
const TOPIC_RESOURCE: i8 = 2;

pub(super) fn unavailable(action: &str, why: impl ToString) -> ApiError {
    Code::Unavailable.error(format!("Cannot {action}: {}. Try again.", why.to_string()))
}

/// The topic's id, if the topic exists.
pub(super) async fn find(client: &Client) -> Result<Option<Uuid>> {
    let failed = |why: String| unavailable("find the topic _schemas", why);
    let metadata = client.metadata(Some(&[TOPIC])).await.map_err(|why| failed(why.to_string()))?;
    let topic = metadata.topics.first().ok_or_else(|| failed("no metadata".to_owned()))?;
    match (topic.error_code, topic.partitions.len()) {
        (ErrorCode::UnknownTopicOrPartition, _) => Ok(None),
        (ErrorCode::None, 1) => Ok(Some(topic.topic_id)),
        (ErrorCode::None, count) => Code::Store.refuse(format!(
            "The topic {TOPIC} has {count} partitions, and the registry needs exactly one. Save \
             the topic's records, and create the topic again with one partition."
        )),
        (code, _) => Err(failed(code.to_string())),
    }
}

/// Checks with other brokers that this node knows the topic, `known`, and its current leader. A
/// leader that is cut off goes on reporting its own end of the log.
pub(super) async fn confirm(client: &Client, known: Option<Uuid>) -> Result<()> {
    fn leadership(metadata: &MetadataResponse) -> Option<(Uuid, i32)> {
        let topic = metadata.topics.first()?;
        Some((topic.topic_id, topic.partitions.first()?.leader_epoch))
    }
    let failed = |why: &str| unavailable("confirm the leader of the topic _schemas", why);
    let own = client.metadata(Some(&[TOPIC])).await.map_err(|why| failed(&why.to_string()))?;
    if own.brokers.len() < 2 {
        return Ok(());
    }
    let own_epoch = leadership(&own).map_or(-1, |(_, epoch)| epoch);
    let (sender, mut responses) = mpsc::channel(3);
    for id in own.brokers.iter().take(3).map(|broker| broker.node_id) {
        let (client, sender) = (client.with_timeout(WITNESS_TIME), sender.clone());
        // A task, because a cancelled request would close its connection.
        tokio::spawn(async move {
            let topic = MetadataRequestTopic { name: Some(TOPIC.into()), ..Default::default() };
            let request = MetadataRequest {
                topics: Some(vec![topic]),
                allow_auto_topic_creation: false,
                ..Default::default()
            };
            if let Ok(metadata) = client.call(Target::Broker(id), &request).await {
                sender.try_send(leadership(&metadata)).ok();
            }
        });
    }
    drop(sender);
    // One of two responses may be this node's own.
    for _ in 0..2 {
        let seen = responses.recv().await.ok_or_else(|| failed("no other broker responds"))?;
        if seen.is_some_and(|(topic, epoch)| Some(topic) != known || epoch > own_epoch) {
            client.forget(TOPIC);
            return Err(failed("another broker has newer metadata"));
        }
    }
    Ok(())
}

/// Succeeds also if another node was faster.
pub(super) async fn create(client: &Client, settings: &Settings) -> Result<()> {
    let failed = |why: String| unavailable("create the topic _schemas", why);
    let mut configs = vec![("max.message.bytes", BATCH_BYTES.to_string())];
    configs.extend(settings.min_insync_replicas.map(|n| ("min.insync.replicas", n.to_string())));
    configs.extend(REQUIRED.map(|(name, value)| (name, value.to_owned())));
    let mut why = String::new();
    for configs in [&configs[..], &configs[..configs.len() - 1]] {
        let configs = configs.iter().map(|(name, value)| CreatableTopicConfig {
            name: (*name).into(),
            value: Some(value.as_str().into()),
        });
        let topic = CreatableTopic {
            name: TOPIC.into(),
            num_partitions: 1,
            replication_factor: settings.replication_factor,
            assignments: Vec::new(),
            configs: configs.collect(),
        };
        let timeout_ms = REQUEST_TIME.as_millis() as i32;
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms, validate_only: false };
        let response: CreateTopicsResponse = client
            .call(Target::Controller, &request)
            .await
            .map_err(|why| failed(why.to_string()))?;
        let result = response.topics.first().ok_or_else(|| failed("no response".to_owned()))?;
        let code = result.error_code;
        why = result.error_message.as_ref().map_or(code.to_string(), ToString::to_string);
        match code {
            ErrorCode::None | ErrorCode::TopicAlreadyExists => return Ok(()),
            ErrorCode::InvalidConfig => {}
            _ if code.retriable() => return Err(failed(why)),
            _ => break,
        }
    }
    Code::Store.refuse(format!("Cannot create the topic {TOPIC}: {why}"))
}

/// Fails unless the configs allow writes.
pub(super) async fn check_configs(client: &Client, topic: Uuid) -> Result<Failovers> {
    let names = REQUIRED.into_iter().map(|(name, _)| name).chain(MIRRORED);
    let failed = |why: String| unavailable("read the configs of the topic _schemas", why);
    let resource = DescribeConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: TOPIC.into(),
        configuration_keys: Some(names.map(Into::into).collect()),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let code = |response: &DescribeConfigsResponse| {
        response.results.first().map_or(ErrorCode::UnknownServerError, |result| result.error_code)
    };
    let response = client.retrying(LEADER, &request, code).await;
    let response = response.map_err(|why| failed(why.to_string()))?;
    if code(&response) != ErrorCode::None {
        return Err(failed(code(&response).to_string()));
    }
    let configs = &response.results[0].configs;
    let value = |name: &str| configs.iter().find(|config| *config.name == *name)?.value.as_deref();
    let [mirror, sealed, count] = MIRRORED.map(value);
    if let Some(mirror) = mirror.filter(|name| !name.is_empty()) {
        return Code::NotPermitted.refuse(format!(
            "The registry is read-only while the mirror '{mirror}' writes the topic {TOPIC}. Make \
             the change at the mirror's source, or run: corelog mirror promote {mirror}"
        ));
    }
    for (name, required) in REQUIRED {
        if let Some(value) = value(name)
            && !value.trim().eq_ignore_ascii_case(required)
        {
            return Code::NotPermitted.refuse(format!(
                "The registry is read-only, because the topic {TOPIC} has {name}={value} and could \
                 lose schemas. Set {name}={required} on the topic."
            ));
        }
    }
    Ok(Failovers {
        topic_id: topic.to_string(),
        count: count.and_then(|count| count.trim().parse().ok()).unwrap_or(0),
        is_failed_over: matches!(sealed.and_then(Seal::parse), Some((_, Seal::FailedOver))),
    })
}

/// Confluent's registry and Karapace append without a condition, so they must not run beside us.
pub(super) async fn check_other_registry(client: &Client, group: &str) -> Result<()> {
    let failed = |why: String| unavailable(&format!("describe the group '{group}'"), why);
    let request = DescribeGroupsRequest { groups: vec![group.into()], ..Default::default() };
    let code = |response: &DescribeGroupsResponse| match response
        .groups
        .first()
        .map(|group| group.error_code)
    {
        Some(ErrorCode::GroupIdNotFound) => ErrorCode::None,
        code => code.unwrap_or(ErrorCode::UnknownServerError),
    };
    let response = client.retrying(Target::Group(group), &request, code).await;
    let response = response.map_err(|why| failed(why.to_string()))?;
    if code(&response) != ErrorCode::None {
        return Err(failed(code(&response).to_string()));
    }
    let described = &response.groups[0];
    if &*described.protocol_type != "sr" || described.members.is_empty() {
        return Ok(());
    }
    let members = described.members.iter().take(10);
    let members = members.map(|member| format!("{} at {}", member.client_id, member.client_host));
    Code::NotPermitted.refuse(format!(
        "The registry is read-only while another registry uses the topic {TOPIC}. Stop the members \
         of the group '{group}': {}.",
        Vec::from_iter(members).join(", ")
    ))
}
