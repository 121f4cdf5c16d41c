//! Requests to share groups, and the operations at the share coordinators that follow from them.
//! The coordinator runs each operation itself, so that none depends on a client's connection.

mod operation;
mod progress;

use std::collections::{BTreeMap, VecDeque};

use crate::group::coordinator::{BatchNumber, Group, GroupCoordinator, Groups, Output};
use crate::group::name::{Epoch, GroupId, partition_of};
use crate::group::protocol::share::{Changes, ShareGroup};
use crate::group::protocol::{Kind, Turn};
use crate::group::record::Record;
use crate::group::request::{Asker, GroupError, Refused, Reply, ShareReply, ShareRequest};
use crate::group::timers::Timer;
use crate::id::Now;
use crate::share::ShareKey;
use crate::share::state::{self, StateError};
use operation::{Operation, Purpose};
use progress::Progress;

/// The number of buckets of [`EndedEpochs`]; a prime, since the ids' hashes choose the coordinator.
const BUCKETS: u32 = 1_021;

/// The last epochs of deleted share groups. A new group of the same name continues above them, so
/// that the old group's late requests and a leader's old state are fenced. Ids share buckets, which
/// bounds the memory and can only raise a first epoch.
#[derive(Debug, Default)]
pub(super) struct EndedEpochs(BTreeMap<u32, Epoch>);

impl EndedEpochs {
    pub(super) fn note(&mut self, id: &GroupId, epoch: Epoch) {
        let highest = self.of(id).max(epoch);
        self.0.insert(partition_of(id.as_str(), BUCKETS), highest);
    }

    fn of(&self, id: &GroupId) -> Epoch {
        self.0.get(&partition_of(id.as_str(), BUCKETS)).copied().unwrap_or(Epoch::FIRST)
    }
}

/// What the share groups of a coordinator have under way. A failover loses it.
#[derive(Debug, Default)]
pub(super) struct Operations {
    groups: BTreeMap<GroupId, Progress>,
    /// The groups whose operation waits for a batch, in the order of the batches.
    unrecorded: VecDeque<(BatchNumber, GroupId)>,
}

impl GroupCoordinator {
    pub(super) fn share_request(
        &mut self,
        now: Now,
        asker: Asker,
        id: &GroupId,
        request: ShareRequest,
    ) -> Output {
        // A commit creates its group only once durable, but takes the id at once: Kafka cannot
        // load a share group's records behind offsets.
        let is_taken =
            !self.groups.contains_key(id) && !self.on_their_way(|key| key.group == *id).is_empty();
        let first = (!is_taken).then(|| self.ended_epochs.of(id));
        self.share_turn(now, id, |groups, progress, turn| {
            let was_idle = progress.operation.is_none();
            let decided = decide(groups, progress, (id, asker), (request, first), turn);
            if let Some(reply) = decided.transpose() {
                turn.reply_when_durable(asker, Reply::Share(reply));
            }
            was_idle && progress.operation.is_some()
        })
    }

    /// Deletes the state of an empty share group, and then the group.
    pub(super) fn delete_share_group(&mut self, now: Now, asker: Asker, id: &GroupId) -> Output {
        self.share_turn(now, id, |groups, progress, turn| {
            match find(groups, id).and_then(|group| idle(group, progress, turn)) {
                Ok(group) => {
                    let changes = Changes { deletions: group.state_topics(), ..Changes::default() };
                    let purpose = Purpose::DeleteGroup(asker);
                    progress.operation = Some(Operation::begin(purpose, changes, group, turn));
                    true
                }
                Err(refused) => {
                    turn.reply_when_durable(asker, Reply::Delete(Err(refused.error)));
                    false
                }
            }
        })
    }

    /// A share coordinator has answered a request of [`Output::persists`].
    pub fn persisted(
        &mut self,
        now: Now,
        key: ShareKey,
        result: Result<state::Reply, StateError>,
    ) -> Output {
        let id = GroupId(key.group);
        let progress = self.operations.groups.get_mut(&id);
        let operation = progress.and_then(|progress| progress.operation.as_mut());
        let operation = operation.expect("an operation outlasts its requests");
        operation.on_result(key.partition, result, self.has_gaps);
        match operation.is_done() {
            true => self.advance_share_group(now, &id),
            false => Output { persists: operation.requests(&id), ..Output::default() },
        }
    }

    /// A share group's operation is done, or its timer is due.
    pub(super) fn advance_share_group(&mut self, now: Now, id: &GroupId) -> Output {
        let operation = self.operations.groups.get(id).and_then(|one| one.operation.as_ref());
        if let Some(operation) = operation.filter(|one| one.is_done() && !one.has_failed())
            && let Purpose::DeleteGroup(asker) = operation.purpose
            && let Some(Group { kind: Kind::Share(group), .. }) = self.groups.get(id)
            && group.is_empty()
        {
            self.ended_epochs.note(id, group.epoch());
            let progress = self.operations.groups.remove(id);
            self.timers.cancel(&Timer::ShareState(id.clone()));
            let mut output = self.end_group(asker, id);
            let held = progress.map(|mut one| one.refuse_held(GroupError::UnknownMember));
            output.replies.extend(held.into_iter().flatten());
            return output;
        }
        self.share_turn(now, id, |groups, progress, turn| match find(groups, id) {
            Ok(group) => progress.advance(group, id, turn),
            // The group's first batch has failed, and its operation with it.
            Err(_) => {
                turn.replies.extend(progress.refuse_held(GroupError::CoordinatorNotAvailable));
                *progress = Progress::default();
                false
            }
        })
    }

    /// Sends the first requests of the operations whose batches are durable.
    pub(super) fn start_operations(&mut self, now: Now, durable: BatchNumber, out: &mut Output) {
        let is_durable = |(batch, _): &mut (BatchNumber, GroupId)| *batch <= durable;
        while let Some((_, id)) = self.operations.unrecorded.pop_front_if(is_durable) {
            let mut progress = self.operations.groups.remove(&id).unwrap_or_default();
            let operation = progress.operation.as_mut().expect("an operation awaits the batch");
            operation.on_recorded();
            out.persists.extend(operation.requests(&id));
            self.keep_progress(now, id, progress);
        }
    }

    /// Gives up the operations of a batch that has failed, and of all later batches.
    pub(super) fn abort_operations(
        &mut self,
        now: Now,
        (failed, error): (BatchNumber, GroupError),
        out: &mut Output,
    ) {
        let has_failed = |(batch, _): &mut (BatchNumber, GroupId)| *batch >= failed;
        while let Some((_, id)) = self.operations.unrecorded.pop_back_if(has_failed) {
            let mut progress = self.operations.groups.remove(&id).unwrap_or_default();
            let operation = progress.operation.take().expect("an operation awaits the batch");
            out.replies.extend(operation.refusal(error));
            out.replies.extend(progress.refuse_held(error));
            progress.back_off(now, self.settings.share.initialize_retry_ms);
            self.keep_progress(now, id, progress);
        }
    }

    /// Runs a step of one share group. The step returns whether it has begun an operation.
    fn share_turn(
        &mut self,
        now: Now,
        id: &GroupId,
        step: impl FnOnce(&mut Groups, &mut Progress, &mut Turn<'_>) -> bool,
    ) -> Output {
        let mut progress = self.operations.groups.remove(id).unwrap_or_default();
        let mut has_begun = false;
        let output = self.turn(now, |groups, turn| has_begun = step(groups, &mut progress, turn));
        if has_begun {
            let (batch, _) = output.batch.as_ref().expect("an operation begins with a record");
            self.operations.unrecorded.push_back((*batch, id.clone()));
        }
        self.keep_progress(now, id.clone(), progress);
        output
    }

    /// A timer that is no longer needed stays set, and finds nothing to do.
    fn keep_progress(&mut self, now: Now, id: GroupId, progress: Progress) {
        let deadline = progress.deadline(now);
        if let Some(at) = deadline {
            self.timers.set(Timer::ShareState(id.clone()), at);
        }
        if deadline.is_some() || progress.operation.is_some() {
            self.operations.groups.insert(id, progress);
        }
    }
}

/// The reply to a request; `None` if the reply has been arranged for. A new group's epochs
/// are above `first`; without one, no group is created.
fn decide(
    groups: &mut Groups,
    progress: &mut Progress,
    (id, asker): (&GroupId, Asker),
    (request, first): (ShareRequest, Option<Epoch>),
    turn: &mut Turn<'_>,
) -> Result<Option<ShareReply>, Refused> {
    let (purpose, changes, group) = match request {
        ShareRequest::Heartbeat(beat) if beat.epoch == Epoch::LEFT => {
            return Ok(Some(ShareReply::Heartbeat(find(groups, id)?.leave(&beat.member, turn)?)));
        }
        ShareRequest::Heartbeat(beat) => {
            if beat.epoch == Epoch::JOINING {
                create(groups, id, first, turn)?;
            }
            return progress.heartbeat(find(groups, id)?, (id, asker), &beat, turn).map(|()| None);
        }
        ShareRequest::Describe => {
            return Ok(Some(ShareReply::Describe(Box::new(find(groups, id)?.describe()))));
        }
        ShareRequest::Partitions => {
            let partitions = find(groups, id).map(|group| group.initialized());
            return Ok(Some(ShareReply::Partitions(partitions.unwrap_or_default())));
        }
        ShareRequest::AlterOffsets(starts) => {
            create(groups, id, first, turn)?;
            let group = idle(find(groups, id)?, progress, turn)?;
            // The deletion covers the topic's other partitions too, so it must finish.
            if starts.keys().any(|partition| group.is_deleting(partition.topic)) {
                progress.want_upkeep(turn.now);
                let why = "A deletion of the group's offsets is unfinished.";
                return Err(Refused { error: GroupError::LoadInProgress, why: Some(why.into()) });
            }
            (Purpose::AlterOffsets(asker), Changes { starts, ..Changes::default() }, group)
        }
        ShareRequest::DeleteOffsets(mut deletions) => {
            let group = idle(find(groups, id)?, progress, turn)?;
            deletions.retain(|topic| group.has_offsets(*topic));
            (Purpose::DeleteOffsets(asker), Changes { deletions, ..Changes::default() }, group)
        }
    };
    progress.operation = Some(Operation::begin(purpose, changes, group, turn));
    Ok(None)
}

/// Creates a share group unless the id is taken. The caller writes the group's first record.
fn create(
    groups: &mut Groups,
    id: &GroupId,
    first: Option<Epoch>,
    turn: &mut Turn<'_>,
) -> Result<(), Refused> {
    if let Some(epoch) = first.filter(|_| !groups.contains_key(id)) {
        if groups.len() >= turn.settings.max_groups {
            return Err(turn.too_many_groups().into());
        }
        turn.remember(id, None);
        // For deleted offsets of this id, Kafka's replay keeps a classic group until its tombstone,
        // and fails at a share group's record.
        turn.records.push(Record::ClassicGroup(id.clone(), None));
        groups.insert(id.clone(), Group::of(Kind::Share(ShareGroup::new(id.clone(), epoch))));
    }
    Ok(())
}

fn find<'a>(groups: &'a mut Groups, id: &GroupId) -> Result<&'a mut ShareGroup, Refused> {
    let what = match groups.get_mut(id).map(|group| &mut group.kind) {
        Some(Kind::Share(group)) => return Ok(group),
        Some(_) => "is not a share group",
        None => "not found",
    };
    Err(Refused::new(GroupError::NotFound, format!("Group {id} {what}.")))
}

/// The group, if an administrator may change its state now.
fn idle<'a>(
    group: &'a mut ShareGroup,
    progress: &Progress,
    turn: &Turn<'_>,
) -> Result<&'a mut ShareGroup, Refused> {
    let (error, why) = match () {
        () if !group.is_empty() => (GroupError::NonEmpty, "The group has members; stop them."),
        () if progress.operation.is_some() || group.blocked_until(turn.now.instant).is_some() => {
            (GroupError::LoadInProgress, "Another change of the group's offsets is under way.")
        }
        () => return Ok(group),
    };
    Err(Refused { error, why: Some(why.into()) })
}
