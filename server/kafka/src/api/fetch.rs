//! Fetch: reads from many partitions. Records are not copied into the response: they stay where
//! they are until it is sent.

use std::mem;
use std::sync::Arc;

use corelog_core::acl::Operation;
use corelog_core::id::{Instant, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Fetched, Reader};
use corelog_core::log::{EpochEnd, Isolation, Piece, ReadError};
use corelog_core::metadata::{Image, Topic};
use corelog_drive::{Answer, Close};
use corelog_metrics::usage::Use;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{
    AbortedTransaction, EpochEndOffset, FetchRequest, FetchResponse, FetchTopic,
    FetchableTopicResponse, PartitionData,
};
use corelog_wire::messages::shared::{LeaderIdAndEpoch, NodeEndpoint};
use corelog_wire::records::Records;

use crate::api::Handler;
use crate::call::Call;
use crate::client::FetchSessionKey;
use crate::cluster_view::LeaderHints;
use crate::cost::{Cost, ONE_STEP};
use crate::fetch::fetch_portions::{FetchPortions, part};
use crate::fetch::follower_session::unless_woken;
use crate::fetch_context::FetchContext;
use crate::replica_id::{self, fetch_reader};
use crate::topics;
use crate::translate;

/// In a fetch of more partitions, those without records do not count for the connection's shard.
const MAX_COUNTED_IDLE: usize = 16;

/// Changes of parked partitions after which a fetch is answered, so that they cannot starve it.
const MAX_RESTARTS: u8 = 2;

/// The longest delay of a fetch that a restore shuts out.
const SHUT_OUT_MS: u64 = 500;

/// A response that waits for the engine's results.
struct FetchDraft {
    response: FetchResponse,
    /// For each part, the indexes of its topic and partition in the response.
    places: Vec<(usize, usize)>,
    reader: Reader,
    isolation: Isolation,
    /// Whether the client is to know at once of something that the engine is not asked about.
    is_urgent: bool,
    /// Whether the request has another replica id than that of consumers.
    is_for_replica: bool,
    /// Aborted transactions in the response.
    aborted: usize,
}

/// The deadline of a fetch. One that is shut out pauses, since its consumer repeats it at once.
async fn begin_wait(call: &Call, max_wait_ms: i32) -> Instant {
    let shard = &call.broker.shard;
    let deadline = shard.now().instant.plus_ms(max_wait_ms.max(0) as u64);
    if call.is_shut_out() {
        shard.sleep_until(deadline.min(shard.instant().plus_ms(SHUT_OUT_MS))).await;
    }
    deadline
}

impl Handler for FetchRequest {
    const COST: Cost<Self> = Cost { per_element: 640, ..Cost::DEFAULT };

    /// Waits for records up to the client's deadline, but not while others wait for memory.
    async fn handle(mut self, mut call: Call) -> Result<Answer, Close> {
        // Before the session is touched: its parked partitions are fetched under the replica id.
        if let Err(error) = call.check_replica_id(replica_id::of_fetch(call.header.version, &self))
        {
            return Box::pin(refuse(call, self, error)).await;
        }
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
        let reader = fetch_reader(call.broker.is_clustered(), call.header.version, &self);
        let deadline = begin_wait(&call, self.max_wait_ms).await;
        let mut restarts = 0;
        let (mut draft, fetch, (results, mut records_charge)) = loop {
            let (shard, (draft, parts)) = (&call.broker.shard, draft(&call, &self, &reader).await);
            let may_wait = !draft.is_urgent && restarts < MAX_RESTARTS;
            let may_restart = may_wait && context.has_parked();
            let waits = may_restart || may_wait && !parts.is_empty();
            let deadline = if waits { deadline } else { shard.instant() };
            let request = |parts: &_| draft.engine_request(&call, &self, deadline, allowed, parts);
            let fetch = FetchPortions::new(shard, parts, request).await;
            context.take(shard, mem::take(&mut self.topics)).await;
            let read = shard.read_records(async || fetch.read(shard).await);
            match unless_woken(call.connection(), may_restart, read).await {
                Some(read) => break (draft, fetch, read),
                None => self.topics = Box::pin(context.after_wake(&mut call)).await,
            }
            restarts += 1;
        };
        let mut records = draft.fill(&call, fetch.parts(), results).await;
        context.end(&call, &reader, &mut draft.response).await;
        let (id, is_follower) = (draft.response.session_id, call.broker.serves_followers);
        call.client.fetch_session.set((id != 0).then_some(FetchSessionKey { id, is_follower }));
        let bytes = || records.iter().flatten().map(Piece::len).sum();
        call.client.throttle.fetched(bytes);
        draft.response.throttle_time_ms = call.throttle_time_ms();
        let is_quick = call.is_quick() && draft.aborted < ONE_STEP;
        let (shard, header, charge) = (&call.broker.shard, call.header, call.charge);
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

/// Answers every partition with an error, outside of any session.
async fn refuse(call: Call, request: FetchRequest, error: ErrorCode) -> Result<Answer, Close> {
    let respond = move || {
        let topics = request.topics.into_iter().map(|wanted| FetchableTopicResponse {
            partitions: wanted.partitions.iter().map(|it| failed(it.partition, error)).collect(),
            topic: wanted.topic,
            topic_id: wanted.topic_id,
        });
        drop(request.forgotten_topics_data);
        FetchResponse { responses: topics.collect(), ..FetchResponse::default() }
    };
    let response = call.broker.shard.offload(respond).await;
    call.respond(response).await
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

/// The current leader of a partition, for a client that has asked another broker or has an old
/// leader epoch (KIP-951). A single node adds its own endpoint to `endpoints`.
fn current_leader(
    call: &Call,
    partition: TopicPartition,
    error: ReadError,
    hints: &mut LeaderHints,
    endpoints: &mut Vec<NodeEndpoint>,
) -> LeaderIdAndEpoch {
    match (call.cluster_view(), error) {
        (Some(view), ReadError::FencedEpoch | ReadError::NotLeader) => hints.of(&view, partition),
        (None, ReadError::FencedEpoch) => {
            endpoints.resize_with(1, || call.own_endpoint());
            let image = call.broker.image();
            let topic = image.topic_by_id(partition.topic);
            let leader_epoch = topic.map_or(-1, |topic| topic.epochs(partition.index).leader.0);
            LeaderIdAndEpoch { leader_id: call.broker.id(), leader_epoch }
        }
        _ => LeaderIdAndEpoch::default(),
    }
}

async fn draft(
    call: &Call,
    request: &FetchRequest,
    reader: &Reader,
) -> (FetchDraft, Vec<FetchPart>) {
    let isolation = isolation(call.header.version, request, reader);
    let (response, places, reader) = (FetchResponse::default(), Vec::new(), reader.clone());
    let is_for_replica = replica_id::of_fetch(call.header.version, request) != -1;
    let mut draft = FetchDraft {
        is_for_replica,
        response,
        places,
        reader,
        isolation,
        is_urgent: false,
        aborted: 0,
    };
    let mut parts = Vec::new();
    let (image, version) = (call.broker.image(), call.header.version);
    call.meter.consumes(is_use(version, request, &draft.reader));
    // A follower needs ClusterAction, and no right on the topics.
    let is_broker =
        replica_id::is_from_broker(version, request).then(|| call.allows_cluster_action());
    for wanted in &request.topics {
        call.broker.shard.yield_if_needed().await;
        let found = find_topic(&image, wanted, version);
        let topic = match is_broker {
            Some(true) => found,
            Some(false) => Err(ErrorCode::TopicAuthorizationFailed),
            None => call.authorized(Operation::Read, found, &wanted.topic),
        };
        topic.iter().for_each(|topic| call.meter.uses(topic.id, Use::Read));
        draft.is_urgent |= topic == Err(ErrorCode::InconsistentTopicId);
        let mut partitions = Vec::with_capacity(wanted.partitions.len());
        for partition in &wanted.partitions {
            call.broker.shard.yield_if_needed().await;
            let found = topic.and_then(|t| topics::partition(t, partition.partition));
            match found {
                Ok(found) => {
                    draft.places.push((draft.response.responses.len(), partitions.len()));
                    parts.push(part(found, partition));
                    partitions.push(failed(partition.partition, ErrorCode::None));
                }
                Err(error) => {
                    call.meter.failed(topic.ok().map(|topic| topic.id), error);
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

/// Whether a fetch counts as a use of its topics. A single node has only consumers, whatever their
/// replica id.
fn is_use(version: i16, request: &FetchRequest, reader: &Reader) -> bool {
    let is_consumer = matches!(reader, Reader::Consumer);
    !request.is_probe && (is_consumer || !replica_id::is_from_broker(version, request))
}

fn isolation(version: i16, request: &FetchRequest, reader: &Reader) -> Isolation {
    match reader {
        Reader::Follower { .. } => Isolation::ReadUncommitted,
        // A repair: the followers of a damaged leader may never learn its high watermark.
        Reader::AnyReplica { .. } if replica_id::is_from_broker(version, request) => {
            Isolation::LogEnd
        }
        _ => translate::isolation(request.isolation_level),
    }
}

/// A topic with both an id and a name is one that a fetch session has known.
fn find_topic<'a>(
    image: &'a Image,
    wanted: &FetchTopic,
    version: i16,
) -> Result<&'a Arc<Topic>, ErrorCode> {
    if version >= 13 && wanted.topic_id.is_zero() {
        return Err(ErrorCode::UnknownTopicId);
    }
    topics::find(image, wanted.topic_id, &wanted.topic).map_err(|error| {
        match (wanted.topic.is_empty(), image.topic(&wanted.topic)) {
            (true, _) => error,
            (false, None) => ErrorCode::UnknownTopicOrPartition,
            (false, Some(_)) => ErrorCode::InconsistentTopicId,
        }
    })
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
    fn engine_request(
        &self,
        call: &Call,
        request: &FetchRequest,
        deadline: Instant,
        allowed_bytes: u32,
        parts: &[FetchPart],
    ) -> Fetch {
        let max_bytes = (request.max_bytes.max(0) as u32).min(call.broker.config.fetch_max_bytes);
        let max_bytes = max_bytes.min(allowed_bytes);
        Fetch {
            max_bytes,
            min_bytes: (request.min_bytes.max(0) as u32).min(max_bytes),
            deadline,
            isolation: self.isolation,
            parts: parts.into(),
            reader: self.reader.clone(),
        }
    }

    /// Adds the engine's results. Returns the records, for which the response has holes.
    async fn fill(
        &mut self,
        call: &Call,
        parts: impl Iterator<Item = &FetchPart>,
        results: Vec<Result<Fetched, ReadError>>,
    ) -> Vec<Vec<Piece>> {
        let (shard, version) = (&call.broker.shard, call.header.version);
        let (mut bodies, mut hints) = (Vec::new(), LeaderHints::default());
        for (((topic, partition), part), result) in self.places.iter().zip(parts).zip(results) {
            shard.yield_if_needed().await;
            let topic = &mut self.response.responses[*topic];
            let (by_id, data) = (!topic.topic_id.is_zero(), &mut topic.partitions[*partition]);
            match result {
                Ok(fetched) => {
                    data.high_watermark = fetched.high_watermark.0;
                    data.last_stable_offset = fetched.last_stable.0;
                    data.log_start_offset = fetched.log_start.0;
                    data.purged_offset = if self.is_for_replica { fetched.purged.0 } else { 0 };
                    data.preferred_read_replica = fetched.preferred_replica.map_or(-1, |id| id.0);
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
                    if len > 0 || self.places.len() <= MAX_COUNTED_IDLE {
                        call.client.count_traffic(shard, part.partition, len);
                    }
                    match self.reader {
                        Reader::Follower { .. } => call.meter.replicated(len.into()),
                        _ => call.meter.fetched(part.partition.topic, len.into()),
                    }
                    bodies.push(fetched.pieces);
                }
                Err(error) => {
                    data.error_code = error_code(error, version, by_id);
                    call.meter.failed(Some(part.partition.topic), data.error_code);
                    if version >= 16 {
                        let endpoints = &mut self.response.node_endpoints;
                        data.current_leader =
                            current_leader(call, part.partition, error, &mut hints, endpoints);
                    }
                }
            }
        }
        self.response.node_endpoints.extend(hints.endpoints());
        bodies
    }
}

fn error_code(error: ReadError, version: i16, by_id: bool) -> ErrorCode {
    match translate::read(error) {
        ErrorCode::UnknownTopicOrPartition if by_id => ErrorCode::UnknownTopicId,
        // Clients of these versions would not retry.
        ErrorCode::KafkaStorageError if version <= 5 => ErrorCode::NotLeaderOrFollower,
        ErrorCode::OffsetNotAvailable if version <= 10 => ErrorCode::NotLeaderOrFollower,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_remote_read_is_retriable_in_every_version() {
        let codes = [10, 11].map(|version| error_code(ReadError::Remote, version, false));
        assert_eq!(codes, [ErrorCode::NotLeaderOrFollower, ErrorCode::OffsetNotAvailable]);
    }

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
