//! The Produce request, and what its response means for a batch.

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

use super::batches::Batch;
use crate::topic::Topic;

/// When a broker says that it has a batch. The number is the one on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Acks {
    /// When all replicas in sync have it, and for Corelog when it is on disk.
    All = -1,
    /// Never.
    #[value(name = "0")]
    Nobody = 0,
    /// When the leader has it.
    #[value(name = "1")]
    Leader = 1,
}

/// What a partition's error code means for its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Written,
    /// It is to be sent again.
    Again,
    Refused,
}

pub(crate) fn request(
    topic: &Topic,
    batches: &[&Batch],
    acks: Acks,
    timeout_ms: i32,
) -> ProduceRequest {
    let data = |batch: &&Batch| PartitionProduceData {
        index: batch.partition,
        records: Some(batch.bytes.clone()),
    };
    ProduceRequest {
        transactional_id: None,
        acks: acks as i16,
        timeout_ms,
        topic_data: vec![TopicProduceData {
            name: topic.wire_name(),
            topic_id: topic.id,
            partition_data: batches.iter().map(data).collect(),
        }],
    }
}

pub(crate) fn verdict(code: ErrorCode, is_idempotent: bool) -> Verdict {
    match code {
        ErrorCode::None => Verdict::Written,
        ErrorCode::DuplicateSequenceNumber if is_idempotent => Verdict::Written,
        _ if certainly_not_written(code) || is_idempotent && code.retriable() => Verdict::Again,
        _ => Verdict::Refused,
    }
}

fn certainly_not_written(code: ErrorCode) -> bool {
    use ErrorCode::{NetworkException, NotEnoughReplicasAfterAppend, RequestTimedOut};
    let uncertain = [NetworkException, NotEnoughReplicasAfterAppend, RequestTimedOut];
    code.retriable() && !uncertain.contains(&code)
}
