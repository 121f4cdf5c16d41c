//! The downloads of a shard, from their request to their eviction.
//!
//! A download that a reader needs waits in one queue for a slot, for memory and for the rate. The
//! queue is ordered by the readers' tickets, so a page, its index and its range keep one place.
//! Read-ahead never waits, and starts only while that queue is empty.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;

use crate::id::{EffectId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::download::{Download, Downloaded};
use crate::io::job::{Job, RunJob};
use crate::io::notice::remote::Stall;
use crate::io::remote::RemoteLimits;
use crate::remote::manifest::{Located, Name, ObjectRef, RemoteLog};
use crate::remote::object::Index;
use crate::remote::store::{Response, StoreError, StoreResult};
use crate::remote::{Malformed, page};
use crate::remote_reads::rate::Rate;

/// Milliseconds for which batches that a reader is about to use are not evicted.
const RESERVED_MS: u64 = 2_000;

/// Milliseconds after which an unused entry is dropped.
const IDLE_MS: u64 = 8_000;

/// The bookkeeping of an entry.
const ENTRY_BYTES: u64 = 512;

/// Pages and indexes that are kept whatever their size, since a read needs several at once.
const LEAST_INDEXES: usize = 16;

/// The name of a download. That of batches has their first interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    Manifest,
    Page(Name),
    Index(Name),
    Batches(Name, usize),
    Object(Name),
}

pub(super) type Key = (TopicPartition, Item);

/// The result of a download that has ended.
pub(super) type Ended = Result<Downloaded, Stall>;

#[derive(Debug)]
enum State {
    Queued(u64),
    Running,
    /// In a pool.
    Cached(Downloaded),
    /// A failure, or a result that is soon out of date; and whether a reader has seen it.
    Brief(Ended, bool),
}

#[derive(Debug)]
struct Entry {
    download: Download,
    state: State,
    /// The last poll if queued, the end of the reservation if cached, the arrival if brief.
    time: Instant,
    /// Its bytes in its pool.
    charge: u64,
    is_awaited: bool,
}

#[derive(Debug, Default)]
struct Pool {
    bytes: u64,
    /// The cached entries, in the order of their eviction.
    order: BTreeSet<(Instant, Key)>,
}

#[derive(Debug)]
pub(super) struct Cache {
    pub(super) limits: RemoteLimits,
    pub(super) rate: Rate,
    /// The partitions whose readers must poll again.
    pub(super) woken: BTreeSet<TopicPartition>,
    entries: BTreeMap<Key, Entry>,
    queue: BTreeSet<(u64, Key)>,
    /// Requests, and the jobs that follow them.
    running: BTreeMap<EffectId, Key>,
    batches: Pool,
    indexes: Pool,
    /// When the head of the queue may start, unless it waits for a running download.
    due: Option<Instant>,
}

impl Item {
    fn of(download: &Download) -> Item {
        match download {
            Download::Manifest => Item::Manifest,
            Download::Page(page) => Item::Page(page.name),
            Download::Index(object) => Item::Index(object.name),
            Download::Batches(object, _, span) => Item::Batches(object.name, span.start),
            Download::Indexed(object) => Item::Batches(object.name, 0),
            Download::Object(object) => Item::Object(object.name),
        }
    }

    fn has_batches(self) -> bool {
        matches!(self, Item::Batches(..) | Item::Object(_))
    }
}

/// The bytes of a download in its pool.
pub(super) fn charge(download: &Download) -> u64 {
    download.bytes() + ENTRY_BYTES
}

impl Cache {
    pub(super) fn new(limits: RemoteLimits) -> Cache {
        let (woken, entries, queue, running, batches, indexes) = Default::default();
        let mut rate = Rate::default();
        rate.set(limits.fetch_bytes_per_second);
        Cache { limits, rate, woken, entries, queue, running, batches, indexes, due: None }
    }

    /// The memory for batches. Indexes have a sixteenth of the limit, and slices the rest.
    pub(super) fn budget(&self) -> u64 {
        self.limits.read_bytes / 16 * 12
    }

    /// What the next download in the queue leaves of that memory.
    pub(super) fn spare_budget(&self) -> u64 {
        let next = self.queue.first().map(|(_, key)| charge(&self.entries[key].download));
        self.budget().saturating_sub(next.unwrap_or(0))
    }

    pub(super) fn index_budget(&self) -> u64 {
        self.limits.read_bytes / 16
    }

    pub(super) fn slice_budget(&self) -> u64 {
        self.limits.read_bytes / 16 * 3
    }

    /// Milliseconds after which a failed download, or that of a manifest, may be repeated.
    pub(super) fn pause_ms(&self) -> u64 {
        self.limits.task_interval_ms.clamp(100, 1_000)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.batches.bytes + self.indexes.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn awaits(&self, id: EffectId) -> bool {
        self.running.contains_key(&id)
    }

    /// The result of a download, or `None` while it is pending. Without a ticket, it is read-ahead.
    pub(super) fn poll(
        &mut self,
        (partition, ticket): (TopicPartition, Option<u64>),
        download: Download,
        cx: &mut Context<'_>,
    ) -> Option<Ended> {
        let key = (partition, Item::of(&download));
        let (now, pause_ms) = (cx.now.instant, self.pause_ms());
        let Some(entry) = self.entries.get_mut(&key) else {
            self.request(key, download, ticket, cx);
            return None;
        };
        match &mut entry.state {
            State::Cached(value) => {
                let value = value.clone();
                self.reserve(key, now.plus_ms(RESERVED_MS));
                return Some(Ok(value));
            }
            // Clients retry at once, so they wait for most of the pause.
            State::Brief(Err(_), true) if now.ms_since(entry.time) > pause_ms / 10 => {}
            State::Brief(ended, is_seen) => {
                *is_seen |= ticket.is_some();
                return Some(ended.clone());
            }
            State::Queued(_) => entry.time = now,
            State::Running => {}
        }
        entry.is_awaited |= ticket.is_some();
        None
    }

    fn request(&mut self, key: Key, download: Download, ticket: Option<u64>, cx: &mut Context<'_>) {
        let (time, is_awaited) = (cx.now.instant, ticket.is_some());
        let is_free = self.queue.is_empty() && self.running.len() < self.limits.downloads / 2;
        if is_awaited || (is_free && self.admit(key, download.bytes(), time).is_ok()) {
            let ticket = ticket.unwrap_or(0);
            let state = State::Queued(ticket);
            self.entries.insert(key, Entry { download, state, time, charge: 0, is_awaited });
            self.queue.insert((ticket, key));
            self.start_queued(cx);
        }
    }

    pub(super) fn has(&self, key: Key) -> bool {
        self.entries.contains_key(&key)
    }

    /// Whether a download of all batches of an object is about to bring its index.
    pub(super) fn brings_index(&self, (partition, name): (TopicPartition, Name)) -> bool {
        let entry = self.entries.get(&(partition, Item::Batches(name, 0)));
        matches!(entry, Some(Entry { download: Download::Indexed(_), state: State::Running, .. }))
    }

    /// The intervals of the download that has the first of `wanted`. Without one, the part of
    /// `wanted` before the next download.
    pub(super) fn span(&self, of: (TopicPartition, Name), wanted: Range<usize>) -> Range<usize> {
        let key = |at| (of.0, Item::Batches(of.1, at));
        if self.brings_index(of) {
            return 0..wanted.end;
        }
        let mut spans = self.entries.range(key(0)..key(wanted.end));
        let first = spans.find_map(|(_, entry)| match &entry.download {
            Download::Batches(.., span) if span.end > wanted.start => Some(span.clone()),
            _ => None,
        });
        match first {
            Some(span) if span.start <= wanted.start => span,
            Some(span) => wanted.start..span.start,
            None => wanted,
        }
    }

    /// A cached result, without any effect.
    pub(super) fn peek(&self, key: Key) -> Option<&Downloaded> {
        let State::Cached(value) = &self.entries.get(&key)?.state else { return None };
        Some(value)
    }

    /// The object with an offset, and its index, if the way to both is cached.
    pub(super) fn peek_index(
        &self,
        partition: TopicPartition,
        log: &RemoteLog,
        offset: Offset,
    ) -> Option<(ObjectRef, &Index)> {
        let object = match log.locate(offset)? {
            Located::Object(object) => object,
            Located::Page(listed) => match self.peek((partition, Item::Page(listed.name)))? {
                Downloaded::Page(objects) => page::locate(objects, offset)?,
                _ => return None,
            },
        };
        match self.peek((partition, Item::Index(object.name)))? {
            Downloaded::Index(index) => Some((object, &**index)),
            _ => None,
        }
    }

    /// Sets the time from which a cached entry may be evicted.
    pub(super) fn reserve(&mut self, key: Key, until: Instant) {
        if let Some(Entry { state: State::Cached(_), time, .. }) = self.entries.get_mut(&key) {
            let before = mem::replace(time, until);
            self.pool(key).order.remove(&(before, key));
            self.pool(key).order.insert((until, key));
        }
    }

    /// Keeps a cached entry until its memory is needed.
    pub(super) fn keep(&mut self, key: Key, now: Instant) {
        if self.entries.get(&key).is_some_and(|entry| entry.time < now) {
            self.reserve(key, now);
        }
    }

    /// Drops a result that has ended, so that the next poll asks the store.
    pub(super) fn discard(&mut self, key: Key) {
        let state = self.entries.get(&key).map(|entry| &entry.state);
        if matches!(state, Some(State::Brief(..) | State::Cached(_))) {
            self.remove(key);
        }
    }

    fn pool(&mut self, key: Key) -> &mut Pool {
        if key.1.has_batches() { &mut self.batches } else { &mut self.indexes }
    }

    fn remove(&mut self, key: Key) -> Entry {
        let entry = self.entries.remove(&key).expect("a listed download has an entry");
        self.pool(key).bytes -= entry.charge;
        self.pool(key).order.remove(&(entry.time, key));
        if let State::Queued(ticket) = entry.state {
            self.queue.remove(&(ticket, key));
        }
        self.woken.extend(entry.is_awaited.then_some(key.0));
        entry
    }

    /// Makes room for a download. Otherwise returns the time of the next attempt, if time helps.
    fn admit(&mut self, key: Key, bytes: u64, now: Instant) -> Result<(), Option<Instant>> {
        let bytes = bytes + ENTRY_BYTES;
        if !key.1.has_batches() {
            // Downloads must leave room for the pages of their readers, or nobody would get on.
            let running = self.running.values().filter(|key| !key.1.has_batches());
            let (count, sum) = running
                .fold((0, bytes), |(count, sum), key| (count + 1, sum + self.entries[key].charge));
            if count >= LEAST_INDEXES / 4 && sum > self.index_budget() / 3 {
                return Err(None);
            }
            while self.indexes.bytes + bytes > self.index_budget()
                && self.indexes.order.len() > LEAST_INDEXES
                && let Some(&(_, oldest)) = self.indexes.order.first()
            {
                self.remove(oldest);
            }
            return Ok(());
        }
        if self.rate.turn() > now {
            return Err(Some(self.rate.turn()));
        }
        // One download is always allowed, since a batch may exceed the budget.
        while self.batches.bytes > 0 && self.batches.bytes + bytes > self.budget() {
            match self.batches.order.first().copied() {
                Some((until, oldest)) if until <= now => drop(self.remove(oldest)),
                reserved => return Err(reserved.map(|(until, _)| until)),
            }
        }
        Ok(())
    }

    pub(super) fn start_queued(&mut self, cx: &mut Context<'_>) {
        self.due = None;
        while self.running.len() < self.limits.downloads
            && let Some(&(_, key)) = self.queue.first()
        {
            let bytes = self.entries[&key].download.bytes();
            if let Err(due) = self.admit(key, bytes, cx.now.instant) {
                self.due = due;
                return;
            }
            self.queue.pop_first();
            self.pool(key).bytes += bytes + ENTRY_BYTES;
            if key.1.has_batches() {
                self.rate.spend(bytes, cx);
            }
            let entry = self.entries.get_mut(&key).expect("a queued download has an entry");
            (entry.state, entry.charge) = (State::Running, bytes + ENTRY_BYTES);
            self.running.insert(cx.store(entry.download.operation(key.0)), key);
        }
    }

    /// The store has responded. Returns the partition if one of its objects is missing.
    pub(super) fn on_stored(
        &mut self,
        id: EffectId,
        result: StoreResult,
        cx: &mut Context<'_>,
    ) -> Option<TopicPartition> {
        let key = self.running.remove(&id).expect("the request is awaited");
        let download = &self.entries[&key].download;
        let unusable = |why: &str| Err(Stall::Object(download.key(key.0), why.to_owned()));
        let is_missing = result == Err(StoreError::NotFound) && key.1 != Item::Manifest;
        let ended = match result {
            Ok(Response::Object(bytes, _)) => {
                let job = Job::Download(key.0, Box::new(download.clone()), bytes);
                let id = cx.next_effect();
                cx.fx.jobs.push(RunJob { id, job });
                self.running.insert(id, key);
                return None;
            }
            Ok(other) => unreachable!("a download is answered {other:?}"),
            Err(StoreError::NotFound) if is_missing => unusable("it is missing"),
            Err(StoreError::NotFound) => Ok(Downloaded::Manifest(None)),
            Err(StoreError::TooShort) => unusable("it is truncated"),
            Err(StoreError::TooLong(excess, _)) => unusable(&excess.to_string()),
            Err(StoreError::Conflict) => unusable("it has changed"),
            Err(StoreError::Unavailable(outage, text)) => Err(Stall::Store(outage, text)),
        };
        self.end(key, ended, cx.now.instant);
        is_missing.then_some(key.0)
    }

    /// A job has verified a download. Returns its partition.
    pub(super) fn on_verified(
        &mut self,
        id: EffectId,
        result: Result<Downloaded, Malformed>,
        now: Instant,
    ) -> TopicPartition {
        let key = self.running.remove(&id).expect("the job is awaited");
        let download = &self.entries[&key].download;
        let ended = result.map_err(|why| Stall::Object(download.key(key.0), why.to_string()));
        self.end(key, ended, now);
        key.0
    }

    fn end(&mut self, key: Key, mut ended: Ended, now: Instant) {
        let Entry { mut download, charge, .. } = self.remove(key);
        if let Download::Indexed(object) = download
            && let Ok(Downloaded::Indexed(index, span, bytes)) = ended.clone()
        {
            let (own, of_index) = ((key.0, Item::Index(object.name)), Download::Index(object));
            if !self.has(own) && self.admit(own, of_index.bytes(), now).is_ok() {
                let (charge, value) = (self::charge(&of_index), Downloaded::Index(index.clone()));
                self.insert(own, (of_index, charge), Ok(value), now);
            }
            download = Download::Batches(object, index, span.clone());
            ended = Ok(Downloaded::Batches(span, bytes));
        }
        if let Download::Batches(.., span) = &mut download {
            // Damage costs only its own interval.
            span.end = match &ended {
                Ok(Downloaded::Batches(sound, _)) => sound.end,
                _ => span.start + 1,
            };
        }
        self.insert(key, (download, charge), ended, now);
    }

    fn insert(
        &mut self,
        key: Key,
        (download, charge): (Download, u64),
        ended: Ended,
        now: Instant,
    ) {
        let (state, time, charge) = match ended {
            Ok(value @ (Downloaded::Page(_) | Downloaded::Index(_) | Downloaded::Batches(..))) => {
                let until = now.plus_ms(RESERVED_MS);
                self.pool(key).bytes += charge;
                self.pool(key).order.insert((until, key));
                (State::Cached(value), until, charge)
            }
            ended => (State::Brief(ended, false), now, 0),
        };
        self.entries.insert(key, Entry { download, state, time, charge, is_awaited: false });
    }

    /// Drops what has expired, and has the readers of queued downloads show that they still wait.
    pub(super) fn sweep(&mut self, now: Instant) {
        let expired = self.entries.iter().filter(|(_, entry)| match entry.state {
            State::Queued(_) => entry.time.plus_ms(RESERVED_MS) <= now,
            State::Running => false,
            State::Cached(_) => entry.time.plus_ms(IDLE_MS) <= now,
            State::Brief(..) => entry.time.plus_ms(self.pause_ms()) <= now,
        });
        for key in Vec::from_iter(expired.map(|(key, _)| *key)) {
            self.remove(key);
        }
        self.woken.extend(self.queue.iter().map(|(_, key)| key.0));
    }

    /// Panics unless the pools match the entries and the budget. For tests.
    pub(super) fn check_all(&self) {
        assert_eq!(self.bytes(), self.entries.values().map(|entry| entry.charge).sum::<u64>());
        let largest = self.entries.values().map(|entry| entry.charge).fold(self.budget(), u64::max);
        assert!(self.batches.bytes <= largest, "{} bytes of batches", self.batches.bytes);
    }
}
