//! The requests to share groups (KIP-932), and their replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::group::name::{Epoch, GroupId, MemberId};
use crate::group::partitions::Partitions;
use crate::group::request::{ConsumerDescription, ConsumerStanding, GroupError, Refused};
use crate::id::{Offset, TopicId, TopicPartition};
use crate::share::state::StateError;

/// A request to a share group.
#[derive(Clone, Debug)]
pub enum ShareRequest {
    /// A member joins, stays or leaves; [checked](ShareHeartbeat::check) before.
    Heartbeat(Box<ShareHeartbeat>),
    /// Returns the group's members.
    Describe,
    /// Returns the partitions that have state; none if there is no such share group.
    Partitions,
    /// Sets start offsets of an empty group, and creates the group if necessary.
    AlterOffsets(BTreeMap<TopicPartition, Offset>),
    /// Deletes an empty group's state in these topics.
    DeleteOffsets(BTreeSet<TopicId>),
}

/// The reply to the [`ShareRequest`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareReply {
    /// The member's epoch and assignment.
    Heartbeat(ConsumerStanding),
    /// The group, whose members have no instance id, pattern or target.
    Describe(Box<ConsumerDescription>),
    /// The initialized partitions.
    Partitions(Partitions),
    /// The partitions that have failed.
    AlterOffsets(BTreeMap<TopicPartition, StateError>),
    /// The result of each topic that had state.
    DeleteOffsets(BTreeMap<TopicId, Result<(), StateError>>),
}

/// A member's heartbeat; `None` stands for a field that has not changed.
#[derive(Clone, Debug)]
pub struct ShareHeartbeat {
    /// The id that the member has chosen.
    pub member: MemberId,
    /// The member's epoch; 0 joins and -1 leaves.
    pub epoch: Epoch,
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// The subscribed topics.
    pub topics: Option<BTreeSet<Arc<str>>>,
    /// The client's id.
    pub client_id: Arc<str>,
    /// The client's address, in Java's notation.
    pub client_host: Arc<str>,
    /// The client's software and its version (KIP-511); may be empty.
    pub client_software: Arc<str>,
}

impl ShareHeartbeat {
    /// Checks what does not depend on the group's state.
    ///
    /// # Errors
    /// InvalidRequest, with the reason.
    pub fn check(&self, group: &GroupId) -> Result<(), Refused> {
        let is_blank = |text: &str| text.trim().is_empty();
        let has_no_topics = self.topics.as_ref().is_none_or(BTreeSet::is_empty);
        let why = match () {
            () if is_blank(self.member.as_str()) => "MemberId can't be empty.",
            () if is_blank(group.as_str()) => "GroupId can't be empty.",
            () if self.rack.as_deref().is_some_and(is_blank) => "RackId can't be empty.",
            () if self.epoch == Epoch::JOINING && has_no_topics => {
                "A member that joins must subscribe to a topic."
            }
            () if self.epoch < Epoch::LEFT => "MemberEpoch is invalid.",
            () => return Ok(()),
        };
        Err(Refused { error: GroupError::InvalidRequest, why: Some(why.into()) })
    }
}
