//! Asks the copiers of this cluster how far offsets may follow, and what they have yet to delete.

use corelog_client::nonblocking::Broker;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};

use super::context::Context;
use super::peer::concurrently;
use super::plan::offsets::Limits;
use crate::report::{Answer, PartitionReport, Query, TopicReport};

/// For the followers, which also delete the records if nobody waits for them.
const TRIM_TIMEOUT_MS: i32 = 1_000;

/// Only the copiers know whether their partitions still continue the source's.
pub(super) async fn limits(context: &Context<'_>) -> Limits {
    let each = context.local_cluster.brokers.iter().map(|broker| topics_at(context, broker));
    let mut limits = Limits::default();
    for (name, topic) in concurrently(Vec::from_iter(each)).await.into_iter().flatten() {
        limits.learn(name, &topic.led);
    }
    limits
}

/// Deletes what the promoted copies have kept for offsets that were held back. Their groups get
/// the exact offsets, and after the seal no copier deletes anything. What a holding topic keeps
/// for its progress is not reported, and is left to its scheduler.
pub(super) async fn trim_promoted(context: &Context<'_>) {
    let each = context.local_cluster.brokers.iter().map(|broker| trim_at(context, broker));
    concurrently(Vec::from_iter(each)).await;
}

async fn trim_at(context: &Context<'_>, broker: &Broker) {
    let due = |one: &PartitionReport| {
        Some(DeleteRecordsPartition { partition_index: one.partition, offset: one.deleted_before? })
    };
    let mut topics = Vec::new();
    for (name, topic) in topics_at(context, broker).await {
        let partitions = Vec::from_iter(topic.led.iter().filter_map(due));
        if context.promoted.contains(name.as_str()) && !partitions.is_empty() {
            topics.push(DeleteRecordsTopic { name: name.as_str().into(), partitions });
        }
    }
    if topics.is_empty() {
        return;
    }
    let request = DeleteRecordsRequest { topics, timeout_ms: TRIM_TIMEOUT_MS };
    let response = context.tolerate("copiers", context.local.call(Some(broker), &request).await);
    for topic in response.into_iter().flat_map(|response| response.topics) {
        let codes = topic.partitions.iter().map(|one| one.error_code);
        for code in codes.filter(|code| *code != ErrorCode::RequestTimedOut) {
            let action = "delete the records that the source has deleted";
            context.tolerate(&topic.name, context.local.check(code, None, action));
        }
    }
}

/// One broker's part of each topic.
async fn topics_at(context: &Context<'_>, broker: &Broker) -> Vec<(String, TopicReport)> {
    let request = Query::Status(Some(context.work.mirror.name.clone())).request();
    let response = context.local.call(Some(broker), &request).await;
    let Some(response) = context.tolerate("copiers", response) else { return Vec::new() };
    let json = response.mirrors.unwrap_or_default();
    let Ok(Answer::Status(reports)) = serde_json::from_slice(&json) else {
        let why = "a broker has refused the query, so offsets wait";
        context.report("copiers", context.local.failure("report all copies", why));
        return Vec::new();
    };
    reports.into_values().flat_map(|report| report.topics).collect()
}
