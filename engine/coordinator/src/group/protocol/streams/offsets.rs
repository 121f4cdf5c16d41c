//! Who may commit, fetch and delete the offsets of a streams group.

use crate::group::name::{Epoch, MemberId};
use crate::group::protocol::streams::StreamsGroup;
use crate::group::request::{CommitOffset, CommitRequest, GroupError};
use crate::group::tasks::{HeldTasks, Role, Task};

impl StreamsGroup {
    /// Whether a topic's offsets are in use.
    pub(crate) fn reads(&self, topic: &str) -> bool {
        !self.is_empty() && self.readers.contains_key(topic)
    }

    /// Anybody may fetch offsets, but a member only in its epoch.
    pub(crate) fn may_fetch(&self, member: Option<&(MemberId, Epoch)>) -> Result<(), GroupError> {
        let Some((id, epoch)) = member else { return Ok(()) };
        let member = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        if *epoch == member.current.epoch { Ok(()) } else { Err(GroupError::StaleMemberEpoch) }
    }

    /// A member may commit with an earlier epoch for the active tasks that it has had since then.
    pub(crate) fn may_commit(&self, request: &CommitRequest) -> Result<(), GroupError> {
        let (epoch, is_transactional) = (Epoch(request.generation.0), request.within.is_some());
        // A transaction may name no member: its producer is fenced instead.
        let is_nobody = request.member.is_empty() && request.instance.is_none();
        if epoch.0 < 0 && (self.is_empty() || (is_transactional && is_nobody)) {
            return Ok(());
        }
        let current = &self.members.get(&request.member).ok_or(GroupError::UnknownMember)?.current;
        if !is_transactional && !request.knows_not_found {
            return Err(GroupError::UnsupportedVersion);
        }
        let has_had = |offset: &CommitOffset| {
            let Some(subtopology) = self.readers.get(&offset.topic).cloned() else { return false };
            let task = Task { subtopology, partition: offset.partition };
            let has = |held: &HeldTasks| {
                held.get(&task)
                    .is_some_and(|(role, since)| *role == Role::Active && *since <= epoch)
            };
            has(&current.assigned) || has(&current.revoking)
        };
        match epoch.cmp(&current.epoch) {
            std::cmp::Ordering::Equal => Ok(()),
            std::cmp::Ordering::Less if request.offsets.iter().all(has_had) => Ok(()),
            _ if request.knows_not_found => Err(GroupError::StaleMemberEpoch),
            _ => Err(GroupError::IllegalGeneration),
        }
    }
}
