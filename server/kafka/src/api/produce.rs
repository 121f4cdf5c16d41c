//! Produce: validates batches, has the engine append them, and responds when they are as durable as
//! their topics require.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::acl::Operation;
use corelog_core::id::{PartitionIndex, Timestamp, TopicId, TopicPartition};
use corelog_core::io::precondition::Precondition;
use corelog_core::io::request::{
    Acks, Append, AppendError, Appended, Lookup, Reply, Request, Target,
};
use corelog_core::log::Isolation;
use corelog_core::record::{Compression, Invalid, Rules, Sequence, TimestampType};
use corelog_drive::{Answer, Charge, Close, Response};
use corelog_metrics::usage::Use;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
    TopicProduceData, TopicProduceResponse,
};
use corelog_wire::text::Str;

use crate::admission::UndecodedRequest;
use crate::api::Dispatch;
use crate::broker::AT_ONCE;
use crate::call::Call;
use crate::cluster_view::LeaderHints;
use crate::cost::Cost;
use crate::limits::Limit;
use crate::mirrored::is_copier;
use crate::produce::check::{Checked, check, is_other, recompress};
use crate::produce::conditional::is_conditional;
use crate::produce::refusal::{REJECTION, RefusedBatch};
use crate::produce::replicated_appends::ReplicatedAppends;
use crate::produce::schemas::{self, Freshness};
use crate::produce::transactional_appends::{self, may_write_transaction};
use crate::produce::{held, letters, mirrored, oversized};
use crate::topics::{KnownTopic, ValidatedParts};
use crate::translate::ApiError;
use corelog_metrics::shard::Batch;

const COST: Cost<ProduceRequest> = Cost { per_element: 640, ..Cost::DEFAULT };

/// Rejected records that a response lists. Any further ones are rejected without being listed.
const MAX_REJECTIONS: usize = 1_000;

/// From this version on a response names the current leader (KIP-951).
const LEADER_HINTS_FROM: i16 = 10;

/// Kafka's own tools write internal topics under this client id.
const ADMIN_CLIENT: &str = "__admin_client";

/// The `acks` of a request: when it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequiredAcks {
    /// Never; an error closes the connection, as in Kafka.
    None,
    Leader,
    All,
}

/// A response that waits for the engine's results.
#[derive(Default)]
struct ProduceDraft {
    response: ProduceResponse,
    /// For each append, the indexes of its topic and partition in the response, and its sequence.
    places: Vec<(usize, usize, Batch, Option<Sequence>)>,
    /// Rejected records that are listed.
    rejections: usize,
    /// Bytes of batches that were recompressed or stamped, and so are no part of the frame.
    copied: u64,
    /// The request's charge, if its batches own it too.
    shared_charge: Option<Arc<Charge>>,
    /// The places of refusals that are to tell where their logs start.
    starts: Vec<(usize, usize, TopicPartition)>,
}

impl Dispatch for ProduceRequest {
    /// Returns once the batches are with the engine, so that the client's next request can follow
    /// before this one is answered.
    async fn dispatch(undecoded: UndecodedRequest) -> Result<Response, Close> {
        let (request, mut call) = undecoded.admit(COST).await?;
        if is_copier(&call) && mirrored::is_copy(&request) {
            return Ok(Box::pin(mirrored::produce(call, request, COST.per_element)).await);
        }
        let acks = acks(request.acks);
        let (mut draft, mut appends) = draft(&mut call, &request, acks).await;
        let rejections = (draft.rejections * REJECTION) as u64;
        call.broker.shard.grow_work(&mut call.charge, rejections).await;
        let id = request.transactional_id.as_deref();
        let refused = transactional_appends::decide(&call, id, &mut appends);
        if !refused.is_empty() {
            draft.leave_out(&call, refused).await;
        }
        if appends.is_empty() {
            return Ok(Box::pin(async move { respond(call, &mut draft, acks).await }));
        }
        if draft.copied > 0 && acks == Some(RequiredAcks::None) {
            Box::pin(draft.charge_copies(&mut call, &mut appends)).await;
        }
        call.broker.shard.ready_for_appends().await;
        if acks == Some(RequiredAcks::All) && call.broker.is_clustered() {
            let pending = ReplicatedAppends::submit(&call.broker, appends, request.timeout_ms);
            return Ok(Box::pin(async move {
                draft.fill(&call, pending.results(&call.broker.shard).await).await;
                respond(call, &mut draft, acks).await
            }));
        }
        let pending = call.broker.shard.submit(Request::Produce(appends));
        Ok(Box::pin(async move {
            if let Reply::Produce(results) = pending.await {
                draft.fill(&call, results).await;
            }
            respond(call, &mut draft, acks).await
        }))
    }
}

fn acks(acks: i16) -> Option<RequiredAcks> {
    match acks {
        0 => Some(RequiredAcks::None),
        1 => Some(RequiredAcks::Leader),
        -1 => Some(RequiredAcks::All),
        _ => None,
    }
}

fn level(acks: Option<RequiredAcks>, request: &ProduceRequest) -> Acks {
    match acks {
        Some(RequiredAcks::All) => Acks::All,
        Some(RequiredAcks::None) if request.transactional_id.is_none() => {
            Acks::None { is_pipelined: false }
        }
        _ => Acks::Leader,
    }
}

/// Borrows the draft: a future of more than 1 KiB misses the allocator's cache.
async fn respond(
    call: Call,
    draft: &mut ProduceDraft,
    acks: Option<RequiredAcks>,
) -> Result<Answer, Close> {
    if acks != Some(RequiredAcks::None) {
        if !draft.starts.is_empty() {
            // Boxed, so that the future of a request without refusals stays small.
            Box::pin(draft.tell_starts(&call)).await;
        }
        return call.respond(std::mem::take(&mut draft.response)).await;
    }
    let partitions = draft.response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let failed = partitions.map(|partition| partition.error_code).find(|e| *e != ErrorCode::None);
    match failed {
        Some(error) => {
            Err(Close(format!("a produce request without acks failed: {}", error.name()).into()))
        }
        None => Ok(Vec::new().into()),
    }
}

async fn draft(
    call: &mut Call,
    request: &ProduceRequest,
    acks: Option<RequiredAcks>,
) -> (ProduceDraft, Vec<Append>) {
    let batches = request.topic_data.iter().map(|data| data.partition_data.len()).sum();
    let mut draft = ProduceDraft { places: Vec::with_capacity(batches), ..ProduceDraft::default() };
    draft.response.responses.reserve_exact(request.topic_data.len());
    let mut appends = Vec::with_capacity(batches);
    let (level, mut freshness) = (level(acks, request), Freshness::default());
    let is_denied = call.has_authorizer() && !may_write_transaction(call, request);
    for data in &request.topic_data {
        call.broker.shard.yield_if_needed().await;
        let topic = match is_denied {
            true => Err(ErrorCode::TransactionalIdAuthorizationFailed.into()),
            false => find_topic(call, data, acks),
        };
        let mut partitions = Vec::with_capacity(data.partition_data.len());
        for partition in &data.partition_data {
            call.broker.shard.yield_if_needed().await;
            let append = match &topic {
                Ok(topic) => prepare(call, topic, partition, level, &mut freshness).await,
                Err(error) => Err(error.clone().into()),
            };
            let mut answer = unanswered(partition.index);
            match append {
                Ok(append) => {
                    let bytes = append.batch.len() as u32;
                    draft.copied += copied_bytes(&append.batch, partition.records.as_deref());
                    call.client.count_traffic(&call.broker.shard, append.partition, bytes);
                    call.meter.uses(append.partition.topic, Use::Write);
                    let sequence = append.header.producer().map(|producer| producer.first);
                    let at = draft.response.responses.len();
                    draft.places.push((at, partitions.len(), Batch::of(&append), sequence));
                    appends.push(append);
                }
                Err(refused) => {
                    let topic = topic.as_ref().ok().map(|known| known.topic.id);
                    call.meter.failed(topic, refused.error.code);
                    if let Some(topic) = topic.filter(|_| refused.tells_start) {
                        let log = partition_of(topic, partition.index);
                        draft.starts.push((draft.response.responses.len(), partitions.len(), log));
                    }
                    draft.refuse(refused, &mut answer);
                }
            }
            partitions.push(answer);
        }
        draft.response.responses.push(TopicProduceResponse {
            // A slice would keep the frame's memory while followers are waited for.
            name: match call.broker.is_clustered() {
                true => Str::from(&*data.name),
                false => data.name.clone(),
            },
            topic_id: data.topic_id,
            partition_responses: partitions,
        });
    }
    (draft, appends)
}

fn copied_bytes(batch: &[u8], sent: Option<&[u8]>) -> u64 {
    if sent.map(<[u8]>::as_ptr) == Some(batch.as_ptr()) { 0 } else { batch.len() as u64 }
}

fn find_topic(
    call: &Call,
    data: &TopicProduceData,
    acks: Option<RequiredAcks>,
) -> Result<Rc<KnownTopic>, ApiError> {
    let image = call.broker.image();
    let found = match data.topic_id.is_zero() && call.header.version >= 13 {
        true => Err(ErrorCode::UnknownTopicId),
        false => call.find_topic(Operation::Write, &image, data.topic_id, &data.name),
    };
    if acks.is_none() && !matches!(found, Err(ErrorCode::TopicAuthorizationFailed)) {
        return Err(ApiError::from(ErrorCode::InvalidRequiredAcks));
    }
    let topic = found.map_err(ApiError::from)?;
    if topic.is_internal() && *call.client_id != *ADMIN_CLIENT {
        return Err(ApiError::from(ErrorCode::InvalidTopicException));
    }
    let known = call.broker.known_topic(topic);
    if known.config.holding.is_some() { held::admit(call, known) } else { Ok(known) }
}

/// Validates a batch and prepares it for the engine.
async fn prepare(
    call: &mut Call,
    topic: &KnownTopic,
    data: &PartitionProduceData,
    acks: Acks,
    freshness: &mut Freshness,
) -> Result<Append, RefusedBatch> {
    let (name, index) = (&topic.topic.name, data.index);
    let partition = topic.partition(index).map_err(ApiError::from)?;
    let bytes = data.records.as_ref().filter(|bytes| !bytes.is_empty());
    let Some(bytes) = bytes else { return Err(RefusedBatch::from(&Invalid::NoBatch)) };
    let (mut rules, now) = (topic.rules(call.header.version), call.broker.shard.now().wall);
    let of_topic = letters::max_batch_bytes(call, topic);
    rules.max_batch_bytes = of_topic.min(call.broker.config.batch_limit.bytes as usize);
    let mut precondition = Precondition::None;
    if acks == Acks::All && is_conditional(call, (name, index), bytes) {
        (rules.is_conditional, precondition) = (true, Precondition::EndsAtBaseOffset);
    }
    let checked = match topic.compression().filter(|to| is_other(bytes, *to)) {
        Some(to) if call.may_grow() => {
            compress(call, bytes, (rules, topic.validated_parts()), to).await
        }
        other => {
            if other.is_some() {
                // The log refuses it, so that the producer's next batch cannot overtake it.
                precondition = Precondition::NotRecompressed;
            }
            check(&call.broker, bytes, (rules, topic.validated_parts()), now).await
        }
    };
    if let Err(Invalid::TooLarge { size, max }) = checked
        && max < of_topic
    {
        return Err(oversized::batch(&call.broker, &call.client, &call.client_id, size).into());
    }
    let Checked { facts, header, batch, schema_ids } = checked.map_err(|invalid| {
        if let Some(limit) = Limit::of_batch(&invalid) {
            call.log_limit(limit, format_args!("partition {name}-{index}: {invalid}"));
        }
        RefusedBatch::from(&invalid)
    })?;
    let most = topic.config.segment.bytes;
    if batch.len() > most as usize && precondition != Precondition::NotRecompressed {
        let why = format!("The batch is larger than a segment: segment.bytes is {most}.");
        call.log_limit(Limit::BatchSize, format_args!("partition {name}-{index}: {why}"));
        return Err(ApiError::new(ErrorCode::RecordListTooLarge, why).into());
    }
    if let Some(holding) = &topic.config.holding {
        Box::pin(held::check_times(call, name, holding, &header, &batch)).await?;
    }
    if let Some(ids) = schema_ids
        // Boxed, so that the future of other topics stays small.
        && !Box::pin(schemas::check(call, topic, &ids, freshness)).await?
    {
        precondition = Precondition::Unchecked;
    }
    let log_append = facts.timestamps == TimestampType::LogAppend;
    let append_time = if log_append { facts.max_timestamp } else { Timestamp::NONE };
    Ok(Append { append_time, acks, precondition, ..Append::new(partition, header, batch) })
}

/// Validates a batch and compresses it as its topic says. Memory for the copy is charged before it
/// is made, as much as it may take.
async fn compress(
    call: &mut Call,
    bytes: &Bytes,
    (rules, parts): (Rules, ValidatedParts),
    to: Compression,
) -> Result<Checked, Invalid> {
    let (most, before) = (rules.max_batch_bytes as u64, call.charge.bytes());
    call.grow(most).await;
    let now = call.broker.shard.now().wall;
    let checked = recompress(&call.broker, bytes, (rules, parts), to, now).await;
    let taken = checked.as_ref().map_or(0, |checked| checked.batch.len() as u64);
    call.grown -= most.saturating_sub(taken);
    // An exempt charge has not counted the earlier copies. It stays exempt until all of them fit.
    call.charge.settle(call.grown.max(before + taken));
    checked
}

/// Of an index that the topic is known to have.
fn partition_of(topic: TopicId, index: i32) -> TopicPartition {
    TopicPartition { topic, index: PartitionIndex(index.unsigned_abs()) }
}

fn unanswered(index: i32) -> PartitionProduceResponse {
    PartitionProduceResponse { index, base_offset: -1, ..PartitionProduceResponse::default() }
}

impl ProduceDraft {
    fn refuse(&mut self, mut refused: RefusedBatch, answer: &mut PartitionProduceResponse) {
        refused.records.truncate(MAX_REJECTIONS - self.rejections);
        refused.records.shrink_to_fit();
        self.rejections += refused.records.len();
        refused.write_to(answer);
    }

    /// The engine may hold batches without acks after their connection has closed. A copy keeps no
    /// frame charged, so the batches keep the request's charge.
    async fn charge_copies(&mut self, call: &mut Call, appends: &mut [Append]) {
        // The request has grown by the recompressed ones already.
        call.grow(self.copied.saturating_sub(call.grown)).await;
        let charge = self.shared_charge.insert(call.charge.share());
        for append in appends {
            call.broker.shard.yield_if_needed().await;
            append.batch = charge.attach(std::mem::take(&mut append.batch));
        }
    }

    /// Answers appends that are refused after all; their places are ascending.
    async fn leave_out(&mut self, call: &Call, refused: Vec<(usize, ApiError)>) {
        let mut left_out = Vec::with_capacity(refused.len());
        for (place, error) in refused {
            call.broker.shard.yield_if_needed().await;
            let (topic, partition, batch, _) = self.places[place];
            call.meter.failed(Some(batch.topic), error.code);
            let answer = &mut self.response.responses[topic].partition_responses[partition];
            RefusedBatch::from(error).write_to(answer);
            left_out.push(place);
        }
        let (mut place, mut left_out) = (0.., left_out.into_iter().peekable());
        self.places.retain(|_| left_out.next_if_eq(&place.next().unwrap_or(0)).is_none());
    }

    /// Adds the engine's results.
    async fn fill(&mut self, call: &Call, results: Vec<Result<Appended, AppendError>>) {
        let mut hints = LeaderHints::default();
        for ((at, partition, batch, sequence), mut result) in self.places.iter().zip(results) {
            call.broker.shard.yield_if_needed().await;
            let topic = &mut self.response.responses[*at];
            let by_id = !topic.topic_id.is_zero();
            let answer = &mut topic.partition_responses[*partition];
            let log = partition_of(batch.topic, answer.index);
            if call.broker.is_clustered()
                && let Some(sequence) = *sequence
            {
                call.client.refusals.borrow_mut().apply(log, sequence, &mut result);
            }
            match result {
                Ok(appended) => {
                    answer.base_offset = appended.base.0;
                    answer.log_append_time_ms = appended.append_time.0;
                    answer.log_start_offset = appended.log_start.0;
                    call.client.throttle.mute(appended.throttle_ms);
                }
                Err(AppendError::UnknownPartition) if by_id => {
                    RefusedBatch::from(ApiError::from(ErrorCode::UnknownTopicId)).write_to(answer);
                }
                Err(AppendError::Mirror(refusal)) => {
                    mirrored::refusal(call, batch.topic, refusal).write_to(answer);
                }
                Err(error) => {
                    if is_of_producer(&error) {
                        self.starts.push((*at, *partition, log));
                    }
                    let refusal = transactional_appends::refusal(call, &error);
                    if let Some((limit, why)) =
                        Limit::of_append(&error).zip(refusal.message.as_ref())
                    {
                        call.log_limit(limit, why);
                    }
                    RefusedBatch::from(refusal).write_to(answer);
                }
            }
            match answer.error_code {
                ErrorCode::None => call.meter.produced(*batch),
                error => call.meter.failed(Some(batch.topic), error),
            }
            if answer.error_code == ErrorCode::NotLeaderOrFollower
                && call.header.version >= LEADER_HINTS_FROM
                && let Some(view) = call.cluster_view()
            {
                answer.current_leader = hints.of(&view, log);
            }
        }
        self.response.node_endpoints = hints.endpoints();
    }

    async fn tell_starts(&mut self, call: &Call) {
        let (target, isolation) = (Target::Earliest, Isolation::ReadUncommitted);
        for some in self.starts.chunks(AT_ONCE) {
            let lookup = |&(_, _, partition)| Lookup {
                partition,
                epoch: None,
                target,
                isolation,
                reader: Default::default(),
            };
            let results = call.broker.look_up(some.iter().map(lookup).collect()).await;
            for ((topic, partition, _), result) in some.iter().zip(results) {
                let answer = &mut self.response.responses[*topic].partition_responses[*partition];
                let found = result.ok().and_then(|found| found.record);
                answer.log_start_offset = found.map_or(-1, |(start, _)| start.0);
            }
        }
    }
}

/// Whether a batch does not go with what the log knows of its producer.
fn is_of_producer(error: &AppendError) -> bool {
    use AppendError::{Fenced, NotInTransaction, OutOfOrder};
    matches!(error, OutOfOrder { .. } | Fenced { .. } | NotInTransaction)
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_core::record::validate::{BrokenRule, Rejection};
    use corelog_wire::messages::produce::BatchIndexAndErrorMessage;

    #[test]
    fn partitions_are_charged_for() {
        let place = size_of::<(usize, usize, Batch, Option<Sequence>)>();
        let response = size_of::<PartitionProduceResponse>() + place;
        let partition = response + size_of::<Append>() + size_of::<Appended>();
        assert!(partition as u64 <= COST.per_element, "{partition}");
    }

    #[test]
    fn no_more_rejected_records_are_named_than_are_charged_for() {
        let (timestamp, latest) = (Timestamp(i64::MIN), Timestamp(i64::MAX));
        let rule = BrokenRule::Timestamp { timestamp, earliest: timestamp, latest };
        let rejection = Rejection { index: u32::MAX, rule };
        let mut draft = ProduceDraft::default();
        for (rejected, named) in [(600, 600), (600, 400), (1, 0)] {
            let invalid = Invalid::RejectedTimestamp(vec![rejection; rejected]);
            let mut answer = unanswered(0);
            draft.refuse((&invalid).into(), &mut answer);
            assert_eq!(answer.error_code, ErrorCode::InvalidTimestamp);
            assert_eq!(answer.record_errors.len(), named);
            let texts = answer.record_errors.iter();
            let texts =
                texts.map(|record| record.batch_index_error_message.as_ref().unwrap().len());
            let each = size_of::<BatchIndexAndErrorMessage>() + 2 * texts.max().unwrap_or(0);
            assert!(each <= REJECTION, "{each}");
        }
        assert_eq!(draft.rejections, MAX_REJECTIONS);
    }
}
