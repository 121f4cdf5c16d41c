//! One operation of a share group at the share coordinators: its requests and their results.
//!
//! A Summary precedes each Initialize. It reveals state that an earlier group of the same name has
//! left, which would fence the Initialize or, in the same epoch, pass for its result.

use std::collections::{BTreeMap, VecDeque};

use crate::group::history::Cause;
use crate::group::name::GroupId;
use crate::group::protocol::Turn;
use crate::group::protocol::share::{Changes, ShareGroup};
use crate::group::request::{Asker, GroupError, Reply, ShareReply};
use crate::id::TopicPartition;
use crate::metadata::name::SHARE_GROUP_STATE;
use crate::share::ShareKey;
use crate::share::state::{self, NO_START, Request, StateError};

/// Requests of one operation that are in flight at a time.
const WINDOW: usize = 500;

/// The state epoch that replaces lost state. It is below every group epoch, so the Initialize is
/// fenced if the state exists after all: a deposed share coordinator may have given the Summary.
const REPAIR_EPOCH: i32 = 0;

/// A group does not follow a leftover state epoch this high, lest its own epochs run out.
const UNREACHABLE_EPOCH: i32 = 1 << 30;

/// The reason for an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Subscribed partitions lack state, or a deletion is unfinished.
    Upkeep,
    /// Initializes those of the partitions whose state is lost.
    Audit,
    AlterOffsets(Asker),
    DeleteOffsets(Asker),
    DeleteGroup(Asker),
}

/// A partition's next request.
#[derive(Clone, Copy, Debug)]
enum Step {
    Summary,
    Initialize,
    Delete,
}

#[derive(Debug)]
pub(super) struct Operation {
    pub(super) purpose: Purpose,
    changes: Changes,
    state_epoch: i32,
    /// Whether the record of the operation's beginning is durable. Nothing is sent before.
    is_recorded: bool,
    unsent: VecDeque<(TopicPartition, Step)>,
    in_flight: usize,
    failures: BTreeMap<TopicPartition, StateError>,
    /// The highest state epoch found that is not below the operation's own.
    leftover_epoch: Option<i32>,
    /// Partitions in which an audit has found no state.
    lost: usize,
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
        let is_audit = purpose == Purpose::Audit;
        let state_epoch =
            if initializes && !is_audit { group.fresh_epoch(turn) } else { REPAIR_EPOCH };
        // An audit's record changes nothing, but a deposed coordinator cannot write it.
        let none = Changes::default();
        group.begin(if is_audit { &none } else { &changes }, turn);
        let mut unsent: VecDeque<_> =
            changes.starts.keys().map(|partition| (*partition, Step::Summary)).collect();
        // Without the topic there is neither state to delete nor a coordinator to confirm that.
        if turn.image.topic(SHARE_GROUP_STATE).is_some() {
            let topics = changes.deletions.iter().filter_map(|id| turn.image.topic_by_id(*id));
            let partitions = topics.flat_map(|topic| topic.partitions_from(0));
            unsent.extend(partitions.map(|partition| (partition, Step::Delete)));
        }
        Operation {
            purpose,
            changes,
            state_epoch,
            is_recorded: false,
            unsent,
            in_flight: 0,
            failures: BTreeMap::new(),
            leftover_epoch: None,
            lost: 0,
        }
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
        let request = |(partition, step): (TopicPartition, Step)| {
            let key = ShareKey { group: group.0.clone(), partition };
            match step {
                Step::Summary => Request::Summary { key },
                Step::Initialize => {
                    Request::Initialize { key, state_epoch, start: starts[&partition] }
                }
                Step::Delete => Request::Delete { key },
            }
        };
        self.unsent.drain(..count).map(request).collect()
    }

    /// If the group's log `has_gaps`, the group may have forgotten state of its own. Upkeep then
    /// keeps the state that it finds, since a new start offset could skip records.
    pub(super) fn on_result(
        &mut self,
        partition: TopicPartition,
        result: Result<state::Reply, StateError>,
        has_gaps: bool,
    ) {
        self.in_flight -= 1;
        let is_audit = self.purpose == Purpose::Audit;
        let keeps_state = has_gaps && self.purpose == Purpose::Upkeep;
        match result {
            Ok(state::Reply::Summary { start, .. }) if keeps_state && start != NO_START => {}
            Ok(state::Reply::Summary { state_epoch, start, .. }) => {
                self.on_summary(partition, (state_epoch, start) == (0, NO_START), state_epoch);
            }
            Ok(_) => self.lost += usize::from(is_audit),
            Err(StateError::FencedStateEpoch) if is_audit => {}
            Err(error) => {
                self.failures.insert(partition, error);
                // Each further window would wait for the persister's deadline too.
                if error.is_retriable() {
                    self.failures.extend(self.unsent.drain(..).map(|(one, _)| (one, error)));
                }
            }
        }
    }

    fn on_summary(&mut self, partition: TopicPartition, is_missing: bool, state_epoch: i32) {
        match self.purpose {
            Purpose::Audit if !is_missing => {}
            _ if !is_missing && (self.state_epoch..UNREACHABLE_EPOCH).contains(&state_epoch) => {
                self.leftover_epoch = self.leftover_epoch.max(Some(state_epoch));
            }
            _ => self.unsent.push_back((partition, Step::Initialize)),
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_recorded && self.unsent.is_empty() && self.in_flight == 0
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failures.is_empty()
    }

    /// Writes the record of the end, and replies. An operation that has met leftover state instead
    /// begins again in a higher epoch, and is returned. A group that is deleted does not come here.
    pub(super) fn end(self, group: &mut ShareGroup, turn: &mut Turn<'_>) -> Option<Operation> {
        if let Some(epoch) = self.leftover_epoch {
            group.pass_epoch(epoch, turn);
            return Some(Operation::begin(self.purpose, self.changes, group, turn));
        }
        if self.purpose != Purpose::Audit {
            let is_reset = matches!(self.purpose, Purpose::AlterOffsets(_));
            group.end(&self.changes, &self.failures, is_reset, turn);
        } else if self.lost > 0 {
            group.refresh(Some(Cause::StateLost(self.lost)), turn);
        }
        if self.purpose == Purpose::Audit && self.has_failed() {
            group.audit_soon(turn.now.instant);
        }
        let (asker, reply) = match self.purpose {
            Purpose::Upkeep | Purpose::Audit => return None,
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
        None
    }

    /// The reply if the beginning could not be recorded.
    pub(super) fn refusal(&self, error: GroupError) -> Option<(Asker, Reply)> {
        match self.purpose {
            Purpose::Upkeep | Purpose::Audit => None,
            Purpose::AlterOffsets(asker) | Purpose::DeleteOffsets(asker) => {
                Some((asker, Reply::Share(Err(error.into()))))
            }
            Purpose::DeleteGroup(asker) => Some((asker, Reply::Delete(Err(error)))),
        }
    }
}
