//! OffsetFetch: the committed offsets of a group or, from version 8 on, of several.

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::name::{Epoch, MemberId};
use corelog_core::group::record::Committed;
use corelog_core::group::request::{FetchRequest, GroupError, Reply, Request, TopicOffsets};
use corelog_core::id::TopicId;
use corelog_core::metadata::Image;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics, OffsetFetchResponse,
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Access;
use crate::broker::Broker;
use crate::call::Call;
use crate::portions::{Indexes, Portion, Portions};
use crate::{groups, lost_ends, translate};

/// Memory for a partition without its metadata.
const PARTITION: usize = 192;
/// From this version on a request can name several groups.
const SEVERAL_FROM: i16 = 8;
/// From this version on there is an error for the whole group.
const GROUP_ERROR_FROM: i16 = 2;
/// From this version on topics are named by their ids.
const IDS_FROM: i16 = 10;

impl Handler for OffsetFetchRequest {
    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let (version, stable) = (call.header.version, self.require_stable);
        let groups = if version >= SEVERAL_FROM { self.groups } else { vec![only(self)] };
        let (mut answers, access) = (Vec::with_capacity(groups.len()), call.access());
        for group in groups {
            let answer = match call.may_grow() {
                true => {
                    let query =
                        GroupQuery::new(&call.broker, &access, version, stable, group).await;
                    query.answer(&call.broker, &access, version).await
                }
                false => not_now(group.group_id),
            };
            call.grow(size(&answer)).await;
            answers.push(answer);
        }
        if version >= SEVERAL_FROM {
            return call
                .respond(OffsetFetchResponse { groups: answers, ..Default::default() })
                .await;
        }
        let error_code = answers.first().map_or(ErrorCode::None, |group| group.error_code);
        let topics = answers.into_iter().flat_map(|group| group.topics).map(|topic| {
            OffsetFetchResponseTopic { name: topic.name, partitions: topic.partitions }
        });
        let topics = topics.collect();
        call.respond(OffsetFetchResponse { topics, error_code, ..Default::default() }).await
    }
}

/// Memory for a group's offsets, before and after they are encoded.
fn size(group: &OffsetFetchResponseGroup) -> u64 {
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    let metadata = |partition: &OffsetFetchResponsePartition| {
        partition.metadata.as_ref().map_or(0, |metadata| metadata.len())
    };
    partitions.map(|partition| PARTITION + 2 * metadata(partition)).sum::<usize>() as u64
}

/// The response for a group when the response has become too long for more.
fn not_now(group_id: Str) -> OffsetFetchResponseGroup {
    let error_code = translate::group(GroupError::LoadInProgress);
    OffsetFetchResponseGroup { group_id, error_code, ..OffsetFetchResponseGroup::default() }
}

/// The group of a request of an older version.
fn only(request: OffsetFetchRequest) -> OffsetFetchRequestGroup {
    let topics = request.topics.map(|topics| {
        let topics = topics.into_iter().map(|topic| OffsetFetchRequestTopics {
            name: topic.name,
            partition_indexes: topic.partition_indexes,
            ..OffsetFetchRequestTopics::default()
        });
        topics.collect()
    });
    OffsetFetchRequestGroup { group_id: request.group_id, topics, ..Default::default() }
}

/// The part of a request that is about one group.
struct GroupQuery {
    group_id: Str,
    image: Arc<Image>,
    member: Option<(MemberId, Epoch)>,
    stable: bool,
    /// Whether the client may describe the group.
    is_allowed: bool,
    /// Topics whose ids do not exist, or that the client may not describe.
    refused: Vec<(OffsetFetchRequestTopics, ErrorCode)>,
    /// The others; `None` for all topics.
    topics: Option<Vec<Indexes>>,
}

impl GroupQuery {
    async fn new(
        broker: &Broker,
        access: &Access,
        version: i16,
        stable: bool,
        group: OffsetFetchRequestGroup,
    ) -> GroupQuery {
        let image = broker.image();
        let is_allowed = access.allows(Operation::Describe, ResourceType::Group, &group.group_id);
        let is_hidden = |topic: &str| {
            is_allowed && !access.allows(Operation::Describe, ResourceType::Topic, topic)
        };
        let (mut refused, mut known) = (Vec::new(), Vec::new());
        let are_named = group.topics.is_some();
        for topic in group.topics.unwrap_or_default() {
            broker.shard.yield_if_needed().await;
            let name = match version {
                ..IDS_FROM => Some(Arc::from(&*topic.name)),
                _ => image.topic_by_id(TopicId(topic.topic_id.0)).map(|t| t.name.clone()),
            };
            match name {
                Some(name) if is_hidden(&name) => {
                    refused.push((topic, ErrorCode::TopicAuthorizationFailed))
                }
                Some(name) => known.push((name, topic.partition_indexes)),
                None => refused.push((topic, ErrorCode::UnknownTopicId)),
            }
        }
        // Without a member id and an epoch, the request is not from a member.
        let named = group.member_id.is_some() || group.member_epoch >= 0;
        let member = group.member_id.as_deref().unwrap_or_default().into();
        let member = named.then_some((member, Epoch(group.member_epoch)));
        let (group_id, topics) = (group.group_id, are_named.then_some(known));
        GroupQuery { group_id, image, member, stable, is_allowed, refused, topics }
    }

    async fn answer(
        self,
        broker: &Broker,
        access: &Access,
        version: i16,
    ) -> OffsetFetchResponseGroup {
        let found = match self.is_allowed {
            true => self.look(broker).await.map_err(translate::group),
            false => Err(ErrorCode::GroupAuthorizationFailed),
        };
        let (mut found, error) = match found {
            Ok(found) => (found, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        lost_ends::check(broker, &self.group_id, &mut found).await;
        let error_code = error.unwrap_or(ErrorCode::None);
        let mut answered = Vec::with_capacity(found.len());
        for topic in found {
            broker.shard.yield_if_needed().await;
            if access.allows_quietly(Operation::Describe, ResourceType::Topic, &topic.topic) {
                let is_named = self.topics.is_some();
                answered
                    .extend(topic_response(broker, &self.image, version, topic, is_named).await);
            }
        }
        if error.is_some() && version < GROUP_ERROR_FROM {
            for (topic, indexes) in self.topics.unwrap_or_default() {
                let partitions = without_offsets(broker, indexes, error_code).await;
                let (name, topic_id) = (Str::from(&*topic), Uuid::ZERO);
                answered.push(OffsetFetchResponseTopics { name, topic_id, partitions });
            }
        }
        if error.is_none() {
            for (topic, code) in self.refused {
                broker.shard.yield_if_needed().await;
                let partitions = without_offsets(broker, topic.partition_indexes, code).await;
                let (name, topic_id) = (topic.name, topic.topic_id);
                answered.push(OffsetFetchResponseTopics { name, topic_id, partitions });
            }
        }
        OffsetFetchResponseGroup { group_id: self.group_id, topics: answered, error_code }
    }

    /// Asks the coordinator, in portions if topics are named.
    async fn look(&self, broker: &Broker) -> Result<Vec<TopicOffsets>, GroupError> {
        let Some(topics) = &self.topics else { return self.ask(broker, None).await };
        let mut found = Vec::<TopicOffsets>::with_capacity(topics.len());
        for Portion { places, topics } in Portions::of(topics) {
            for (place, topic) in places.into_iter().zip(self.ask(broker, Some(topics)).await?) {
                match found.get_mut(place) {
                    Some(begun) => {
                        begun.partitions.extend(topic.partitions);
                        begun.unstable.extend(topic.unstable);
                    }
                    None => found.push(topic),
                }
            }
        }
        Ok(found)
    }

    async fn ask(
        &self,
        broker: &Broker,
        topics: Option<Vec<Indexes>>,
    ) -> Result<Vec<TopicOffsets>, GroupError> {
        let (group, member) = ((*self.group_id).into(), self.member.clone());
        let question = FetchRequest { group, member, stable: self.stable, topics };
        match groups::ask(broker, &self.group_id, Request::Fetch(question)).await? {
            Reply::Fetch(found) => found,
            _ => Err(GroupError::Unknown),
        }
    }
}

/// A topic's offsets. `None` if the version needs the topic's id and the topic no longer exists.
/// Unless the request names the topic, offsets that await their sweep are left out.
async fn topic_response(
    broker: &Broker,
    image: &Image,
    version: i16,
    topic: TopicOffsets,
    is_named: bool,
) -> Option<OffsetFetchResponseTopics> {
    let id = image.topic(&topic.topic).map(|topic| topic.id);
    if version >= IDS_FROM && id.is_none() {
        return None;
    }
    // Offsets of an earlier topic with the same name do not count.
    let own = |committed: &Committed| committed.topic.is_none() || committed.topic == id;
    let unstable: BTreeSet<i32> = topic.unstable.into_iter().collect();
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (index, committed) in topic.partitions {
        broker.shard.yield_if_needed().await;
        if unstable.contains(&index) {
            partitions.push(without_offset(index, ErrorCode::UnstableOffsetCommit));
            continue;
        }
        partitions.push(match committed.filter(|committed| own(committed)) {
            Some(committed) => OffsetFetchResponsePartition {
                partition_index: index,
                committed_offset: committed.offset.0,
                committed_leader_epoch: committed.epoch.map_or(-1, |epoch| epoch.0),
                metadata: Some(Str::from(&*committed.metadata)),
                error_code: ErrorCode::None,
            },
            None if is_named => without_offset(index, ErrorCode::None),
            None => continue,
        });
    }
    (is_named || !partitions.is_empty()).then(|| OffsetFetchResponseTopics {
        name: Str::from(&*topic.topic),
        topic_id: id.map_or(Uuid::ZERO, |id| Uuid(id.0)),
        partitions,
    })
}

/// Partitions without committed offsets, or with an error.
async fn without_offsets(
    broker: &Broker,
    indexes: Vec<i32>,
    error_code: ErrorCode,
) -> Vec<OffsetFetchResponsePartition> {
    let mut partitions = Vec::with_capacity(indexes.len());
    for index in indexes {
        broker.shard.yield_if_needed().await;
        partitions.push(without_offset(index, error_code));
    }
    partitions
}

fn without_offset(partition_index: i32, error_code: ErrorCode) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index,
        committed_offset: -1,
        metadata: Some(Str::new()),
        error_code,
        ..OffsetFetchResponsePartition::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_charged_for() {
        let made = 2 * size_of::<OffsetFetchResponsePartition>();
        assert!(made as u64 <= OffsetFetchRequest::COST.per_element, "{made}");
    }
}
