//! DescribeTopicPartitions: topics by name, so many partitions at a time. Kafka's rules are in
//! `DescribeTopicPartitionsRequestHandler` and `KRaftMetadataCache.describeTopicResponse`.

use std::collections::BTreeSet;
use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::metadata::{Image, Topic, name};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Access;
use crate::call::Call;
use crate::leadership::Leadership;

/// Memory for a partition in the response, with its replicas.
const PARTITION: u64 = 512;

impl Handler for DescribeTopicPartitionsRequest {
    async fn handle(mut self, mut call: Call) -> Result<Answer, Close> {
        let most = call.broker.config.described_partitions;
        self.response_partition_limit = self.response_partition_limit.min(most);
        let partitions = call.broker.image().partition_count().min(limit(&self) as u64);
        call.grow(partitions * PARTITION).await;
        let (leaders, access) = (Leadership::of(&call).await, call.access());
        call.respond_offloaded(move || match is_valid(&self) {
            true => describe_allowed(&leaders, &access, self),
            false => refuse(&self),
        })
        .await
    }
}

fn limit(request: &DescribeTopicPartitionsRequest) -> usize {
    request.response_partition_limit.max(1) as usize
}

/// A cursor is in one of the topics that are asked for.
fn is_valid(request: &DescribeTopicPartitionsRequest) -> bool {
    request.cursor.as_ref().is_none_or(|cursor| {
        let mut topics = request.topics.iter();
        let is_asked = topics.len() == 0 || topics.any(|topic| topic.name == cursor.topic_name);
        is_asked && cursor.partition_index >= 0
    })
}

/// As Kafka's `DescribeTopicPartitionsRequest.getErrorResponse`.
fn refuse(request: &DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let topics = request.topics.iter().map(|topic| DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::InvalidRequest,
        name: Some(topic.name.clone()),
        ..DescribeTopicPartitionsResponseTopic::default()
    });
    DescribeTopicPartitionsResponse { topics: topics.collect(), ..Default::default() }
}

/// Describes the topics that the client may describe. Other requested ones follow with an error.
fn describe_allowed(
    leaders: &Leadership,
    access: &Access,
    mut request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let from = request.cursor.as_ref().map_or("", |at| &*at.topic_name);
    let mut denied = BTreeSet::new();
    request.topics.retain(|topic| {
        let is_denied = *topic.name >= *from
            && !access.allows(Operation::Describe, ResourceType::Topic, &topic.name);
        denied.extend(is_denied.then(|| topic.name.clone()));
        !is_denied
    });
    // An empty list would mean all topics.
    let mut response = match request.topics.is_empty() && !denied.is_empty() {
        true => DescribeTopicPartitionsResponse::default(),
        false => describe(leaders, access, &request),
    };
    response.topics.extend(denied.into_iter().map(|name| DescribeTopicPartitionsResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed,
        name: Some(name),
        ..DescribeTopicPartitionsResponseTopic::default()
    }));
    response
}

fn describe(
    leaders: &Leadership,
    access: &Access,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let (from, first) =
        request.cursor.as_ref().map_or(("", 0), |at| (&at.topic_name, at.partition_index as u32));
    let mut response = DescribeTopicPartitionsResponse::default();
    let mut left = limit(request);
    for (name, topic) in wanted(&leaders.image, access, request, from) {
        let first = if *name == *from { first } else { 0 };
        if left == 0 {
            response.next_cursor = Some(Cursor { topic_name: name, partition_index: 0 });
            return response;
        }
        let topic_authorized_operations = access.operations(ResourceType::Topic, &name);
        let Some(topic) = topic else {
            response.topics.push(missing(name, topic_authorized_operations));
            continue;
        };
        let next = topic.partitions.min(first.saturating_add(left as u32));
        let partitions = (first..next).map(|index| partition(&topic, index, leaders));
        response.topics.push(DescribeTopicPartitionsResponseTopic {
            name: Some(name.clone()),
            topic_id: Uuid(topic.id.0),
            is_internal: topic.is_internal(),
            partitions: partitions.collect(),
            topic_authorized_operations,
            ..DescribeTopicPartitionsResponseTopic::default()
        });
        if next < topic.partitions {
            let cursor = Cursor { topic_name: name, partition_index: next as i32 };
            response.next_cursor = Some(cursor);
            return response;
        }
        left -= next.saturating_sub(first) as usize;
    }
    response
}

type Named = (Str, Option<Arc<Topic>>);

/// The topics from the name `from` on, by name, each once.
fn wanted(
    image: &Image,
    access: &Access,
    request: &DescribeTopicPartitionsRequest,
    from: &str,
) -> Vec<Named> {
    if request.topics.is_empty() {
        let may =
            |name: &str| access.allows_quietly(Operation::Describe, ResourceType::Topic, name);
        let topics = image.topics().filter(|topic| *topic.name >= *from && may(&topic.name));
        // No more are told of than partitions.
        let topics = topics.take(limit(request) + 1);
        return topics.map(|topic| (Str::from(&*topic.name), Some(topic.clone()))).collect();
    }
    let names: BTreeSet<&str> = request.topics.iter().map(|topic| &*topic.name).collect();
    let names = names.range(from..).map(|name| (Str::from(*name), image.topic(name).cloned()));
    names.collect()
}

fn missing(name: Str, topic_authorized_operations: i32) -> DescribeTopicPartitionsResponseTopic {
    let error_code = match name::check(&name) {
        Ok(()) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopicException,
    };
    DescribeTopicPartitionsResponseTopic {
        error_code,
        is_internal: name::is_internal(&name),
        name: Some(name),
        topic_authorized_operations,
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

fn partition(
    topic: &Topic,
    index: u32,
    leaders: &Leadership,
) -> DescribeTopicPartitionsResponsePartition {
    let partition = leaders.of_partition(topic, index);
    DescribeTopicPartitionsResponsePartition {
        partition_index: index as i32,
        leader_id: partition.leader,
        offline_replicas: partition.offline,
        leader_epoch: partition.leader_epoch,
        replica_nodes: partition.replicas,
        isr_nodes: partition.isr,
        eligible_leader_replicas: Some(partition.eligible_leaders),
        last_known_elr: Some(partition.last_eligible_leaders),
        ..DescribeTopicPartitionsResponsePartition::default()
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::describe_topic_partitions::TopicRequest;

    use super::*;
    use crate::topics::tests::image_of;

    fn open() -> Access {
        Access::open(corelog_wire::api::ApiKey::DescribeTopicPartitions)
    }

    fn leading(topics: &[(&str, u32)]) -> Leadership {
        Leadership { image: image_of(topics).into(), broker: 1, offline: Vec::new(), cluster: None }
    }

    fn request(
        names: &[&str],
        limit: i32,
        at: Option<(&str, i32)>,
    ) -> DescribeTopicPartitionsRequest {
        DescribeTopicPartitionsRequest {
            topics: names.iter().map(|name| TopicRequest { name: Str::from(*name) }).collect(),
            response_partition_limit: limit,
            cursor: at.map(|(topic, partition_index)| Cursor {
                topic_name: Str::from(topic),
                partition_index,
            }),
        }
    }

    #[test]
    fn a_cursor_leads_from_part_to_part() {
        let leaders = leading(&[("a", 3), ("b", 1), ("c", 2)]);
        for limit in 1..8 {
            let (mut found, mut at) = (Vec::new(), None::<(String, i32)>);
            loop {
                let from = at.as_ref().map(|(topic, index)| (topic.as_str(), *index));
                let told = describe(&leaders, &open(), &request(&[], limit, from));
                let topics = told.topics.iter();
                let partitions = topics.flat_map(|topic| {
                    let name = topic.name.as_deref().unwrap_or_default().to_owned();
                    topic.partitions.iter().map(move |p| format!("{name}{}", p.partition_index))
                });
                let partitions: Vec<_> = partitions.collect();
                assert!(partitions.len() <= limit as usize, "{partitions:?}");
                found.extend(partitions);
                let Some(next) = told.next_cursor else { break };
                at = Some((next.topic_name.to_string(), next.partition_index));
            }
            assert_eq!(found, ["a0", "a1", "a2", "b0", "c0", "c1"], "{limit} at a time");
        }
    }

    #[test]
    fn each_topic_is_told_once_and_missing_ones_with_why() {
        let leaders = leading(&[("a", 1), ("b", 1)]);
        let told = describe(&leaders, &open(), &request(&["b", "?", "a", "b", "x"], 100, None));
        let codes = told.topics.iter().map(|t| (t.name.as_deref().unwrap_or("-"), t.error_code));
        let expected = [
            ("?", ErrorCode::InvalidTopicException),
            ("a", ErrorCode::None),
            ("b", ErrorCode::None),
            ("x", ErrorCode::UnknownTopicOrPartition),
        ];
        assert_eq!(codes.collect::<Vec<_>>(), expected);
        for (names, at, valid) in [
            (&["a"][..], ("a", 0), true),
            (&["a"], ("b", 0), false),
            (&["a"], ("a", -1), false),
            (&[], ("b", 5), true),
        ] {
            assert_eq!(is_valid(&request(names, 1, Some(at))), valid, "{at:?}");
        }
    }
}
