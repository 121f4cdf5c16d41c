//! What is asked of the leaders of share-partitions (KIP-932), and what they answer. A connection
//! names any partitions; its home sends each owner the same call with that owner's partitions.

use std::sync::Arc;

use crate::id::{Instant, Offset, TopicPartition};
use crate::log::{Piece, ReadError};

/// A request about the share-partitions of one group. Parts are answered in the order given.
#[derive(Clone, Debug)]
pub struct ShareCall {
    /// The share group.
    pub group: Arc<str>,
    /// The member that asks; empty in [`ShareRequest::Describe`].
    pub member: Arc<str>,
    /// The member's share session. A later session of this broker has a higher number.
    pub session: u64,
    /// The partitions, each at most once.
    pub partitions: Vec<TopicPartition>,
    /// What is asked.
    pub request: ShareRequest,
}

impl ShareCall {
    /// Another call of the same member.
    pub(crate) fn with(&self, partitions: Vec<TopicPartition>, request: ShareRequest) -> ShareCall {
        let (group, member) = (self.group.clone(), self.member.clone());
        ShareCall { group, member, session: self.session, partitions, request }
    }
}

/// What a [`ShareCall`] asks for.
#[derive(Clone, Debug)]
pub enum ShareRequest {
    /// Acquires records; answered [`ShareReply::Acquired`].
    Acquire(Acquire),
    /// Applies each partition's batches, all or none; answered [`ShareReply::Acknowledged`] when
    /// the new states are durable. The batches are ordered and well formed, but their offsets may
    /// have any value.
    Acknowledge(Vec<Vec<AcknowledgementBatch>>),
    /// Undoes acquisitions that no client has seen: each partition's records become available with
    /// their earlier delivery count. Answered [`ShareReply::Done`].
    Undo(Vec<Vec<AcquiredRange>>),
    /// The session has ended: releases the member's records, unless the member has a later session.
    /// Answered [`ShareReply::Done`].
    Close,
    /// Answered [`ShareReply::Described`].
    Describe,
}

/// The limits of an acquisition, for all its partitions together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acquire {
    /// The most records; at least 1.
    pub max_records: u32,
    /// The most bytes. The first batch is returned whole in any case.
    pub max_bytes: u32,
    /// The preferred number of records in an acquired range; at least 1.
    pub batch_size: u32,
    /// Whether `max_records` is exact (acquire mode 1), or is rounded up to a batch's end.
    pub is_exact: bool,
    /// Until when the call waits for records or an error. An owner keeps no timer: it parks a call
    /// with a deadline until the home cancels the call. Without a deadline it makes one attempt,
    /// which includes loading and reading.
    pub deadline: Option<Instant>,
}

/// What a member did with a record. The numbers are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap = 0,
    /// The record was processed.
    Accept = 1,
    /// The record is to be delivered again.
    Release = 2,
    /// The record cannot be processed.
    Reject = 3,
    /// The record's lock is to restart.
    Renew = 4,
}

/// The acknowledgements of consecutive offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcknowledgementBatch {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// One type for all offsets, or one for each.
    pub types: Vec<AcknowledgeType>,
}

/// Consecutive offsets that a member has acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// The number of this delivery, from 1.
    pub delivery_count: i16,
}

/// What a member has acquired of one partition; empty if there was nothing to acquire.
#[derive(Clone, Debug, Default)]
pub struct Acquired {
    /// Whole batches that contain the ranges, as in a fetch: only the first piece may be a file's.
    pub pieces: Vec<Piece>,
    /// The acquired offsets, in order.
    pub ranges: Vec<AcquiredRange>,
}

impl Acquired {
    /// The number of acquired offsets.
    #[must_use]
    pub fn records(&self) -> u64 {
        self.ranges.iter().map(|range| range.last.0.abs_diff(range.first.0) + 1).sum()
    }

    /// Bytes in all pieces.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.pieces.iter().map(Piece::len).sum()
    }
}

/// A share-partition as its leader sees it now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueView {
    /// The start offset: all earlier records are finished.
    pub start: Offset,
    /// The offset behind the last record that the group may read.
    pub end: Offset,
    /// Finished records at or above the start offset.
    pub finished: u64,
    /// Records that members hold.
    pub acquired: u64,
    /// Deliveries other than a record's first, since the leader loaded the share-partition.
    pub redeliveries: u64,
    /// The oldest unfinished record, unless the queue is empty.
    pub oldest: Option<OldestRecord>,
}

/// The oldest unfinished record of a share-partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldestRecord {
    /// Its offset.
    pub offset: Offset,
    /// Its deliveries so far.
    pub delivery_count: i16,
    /// The member that holds the record, and for how many milliseconds it has.
    pub holder: Option<(Arc<str>, u64)>,
}

/// The answer to a [`ShareCall`], partition by partition.
#[derive(Clone, Debug)]
pub enum ShareReply {
    /// To `Acquire`, also to a cancelled one.
    Acquired(Vec<Result<Acquired, ShareError>>),
    /// To `Acknowledge`.
    Acknowledged(Vec<Result<(), ShareError>>),
    /// To `Describe`; `None` if the leader has not loaded the share-partition.
    Described(Vec<Result<Option<QueueView>, ShareError>>),
    /// To `Undo` and `Close`.
    Done,
}

/// Why a share-partition has refused a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareError {
    /// The partition cannot be read here. `NotLeader` also stands for a fenced state.
    Log(ReadError),
    /// An acknowledgement names a share-partition that the leader has not loaded.
    NotLoaded,
    /// The member does not hold an acknowledged record, or may not renew its lock.
    InvalidRecordState(&'static str),
    /// The acknowledged offsets were never delivered, or the share-partition is not initialized.
    InvalidRequest(&'static str),
    /// The share coordinator could not be reached, or could not store the state.
    CoordinatorUnavailable,
}
