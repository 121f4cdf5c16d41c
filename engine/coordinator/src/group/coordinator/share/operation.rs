//! One operation of a share group at the share coordinators: its requests and their results.

use std::collections::{BTreeMap, VecDeque};

use crate::group::name::GroupId;
use crate::group::protocol::Turn;
use crate::group::protocol::share::{Changes, ShareGroup};
use crate::group::request::{Asker, GroupError, Reply, ShareReply};
use crate::id::TopicPartition;
use crate::metadata::name::SHARE_GROUP_STATE;
use crate::share::ShareKey;
use crate::share::state::{Request, StateError};

/// Requests of one operation that are in flight at a time.
const WINDOW: usize = 500;

/// The reason for an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Subscribed partitions lack state, or a deletion is unfinished.
    Upkeep,
    AlterOffsets(Asker),
    DeleteOffsets(Asker),
    DeleteGroup(Asker),
}

#[derive(Debug)]
pub(super) struct Operation {
    pub(super) purpose: Purpose,
    changes: Changes,
    state_epoch: i32,
    /// Whether the record of the operation's beginning is durable. Nothing is sent before.
    is_recorded: bool,
    unsent: VecDeque<TopicPartition>,
    in_flight: usize,
    failures: BTreeMap<TopicPartition, StateError>,
}

impl Operation {
    /// Writes the record of the beginning.
    pub(super) fn begin(
        purpose: Purpose,
        changes: Changes,
        group: &mut ShareGroup,
        turn: &mut Turn<'_>,
    ) -> Operation {
        let initializes = !changes.starts.is_empty() || matches!(purpose, Purpose::AlterOffsets(_));
        let state_epoch = if initializes { group.fresh_epoch(turn) } else { 0 };
        group.begin(&changes, turn);
        let mut unsent: VecDeque<_> = changes.starts.keys().copied().collect();
        // Without the topic there is neither state to delete nor a coordinator to confirm that.
        if turn.image.topic(SHARE_GROUP_STATE).is_some() {
            let topics = changes.deletions.iter().filter_map(|id| turn.image.topic_by_id(*id));
            unsent.extend(topics.flat_map(|topic| topic.partitions_from(0)));
        }
        let (is_recorded, in_flight, failures) = (false, 0, BTreeMap::new());
        Operation { purpose, changes, state_epoch, is_recorded, unsent, in_flight, failures }
    }

    pub(super) fn on_recorded(&mut self) {
        self.is_recorded = true;
    }

    /// The requests that may be sent now.
    pub(super) fn requests(&mut self, group: &GroupId) -> Vec<Request> {
        let count =
            if self.is_recorded { self.unsent.len().min(WINDOW - self.in_flight) } else { 0 };
        self.in_flight += count;
        let (starts, state_epoch) = (&self.changes.starts, self.state_epoch);
        let request = |partition| {
            let key = ShareKey { group: group.0.clone(), partition };
            match starts.get(&partition) {
                Some(&start) => Request::Initialize { key, state_epoch, start },
                None => Request::Delete { key },
            }
        };
        self.unsent.drain(..count).map(request).collect()
    }

    pub(super) fn on_result(&mut self, partition: TopicPartition, result: Result<(), StateError>) {
        self.in_flight -= 1;
        let Err(error) = result else { return };
        self.failures.insert(partition, error);
        // Each further window would wait for the persister's deadline too.
        if error.is_retriable() {
            self.failures.extend(self.unsent.drain(..).map(|partition| (partition, error)));
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_recorded && self.unsent.is_empty() && self.in_flight == 0
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    /// Writes the record of the end, and replies. A group that is deleted does not come here.
    pub(super) fn end(self, group: &mut ShareGroup, turn: &mut Turn<'_>) {
        let is_reset = matches!(self.purpose, Purpose::AlterOffsets(_));
        group.end(&self.changes, &self.failures, is_reset, turn);
        let (asker, reply) = match self.purpose {
            Purpose::Upkeep => return,
            Purpose::AlterOffsets(asker) => {
                (asker, Reply::Share(Ok(ShareReply::AlterOffsets(self.failures))))
            }
            Purpose::DeleteOffsets(asker) => {
                let mut results: BTreeMap<_, _> =
                    self.changes.deletions.iter().map(|topic| (*topic, Ok(()))).collect();
                results.extend(self.failures.iter().map(|(at, error)| (at.topic, Err(*error))));
                (asker, Reply::Share(Ok(ShareReply::DeleteOffsets(results))))
            }
            Purpose::DeleteGroup(asker) if self.has_failed() => {
                (asker, Reply::Delete(Err(GroupError::CoordinatorNotAvailable)))
            }
            // A member has joined meanwhile.
            Purpose::DeleteGroup(asker) => (asker, Reply::Delete(Err(GroupError::NonEmpty))),
        };
        turn.reply_when_durable(asker, reply);
    }

    /// The reply if the beginning could not be recorded.
    pub(super) fn refusal(&self, error: GroupError) -> Option<(Asker, Reply)> {
        match self.purpose {
            Purpose::Upkeep => None,
            Purpose::AlterOffsets(asker) | Purpose::DeleteOffsets(asker) => {
                Some((asker, Reply::Share(Err(error.into()))))
            }
            Purpose::DeleteGroup(asker) => Some((asker, Reply::Delete(Err(error)))),
        }
    }
}
