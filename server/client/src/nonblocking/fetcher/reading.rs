//! The state of a fetcher: what to ask whom next, and what the responses mean.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchRequest, FetchResponse, PartitionData};
use tokio::time::Instant;

use super::chunk::{Chunk, Output, Position};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::fetch::{Refusal, Start, records, wanted};
use crate::nonblocking::error::Error;
use crate::nonblocking::record::Record;
use crate::topic::Topic;

/// Before a partition is asked for again: after a failure that may pass, and after a reported one.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const ERROR_PAUSE: Duration = Duration::from_millis(500);
/// How often the leaders are looked up without a failure.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(10);
/// A smaller fetch would only add round trips.
const FETCH_BYTES_MIN: usize = 64 << 10;

/// How a [`Fetcher`](super::Fetcher) reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchOptions {
    /// Whether records of open and aborted transactions are left out. False by default.
    pub read_committed: bool,
    /// The most bytes that one leader is asked for at a time: 4 MiB. One batch may be larger.
    pub max_bytes: usize,
    /// The most bytes of a batch after decompression: 64 MiB. A larger one is an error.
    pub max_batch_bytes: usize,
}

impl Default for FetchOptions {
    fn default() -> FetchOptions {
        FetchOptions { read_committed: false, max_bytes: 4 << 20, max_batch_bytes: 64 << 20 }
    }
}

/// The result of a poll.
#[derive(Debug, Default)]
pub struct Fetched {
    /// In the order of their offsets within each partition.
    pub records: Vec<Record>,
    /// These partitions keep their positions, and later polls try them again.
    pub errors: Vec<PartitionError>,
}

/// Why a partition cannot be read, such as OFFSET_OUT_OF_RANGE.
#[derive(Clone, Debug)]
pub struct PartitionError {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The reason.
    pub error: Error,
}

/// A topic to look up.
#[derive(Debug)]
pub(super) struct Lookup {
    pub(super) name: Arc<str>,
    /// Whether nothing can be fetched without the result.
    pub(super) is_needed: bool,
    pub(super) is_doubted: bool,
}

/// A fetch from one leader.
#[derive(Debug)]
pub(super) struct Flight {
    id: u64,
    pub(super) leader: i32,
    parts: Vec<(Arc<Topic>, Start)>,
}

/// A partition that is read.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    pub(super) offset: i64,
    pub(super) high_watermark: Option<i64>,
    pub(super) last_stable_offset: Option<i64>,
    last_epoch: Option<i32>,
    /// The fetch whose response counts.
    flight: Option<u64>,
    /// The last poll that has asked for the partition.
    asked_in: u64,
    /// The last fetch that had records. A response is limited, so the others come first.
    served_in: u64,
    paused_until: Option<Instant>,
    failing_since: Option<Instant>,
}

/// A topic that is read.
#[derive(Debug)]
struct Source {
    topic: Option<Arc<Topic>>,
    /// When to look it up; `None` during a lookup.
    due: Option<Instant>,
    is_doubted: bool,
    cursors: BTreeMap<i32, Cursor>,
}

#[derive(Debug)]
pub(super) struct Reading {
    options: FetchOptions,
    /// How long a partition may be unavailable before that is reported.
    patience: Duration,
    sources: BTreeMap<Arc<str>, Source>,
    flights: u64,
    busy_leaders: BTreeSet<i32>,
    chunks: VecDeque<Chunk>,
    errors: Vec<PartitionError>,
}

impl Reading {
    pub(super) fn new(options: FetchOptions, patience: Duration) -> Reading {
        Reading {
            options,
            patience,
            sources: BTreeMap::new(),
            flights: 0,
            busy_leaders: BTreeSet::new(),
            chunks: VecDeque::new(),
            errors: Vec::new(),
        }
    }

    pub(super) fn cursor(&self, topic: &str, partition: i32) -> Option<&Cursor> {
        self.sources.get(topic)?.cursors.get(&partition)
    }

    fn cursor_mut(&mut self, topic: &str, partition: i32) -> Option<&mut Cursor> {
        self.sources.get_mut(topic)?.cursors.get_mut(&partition)
    }

    pub(super) fn seek(&mut self, topic: &str, partition: i32, offset: i64, now: Instant) {
        if self.cursor(topic, partition).is_some_and(|cursor| cursor.offset == offset) {
            return;
        }
        self.discard(topic, partition);
        let new =
            || Source { topic: None, due: Some(now), is_doubted: false, cursors: BTreeMap::new() };
        let source = self.sources.entry(topic.into()).or_insert_with(new);
        let cursor = source.cursors.entry(partition).or_default();
        (cursor.offset, cursor.last_epoch) = (offset, None);
        (cursor.flight, cursor.paused_until) = (None, None);
    }

    pub(super) fn remove(&mut self, topic: &str, partition: i32) {
        self.discard(topic, partition);
        let Some(source) = self.sources.get_mut(topic) else { return };
        source.cursors.remove(&partition);
        if source.cursors.is_empty() {
            self.sources.remove(topic);
        }
    }

    fn discard(&mut self, topic: &str, partition: i32) {
        self.chunks.retain(|one| (&*one.topic, one.partition) != (topic, partition));
        self.errors.retain(|one| (&*one.topic, one.partition) != (topic, partition));
    }

    /// The next records and errors. `None` if there are none, and no position has moved.
    pub(super) fn drain(&mut self, max_bytes: usize, now: Instant) -> Option<Fetched> {
        let batch_max = self.options.max_batch_bytes;
        let mut output = Output { records: Vec::new(), room: max_bytes, batch_max };
        let mut has_moved = false;
        while let Some(mut chunk) = self.chunks.pop_front() {
            let (topic, partition) = (chunk.topic.clone(), chunk.partition);
            let cursor = self.cursor_mut(&topic, partition).expect("a removal drops the chunk");
            let mut at = Position { offset: cursor.offset, last_epoch: cursor.last_epoch };
            let drained = chunk.drain(&mut at, &mut output);
            has_moved |= at.offset != cursor.offset;
            (cursor.offset, cursor.last_epoch) = (at.offset, at.last_epoch);
            match drained {
                Ok(true) => {}
                Ok(false) => {
                    self.chunks.push_front(chunk);
                    break;
                }
                Err(why) => {
                    let place = place(&topic, partition);
                    let text = format!("offset {} of {place} cannot be read: {why}", at.offset);
                    let error = Error::kafka(ErrorCode::CorruptMessage, text);
                    self.report(&topic, partition, error, now);
                }
            }
        }
        let errors = std::mem::take(&mut self.errors);
        (has_moved || !errors.is_empty()).then_some(Fetched { records: output.records, errors })
    }

    /// The next time at which there is something to ask for, without any response.
    pub(super) fn next_due(&self, now: Instant) -> Option<Instant> {
        if !self.errors.is_empty() {
            return Some(now);
        }
        let cursors = self.sources.values().flat_map(|source| source.cursors.values());
        let pauses = cursors.filter_map(|cursor| cursor.paused_until).filter(|until| *until > now);
        pauses.chain(self.sources.values().filter_map(|source| source.due)).min()
    }

    /// The lookups to start.
    pub(super) fn lookups(&mut self, now: Instant) -> Vec<Lookup> {
        let mut lookups = Vec::new();
        for (name, source) in &mut self.sources {
            if source.due.take_if(|due| *due <= now).is_some() {
                let is_doubted = std::mem::take(&mut source.is_doubted);
                let is_needed = source.topic.is_none();
                lookups.push(Lookup { name: name.clone(), is_needed, is_doubted });
            }
        }
        lookups
    }

    /// Takes the result of a lookup. Fails if the connection is refused for good.
    pub(super) fn looked_up(
        &mut self,
        lookup: &Lookup,
        result: Result<Arc<Topic>, Error>,
        now: Instant,
    ) -> Result<(), Error> {
        let name = &*lookup.name;
        let Some(source) = self.sources.get_mut(name) else { return Ok(()) };
        let partitions = Vec::from_iter(source.cursors.keys().copied());
        let topic = match result {
            Ok(topic) => topic,
            Err(error) => {
                source.due = Some(now + ERROR_PAUSE);
                if !error.is_retriable() {
                    source.topic = None;
                    source.cursors.values_mut().for_each(|cursor| cursor.last_epoch = None);
                } else if source.topic.is_some() {
                    return Ok(());
                }
                return self.fail_all(partitions.into_iter().map(|at| (name, at)), error, now);
            }
        };
        source.due = Some(now + if source.is_doubted { RETRY_PAUSE } else { LOOKUP_INTERVAL });
        let is_new = source.topic.replace(topic.clone()).is_some_and(|old| old.id != topic.id);
        if is_new {
            source.cursors.values_mut().for_each(|one| (one.last_epoch, one.flight) = (None, None));
        }
        for partition in partitions {
            if is_new {
                let text = format!("topic `{}` was deleted and created again", Escaped(name));
                self.report(name, partition, Error::kafka(ErrorCode::UnknownTopicId, text), now);
            } else if let (Err(failure), true) = (topic.partition(partition), lookup.is_doubted) {
                self.report(name, partition, failure.into(), now);
            }
        }
        Ok(())
    }

    /// The fetches to start in this poll. A poll that `is_late` asks for no partition twice.
    pub(super) fn flights(&mut self, now: Instant, poll: u64, is_late: bool) -> Vec<Flight> {
        assert!(self.chunks.is_empty(), "a position is final only after its chunk");
        let mut leaders: BTreeMap<i32, Vec<(u64, Arc<Topic>, Start)>> = BTreeMap::new();
        let mut leaderless = Vec::new();
        for (name, source) in &self.sources {
            let Some(topic) = &source.topic else { continue };
            for (&partition, cursor) in &source.cursors {
                let is_paused = cursor.paused_until.is_some_and(|until| until > now);
                if cursor.flight.is_some() || is_paused || is_late && cursor.asked_in == poll {
                    continue;
                }
                let start =
                    Start { partition, offset: cursor.offset, last_epoch: cursor.last_epoch };
                match topic.leader(partition) {
                    Ok(leader) if self.busy_leaders.contains(&leader) => {}
                    Ok(leader) => {
                        let parts = leaders.entry(leader).or_default();
                        parts.push((cursor.served_in, topic.clone(), start));
                    }
                    Err(failure) => leaderless.push((name.clone(), partition, failure)),
                }
            }
        }
        for (name, partition, failure) in leaderless {
            self.retry(&name, partition, failure.into(), now);
        }
        let mut flights = Vec::new();
        for (leader, mut parts) in leaders {
            self.flights += 1;
            self.busy_leaders.insert(leader);
            let id = self.flights;
            for (_, topic, start) in &parts {
                let cursor = self.cursor_mut(&topic.name, start.partition).expect("it was listed");
                (cursor.flight, cursor.asked_in) = (Some(id), poll);
            }
            parts.sort_by_key(|(served_in, ..)| *served_in);
            let parts = parts.into_iter().map(|(_, topic, start)| (topic, start)).collect();
            flights.push(Flight { id, leader, parts });
        }
        flights
    }

    pub(super) fn request(&self, flight: &Flight, wait: Duration, room: usize) -> FetchRequest {
        let most = room.max(FETCH_BYTES_MIN).min(self.options.max_bytes);
        let most = i32::try_from(most).unwrap_or(i32::MAX);
        let runs = flight.parts.chunk_by(|one, next| Arc::ptr_eq(&one.0, &next.0));
        let topics = runs.map(|run| {
            wanted(&run[0].0, &Vec::from_iter(run.iter().map(|(_, start)| *start)), most, true)
        });
        FetchRequest {
            max_wait_ms: i32::try_from(wait.as_micros().div_ceil(1000)).unwrap_or(i32::MAX),
            min_bytes: 1,
            max_bytes: most,
            isolation_level: i8::from(self.options.read_committed),
            topics: topics.collect(),
            ..Default::default()
        }
    }

    /// Takes the result of a fetch. Fails if the connection is refused for good.
    pub(super) fn fetched(
        &mut self,
        flight: &Flight,
        result: Result<FetchResponse, Error>,
        now: Instant,
    ) -> Result<(), Error> {
        self.busy_leaders.remove(&flight.leader);
        let mut parts = Vec::new();
        for (topic, Start { partition, .. }) in &flight.parts {
            let cursor = self.cursor_mut(&topic.name, *partition);
            if cursor.and_then(|cursor| cursor.flight.take_if(|id| *id == flight.id)).is_some() {
                parts.push((&**topic, *partition));
            }
        }
        let response = match result.and_then(checked) {
            Ok(response) => response,
            Err(error) => {
                let all = parts.iter().map(|(topic, partition)| (topic.name.as_str(), *partition));
                return self.fail_all(all, error, now);
            }
        };
        // A response has either the names or the ids of its topics.
        let mut answers = BTreeMap::new();
        for one in response.responses {
            for data in one.partitions {
                answers.insert((one.topic_id, one.topic.to_string(), data.partition_index), data);
            }
        }
        for (topic, partition) in parts {
            let by_name = || (Default::default(), topic.name.clone(), partition);
            let found = answers.remove(&(topic.id, String::new(), partition));
            // A throttled fetch has no partitions.
            if let Some(data) = found.or_else(|| answers.remove(&by_name())) {
                self.answered(flight.id, topic, data, now);
            }
        }
        Ok(())
    }

    fn answered(&mut self, flight: u64, topic: &Topic, mut data: PartitionData, now: Instant) {
        let (name, partition) = (topic.name.as_str(), data.partition_index);
        let aborted = data.aborted_transactions.take().filter(|_| self.options.read_committed);
        let cursor = self.cursor_mut(name, partition).expect("it has waited for the flight");
        let known = |offset: i64| Some(offset).filter(|offset| *offset >= 0);
        cursor.high_watermark = known(data.high_watermark).or(cursor.high_watermark);
        cursor.last_stable_offset = known(data.last_stable_offset).or(cursor.last_stable_offset);
        match records(topic, partition, data) {
            Ok(batches) => {
                cursor.failing_since = None;
                if !batches.is_empty() {
                    cursor.served_in = flight;
                    let (key, aborted) = ((name.into(), partition), aborted.unwrap_or_default());
                    self.chunks.push_back(Chunk::new(key, batches, aborted));
                }
            }
            Err(Refusal::Diverged { epoch, end }) => {
                if end < cursor.offset {
                    let (place, before) = (place(name, partition), cursor.offset);
                    tracing::warn!("{place} was truncated to offset {end}, from {before} or more");
                }
                cursor.offset = cursor.offset.min(end);
                cursor.last_epoch = Some(epoch).filter(|epoch| *epoch >= 0);
            }
            Err(Refusal::OutOfRange) => {
                let text = format!("{} has no offset {}", place(name, partition), cursor.offset);
                self.report(name, partition, Error::kafka(ErrorCode::OffsetOutOfRange, text), now);
            }
            Err(Refusal::ForNow(failure)) => self.retry(name, partition, failure.into(), now),
            Err(Refusal::ForGood(failure)) => self.report(name, partition, failure.into(), now),
        }
    }

    fn fail_all<'a>(
        &mut self,
        partitions: impl Iterator<Item = (&'a str, i32)>,
        error: Error,
        now: Instant,
    ) -> Result<(), Error> {
        let is_fatal = matches!(error, Error::Client(_)) && !error.is_retriable();
        for (topic, partition) in partitions {
            if is_fatal {
                self.pause(topic, partition, now + ERROR_PAUSE);
            } else if error.is_retriable() {
                self.retry(topic, partition, error.clone(), now);
            } else {
                self.report(topic, partition, error.clone(), now);
            }
        }
        if is_fatal { Err(error) } else { Ok(()) }
    }

    /// Looks up the leader again, and reports the error only if failures go on for too long.
    fn retry(&mut self, topic: &str, partition: i32, error: Error, now: Instant) {
        self.pause(topic, partition, now + RETRY_PAUSE);
        let Some(source) = self.sources.get_mut(topic) else { return };
        source.is_doubted = true;
        if source.topic.is_some() {
            source.due = source.due.map(|due| due.min(now + RETRY_PAUSE / 2));
        }
        let Some(cursor) = source.cursors.get_mut(&partition) else { return };
        if now - *cursor.failing_since.get_or_insert(now) >= self.patience {
            self.report(topic, partition, error, now);
        }
    }

    fn report(&mut self, topic: &str, partition: i32, error: Error, now: Instant) {
        let Some(cursor) = self.cursor_mut(topic, partition) else { return };
        (cursor.paused_until, cursor.failing_since) = (Some(now + ERROR_PAUSE), None);
        self.errors.push(PartitionError { topic: topic.into(), partition, error });
    }

    fn pause(&mut self, topic: &str, partition: i32, until: Instant) {
        if let Some(cursor) = self.cursor_mut(topic, partition) {
            cursor.paused_until = Some(until);
        }
    }
}

fn checked(response: FetchResponse) -> Result<FetchResponse, Error> {
    match response.error_code {
        ErrorCode::None => Ok(response),
        code => Err(Failure::Refused { what: "fetch".to_owned(), code, message: None }.into()),
    }
}

fn place(topic: &str, partition: i32) -> String {
    format!("partition {partition} of `{}`", Escaped(topic))
}

#[cfg(test)]
mod tests;
