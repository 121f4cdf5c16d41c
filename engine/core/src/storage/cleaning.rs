//! One log being compacted. First the keys of what has not been cleaned are gathered, as many as
//! there is memory for; then its segments are written anew up to there, one group after the other:
//!
//! piece read → filtered by a job → blocks written → … → file cut to its length → its index written
//! → barrier → in the place of the old segments → manifest → their files go as deleted ones do
//!
//! A crash leaves the old files and part of a new one, which the next start removes, or the new one
//! and some of the old, likewise (`boot/replay.rs`).

use std::collections::VecDeque;
use std::sync::Arc;

use corelog_mem::SlabSlice;

use crate::cleaner::{
    CleanedFile, Filter, Filtered, Gather, Gathered, LastOffsets, Left, OffsetMap, Rules,
    Uncleanable, Work, Worked,
};
use crate::id::{EffectId, Instant, Offset, ProducerId, Timestamp, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{Durability, FileAction, Notice, ReadFile, WriteSegment};
use crate::io::event::{Failure, FileName, Health, Outcome};
use crate::io::job::{Job, RunJob};
use crate::log::{CleanedSegment, Dirt, Source, whole_index};
use crate::position::Layout;
use crate::storage::merge::{Lacks, Merge};
use crate::storage::reading::Reading;
use crate::storage::{LogSlot, Operation, Storage};

/// Producers whose last records are looked up in one step.
const PRODUCERS: usize = if cfg!(test) { 2 } else { 10_000 };

/// A log being compacted.
#[derive(Debug)]
pub(super) struct Cleaning {
    pub(super) slot: LogSlot,
    partition: TopicPartition,
    layout: Layout,
    /// Records before this offset were cleaned before.
    from: Offset,
    /// Those before this one are: all that could be, unless there is no memory for their keys.
    until: Offset,
    rules: Rules,
    map: Arc<OffsetMap>,
    reading: Reading,
    stage: Stage,
    /// Segments that are still to be written anew.
    rest: VecDeque<Source>,
    /// What those before them have left of transactions.
    left: Left,
    /// Effects and jobs that have not ended.
    under_way: u32,
    /// It goes on no more: it ends when nothing is under way.
    stopped: Option<Stopped>,
    /// When the step under way began, and bytes read and written in it.
    began: Instant,
    moved: u64,
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a shard has one at a time")]
enum Stage {
    /// The last records of producers behind this one are still to be looked up.
    Producers(Option<ProducerId>),
    /// So are aborted transactions with markers from there on.
    Aborted(Offset),
    Gathering,
    Writing(Merge),
    /// The last file has taken its place, or was not needed.
    Replaced,
}

impl Cleaning {
    /// What the file that is being made has yet to get.
    fn lacks(&self) -> Lacks {
        match &self.stage {
            Stage::Writing(merge) => merge.lacks,
            Stage::Producers(_) | Stage::Aborted(_) | Stage::Gathering | Stage::Replaced => {
                Lacks::Batches
            }
        }
    }
}

/// What ends a cleaning before its time.
#[derive(Debug)]
pub(super) enum Stopped {
    /// The log is gone, or no longer what it was: nothing is wrong.
    Changed,
    /// This.
    Failed(String),
}

impl From<Uncleanable> for Stopped {
    fn from(why: Uncleanable) -> Stopped {
        Stopped::Failed(why.to_string())
    }
}

/// Whether a cleaning goes on.
type Step = Result<(), Stopped>;

impl Storage {
    /// Begins to compact a log.
    pub(super) fn begin_cleaning(
        &mut self,
        slot: LogSlot,
        dirt: Dirt,
        now: Timestamp,
        cx: &mut Context<'_>,
    ) {
        let Some(stored) = self.logs.get(&slot) else { return self.cleaner.wake() };
        let log = &stored.log;
        let retention = log.config().compaction.delete_retention_ms;
        let retention = i64::try_from(retention).unwrap_or(i64::MAX);
        // Whichever clock is ahead: a tombstone may stay too long, but not go too early.
        let horizon = Timestamp(now.max(cx.now.wall).0.saturating_add(retention));
        let limits = &self.cleaner.limits;
        self.cleaner.cleaning = Some(Cleaning {
            slot,
            partition: log.partition(),
            layout: log.layout(),
            from: dirt.from,
            until: dirt.until,
            rules: Rules { now, horizon, producers: Arc::default(), aborted: Arc::default() },
            map: Arc::new(OffsetMap::new(self.cleaner.secret, limits.map_bytes)),
            reading: Reading::of(log.sources(dirt.from, dirt.until)),
            stage: Stage::Producers(None),
            rest: VecDeque::new(),
            left: Left::default(),
            under_way: 0,
            stopped: None,
            began: cx.now.instant,
            moved: 0,
        });
        self.clean_on(cx);
    }

    /// The next step, after a pause or at once.
    pub(super) fn clean_on(&mut self, cx: &mut Context<'_>) {
        let step = self.next_piece(cx);
        self.settle_step(step, cx);
    }

    /// Something of the cleaning begins.
    fn begin_effect(&mut self, cx: &mut Context<'_>) -> Result<EffectId, Stopped> {
        self.cleaning()?.under_way += 1;
        Ok(self.begin(Operation::Cleaning, cx))
    }

    /// The shard is offline: nothing is cleaned any more.
    pub(super) fn abandon_cleaning(&mut self, cx: &mut Context<'_>) {
        self.settle_step(Err(Stopped::Changed), cx);
    }

    /// An effect that the cleaning waited for has ended.
    pub(super) fn on_cleaning(&mut self, outcome: Outcome, cx: &mut Context<'_>) {
        let Some(cleaning) = &mut self.cleaner.cleaning else { return };
        cleaning.under_way -= 1;
        let lacks = cleaning.lacks();
        if let (Outcome::Failed(failure), Lacks::Barrier) = (&outcome, lacks) {
            // What it has lost, nobody knows, whatever has become of this log meanwhile.
            cx.notice(Notice::DirectoryOffline(FileName::Directory, *failure));
            self.go_offline(cx);
        }
        let step = self.take_outcome(lacks, outcome, cx);
        self.settle_step(step, cx);
    }

    /// A job of the cleaning has ended.
    pub(crate) fn on_worked(
        &mut self,
        id: EffectId,
        worked: Result<Worked, Uncleanable>,
        cx: &mut Context<'_>,
    ) {
        let Some(Operation::Cleaning) = self.pending.remove(&id) else { return };
        self.cleaner.cleaning.iter_mut().for_each(|cleaning| cleaning.under_way -= 1);
        let step = match worked {
            Ok(Worked::Freed) => Ok(()),
            Ok(Worked::Gathered(gathered)) => self.take_keys(gathered, cx),
            Ok(Worked::Filtered(filtered)) => self.take_filtered(filtered, cx),
            Err(why) => Err(why.into()),
        };
        self.settle_step(step, cx);
    }

    /// Ends a cleaning that cannot go on, once nothing of it is under way: what comes of that would
    /// be taken for the next one's. What it has written is removed.
    fn settle_step(&mut self, step: Step, cx: &mut Context<'_>) {
        let Some(cleaning) = &mut self.cleaner.cleaning else { return };
        if let Err(stopped) = step {
            cleaning.stopped.get_or_insert(stopped);
        }
        if cleaning.under_way > 0 {
            return;
        }
        let Some(stopped) = cleaning.stopped.take() else { return };
        let Some(cleaning) = self.cleaner.cleaning.take() else { return };
        if let Stage::Writing(merge) = cleaning.stage {
            let id = self.begin(Operation::Nothing, cx);
            cx.file(id, FileAction::RemoveSegment(merge.segment));
        }
        let stopped = match (stopped, cleaning.reading.place()) {
            (Stopped::Failed(why), Some((file, at))) => {
                Stopped::Failed(format!("{why}, from byte {at} of {file} on"))
            }
            (stopped, _) => stopped,
        };
        if let Stopped::Failed(why) = &stopped {
            cx.notice(Notice::Uncleanable(cleaning.partition, why.clone()));
        }
        self.cleaner.ended(cleaning.slot, Err(stopped), cx.now.instant);
        self.free(cleaning.map, cleaning.rules, cx);
    }

    /// Frees what may be large, as a job.
    fn free(&mut self, keys: Arc<OffsetMap>, rules: Rules, cx: &mut Context<'_>) {
        let id = self.begin(Operation::Nothing, cx);
        cx.fx.jobs.push(RunJob { id, job: Job::Clean(Box::new(Work::Free(keys, rules))) });
    }

    /// The cleaning under way, if its log is still what it was and the shard goes on.
    fn cleaning(&mut self) -> Result<&mut Cleaning, Stopped> {
        let is_over = self.is_offline() || self.flusher.is_stopping();
        let cleaning = self.cleaner.cleaning.as_mut().ok_or(Stopped::Changed)?;
        let stored = self.logs.get(&cleaning.slot).ok_or(Stopped::Changed)?;
        let is_same = stored.log.layout() == cleaning.layout && stored.is_open();
        let is_over = is_over || self.departures.is_at(cleaning.slot);
        let is_wanted = stored.log.config().compaction.compacts && stored.health == Health::Online;
        match is_same && is_wanted && !is_over && cleaning.stopped.is_none() {
            true => Ok(cleaning),
            false => Err(Stopped::Changed),
        }
    }

    /// Reads the next piece of a segment, or goes on with what comes behind them.
    fn next_piece(&mut self, cx: &mut Context<'_>) -> Step {
        let piece = self.cleaner.limits.piece_bytes;
        let cleaning = self.cleaning()?;
        cleaning.began = cx.now.instant;
        match cleaning.stage {
            Stage::Producers(after) => return self.look_up_producers(after, cx),
            Stage::Aborted(from) => return self.look_up_aborted(from, cx),
            _ => {}
        }
        if let Some((segment, at, len)) = cleaning.reading.next(piece) {
            let id = self.begin_effect(cx)?;
            cx.fx.reads.push(ReadFile { id, segment, at, len });
            return Ok(());
        }
        match &cleaning.stage {
            Stage::Writing(_) => self.next_source(cx),
            _ => self.next_group(cx),
        }
    }

    /// Adds the next segment to the file if that has room; else ends it.
    fn next_source(&mut self, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaner.cleaning.as_mut().ok_or(Stopped::Changed)?;
        let stored = self.logs.get(&cleaning.slot).ok_or(Stopped::Changed)?;
        let Stage::Writing(merge) = &mut cleaning.stage else { return Err(Stopped::Changed) };
        let next = cleaning.rest.front().copied();
        let has_room = |next: &Source| self.disk.has_room_for(merge.file.len() + next.end.bytes);
        let next = next.filter(has_room);
        if let Some(next) = next.filter(|next| merge.add(*next, stored.log.config().segment_bytes))
        {
            cleaning.rest.pop_front();
            cleaning.reading = Reading::of(vec![next]);
            return self.next_piece(cx);
        }
        let last = merge.end(&mut cleaning.rest);
        self.end_file(last, cx)
    }

    /// The last records of some more producers.
    fn look_up_producers(&mut self, after: Option<ProducerId>, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaner.cleaning.as_mut().ok_or(Stopped::Changed)?;
        let stored = self.logs.get(&cleaning.slot).ok_or(Stopped::Changed)?;
        let some = stored.log.producers().last_offsets(after).take(PRODUCERS);
        let some: LastOffsets = some.collect();
        let last = some.last_key_value().map(|(id, _)| *id).filter(|_| some.len() == PRODUCERS);
        Arc::make_mut(&mut cleaning.rules.producers).extend(some);
        let next = Stage::Aborted(Offset::ZERO);
        cleaning.stage = last.map_or(next, |last| Stage::Producers(Some(last)));
        self.cleaner.pause(cx.now.instant, cx.now.instant, 0, false);
        Ok(())
    }

    /// Some more aborted transactions.
    fn look_up_aborted(&mut self, from: Offset, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaner.cleaning.as_mut().ok_or(Stopped::Changed)?;
        let stored = self.logs.get(&cleaning.slot).ok_or(Stopped::Changed)?;
        let some = stored.log.aborted_from(from);
        let some = &some[..some.len().min(PRODUCERS)];
        let aborted = some.iter().map(|one| ((one.producer, one.last), one.first));
        Arc::make_mut(&mut cleaning.rules.aborted).extend(aborted);
        let last = some.last().filter(|_| some.len() == PRODUCERS);
        cleaning.stage = last.map_or(Stage::Gathering, |last| Stage::Aborted(last.last.plus(1)));
        self.cleaner.pause(cx.now.instant, cx.now.instant, 0, false);
        Ok(())
    }

    fn take_outcome(&mut self, lacks: Lacks, outcome: Outcome, cx: &mut Context<'_>) -> Step {
        self.cleaning()?;
        match outcome {
            Outcome::Read(bytes) => self.take_piece(bytes, cx),
            Outcome::Done => self.written(lacks, cx),
            Outcome::Failed(Failure::Full) => Err(Stopped::Failed("the disk is full".to_owned())),
            Outcome::Failed(failure) => Err(Stopped::Failed(format!("{failure:?}"))),
        }
    }

    /// Has a job read a piece of a segment.
    fn take_piece(&mut self, piece: bytes::Bytes, cx: &mut Context<'_>) -> Step {
        let id = self.begin_effect(cx)?;
        let cleaning = self.cleaning()?;
        let work = match &mut cleaning.stage {
            Stage::Writing(merge) => {
                let (map, rules) = (cleaning.map.clone(), cleaning.rules.clone());
                let empty = CleanedFile::new(merge.file.spacing, Left::default());
                let file = std::mem::replace(&mut merge.file, empty);
                Work::Filter(Filter { map, rules, file, piece })
            }
            // What the job changes it has for itself: it would be copied.
            _ => {
                let map = std::mem::take(&mut cleaning.map);
                let aborted = cleaning.rules.aborted.clone();
                Work::Gather(Gather { map, from: cleaning.from, aborted, piece })
            }
        };
        cx.fx.jobs.push(RunJob { id, job: Job::Clean(Box::new(work)) });
        Ok(())
    }

    /// More keys are known, or all that there is memory for.
    fn take_keys(&mut self, gathered: Gathered, cx: &mut Context<'_>) -> Step {
        let Gathered { map, taken, is_full } = gathered;
        self.cleaner.cleaning.as_mut().ok_or(Stopped::Changed)?.map = map;
        let cleaning = self.cleaning()?;
        if is_full {
            cleaning.until = cleaning.map.end();
            cleaning.reading = Reading::default();
        } else {
            cleaning.reading.advance(taken).ok_or(Uncleanable::Damaged(taken.bytes))?;
        }
        cleaning.moved += taken.bytes;
        self.pause_cleaning(cx)
    }

    /// Segments that become one are next, if there are any more; else the log is clean.
    fn next_group(&mut self, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaner.cleaning.as_mut().ok_or(Stopped::Changed)?;
        let stored = self.logs.get_mut(&cleaning.slot).ok_or(Stopped::Changed)?;
        let (log, end) = (&mut stored.log, cleaning.until);
        if !matches!(cleaning.stage, Stage::Replaced) {
            cleaning.rest = log.sources(Offset::ZERO, end).into();
        }
        let Some(first) = cleaning.rest.pop_front() else {
            log.set_cleaned(end);
            let (slot, map) = (cleaning.slot, std::mem::take(&mut cleaning.map));
            let rules = cleaning.rules.clone();
            self.flusher.starts.insert(slot);
            self.cleaner.ended(slot, Ok(()), cx.now.instant);
            self.free(map, rules, cx);
            return Ok(());
        };
        if !self.disk.has_room_for(first.end.bytes) {
            return Err(Stopped::Failed("the disk has no room for another copy".to_owned()));
        }
        let segment = log.next_cleaned(first.segment);
        let left = std::mem::take(&mut cleaning.left).carried_on();
        let file = CleanedFile::new(log.config().index_spacing, left);
        cleaning.reading = Reading::of(vec![first]);
        cleaning.stage = Stage::Writing(Merge::new(first, segment, file));
        self.next_piece(cx)
    }

    /// What is left of a piece goes to the file.
    fn take_filtered(&mut self, filtered: Filtered, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaning()?;
        let Filtered { file, blocks, taken } = filtered;
        cleaning.reading.advance(taken).ok_or(Uncleanable::Damaged(taken.bytes))?;
        cleaning.moved += taken.bytes;
        let Stage::Writing(merge) = &mut cleaning.stage else { return Err(Stopped::Changed) };
        merge.file = file;
        match blocks {
            Some(blocks) => self.write_cleaned(blocks, cx),
            None => self.pause_cleaning(cx),
        }
    }

    /// Writes the next whole blocks of the file; the last of them end where `whole` does.
    fn write_cleaned(&mut self, blocks: SlabSlice, cx: &mut Context<'_>) -> Step {
        let id = self.begin_effect(cx)?;
        let cleaning = self.cleaning()?;
        cleaning.moved += blocks.len() as u64;
        let Stage::Writing(merge) = &mut cleaning.stage else { return Err(Stopped::Changed) };
        let at = match merge.lacks {
            Lacks::Batches => merge.file.whole - blocks.len() as u64,
            Lacks::Ends(_) | Lacks::Barrier => merge.file.whole,
        };
        let segment = merge.segment;
        let (bytes, durability) = (vec![blocks], Durability::AtBarrier);
        cx.fx.segments.push(WriteSegment { id, segment, at, bytes, durability, reach: at });
        Ok(())
    }

    /// All batches of the file are made, and written but for the last block.
    fn end_file(&mut self, last: Option<SlabSlice>, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaning()?;
        let Stage::Writing(merge) = &mut cleaning.stage else { return Err(Stopped::Changed) };
        merge.lacks = Lacks::Ends(0);
        if merge.sources.len() == 1 && !merge.file.differs {
            // It would be the same.
            let segment = merge.segment;
            cleaning.left = std::mem::take(&mut merge.file.transactions);
            cleaning.stage = Stage::Replaced;
            let id = self.begin(Operation::Nothing, cx);
            cx.file(id, FileAction::RemoveSegment(segment));
            return self.next_group(cx);
        }
        match last {
            Some(last) => self.write_cleaned(last, cx),
            None => self.written(Lacks::Ends(0), cx),
        }
    }

    /// Something has been written that the file lacked.
    fn written(&mut self, lacks: Lacks, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaning()?;
        let Stage::Writing(merge) = &mut cleaning.stage else { return Err(Stopped::Changed) };
        match lacks {
            Lacks::Batches => return self.pause_cleaning(cx),
            Lacks::Ends(0) => {
                merge.lacks = Lacks::Ends(2);
                let (segment, bytes) = (merge.segment, merge.file.len());
                let file = &merge.file;
                let pages = whole_index(segment.base, &file.points, file.spacing, bytes);
                let ends =
                    [FileAction::Truncate(segment, bytes), FileAction::WriteIndex(segment, pages)];
                for end in ends {
                    let id = self.begin_effect(cx)?;
                    cx.file(id, end);
                }
            }
            Lacks::Ends(1) => {
                merge.lacks = Lacks::Barrier;
                let id = self.begin_effect(cx)?;
                cx.file(id, FileAction::Barrier);
            }
            Lacks::Ends(more) => merge.lacks = Lacks::Ends(more - 1),
            Lacks::Barrier => return self.replace_segments(cx),
        }
        Ok(())
    }

    /// The file is durable: it takes the place of what it was made of.
    fn replace_segments(&mut self, cx: &mut Context<'_>) -> Step {
        let cleaning = self.cleaner.cleaning.as_mut().ok_or(Stopped::Changed)?;
        let stored = self.logs.get_mut(&cleaning.slot).ok_or(Stopped::Changed)?;
        let Stage::Writing(merge) = &mut cleaning.stage else { return Err(Stopped::Changed) };
        let file = &merge.file;
        let cleaned = CleanedSegment {
            segment: merge.segment,
            bytes: file.len(),
            spacing: file.spacing,
            max_timestamp: file.max_timestamp,
        };
        let freed = stored.log.replace(&merge.sources, cleaned).ok_or(Stopped::Changed)?;
        cleaning.left = std::mem::take(&mut merge.file.transactions);
        stored.log.forget_aborted(&cleaning.left.markers_gone);
        cleaning.layout = stored.log.layout();
        self.memory.freed(freed);
        let slot = cleaning.slot;
        for source in &merge.sources {
            let base = source.segment.base;
            self.memory.index_unloaded(self.indexes.forget_segment(slot, base));
        }
        // The file is the log's from now on.
        cleaning.stage = Stage::Replaced;
        self.flusher.starts.insert(slot);
        self.next_group(cx)
    }

    /// Lets others go first.
    fn pause_cleaning(&mut self, cx: &mut Context<'_>) -> Step {
        let is_busy = self.memory.dirty() > 0;
        let cleaning = self.cleaning()?;
        let (began, moved) = (cleaning.began, std::mem::take(&mut cleaning.moved));
        self.cleaner.pause(began, cx.now.instant, moved, is_busy);
        Ok(())
    }
}
