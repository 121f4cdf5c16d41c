//! The metadata of brokers, topics and partitions.

use std::time::Duration;

use corelog_client::nonblocking::{Client, LATEST, Target};
use corelog_http_listener::ApiError;
use corelog_metadata::metadata::name;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponsePartition,
    MetadataResponseTopic,
};
use tokio::time::sleep;

use super::ask;
use crate::error::{self, Result, brief, check, from_client, only};

/// Asks for these topics, or for all. Brokers, topics and partitions are in order.
pub(crate) async fn metadata(
    client: &Client,
    topics: Option<Vec<MetadataRequestTopic>>,
    with_operations: bool,
) -> Result<MetadataResponse> {
    let request = MetadataRequest {
        topics,
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: with_operations,
        ..Default::default()
    };
    let mut response = ask(client, Target::Any, &request, |response| response.error_code).await?;
    check(response.error_code, None, "the cluster cannot be described")?;
    response.brokers.sort_by_key(|broker| broker.node_id);
    response.topics.sort_by(|one, other| one.name.cmp(&other.name));
    for topic in &mut response.topics {
        topic.partitions.sort_by_key(|partition| partition.partition_index);
    }
    Ok(response)
}

/// The brokers and the cluster's id.
pub(crate) async fn cluster(client: &Client) -> Result<MetadataResponse> {
    metadata(client, Some(Vec::new()), false).await
}

/// The topics that the caller may describe.
pub(crate) async fn list(
    client: &Client,
    with_operations: bool,
) -> Result<Vec<MetadataResponseTopic>> {
    Ok(metadata(client, None, with_operations).await?.topics)
}

pub(crate) fn named(topic: &str) -> MetadataRequestTopic {
    MetadataRequestTopic { name: Some(topic.into()), ..Default::default() }
}

pub(crate) fn name_of(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_deref().unwrap_or_default()
}

/// A name that no topic can have is not found.
pub(crate) fn check_name(topic: &str) -> Result<()> {
    name::check(topic).map_err(|fault| {
        let message = format!("there is no topic `{}`: {fault}", brief(topic));
        ApiError::new(error::UNKNOWN_TOPIC_OR_PARTITION, message)
    })
}

/// One topic, which must exist.
pub(crate) async fn describe(
    client: &Client,
    topic: &str,
    with_operations: bool,
) -> Result<MetadataResponseTopic> {
    check_name(topic)?;
    let response = metadata(client, Some(vec![named(topic)]), with_operations).await?;
    let found = only(response.topics)?;
    if found.error_code == ErrorCode::UnknownTopicOrPartition {
        let message = format!("there is no topic `{topic}`");
        return Err(ApiError::new(error::UNKNOWN_TOPIC_OR_PARTITION, message));
    }
    check(found.error_code, None, format_args!("topic `{topic}` cannot be described"))?;
    Ok(found)
}

/// One partition; `code` is that of a partition that does not exist.
pub(crate) async fn partition(
    client: &Client,
    topic: &str,
    index: i32,
    code: u32,
) -> Result<MetadataResponsePartition> {
    let partitions = describe(client, topic, false).await?.partitions;
    let count = partitions.len();
    partitions.into_iter().find(|partition| partition.partition_index == index).ok_or_else(|| {
        let message = format!("topic `{topic}` has no partition {index}; it has {count}");
        ApiError::new(code, message)
    })
}

/// The offset for a time, or the earliest or latest offset, of partitions that exist.
pub(crate) async fn offsets(
    client: &Client,
    partitions: &[(&str, i32)],
    timestamp: i64,
) -> Result<Vec<i64>> {
    if partitions.is_empty() {
        return Ok(Vec::new());
    }
    let offsets = Box::pin(client.list_offsets(partitions, timestamp)).await;
    offsets.and_then(|offsets| offsets.into_iter().collect()).map_err(from_client)
}

/// Waits briefly until this node shows a change that the controller has made, so that the
/// caller's next request sees the change. `partitions` is 0 for a deleted topic.
pub(crate) async fn await_change(client: &Client, topic: &str, partitions: usize) {
    for _ in 0..100 {
        let shown = match describe(client, topic, false).await {
            Ok(found) => found.partitions.len(),
            Err(error) if error.code == error::UNKNOWN_TOPIC_OR_PARTITION => 0,
            Err(_) => break,
        };
        if shown == partitions || (partitions > 0 && shown > partitions) {
            break;
        }
        sleep(Duration::from_millis(30)).await;
    }
    client.forget(topic);
}

/// Whether a partition exists, by the client's cached metadata.
pub(crate) async fn has_partition(client: &Client, topic: &str, index: i32) -> Result<bool> {
    match partition_count(client, topic).await {
        Ok(count) => Ok((0..count).contains(&index)),
        Err(error) if error.code == error::UNKNOWN_TOPIC_OR_PARTITION => Ok(false),
        Err(error) => Err(error),
    }
}

/// The number of a topic's partitions, by the client's cached metadata.
pub(crate) async fn partition_count(client: &Client, topic: &str) -> Result<i32> {
    let topic = Box::pin(client.topic(topic)).await.map_err(from_client)?;
    Ok(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
}

/// As [`offsets`], but a time after the last record is the end of the log.
pub(crate) async fn positions(
    client: &Client,
    partitions: &[(&str, i32)],
    timestamp: i64,
) -> Result<Vec<i64>> {
    if timestamp < 0 {
        return offsets(client, partitions, timestamp).await;
    }
    // The ends come first, so that no record slips in between the two answers.
    let ends = offsets(client, partitions, LATEST).await?;
    let found = offsets(client, partitions, timestamp).await?;
    Ok(found
        .into_iter()
        .zip(ends)
        .map(|(found, end)| if found < 0 { end } else { found })
        .collect())
}
