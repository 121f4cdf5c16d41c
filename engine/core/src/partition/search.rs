//! As owner: searches by time. The headers of batches tell which batch has the record; that one is
//! read here if that is quick, else by a job. Searches take turns: so many windows are looked at in
//! one step, and one search at a time has jobs, so that one batch at a time is held for them.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::file::SegmentId;
use crate::id::{Instant, LeaderEpoch, Now, Offset, Timestamp};
use crate::io::context::Context;
use crate::io::job::{Find, Goal, Job, Match, RunJob};
use crate::io::message::{CallPart, OwnerCall};
use crate::io::request::FoundOffset;
use crate::log::{Isolation, Log, ReadError, Window};
use crate::partition::{Interrupted, Partitions, Purpose};
use crate::position::{Layout, Position};
use crate::queue::Queue;
use crate::record::batch::HEADER_LEN;
use crate::record::{BatchHeader, Codec};
use crate::storage::LogSlot;

/// Bytes looked at in one go, unless a batch is larger; and of the largest batch whose records are
/// read here.
const WINDOW: u32 = 64 << 10;

/// Windows that are looked at in one step: of small records, some milliseconds' worth.
const WINDOWS: u32 = if cfg!(test) { 2 } else { 8 };

/// Searches that wait for an index at a time: more than are read at once, and so few that one step
/// can end them.
const INDEXED: usize = if cfg!(test) { 4 } else { 256 };

/// A search by time under way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Search {
    pub(crate) slot: LogSlot,
    /// Which layout of the log it has begun in.
    pub(crate) layout: Layout,
    pub(crate) call: OwnerCall,
    pub(crate) part: u32,
    pub(crate) goal: Goal,
    pub(crate) isolation: Isolation,
    /// The remote tier has no match below this offset.
    pub(crate) searched: Offset,
}

/// The record that a search has found, if there is one.
type SearchResult = Result<Option<(Offset, Timestamp)>, ReadError>;

/// Where a search goes on.
#[derive(Clone, Copy, Debug)]
enum Next {
    /// Where its time is.
    Begin,
    /// At this batch, with at least so many bytes.
    At(Position, u32),
}

/// Searches in the order in which they go on: calls take turns, so that one of many parts does not
/// keep the others waiting.
#[derive(Debug, Default)]
struct InTurn(Queue<OwnerCall, VecDeque<(Search, Next)>>);

/// The searches that wait for their turn. What waits holds no bytes.
#[derive(Debug, Default)]
pub(crate) struct Searches {
    waiting: InTurn,
    /// When those go on, if there are any.
    due: Option<Instant>,
    /// The one whose batches jobs read, to its end.
    with_jobs: Option<CallPart>,
    /// Those that need jobs too: where they go on, once it is their turn.
    heavy: InTurn,
    /// How many wait for an index, and those that wait until fewer do.
    indexed: usize,
    crowded: InTurn,
}

/// What a look at batches has come to.
enum Step {
    /// A batch that may have the record, and how many bytes of it there are before the next.
    Candidate(Position, BatchHeader, Bytes),
    /// Go on here, with at least so many bytes.
    Further(Position, u32),
    Damaged,
}

/// What is left of what one step may do.
struct Windows(u32);

impl Searches {
    pub(crate) fn add(&mut self, search: Search) {
        self.waiting.push(search, Next::Begin);
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    /// One of them waits for an index no longer. When few do, the others see whether they must.
    fn has_index(&mut self, now: Now) {
        self.indexed -= 1;
        if self.indexed == INDEXED / 2 && !self.crowded.is_empty() {
            self.waiting.append(&mut self.crowded);
            self.due = Some(now.instant);
        }
    }

    /// Those that wait for their turn.
    pub(crate) fn waiting(&self) -> usize {
        [&self.waiting, &self.heavy, &self.crowded].into_iter().map(InTurn::len).sum()
    }

    /// A search comes back from the remote tier.
    pub(super) fn restart(&mut self, now: Now, search: Search) {
        self.wait(now, search, Next::Begin);
    }

    fn wait(&mut self, now: Now, search: Search, next: Next) {
        self.waiting.push(search, next);
        self.due = Some(now.instant);
    }

    /// If it was the one with jobs, another is now.
    fn ended(&mut self, now: Now, search: Search) {
        if self.with_jobs != Some(search.key()) {
            return;
        }
        let next = self.heavy.pop();
        self.with_jobs = next.map(|(search, _)| search.key());
        if let Some((search, next)) = next {
            self.wait(now, search, next);
        }
    }
}

impl InTurn {
    fn push(&mut self, search: Search, next: Next) {
        match self.0.get_mut(&search.call) {
            Some(others) => others.push_back((search, next)),
            None => self.0.push(search.call, [(search, next)].into()),
        }
    }

    fn pop(&mut self) -> Option<(Search, Next)> {
        let (call, mut searches) = self.0.pop()?;
        let first = searches.pop_front();
        if !searches.is_empty() {
            self.0.push(call, searches);
        }
        first
    }

    fn append(&mut self, others: &mut InTurn) {
        while let Some((call, mut searches)) = others.0.pop() {
            match self.0.get_mut(&call) {
                Some(known) => known.append(&mut searches),
                None => self.0.push(call, searches),
            }
        }
    }

    /// Takes out all of a call.
    fn leave(&mut self, call: OwnerCall) -> VecDeque<(Search, Next)> {
        self.0.remove(&call).unwrap_or_default()
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn len(&self) -> usize {
        self.0.values().map(VecDeque::len).sum()
    }
}

impl Search {
    pub(crate) fn key(&self) -> CallPart {
        (self.call, self.part)
    }

    /// The same search, from its beginning, of what the log is now.
    fn of(self, log: &Log) -> Search {
        let goal = match self.goal {
            Goal::Newest(_) if self.layout != log.layout() => newest(log),
            goal => goal,
        };
        Search { layout: log.layout(), goal, ..self }
    }

    /// Whether records that it has not seen are only in the remote tier.
    fn needs_remote(&self, log: &Log) -> bool {
        self.searched.max(log.log_start()) < log.local_start()
    }

    /// Whether a position means what it did: since then the log may have been cut or
    /// cleaned, or its segment deleted.
    fn knows(&self, log: &Log, position: Position) -> bool {
        self.layout == log.layout() && log.has_segment(position.segment)
    }
}

impl Partitions {
    /// Lets searches go on that wait for their turn, for as long as one step may take.
    pub(super) fn go_on_searching(&mut self, cx: &mut Context<'_>) {
        let mut windows = Windows(WINDOWS);
        while windows.0 > 0 {
            let Some((search, next)) = self.searches.waiting.pop() else { break };
            match next {
                Next::Begin => self.begin_search(search, &mut windows, cx),
                Next::At(position, len) => {
                    self.search_from(search, position, len, &mut windows, cx)
                }
            }
        }
        let left = !self.searches.waiting.is_empty();
        self.searches.due = left.then_some(cx.now.instant);
    }

    /// Lets a search go on when the index of a segment is there.
    pub(super) fn search_with_index(
        &mut self,
        search: Search,
        segment: SegmentId,
        cx: &mut Context<'_>,
    ) {
        self.searches.indexed += 1;
        self.await_index(search.slot, segment, Interrupted::Search(search), cx);
    }

    /// Nobody waits for a lookup any more. A job that runs for it comes to its end, and only then
    /// is it another's turn.
    pub(super) fn end_searches(&mut self, call: OwnerCall, now: Now) {
        self.searches.heavy.leave(call);
        self.searches.crowded.leave(call);
        for (search, _) in self.searches.waiting.leave(call) {
            self.searches.ended(now, search);
        }
        for left in self.leave_indexes(call) {
            if let Interrupted::Search(search) = left {
                self.searches.has_index(now);
                self.searches.ended(now, search);
            }
        }
    }

    /// Whether somebody waits for a search that goes on; if not, it is over.
    fn is_wanted(&mut self, now: Now, search: Search) -> bool {
        let wanted = self.lookups.contains_key(&search.call);
        if !wanted {
            self.searches.ended(now, search);
        }
        wanted
    }

    fn begin_search(&mut self, search: Search, windows: &mut Windows, cx: &mut Context<'_>) {
        windows.0 = windows.0.saturating_sub(1);
        let slot = search.slot;
        let log = match self.storage.log(slot) {
            Ok(log) => log,
            Err(error) => return self.search_done(search, Err(error), cx),
        };
        let search = search.of(log);
        if search.needs_remote(log) {
            self.searches.ended(cx.now, search);
            return self.search_remote(search, cx);
        }
        match log.start_by_time(search.goal.timestamp(), search.goal.from(log)) {
            None => self.search_done(search, Ok(None), cx),
            Some(Ok(position)) => self.search_from(search, position, WINDOW, windows, cx),
            Some(Err(segment)) => {
                if self.searches.indexed >= INDEXED {
                    return self.searches.crowded.push(search, Next::Begin);
                }
                self.search_with_index(search, segment, cx);
            }
        }
    }

    /// Goes on with a search once its index is there, or cannot be.
    pub(super) fn resume_search(
        &mut self,
        search: Search,
        index: Result<(), ReadError>,
        cx: &mut Context<'_>,
    ) {
        self.searches.has_index(cx.now);
        match index {
            Ok(()) => self.begin_search(search, &mut Windows(1), cx),
            Err(error) => self.search_done(search, Err(error), cx),
        }
    }

    /// Searches from a batch on; in memory as far as it goes, and as the step may.
    fn search_from(
        &mut self,
        search: Search,
        mut position: Position,
        mut len: u32,
        windows: &mut Windows,
        cx: &mut Context<'_>,
    ) {
        loop {
            let log = match self.storage.log(search.slot) {
                Ok(log) => log,
                Err(error) => return self.search_done(search, Err(error), cx),
            };
            if !search.knows(log, position) {
                return self.searches.wait(cx.now, search, Next::Begin);
            }
            if position >= log.end_of_segment(position) {
                let Some(next) = log.next_segment(position) else {
                    return self.search_done(search, Ok(None), cx);
                };
                (position, len) = (next, WINDOW);
            }
            let Some(bytes) = log.in_memory(position, len) else {
                let window = log.window(position, len);
                return self.look(search.slot, window, Purpose::Search(search), cx);
            };
            windows.0 = windows.0.saturating_sub(1);
            let step = search.goal.step(position, &bytes.into());
            let Some((next, more)) = self.take_step(search, step, cx) else { return };
            if next <= position && more <= len {
                return self.search_done(search, Err(ReadError::Damaged), cx);
            }
            (position, len) = (next, more);
            if windows.0 == 0 {
                return self.searches.wait(cx.now, search, Next::At(position, len));
            }
        }
    }

    /// Does what a look at batches asks for; where the search goes on, if it does now.
    fn take_step(
        &mut self,
        search: Search,
        step: Step,
        cx: &mut Context<'_>,
    ) -> Option<(Position, u32)> {
        let (position, header, batch) = match step {
            Step::Further(position, len) => return Some((position, len)),
            Step::Damaged => {
                self.search_done(search, Err(ReadError::Damaged), cx);
                return None;
            }
            Step::Candidate(position, header, batch) => (position, header, batch),
        };
        let behind = position.plus(header.total_len() as u64);
        let log = self.storage.log(search.slot);
        let from = log.map_or(Offset::ZERO, |log| search.goal.from(log));
        let find = Find { header, batch, goal: search.goal, from };
        if is_quick(&find) {
            let Some(result) = result_of(find.run()) else { return Some((behind, WINDOW)) };
            self.search_done(search, result, cx);
        } else if *self.searches.with_jobs.get_or_insert(search.key()) == search.key() {
            let id = cx.next_effect();
            self.finds.insert(id, (search, behind));
            cx.fx.jobs.push(RunJob { id, job: Job::Find(find) });
        } else {
            let len = u32::try_from(header.total_len()).unwrap_or(u32::MAX);
            self.searches.heavy.push(search, Next::At(position, len));
        }
        None
    }

    /// A job has read a batch's records.
    pub(super) fn on_found(
        &mut self,
        search: Search,
        behind: Position,
        found: Match,
        cx: &mut Context<'_>,
    ) {
        if !self.is_wanted(cx.now, search) {
            return;
        }
        let log = self.storage.log(search.slot);
        if log.is_ok_and(|log| !search.knows(log, behind)) {
            return self.searches.wait(cx.now, search, Next::Begin);
        }
        match result_of(found) {
            Some(result) => self.search_done(search, result, cx),
            None => self.searches.wait(cx.now, search, Next::At(behind, WINDOW)),
        }
    }

    /// Stored batches have come for a search.
    pub(super) fn on_search(
        &mut self,
        search: Search,
        window: Window,
        bytes: Result<Bytes, ReadError>,
        cx: &mut Context<'_>,
    ) {
        if !self.is_wanted(cx.now, search) {
            return;
        }
        let log = self.storage.log(search.slot);
        if log.is_ok_and(|log| !search.knows(log, window.position)) {
            return self.searches.wait(cx.now, search, Next::Begin);
        }
        let Window { position, len, .. } = window;
        let step = match bytes {
            Ok(bytes) => search.goal.step(position, &bytes),
            Err(error) => return self.search_done(search, Err(error), cx),
        };
        let Some((next, more)) = self.take_step(search, step, cx) else { return };
        if next > position || more > len {
            self.search_from(search, next, more, &mut Windows(1), cx);
        } else {
            self.search_done(search, Err(ReadError::Damaged), cx);
        }
    }

    pub(super) fn search_done(
        &mut self,
        search: Search,
        result: SearchResult,
        cx: &mut Context<'_>,
    ) {
        self.searches.ended(cx.now, search);
        if result.is_ok() && self.storage.log(search.slot).is_ok_and(|log| search.needs_remote(log))
        {
            // The local start has moved meanwhile.
            return self.searches.restart(cx.now, Search { searched: Offset::ZERO, ..search });
        }
        // What was found in a log that is gone by now is nowhere.
        let found = result.and_then(|record| {
            let log = self.storage.log(search.slot)?;
            let end = log.readable(search.isolation).offset;
            let record = record.filter(|(offset, _)| *offset < end);
            let is_consumer = search.isolation != Isolation::LogEnd;
            if record.is_none() && is_consumer && log.is_behind_epoch_start() {
                return Err(ReadError::OffsetNotAvailable);
            }
            let epoch = epoch_of(log, record);
            Ok(FoundOffset { record, epoch })
        });
        self.looked_up(search.call, search.part, found, cx);
    }
}

/// The record with the greatest timestamp.
pub(super) fn newest(log: &Log) -> Goal {
    Goal::Newest(log.newest_readable_timestamp().unwrap_or(Timestamp(i64::MAX)))
}

/// What a search comes to with what a batch had; `None` if it goes on behind it.
fn result_of(found: Match) -> Option<SearchResult> {
    match found {
        Match::Nothing => None,
        Match::Record(offset, timestamp) => Some(Ok(Some((offset, timestamp)))),
        Match::Damaged => Some(Err(ReadError::Damaged)),
    }
}

/// The leader epoch of the record found.
fn epoch_of(log: &Log, found: Option<(Offset, Timestamp)>) -> LeaderEpoch {
    found.map_or(log.leader_epoch(), |(offset, _)| log.epoch_of(offset))
}

/// Whether a batch's records are read within a fraction of a millisecond: how many come out of a
/// compressed one is for its producer to say.
fn is_quick(find: &Find) -> bool {
    find.batch.len() <= WINDOW as usize && find.header.codec() == Ok(Codec::None)
}

impl Goal {
    /// The first offset that will do. The newest record may be one that was deleted, as in Kafka,
    /// while its segment is there (`UnifiedLog.fetchOffsetByTimestamp`).
    fn from(self, log: &Log) -> Offset {
        match self {
            Goal::At(_) => log.watermarks().log_start(),
            Goal::Newest(_) => Offset::ZERO,
        }
    }

    /// Looks through the headers of a window that starts with a batch.
    fn step(self, position: Position, bytes: &Bytes) -> Step {
        let mut at = 0;
        while let Some(rest) = bytes.get(at..).filter(|rest| rest.len() >= HEADER_LEN) {
            let Ok(header) = BatchHeader::parse(rest) else { return Step::Damaged };
            let size = header.total_len();
            if header.max_timestamp >= self.timestamp() {
                let position = position.plus(at as u64);
                return match rest.len() >= size {
                    true => Step::Candidate(position, header, bytes.slice(at..at + size)),
                    false => Step::Further(position, size as u32),
                };
            }
            at += size;
        }
        Step::Further(position.plus(at as u64), WINDOW)
    }
}
