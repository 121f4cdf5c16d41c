//! Fetch: reads from many partitions. Records are not copied into the response: they stay where
//! they are until it is sent.

use std::mem;
use std::sync::Arc;

use corelog_core::id::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use corelog_core::io::request::{Fetch, FetchPart, Fetched};
use corelog_core::log::{EpochEnd, Isolation, Piece, ReadError};
use corelog_core::metadata::{Image, Topic};
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{
    AbortedTransaction, EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchTopic,
    FetchableTopicResponse, PartitionData,
};
use corelog_wire::messages::shared::{LeaderIdAndEpoch, NodeEndpoint};
use corelog_wire::records::Records;
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::call::Call;
use crate::cost::{Cost, ONE_STEP};
use crate::fetch_context::FetchContext;
use crate::fetch_portions::FetchPortions;
use crate::topics;
use crate::translate;

/// A response that waits for the engine's results.
struct FetchDraft {
    response: FetchResponse,
    /// For each part, the indexes of its topic and partition in the response.
    places: Vec<(usize, usize)>,
    isolation: Isolation,
    /// Whether the client is to know at once of something that the engine is not asked about.
    is_urgent: bool,
    /// Aborted transactions in the response.
    aborted: usize,
}

impl Handler for FetchRequest {
    const COST: Cost<Self> = Cost { per_element: 640, ..Cost::DEFAULT };

    /// Waits for records up to the client's deadline, but not while others wait for memory.
    async fn handle(mut self, mut call: Call) -> Result<Answer, Close> {
        let begun = FetchContext::begin(&mut call, &mut self).await;
        call.broker.shard.free(mem::take(&mut self.forgotten_topics_data)).await;
        let mut context = match begun {
            Ok(context) => context,
            Err(error_code) => {
                let response = FetchResponse { error_code, ..FetchResponse::default() };
                return Box::pin(unread(&call, self.topics, response)).await;
            }
        };
        let Some(allowed) = call.client.throttle.fetch_bytes() else {
            let session_id = Box::pin(context.skip(&call.broker.shard)).await;
            let response = FetchResponse { session_id, ..FetchResponse::default() };
            return Box::pin(unread(&call, self.topics, response)).await;
        };
        let (mut draft, parts) = draft(&call, &self).await;
        let shard = &call.broker.shard;
        let request = |parts: &_| engine_request(&call, &self, draft.is_urgent, allowed, parts);
        let fetch = FetchPortions::new(shard, parts, request).await;
        context.take(shard, self.topics).await;
        let leader = leader(&call);
        let (results, mut records_charge) = loop {
            let results = fetch.read(shard).await;
            let pieces = results.iter().flatten().flat_map(|fetched| &fetched.pieces);
            if let Some(charge) = shard.charge_answer(pieces) {
                break (results, charge);
            }
            let released = shard.records_released();
            shard.free(results).await;
            released.await;
        };
        let mut records = draft.fill(&call, fetch.parts(), results, &leader).await;
        context.end(&call, &mut draft.response).await;
        let bytes = || records.iter().flatten().map(Piece::len).sum();
        call.client.throttle.fetched(bytes);
        draft.response.throttle_time_ms = call.throttle_time_ms();
        let (header, is_quick, charge) =
            (call.header, call.is_quick() && draft.aborted < ONE_STEP, call.charge);
        let finish = move || {
            let pieces = header.encode_with(&draft.response, &mut records)?;
            records_charge.settle_answer(&pieces);
            // From here on what the response holds is charged to the budget for records.
            drop(charge);
            Ok(Answer { pieces, charge: Some(records_charge) })
        };
        match is_quick {
            true => finish(),
            false => shard.offload(finish).await,
        }
    }
}

/// Answers without partitions.
async fn unread(
    call: &Call,
    topics: Vec<FetchTopic>,
    response: FetchResponse,
) -> Result<Answer, Close> {
    call.broker.shard.free(topics).await;
    // Without an error, clients take it for broken unless it is throttled.
    let least_ms = i32::from(response.error_code == ErrorCode::None);
    let response =
        FetchResponse { throttle_time_ms: call.throttle_time_ms().max(least_ms), ..response };
    call.header.encode(&response).map(Answer::from)
}

fn engine_request(
    call: &Call,
    request: &FetchRequest,
    is_urgent: bool,
    allowed_bytes: u32,
    parts: &[FetchPart],
) -> Fetch {
    let waits = !is_urgent && !parts.is_empty();
    let wait = if waits { request.max_wait_ms.max(0) as u64 } else { 0 };
    let max_bytes = (request.max_bytes.max(0) as u32).min(call.broker.config.fetch_max_bytes);
    let max_bytes = max_bytes.min(allowed_bytes);
    Fetch {
        max_bytes,
        min_bytes: (request.min_bytes.max(0) as u32).min(max_bytes),
        deadline: call.broker.shard.now().instant.plus_ms(wait),
        isolation: translate::isolation(request.isolation_level),
        parts: parts.into(),
        reader: Default::default(),
    }
}

/// The leader of all partitions, for clients with an old leader epoch.
struct Leader {
    image: Arc<Image>,
    endpoint: NodeEndpoint,
}

impl Leader {
    /// With its epoch in a partition.
    fn of(&self, topic: Uuid, partition: i32) -> LeaderIdAndEpoch {
        let topic = self.image.topic_by_id(TopicId(topic.0));
        let index = PartitionIndex(partition as u32);
        let leader_epoch = topic.map_or(-1, |topic| topic.epochs(index).leader.0);
        LeaderIdAndEpoch { leader_id: self.endpoint.node_id, leader_epoch }
    }
}

fn leader(call: &Call) -> Leader {
    let advertised = &call.client.advertised;
    let endpoint = NodeEndpoint {
        node_id: call.broker.id(),
        host: Str::from(advertised.host.clone()),
        port: i32::from(advertised.port),
        rack: call.broker.config.rack.clone().map(Str::from),
    };
    Leader { image: call.broker.image(), endpoint }
}

async fn draft(call: &Call, request: &FetchRequest) -> (FetchDraft, Vec<FetchPart>) {
    let isolation = translate::isolation(request.isolation_level);
    let response = FetchResponse::default();
    let mut draft =
        FetchDraft { response, places: Vec::new(), isolation, is_urgent: false, aborted: 0 };
    let mut parts = Vec::new();
    let image = call.broker.image();
    for wanted in &request.topics {
        call.broker.shard.yield_if_needed().await;
        let topic = find_topic(&image, wanted, call.header.version);
        draft.is_urgent |= topic == Err(ErrorCode::InconsistentTopicId);
        let mut partitions = Vec::with_capacity(wanted.partitions.len());
        for partition in &wanted.partitions {
            call.broker.shard.yield_if_needed().await;
            let found = topic.as_ref().map_err(|error| *error);
            let found = found.and_then(|t| topics::partition(t, partition.partition));
            match found {
                Ok(found) => {
                    draft.places.push((draft.response.responses.len(), partitions.len()));
                    parts.push(part(found, partition));
                    partitions.push(failed(partition.partition, ErrorCode::None));
                }
                Err(error) => {
                    call.meter.failed(topic.as_ref().ok().map(|topic| topic.id), error);
                    let unknown = failed(partition.partition, error);
                    let aborted_transactions = Some(Vec::new());
                    partitions.push(PartitionData { aborted_transactions, ..unknown });
                }
            }
        }
        draft.response.responses.push(FetchableTopicResponse {
            topic: wanted.topic.clone(),
            topic_id: wanted.topic_id,
            partitions,
        });
    }
    (draft, parts)
}

/// A topic with both an id and a name is one that a fetch session has known.
fn find_topic(image: &Image, wanted: &FetchTopic, version: i16) -> Result<Arc<Topic>, ErrorCode> {
    if version >= 13 && wanted.topic_id.is_zero() {
        return Err(ErrorCode::UnknownTopicId);
    }
    topics::find(image, wanted.topic_id, &wanted.topic).cloned().map_err(|error| {
        match (wanted.topic.is_empty(), image.topic(&wanted.topic)) {
            (true, _) => error,
            (false, None) => ErrorCode::UnknownTopicOrPartition,
            (false, Some(_)) => ErrorCode::InconsistentTopicId,
        }
    })
}

fn part(partition: corelog_core::id::TopicPartition, wanted: &FetchPartition) -> FetchPart {
    let known = |epoch: i32| (epoch >= 0).then_some(LeaderEpoch(epoch));
    FetchPart {
        partition,
        offset: Offset(wanted.fetch_offset),
        max_bytes: wanted.partition_max_bytes.max(0) as u32,
        epoch: known(wanted.current_leader_epoch),
        last_epoch: known(wanted.last_fetched_epoch),
        log_start: Default::default(),
    }
}

fn failed(partition_index: i32, error_code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index,
        error_code,
        high_watermark: -1,
        records: Some(Records::Bytes(bytes::Bytes::new())),
        ..PartitionData::default()
    }
}

impl FetchDraft {
    /// Adds the engine's results. Returns the records, for which the response has holes.
    async fn fill(
        &mut self,
        call: &Call,
        parts: impl Iterator<Item = &FetchPart>,
        results: Vec<Result<Fetched, ReadError>>,
        leader: &Leader,
    ) -> Vec<Vec<Piece>> {
        let (shard, version) = (&call.broker.shard, call.header.version);
        let mut bodies = Vec::new();
        for (((topic, partition), part), result) in self.places.iter().zip(parts).zip(results) {
            shard.yield_if_needed().await;
            let topic = &mut self.response.responses[*topic];
            let by_id = !topic.topic_id.is_zero();
            let data = &mut topic.partitions[*partition];
            match result {
                Ok(fetched) => {
                    data.high_watermark = fetched.high_watermark.0;
                    data.last_stable_offset = fetched.last_stable.0;
                    data.log_start_offset = fetched.log_start.0;
                    if let Some(EpochEnd { epoch, end }) = fetched.diverging {
                        data.diverging_epoch = EpochEndOffset { epoch: epoch.0, end_offset: end.0 };
                    } else if self.isolation == Isolation::ReadCommitted {
                        let aborted = fetched.aborted.iter().map(|(producer, first)| {
                            AbortedTransaction { producer_id: producer.0, first_offset: first.0 }
                        });
                        data.aborted_transactions = Some(aborted.collect());
                        self.aborted += fetched.aborted.len();
                    }
                    let (id, len) = (bodies.len() as u32, fetched.len() as u32);
                    data.records = Some(Records::Hole { id, len });
                    call.meter.fetched(part.partition.topic, len.into());
                    bodies.push(fetched.pieces);
                }
                Err(error) => {
                    data.error_code = match translate::read(error) {
                        ErrorCode::UnknownTopicOrPartition if by_id => ErrorCode::UnknownTopicId,
                        // Clients of these versions would not retry.
                        ErrorCode::KafkaStorageError if version <= 5 => {
                            ErrorCode::NotLeaderOrFollower
                        }
                        code => code,
                    };
                    call.meter.failed(Some(part.partition.topic), data.error_code);
                    if error == ReadError::FencedEpoch && version >= 16 {
                        data.current_leader = leader.of(topic.topic_id, data.partition_index);
                        self.response.node_endpoints = vec![leader.endpoint.clone()];
                    }
                }
            }
        }
        bodies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_charged_for() {
        // Requests and replies exist twice: they are split by owner and joined again.
        let engine = 2 * (size_of::<FetchPart>() + size_of::<Fetched>());
        let partition = size_of::<PartitionData>() + size_of::<(usize, usize)>() + engine;
        for made in [partition, size_of::<FetchableTopicResponse>()] {
            assert!(made as u64 <= FetchRequest::COST.per_element, "{made}");
        }
    }
}
