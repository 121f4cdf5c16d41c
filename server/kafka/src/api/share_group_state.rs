//! The five APIs of a share coordinator. Each share-partition of a request goes to the coordinator
//! of its own partition of `__share_group_state`, which must be on this broker.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use corelog_core::id::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::request as engine;
use corelog_core::io::share_state::{StateCall, coordinator_of};
use corelog_core::share::ShareKey;
use corelog_core::share::state::{LogHistory, MAX_BATCHES, Reply, Request, StateError};
use corelog_drive::{Answer, Close, PendingReply};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_group_state::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, DeleteStatePartition,
    InitializeShareGroupStateRequest, InitializeShareGroupStateResponse, InitializeStatePartition,
    ReadShareGroupStateRequest, ReadShareGroupStateResponse, ReadShareGroupStateSummaryRequest,
    ReadShareGroupStateSummaryResponse, ReadStatePartition, ReadStatePartitionResult,
    ReadStateTopicResult, StatePartitionResult, StateTopicResult, SummaryPartitionResult,
    SummaryTopicResult, WriteShareGroupStateRequest, WriteShareGroupStateResponse,
    WriteStatePartition,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::authorization::Denial;
use crate::broker::Broker;
use crate::call::Call;
use crate::{share_state, translate};

/// Share-partitions of a request that wait for their coordinators at the same time.
const TOGETHER: usize = 1_000;

/// The same for Reads, whose replies are charged only once they have arrived.
const READS_TOGETHER: usize = 32;

/// Bytes of a state batch in a response: as a value, and encoded.
const BATCH_BYTES: usize = 48;

/// A reply, or an error with its message.
type Outcome = Result<Reply, (ErrorCode, &'static str)>;

type Asked = Result<Request, StateError>;

/// Implements the handler of an API from its translations of one share-partition.
macro_rules! state_api {
    ($request:ident => $response:ident, $topic:ident, $ask:ident, $result:ident, $most:ident) => {
        impl Handler for $request {
            const DENIAL: Option<Denial<Self>> = Denial::of_cluster(|request, _, error| {
                let denied = |index| $result(index, Err((error.code, error.code.message())));
                let results = request.topics.iter().map(|topic| $topic {
                    topic_id: topic.topic_id,
                    partitions: topic.partitions.iter().map(|one| denied(one.partition)).collect(),
                });
                $response { results: results.collect() }
            });

            async fn handle(self, mut call: Call) -> Result<Answer, Close> {
                let broker = call.broker.clone();
                let shard = &broker.shard;
                let topics = shard.map(self.topics, |one| (one.topic_id, one.partitions)).await;
                let asked = (&*self.group_id, topics);
                let found = ask_all(&mut call, asked, |one| one.partition, $ask, $most).await;
                let mut results = Vec::new();
                for (topic_id, outcomes) in found {
                    let mut partitions = Vec::with_capacity(outcomes.len());
                    for (index, outcome) in outcomes {
                        shard.yield_if_needed().await;
                        partitions.push($result(index, outcome));
                    }
                    results.push($topic { topic_id, partitions });
                }
                call.respond($response { results }).await
            }
        }
    };
}

state_api!(InitializeShareGroupStateRequest => InitializeShareGroupStateResponse,
    StateTopicResult, initialize, plain_result, TOGETHER);
state_api!(ReadShareGroupStateRequest => ReadShareGroupStateResponse,
    ReadStateTopicResult, read, read_result, READS_TOGETHER);
state_api!(WriteShareGroupStateRequest => WriteShareGroupStateResponse,
    StateTopicResult, write, plain_result, TOGETHER);
state_api!(DeleteShareGroupStateRequest => DeleteShareGroupStateResponse,
    StateTopicResult, delete, plain_result, TOGETHER);
state_api!(ReadShareGroupStateSummaryRequest => ReadShareGroupStateSummaryResponse,
    SummaryTopicResult, summary, summary_result, TOGETHER);

/// The outcomes by topic and partition. As in Kafka there are none if the group id or a list of
/// partitions is empty, and a repeated partition has that of its last mention.
async fn ask_all<P>(
    call: &mut Call,
    (group, topics): (&str, Vec<(Uuid, Vec<P>)>),
    index_of: fn(&P) -> i32,
    ask: fn(ShareKey, &P) -> Asked,
    together: usize,
) -> BTreeMap<Uuid, BTreeMap<i32, Outcome>> {
    let broker = call.broker.clone();
    let mut found = BTreeMap::<Uuid, BTreeMap<i32, Outcome>>::new();
    if group.is_empty() || topics.iter().any(|(_, parts)| parts.is_empty()) {
        broker.shard.free(topics).await;
        return found;
    }
    let (group, mut open) = (Arc::<str>::from(group), VecDeque::new());
    for (topic, parts) in topics {
        for part in parts {
            broker.shard.yield_if_needed().await;
            let index = index_of(&part);
            let key = key_of(&group, topic, index);
            let pending = match call.may_grow() {
                true => key.and_then(|key| submit(&broker, ask(key, &part)?)),
                false => Err(StateError::LoadInProgress),
            };
            open.push_back((topic, index, pending));
            if open.len() > together
                && let Some((topic, index, pending)) = open.pop_front()
            {
                let outcome = outcome_of(call, pending).await;
                found.entry(topic).or_default().insert(index, outcome);
            }
        }
    }
    for (topic, index, pending) in open {
        let outcome = outcome_of(call, pending).await;
        found.entry(topic).or_default().insert(index, outcome);
    }
    found
}

fn key_of(group: &Arc<str>, topic: Uuid, index: i32) -> Result<ShareKey, StateError> {
    let negative = StateError::Invalid("The partition is negative.");
    let index = PartitionIndex(u32::try_from(index).map_err(|_| negative)?);
    let partition = TopicPartition { topic: TopicId(topic.0), index };
    Ok(ShareKey { group: group.clone(), partition })
}

fn submit(broker: &Broker, request: Request) -> Result<PendingReply, StateError> {
    let image = broker.image();
    let partition = coordinator_of(request.key(), &image).ok_or(StateError::NotCoordinator)?;
    let call = Box::new(StateCall { partition, image, request });
    Ok(broker.shard.submit(engine::Request::ShareCoordinator(call)))
}

/// Waits for a reply, and charges for its state batches.
async fn outcome_of(call: &mut Call, pending: Result<PendingReply, StateError>) -> Outcome {
    let result = match pending {
        Ok(pending) => match pending.await {
            engine::Reply::ShareState(result) => result,
            _ => Err(StateError::Unknown),
        },
        Err(error) => Err(error),
    };
    if let Ok(Reply::State { batches, .. }) = &result {
        call.grow((BATCH_BYTES * batches.len()) as u64).await;
    }
    result.map_err(translate::share_state::described)
}

fn initialize(key: ShareKey, part: &InitializeStatePartition) -> Asked {
    Ok(Request::Initialize { key, state_epoch: part.state_epoch, start: Offset(part.start_offset) })
}

fn read(key: ShareKey, part: &ReadStatePartition) -> Asked {
    let epochs = &part.log_epochs[part.log_epochs.len().saturating_sub(LogHistory::EPOCHS)..];
    let starts = epochs.iter().map(|one| (LeaderEpoch(one.leader_epoch), Offset(one.start_offset)));
    let end = Offset(part.log_end_offset);
    let log = (end >= Offset::ZERO).then(|| LogHistory { starts: starts.collect(), end });
    Ok(Request::Read { key, leader_epoch: LeaderEpoch(part.leader_epoch), log })
}

fn write(key: ShareKey, part: &WriteStatePartition) -> Asked {
    // One batch above the limit is enough for the coordinator to refuse the request, and to log.
    let batches = &part.state_batches[..part.state_batches.len().min(MAX_BATCHES + 1)];
    let unknown = StateError::Invalid("A delivery state is not one of 0 to 4.");
    Ok(Request::Write {
        key,
        state_epoch: part.state_epoch,
        leader_epoch: LeaderEpoch(part.leader_epoch),
        start: Offset(part.start_offset),
        delivery_complete_count: part.delivery_complete_count,
        batches: share_state::from_wire(batches).ok_or(unknown)?,
    })
}

fn delete(key: ShareKey, _: &DeleteStatePartition) -> Asked {
    Ok(Request::Delete { key })
}

fn summary(key: ShareKey, _: &ReadStatePartition) -> Asked {
    Ok(Request::Summary { key })
}

fn error_of(outcome: &Outcome) -> (ErrorCode, Option<Str>) {
    match outcome {
        Ok(_) => (ErrorCode::None, None),
        Err((code, why)) => (*code, Some(Str::from_static(why))),
    }
}

fn plain_result(partition: i32, outcome: Outcome) -> StatePartitionResult {
    let (error_code, error_message) = error_of(&outcome);
    StatePartitionResult { partition, error_code, error_message }
}

fn read_result(partition: i32, outcome: Outcome) -> ReadStatePartitionResult {
    let (error_code, error_message) = error_of(&outcome);
    let mut result =
        ReadStatePartitionResult { partition, error_code, error_message, ..Default::default() };
    if let Ok(Reply::State { state_epoch, start, batches }) = outcome {
        (result.state_epoch, result.start_offset) = (state_epoch, start.0);
        result.state_batches = share_state::to_wire(&batches);
    }
    result
}

fn summary_result(partition: i32, outcome: Outcome) -> SummaryPartitionResult {
    let (error_code, error_message) = error_of(&outcome);
    let mut result =
        SummaryPartitionResult { partition, error_code, error_message, ..Default::default() };
    if let Ok(Reply::Summary {
        state_epoch,
        leader_epoch,
        start,
        delivery_complete_count,
        has_due_letters,
        waiting,
    }) = outcome
    {
        (result.state_epoch, result.leader_epoch) = (state_epoch, leader_epoch.0);
        (result.start_offset, result.delivery_complete_count) = (start.0, delivery_complete_count);
        result.has_due_letters = has_due_letters;
        result.waiting_records = waiting.map_or(-1, i64::from);
    }
    result
}
