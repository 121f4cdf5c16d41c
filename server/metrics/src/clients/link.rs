//! One connection's way to its client's counters. It also notices the signs of harmful habits,
//! which show only in the order of one connection's requests.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_wire::api::ApiKey;
use corelog_wire::error_code::ErrorCode;

use super::entry::{Direction, Entry, Flow};
use super::key::ClientKey;
use super::roster::Roster;

/// A connection is brief if it produces or fetches, writes fewer records, and is closed sooner.
const BRIEF_RECORDS: u64 = 100;
const BRIEF_MS: u64 = 10_000;

/// A batch is tiny if it has no more records and bytes, and its request follows the previous
/// Produce sooner. A producer that has little to send cannot batch, and does no harm.
const TINY_RECORDS: u32 = 2;
const TINY_BYTES: u32 = 1_024;
const TINY_GAP_MS: u64 = 10;

/// A commit is small if it advances by at most one record, and follows the previous one sooner.
const SMALL_GAP_MS: u64 = 1_000;

/// Partitions whose last commits a connection remembers. A commit of more is never small.
const COMMITTED_PARTITIONS: usize = 256;

/// What a connection has done so far.
#[derive(Clone, Copy, Default)]
struct Conduct {
    opened: Instant,
    /// Whether a client has counted it as opened.
    is_counted: bool,
    /// Its produces and fetches, without probes.
    record_requests: u64,
    records_in: u64,
    last_produce: Option<Instant>,
    last_commit: Option<Instant>,
    muted_until: Instant,
}

/// A connection. It counts nothing until it [belongs](Self::identify) to a client.
pub struct Link {
    entry: Option<Rc<RefCell<Entry>>>,
    conduct: Conduct,
    /// Sorted by topic and partition.
    committed: Vec<((TopicId, i32), i64)>,
}

/// The same on its way to another shard.
pub struct MovedLink {
    key: Option<Arc<ClientKey>>,
    conduct: Conduct,
}

impl Link {
    pub fn new(opened: Instant) -> Link {
        let conduct = Conduct { opened, ..Conduct::default() };
        Link { entry: None, conduct, committed: Vec::new() }
    }

    /// The connection belongs to this client from now on.
    pub fn identify(&mut self, roster: &mut Roster, key: Arc<ClientKey>, now: Instant) {
        let entry = roster.join(key, now);
        if !std::mem::replace(&mut self.conduct.is_counted, true) {
            entry.borrow_mut().count(now, |counts| counts.connections += 1);
        }
        if let Some(former) = self.entry.replace(entry) {
            roster.leave(former, now);
        }
    }

    pub fn close(&mut self, roster: &mut Roster, now: Instant) {
        let Some(entry) = self.entry.take() else { return };
        let Conduct { opened, record_requests, records_in, .. } = self.conduct;
        if record_requests > 0 && records_in < BRIEF_RECORDS && now.ms_since(opened) < BRIEF_MS {
            entry.borrow_mut().count(now, |counts| counts.brief_connections += 1);
        }
        roster.leave(entry, now);
    }

    /// The connection leaves this shard, which counts neither as its end nor as a new one.
    pub fn take_moved(&mut self, roster: &mut Roster, now: Instant) -> MovedLink {
        let key = self.entry.take().map(|entry| {
            let key = entry.borrow().key.clone();
            roster.leave(entry, now);
            key
        });
        MovedLink { key, conduct: self.conduct }
    }

    pub fn adopt(&mut self, roster: &mut Roster, moved: MovedLink, now: Instant) {
        self.conduct = moved.conduct;
        if let Some(key) = moved.key {
            self.identify(roster, key, now);
        }
    }

    fn with_entry(&self, change: impl FnOnce(&mut Entry)) {
        if let Some(entry) = &self.entry {
            change(&mut entry.borrow_mut());
        }
    }

    /// A request begins. Returns whether it is rapid: a Produce that follows another at once.
    pub fn request(&mut self, api: ApiKey, now: Instant) -> bool {
        let conduct = &mut self.conduct;
        conduct.record_requests +=
            u64::from(matches!(api, ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch));
        let is_rapid = api == ApiKey::Produce
            && is_within(conduct.last_produce.replace(now), now, TINY_GAP_MS);
        self.with_entry(|entry| entry.request(now));
        is_rapid
    }

    /// A fetch that has begun turns out to be no consumer's.
    pub fn probes(&mut self) {
        self.conduct.record_requests = self.conduct.record_requests.saturating_sub(1);
    }

    /// Such a fetch was sent so many bytes. They are load, but no read of a topic.
    pub fn probed(&self, now: Instant, bytes: u64) {
        self.with_entry(|entry| entry.count(now, |counts| counts.bytes_out += bytes.cast_signed()));
    }

    /// A batch of a producer was acknowledged. Later requests may have begun since its own.
    pub fn produced(&mut self, request: (Instant, bool), topic: TopicId, bytes: u32, records: u32) {
        let (now, is_rapid) = request;
        if is_rapid && records <= TINY_RECORDS && bytes <= TINY_BYTES {
            self.with_entry(|entry| entry.count(now, |counts| counts.tiny_batches += 1));
        }
        self.wrote(now, topic, [bytes.into(), records.into(), 1]);
    }

    /// So many bytes, records and batches were appended.
    pub fn wrote(&mut self, now: Instant, topic: TopicId, amounts: [u64; 3]) {
        self.conduct.records_in += amounts[1];
        let [bytes_in, records_in, batches] = amounts.map(u64::cast_signed);
        self.with_entry(|entry| {
            entry.count(now, |counts| {
                counts.bytes_in += bytes_in;
                counts.records_in += records_in;
                counts.batches_in += batches;
            });
            let flow = Flow { bytes_in, records_in, bytes_out: 0 };
            entry.use_topic(now, topic, Direction::Write, flow);
        });
    }

    /// So many bytes, perhaps none, were read of a partition.
    pub fn fetched(&self, now: Instant, topic: TopicId, bytes: u64) {
        let bytes_out = bytes.cast_signed();
        self.with_entry(|entry| {
            entry.count(now, |counts| counts.bytes_out += bytes_out);
            entry.use_topic(now, topic, Direction::Read, Flow { bytes_out, ..Flow::default() });
        });
    }

    /// A request or a part of it is answered with an error. With a topic, it was a write or a read.
    pub fn failed(&self, now: Instant, api: ApiKey, topic: Option<TopicId>, error: ErrorCode) {
        let way = if api == ApiKey::Produce { Direction::Write } else { Direction::Read };
        self.with_entry(|entry| {
            entry.fail(now, error);
            topic.into_iter().for_each(|topic| entry.use_topic(now, topic, way, Flow::default()));
        });
    }

    pub fn used_group(&self, now: Instant, group: &str) {
        self.with_entry(|entry| entry.use_group(now, group));
    }

    /// An OffsetCommit has these offsets, by topic and partition.
    pub fn committed(&mut self, now: Instant, all: impl Iterator<Item = ((TopicId, i32), i64)>) {
        let mut advance = 0_u64;
        for (nth, (partition, offset)) in all.take(COMMITTED_PARTITIONS + 1).enumerate() {
            let before = self.remember(partition, offset).filter(|_| nth < COMMITTED_PARTITIONS);
            advance = advance.saturating_add(before.map_or(u64::MAX, |it| it.abs_diff(offset)));
            self.with_entry(|it| {
                it.use_topic(now, partition.0, Direction::Commit, Flow::default())
            });
        }
        let is_soon = is_within(self.conduct.last_commit.replace(now), now, SMALL_GAP_MS);
        self.with_entry(|entry| {
            entry.count(now, |counts| {
                counts.commits += 1;
                counts.small_commits += i64::from(is_soon && advance <= 1);
            });
        });
    }

    /// Returns the partition's previous offset.
    fn remember(&mut self, partition: (TopicId, i32), offset: i64) -> Option<i64> {
        match self.committed.binary_search_by_key(&partition, |(partition, _)| *partition) {
            Ok(index) => return Some(std::mem::replace(&mut self.committed[index].1, offset)),
            // The consumer's assignment may have changed.
            Err(_) if self.committed.len() == COMMITTED_PARTITIONS => self.committed.clear(),
            Err(index) => self.committed.insert(index, (partition, offset)),
        }
        None
    }

    /// The connection is not read for so long. Pauses that overlap count once.
    pub fn muted(&mut self, now: Instant, ms: u64) {
        let (from, until) = (now.max(self.conduct.muted_until), now.plus_ms(ms));
        self.conduct.muted_until = from.max(until);
        let more = until.ms_since(from).cast_signed();
        self.with_entry(|entry| entry.count(now, |counts| counts.throttled_ms += more));
    }
}

fn is_within(earlier: Option<Instant>, now: Instant, ms: u64) -> bool {
    earlier.is_some_and(|earlier| now < earlier.plus_ms(ms))
}
