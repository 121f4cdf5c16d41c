//! The group of a queue's workers: their heartbeats, and the operator who resets the group to
//! offset 0 or deletes it. Without members, the operator calls the share coordinator as a group
//! coordinator would.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::group::name::{Epoch, GroupId, partition_of};
use corelog_core::group::request::{
    GroupError, Reply as Answer, Request as Question, ShareHeartbeat, ShareReply, ShareRequest,
};
use corelog_core::id::{Offset, PartitionIndex, TopicPartition};
use corelog_core::io::request::{GroupCall, Reply, Request};
use corelog_core::io::share_state::{StateCall, coordinator_of};
use corelog_core::metadata::Image;
use corelog_core::share::{ShareKey, state};

/// A request, and the partition whose leader is to get the request.
pub(crate) type Routed = (TopicPartition, Request);

/// A step of the operator, during which no worker sends a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Reset,
    Delete,
}

/// A worker's place in the group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Membership {
    epoch: Epoch,
    pub(super) is_assigned: bool,
}

#[derive(Debug)]
pub(super) struct Group {
    pub(super) key: ShareKey,
    /// Whether the workers and the operator go through the group coordinator.
    pub(super) has_members: bool,
    /// The operator's step that has not succeeded yet.
    pub(super) change: Option<Change>,
    state_epoch: i32,
    /// Whether the operator has begun to reset or delete the group after its creation.
    pub(super) was_changed: bool,
    pub(super) was_deleted: bool,
    /// Whether a request of the operator may still take effect.
    pub(super) has_stray_request: bool,
}

impl Default for Membership {
    fn default() -> Membership {
        Membership { epoch: Epoch::JOINING, is_assigned: false }
    }
}

impl Membership {
    pub(super) fn on_reply(&mut self, reply: Reply) {
        use GroupError::{FencedMemberEpoch, NotFound, UnknownMember};
        match reply {
            Reply::Group(Ok(Answer::Share(Ok(ShareReply::Heartbeat(standing))))) => {
                self.epoch = standing.epoch;
                self.is_assigned = standing.assignment.map_or(self.is_assigned, |a| !a.is_empty());
            }
            Reply::Group(Ok(Answer::Share(Err(refused))))
                if matches!(refused.error, FencedMemberEpoch | NotFound | UnknownMember) =>
            {
                *self = Membership::default();
            }
            _ => {}
        }
    }
}

impl Group {
    pub(super) fn new(key: ShareKey, has_members: bool) -> Group {
        let change = (!has_members).then_some(Change::Reset);
        let (state_epoch, was_changed, was_deleted, has_stray_request) = Default::default();
        Group { key, has_members, change, state_epoch, was_changed, was_deleted, has_stray_request }
    }

    /// Whether a stray request may reset the group at any time. State epochs fence a late
    /// Initialize, but not across a deletion.
    pub(super) fn may_rewind(&self) -> bool {
        self.has_stray_request && (self.has_members || self.was_deleted)
    }

    pub(super) fn heartbeat(
        &self,
        member: &str,
        own: Membership,
        image: &Arc<Image>,
    ) -> Option<Routed> {
        let topic = image.topic_by_id(self.key.partition.topic)?;
        let heartbeat = ShareHeartbeat {
            member: member.into(),
            epoch: own.epoch,
            rack: None,
            topics: (own.epoch == Epoch::JOINING).then(|| [topic.name.clone()].into()),
            client_id: "worker".into(),
            client_host: "/127.0.0.1".into(),
            client_software: "".into(),
        };
        self.ask_share(ShareRequest::Heartbeat(Box::new(heartbeat)), image)
    }

    /// The next attempt at the operator's step.
    pub(super) fn attempt(&mut self, image: &Arc<Image>) -> Option<Routed> {
        let (key, change) = (self.key.clone(), self.change?);
        self.was_deleted |= change == Change::Delete;
        let request = match (change, self.has_members) {
            (Change::Reset, true) => {
                let starts = BTreeMap::from([(key.partition, Offset::ZERO)]);
                return self.ask_share(ShareRequest::AlterOffsets(starts), image);
            }
            (Change::Delete, true) => {
                return self.ask(Question::Delete(GroupId(key.group)), image);
            }
            (Change::Reset, false) => {
                self.state_epoch += 1;
                let (state_epoch, start) = (self.state_epoch, Offset::ZERO);
                state::Request::Initialize { key, state_epoch, start }
            }
            (Change::Delete, false) => state::Request::Delete { key },
        };
        self.ask_state(request, image)
    }

    /// Takes the reply to an attempt, and returns whether the step has succeeded.
    pub(super) fn on_reply(&mut self, reply: Reply, is_current: bool) -> bool {
        use GroupError::{LoadInProgress, NonEmpty, NotFound};
        let result = match reply {
            Reply::ShareState(Err(_)) => return false,
            Reply::ShareState(Ok(_)) => Ok(()),
            Reply::Group(Ok(Answer::Delete(Err(NotFound)))) if is_current => Ok(()),
            Reply::Group(Ok(Answer::Delete(result))) => result,
            Reply::Group(Ok(Answer::Share(Ok(ShareReply::AlterOffsets(failures))))) => {
                if failures.is_empty() { Ok(()) } else { Err(GroupError::CoordinatorNotAvailable) }
            }
            Reply::Group(Ok(Answer::Share(Err(refused)))) => Err(refused.error),
            Reply::Group(Err(error)) => Err(error),
            reply => panic!("{:?} of {} gets {reply:?}", self.change, self.key),
        };
        if let Err(error) = result {
            self.has_stray_request |= !matches!(error, LoadInProgress | NonEmpty | NotFound);
        } else if self.change.take() == Some(Change::Delete) && !self.has_members {
            self.change = Some(Change::Reset);
        }
        result.is_ok()
    }

    /// Asks for the stored start offset.
    pub(super) fn summary(&self, image: &Arc<Image>) -> Option<Routed> {
        self.ask_state(state::Request::Summary { key: self.key.clone() }, image)
    }

    fn ask_state(&self, request: state::Request, image: &Arc<Image>) -> Option<Routed> {
        let partition = coordinator_of(&self.key, image)?;
        let call = StateCall { partition, image: image.clone(), request };
        Some((partition, Request::ShareCoordinator(Box::new(call))))
    }

    fn ask_share(&self, request: ShareRequest, image: &Arc<Image>) -> Option<Routed> {
        self.ask(Question::Share(GroupId(self.key.group.clone()), request), image)
    }

    fn ask(&self, request: Question, image: &Arc<Image>) -> Option<Routed> {
        let topic = image.topic("__consumer_offsets")?;
        let index = PartitionIndex(partition_of(&self.key.group, topic.partitions));
        let partition = TopicPartition { topic: topic.id, index };
        let call = GroupCall { partition, image: image.clone(), request };
        Some((partition, Request::Group(Box::new(call))))
    }
}
