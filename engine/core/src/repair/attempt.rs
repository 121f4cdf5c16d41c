//! One attempt to replace damaged segments, with one effect in flight at a time:
//!
//! piece read or fetched → checked by a job → blocks written → … → file truncated → index written
//! → barrier → the files replace the old segments
//!
//! A crash before the manifest has the new files leaves the old ones, as in a compaction.

use std::collections::VecDeque;

use bytes::Bytes;
use corelog_mem::SlabSlice;

use crate::file::SegmentId;
use crate::id::{EffectId, Offset};
use crate::io::context::Context;
use crate::io::effect::{Durability, FileAction, Quarantine, ReadFile, ReadIndex, WriteSegment};
use crate::io::event::{Event, Failure, Outcome};
use crate::io::job::{Finished, Job, RunJob};
use crate::io::notice::remote::Stall;
use crate::io::notice::repair::{Obstacle, RepairNotice};
use crate::log::{Replacement, Source};
use crate::remote_reads::Miss;
use crate::repair::peers::Peers;
use crate::rewrite::{Input, Need, Output, Recipe, Rejection, Rewrite, Rewritten};
use crate::storage::{LogSlot, Storage};

/// A change of the disk that precedes the rewrite's next step.
#[derive(Debug)]
enum Change {
    Blocks(SegmentId, u64, SlabSlice),
    File(FileAction),
}

/// The purpose of the effect in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// A read, a skip, or the job after them.
    Own,
    /// A fetch, or the job after it.
    Peer,
    /// A download, or the job after it.
    Store,
    /// The read of the index file, which has the offset checksums.
    Index,
    Write,
    Barrier,
}

/// The state of an attempt after a step.
#[derive(Debug)]
pub(super) enum Progress {
    Awaits(EffectId),
    /// It needs the batches of the object store from this offset on.
    Downloads(Offset),
    /// The log has the new files. The notice is due once the manifest has them too.
    Replaced(RepairNotice),
}

#[derive(Debug)]
pub(super) struct Attempt {
    slot: LogSlot,
    sources: Vec<Source>,
    /// `None` while a job has it.
    rewrite: Option<Rewrite>,
    peers: Peers,
    asks_store: bool,
    has_used_store: bool,
    is_store_silent: bool,
    /// The store has sent sound batches, and the patch has not taken them.
    is_unproven: bool,
    /// Why the replicas have not supplied the offset for which the store is asked.
    lack: Option<Obstacle>,
    /// Whether all transactions of the segments had ended at the start.
    was_decided: bool,
    /// The file that is being built; `None` after the last.
    file: Option<SegmentId>,
    sealed: Replacement,
    changes: VecDeque<Change>,
    awaited: Awaited,
    needs_index: bool,
}

impl Attempt {
    pub(super) fn new(
        (slot, sources): (LogSlot, Vec<Source>),
        recipe: Recipe,
        (peers, has_store): (Peers, bool),
        storage: &mut Storage,
    ) -> Result<Attempt, Obstacle> {
        if !storage.has_room_for(sources.iter().map(|source| source.end.bytes).sum()) {
            return Err(Obstacle::Disk(Failure::Full));
        }
        let log = storage.any_log_mut(slot);
        let first = log.segment_of(sources[0].segment.base);
        let needs_index = matches!(recipe, Recipe::Patch(_))
            && log.may_have_gaps(first)
            && first.index.loaded().is_none();
        Ok(Attempt {
            slot,
            asks_store: has_store && matches!(recipe, Recipe::Patch(_)),
            has_used_store: false,
            is_store_silent: false,
            is_unproven: false,
            lack: None,
            rewrite: Some(Rewrite { recipe, output: Output::new(log.config().index_spacing) }),
            peers,
            was_decided: Replacement::is_decided(log, sources[sources.len() - 1].end.next_offset),
            file: Some(log.next_cleaned(sources[0].segment)),
            sources,
            sealed: Replacement::default(),
            changes: VecDeque::new(),
            awaited: Awaited::Own,
            needs_index,
        })
    }

    pub(super) fn slot(&self) -> LogSlot {
        self.slot
    }

    pub(super) fn is_unproven(&self) -> bool {
        self.is_unproven
    }

    /// Whether the store and all other replicas have said what they have.
    pub(super) fn has_heard_all(&self, cx: &Context<'_>) -> bool {
        !self.is_store_silent && self.peers.have_all_answered(self.sources[0].segment.partition, cx)
    }

    /// The effect in flight has ended.
    pub(super) fn on_event(
        &mut self,
        event: Event,
        storage: &mut Storage,
        cx: &mut Context<'_>,
    ) -> Result<Progress, Obstacle> {
        match (event, self.awaited) {
            (Event::Done(_, outcome), Awaited::Index) => {
                if let Outcome::Read(file) = outcome
                    && let Ok(log) = storage.log(self.slot)
                    && log.has_bytes(self.sources[0].segment, 0)
                    && let Some(Rewrite { recipe: Recipe::Patch(patch), .. }) = &mut self.rewrite
                {
                    patch.take_index(log, &file);
                }
                self.advance(storage, cx)
            }
            (Event::Done(_, Outcome::Read(bytes)), _) => Ok(self.run(Input::Own(bytes), cx)),
            (Event::Done(..), Awaited::Own) => Ok(self.run(Input::Own(Bytes::new()), cx)),
            (Event::Done(_, Outcome::Done), _) => self.advance(storage, cx),
            (Event::Done(_, Outcome::Failed(failure)), awaited) => {
                if awaited == Awaited::Barrier {
                    storage.fail_directory(failure, cx);
                }
                Err(Obstacle::Disk(failure))
            }
            (Event::Peer(_, result), _) => {
                let input = self.peers.input(result);
                let has_batches = matches!(&input, Input::Peer(batches, _) if !batches.is_empty());
                // A patch checks each batch's epoch. A copy cannot, and takes only committed ones.
                let is_copy = matches!(self.rewrite, Some(Rewrite { recipe: Recipe::Copy(_), .. }));
                if is_copy && has_batches && self.peers.high_watermark < self.end() {
                    return Err(Obstacle::Undecided);
                }
                Ok(self.run(input, cx))
            }
            (Event::Finished(_, Finished::Rewritten(rewritten)), _) => {
                self.take(*rewritten)?;
                self.advance(storage, cx)
            }
            (event, awaited) => unreachable!("a repair awaits {awaited:?}, and gets {event:?}"),
        }
    }

    fn run(&mut self, input: Input, cx: &mut Context<'_>) -> Progress {
        let (id, rewrite) = (cx.next_effect(), self.rewrite.take().expect("no job runs"));
        cx.fx.jobs.push(RunJob { id, job: Job::Rewrite(Box::new(rewrite), input) });
        Progress::Awaits(id)
    }

    fn take(&mut self, Rewritten { rewrite, result }: Rewritten) -> Result<(), Obstacle> {
        self.rewrite = Some(rewrite);
        match result {
            Ok(blocks) => {
                let file = self.file.expect("a file is being built");
                self.changes.extend(blocks.map(|(at, blocks)| Change::Blocks(file, at, blocks)));
                if self.awaited == Awaited::Peer {
                    self.peers.accept();
                } else if self.awaited == Awaited::Store {
                    (self.lack, self.has_used_store, self.is_unproven) = (None, true, false);
                }
            }
            Err(Rejection::MoreDamage(offset)) => return Err(Obstacle::MoreDamage(offset)),
            Err(_) if self.awaited == Awaited::Store => {}
            Err(rejection) => self.peers.reject(rejection == Rejection::Compacted),
        }
        Ok(())
    }

    /// Requests the next effect, or replaces the segments.
    pub(super) fn advance(
        &mut self,
        storage: &mut Storage,
        cx: &mut Context<'_>,
    ) -> Result<Progress, Obstacle> {
        let (first, log) = (self.sources[0].segment, storage.log(self.slot));
        let is_same = log.is_ok_and(|log| log.sources(first.base, self.end()) == self.sources);
        if !is_same || !storage.is_free(self.slot) {
            return Err(Obstacle::Changed);
        }
        if std::mem::take(&mut self.needs_index) {
            self.awaited = Awaited::Index;
            let id = cx.next_effect();
            cx.fx.indexes.push(ReadIndex { id, segment: first });
            return Ok(Progress::Awaits(id));
        }
        if let Some(change) = self.changes.pop_front() {
            // The copy of a less compacted log is larger than the own segments.
            return match storage.has_room_for(1) {
                true => Ok(self.request(change, cx)),
                false => Err(Obstacle::Disk(Failure::Full)),
            };
        }
        let Some(file) = self.file else { return self.replace(storage).map(Progress::Replaced) };
        self.awaited = Awaited::Own;
        let rewrite = self.rewrite.as_ref().expect("no job runs");
        match rewrite.need() {
            Need::Read(segment, at, len) => {
                let id = cx.next_effect();
                cx.fx.reads.push(ReadFile { id, segment, at, len });
                Ok(Progress::Awaits(id))
            }
            Need::Fetch(offset) => self.fetch(offset, cx),
            Need::Seal(until) => {
                self.seal(file, until, storage);
                self.advance(storage, cx)
            }
        }
    }

    /// Asks the other replicas for an offset, and then the object store.
    fn fetch(&mut self, offset: Offset, cx: &mut Context<'_>) -> Result<Progress, Obstacle> {
        let obstacle = match self.lack.take() {
            Some(obstacle) => obstacle,
            None => match self.peers.fetch(self.sources[0].segment.partition, offset, cx) {
                Ok(id) => {
                    self.awaited = Awaited::Peer;
                    return Ok(Progress::Awaits(id));
                }
                Err(obstacle) if self.asks_store => {
                    (self.lack, self.awaited) = (Some(obstacle), Awaited::Store);
                    return Ok(Progress::Downloads(offset));
                }
                Err(obstacle) => obstacle,
            },
        };
        match obstacle {
            Obstacle::NoCopy(_) | Obstacle::Compacted(_) if self.may_drop() => {
                Ok(self.run(Input::Lost, cx))
            }
            obstacle => Err(obstacle),
        }
    }

    fn may_drop(&self) -> bool {
        let Some(Rewrite { recipe: Recipe::Patch(patch), .. }) = &self.rewrite else {
            return false;
        };
        patch.may_drop()
    }

    /// Takes the result of a poll for [`Progress::Downloads`].
    pub(super) fn on_download(
        &mut self,
        (offset, result): (Offset, Result<Bytes, Miss>),
        storage: &Storage,
        cx: &mut Context<'_>,
    ) -> Result<Progress, Obstacle> {
        let log = storage.log(self.slot).map_err(|_| Obstacle::Changed)?;
        self.is_store_silent = matches!(result, Err(Miss::Failed(Stall::Store(..), _)));
        match result {
            Ok(batches) => {
                self.is_unproven = !batches.is_empty();
                Ok(self.run(Input::Stored(batches), cx))
            }
            Err(Miss::Pending) => Ok(Progress::Downloads(offset)),
            // An outage must delay neither a copy from a replica nor a rebuild.
            Err(Miss::Failed(stall @ Stall::Store(..), _)) => Err(match self.lack.take() {
                Some(Obstacle::NoCopy(_)) if offset < log.high_watermark_offset() => {
                    Obstacle::Store(stall)
                }
                Some(obstacle) if !self.may_drop() => obstacle,
                _ => Obstacle::Store(stall),
            }),
            Err(Miss::Failed(_, offsets)) => Ok(self.run(Input::Unstored(offsets.end), cx)),
        }
    }

    fn end(&self) -> Offset {
        self.sources[self.sources.len() - 1].end.next_offset
    }

    fn request(&mut self, change: Change, cx: &mut Context<'_>) -> Progress {
        let is_barrier = matches!(change, Change::File(FileAction::Barrier));
        self.awaited = if is_barrier { Awaited::Barrier } else { Awaited::Write };
        let id = cx.next_effect();
        match change {
            Change::Blocks(segment, at, blocks) => {
                let (bytes, durability) = (vec![blocks], Durability::AtBarrier);
                cx.fx.segments.push(WriteSegment { id, segment, at, bytes, durability, reach: at });
            }
            Change::File(action) => cx.file(id, action),
        }
        Progress::Awaits(id)
    }

    fn seal(&mut self, file: SegmentId, until: Offset, storage: &mut Storage) {
        let is_last = until >= self.end();
        let rewrite = self.rewrite.as_mut().expect("no job runs");
        let (last, index, sealed) = rewrite.output.seal(file);
        self.changes.extend(last.map(|(at, block)| Change::Blocks(file, at, block)));
        let mut actions =
            vec![FileAction::Truncate(file, sealed.bytes), FileAction::WriteIndex(file, index)];
        let kept =
            self.sources.iter().take_while(|_| is_last).filter(|one| match &rewrite.recipe {
                Recipe::Copy(copy) => copy.lacks_part_of(one),
                Recipe::Patch(patch) => !patch.dropped().is_empty(),
            });
        actions.extend(kept.map(|one| FileAction::Quarantine(Quarantine::Segment(one.segment))));
        self.sealed.needs_compaction = match &mut rewrite.recipe {
            Recipe::Copy(copy) => {
                copy.begin_file();
                true
            }
            Recipe::Patch(patch) => patch.is_merged(),
        };
        let log = storage.any_log_mut(self.slot);
        self.sealed.files.push((log.sources(file.base, until), sealed));
        self.file = (!is_last).then(|| log.next_cleaned(log.segment_id(until)));
        actions.extend(self.file.is_none().then_some(FileAction::Barrier));
        self.changes.extend(actions.into_iter().map(Change::File));
    }

    fn replace(&mut self, storage: &mut Storage) -> Result<RepairNotice, Obstacle> {
        let (segment, end) = (self.sources[0].segment, self.end());
        let is_decided =
            self.was_decided && Replacement::is_decided(storage.any_log_mut(self.slot), end);
        let notice = match self.rewrite.take().expect("no job runs").recipe {
            Recipe::Patch(patch) => match patch.dropped() {
                [] => RepairNotice::Patched(segment, self.peers.used.clone(), self.has_used_store),
                dropped => RepairNotice::Skipped(segment, dropped.to_vec()),
            },
            Recipe::Copy(_) if self.peers.is_overtaken => return Err(Obstacle::Changed),
            Recipe::Copy(copy) if is_decided => {
                self.sealed.history = Some(copy.into_history(self.peers.purged));
                RepairNotice::Copied(end, self.peers.used[0])
            }
            Recipe::Copy(_) => return Err(Obstacle::Undecided),
        };
        storage.replace_segments(self.slot, std::mem::take(&mut self.sealed));
        Ok(notice)
    }

    /// Removes the files of a failed attempt.
    pub(super) fn abandon(self, storage: &mut Storage, cx: &mut Context<'_>) {
        for file in self.sealed.files.iter().map(|(_, file)| file.segment).chain(self.file) {
            storage.clean_up(FileAction::RemoveSegment(file), cx);
        }
    }
}
