//! Group commit: at the end of a turn, everything appended goes into one journal write. While some
//! are in flight the next one gathers; at low load nothing waits for a timer.

mod formatting;
mod headroom;

use std::collections::VecDeque;

use corelog_mem::{SlabWriter, align_up};

use crate::id::{EffectId, Instant, TopicPartition};
use crate::invariant;
use crate::io::context::Context;
use crate::io::effect::WriteJournal;
use crate::io::event::{FileName, Health, Outcome};
use crate::io::setup::ShardSetup;
use crate::journal::commit::{CommitBuilder, Incarnation, Seq, buffer_for};
use crate::journal::ring::{FileSlot, Ring};
use crate::limits::{HOUSEKEEPING_MS, JOURNAL_BUFFER, SEAL_AFTER_MS, largest_batch};
use crate::little_endian::length_of;
use crate::manifest::record::Record;
use crate::position::Boundary;
use crate::storage::direct::DirectWrite;
use crate::storage::in_flight::{CommitsInFlight, Entries, InFlight, WriteState};
use crate::storage::route::Routes;
use crate::storage::{LogSlot, Operation, Queued, Readable, Storage, StorageNews};

/// Journal buffers that are kept for the next commits.
const SPARE_BUFFERS: usize = 4;

/// Large runs that one commit refers to at most, so that no turn takes long.
const DIRECT_RUNS: usize = 8;

/// Files that a ring needs at least: one is filled while the other comes free.
const RING_FILES: usize = 2;

/// How far the journal file is that is being made. It is used once the durable manifest names it,
/// so that a start misses it if it is not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Making {
    None,
    /// It is being filled with zeros.
    Filling(FileSlot),
    /// It is there, and no manifest says so.
    Unnamed(FileSlot),
    /// A manifest write that names it is under way.
    Naming(FileSlot),
}

/// The shard's commits.
#[derive(Debug)]
pub(crate) struct Commits {
    ring: Ring,
    file_bytes: u64,
    /// Those that the durable manifest names.
    formatted: Vec<FileSlot>,
    making: Making,
    /// Files that are still to be made, one after the other.
    unmade: VecDeque<FileSlot>,
    incarnation: Incarnation,
    pub(super) in_flight: CommitsInFlight,
    max_in_flight: usize,
    pub(super) routes: Option<Routes>,
    /// Logs with something to journal, first come, first served.
    pub(super) queue: VecDeque<LogSlot>,
    buffers: Vec<SlabWriter>,
    durable: Seq,
    /// The highest seq that some commit on disk says was durable.
    sealed: Seq,
    seal_at: Option<Instant>,
}

impl Commits {
    pub(crate) fn new(setup: &ShardSetup) -> Commits {
        let file_bytes = setup.limits.journal_file_bytes;
        Commits {
            ring: Ring::new(file_bytes, setup.formatted.iter().copied()),
            file_bytes,
            formatted: setup.formatted.clone(),
            making: Making::None,
            unmade: (0..setup.limits.journal_files)
                .map(FileSlot)
                .filter(|slot| !setup.formatted.contains(slot))
                .collect(),
            incarnation: setup.incarnation,
            in_flight: CommitsInFlight::default(),
            max_in_flight: setup.limits.commits_in_flight.max(1),
            routes: setup.limits.direct.choice.map(Routes::new),
            queue: VecDeque::new(),
            buffers: Vec::new(),
            durable: Seq(0),
            sealed: Seq(0),
            seal_at: None,
        }
    }

    /// Whether a journal file waits for a manifest that names it.
    pub(crate) fn is_unnamed(&self) -> bool {
        matches!(self.making, Making::Unnamed(_))
    }

    /// The name of the file that no manifest names yet: for the write that is about to be made.
    pub(crate) fn name_made(&mut self) -> Option<Record> {
        let Making::Unnamed(slot) = self.making else { return None };
        self.making = Making::Naming(slot);
        Some(self.named(slot))
    }

    /// The names of all files that a manifest made anew must have.
    pub(crate) fn names(&self) -> impl Iterator<Item = Record> {
        let naming = match self.making {
            Making::Naming(slot) => Some(slot),
            Making::None | Making::Filling(_) | Making::Unnamed(_) => None,
        };
        self.formatted.iter().copied().chain(naming).map(|slot| self.named(slot))
    }

    fn named(&self, slot: FileSlot) -> Record {
        Record::Journal { slot: slot.0, bytes: self.file_bytes }
    }

    /// The last commit that is complete with all before it.
    pub(crate) fn durable(&self) -> Seq {
        self.durable
    }

    /// Files that there are, or will be once the disk has done and has had room.
    fn files_to_come(&self) -> usize {
        self.formatted.len() + usize::from(self.making != Making::None) + self.unmade.len()
    }

    /// Whether the disk has no room for as many files as a ring needs.
    pub(crate) fn lacks_files(&self) -> bool {
        let stands_still = self.making == Making::None && !self.unmade.is_empty();
        stands_still && self.formatted.len() < RING_FILES
    }

    /// Queues a log that has something to journal.
    pub(crate) fn queue(&mut self, slot: LogSlot) {
        self.queue.push_back(slot);
    }

    /// The journal's files, to be released.
    pub(crate) fn ring(&mut self) -> &mut Ring {
        &mut self.ring
    }

    /// Entries of a partition are covered elsewhere, or of no use any more: one of each commit.
    pub(super) fn release(&mut self, partition: TopicPartition, seqs: impl Iterator<Item = Seq>) {
        for seq in seqs {
            invariant::check(partition, self.ring.release(seq), || {
                format!("an entry of commit {} is released, and none was left", seq.0)
            });
        }
    }

    /// Entries of all logs that are not released.
    pub(super) fn unreleased(&self) -> usize {
        self.ring.unreleased()
    }

    /// Ends the process unless commits follow each other without a gap: those that are durable,
    /// those in flight, the next. An offline shard has forgotten the second.
    pub(super) fn check(&self, health: Health) {
        let Commits { sealed, durable, in_flight, ring, .. } = self;
        let next = durable.0 + in_flight.len() as u64 + 1;
        let follow = health == Health::Offline || ring.next_seq() == Seq(next);
        assert!(
            follow && sealed <= durable,
            "commits are sealed to {sealed:?}, durable to {durable:?}, then {} are in flight, and \
             the next is {:?}",
            in_flight.len(),
            ring.next_seq(),
        );
    }

    /// Whether less than half of the journal is free, of the files that there are.
    pub(crate) fn presses(&self) -> bool {
        self.ring.free_files() * 2 < self.formatted.len().max(RING_FILES)
    }

    /// Whether the last free file has been begun; where others are being formatted, whether half of
    /// it is full.
    pub(crate) fn is_crowded(&self) -> bool {
        let making = self.making != Making::None;
        let coming = making && self.ring.space() > self.file_bytes / 2;
        !self.formatted.is_empty() && self.ring.free_files() == 0 && !coming
    }

    /// The last commit of the oldest file, when it should come free: for its room, or because it
    /// `is_old`.
    pub(crate) fn to_release(&self, is_old: bool) -> Option<Seq> {
        (is_old || self.presses()).then(|| self.ring.oldest()).flatten()
    }

    /// This life of the journal.
    pub(crate) fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// When the last commit is to be sealed by an empty one.
    pub(crate) fn seal_at(&self) -> Option<Instant> {
        self.seal_at
    }

    /// Whether another commit may be in flight. Several runs keep the disk busy, so only a commit
    /// that may be full overlaps theirs: smaller ones would each cost a flush and wake-ups.
    fn may_submit(&self) -> bool {
        let gathers = self.in_flight.any_has_several_runs() && self.queue.len() < DIRECT_RUNS;
        self.in_flight.len() < self.max_in_flight && !gathers
    }

    fn buffer(&mut self, payload: u64) -> SlabWriter {
        let size = buffer_for(payload as usize).max(JOURNAL_BUFFER);
        let size = size.min(self.file_bytes as usize);
        let spare = self.buffers.iter().position(|buffer| buffer.capacity() >= size);
        spare.map_or_else(|| SlabWriter::new(size), |at| self.buffers.swap_remove(at))
    }

    fn keep(&mut self, mut buffer: SlabWriter) {
        if self.buffers.len() < SPARE_BUFFERS
            && buffer.capacity() == JOURNAL_BUFFER
            && !buffer.is_replaced()
            && buffer.reuse()
        {
            self.buffers.push(buffer);
        }
    }
}

impl Storage {
    /// Builds as many commits as may be in flight.
    pub(super) fn build_commits(&mut self, cx: &mut Context<'_>) {
        self.vouch(cx);
        self.commits.routes.iter_mut().for_each(|routes| routes.advance(cx.now.instant));
        // What comes behind such a commit does not count before it, and would take room that it may
        // need.
        if self.commits.in_flight.any_lacks() {
            return;
        }
        while self.commits.may_submit() && self.build_commit(cx) {}
    }

    fn build_commit(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(first) = self.next_queued(cx) else { return false };
        let direct = self.direct_limits(first);
        let payload = self.logs.get(&first).map_or(0, |p| p.log.least_payload(direct));
        let least = buffer_for(payload as usize) as u64;
        let Some(room) = self.commits.ring.room_for(least) else { return false };
        let buffer = self.commits.buffer(payload);
        let mut builder = CommitBuilder::new(buffer).limited(room as usize);
        let (mut entries, mut writes) = (Entries::default(), Vec::new());
        let (seq, durable) = (self.commits.ring.next_seq(), self.commits.durable);
        while let Some(slot) = self.next_queued(cx) {
            let is_whole = self.fill(&mut builder, slot, seq, (&mut entries, &mut writes));
            if !is_whole {
                break;
            }
            self.commits.queue.pop_front();
            if let Some(partition) = self.logs.get_mut(&slot) {
                partition.queued = Queued::No;
            }
        }
        if entries.logs.is_empty() {
            return false;
        }
        let awaited = writes.into_iter().map(|write| self.begin_direct(write, seq, cx)).collect();
        self.submit(builder, durable, (entries, awaited), cx);
        true
    }

    /// The log that the next entry comes from; leaves out those that are gone, or wait.
    fn next_queued(&mut self, cx: &mut Context<'_>) -> Option<LogSlot> {
        while let Some(slot) = self.commits.queue.front().copied() {
            let partition = self.logs.get(&slot);
            let online = partition.filter(|partition| partition.health == Health::Online);
            let has_more = online.is_some_and(|partition| partition.log.has_unjournaled());
            if has_more {
                self.make_room(slot, cx);
                if !self.gathers(slot) && !self.waits_for_room(slot) {
                    return Some(slot);
                }
            }
            if let Some(partition) = self.logs.get_mut(&slot) {
                partition.queued = Queued::No;
            }
            self.commits.queue.pop_front();
        }
        None
    }

    /// Moves a log's entries into the commit; whether all of them fitted.
    fn fill(
        &mut self,
        builder: &mut CommitBuilder,
        slot: LogSlot,
        seq: Seq,
        (entries, writes): (&mut Entries, &mut Vec<DirectWrite>),
    ) -> bool {
        let direct = self.direct_limits(slot);
        let Some(partition) = self.logs.get_mut(&slot) else { return true };
        let log = &mut partition.log;
        while builder.has_room() && writes.len() < DIRECT_RUNS {
            let Some(entry) = log.next_entry(builder.room() as u64, direct) else { break };
            builder.push(&entry.head, entry.payload(log));
            if log.is_replicated() {
                builder.note_high_watermark(log.high_watermark_offset());
            }
            log.journaled(seq, entry.boundary);
            entries.logs.push((slot, entry.boundary));
            entries.bytes.add(entry.head.len.into(), self.limits.direct);
            if let Some(write) = entry.write {
                log.written_directly(&write);
                writes.push(DirectWrite { slot, write });
            }
        }
        let whole = !log.has_unjournaled();
        self.age_again(slot);
        whole
    }

    /// Hands a commit to the disk that says of all up to `durable` that they are complete.
    fn submit(
        &mut self,
        builder: CommitBuilder,
        durable: Seq,
        (Entries { logs, bytes }, awaited): (Entries, Vec<EffectId>),
        cx: &mut Context<'_>,
    ) -> Option<EffectId> {
        let seq = self.commits.ring.next_seq();
        let buffer = builder.finish(self.commits.incarnation, seq, durable);
        let spot = self.commits.ring.reserve(buffer.len() as u64, length_of(logs.len()));
        let Some(spot) = spot else {
            self.go_offline(cx);
            return None;
        };
        self.erasure.note_commit(spot, buffer.len() as u64, !logs.is_empty());
        let effect = cx.next_effect();
        self.commits.sealed = self.commits.durable;
        self.commits.seal_at = Some(cx.now.instant.plus_ms(SEAL_AFTER_MS));
        let (file, all) = (spot.slot, buffer.slice(0..buffer.len()));
        let write = WriteJournal { id: effect, slot: file.0, at: spot.at, bytes: all };
        self.pending.insert(effect, Operation::Commit(write.clone()));
        cx.fx.journal.push(write);
        let (state, submitted) = (WriteState::Writing(self.cleaner.beside()), cx.now.instant);
        let (runs, lacking) = (awaited.len(), Vec::new());
        let commit = InFlight {
            effect,
            seq,
            logs,
            buffer,
            bytes,
            runs,
            submitted,
            state,
            file,
            awaited,
            lacking,
        };
        self.commits.in_flight.push(commit);
        Some(effect)
    }

    /// Writes a commit without entries, if there is room: only for what it says of others.
    pub(super) fn submit_empty(&mut self, durable: Seq, cx: &mut Context<'_>) -> Option<EffectId> {
        let block = corelog_mem::BLOCK;
        if !self.commits.ring.fits(block as u64) {
            return None;
        }
        let builder = CommitBuilder::new(SlabWriter::new(block));
        self.submit(builder, durable, (Entries::default(), Vec::new()), cx)
    }

    /// A journal write has ended. Acknowledges in order of seq (ARCHITECTURE.md, invariant 2).
    pub(super) fn on_commit(&mut self, effect: EffectId, outcome: &Outcome, cx: &mut Context<'_>) {
        let Some(commit) = self.commits.in_flight.find(effect) else { return };
        if let Outcome::Failed(failure) = outcome {
            let name = FileName::Journal(commit.file.0);
            return self.shard_offline(name, *failure, cx);
        }
        if let WriteState::Writing(beside) = commit.state {
            self.cleaner.journal_written(commit.age_us(cx.now.instant), beside);
        }
        commit.state = WriteState::Complete;
        self.commits.in_flight.no_longer_awaited(effect);
        self.acknowledge(cx);
    }

    /// Tells of the commits that are complete, with all that they refer to and all before them.
    pub(super) fn acknowledge(&mut self, cx: &mut Context<'_>) {
        while let Some(commit) = self.commits.in_flight.pop_complete() {
            self.commits.durable = commit.seq;
            let us = commit.age_us(cx.now.instant);
            self.flusher.pace.committed(us);
            if let Some(routes) = &mut self.commits.routes {
                routes.durable(commit.bytes, us);
            }
            self.commits.keep(commit.buffer);
            for (slot, boundary) in commit.logs {
                self.commit_durable(slot, boundary);
                if boundary.position.at == 0 {
                    self.on_rolled(slot, cx);
                }
                self.skip_direct(slot, cx);
            }
        }
    }

    fn commit_durable(&mut self, slot: LogSlot, boundary: Boundary) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        let log = &mut stored.log;
        let before = log.high_watermark().offset;
        log.committed(boundary);
        // Not only if somebody waits for an answer: what was cached when it was answered may have
        // become unreadable since, because its topic asks for more now.
        let more = log.high_watermark().offset > before;
        if log.flushable() >= self.flusher.pace.write_bytes() {
            self.flusher.worth_flushing(slot);
        }
        let readable = if more { Readable::More } else { Readable::Same };
        self.news.push_back(StorageNews::Durable(slot, readable));
    }

    /// Writes an empty commit when none has followed the last one for a while: it says that the
    /// last was durable, so that only damage to the very last commits looks like a torn tail.
    pub(super) fn seal_journal(&mut self, cx: &mut Context<'_>) {
        if self.commits.seal_at.is_none_or(|at| at > cx.now.instant) {
            return;
        }
        if !self.commits.in_flight.is_empty() {
            self.commits.seal_at = Some(cx.now.instant.plus_ms(SEAL_AFTER_MS));
            return;
        }
        self.commits.seal_at = None;
        let durable = self.commits.durable;
        if self.commits.sealed < durable && !self.is_offline() {
            let sealed = self.submit_empty(durable, cx).is_some();
            // The journal may be full; it is sealed once there is room.
            self.commits.seal_at = (!sealed).then(|| cx.now.instant.plus_ms(HOUSEKEEPING_MS));
        }
    }

    /// Whether a batch of `bytes` would find space in the journal beside those that gather. Before
    /// there is a file, as many gather as may be dirty.
    pub(super) fn has_journal_for(&self, bytes: u64) -> bool {
        if self.commits.formatted.is_empty() {
            return self.memory.has_room_for(bytes);
        }
        // The ends of what goes past it are no more than the largest that does not.
        let bytes = bytes.min(largest_batch(self.limits.journal_file_bytes));
        let entry = buffer_for(align_up(bytes as usize)) as u64;
        self.commits.ring.space() >= entry + self.commits.file_bytes / 4
    }

    /// Whether commits are in flight, or gather and will find a file.
    pub(super) fn commits_open(&self) -> bool {
        let gather = !self.commits.queue.is_empty() && !self.commits.lacks_files();
        gather || !self.commits.in_flight.is_empty()
    }

    /// No commit will be waited for any more.
    pub(super) fn abandon_commits(&mut self) {
        self.commits.in_flight.clear();
        self.commits.queue.clear();
        self.commits.seal_at = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flusher_is_pressed_when_less_than_half_of_the_files_there_are_is_free() {
        // Files configured, those that there are, and how many of them are begun when it is.
        for (configured, there, begun) in [(4, 4, 3), (2, 2, 2), (8, 2, 2), (8, 3, 2), (8, 5, 3)] {
            let mut setup = ShardSetup::small([]);
            setup.limits.journal_files = configured;
            setup.formatted = (0..there).map(FileSlot).collect();
            let mut commits = Commits::new(&setup);
            let mut placed = 0;
            while !commits.presses() {
                assert!(commits.ring.reserve(setup.limits.journal_file_bytes, 1).is_some());
                placed += 1;
            }
            assert_eq!(placed, begun, "{there} of {configured}");
        }
    }
}
