//! Logs that go to another directory, one at a time (docs/design/placement.md):
//!
//! copied while it is written → settled → the rest copied → durable over there → no longer served
//! → the metadata say where it is → its files go, once nobody reads them
//!
//! The metadata record alone decides: before it a start removes the copy, after it the original.
//! `commit` has the steps that lead to that record, and `ordered` what the balancer's moves add.

mod commit;
mod ordered;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::file::SegmentId;
use crate::id::{CallId, DirectoryIndex, Instant, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{Notice, ReadFile, ReadIndex};
use crate::io::event::{Health, Outcome};
use crate::io::loan::ToLender;
use crate::io::message::Message;
use crate::io::moving::MoveStep;
use crate::io::request::FutureLog;
use crate::io::setup::ShardLimits;
use crate::log::{Copies, Difference, Log, ReadError};
use crate::storage::cut::Cutting;
use crate::storage::flusher::Flusher;
use crate::storage::move_check::MoveCheck;
use crate::storage::rate_share::RateShare;
use crate::storage::suspects::Suspects;
use crate::storage::{LogSlot, Operation, Pending, StorageNews, Stored};
pub(crate) use commit::Readiness;

/// The parts of the storage that departures borrow for one step.
pub(super) struct DepartureView<'a> {
    pub(super) logs: &'a mut BTreeMap<LogSlot, Stored>,
    pub(super) pending: &'a mut Pending,
    pub(super) flusher: &'a mut Flusher,
    pub(super) news: &'a mut VecDeque<StorageNews>,
    pub(super) suspects: &'a mut Suspects,
    pub(super) directory: DirectoryIndex,
    pub(super) directories: &'a [Health],
    pub(super) is_offline: bool,
    pub(super) is_disk_full: bool,
    /// The log that is being cleaned.
    pub(super) cleaning: Option<LogSlot>,
}

impl DepartureView<'_> {
    /// A log, unless it is offline.
    fn log(&self, slot: LogSlot) -> Option<&Log> {
        let online = |stored: &&Stored| !self.is_offline && stored.health == Health::Online;
        self.logs.get(&slot).filter(online).map(|stored| &stored.log)
    }

    fn can_move_to(&self, to: DirectoryIndex) -> bool {
        let health = |of: DirectoryIndex| self.directories.get(usize::from(of.0)).copied();
        [to, DirectoryIndex::METADATA].map(health) == [Some(Health::Online); 2]
    }
}

/// The logs of a shard that are to be moved.
#[derive(Debug)]
pub(super) struct Departures {
    /// Where to, the one under way among them unless it is cancelled.
    wanted: BTreeMap<LogSlot, DirectoryIndex>,
    current: Option<Departure>,
    ordered: Option<ordered::Ordered>,
    /// The next piece is not read before.
    pause: Option<Instant>,
    /// Logs that have gone over to another directory, for reads that were under way.
    moved: BTreeSet<LogSlot>,
    rate: RateShare,
    /// Whether the lender counts this shard among those that share the rate.
    is_reported: bool,
    piece_bytes: u32,
}

#[derive(Debug)]
struct Departure {
    slot: LogSlot,
    partition: TopicPartition,
    to: DirectoryIndex,
    /// The shard that has the copy. The placement forgets it when the topic is deleted.
    next_owner: ShardId,
    copies: Copies,
    check: MoveCheck,
    stage: Stage,
    /// Whether a read, the next owner or the controller is waited for.
    is_waiting: bool,
    attempts: commit::Attempts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Copying,
    /// The log takes no batches from here on.
    Settling,
    HandingOver,
    /// A single node's controller has been asked. There is no way back.
    Assigning(CallId),
    /// In a cluster, shard 0 has been asked, and decides whether the log moves or stays.
    Committing,
}

impl Departure {
    fn ask(&mut self, step: MoveStep, cx: &mut Context<'_>) {
        self.is_waiting = true;
        cx.send(self.next_owner, Message::Move(self.partition, step));
    }
}

impl Departures {
    pub(super) fn new(limits: &ShardLimits) -> Departures {
        Departures {
            wanted: BTreeMap::new(),
            current: None,
            ordered: None,
            pause: None,
            moved: BTreeSet::new(),
            rate: RateShare::new(limits.move_bytes_per_second),
            is_reported: false,
            piece_bytes: limits.copy_slab_bytes as u32,
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.pause
    }

    pub(super) fn is_empty(&self) -> bool {
        self.wanted.is_empty() && self.current.is_none()
    }

    /// The log that is being copied.
    pub(super) fn slot(&self) -> Option<LogSlot> {
        self.current.as_ref().map(|current| current.slot)
    }

    /// The same by its partition.
    pub(super) fn partition(&self) -> Option<TopicPartition> {
        self.current.as_ref().map(|current| current.partition)
    }

    /// Whether a log has gone over to another directory.
    pub(super) fn has_moved(&self, slot: LogSlot) -> bool {
        self.moved.contains(&slot)
    }

    /// A log has gone to another shard.
    pub(super) fn note_moved(&mut self, slot: LogSlot) {
        self.moved.insert(slot);
    }

    pub(super) fn forget_moved(&mut self, is_gone: impl Fn(LogSlot) -> bool) {
        self.moved.retain(|slot| !is_gone(*slot));
    }

    /// Whether a log is being moved, or is to be.
    pub(super) fn involves(&self, slot: LogSlot) -> bool {
        self.wanted.contains_key(&slot) || self.at(slot).is_some()
    }

    fn at(&self, slot: LogSlot) -> Option<&Departure> {
        self.current.as_ref().filter(|current| current.slot == slot)
    }

    pub(super) fn forget(&mut self, slot: LogSlot) {
        self.wanted.remove(&slot);
    }

    /// The copy of a log, if it is to have one.
    pub(super) fn future(&self, slot: LogSlot, log: &Log) -> Option<FutureLog> {
        let directory = *self.wanted.get(&slot)?;
        let bytes = self.at(slot).map_or(0, |current| current.copies.bytes());
        let (marks, size) = (log.watermarks(), log.size());
        let offsets = u128::from(marks.end().offset.0.abs_diff(marks.log_start().0));
        let lag = offsets * u128::from(size.saturating_sub(bytes)) / u128::from(size.max(1));
        Some(FutureLog { directory, bytes, lag: lag as u64 })
    }

    /// Has a log moved to a directory, or stay if it is there.
    pub(super) fn move_to(
        &mut self,
        slot: LogSlot,
        to: DirectoryIndex,
        view: &DepartureView<'_>,
    ) -> Result<(), ReadError> {
        self.overrule_order(slot);
        if to == view.directory {
            self.forget(slot);
        } else if view.can_move_to(to) {
            self.wanted.insert(slot, to);
        } else {
            return Err(ReadError::Offline);
        }
        Ok(())
    }

    /// Whether a log must stay as it is, since its copy is being finished.
    pub(super) fn is_leaving(&self, slot: LogSlot) -> bool {
        self.at(slot).is_some_and(|current| current.stage != Stage::Copying)
    }

    /// Takes the next step, unless one is under way.
    pub(super) fn move_on(&mut self, view: &mut DepartureView<'_>, cx: &mut Context<'_>) {
        self.pause.take_if(|until| *until <= cx.now.instant);
        if let Some(mut current) = self.current.take_if(|current| !current.is_waiting) {
            let is_wanted = self.wanted.get(&current.slot) == Some(&current.to);
            if !is_wanted || view.flusher.is_stopping() {
                self.abort_move(current, view, cx);
            } else if view.log(current.slot).is_none() || !view.can_move_to(current.to) {
                self.fail_move(current, "it is offline, or a directory is".to_owned(), view, cx);
            } else if let Some(why) = self.why_hopeless(&current) {
                self.fail_move(current, why.to_owned(), view, cx);
            } else if view.is_disk_full && view.flusher.settling.contains(&current.slot) {
                self.fail_move(
                    current,
                    "its last records find no room where it is".to_owned(),
                    view,
                    cx,
                );
            } else {
                self.step_move(&mut current, view, cx);
                self.current = Some(current);
            }
        }
        if self.current.is_none() && !view.flusher.is_stopping() {
            self.begin_move(view, cx);
        }
    }

    fn begin_move(&mut self, view: &DepartureView<'_>, cx: &mut Context<'_>) {
        let Some((&slot, &to)) = self.wanted.first_key_value() else { return };
        let Some(Stored { log, .. }) = view.logs.get(&slot) else { return };
        let partition = log.partition();
        let (copies, check, stage) = (Copies::default(), MoveCheck::default(), Stage::Copying);
        let (next_owner, is_waiting) = (cx.placement.default_owner_in(to, partition), false);
        let attempts = commit::Attempts::default();
        let first = Departure {
            slot,
            partition,
            to,
            next_owner,
            copies,
            check,
            stage,
            is_waiting,
            attempts,
        };
        self.current.insert(first).ask(MoveStep::Begin(log.size()), cx);
    }

    /// Another rate ends a pause that followed from the old one.
    pub(super) fn set_move_rate(&mut self, bytes_per_second: u64, now: Instant) {
        if self.rate.set_rate(bytes_per_second, now) {
            self.pause = self.pause.map(|end| end.min(now));
        }
    }

    /// So many shards share the rate.
    pub(super) fn set_movers(&mut self, shards: u16, now: Instant) {
        self.rate.set_shards(shards, now);
        self.pause = self.pause.map(|end| if end > now { self.rate.ready_at() } else { end });
    }

    /// Tells the lender when this shard starts or ends its moves.
    pub(super) fn report_activity(&mut self, cx: &mut Context<'_>) {
        self.report_order(cx);
        let is_active = !self.is_empty();
        if std::mem::replace(&mut self.is_reported, is_active) != is_active {
            cx.send_to_lender(if is_active {
                ToLender::MovesStarted
            } else {
                ToLender::MovesEnded
            });
        }
    }

    fn step_move(
        &mut self,
        current: &mut Departure,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        let (slot, piece) = (current.slot, self.piece_bytes);
        let Some(stored) = view.logs.get(&slot) else { return };
        let log = &stored.log;
        match (current.stage, &stored.cutting) {
            (Stage::Copying, Cutting::No) if self.pause.is_none() => {
                match log.difference(&mut current.copies, piece, false) {
                    Some(difference) => self.copy(current, difference, view, cx),
                    // A cleaning that has been stopped has yet to remove its file.
                    None if view.cleaning == Some(slot) => {}
                    None => self.pause_log(current, view, cx),
                }
            }
            (Stage::Settling, Cutting::Settled) => {
                match log.difference(&mut current.copies, piece, true) {
                    Some(difference) => self.copy(current, difference, view, cx),
                    None => self.hand_over(current, view, cx),
                }
            }
            (Stage::HandingOver, _) => self.assign(current, view, cx),
            _ => {}
        }
    }

    fn copy(
        &mut self,
        current: &mut Departure,
        difference: Difference,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        current.is_waiting = true;
        if let Difference::Bytes(segment, 0, _) = difference
            && let Some(log) = view.log(current.slot)
            && current.check.prepare(log, segment)
        {
            let id = Operation::Departing(difference).begin(view.pending, cx);
            return cx.fx.indexes.push(ReadIndex { id, segment });
        }
        current.copies.mend(difference);
        match difference {
            Difference::Bytes(segment, at, len) => {
                self.begin_piece(current.slot, len.into(), cx.now.instant);
                self.rate.charge(cx.now.instant, len.into());
                self.pause = Some(self.rate.ready_at()).filter(|end| *end > cx.now.instant);
                let id = Operation::Departing(difference).begin(view.pending, cx);
                cx.fx.reads.push(ReadFile { id, segment, at, len });
            }
            Difference::Index(segment, _) => {
                let id = Operation::Departing(difference).begin(view.pending, cx);
                cx.fx.indexes.push(ReadIndex { id, segment });
            }
            Difference::Length(segment, len) => current.ask(MoveStep::Truncate(segment, len), cx),
            Difference::Gone(segment) => current.ask(MoveStep::Remove(segment), cx),
        }
    }

    /// What the copy lacks has been read, or not.
    pub(super) fn on_departing(
        &mut self,
        lacked: Difference,
        read: Outcome,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some(mut current) = self.current.take() else { return };
        if current.check.take_index(&read) {
            self.current = Some(Departure { is_waiting: false, ..current });
            return;
        }
        // In a cluster, other replicas repair known damage, which a copy would only carry along.
        let awaits_repair = |log: &Log, file: SegmentId| {
            cx.placement.is_clustered()
                && log.has_bytes(file, 0)
                && !log.damage_in(file.base).is_empty()
        };
        match (lacked, read) {
            (Difference::Bytes(file, at, len), Outcome::Read(bytes))
                if bytes.len() == len as usize
                    && view.log(current.slot).is_none_or(|log| {
                        !awaits_repair(log, file) && current.check.passes(log, file, at, &bytes)
                    }) =>
            {
                current.ask(MoveStep::Write(file, at, bytes), cx);
            }
            (Difference::Bytes(file, at, len), _) => {
                let end = at + u64::from(len);
                if view.log(current.slot).is_some_and(|log| log.has_bytes(file, end)) {
                    view.suspects.add(current.slot, file.base);
                    return self.fail_move(
                        current,
                        format!("byte {at} of {file} cannot be read, or damage follows"),
                        view,
                        cx,
                    );
                }
                // It was deleted or cut meanwhile.
                self.copy(&mut current, Difference::Gone(file), view, cx);
            }
            (Difference::Index(file, _), Outcome::Read(bytes)) => {
                current.ask(MoveStep::Index(file, bytes), cx);
            }
            // An index is made anew when it is missed.
            _ => current.is_waiting = false,
        }
        self.current = Some(current);
    }

    /// The next owner has answered.
    pub(super) fn on_move_done(
        &mut self,
        result: Result<(), String>,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        let Some(current) = self.current.take() else { return };
        self.end_piece(current.slot, cx.now.instant);
        match result {
            Ok(()) => self.current = Some(Departure { is_waiting: false, ..current }),
            Err(why) => self.fail_move(current, why, view, cx),
        }
    }

    fn fail_move(
        &mut self,
        current: Departure,
        why: String,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        if self.wanted.get(&current.slot) == Some(&current.to) {
            self.forget(current.slot);
            self.note_failure(current.slot, &why);
            cx.notice(Notice::NotMoved(current.partition, current.to, why));
        }
        self.abort_move(current, view, cx);
    }

    fn abort_move(
        &mut self,
        mut current: Departure,
        view: &mut DepartureView<'_>,
        cx: &mut Context<'_>,
    ) {
        current.ask(MoveStep::Abort, cx);
        if current.attempts.failed() > 0 {
            // The next move does not wait for this one's next attempt.
            self.pause = Some(cx.now.instant);
        }
        if current.stage != Stage::Copying {
            self.reopen_log(current.slot, view, cx);
        }
    }
}
