//! DescribeShareGroupOffsets: the start offsets of share groups, from the share coordinators, and
//! their lag, from the partitions' leaders (KIP-932).

use std::sync::Arc;

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::request::{ShareReply, ShareRequest};
use corelog_core::id::TopicPartition;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::Image;
use corelog_core::metadata::name::SHARE_GROUP_STATE;
use corelog_core::share::ShareKey;
use corelog_core::share::state::{self, NO_START};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, DescribedShareOffsets,
    DescribedSharePartition, DescribedShareTopic, ShareOffsetsTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::broker::Broker;
use crate::call::Call;
use crate::translate::{self, ApiError};
use crate::{groups, high_watermarks, share_groups, topics};

/// The first version with the lag.
const LAG_FROM: i16 = 1;

/// Partitions whose state is asked for at a time. Each request has the group's id, which is hashed.
const SUMMARIES: usize = 250;

/// Memory for a partition that the request has not named, and for such a topic without its name.
const PARTITION: usize = 128;
const TOPIC: usize = 256;

impl Handler for DescribeShareGroupOffsetsRequest {
    async fn handle(self, mut call: Call) -> Result<Answer, Close> {
        let mut groups = Vec::with_capacity(self.groups.len());
        for group in self.groups {
            call.broker.shard.yield_if_needed().await;
            let group_id = group.group_id;
            groups.push(match describe(&mut call, &group_id, group.topics).await {
                Ok(topics) => DescribedShareOffsets { group_id, topics, ..Default::default() },
                Err(error) => {
                    let (error_code, error_message) = share_groups::fields(error);
                    DescribedShareOffsets {
                        group_id,
                        topics: Vec::new(),
                        error_code,
                        error_message,
                    }
                }
            });
        }
        call.respond(DescribeShareGroupOffsetsResponse { groups, ..Default::default() }).await
    }
}

async fn describe(
    call: &mut Call,
    group: &str,
    wanted: Option<Vec<ShareOffsetsTopic>>,
) -> Result<Vec<DescribedShareTopic>, ApiError> {
    let (image, access) = (call.broker.image(), call.access());
    share_groups::check_enabled(&image)?;
    if !access.allows(Operation::Describe, ResourceType::Group, group) {
        return Err(ErrorCode::GroupAuthorizationFailed.into());
    }
    let is_named = wanted.is_some();
    let wanted = match wanted {
        Some(wanted) => wanted,
        None => initialized(call, &image, group).await?,
    };
    // As in Kafka, unknown topics follow the others, and denied ones come last.
    let (mut known, mut unknown, mut denied) = (Vec::new(), Vec::new(), Vec::new());
    let mut places = Vec::new();
    for ShareOffsetsTopic { topic_name, partitions: indexes } in wanted {
        call.broker.shard.yield_if_needed().await;
        let is_allowed =
            !is_named || access.allows(Operation::Describe, ResourceType::Topic, &topic_name);
        let topic = image.topic(&topic_name).filter(|_| is_allowed);
        let mut partitions = Vec::with_capacity(indexes.len());
        for partition_index in indexes {
            call.broker.shard.yield_if_needed().await;
            let partition = topic.and_then(|topic| topics::partition(topic, partition_index).ok());
            places.extend(partition.map(|partition| (partition, known.len(), partitions.len())));
            let start_offset = NO_START.0;
            let mut one =
                DescribedSharePartition { partition_index, start_offset, ..Default::default() };
            if !is_allowed {
                fail(&mut one, ErrorCode::TopicAuthorizationFailed);
            }
            partitions.push(one);
        }
        let topic_id = topic.map_or(Uuid::ZERO, |topic| Uuid(topic.id.0));
        let list = match topic {
            Some(_) => &mut known,
            None if is_allowed => &mut unknown,
            None => &mut denied,
        };
        list.push(DescribedShareTopic { topic_name, topic_id, partitions });
    }
    if image.topic(SHARE_GROUP_STATE).is_some() {
        let (group, has_lag) = (Arc::from(group), call.header.version >= LAG_FROM);
        for some in places.chunks(SUMMARIES) {
            fill(&call.broker, (&group, has_lag), some, &mut known).await;
        }
    }
    known.reserve(unknown.len() + denied.len());
    for topic in unknown.into_iter().chain(denied) {
        call.broker.shard.yield_if_needed().await;
        known.push(topic);
    }
    Ok(known)
}

/// The partitions for which a group has state, in the topics that the client may describe.
async fn initialized(
    call: &mut Call,
    image: &Image,
    group: &str,
) -> Result<Vec<ShareOffsetsTopic>, ApiError> {
    if groups::topic(image).is_none() {
        return Ok(Vec::new());
    }
    if !call.may_grow() {
        return Err(ErrorCode::CoordinatorLoadInProgress.into());
    }
    let reply = share_groups::ask(&call.broker, group, ShareRequest::Partitions).await?;
    let ShareReply::Partitions(partitions) = reply else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    let (access, mut wanted) = (call.access(), Vec::new());
    for (id, indexes) in partitions.topics() {
        let Some(topic) = image.topic_by_id(id) else { continue };
        call.grow((TOPIC + 2 * topic.name.len() + PARTITION * indexes.len()) as u64).await;
        if access.allows_quietly(Operation::Describe, ResourceType::Topic, &topic.name) {
            let partitions = indexes.iter().copied().collect();
            wanted.push(ShareOffsetsTopic { topic_name: Str::from(&*topic.name), partitions });
        }
    }
    Ok(wanted)
}

/// Fills in some partitions, each given with the indexes of its topic and of itself in `topics`.
async fn fill(
    broker: &Broker,
    (group, has_lag): (&Arc<str>, bool),
    places: &[(TopicPartition, usize, usize)],
    topics: &mut [DescribedShareTopic],
) {
    let mut pending = Vec::with_capacity(places.len());
    for &(partition, ..) in places {
        broker.shard.yield_if_needed().await;
        let key = ShareKey { group: group.clone(), partition };
        let request = Request::ShareState(Box::new(state::Request::Summary { key }));
        pending.push(broker.shard.submit(request));
    }
    let (mut started, mut finished) = (Vec::new(), Vec::new());
    for (&(partition, topic, at), pending) in places.iter().zip(pending) {
        let one = &mut topics[topic].partitions[at];
        match pending.await {
            Reply::ShareState(Ok(state::Reply::Summary {
                leader_epoch,
                start,
                delivery_complete_count: complete,
                waiting,
                ..
            })) => {
                (one.start_offset, one.leader_epoch) = (start.0, leader_epoch.0);
                one.waiting_records = waiting.map_or(-1, i64::from);
                if has_lag && start.0 >= 0 && complete >= 0 {
                    started.push(partition);
                    finished.push((topic, at, start.0.saturating_add(i64::from(complete))));
                }
            }
            // Kafka reports no error, as if the partition had no start offset.
            Reply::ShareState(Err(error)) if error.is_retriable() => {
                fail(one, translate::share_state(error));
            }
            _ => {}
        }
    }
    let ends = high_watermarks::find(broker, &broker.image(), &started).await;
    for ((topic, at, finished), end) in finished.into_iter().zip(ends) {
        let one = &mut topics[topic].partitions[at];
        match end {
            // A start offset may be set beyond the end.
            Ok(end) => one.lag = end.0.saturating_sub(finished).max(0),
            Err(code) => fail(one, code),
        }
    }
}

fn fail(partition: &mut DescribedSharePartition, code: ErrorCode) {
    (partition.error_code, partition.error_message) = (code, Some(share_groups::message_of(code)));
}
