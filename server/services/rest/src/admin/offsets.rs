//! The committed offsets of groups. The newest versions of these requests name topics by id.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_client::nonblocking::member::Generation;
use corelog_client::nonblocking::{Client, Target};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::metadata::MetadataRequestTopic;
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};
use corelog_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseTopics,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::{ask, topics};
use crate::error::{Result, check, only};

/// A topic's name and a partition's index.
pub(crate) type Partition = (Arc<str>, i32);

/// Offsets, each with the text that a consumer has stored beside it.
pub(crate) type Offsets = BTreeMap<Partition, (i64, Str)>;

/// Fails unless the caller may describe the group.
pub(crate) async fn check_group(client: &Client, group: &str) -> Result<()> {
    fetch(client, group, Some(Vec::new()), false).await.map(drop)
}

/// All offsets of a group in topics that the caller may describe.
pub(crate) async fn all(client: &Client, group: &str) -> Result<Offsets> {
    let fetched = fetch(client, group, None, false).await?;
    let unnamed = fetched.iter().filter(|topic| topic.name.is_empty());
    let by_id = unnamed.map(|topic| MetadataRequestTopic { topic_id: topic.topic_id, name: None });
    let ids = ids(client, by_id.collect(), false).await?;
    offsets(group, fetched, &ids)
}

/// The offsets in those of these partitions that have one. Waits for open transactions.
pub(crate) async fn committed(
    client: &Client,
    group: &str,
    partitions: &BTreeSet<Partition>,
) -> Result<Offsets> {
    let ids = ids(client, by_name(partitions.iter()), false).await?;
    let wanted = Vec::from_iter(ids.iter().map(|(name, &topic_id)| {
        let own = partitions.range((Arc::clone(name), 0)..=(Arc::clone(name), i32::MAX));
        let partition_indexes = own.map(|partition| partition.1).collect();
        OffsetFetchRequestTopics { name: name[..].into(), topic_id, partition_indexes }
    }));
    offsets(group, fetch(client, group, Some(wanted), true).await?, &ids)
}

/// Commits offsets. Those of a topic that does not exist are an error if `is_strict`.
pub(crate) async fn commit(
    client: &Client,
    group: &str,
    generation: &Generation,
    offsets: &Offsets,
    is_strict: bool,
) -> Result<()> {
    let ids = ids(client, by_name(offsets.keys()), is_strict).await?;
    let topics = Vec::from_iter(ids.iter().map(|(name, &topic_id)| {
        let own = offsets.range((Arc::clone(name), i32::MIN)..=(Arc::clone(name), i32::MAX));
        let partitions = own.map(|((_, index), (offset, text))| OffsetCommitRequestPartition {
            partition_index: *index,
            committed_offset: *offset,
            committed_metadata: Some(text.clone()),
            ..Default::default()
        });
        OffsetCommitRequestTopic {
            name: name[..].into(),
            topic_id,
            partitions: partitions.collect(),
        }
    }));
    let request = OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: generation.number,
        member_id: generation.member_id.clone(),
        topics,
        ..Default::default()
    };
    let response = ask(client, Target::Group(group), &request, commit_code).await?;
    check(commit_code(&response), None, format_args!("group `{group}` has refused the commit"))
}

fn commit_code(response: &OffsetCommitResponse) -> ErrorCode {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    first_error(partitions.map(|partition| partition.error_code))
}

fn fetch_code(response: &OffsetFetchResponse) -> ErrorCode {
    first_error(response.groups.iter().flat_map(|group| {
        let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
        [group.error_code].into_iter().chain(partitions.map(|partition| partition.error_code))
    }))
}

fn first_error(mut codes: impl Iterator<Item = ErrorCode>) -> ErrorCode {
    codes.find(|code| *code != ErrorCode::None).unwrap_or_default()
}

fn by_name<'a>(partitions: impl Iterator<Item = &'a Partition>) -> Vec<MetadataRequestTopic> {
    let names = BTreeSet::from_iter(partitions.map(|partition| &*partition.0));
    names.into_iter().map(topics::named).collect()
}

/// The ids of topics. A topic that does not exist is left out, or is an error if `is_strict`.
async fn ids(
    client: &Client,
    wanted: Vec<MetadataRequestTopic>,
    is_strict: bool,
) -> Result<BTreeMap<Arc<str>, Uuid>> {
    let mut ids = BTreeMap::new();
    if wanted.is_empty() {
        return Ok(ids);
    }
    for topic in topics::metadata(client, Some(wanted), false).await?.topics {
        let name = topics::name_of(&topic);
        let gone = [ErrorCode::UnknownTopicOrPartition, ErrorCode::UnknownTopicId];
        if is_strict || !gone.contains(&topic.error_code) {
            check(topic.error_code, None, format_args!("topic `{name}` cannot be described"))?;
            ids.insert(name.into(), topic.topic_id);
        }
    }
    Ok(ids)
}

async fn fetch(
    client: &Client,
    group: &str,
    topics: Option<Vec<OffsetFetchRequestTopics>>,
    require_stable: bool,
) -> Result<Vec<OffsetFetchResponseTopics>> {
    let groups =
        vec![OffsetFetchRequestGroup { group_id: group.into(), topics, ..Default::default() }];
    let request = OffsetFetchRequest { groups, require_stable, ..Default::default() };
    let found = only(ask(client, Target::Group(group), &request, fetch_code).await?.groups)?;
    check(found.error_code, None, format_args!("the offsets of group `{group}` cannot be read"))?;
    Ok(found.topics)
}

fn offsets(
    group: &str,
    fetched: Vec<OffsetFetchResponseTopics>,
    ids: &BTreeMap<Arc<str>, Uuid>,
) -> Result<Offsets> {
    let names = BTreeMap::from_iter(ids.iter().map(|(name, id)| (*id, name)));
    let mut offsets = Offsets::new();
    for topic in fetched {
        let name = match names.get(&topic.topic_id) {
            _ if !topic.name.is_empty() => Arc::from(&*topic.name),
            Some(&name) => Arc::clone(name),
            None => continue,
        };
        for partition in topic.partitions {
            let index = partition.partition_index;
            let what = format_args!("the offset of group `{group}` in {name}-{index} is unknown");
            check(partition.error_code, None, what)?;
            if partition.committed_offset >= 0 {
                let text = partition.metadata.unwrap_or_default();
                offsets.insert((Arc::clone(&name), index), (partition.committed_offset, text));
            }
        }
    }
    Ok(offsets)
}
