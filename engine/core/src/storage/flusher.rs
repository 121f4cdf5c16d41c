//! The way from memory and journal into segments: what is flushed, and when.
//!
//! Partitions with a good deal of durable bytes; closed segments; when the journal fills, those
//! with entries in its oldest file, unfinished blocks too; when a partition has been quiet for a
//! while, or the broker stops, the rest. What is flushed is released behind a barrier (`release`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use crate::file::RescueFile;
use crate::id::{Instant, Now, Ticket};
use crate::io::context::Context;
use crate::io::effect::{Durability, FileAction, WriteSegment};
use crate::io::event::{Failure, Health, Outcome};
use crate::journal::commit::Seq;
use crate::limits::{
    EVICTIONS, FLUSH_LOOKS, HOUSEKEEPING_MS, QUIET_MS, SEGMENT_WRITE_BYTES, SEGMENT_WRITES,
    SEGMENT_WRITES_AT_EASE,
};
use crate::log::{Finish, Log, SegmentWrite};
use crate::storage::pace::Pace;
use crate::storage::release::Releasing;
use crate::storage::{LogSlot, Operation, Storage, StorageNews};

/// State of the flusher.
#[derive(Debug)]
pub(crate) struct Flusher {
    /// Segment writes in flight.
    writes: usize,
    pub(super) pace: Pace,
    /// Logs by the oldest commit that holds something of them which is in no segment.
    pub(super) by_age: BTreeSet<(Seq, LogSlot)>,
    worthwhile: VecDeque<LogSlot>,
    /// Where the look at what is old goes on, if it was too much for a turn, and when.
    look_from: Option<((Seq, LogSlot), Instant)>,
    /// Logs whose segments have more than the manifest says.
    pub(super) unsynced: BTreeSet<LogSlot>,
    /// Logs that are to start elsewhere, or were cut, of which the manifest has not been told.
    pub(super) starts: BTreeSet<LogSlot>,
    /// Idle logs whose high watermark is above the one in the manifest.
    pub(super) high_watermarks: BTreeSet<LogSlot>,
    /// Logs that are to have nothing under way.
    pub(super) settling: BTreeSet<LogSlot>,
    pub(super) flushed_since_barrier: u64,
    /// The same of what commits refer to.
    pub(super) direct_since_barrier: u64,
    pub(super) releasing: Releasing,
    /// Logs that may give memory back, those flushed longest ago first.
    evictable: BTreeMap<u64, LogSlot>,
    /// What was given to the last of them.
    last_evictable: u64,
    housekeeping: Option<Instant>,
    /// The last look found logs that are quiet, or bytes that want a barrier.
    overdue: Overdue,
    stop: Stop,
}

/// Whether the broker is about to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    No,
    /// Everything is to be written; then this is answered.
    Asked(Ticket),
    /// Nothing more is to begin.
    Answered,
}

/// Whether time alone is a reason to flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Overdue {
    No,
    /// Logs that are quiet are to be flushed.
    Flush,
    /// They are: now a barrier.
    Barrier,
}

impl Flusher {
    pub(crate) fn new(manifest_bytes: u64, rescues: BTreeMap<RescueFile, u64>) -> Flusher {
        Flusher {
            writes: 0,
            pace: Pace::new(),
            by_age: BTreeSet::new(),
            worthwhile: VecDeque::new(),
            look_from: None,
            unsynced: BTreeSet::new(),
            starts: BTreeSet::new(),
            high_watermarks: BTreeSet::new(),
            settling: BTreeSet::new(),
            flushed_since_barrier: 0,
            direct_since_barrier: 0,
            releasing: Releasing::new(manifest_bytes, rescues),
            evictable: BTreeMap::new(),
            last_evictable: 0,
            housekeeping: None,
            overdue: Overdue::No,
            stop: Stop::No,
        }
    }

    /// Whether no list has an entry: no log is old, worth flushing, unsynced or evictable.
    #[cfg(test)]
    pub(crate) fn lists_nothing(&self) -> bool {
        let lists = self.by_age.is_empty() && self.worthwhile.is_empty();
        lists && self.unsynced.is_empty() && self.evictable.is_empty()
    }

    pub(crate) fn housekeeping_at(&self) -> Option<Instant> {
        let look = self.look_from.map(|(_, due)| due);
        [self.housekeeping, look].into_iter().flatten().min()
    }

    /// What has this place among those that may give memory back is no longer one of them.
    pub(super) fn keep(&mut self, evictable: Option<u64>) {
        if let Some(place) = evictable {
            self.evictable.remove(&place);
        }
    }

    /// Nothing will be flushed any more.
    pub(super) fn abandon(&mut self) {
        self.worthwhile.clear();
        self.unsynced.clear();
        self.starts.clear();
        self.high_watermarks.clear();
        self.settling.clear();
        self.housekeeping = None;
    }

    /// The first by age behind this one.
    fn oldest_behind(&self, after: Bound<(Seq, LogSlot)>) -> Option<(Seq, LogSlot)> {
        self.by_age.range((after, Bound::Unbounded)).next().copied()
    }

    /// Something was appended: time will make it due.
    pub(super) fn appended(&mut self, now: Now) {
        if self.housekeeping.is_none() {
            self.housekeeping = Some(now.instant.plus_ms(HOUSEKEEPING_MS));
        }
    }

    pub(crate) fn worth_flushing(&mut self, slot: LogSlot) {
        if self.worthwhile.back() != Some(&slot) {
            self.worthwhile.push_back(slot);
        }
    }

    pub(crate) fn stop(&mut self, ticket: Ticket) {
        self.stop = Stop::Asked(ticket);
    }

    /// Whether the broker is about to end.
    pub(super) fn is_stopping(&self) -> bool {
        self.stop != Stop::No
    }

    /// Whether everything is to be written before the broker ends.
    fn writes_all(&self) -> bool {
        matches!(self.stop, Stop::Asked(_))
    }

    /// A log's index file lacks what could be there: time will bring a barrier.
    pub(super) fn wants_sync(&mut self, slot: LogSlot) {
        self.unsynced.insert(slot);
        self.housekeeping.get_or_insert_default();
    }

    pub(super) fn barrier_started(&mut self) {
        if self.overdue == Overdue::Barrier {
            self.overdue = Overdue::No;
        }
    }

    /// Whether a barrier is wanted although the journal has room: time, the end, or a log that is
    /// to be settled, says so.
    pub(super) fn wants_barrier(&self) -> bool {
        let settles = self.settling.iter().any(|slot| self.unsynced.contains(slot));
        self.overdue == Overdue::Barrier || self.writes_all() || settles
    }
}

impl Storage {
    /// Closes a turn: builds the commits, and starts what has become due.
    pub(crate) fn end_of_turn(&mut self, cx: &mut Context<'_>) {
        self.wants_turn = false;
        self.end_due_delays(cx.now);
        self.erase(cx);
        self.build_commits(cx);
        self.flush(cx);
        self.with_departures(|departures, view| departures.move_on(view, cx));
        self.with_arrivals(|arrivals, view| arrivals.attend_arrivals(view, cx));
        self.attend_loans(cx);
        self.check();
    }

    /// Time has passed.
    pub(crate) fn on_tick(&mut self, cx: &mut Context<'_>) {
        self.seal_journal(cx);
        self.housekeep(cx.now);
        self.expire(cx);
        self.expire_parked_producers(cx.now);
        self.with_cleaner(|cleaner, view| cleaner.clean(view, cx));
        self.cleaner.take_rolls().into_iter().for_each(|slot| self.close_segment(slot, cx.now));
        self.remove_deleted(cx);
    }

    /// When [`on_tick`](Self::on_tick) is wanted.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let times = [
            self.wants_turn.then(Instant::default),
            self.commits.seal_at(),
            self.delay_deadline(),
            self.flusher.housekeeping_at(),
            self.deleted_files.next_deadline(),
            self.erasure.next_deadline().filter(|_| self.is_working()),
            self.turnover.next_deadline(),
            self.expiry.next_deadline(),
            self.cleaner.next_deadline(),
            self.lender.as_ref().and_then(|lender| lender.next_deadline()),
            self.departures.next_deadline(),
        ];
        times.into_iter().flatten().min()
    }

    /// Writes everything, and says so by [`StorageNews::Stopped`].
    pub(crate) fn stop(&mut self, ticket: Ticket) {
        self.flusher.stop(ticket);
    }

    /// Whether producers should pause. What is offline, or has no disk, refuses at once, and holds
    /// up nobody.
    pub(crate) fn is_pressed(&self) -> bool {
        let full = self.memory.is_almost_full() || self.commits.is_crowded();
        full && !self.is_offline() && !self.lacks_disk()
    }

    /// Starts what is due.
    fn flush(&mut self, cx: &mut Context<'_>) {
        if self.is_offline() {
            return self.finish_stop();
        }
        self.evict();
        self.settle_logs(cx);
        let all = self.flush_oldest(cx);
        while self.may_write_segment() {
            let Some(slot) = self.flusher.worthwhile.pop_front() else { break };
            self.flush_log(slot, Finish::WholeBlocks, self.flusher.pace.write_bytes(), cx);
        }
        if all && self.flusher.overdue == Overdue::Flush {
            self.flusher.overdue = Overdue::Barrier;
        }
        self.start_barrier(cx);
        self.finish_stop();
    }

    /// Flushes the logs that hold back the oldest journal file, or are old for other reasons;
    /// whether all that is due has been started.
    fn flush_oldest(&mut self, cx: &mut Context<'_>) -> bool {
        let until = self.commits.to_release(self.erasure.awaits_release());
        let all = self.flusher.writes_all() || self.presses() || self.disk.is_tried_again();
        let overdue = self.flusher.overdue == Overdue::Flush;
        if (until.is_none() && !all && !overdue) || self.disk.is_full() {
            return true;
        }
        if !self.may_write_segment() {
            return false;
        }
        let due = |seq: Seq| all || overdue || until.is_some_and(|until| seq <= until);
        let from = self.flusher.look_from.take();
        let mut after = from.map_or(Bound::Unbounded, |(behind, _)| Bound::Excluded(behind));
        let mut looks = FLUSH_LOOKS;
        while let Some((seq, slot)) = self.flusher.oldest_behind(after) {
            if !due(seq) {
                break;
            }
            if !self.may_write_segment() {
                return false;
            }
            after = Bound::Excluded((seq, slot));
            looks -= 1;
            let presses = all || until.is_some_and(|until| self.is_older(slot, until));
            if presses || self.is_quiet_or_closing(cx.now, slot) {
                self.flush_log(slot, Finish::Pad, 1, cx);
            }
            if looks == 0 {
                self.flusher.look_from = Some(((seq, slot), cx.now.instant));
                return false;
            }
        }
        true
    }

    /// Whether bytes are to be flushed for the room that they take.
    fn presses(&self) -> bool {
        self.memory.is_half_full() || self.is_short_of_memory()
    }

    /// Whether slabs take more than the tail may although none can be given back: only flushing
    /// what they hold frees any.
    pub(super) fn is_short_of_memory(&self) -> bool {
        self.memory.exceeds_tail() && self.flusher.evictable.is_empty()
    }

    /// Whether one more segment write may be in flight.
    pub(super) fn may_write_segment(&self) -> bool {
        self.flusher.writes < if self.is_urgent() { SEGMENT_WRITES } else { SEGMENT_WRITES_AT_EASE }
    }

    /// Whether the throughput of segment writes counts more than the latency of commits.
    fn is_urgent(&self) -> bool {
        self.presses() || self.commits.is_crowded() || self.flusher.writes_all()
    }

    fn is_older(&self, slot: LogSlot, until: Seq) -> bool {
        let aged = self.logs.get(&slot).and_then(|partition| partition.aged);
        aged.is_some_and(|seq| seq <= until)
    }

    fn is_quiet_or_closing(&self, now: Now, slot: LogSlot) -> bool {
        let is_quiet = |log: &Log| now.instant.ms_since(log.last_append()) >= QUIET_MS;
        self.logs.get(&slot).is_some_and(|stored| is_quiet(&stored.log) || stored.log.is_closing())
    }

    /// Starts a log's next segment write or seal, if it has `worth` bytes for it.
    pub(crate) fn flush_log(
        &mut self,
        slot: LogSlot,
        finish: Finish,
        worth: u64,
        cx: &mut Context<'_>,
    ) {
        let most =
            if self.is_urgent() { SEGMENT_WRITE_BYTES } else { self.flusher.pace.write_bytes() };
        let waits = self.disk.is_full() || self.awaits_file(slot);
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        if partition.health == Health::Offline || waits {
            return;
        }
        if let Some((segment, end)) = partition.log.start_seal() {
            if let Some(pages) = partition.log.new_pages(partition.log.watermarks().flushed()) {
                let id = self.begin(Operation::Nothing, cx);
                cx.file(id, FileAction::WriteIndex(segment, pages));
            }
            let id = self.begin(Operation::Seal(slot, segment, end.bytes), cx);
            return cx.file(id, FileAction::Truncate(segment, end.bytes));
        }
        let closing = partition.log.is_closing();
        if partition.log.flushable() < worth && !closing {
            return;
        }
        let Some(write) = partition.log.next_write(most, finish) else { return };
        let id = self.begin(Operation::Segment(slot), cx);
        self.flusher.writes += 1;
        let SegmentWrite { segment, at, bytes, reach } = write;
        let durability = Durability::AtBarrier;
        cx.fx.segments.push(WriteSegment { id, segment, at, bytes, durability, reach });
    }

    /// A segment write has ended.
    pub(super) fn on_segment(&mut self, slot: LogSlot, outcome: &Outcome, cx: &mut Context<'_>) {
        self.flusher.writes -= 1;
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        if partition.health == Health::Offline {
            // Something else has failed meanwhile: a rescue file has what this was to write.
            return;
        }
        match outcome {
            Outcome::Failed(Failure::Full) => {
                partition.log.not_written();
                self.disk_full();
            }
            Outcome::Failed(failure) => self.partition_offline(slot, *failure, cx),
            Outcome::Done | Outcome::Read(_) => {
                let before = partition.log.unflushed();
                let taken = partition.log.written() + partition.log.skip_direct();
                let flushed = before - partition.log.unflushed();
                self.memory.flushed(partition.share, flushed);
                self.disk_took(taken);
                self.flusher.flushed_since_barrier += flushed;
                self.commits.routes.iter_mut().for_each(|routes| routes.flushed(flushed));
                self.flushed(slot, cx);
            }
        }
    }

    /// A log has got further: what comes next for it.
    pub(super) fn flushed(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        self.may_evict(slot);
        self.age_again(slot);
        let Some(partition) = self.logs.get(&slot) else { return };
        if partition.log.is_unsynced() {
            self.flusher.unsynced.insert(slot);
        }
        if partition.log.is_closing()
            || partition.log.flushable() >= self.flusher.pace.write_bytes()
        {
            self.flush_log(slot, Finish::WholeBlocks, 1, cx);
        }
    }

    /// A closed segment has its exact length, or not: then no try would ever end well.
    pub(super) fn on_seal(&mut self, slot: LogSlot, outcome: &Outcome, cx: &mut Context<'_>) {
        let online = self.logs.get_mut(&slot).filter(|stored| stored.health == Health::Online);
        let Some(partition) = online else { return };
        if let Outcome::Failed(failure) = outcome {
            return self.partition_offline(slot, *failure, cx);
        }
        partition.log.seal_done();
        self.skip_direct(slot, cx);
        self.flushed(slot, cx);
    }

    /// Sorts a log anew after a change of what is journaled or flushed.
    pub(super) fn age_again(&mut self, slot: LogSlot) {
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        // What a failed partition has is not flushed any more.
        let online = partition.health == Health::Online;
        let age = partition.log.oldest_unflushed().filter(|_| online);
        if age != partition.aged {
            if let Some(seq) = std::mem::replace(&mut partition.aged, age) {
                self.flusher.by_age.remove(&(seq, slot));
            }
            if let Some(seq) = age {
                self.flusher.by_age.insert((seq, slot));
            }
        }
    }

    /// Frees memory: the oldest flushed slabs first.
    pub(super) fn evict(&mut self) {
        for _ in 0..EVICTIONS {
            if !self.memory.exceeds_tail() {
                return;
            }
            let Some((_, slot)) = self.flusher.evictable.pop_first() else { return };
            let Some(partition) = self.logs.get_mut(&slot) else { continue };
            partition.evictable = None;
            if self.preparing.contains(&slot) {
                // The next batch comes behind its last block.
                continue;
            }
            if let Some(freed) = partition.log.evict() {
                self.memory.freed(freed);
                self.may_evict(slot);
            }
        }
    }

    /// Slabs of a log may have become such that can be given back.
    pub(super) fn may_evict(&mut self, slot: LogSlot) {
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        let any = partition.health == Health::Online && partition.log.tail_memory() > 0;
        if any && partition.evictable.is_none() {
            self.flusher.last_evictable += 1;
            partition.evictable = Some(self.flusher.last_evictable);
            self.flusher.evictable.insert(self.flusher.last_evictable, slot);
        }
    }

    /// Looks for what time has made due.
    pub(super) fn housekeep(&mut self, now: Now) {
        if self.flusher.housekeeping.is_none_or(|at| at > now.instant) {
            return;
        }
        self.flusher.overdue = Overdue::Flush;
        // What waits for the journal has no age yet, and is dirty all the same. A segment that
        // retention has closed is not dirty, and has yet to be sealed.
        let busy = self.memory.dirty() > 0
            || self.commits_open()
            || !self.flusher.by_age.is_empty()
            || !self.flusher.unsynced.is_empty()
            || !self.flusher.releasing.is_idle();
        let busy = busy && !self.is_offline();
        self.flusher.housekeeping = busy.then(|| now.instant.plus_ms(HOUSEKEEPING_MS));
    }

    /// Answers a stop once everything is in segments and the manifest says so.
    fn finish_stop(&mut self) {
        let written = !self.commits_open()
            && self.preparing.is_empty()
            && !self.awaits_room()
            && self.flusher.writes == 0
            && self.flusher.by_age.is_empty()
            && self.flusher.unsynced.is_empty()
            && self.flusher.releasing.is_idle();
        let hopeless = self.is_offline() || self.disk.is_full();
        if !written && !hopeless {
            return;
        }
        if let Stop::Asked(ticket) = self.flusher.stop {
            self.flusher.stop = Stop::Answered;
            self.news.push_back(StorageNews::Stopped(ticket));
        }
    }
}
