//! What a reader asks for, and what a fetch response means.

use bytes::Bytes;
use corelog_base::record::batch::crc_matches;
use corelog_base::record::{BatchHeader, Records};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchTopic, PartitionData};

use crate::failure::{Failure, check};
use crate::topic::Topic;

/// Stands for the first offset, where a timestamp is asked for.
pub const EARLIEST: i64 = -2;
/// Stands for the first offset on a broker's disk, from version 8 of ListOffsets.
pub const EARLIEST_LOCAL: i64 = -4;
/// Stands for the offset of the next record.
pub const LATEST: i64 = -1;

/// From where to read in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// The partition's number.
    pub partition: i32,
    /// The first offset that is wanted.
    pub offset: i64,
    /// The leader epoch of the record before it, for the detection of a truncation.
    pub last_epoch: Option<i32>,
}

/// Why there are no records.
pub enum Refusal {
    /// The log does not have the offset.
    OutOfRange,
    /// The log was truncated: its records of this leader epoch end at this offset.
    #[allow(missing_docs, reason = "the variant says what they are")]
    Diverged { epoch: i32, end: i64 },
    /// Another broker, or this one a little later, has them.
    ForNow(Failure),
    /// Nobody does.
    ForGood(Failure),
}

/// A topic's part of a fetch. A broker can detect stale metadata and a truncation if the request
/// `has_epochs`.
pub(crate) fn wanted(topic: &Topic, starts: &[Start], most: i32, has_epochs: bool) -> FetchTopic {
    let epoch = |epoch: Option<i32>| epoch.filter(|_| has_epochs).unwrap_or(-1);
    let partition = |start: &Start| FetchPartition {
        partition: start.partition,
        current_leader_epoch: epoch(
            topic.partition(start.partition).ok().and_then(|one| one.leader_epoch),
        ),
        fetch_offset: start.offset,
        last_fetched_epoch: epoch(start.last_epoch),
        partition_max_bytes: most,
        ..Default::default()
    };
    FetchTopic {
        topic: topic.wire_name(),
        topic_id: topic.id,
        partitions: starts.iter().map(partition).collect(),
    }
}

/// The batches in an answer.
pub fn records(topic: &Topic, partition: i32, answer: PartitionData) -> Result<Bytes, Refusal> {
    let what = || format!("partition {partition} of `{}`", topic.name);
    let PartitionData { error_code, records, diverging_epoch: diverging, .. } = answer;
    let message = (error_code == ErrorCode::OffsetNotAvailable).then(|| {
        "The leader is new, or cannot read its object store; see `corelog cluster status`.".into()
    });
    match (error_code, check(error_code, message, what)) {
        (ErrorCode::OffsetOutOfRange, _) => Err(Refusal::OutOfRange),
        (code, Err(failure)) if code.retriable() => Err(Refusal::ForNow(failure)),
        (_, Err(failure)) => Err(Refusal::ForGood(failure)),
        _ if diverging.end_offset >= 0 => {
            Err(Refusal::Diverged { epoch: diverging.epoch, end: diverging.end_offset })
        }
        (_, Ok(())) => {
            let bytes = records.as_ref().and_then(|records| records.as_bytes());
            Ok(bytes.cloned().unwrap_or_default())
        }
    }
}

/// The records of a batch, decompressed to at most `limit` bytes. `None` if the batch ends before
/// `offset`, or is a transaction's marker, which consumers skip.
///
/// # Errors
/// Why the batch cannot be read.
pub fn unread<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    offset: i64,
    limit: u64,
) -> Result<Option<Records<'a>>, String> {
    if !crc_matches(header, batch) {
        return Err("its checksum does not match".to_owned());
    }
    if header.next_offset().0 <= offset || header.is_control() {
        return Ok(None);
    }
    Records::open(header, batch, limit).map(Some).map_err(|error| error.to_string())
}
