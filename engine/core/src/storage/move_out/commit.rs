//! The end of a move, during which its log pauses.
//!
//! In a cluster, the pause begins only while a controller is active, and ends in any case within
//! seconds. A move that could not be committed keeps its copy, and tries again later.

use super::{Departure, DepartureView, Departures, Stage};
use crate::id::{CallId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::event::Health;
use crate::io::message::{Answer, METADATA_SHARD, Message};
use crate::io::moving::{MoveCommit, MoveStep};
use crate::io::request::{AppendError, MetadataError};
use crate::metadata::Command;
use crate::storage::{LogSlot, StorageNews};

/// Milliseconds between two questions whether a log may pause, and for which a yes holds.
const CHECK_MS: u64 = 250;

/// Milliseconds for which a paused log waits for its followers and its coordinator.
const DRAIN_MS: u64 = 1_000;

/// Milliseconds between a pause in vain and the next. They double so many times.
const RETRY_MS: u64 = 1_000;
const DOUBLINGS: u32 = 6;

/// What the other machines of a cluster's shard still do with the log that is being moved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// Long work, which only this shard can finish.
    #[default]
    Needed,
    /// Work that ends soon once the log has paused.
    Busy,
    /// Nothing.
    Idle,
}

/// The attempts to end a move in a cluster.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    readiness: Readiness,
    /// Whether most of the copy is durable, so that the pause does not last for its sync.
    is_synced: bool,
    /// Until when the log may pause without a further question to shard 0.
    cleared_until: Option<Instant>,
    /// When a paused log that is still busy is served again.
    drain_until: Option<Instant>,
    failed: u32,
}

impl Attempts {
    pub(super) fn failed(&self) -> u32 {
        self.failed
    }
}

impl Departures {
    pub(in crate::storage) fn set_readiness(&mut self, readiness: Readiness) {
        self.current.iter_mut().for_each(|current| current.attempts.readiness = readiness);
    }

    /// Whether a log waits for the record that names its copy.
    pub(in crate::storage) fn is_committing(&self, slot: LogSlot) -> bool {
        self.at(slot).is_some_and(|current| current.stage == Stage::Committing)
    }

    /// The copy has caught up, so the log takes no more batches.
    pub(super) fn pause_log(
        &mut self,
        current: &mut Departure,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        let (slot, now) = (current.slot, cx.now.instant);
        if cx.placement.is_clustered() {
            if current.attempts.readiness == Readiness::Needed {
                self.pause = Some(now.plus_ms(CHECK_MS));
                return;
            }
            if !std::mem::replace(&mut current.attempts.is_synced, true) {
                return current.ask(MoveStep::Sync, cx);
            }
            if current.attempts.cleared_until.take().is_none_or(|until| until < now) {
                current.is_waiting = true;
                let check = MoveCommit::Check(current.partition);
                return cx.send(METADATA_SHARD, Message::MoveCommit(check));
            }
            current.attempts.readiness = Readiness::Busy;
            view.news.push_back(StorageNews::Paused(slot));
        }
        current.stage = Stage::Settling;
        view.logs.get_mut(&slot).into_iter().for_each(|stored| stored.settle(slot, view.flusher));
        self.pause = Some(now);
    }

    /// The copy has all that the paused log has.
    pub(super) fn hand_over(
        &mut self,
        current: &mut Departure,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        let (slot, now) = (current.slot, cx.now.instant);
        if cx.placement.is_clustered() {
            if current.attempts.readiness != Readiness::Idle {
                match *current.attempts.drain_until.get_or_insert(now.plus_ms(DRAIN_MS)) {
                    until if until <= now => self.retry_later(current, view, cx),
                    until => self.pause = Some(until),
                }
                return;
            }
            // Followers would raise the high watermark beyond that of the copy.
            self.close_log(slot, view);
            self.pause = None;
        }
        let log = &view.logs[&slot].log;
        current.stage = Stage::HandingOver;
        current.ask(MoveStep::Handover(Box::new(log.image()), log.leader_epoch()), cx);
    }

    /// Not even readers are served from here on: the next owner may hear of the record first, and
    /// take batches that this log would call out of range.
    fn close_log(&mut self, slot: LogSlot, view: &mut DepartureView<'_>) {
        self.moved.insert(slot);
        view.news.push_back(StorageNews::Moved(slot));
    }

    /// A paused log is served again.
    pub(super) fn reopen_log(
        &mut self,
        slot: LogSlot,
        view: &mut DepartureView<'_>,
        cx: &Context<'_>,
    ) {
        view.flusher.settling.remove(&slot);
        if let Some(stored) = view.logs.get_mut(&slot) {
            stored.reopen();
            self.moved.remove(&slot);
            view.news.extend(cx.placement.is_clustered().then_some(StorageNews::Resumed(slot)));
        }
        // Records may have been deleted meanwhile, of which the manifest is to hear.
        self.pause = Some(cx.now.instant);
    }

    fn retry_later(
        &mut self,
        current: &mut Departure,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        self.reopen_log(current.slot, view, cx);
        if std::mem::replace(&mut current.stage, Stage::Copying) == Stage::Committing {
            current.ask(MoveStep::Reopen, cx);
        }
        let failed = current.attempts.failed;
        current.attempts = Attempts { failed: failed.saturating_add(1), ..Attempts::default() };
        self.pause = Some(cx.now.instant.plus_ms(RETRY_MS << failed.min(DOUBLINGS)));
    }

    /// Shard 0 has answered a [`MoveCommit`].
    pub(in crate::storage) fn on_verdict(
        &mut self,
        is_granted: bool,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        let mut current = self.current.take().expect("a move waits for its verdict");
        let next_check = cx.now.instant.plus_ms(CHECK_MS);
        current.is_waiting = false;
        match (current.stage, is_granted) {
            (Stage::Committing, true) => {
                self.forget(current.slot);
                cx.notice(Notice::Moved(current.partition, current.to));
                // The next owner still has the copy if the replica was removed right away.
                return current.ask(MoveStep::Abort, cx);
            }
            (Stage::Committing, false) => self.retry_later(&mut current, view, cx),
            (_, true) => current.attempts.cleared_until = Some(next_check),
            (_, false) => self.pause = Some(next_check),
        }
        self.current = Some(current);
    }

    /// The copy is durable: has the metadata say that it is the log.
    pub(super) fn assign(
        &mut self,
        current: &mut Departure,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        current.is_waiting = true;
        if cx.placement.is_clustered() {
            current.stage = Stage::Committing;
            let commit = MoveCommit::Commit(current.partition, current.to);
            return cx.send(METADATA_SHARD, Message::MoveCommit(commit));
        }
        let (call, to) = (cx.next_call(), cx.placement.directories()[usize::from(current.to.0)]);
        current.stage = Stage::Assigning(call);
        self.close_log(current.slot, view);
        let command = Command::AssignDirectories(vec![(current.partition, Some(to))]);
        cx.send_command(call, command);
    }

    /// Whether this call is to the controller, for a move.
    pub(in crate::storage) fn awaits(&self, call: CallId) -> bool {
        self.current.as_ref().is_some_and(|one| one.stage == Stage::Assigning(call))
    }

    /// The controller has answered, after all shards have taken in what it has decided. Gives the
    /// partition if it is served here again.
    pub(in crate::storage) fn on_assigned(
        &mut self,
        answer: &Answer,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) -> Option<TopicPartition> {
        let mut current = self.current.take()?;
        let Departure { slot, partition, to, .. } = current;
        if let Answer::Metadata(Err(MetadataError::Unwritten(AppendError::DiskFull))) = answer {
            self.moved.remove(&slot);
            self.fail_move(current, "the disk with the metadata is full".to_owned(), view, cx);
            return Some(partition);
        }
        self.forget(slot);
        if !cx.placement.image().has(partition) {
            current.ask(MoveStep::Abort, cx);
        } else if matches!(answer, Answer::Metadata(Ok(_))) {
            cx.notice(Notice::Moved(partition, to));
        } else if let Some(stored) = view.logs.get_mut(&slot) {
            // The record may be on disk all the same. Both logs stay, and the next start knows.
            stored.health = Health::Offline;
            self.moved.remove(&slot);
            let why = "the metadata cannot be written; it is offline until the next start";
            cx.notice(Notice::NotMoved(partition, to, why.to_owned()));
        }
        None
    }
}
