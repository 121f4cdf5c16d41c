//! Logs that go to another directory, one at a time (docs/directories.md):
//!
//! copied while it is written → settled → the rest copied → durable over there → no longer served
//! → the metadata say where it is → its files go, once nobody reads them
//!
//! The metadata record alone decides: before it a start removes the copy, after it the original.

use std::collections::BTreeMap;

use crate::id::{CallId, DirectoryIndex, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{Notice, ReadFile, ReadIndex};
use crate::io::event::{Health, Outcome};
use crate::io::message::{Answer, Message};
use crate::io::moving::MoveStep;
use crate::io::request::{AppendError, FutureLog, MetadataError};
use crate::log::{Copies, Difference, Log, ReadError};
use crate::metadata::Command;
use crate::storage::cut::Cutting;
use crate::storage::{LogSlot, Operation, Storage, StorageNews};

/// The logs of a shard that are to be moved.
#[derive(Debug, Default)]
pub(super) struct Departures {
    /// Where to, the one under way among them unless it is cancelled.
    wanted: BTreeMap<LogSlot, DirectoryIndex>,
    current: Option<Departure>,
    /// The next piece is not read before.
    pause: Option<Instant>,
}

#[derive(Debug)]
struct Departure {
    slot: LogSlot,
    partition: TopicPartition,
    to: DirectoryIndex,
    copies: Copies,
    stage: Stage,
    /// Whether a read, the next owner or the controller is waited for.
    is_waiting: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Copying,
    /// The log takes no batches from here on.
    Settling,
    HandingOver,
    /// The controller has been asked. There is no way back.
    Assigning(CallId),
}

impl Departures {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.pause
    }

    pub(super) fn is_empty(&self) -> bool {
        self.wanted.is_empty() && self.current.is_none()
    }

    /// Whether this log is being copied.
    pub(super) fn is_at(&self, slot: LogSlot) -> bool {
        self.at(slot).is_some()
    }

    /// The same by its partition.
    pub(super) fn is_of(&self, partition: TopicPartition) -> bool {
        self.current.as_ref().is_some_and(|current| current.partition == partition)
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
}

impl Departure {
    fn ask(&mut self, step: MoveStep, cx: &mut Context<'_>) {
        self.is_waiting = true;
        let next_owner = cx.placement.owner_in(self.to, self.partition);
        cx.send(next_owner, Message::Move(self.partition, step));
    }
}

impl Storage {
    /// Has a log moved to a directory, or stay if it is there.
    pub(crate) fn move_to(&mut self, slot: LogSlot, to: DirectoryIndex) -> Result<(), ReadError> {
        if to == self.directory {
            self.departures.forget(slot);
        } else if self.can_move_to(to) {
            self.departures.wanted.insert(slot, to);
        } else {
            return Err(ReadError::Offline);
        }
        Ok(())
    }

    fn can_move_to(&self, to: DirectoryIndex) -> bool {
        let health = |of: DirectoryIndex| self.directories.get(usize::from(of.0)).copied();
        [to, DirectoryIndex::METADATA].map(health) == [Some(Health::Online); 2]
    }

    /// Whether a log must stay as it is, since its copy is being finished.
    pub(crate) fn is_leaving(&self, slot: LogSlot) -> bool {
        self.departures.at(slot).is_some_and(|current| current.stage != Stage::Copying)
    }

    /// Takes the next step, unless one is under way.
    pub(super) fn move_on(&mut self, cx: &mut Context<'_>) {
        self.departures.pause.take_if(|until| *until <= cx.now.instant);
        if let Some(mut current) = self.departures.current.take_if(|current| !current.is_waiting) {
            let is_wanted = self.departures.wanted.get(&current.slot) == Some(&current.to);
            if !is_wanted || self.flusher.is_stopping() {
                self.abort_move(current, cx);
            } else if self.log(current.slot).is_err() || !self.can_move_to(current.to) {
                self.fail_move(current, "it is offline, or a directory is".to_owned(), cx);
            } else if self.disk.is_full() && self.flusher.settling.contains(&current.slot) {
                self.fail_move(current, "its last records find no room where it is".to_owned(), cx);
            } else {
                self.step_move(&mut current, cx);
                self.departures.current = Some(current);
            }
        }
        if self.departures.current.is_none() && !self.flusher.is_stopping() {
            self.begin_move(cx);
        }
    }

    fn begin_move(&mut self, cx: &mut Context<'_>) {
        let Some((&slot, &to)) = self.departures.wanted.first_key_value() else { return };
        let Some(partition) = self.logs.get(&slot).map(|one| one.log.partition()) else { return };
        let (copies, stage) = (Copies::default(), Stage::Copying);
        let first = Departure { slot, partition, to, copies, stage, is_waiting: false };
        self.departures.current.insert(first).ask(MoveStep::Begin, cx);
    }

    /// Another rate ends a pause that followed from the old one.
    pub(crate) fn set_move_rate(&mut self, bytes_per_second: u64, now: Instant) {
        if self.limits.move_bytes_per_second != bytes_per_second {
            self.limits.move_bytes_per_second = bytes_per_second;
            self.departures.pause = self.departures.pause.map(|end| end.min(now));
        }
    }

    fn step_move(&mut self, current: &mut Departure, cx: &mut Context<'_>) {
        let (slot, piece) = (current.slot, self.limits.copy_slab_bytes as u32);
        let Some(stored) = self.logs.get(&slot) else { return };
        let log = &stored.log;
        match (current.stage, &stored.cutting) {
            (Stage::Copying, Cutting::No) if self.departures.pause.is_none() => {
                match log.difference(&mut current.copies, piece, false) {
                    Some(difference) => self.copy(current, difference, cx),
                    // A cleaning that has been stopped has yet to remove its file.
                    None if self.cleaner.is_at(slot) => {}
                    None => {
                        current.stage = Stage::Settling;
                        self.settle(slot);
                        self.departures.pause = Some(cx.now.instant);
                    }
                }
            }
            (Stage::Settling, Cutting::Settled) => {
                match log.difference(&mut current.copies, piece, true) {
                    Some(difference) => self.copy(current, difference, cx),
                    None => {
                        current.stage = Stage::HandingOver;
                        current
                            .ask(MoveStep::Handover(Box::new(log.image()), log.leader_epoch()), cx);
                    }
                }
            }
            (Stage::HandingOver, _) => self.assign(current, cx),
            _ => {}
        }
    }

    fn copy(&mut self, current: &mut Departure, difference: Difference, cx: &mut Context<'_>) {
        current.copies.mend(difference);
        current.is_waiting = true;
        match difference {
            Difference::Bytes(segment, at, len) => {
                let us =
                    (u64::from(len) * 1_000_000).checked_div(self.limits.move_bytes_per_second);
                self.departures.pause = us.map(|us| Instant(cx.now.instant.0 + us));
                let id = self.begin(Operation::Departing(difference), cx);
                cx.fx.reads.push(ReadFile { id, segment, at, len });
            }
            Difference::Index(segment, _) => {
                let id = self.begin(Operation::Departing(difference), cx);
                cx.fx.indexes.push(ReadIndex { id, segment });
            }
            Difference::Length(segment, len) => current.ask(MoveStep::Truncate(segment, len), cx),
            Difference::Gone(segment) => current.ask(MoveStep::Remove(segment), cx),
        }
    }

    /// What the copy lacks has been read, or not.
    pub(super) fn on_departing(&mut self, lacked: Difference, read: Outcome, cx: &mut Context<'_>) {
        let Some(mut current) = self.departures.current.take() else { return };
        match (lacked, read) {
            (Difference::Bytes(file, at, len), Outcome::Read(bytes))
                if bytes.len() == len as usize =>
            {
                current.ask(MoveStep::Write(file, at, bytes), cx);
            }
            (Difference::Bytes(file, at, len), _) => {
                let end = at + u64::from(len);
                if self.log(current.slot).is_ok_and(|log| log.has_bytes(file, end)) {
                    return self.fail_move(
                        current,
                        format!("byte {at} of {file} cannot be read"),
                        cx,
                    );
                }
                // It was deleted or cut meanwhile.
                self.copy(&mut current, Difference::Gone(file), cx);
            }
            (Difference::Index(file, _), Outcome::Read(bytes)) => {
                current.ask(MoveStep::Index(file, bytes), cx);
            }
            // An index is made anew when it is missed.
            _ => current.is_waiting = false,
        }
        self.departures.current = Some(current);
    }

    /// The next owner has answered.
    pub(crate) fn on_move_done(&mut self, result: Result<(), String>, cx: &mut Context<'_>) {
        let Some(current) = self.departures.current.take() else { return };
        match result {
            Ok(()) => self.departures.current = Some(Departure { is_waiting: false, ..current }),
            Err(why) => self.fail_move(current, why, cx),
        }
    }

    /// Not even readers are served from here on: the next owner may hear of the record first, and
    /// take batches that this log would call out of range.
    fn assign(&mut self, current: &mut Departure, cx: &mut Context<'_>) {
        let (call, to) = (cx.next_call(), cx.placement.directories()[usize::from(current.to.0)]);
        (current.stage, current.is_waiting) = (Stage::Assigning(call), true);
        self.moved.insert(current.slot);
        self.news.push_back(StorageNews::Moved(current.slot));
        let command = Command::AssignDirectories(vec![(current.partition, Some(to))]);
        cx.send_command(call, command);
    }

    /// Whether this call is to the controller, for a move.
    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.departures.current.as_ref().is_some_and(|one| one.stage == Stage::Assigning(call))
    }

    /// The controller has answered, after all shards have taken in what it has decided. Gives the
    /// partition if it is served here again.
    pub(crate) fn on_assigned(
        &mut self,
        answer: &Answer,
        cx: &mut Context<'_>,
    ) -> Option<TopicPartition> {
        let mut current = self.departures.current.take()?;
        let Departure { slot, partition, to, .. } = current;
        if let Answer::Metadata(Err(MetadataError::Unwritten(AppendError::DiskFull))) = answer {
            self.moved.remove(&slot);
            self.fail_move(current, "the disk with the metadata is full".to_owned(), cx);
            return Some(partition);
        }
        self.departures.forget(slot);
        if !cx.placement.image().has(partition) {
            current.ask(MoveStep::Abort, cx);
        } else if matches!(answer, Answer::Metadata(Ok(_))) {
            cx.notice(Notice::Moved(partition, to));
        } else if let Some(stored) = self.logs.get_mut(&slot) {
            // The record may be on disk all the same. Both logs stay, and the next start knows.
            stored.health = Health::Offline;
            self.moved.remove(&slot);
            let why = "the metadata cannot be written; it is offline until the next start";
            cx.notice(Notice::NotMoved(partition, to, why.to_owned()));
        }
        None
    }

    fn fail_move(&mut self, current: Departure, why: String, cx: &mut Context<'_>) {
        if self.departures.wanted.get(&current.slot) == Some(&current.to) {
            self.departures.forget(current.slot);
            cx.notice(Notice::NotMoved(current.partition, current.to, why));
        }
        self.abort_move(current, cx);
    }

    fn abort_move(&mut self, mut current: Departure, cx: &mut Context<'_>) {
        current.ask(MoveStep::Abort, cx);
        if current.stage != Stage::Copying {
            self.flusher.settling.remove(&current.slot);
            self.reopen(current.slot);
            // Records may have been deleted meanwhile, of which the manifest is to hear.
            self.departures.pause = Some(cx.now.instant);
        }
    }

    /// The metadata say that a log is elsewhere.
    pub(crate) fn depart(&mut self, slot: LogSlot, cx: &Context<'_>) {
        if let Some(log) = self.take_log(slot) {
            self.deleted_files.add_log(cx.now.instant, log);
        }
    }
}
