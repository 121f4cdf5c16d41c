//! Checks the acknowledgements of a request, and passes them to the engine.

use std::collections::BTreeMap;

use corelog_core::id::{Offset, TopicId};
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::share::{AcknowledgeType, AcknowledgementBatch, ShareReply, ShareRequest};
use corelog_core::metadata::Image;
use corelog_drive::PendingReply;
use corelog_metrics::shares::Acknowledged;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::share_acknowledge::{
    AcknowledgeTopic, AcknowledgementBatch as WireBatch,
};

use crate::call::Call;
use crate::share::request;
use crate::share_sessions::{Member, PartitionKey};
use crate::translate::ApiError;

/// Each partition's error, if it has one.
pub(crate) type Results = BTreeMap<PartitionKey, Option<ApiError>>;

/// Acknowledgements that the engine is storing.
pub(crate) struct Acknowledging {
    results: Results,
    /// The partitions of the engine request, with their records.
    submitted: Vec<(PartitionKey, Acknowledged)>,
    reply: Option<PendingReply>,
}

impl Acknowledging {
    /// Submits the valid acknowledgements. Later requests to the engine find them applied.
    pub(crate) async fn begin(
        call: &Call,
        image: &Image,
        member: &Member,
        topics: Vec<AcknowledgeTopic>,
        may_renew: bool,
    ) -> Acknowledging {
        let shard = &call.broker.shard;
        // As in Kafka, the last mention of a partition counts.
        let mut wanted = BTreeMap::new();
        for topic in topics {
            for partition in topic.partitions {
                shard.yield_if_needed().await;
                let key = (TopicId(topic.topic_id.0), partition.partition_index);
                wanted.insert(key, partition.acknowledgement_batches);
            }
        }
        let (mut results, mut submitted) = (Results::new(), Vec::new());
        let (mut partitions, mut all_batches) = (Vec::new(), Vec::new());
        for (key, batches) in wanted {
            shard.yield_if_needed().await;
            let error = match (request::find(call, image, key), parse(&batches, may_renew)) {
                (Err(ErrorCode::UnknownTopicId), _) => Some(ErrorCode::UnknownTopicId),
                (_, None) => Some(ErrorCode::InvalidRequest),
                (Err(code), _) => Some(code),
                (Ok(_), Some(batches)) if batches.is_empty() => None,
                (Ok(partition), Some(batches)) => {
                    submitted.push((key, count(&batches)));
                    partitions.push(partition);
                    all_batches.push(batches);
                    None
                }
            };
            results.insert(key, error.map(|code| ApiError { code, message: None }));
        }
        if partitions.is_empty() {
            // Kafka then lists only the errors.
            results.retain(|_, error| error.is_some());
            return Acknowledging { results, submitted, reply: None };
        }
        let request = member.call(partitions, ShareRequest::Acknowledge(all_batches));
        Acknowledging { results, submitted, reply: Some(shard.submit(Request::Share(request))) }
    }

    /// Waits until the acknowledgements are durable, or have failed.
    pub(crate) async fn finish(mut self, call: &Call, member: &Member) -> Results {
        if let Some(reply) = self.reply {
            let Reply::Share(ShareReply::Acknowledged(stored)) = reply.await else {
                unreachable!("acknowledgements have their own reply");
            };
            for ((key, records), result) in self.submitted.into_iter().zip(stored) {
                call.broker.shard.yield_if_needed().await;
                match result {
                    Ok(()) => call.meter.acknowledged(&member.group, records),
                    Err(error) => drop(self.results.insert(key, Some(request::error(error)))),
                }
            }
        }
        self.results.values().flatten().for_each(|error| call.meter.unacknowledged(error.code));
        self.results
    }
}

/// The batches of one partition; `None` if they are malformed or out of order. As in Kafka, a batch
/// may begin at the last offset of the one before it.
fn parse(batches: &[WireBatch], may_renew: bool) -> Option<Vec<AcknowledgementBatch>> {
    let kind = |code: &i8| match code {
        0 => Some(AcknowledgeType::Gap),
        1 => Some(AcknowledgeType::Accept),
        2 => Some(AcknowledgeType::Release),
        3 => Some(AcknowledgeType::Reject),
        4 if may_renew => Some(AcknowledgeType::Renew),
        _ => None,
    };
    let mut previous = -1;
    let batch = |batch: &WireBatch| {
        let (first, last, count) =
            (batch.first_offset, batch.last_offset, batch.acknowledge_types.len() as u64);
        let is_covered = count == 1 || count.checked_sub(1) == Some(last.abs_diff(first));
        if first > last || first < previous || !is_covered {
            return None;
        }
        previous = last;
        let types = batch.acknowledge_types.iter().map(kind).collect::<Option<_>>()?;
        Some(AcknowledgementBatch { first: Offset(first), last: Offset(last), types })
    };
    batches.iter().map(batch).collect()
}

/// The acknowledged offsets of each type.
fn count(batches: &[AcknowledgementBatch]) -> Acknowledged {
    let mut counts = Acknowledged::default();
    for batch in batches {
        // Offsets below the start offset are ignored, so a batch may name very many.
        let offsets = batch.last.0.abs_diff(batch.first.0).min(u64::from(u16::MAX)) + 1;
        let each = if batch.types.len() == 1 { offsets } else { 1 };
        batch.types.iter().for_each(|kind| counts[*kind as usize] += each);
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_are_checked_as_in_kafka() {
        type Batch = (i64, i64, &'static [i8]);
        let rows: [(&[Batch], bool, Option<Acknowledged>); 11] = [
            (&[], false, Some([0; 5])),
            (&[(0, 9, &[1]), (10, 12, &[0, 2, 3])], false, Some([1, 10, 1, 1, 0])),
            (&[(0, 1, &[1]), (1, 2, &[1])], false, Some([0, 4, 0, 0, 0])),
            (&[(0, 0, &[4])], true, Some([0, 0, 0, 0, 1])),
            (&[(0, 0, &[4])], false, None),
            (&[(0, 0, &[5])], true, None),
            (&[(1, 0, &[1])], false, None),
            (&[(0, 0, &[])], false, None),
            (&[(0, 2, &[1, 1])], false, None),
            (&[(5, 6, &[1]), (0, 1, &[1])], false, None),
            (&[(i64::MIN, i64::MAX, &[1, 1])], false, None),
        ];
        for (batches, may_renew, expected) in rows {
            let wire = |&(first_offset, last_offset, types): &Batch| WireBatch {
                first_offset,
                last_offset,
                acknowledge_types: types.to_vec(),
            };
            let parsed = parse(&Vec::from_iter(batches.iter().map(wire)), may_renew);
            assert_eq!(parsed.as_deref().map(count), expected, "{batches:?}");
        }
    }
}
