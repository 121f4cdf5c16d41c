//! One log being compacted. First the keys of what has not been cleaned are gathered, as many as
//! there is memory for; then its segments are written anew up to there, one group after the other:
//!
//! piece read → filtered by a job → blocks written → … → file cut to its length → its index written
//! → barrier → in the place of the old segments → manifest → their files go as deleted ones do
//!
//! A crash leaves the old files and part of a new one, which the next start removes, or the new one
//! and some of the old, likewise (`boot/replay.rs`).

mod sources;

use std::collections::VecDeque;
use std::sync::Arc;

use corelog_mem::SlabSlice;

use crate::cleaner::{
    CleanedFile, Filter, Filtered, Gather, Gathered, Left, OffsetMap, Rules, Uncleanable, Work,
    Worked,
};
use crate::id::{AgingTime, EffectId, Instant, Offset, Timestamp, TopicPartition};
use crate::invariant;
use crate::io::context::Context;
use crate::io::effect::{Durability, FileAction, Notice, ReadFile, ReadIndex, WriteSegment};
use crate::io::event::{Failure, Health, Outcome};
use crate::io::job::{Job, RunJob};
use crate::log::{Dirt, Log, Source, Trim, whole_index};
use crate::position::{Layout, Position};
use crate::storage::backlog::Effort;
use crate::storage::cleaning_step::{CleanerView, Progress, Stage, Step, Stopped};
use crate::storage::merge::Lacks;
use crate::storage::reading::Reading;
use crate::storage::{LogSlot, Operation};

/// A log being compacted.
#[derive(Debug)]
pub(super) struct Cleaning {
    slot: LogSlot,
    partition: TopicPartition,
    layout: Layout,
    /// Records before this offset were cleaned before.
    from: Offset,
    /// Those before this one are: all that could be, unless there is no memory for their keys.
    until: Offset,
    rules: Rules,
    map: Arc<OffsetMap>,
    /// Whether a full map ends the compaction, so that it restarts with a larger one.
    may_grow: bool,
    /// Disk space for the compactions in this directory that started earlier.
    earlier_copy_bytes: u64,
    reading: Reading,
    effort: Effort,
    stage: Stage,
    /// Segments that are still to be written anew.
    rest: VecDeque<Source>,
    /// What those before them have left of transactions.
    left: Left,
    /// Whether the segment is filtered only to learn the size of its new file.
    is_dry_run: bool,
    /// The number of segments that a dry run has found to fit into the file; 0 without one.
    measured: usize,
    /// Whether a whole copy of some segment did not fit when the first file began.
    lacks_room: bool,
    /// The disk space for the smallest of the segments that were skipped.
    needs_room: Option<u64>,
    /// Effects and jobs that have not ended.
    under_way: u32,
    /// It goes on no more: it ends when nothing is under way.
    stopped: Option<Stopped>,
    /// When the step under way began, and bytes read and written in it.
    began: Instant,
    moved: u64,
}

impl Cleaning {
    /// Begins to compact a log.
    pub(super) fn new(
        (slot, log): (LogSlot, &Log),
        dirt: Dirt,
        (map, may_grow, effort): (OffsetMap, bool, Effort),
        time: AgingTime,
        cx: &Context<'_>,
    ) -> Cleaning {
        let retention = log.config().compaction.delete_retention_ms;
        let horizon = Timestamp(time.wall.0.saturating_add_unsigned(retention));
        // A tombstone may stay too long, but not go too early.
        let now = time.for_delay(retention);
        Cleaning {
            slot,
            partition: log.partition(),
            layout: log.layout(),
            from: dirt.from,
            until: dirt.until,
            rules: Rules { now, horizon, ..Rules::default() },
            map: Arc::new(map),
            may_grow,
            earlier_copy_bytes: 0,
            reading: Reading::of(log.sources(dirt.from, dirt.until)),
            effort,
            stage: Stage::Producers(None),
            rest: VecDeque::new(),
            left: Left::default(),
            is_dry_run: false,
            measured: 0,
            lacks_room: false,
            needs_room: None,
            under_way: 0,
            stopped: None,
            began: cx.now.instant,
            moved: 0,
        }
    }

    /// Begins to trim a log's first segment: a compaction without keys.
    pub(super) fn trim(
        log: (LogSlot, &Log),
        Trim { source, start }: Trim,
        buffers: (OffsetMap, bool, Effort),
        cx: &Context<'_>,
    ) -> Cleaning {
        let until = source.end.next_offset;
        let dirt = Dirt { from: until, until, ..Dirt::default() };
        let mut cleaning = Cleaning::new(log, dirt, buffers, cx.now.wall.into(), cx);
        (cleaning.rules.trims_before, cleaning.stage) = (Some(start), Stage::Gathering);
        cleaning
    }

    pub(super) fn slot(&self) -> LogSlot {
        self.slot
    }

    pub(super) fn has_kept_expired(&self) -> bool {
        self.left.has_kept_expired
    }

    pub(super) fn set_effort(&mut self, effort: Effort) {
        self.effort = effort;
    }

    pub(super) fn set_earlier_copy_bytes(&mut self, bytes: u64) {
        self.earlier_copy_bytes = bytes;
    }

    /// The number of its keys, once all are gathered.
    pub(super) fn keys(&self) -> Option<u64> {
        matches!(self.stage, Stage::Writing(_) | Stage::Replaced).then(|| self.map.len() as u64)
    }

    /// What the file that is being made has yet to get.
    pub(super) fn lacks(&self) -> Lacks {
        match &self.stage {
            Stage::Writing(merge) => merge.lacks,
            Stage::Producers(_) | Stage::Aborted(_) | Stage::Gathering | Stage::Replaced => {
                Lacks::Batches
            }
        }
    }

    /// Ends the process unless it waits either for effects and jobs or for the end of a pause.
    pub(super) fn check_progress(&self, is_paused: bool, is_stopping: bool) {
        let count = self.under_way;
        let holds = if is_paused { count == 0 } else { count > 0 || is_stopping };
        invariant::check(self.partition, holds, || {
            format!("a cleaning has {count} effects in flight, and paused is {is_paused}")
        });
    }

    /// Something of the cleaning begins.
    fn begin_effect(
        &mut self,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Result<EffectId, Stopped> {
        self.goes_on(view)?;
        self.under_way += 1;
        Ok(Operation::Cleaning.begin(view.pending, cx))
    }

    /// An effect that the cleaning waited for has ended.
    pub(super) fn on_cleaning(
        &mut self,
        outcome: Outcome,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Step {
        self.under_way -= 1;
        self.goes_on(view)?;
        if self.reading.take_index(&view.logs[&self.slot].log, &outcome)? {
            return self.next_piece(view, cx);
        }
        self.reading.verify(self.slot, &outcome, view)?;
        match outcome {
            Outcome::Read(_) if self.reading.pass_unwanted() => self.next_piece(view, cx),
            Outcome::Read(bytes) => self.take_piece(bytes, view, cx),
            Outcome::Done => self.written(self.lacks(), view, cx),
            Outcome::Failed(Failure::Full) => Err(Stopped::Failed("the disk is full".to_owned())),
            Outcome::Failed(failure) => Err(Stopped::Failed(format!("{failure:?}"))),
        }
    }

    /// A job of the cleaning has ended.
    pub(super) fn on_worked(
        &mut self,
        worked: Result<Worked, Uncleanable>,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Step {
        self.under_way -= 1;
        match worked.inspect_err(|_| self.reading.suspect(self.slot, view))? {
            Worked::Freed => unreachable!("keys are freed after the end of a compaction"),
            Worked::Gathered(gathered) => self.take_keys(gathered, view),
            Worked::Filtered(filtered) => self.take_filtered(filtered, view, cx),
        }
    }

    /// Ends a cleaning that cannot go on, once nothing of it is under way: what comes of that would
    /// be taken for the next one's. What it has written is removed.
    pub(super) fn settle(
        &mut self,
        stopped: Option<Stopped>,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Option<Stopped> {
        self.stopped = self.stopped.take().or(stopped);
        if self.under_way > 0 {
            return None;
        }
        let stopped = self.stopped.take()?;
        if let Stage::Writing(merge) = &self.stage {
            let id = Operation::Nothing.begin(view.pending, cx);
            cx.file(id, FileAction::RemoveSegment(merge.segment));
        }
        let stopped = match (stopped, self.reading.place()) {
            (Stopped::Failed(why), Some((file, at))) => {
                Stopped::Failed(format!("{why}, from byte {at} of {file} on"))
            }
            (stopped, _) => stopped,
        };
        if let Some(why) = stopped.failure() {
            cx.notice(Notice::Uncleanable(self.partition, why));
        }
        Some(stopped)
    }

    /// Frees what may be large, as a job.
    pub(super) fn free(self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) {
        let id = Operation::Cleaning.begin(view.pending, cx);
        let job = Job::Clean(Box::new(Work::Free(self.map, self.rules)), self.effort.priority);
        cx.fx.jobs.push(RunJob { id, job });
    }

    /// `Ok` if its log is still what it was and the shard goes on.
    pub(super) fn goes_on(&self, view: &CleanerView<'_>) -> Result<(), Stopped> {
        let is_over = view.is_offline || view.is_stopping;
        let stored = view.logs.get(&self.slot).ok_or(Stopped::Changed)?;
        let is_same = stored.log.layout() == self.layout && stored.is_open();
        let is_over = is_over || view.departing == Some(self.slot);
        let is_over = is_over || stored.health != Health::Online;
        let is_wanted =
            stored.log.config().compaction.compacts || self.rules.trims_before.is_some();
        match is_same && is_wanted && !is_over && self.stopped.is_none() {
            true => Ok(()),
            false => Err(Stopped::Changed),
        }
    }

    /// Reads the next piece of a segment, or goes on with what comes behind them.
    pub(super) fn next_piece(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) -> Step {
        self.goes_on(view)?;
        self.began = cx.now.instant;
        if self.stage.look_up(&view.logs[&self.slot].log, &mut self.rules) {
            return Ok(Progress::Paused { began: self.began, bytes: 0, is_busy: false });
        }
        if let Some(segment) = self.reading.prepare(&view.logs[&self.slot].log)? {
            let id = self.begin_effect(view, cx)?;
            cx.fx.indexes.push(ReadIndex { id, segment });
            return Ok(Progress::Waiting);
        }
        if let Some((segment, at, len)) = self.reading.next(self.effort.piece_bytes) {
            let position = Position { segment: segment.base, at };
            if self.effort.reads_tail
                && self.reading.wants_batches()
                && let Some(bytes) = view.logs[&self.slot].log.in_memory(position, len)
                && bytes.len() == len as usize
            {
                let piece = bytes::Bytes::from(bytes);
                self.reading.verify(self.slot, &Outcome::Read(piece.clone()), view)?;
                return self.take_piece(piece, view, cx);
            }
            let id = self.begin_effect(view, cx)?;
            cx.fx.reads.push(ReadFile { id, segment, at, len });
            return Ok(Progress::Waiting);
        }
        match &self.stage {
            Stage::Writing(_) => self.next_source(view, cx),
            _ => self.next_group(view, cx),
        }
    }

    /// Has a job read a piece of a segment.
    fn take_piece(
        &mut self,
        piece: bytes::Bytes,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Step {
        let id = self.begin_effect(view, cx)?;
        let work = match &mut self.stage {
            Stage::Writing(merge) => {
                // Retries that lack room do not move `from`, and must keep their own horizons.
                let source = merge.sources.last().expect("a segment is being read");
                let is_rewritten = self.lacks_room && source.segment.generation.cleaning > 0;
                let cleaned = if is_rewritten { source.end.next_offset } else { self.from };
                let (map, rules) = (self.map.clone(), Rules { cleaned, ..self.rules.clone() });
                let empty = CleanedFile::new(merge.file.spacing, Left::default());
                let file = std::mem::replace(&mut merge.file, empty);
                Work::Filter(Filter { map, rules, file, piece })
            }
            // What the job changes it has for itself: it would be copied.
            _ => {
                let map = std::mem::take(&mut self.map);
                let aborted = self.rules.aborted.clone();
                Work::Gather(Gather { map, from: self.from, aborted, piece })
            }
        };
        cx.fx.jobs.push(RunJob { id, job: Job::Clean(Box::new(work), self.effort.priority) });
        Ok(Progress::Waiting)
    }

    /// More keys are known, or all that there is memory for.
    fn take_keys(&mut self, gathered: Gathered, view: &CleanerView<'_>) -> Step {
        let Gathered { map, taken, is_full } = gathered;
        self.map = map;
        self.goes_on(view)?;
        if is_full {
            // A batch's checksum does not cover its base offset.
            if !(self.from..=self.until).contains(&self.map.end()) {
                return Err(Uncleanable::Damaged(taken.bytes).into());
            }
            if self.may_grow && self.until.0.abs_diff(self.from.0) > self.map.len() as u64 {
                return Err(Stopped::NeedsLargerLoan);
            }
            self.until = self.map.end();
            self.reading.end_at(taken);
        } else {
            self.reading.advance(taken).ok_or(Uncleanable::Damaged(taken.bytes))?;
        }
        self.moved += taken.bytes;
        self.pause_cleaning(view)
    }

    /// What is left of a piece goes to the file.
    fn take_filtered(
        &mut self,
        filtered: Filtered,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Step {
        self.goes_on(view)?;
        let Filtered { file, blocks, taken } = filtered;
        self.reading.advance(taken).ok_or(Uncleanable::Damaged(taken.bytes))?;
        self.moved += taken.bytes;
        let merge = self.stage.merge(self.partition);
        merge.file = CleanedFile { differs: file.differs || self.reading.needs_rewrite(), ..file };
        if self.rules.trims_before.is_some() && !merge.file.differs && !merge.file.is_empty() {
            // The segment begins with a live record. Nothing has been written.
            self.stage = Stage::Replaced;
            return self.next_group(view, cx);
        }
        match blocks.filter(|_| !self.is_dry_run) {
            Some(blocks) => self.write_cleaned(blocks, view, cx),
            None => self.pause_cleaning(view),
        }
    }

    /// Writes the next whole blocks of the file; the last of them end where `whole` does.
    fn write_cleaned(
        &mut self,
        blocks: SlabSlice,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Step {
        let id = self.begin_effect(view, cx)?;
        self.moved += blocks.len() as u64;
        let merge = self.stage.merge(self.partition);
        let at = match merge.lacks {
            Lacks::Batches => merge.file.whole - blocks.len() as u64,
            Lacks::Ends(_) | Lacks::Barrier => merge.file.whole,
        };
        let segment = merge.segment;
        let (bytes, durability) = (vec![blocks], Durability::AtBarrier);
        cx.fx.segments.push(WriteSegment { id, segment, at, bytes, durability, reach: at });
        Ok(Progress::Waiting)
    }

    /// All batches of the file are made, and written but for the last block.
    fn end_file(
        &mut self,
        last: Option<SlabSlice>,
        view: &mut CleanerView<'_>,
        cx: &mut Context<'_>,
    ) -> Step {
        self.goes_on(view)?;
        let merge = self.stage.merge(self.partition);
        merge.lacks = Lacks::Ends(0);
        if merge.sources.len() == 1 && !merge.file.differs {
            // It would be the same.
            let segment = merge.segment;
            self.left = std::mem::take(&mut merge.file.transactions);
            self.stage = Stage::Replaced;
            let id = Operation::Nothing.begin(view.pending, cx);
            cx.file(id, FileAction::RemoveSegment(segment));
            return self.next_group(view, cx);
        }
        match last {
            Some(last) => self.write_cleaned(last, view, cx),
            None => self.written(Lacks::Ends(0), view, cx),
        }
    }

    /// Something has been written that the file lacked.
    fn written(&mut self, lacks: Lacks, view: &mut CleanerView<'_>, cx: &mut Context<'_>) -> Step {
        self.goes_on(view)?;
        let merge = self.stage.merge(self.partition);
        match lacks {
            Lacks::Batches => return self.pause_cleaning(view),
            Lacks::Ends(0) => {
                merge.lacks = Lacks::Ends(2);
                let (segment, bytes) = (merge.segment, merge.file.len());
                let file = &merge.file;
                let pages = whole_index(segment.base, &file.points, file.spacing, bytes);
                let ends =
                    [FileAction::Truncate(segment, bytes), FileAction::WriteIndex(segment, pages)];
                for end in ends {
                    let id = self.begin_effect(view, cx)?;
                    cx.file(id, end);
                }
            }
            Lacks::Ends(1) => {
                merge.lacks = Lacks::Barrier;
                let id = self.begin_effect(view, cx)?;
                cx.file(id, FileAction::Barrier);
            }
            Lacks::Ends(more) => merge.lacks = Lacks::Ends(more - 1),
            Lacks::Barrier => return self.replace_segments(view, cx),
        }
        Ok(Progress::Waiting)
    }

    /// The file is durable: it takes the place of what it was made of.
    fn replace_segments(&mut self, view: &mut CleanerView<'_>, cx: &mut Context<'_>) -> Step {
        let stored = view.logs.get_mut(&self.slot).ok_or(Stopped::Changed)?;
        let merge = self.stage.merge(self.partition);
        let cleaned = merge.cleaned();
        let freed = stored.log.replace(&merge.sources, cleaned).ok_or(Stopped::Changed)?;
        self.left = std::mem::take(&mut merge.file.transactions);
        stored.log.raise_purged(self.left.purged);
        stored.log.forget_aborted(&self.left.markers_gone);
        self.layout = stored.log.layout();
        view.memory.freed(freed);
        let slot = self.slot;
        for source in &merge.sources {
            let base = source.segment.base;
            view.memory.index_unloaded(view.indexes.forget_segment(slot, base));
        }
        // The file is the log's from now on.
        self.stage = Stage::Replaced;
        view.starts.insert(slot);
        self.next_group(view, cx)
    }

    /// Lets others go first.
    fn pause_cleaning(&mut self, view: &CleanerView<'_>) -> Step {
        let is_busy = view.memory.dirty() > 0;
        self.goes_on(view)?;
        Ok(Progress::Paused { began: self.began, bytes: std::mem::take(&mut self.moved), is_busy })
    }
}
