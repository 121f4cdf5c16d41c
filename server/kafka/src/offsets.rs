//! Offsets that a group's coordinator is to commit, on their own or within a transaction.

use std::sync::Arc;

use corelog_core::group::request::{CommitOffset, CommitRequest, GroupError, Reply, Request};
use corelog_core::id::Offset;
use corelog_core::metadata::Topic;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

use crate::broker::{AT_ONCE, Broker};
use crate::{groups, topics, translate};

/// A partition's next offset as requests have it.
pub(crate) struct RequestedOffset<'a> {
    pub(crate) partition_index: i32,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) metadata: &'a Option<Str>,
}

/// The offset to commit, if the partition exists.
pub(crate) fn check(
    topic: Result<&Arc<Topic>, &ErrorCode>,
    requested: &RequestedOffset<'_>,
) -> Result<CommitOffset, ErrorCode> {
    let topic = topic.map_err(|code| *code)?;
    topics::partition(topic, requested.partition_index)?;
    Ok(CommitOffset {
        topic: topic.name.clone(),
        topic_id: Some(topic.id),
        partition: requested.partition_index,
        offset: Offset(requested.offset),
        epoch: translate::leader_epoch(requested.leader_epoch),
        metadata: requested.metadata.as_deref().unwrap_or_default().into(),
    })
}

/// Has the coordinator commit offsets, a thousand at a time; a result for each.
pub(crate) async fn commit(
    broker: &Broker,
    group: &str,
    commit: &CommitRequest,
    offsets: Vec<CommitOffset>,
) -> Vec<Result<(), GroupError>> {
    let mut results = Vec::with_capacity(offsets.len());
    let mut rest = offsets.into_iter();
    loop {
        let offsets: Vec<_> = rest.by_ref().take(AT_ONCE).collect();
        let count = offsets.len();
        if count == 0 {
            return results;
        }
        // Without a coordinator the answer is ready at once.
        broker.shard.yield_if_needed().await;
        let question = Request::Commit(CommitRequest { offsets, ..commit.clone() });
        match groups::ask(broker, group, question).await {
            Ok(Reply::Commit(Ok(each))) => results.extend(each),
            Ok(Reply::Commit(Err(error))) | Err(error) => results.extend(vec![Err(error); count]),
            Ok(_) => results.extend(vec![Err(GroupError::Unknown); count]),
        }
    }
}
