//! TxnOffsetCommit: offsets that count once a transaction is committed.

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::group::name::Generation;
use corelog_core::group::request::{CommitRequest, Within};
use corelog_core::id::{ProducerEpoch, ProducerId};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

use crate::api::Handler;
use crate::authorization::Denial;
use crate::call::Call;
use crate::offsets::{self, RequestedOffset};
use crate::translate;

/// From this version on clients know `COORDINATOR_LOAD_IN_PROGRESS` (KAFKA-7296).
const LOADING_FROM: i16 = 2;
/// From this version on there is `TRANSACTION_ABORTABLE` (KIP-890).
const ABORTABLE_FROM: i16 = 4;
/// From this version on nobody has said before that the transaction commits offsets.
const ADDS_FROM: i16 = 5;
/// From this version on topics have ids, and a missing group and a stale epoch have their own
/// errors (KIP-1319).
const IDS_FROM: i16 = 6;

impl Handler for TxnOffsetCommitRequest {
    const DENIAL: Option<Denial<Self>> = Some(Denial {
        resource: |request, kind| match kind {
            ResourceType::Group => &*request.group_id,
            _ => &*request.transactional_id,
        },
        refuse: |request, _, error| refuse(request, error.code),
    });

    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let response = commit(&call, &self).await;
        for topic in self.topics {
            call.broker.shard.yield_if_needed().await;
            call.broker.shard.free(topic.partitions).await;
        }
        call.respond(response).await
    }
}

fn refuse(request: TxnOffsetCommitRequest, error_code: ErrorCode) -> TxnOffsetCommitResponse {
    let partition = |one: &TxnOffsetCommitRequestPartition| TxnOffsetCommitResponsePartition {
        partition_index: one.partition_index,
        error_code,
    };
    let topics = request.topics.into_iter().map(|topic| TxnOffsetCommitResponseTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partitions.iter().map(partition).collect(),
    });
    TxnOffsetCommitResponse { topics: topics.collect(), ..TxnOffsetCommitResponse::default() }
}

async fn commit(call: &Call, request: &TxnOffsetCommitRequest) -> TxnOffsetCommitResponse {
    let (broker, version) = (&call.broker, call.header.version);
    let image = broker.image();
    let mut wanted = Vec::with_capacity(call.elements);
    let mut places = Vec::with_capacity(call.elements);
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        broker.shard.yield_if_needed().await;
        let found = match topic.topic_id.is_zero() && version >= IDS_FROM {
            true => Err(ErrorCode::UnknownTopicId),
            false => call.find_topic(Operation::Read, &image, topic.topic_id, &topic.name),
        };
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            broker.shard.yield_if_needed().await;
            let error_code = match offsets::check(found.as_ref().copied(), &requested(partition)) {
                Ok(offset) => {
                    wanted.push(offset);
                    places.push((topics.len(), partitions.len()));
                    ErrorCode::None
                }
                Err(code) => code,
            };
            let partition_index = partition.partition_index;
            partitions.push(TxnOffsetCommitResponsePartition { partition_index, error_code });
        }
        let (name, topic_id) = (topic.name.clone(), topic.topic_id);
        topics.push(TxnOffsetCommitResponseTopic { name, topic_id, partitions });
    }
    if wanted.is_empty() {
        return TxnOffsetCommitResponse { topics, ..TxnOffsetCommitResponse::default() };
    }
    let codes = match within(version, request) {
        Ok(within) => {
            let commit = commit_request(version, request, within);
            let results = offsets::commit(broker, &request.group_id, &commit, wanted).await;
            broker.shard.map(results, translate::group_result).await
        }
        Err(code) => broker.shard.map(wanted, |_| code).await,
    };
    for ((topic, partition), code) in places.into_iter().zip(codes) {
        broker.shard.yield_if_needed().await;
        topics[topic].partitions[partition].error_code = match code {
            ErrorCode::CoordinatorLoadInProgress if version < LOADING_FROM => {
                ErrorCode::CoordinatorNotAvailable
            }
            ErrorCode::TransactionAbortable if version < ABORTABLE_FROM => {
                ErrorCode::InvalidTxnState
            }
            code => code,
        };
    }
    TxnOffsetCommitResponse { topics, ..TxnOffsetCommitResponse::default() }
}

/// The transaction. The engine has it include the group's partition, or verifies that it does.
fn within(version: i16, request: &TxnOffsetCommitRequest) -> Result<Within, ErrorCode> {
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    Ok(Within {
        id: (*request.transactional_id).into(),
        producer: ProducerId(request.producer_id),
        epoch: ProducerEpoch(request.producer_epoch),
        raises_epoch: version >= ADDS_FROM,
        guard: None,
    })
}

fn commit_request(version: i16, request: &TxnOffsetCommitRequest, within: Within) -> CommitRequest {
    CommitRequest {
        group: (*request.group_id).into(),
        member: (*request.member_id).into(),
        instance: request.group_instance_id.as_deref().map(Into::into),
        generation: Generation(request.generation_id),
        retention_ms: None,
        knows_not_found: version >= IDS_FROM,
        within: Some(within),
        offsets: Vec::new(),
    }
}

fn requested(partition: &TxnOffsetCommitRequestPartition) -> RequestedOffset<'_> {
    RequestedOffset {
        partition_index: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: partition.committed_leader_epoch,
        metadata: &partition.committed_metadata,
    }
}
