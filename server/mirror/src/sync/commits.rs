//! Sets and deletes the offsets of one local group.

use std::collections::BTreeMap;

use corelog_metadata::mirror::CLIENT_ID;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterSharePartition, AlterShareTopic,
};
use corelog_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareTopic,
};
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use corelog_wire::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::coordinator::{Coordinator, Kind, Wanted};
use super::plan::offsets::{Key, Position};
use super::problems::quoted;
use crate::report::Problem;

/// Partitions in one request.
const PARTITIONS_MAX: usize = 1000;

pub(super) struct Commit<'a> {
    pub(super) key: Key<'a>,
    pub(super) topic_id: Uuid,
    pub(super) position: Position,
}

/// Returns the partitions that were refused. `commits` are sorted.
pub(super) async fn send<'t>(
    at: Coordinator<'_>,
    kind: Kind,
    group: &Str,
    commits: &[Commit<'t>],
    topics: &Wanted<'t>,
) -> Result<BTreeMap<Key<'t>, ErrorCode>, Problem> {
    let mut codes = BTreeMap::new();
    for some in commits.chunks(PARTITIONS_MAX) {
        if kind == Kind::Group {
            for topic in at.peer.call(Some(at.broker), &of_group(group, some)).await?.topics {
                let Some(name) = topics.find(&topic.name, topic.topic_id) else { continue };
                let results = topic.partitions.iter();
                codes.extend(results.map(|one| ((name, one.partition_index), one.error_code)));
            }
            continue;
        }
        let response = at.peer.call(Some(at.broker), &of_queue(group, some)).await?;
        codes.extend(some.iter().map(|commit| (commit.key, response.error_code)));
        for topic in response.responses {
            let Some(name) = topics.find(&topic.topic_name, Uuid::ZERO) else { continue };
            let results = topic.partitions.iter();
            codes.extend(results.map(|one| ((name, one.partition_index), one.error_code)));
        }
    }
    codes.retain(|_, code| *code != ErrorCode::None);
    Ok(codes)
}

/// Returns the partitions that were refused. `keys` are sorted, and a queue loses whole topics.
pub(super) async fn delete<'t>(
    at: Coordinator<'_>,
    kind: Kind,
    group: &Str,
    keys: &[Key<'t>],
) -> Result<BTreeMap<Key<'t>, ErrorCode>, Problem> {
    let mut refused = BTreeMap::new();
    let topics = Vec::from_iter(keys.chunk_by(|one, next| one.0 == next.0));
    for some in topics {
        let (group_id, name) = (group.clone(), Str::from(some[0].0));
        let codes = if kind == Kind::Group {
            let partition = |key: &Key<'_>| OffsetDeleteRequestPartition { partition_index: key.1 };
            let partitions = some.iter().map(partition).collect();
            let topics = vec![OffsetDeleteRequestTopic { name, partitions }];
            let response =
                at.peer.call(Some(at.broker), &OffsetDeleteRequest { group_id, topics }).await?;
            let results = response.topics.iter().flat_map(|topic| &topic.partitions);
            Vec::from_iter(results.map(|one| one.error_code).chain([response.error_code]))
        } else {
            let topics = vec![DeleteShareTopic { topic_name: name }];
            let request = DeleteShareGroupOffsetsRequest { group_id, topics };
            let response = at.peer.call(Some(at.broker), &request).await?;
            let results = response.responses.iter();
            Vec::from_iter(results.map(|one| one.error_code).chain([response.error_code]))
        };
        if let Some(code) = codes.into_iter().find(|code| *code != ErrorCode::None) {
            refused.extend(some.iter().map(|key| (*key, code)));
        }
    }
    Ok(refused)
}

/// With this member id, a group that has members refuses only the topics that they read.
fn of_group(group: &Str, commits: &[Commit<'_>]) -> OffsetCommitRequest {
    let partition = |commit: &Commit<'_>| OffsetCommitRequestPartition {
        partition_index: commit.key.1,
        committed_offset: commit.position.offset,
        // With a higher epoch than the local leader's, Java's consumer gets no records.
        committed_leader_epoch: -1,
        committed_metadata: Some(commit.position.metadata.as_str().into()),
    };
    let topics = commits.chunk_by(is_same_topic).map(|some| OffsetCommitRequestTopic {
        name: some[0].key.0.into(),
        topic_id: some[0].topic_id,
        partitions: some.iter().map(partition).collect(),
    });
    let (group_id, member_id) = (group.clone(), CLIENT_ID.into());
    OffsetCommitRequest { group_id, member_id, topics: topics.collect(), ..Default::default() }
}

fn of_queue(group: &Str, commits: &[Commit<'_>]) -> AlterShareGroupOffsetsRequest {
    let partition = |commit: &Commit<'_>| AlterSharePartition {
        partition_index: commit.key.1,
        start_offset: commit.position.offset,
    };
    let topics = commits.chunk_by(is_same_topic).map(|some| AlterShareTopic {
        topic_name: some[0].key.0.into(),
        partitions: some.iter().map(partition).collect(),
    });
    AlterShareGroupOffsetsRequest { group_id: group.clone(), topics: topics.collect() }
}

fn is_same_topic(one: &Commit<'_>, next: &Commit<'_>) -> bool {
    one.key.0 == next.key.0
}

pub(super) fn has_members(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::GroupSubscribedToTopic | ErrorCode::NonEmptyGroup)
}

pub(super) fn uncommitted(at: Coordinator<'_>, group: &str, code: ErrorCode) -> Problem {
    let problem = at.peer.refused(code, None, &format!("set offsets of group {}", quoted(group)));
    let remedy = match code {
        ErrorCode::GroupIdNotFound => "the local group is of another type: `corelog group delete`",
        ErrorCode::OffsetMetadataTooLarge => "raise offset.metadata.max.bytes in this cluster",
        _ => return problem,
    };
    Problem::fault("group_refused", problem.problem, remedy)
}
