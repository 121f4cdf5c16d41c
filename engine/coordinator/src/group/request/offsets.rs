//! The requests that commit, fetch and delete offsets, and their replies.

use std::sync::Arc;

use crate::group::name::{Epoch, Generation, GroupId, InstanceId, MemberId};
use crate::group::record::Committed;
use crate::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicId};
use crate::producer::Guard;

/// See [`Request::Commit`](super::Request::Commit).
#[derive(Clone, Debug)]
pub struct CommitRequest {
    /// The group.
    pub group: GroupId,
    /// Who commits; empty if nobody in particular.
    pub member: MemberId,
    /// The name of a static member.
    pub instance: Option<InstanceId>,
    /// In which rebalance; negative if in none.
    pub generation: Generation,
    /// How long the offsets are kept, up to version 4.
    pub retention_ms: Option<u64>,
    /// Whether a missing group and a stale epoch are told as such, or as an old generation.
    pub knows_not_found: bool,
    /// The transaction with which they count, if not at once.
    pub within: Option<Within>,
    /// The offsets.
    pub offsets: Vec<CommitOffset>,
}

/// The transaction that something is part of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Within {
    /// Its transactional id.
    pub id: Arc<str>,
    /// Its producer.
    pub producer: ProducerId,
    /// The producer's incarnation.
    pub epoch: ProducerEpoch,
    /// Whether the commit adds the group's partition to it (`transaction.version` 2).
    pub raises_epoch: bool,
    /// Set by the partition's leader if it has asked the transaction's coordinator.
    pub guard: Option<Guard>,
}

/// A partition's part of a commit.
#[derive(Clone, Debug)]
pub struct CommitOffset {
    /// The topic's name.
    pub topic: Arc<str>,
    /// Its id.
    pub topic_id: Option<TopicId>,
    /// The partition's number.
    pub partition: i32,
    /// The next record to be read.
    pub offset: Offset,
    /// The epoch of the record before it.
    pub epoch: Option<LeaderEpoch>,
    /// The client's own words.
    pub metadata: Arc<str>,
}

/// See [`Request::Fetch`](super::Request::Fetch).
#[derive(Clone, Debug)]
pub struct FetchRequest {
    /// The group.
    pub group: GroupId,
    /// The member of a consumer group that asks, if one does, and its epoch (from version 9).
    pub member: Option<(MemberId, Epoch)>,
    /// Whether what is being committed is waited for (KIP-447).
    pub stable: bool,
    /// Which partitions of which topics; everything there is if there is no list.
    pub topics: Option<Vec<(Arc<str>, Vec<i32>)>>,
}

/// Committed offsets of a topic's partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicOffsets {
    /// The topic's name.
    pub topic: Arc<str>,
    /// By the partition's number; nothing where nothing was committed.
    pub partitions: Vec<(i32, Option<Committed>)>,
    /// Those that an open transaction may change, if whoever asks wants to know.
    pub unstable: Vec<i32>,
}

/// See [`Request::Checked`](super::Request::Checked).
#[derive(Clone, Debug)]
pub struct CheckedOffset {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's number.
    pub partition: i32,
    /// What was fetched.
    pub before: Committed,
    /// What replaces it.
    pub after: Committed,
}

impl CheckedOffset {
    /// The group resumes at `offset` in the log of the leader epoch `current`.
    #[must_use]
    pub fn new(
        (topic, partition): (Arc<str>, i32),
        before: Committed,
        offset: Offset,
        current: LeaderEpoch,
    ) -> CheckedOffset {
        let epoch = before.epoch.filter(|_| offset == before.offset);
        let after = Committed { offset, epoch, log_epoch: Some(current), ..before.clone() };
        CheckedOffset { topic, partition, before, after }
    }
}

/// See [`Request::DeleteOffsets`](super::Request::DeleteOffsets).
#[derive(Clone, Debug)]
pub struct DeleteOffsetsRequest {
    /// The group.
    pub group: GroupId,
    /// Which partitions of which topics.
    pub topics: Vec<(Arc<str>, Vec<i32>)>,
}
