//! DeleteRecords: the first records of partitions go. Kafka's rules are in `KafkaApis` and
//! `Partition.deleteRecordsOnLeader`.

use corelog_core::acl::{Operation, ResourceType};
use corelog_core::id::Offset;
use corelog_core::io::request::{DeletedRange, Deletion};
use corelog_core::log::ReadError;
use corelog_core::mirror::{RESTORE, mirror_of};
use corelog_core::schedule::target_of;
use corelog_drive::{Answer, Close};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::delete_records::{
    DAMAGED_OFFSETS, DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsRequest,
    DeleteRecordsResponse, DeleteRecordsTopicResult, UNMIRRORED_CHECK, UNMIRRORED_FROM,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::api::Handler;
use crate::call::Call;
use crate::deleted_records::DeletedRecords;
use crate::limits::Limit;
use crate::mirrored::is_copier;
use crate::protection::keeps_records;
use crate::topics;
use crate::translate;
use corelog_config::topic::Cleanup;

/// The offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// What stands for no offset, beside an error.
const NONE: i64 = -1;

/// The least time to wait for the disk. A request's timeout is for followers, so a short one must
/// not fail a local deletion. By then a client with Kafka's defaults has given up.
const DISK_WAIT_MS: i32 = 30_000;

/// The same in a cluster, where a client must learn in time that a follower is late.
const CLUSTER_WAIT_MS: i32 = 1_000;

/// A response that waits for the engine's results.
struct DeleteRecordsDraft {
    response: DeleteRecordsResponse,
    places: Vec<(usize, usize, DeletedRange)>,
}

impl Handler for DeleteRecordsRequest {
    async fn handle(self, call: Call) -> Result<Answer, Close> {
        let broker = &call.broker;
        let (mut draft, deletions) = draft(&call, &self).await;
        broker.shard.free(self.topics).await;
        let (least_ms, suspects) = match broker.is_clustered() {
            true => (CLUSTER_WAIT_MS, "the disk and the followers"),
            false => (DISK_WAIT_MS, "the disk"),
        };
        let deleted = DeletedRecords::before(&call, &deletions).await;
        let timeout = self.timeout_ms.max(least_ms) as u64;
        let deadline = broker.shard.now().instant.plus_ms(timeout);
        call.begin_change();
        let results = broker.delete(deletions, deadline).await;
        if results.iter().any(Option::is_none) {
            let why =
                format_args!("a deletion is not durable after {timeout} ms; check {suspects}");
            call.log_limit(Limit::DeleteRecordsWait, why);
        }
        draft.fill(&call, results, deleted).await;
        call.respond(draft.response).await
    }
}

async fn draft(call: &Call, request: &DeleteRecordsRequest) -> (DeleteRecordsDraft, Vec<Deletion>) {
    let (broker, is_copier) = (&call.broker, is_copier(call));
    // Allocated at once: growing a very long list is a long step.
    let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    let (response, places) = (DeleteRecordsResponse::default(), Vec::with_capacity(count));
    let mut draft = DeleteRecordsDraft { response, places };
    let (mut deletions, mut holds_schemas) = (Vec::with_capacity(count), None);
    for topic in &request.topics {
        broker.shard.yield_if_needed().await;
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let is_allowed = call.allows(Operation::Delete, ResourceType::Topic, &topic.name);
        for partition in &topic.partitions {
            broker.shard.yield_if_needed().await;
            let mut deletion = match is_allowed {
                true if partition.offset == DAMAGED_OFFSETS && count > 1 => {
                    Err(ErrorCode::InvalidRequest)
                }
                true if call.is_shut_out() => Err(ErrorCode::NotLeaderOrFollower),
                true => deletion(call, &topic.name, partition, is_copier),
                false => Err(ErrorCode::TopicAuthorizationFailed),
            };
            if matches!(deletion, Ok(Deletion { range: DeletedRange::Before(_), .. }))
                && !is_copier
                && !call.is_scheduler()
                && keeps_records(broker, &topic.name, &mut holds_schemas).await
            {
                deletion = Err(ErrorCode::PolicyViolation);
            }
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: partition.partition_index,
                low_watermark: NONE,
                error_code: deletion.err().unwrap_or(ErrorCode::None),
            });
            if let Ok(deletion) = deletion {
                let topic = draft.response.topics.len();
                draft.places.push((topic, partitions.len() - 1, deletion.range));
                deletions.push(deletion);
            }
        }
        let name = topic.name.clone();
        draft.response.topics.push(DeleteRecordsTopicResult { name, partitions });
    }
    (draft, deletions)
}

/// What is to be deleted, if clients may: the broker's own topics, and those that are compacted and
/// nothing else, lose records by themselves alone. Only the copier moves a mirrored log's start.
/// The scheduler deletes nothing from a topic that has just lost its target.
fn deletion(
    call: &Call,
    topic: &Str,
    wanted: &DeleteRecordsPartition,
    is_copier: bool,
) -> Result<Deletion, ErrorCode> {
    let broker = &call.broker;
    let topic = topics::find(&broker.image(), Uuid::ZERO, topic)?.clone();
    let partition = topics::partition(&topic, wanted.partition_index)?;
    if wanted.offset == DAMAGED_OFFSETS {
        return Ok(Deletion { partition, range: DeletedRange::Damaged });
    }
    if topic.is_internal() {
        return Err(ErrorCode::InvalidTopicException);
    }
    if (UNMIRRORED_CHECK..UNMIRRORED_CHECK / 2).contains(&wanted.offset) {
        let range = DeletedRange::UnmirroredCheck(Offset(wanted.offset - UNMIRRORED_CHECK));
        return Ok(Deletion { partition, range });
    }
    if wanted.offset < UNMIRRORED_CHECK && mirror_of(&topic).is_some_and(|it| it != RESTORE) {
        call.access().check_mirror_rights().map_err(|error| error.code)?;
        let range = DeletedRange::Unmirrored(Offset(wanted.offset - UNMIRRORED_FROM));
        return Ok(Deletion { partition, range });
    }
    let is_allowed = match mirror_of(&topic) {
        Some(_) => is_copier,
        None if target_of(&topic).is_some() => !is_copier,
        None if call.is_scheduler() => false,
        None => !is_copier && broker.known_topic(&topic).config.cleanup != Cleanup::Compact,
    };
    if !is_allowed {
        return Err(ErrorCode::PolicyViolation);
    }
    let before = (wanted.offset != HIGH_WATERMARK).then_some(Offset(wanted.offset));
    Ok(Deletion { partition, range: DeletedRange::Before(before) })
}

impl DeleteRecordsDraft {
    async fn fill(
        &mut self,
        call: &Call,
        results: Vec<Option<Result<Offset, ReadError>>>,
        mut deleted: DeletedRecords<'_>,
    ) {
        for (nth, ((topic, partition, range), result)) in
            self.places.iter().zip(results).enumerate()
        {
            call.broker.shard.yield_if_needed().await;
            let DeleteRecordsTopicResult { name, partitions } = &mut self.response.topics[*topic];
            let answer = &mut partitions[*partition];
            let place = (&*name, answer.partition_index);
            match result {
                Some(Ok(_)) if matches!(range, DeletedRange::UnmirroredCheck(_)) => {}
                Some(Ok(Offset(offset))) => {
                    answer.low_watermark = offset;
                    deleted.add(nth, place, *range, Some(offset));
                }
                Some(Err(error)) => answer.error_code = translate::read(error),
                None => {
                    answer.error_code = ErrorCode::RequestTimedOut;
                    deleted.add(nth, place, *range, None);
                }
            }
        }
        deleted.record().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_charged_for() {
        let response =
            size_of::<DeleteRecordsPartitionResult>() + size_of::<(usize, usize, DeletedRange)>();
        // Split by owner, and joined again; an allocation takes at least 32 bytes.
        let engine = 2 * (size_of::<Deletion>() + 32);
        for made in [response, engine] {
            assert!(made as u64 <= DeleteRecordsRequest::COST.per_element, "{made}");
        }
    }
}
