//! What is asked of the leaders of share-partitions (KIP-932), and what they answer. A connection
//! names any partitions; its home sends each owner the same call with that owner's partitions.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::id::{Instant, LeaderEpoch, Offset, TopicPartition};
use crate::log::{Piece, ReadError};
use crate::producer::AbortedTransaction;
use crate::share::ShareKey;
use crate::share::partition::SharePartition;
use crate::share::settings::DeadLetterConfig;

pub use crate::share::partition::{
    AcknowledgeType, AcknowledgementBatch, AcquiredRange, DeadRange, DiscardCause, OldestRecord,
    QueueView,
};

/// A request about the share-partitions of one group. Parts are answered in the order given.
#[derive(Clone, Debug)]
pub struct ShareCall {
    /// The share group.
    pub group: Arc<str>,
    /// The member that asks; empty in [`ShareRequest::Describe`] and [`ShareRequest::Load`].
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

    /// The call for the partitions with these indexes.
    pub(crate) fn part(&self, indexes: &[u32]) -> ShareCall {
        let request = match &self.request {
            ShareRequest::Acknowledge(batches) => {
                ShareRequest::Acknowledge(select(batches, indexes))
            }
            ShareRequest::Undo(ranges) => ShareRequest::Undo(select(ranges, indexes)),
            other => other.clone(),
        };
        self.with(select(&self.partitions, indexes), request)
    }
}

/// The elements with these indexes.
pub(crate) fn select<T: Clone>(all: &[T], indexes: &[u32]) -> Vec<T> {
    indexes.iter().map(|index| all[*index as usize].clone()).collect()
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
    /// Loads share-partitions without a member. Each writes its due letters, passes its deleted
    /// records, and is dropped again. Answered like `Describe`, without waiting for any of that.
    Load,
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

/// What a member has acquired of one partition; empty if there was nothing to acquire.
#[derive(Clone, Debug, Default)]
pub struct Acquired {
    /// Whole batches that contain the ranges, verified and in memory.
    pub pieces: Vec<Piece>,
    /// The acquired offsets, in order.
    pub ranges: Vec<AcquiredRange>,
    /// Whether the partition may have records that await the share coordinator or a read.
    pub is_pending: bool,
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

/// The answer to a [`ShareCall`], partition by partition.
#[derive(Clone, Debug)]
pub enum ShareReply {
    /// To `Acquire`, also to a cancelled one.
    Acquired(Vec<Result<Acquired, ShareError>>),
    /// To `Acknowledge`.
    Acknowledged(Vec<Result<(), ShareError>>),
    /// To `Describe`; `None` if the leader has not loaded the share-partition.
    Described(Vec<Result<Option<QueueView>, ShareError>>),
    /// The home's to `Undo` and `Close`, at once.
    Done,
    /// An owner's to `Undo` and `Close`: the indexes of the partitions that are in a handover.
    Missed(Vec<u32>),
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
    /// The acknowledged offsets were never delivered.
    InvalidRequest(&'static str),
    /// The share coordinator could not be reached, or could not store the state.
    CoordinatorUnavailable,
    /// The share coordinator has refused, as it does for a share-partition that is not initialized.
    /// Kafka reports that as an unknown error.
    StateRefused,
}

/// Records of one share-partition for its group's dead-letter topic.
#[derive(Clone, Debug)]
pub struct DeadLetters {
    /// The share-partition.
    pub key: ShareKey,
    /// The epoch of its leader. No record of a letter has a later one.
    pub leader_epoch: LeaderEpoch,
    /// Where the records go.
    pub config: DeadLetterConfig,
    /// The records, in order.
    pub ranges: Vec<DeadRange>,
    /// Consecutive pieces of the verified batches that contain the records, if those are copied.
    /// Compaction may have removed a record.
    pub batches: Vec<Bytes>,
    /// The offsets whose transactions are committed, unless they are in `aborted`.
    pub stable: Range<Offset>,
    /// The aborted transactions that overlap the ranges.
    pub aborted: Vec<AbortedTransaction>,
}

/// A share-partition that passes to another shard, ahead of its log.
#[derive(Clone, Debug)]
pub struct HandedQueue {
    /// Its name.
    pub key: ShareKey,
    /// The leader epoch in which it was loaded.
    pub leader_epoch: LeaderEpoch,
    /// The state epoch that was loaded.
    pub state_epoch: i32,
    /// Its ranges and locks. No write is in flight.
    pub state: SharePartition,
    /// The members that use it, each with its newest session.
    pub sessions: Vec<(Arc<str>, u64)>,
}

/// What the share-partitions of a shard have done since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShareCounts {
    /// Share-partitions in memory now.
    pub partitions: u64,
    /// Bytes of batches that they cache now.
    pub cached_bytes: u64,
    /// Loads of a share-partition's state.
    pub loads: u64,
    /// Offsets that members have acquired.
    pub acquired: u64,
    /// Acknowledged offsets, by the number of their [`AcknowledgeType`].
    pub acknowledged: [u64; 5],
    /// Offsets whose locks have expired.
    pub expired: u64,
    /// Discarded offsets, by the number of their [`DiscardCause`].
    pub discarded: [u64; DiscardCause::ALL.len()],
    /// Writes to share coordinators.
    pub writes: u64,
    /// The writes that have failed.
    pub failed_writes: u64,
}
