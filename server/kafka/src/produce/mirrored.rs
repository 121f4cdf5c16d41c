//! The Produce of a mirror's copier. Each partition has any number of batches, with the source's
//! offsets. The response's base offset is the offset after the last batch.

use std::mem;

use bytes::Bytes;
use corelog_core::acl::Operation;
use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::io::mirrored::{CopiedBatches, InvalidCopy, split_copy};
use corelog_core::io::precondition::Precondition;
use corelog_core::io::request::{AppendError, Appended, MirrorRefusal, Request};
use corelog_drive::Response;
use corelog_metrics::usage::Use;
use corelog_wire::messages::produce::{
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
};
use corelog_wire::text::Str;

use crate::call::Call;
use crate::limits::Limit;
use crate::produce::oversized;
use crate::produce::refusal::RefusedBatch;
use crate::produce::replicated_appends::ReplicatedAppends;
use crate::topics;
use crate::translate::{self, ApiError};

/// Bytes of a request that is checked on the shard's thread: 8,000 of the smallest batches.
const QUICK: usize = 512 << 10;

/// What is submitted at once, so that a full shard delays the rest and does not refuse it. An owner
/// appends a portion in one step.
const PORTION_BYTES: usize = 1 << 20;
const PORTION_BATCHES: usize = 1_000;

/// A partition of the request, with the indexes of its topic and partition in the response.
struct Part {
    place: (usize, usize),
    partition: TopicPartition,
    bytes: usize,
    /// The number of its appends, which leave `copy` when they are submitted.
    appends: usize,
    copy: Result<CopiedBatches, InvalidCopy>,
}

type Unchecked = ((usize, usize), TopicPartition, Bytes);

/// Whether a request has the form of a copy.
pub(crate) fn is_copy(request: &ProduceRequest) -> bool {
    request.acks == -1 && request.transactional_id.is_none()
}

/// The error for another writer, with the name of the topic's mirror.
pub(crate) fn refusal(call: &Call, topic: TopicId, refusal: MirrorRefusal) -> RefusedBatch {
    let image = call.broker.image();
    translate::mirror::refusal(refusal, image.topic_by_id(topic).map(|topic| &**topic)).into()
}

/// Returns once the batches are with the engine. Each append is charged `per_append` bytes.
pub(crate) async fn produce(call: Call, request: ProduceRequest, per_append: u64) -> Response {
    let timeout_ms = request.timeout_ms;
    let (mut response, unchecked) = draft(&call, request).await;
    let bytes: usize = unchecked.iter().map(|(.., bytes)| bytes.len()).sum();
    let is_quick = bytes <= QUICK && call.is_quick();
    let max_bytes = call.broker.config.batch_limit.bytes as usize;
    let work = move || Vec::from_iter(unchecked.into_iter().map(|one| check(one, max_bytes)));
    let (mut call, mut parts) = if is_quick { (call, work()) } else { call.offload(work).await };
    let further: usize = parts.iter().map(|part| part.appends.saturating_sub(1)).sum();
    call.grow(further as u64 * per_append).await;
    let pending = submit(&call, &mut parts, timeout_ms).await;
    Box::pin(async move {
        let mut results = Vec::with_capacity(parts.len() + further);
        for portion in pending {
            results.extend(portion.results(&call.broker.shard).await);
        }
        let mut rest = &results[..];
        for part in parts {
            call.broker.shard.yield_if_needed().await;
            let own = rest.split_off(..part.appends).expect("each append has a result");
            let answer = &mut response.responses[part.place.0].partition_responses[part.place.1];
            if let Err(error) = fill(&call, &part, own, answer) {
                call.meter.failed(Some(part.partition.topic), error.code);
                RefusedBatch::from(error).write_to(answer);
            }
        }
        call.respond(response).await
    })
}

/// The response with the errors of unknown partitions, and the batches of the other partitions.
async fn draft(call: &Call, request: ProduceRequest) -> (ProduceResponse, Vec<Unchecked>) {
    let (image, shard) = (call.broker.image(), &call.broker.shard);
    let (mut response, mut unchecked) = (ProduceResponse::default(), Vec::new());
    for data in request.topic_data {
        shard.yield_if_needed().await;
        let topic = call.find_topic(Operation::Write, &image, data.topic_id, &data.name);
        let mut partition_responses = Vec::with_capacity(data.partition_data.len());
        for sent in data.partition_data {
            shard.yield_if_needed().await;
            let (index, bytes) = (sent.index, sent.records.unwrap_or_default());
            let mut answer =
                PartitionProduceResponse { index, base_offset: -1, ..Default::default() };
            match topic.and_then(|topic| topics::partition(topic, index)) {
                Ok(partition) => {
                    call.client.count_traffic(shard, partition, bytes.len() as u32);
                    let place = (response.responses.len(), partition_responses.len());
                    unchecked.push((place, partition, bytes));
                }
                Err(code) => {
                    call.meter.failed(topic.ok().map(|topic| topic.id), code);
                    RefusedBatch::from(ApiError::from(code)).write_to(&mut answer);
                }
            }
            partition_responses.push(answer);
        }
        // A slice would keep the frame's memory while followers are waited for.
        let (name, topic_id) = (Str::from(&*data.name), data.topic_id);
        response.responses.push(TopicProduceResponse { name, topic_id, partition_responses });
    }
    (response, unchecked)
}

fn check((place, partition, bytes): Unchecked, max_bytes: usize) -> Part {
    let copy = split_copy(partition, &bytes, max_bytes);
    let appends = copy.as_ref().map_or(0, |copy| copy.appends.len());
    Part { place, partition, bytes: bytes.len(), appends, copy }
}

async fn submit(call: &Call, parts: &mut [Part], timeout_ms: i32) -> Vec<ReplicatedAppends> {
    let (mut pending, mut portion, mut bytes, mut count) = (Vec::new(), Vec::new(), 0, 0);
    let valid = parts.iter_mut().filter_map(|part| part.copy.as_mut().ok());
    let mut appends = valid.flat_map(|copy| mem::take(&mut copy.appends)).peekable();
    while let Some(append) = appends.next() {
        call.broker.shard.yield_if_needed().await;
        bytes += append.batch.len();
        if let Precondition::Mirrored { batches } = append.precondition {
            count += usize::from(batches);
        }
        let (last, is_full) =
            (append.partition, bytes >= PORTION_BYTES || count >= PORTION_BATCHES);
        portion.push(append);
        if is_full || appends.peek().is_none() {
            call.broker.shard.ready_for_appends().await;
            let portion = mem::take(&mut portion);
            pending.push(ReplicatedAppends::submit(&call.broker, portion, timeout_ms));
        }
        if is_full {
            // The reply comes after the owner has taken the portion, and so knows its pressure.
            call.broker.shard.submit(Request::Describe(vec![last])).await;
            (bytes, count) = (0, 0);
        }
    }
    pending
}

/// Enters a partition's results, or returns the first error, which has caused the later ones.
fn fill(
    call: &Call,
    part: &Part,
    results: &[Result<Appended, AppendError>],
    answer: &mut PartitionProduceResponse,
) -> Result<(), ApiError> {
    let copy = part.copy.as_ref().map_err(|invalid| match *invalid {
        InvalidCopy::TooLarge(size) => {
            oversized::batch(&call.broker, &call.client, &call.client_id, size)
        }
        invalid => translate::mirror::invalid(invalid),
    })?;
    if copy.records > 0 {
        call.meter.uses(part.partition.topic, Use::Write);
    }
    for result in results {
        let appended = result.as_ref().map_err(|error| failure(call, error))?;
        answer.log_start_offset = appended.log_start.0;
        call.client.throttle.mute(appended.throttle_ms);
    }
    answer.base_offset = copy.end.0;
    call.meter.copied(part.partition.topic, part.bytes as u64, copy.records, copy.batches);
    Ok(())
}

fn failure(call: &Call, error: &AppendError) -> ApiError {
    let failure = translate::append(error);
    if let Some((limit, why)) = Limit::of_append(error).zip(failure.message.as_ref()) {
        call.log_limit(limit, why);
    }
    failure
}
