//! OffsetCommit: sends the offsets of partitions that exist to the group's coordinator.

use corelog_core::acl::Operation;
use corelog_core::connection::late_requests::Verdict;
use corelog_core::group::name::Generation;
use corelog_core::group::request::{CommitOffset, CommitRequest};
use corelog_core::id::TopicId;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitResponse,
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::offset_changes::Resets;
use crate::offsets::{self, RequestedOffset};
use crate::{groups, mirror_rules, translate};

/// From this version on there is an error code for a missing group.
const NOT_FOUND_FROM: i16 = 9;
/// From this version on topics are named by their ids.
const IDS_FROM: i16 = 10;

impl Handler for OffsetCommitRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, _| &*request.group_id,
        refuse: |request, _, error| refuse(request, error.code),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let (requests, now) = (&call.client.late_requests, call.broker.shard.instant());
        let verdict = requests.borrow_mut().on_commit(&call.broker.image(), &self.group_id, now);
        if let Some(topic) = groups::topic(&call.broker.image()) {
            let partition = groups::partition(topic, &self.group_id);
            call.client.count_traffic(&call.broker.shard, partition, 0);
        }
        let response = commit(&call, self, verdict != Verdict::Serve).await;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions).take(AT_ONCE);
        let failed = results.find(|partition| partition.error_code != ErrorCode::None);
        failed.into_iter().for_each(|partition| call.meter.answered(partition.error_code));
        call.respond(response).await
    }
}

async fn commit(
    call: &Call,
    request: OffsetCommitRequest,
    has_moved: bool,
) -> OffsetCommitResponse {
    let (broker, version) = (&call.broker, call.header.version);
    let mut wanted = Vec::with_capacity(call.elements);
    // For each offset, the indexes of its topic and partition in the response.
    let mut places = Vec::with_capacity(call.elements);
    let mut answer = Vec::with_capacity(request.topics.len());
    let image = broker.image();
    for (at, topic) in request.topics.into_iter().enumerate() {
        broker.shard.yield_if_needed().await;
        let found = match topic.topic_id.is_zero() && version >= IDS_FROM {
            true => Err(ErrorCode::UnknownTopicId),
            false => call.find_topic(Operation::Read, &image, topic.topic_id, &topic.name),
        };
        let found = found.and_then(|topic| mirror_rules::check_offsets(call, &image, topic));
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (nth, partition) in topic.partitions.into_iter().enumerate() {
            broker.shard.yield_if_needed().await;
            let error_code = match offsets::check(found.as_ref().copied(), &requested(&partition)) {
                Ok(_) if has_moved => ErrorCode::NotCoordinator,
                Ok(offset) => {
                    wanted.push(offset);
                    places.push((at, nth));
                    ErrorCode::None
                }
                Err(code) => code,
            };
            let partition_index = partition.partition_index;
            partitions.push(OffsetCommitResponsePartition { partition_index, error_code });
        }
        let (name, topic_id) = (topic.name, topic.topic_id);
        answer.push(OffsetCommitResponseTopic { name, topic_id, partitions });
    }
    let response = |topics| OffsetCommitResponse { topics, ..OffsetCommitResponse::default() };
    if wanted.is_empty() {
        return response(answer);
    }
    call.meter.committed(wanted.iter().filter_map(counted));
    let commit = CommitRequest {
        group: (*request.group_id).into(),
        member: (*request.member_id).into(),
        instance: request.group_instance_id.as_deref().map(Into::into),
        generation: Generation(request.generation_id_or_member_epoch),
        retention_ms: u64::try_from(request.retention_time_ms).ok(),
        knows_not_found: version >= NOT_FOUND_FROM,
        within: None,
        offsets: Vec::new(),
    };
    let resets = Resets::find(call, &commit, &wanted).await;
    let results = offsets::commit(broker, &request.group_id, &commit, wanted).await;
    resets.record(call, &request.group_id, &results).await;
    for ((at, nth), result) in places.into_iter().zip(results) {
        broker.shard.yield_if_needed().await;
        answer[at].partitions[nth].error_code = translate::group_result(result);
    }
    response(answer)
}

fn counted(offset: &CommitOffset) -> Option<((TopicId, i32), i64)> {
    Some(((offset.topic_id?, offset.partition), offset.offset.0))
}

fn requested(partition: &OffsetCommitRequestPartition) -> RequestedOffset<'_> {
    RequestedOffset {
        partition_index: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: partition.committed_leader_epoch,
        metadata: &partition.committed_metadata,
    }
}

fn refuse(request: OffsetCommitRequest, error_code: ErrorCode) -> OffsetCommitResponse {
    let partition = |one: &OffsetCommitRequestPartition| OffsetCommitResponsePartition {
        partition_index: one.partition_index,
        error_code,
    };
    let topics = request.topics.into_iter().map(|topic| OffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(partition).collect(),
    });
    OffsetCommitResponse { topics: topics.collect(), ..OffsetCommitResponse::default() }
}
