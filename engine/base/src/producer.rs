//! What a partition remembers of its idempotent producers, so that a batch sent twice is stored
//! once and none is stored out of order. The rules are those of Kafka's `ProducerStateManager` and
//! `ProducerAppendInfo` for appends by clients.
//!
//! Of each producer its epoch and its last five batches are known: a client has no more than five
//! in flight; and where its transaction on this partition begins, if one is open (`transactions`).
//! [`Producers::check`] decides before offsets are given; [`Producers::append`] records what was
//! stored, in the same way whether the batch comes from a client or from recovery.
//!
//! The state is rebuilt from a snapshot, valid for a certain end of the log, and the batches from
//! there on. Snapshots are incremental: [`Producers::take_dirty`] encodes the producers that
//! changed since the last time, as entries that [`Producers::apply`] takes in the same order.
//!
//! A log that is cut remembers its producers as it did when it ended there: `rewind`.
//!
//! Nothing here depends on a hash. Beyond `limit` producers the one that wrote longest ago is
//! parked, which changes no verdict; `eviction` says when it is forgotten. A forgotten producer may
//! go on with any sequence, but not past a batch that it is to send again (`awaited`). None is
//! parked while it has an open transaction, so that there may be more for a while.

mod ages;
mod awaited;
mod entry;
mod eviction;
mod guard;
mod invariants;
mod mirrored;
mod parked;
mod rewind;
mod snapshot;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range, RangeInclusive};

use self::ages::Ages;
pub use self::awaited::Awaited;
pub use self::entry::{AppendedBatch, MalformedEntry};
use self::entry::{Entry, Known, Latest};
use self::eviction::{MOST_PARKED, has_expired};
pub use self::eviction::{NEW_AT_ONCE, NEW_PER_SECOND, RETRY_MS};
pub use self::guard::{Decision, Guard, Unverified, Verification};
use self::parked::Parked;
pub use self::rewind::Rewind;
pub use self::transactions::{AbortedTransaction, OpenTransaction};
use self::transactions::{Before, Transactions};
use crate::file::Newer;
use crate::id::{Instant, LeaderEpoch, Now, Offset, ProducerEpoch, ProducerId, Timestamp};
use crate::limits::{DEFAULT_PRODUCERS, RECOVERED_PRODUCERS};
use crate::position::{Boundary, Position};
use crate::record::{BatchHeader, Marker, ProducerFields, Sequence, TransactionEnd};

/// The version of snapshots that this broker writes. It reads earlier ones too.
const VERSION: u8 = 3;

/// Producers that expire in one step.
const EXPIRED_AT_ONCE: usize = 1_000;

/// The producers of one partition.
///
/// Invariants: `ages` has exactly one element for each of `entries`; what a snapshot taken now
/// would change is in `dirty`, or is parked and has written from `told` on. There are more than
/// `limit` only where open transactions, a snapshot or a cut have needed them; then two go for each
/// one that comes.
#[derive(Clone, Debug)]
pub struct Producers {
    limit: usize,
    /// The bound of `entries` and `parked` together.
    most: usize,
    entries: BTreeMap<ProducerId, Entry>,
    ages: Ages,
    parked: Parked,
    /// Changed since the last snapshot, or forgotten and still in it.
    dirty: BTreeSet<ProducerId>,
    /// The log end offset of the last snapshot.
    told: Offset,
    transactions: Transactions,
    awaited: Awaited,
    /// The time of the last append; the default during recovery.
    now: Instant,
    /// When the new producers that this leader has taken no longer count against its rate.
    paid_at: Option<Instant>,
    /// The first look for expired producers.
    first_look: Option<Instant>,
}

/// A transaction that a marker has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndedTransaction {
    /// Whose it was.
    pub producer: ProducerId,
    /// Its first record.
    pub first: Offset,
    /// Its marker.
    pub last: Offset,
    /// Whether its records count.
    pub end: TransactionEnd,
}

/// What to do with a producer's batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Append it.
    Accept,
    /// It was appended already: answer as then, once that append is durable.
    Duplicate(AppendedBatch),
    /// Batches before it are missing. `OUT_OF_ORDER_SEQUENCE_NUMBER`.
    OutOfOrder {
        /// The sequence that must come next.
        expected: Sequence,
        /// The batch's first sequence.
        got: Sequence,
    },
    /// A later incarnation of the producer has written. `INVALID_PRODUCER_EPOCH`.
    Fenced {
        /// The epoch of that incarnation.
        current: ProducerEpoch,
    },
    /// No transaction is open that it could be part of, or it is not part of the one that is.
    /// `INVALID_TXN_STATE`.
    NotInTransaction,
}

/// A producer as `DescribeProducers` shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// Who.
    pub id: ProducerId,
    /// Its incarnation.
    pub epoch: ProducerEpoch,
    /// The last batch that it wrote in this epoch, if it is remembered.
    pub last: Option<AppendedBatch>,
    /// When it or its coordinator wrote last.
    pub timestamp: Timestamp,
    /// The epoch of the coordinator that ended its last transaction, or -1.
    pub coordinator_epoch: i32,
    /// Where its open transaction begins.
    pub open: Option<Offset>,
}

impl Producers {
    /// Remembers nobody yet, and parks the producers beyond `limit`, which is at least one.
    #[must_use]
    pub fn new(limit: usize) -> Producers {
        Producers {
            limit: limit.max(1),
            most: limit.max(1).saturating_add(MOST_PARKED),
            entries: BTreeMap::new(),
            ages: Ages::default(),
            parked: Parked::default(),
            dirty: BTreeSet::new(),
            told: Offset::ZERO,
            transactions: Transactions::default(),
            awaited: Awaited::default(),
            now: Instant::default(),
            paid_at: None,
            first_look: None,
        }
    }

    /// The same for a log whose limit is not known yet: it has room for any, in little memory.
    #[must_use]
    pub fn recovering() -> Producers {
        Producers { most: RECOVERED_PRODUCERS + MOST_PARKED, ..Producers::new(DEFAULT_PRODUCERS) }
    }

    /// Parks the producers beyond `limit` from now on, which is at least one.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit.max(1);
        self.most = self.limit.saturating_add(MOST_PARKED);
        while self.entries.len() > self.limit && self.park_oldest() {}
        self.trim(0);
    }

    /// How many producers are remembered, without the parked ones.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no producer is remembered, or waited for.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.awaited.is_empty()
    }

    /// The producers that are not parked, by id.
    pub fn iter(&self) -> impl Iterator<Item = ActiveProducer> {
        self.entries.iter().map(|(id, entry)| ActiveProducer {
            id: *id,
            epoch: entry.epoch(),
            last: entry.newest(),
            timestamp: entry.latest().timestamp,
            coordinator_epoch: entry.coordinator_epoch(),
            open: entry.open(),
        })
    }

    /// The producers that have ended a transaction, each with its first and last known offset.
    pub fn transactional(
        &self,
    ) -> impl Iterator<Item = (ProducerId, ProducerEpoch, RangeInclusive<Offset>)> {
        let ended = self.entries.iter().filter(|(_, entry)| entry.coordinator_epoch() >= 0);
        ended.map(|(id, entry)| (*id, entry.epoch(), entry.since()..=entry.latest().offset))
    }

    /// The first offset of a transaction that is open, or whose marker is at `high` or behind
    /// (Kafka's `firstUnstableOffset`).
    #[must_use]
    pub fn first_unstable(&self, high: Offset) -> Option<Boundary> {
        self.transactions.first_unstable(high)
    }

    /// The open transaction that began first, with its first offset.
    #[must_use]
    pub fn oldest_open(&self) -> Option<(Offset, OpenTransaction)> {
        self.transactions.oldest()
    }

    /// The last record of each producer behind this one, by id; of one that has written none in its
    /// epoch, its last marker. A batch that ends below `committed` is preferred, since a truncation
    /// may remove the later ones.
    pub fn last_offsets(
        &self,
        after: Option<ProducerId>,
        committed: Offset,
    ) -> impl Iterator<Item = (ProducerId, Offset)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut active = self.entries.range((from, Bound::Unbounded)).peekable();
        let mut parked = self.parked.ids(from).peekable();
        let last = move |entry: &Entry| {
            let safe = entry.batches().iter().rfind(|batch| batch.last_offset < committed);
            let newest = safe.copied().or(entry.newest()).map(|batch| batch.last_offset);
            newest.unwrap_or(entry.latest().offset)
        };
        std::iter::from_fn(move || {
            match parked.next_if(|id| active.peek().is_none_or(|(next, _)| id < *next)) {
                Some(id) => Some((id, last(&self.parked.get(id)?))),
                None => active.next().map(|(id, entry)| (*id, last(entry))),
            }
        })
    }

    /// Decides about a client's batch, or a marker.
    #[must_use]
    pub fn check(&self, header: &BatchHeader, decided: Decision) -> Verdict {
        let Some(batch) = header.producer() else { return Verdict::Accept };
        let entry = self.entry(batch.id);
        let entry = entry.as_deref();
        if header.is_control() {
            return entry.map_or(Verdict::Accept, |entry| entry.check_marker(&batch, decided));
        }
        let verdict = match entry {
            Some(entry) if entry.knows_sequence(batch.epoch) => entry.check(&batch),
            None if batch.epoch < entry::NO_EPOCH => Verdict::Fenced { current: entry::NO_EPOCH },
            _ => self.check_unknown(&batch, decided),
        };
        let is_allowed = match decided.verification {
            _ if !header.is_transactional() => entry.is_none_or(|entry| entry.open().is_none()),
            _ if self.is_in_transaction(batch.id, batch.epoch) => true,
            Verification::Passed(guard) => self.honours(guard, batch.id, guard.epoch),
            _ => false,
        };
        match verdict {
            Verdict::Duplicate(_) | Verdict::Fenced { .. } => verdict,
            _ if !is_allowed => Verdict::NotInTransaction,
            _ => verdict,
        }
    }

    /// Whether the sequence that must come next is known for this batch.
    fn knows_sequence(&self, batch: &ProducerFields) -> bool {
        self.entry(batch.id).is_some_and(|entry| entry.knows_sequence(batch.epoch))
    }

    /// With an epoch per transaction, the first batch of a transaction has sequence 0.
    fn starts_epoch(&self, batch: &ProducerFields, decided: Decision) -> bool {
        decided.raises_epoch && !self.is_in_transaction(batch.id, batch.epoch)
    }

    /// What an unknown producer wrote may have expired, but not within a transaction.
    fn check_unknown(&self, batch: &ProducerFields, decided: Decision) -> Verdict {
        let start = (self.starts_epoch(batch, decided) && batch.first.0 > 0).then_some(Sequence(0));
        match start.or_else(|| self.awaited.before(batch)) {
            Some(expected) => Verdict::OutOfOrder { expected, got: batch.first },
            None => Verdict::Accept,
        }
    }

    /// Whether a client's batch must be refused with a retriable error, because an earlier batch of
    /// its producer may have been refused before this log took over, or because its guard has
    /// expired on the way here. Call it before [`check`](Self::check).
    pub fn needs_retry(
        &mut self,
        header: &BatchHeader,
        decided: Decision,
        leader: LeaderEpoch,
        now: Now,
    ) -> bool {
        let Some(batch) = header.producer() else { return false };
        self.awaited.arrived(leader, now.instant);
        if let Verification::Passed(guard) = decided.verification
            && !self.is_in_transaction(batch.id, batch.epoch)
            && !self.honours(guard, batch.id, leader)
        {
            self.put_off(header, now.wall);
            return true;
        }
        let may_overtake =
            batch.first.0 > 0 && batch.epoch.0 >= 0 && !self.starts_epoch(&batch, decided);
        may_overtake && !self.knows_sequence(&batch) && self.awaited.needs_retry(&batch, now)
    }

    /// A log takes over these producers. Batches may have been refused since the last log had them.
    pub fn take_over(&mut self) {
        (self.awaited, self.paid_at) = (Awaited::default(), None);
    }

    /// The record of refused batches, which a log takes along to another shard.
    pub fn awaited_mut(&mut self) -> &mut Awaited {
        &mut self.awaited
    }

    /// A batch was refused for the moment. No later one of its producer overtakes it.
    pub fn put_off(&mut self, header: &BatchHeader, now: Timestamp) {
        let Some(batch) = header.producer() else { return };
        if batch.first != Sequence::NONE && !self.knows_sequence(&batch) {
            self.awaited.note(&batch, now);
        }
    }

    /// Whether a batch is a marker of an earlier coordinator than its producer's last one was. What
    /// a single node's coordinator has decided never is: no epoch that a tool has made up stops it.
    #[must_use]
    pub fn fences_coordinator(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        decided: Decision,
    ) -> bool {
        if !header.is_control() || !decided.is_foreign {
            return false;
        }
        let known = self.entry(header.producer_id).map_or(-1, |entry| entry.coordinator_epoch());
        Marker::of(header, batch).is_some_and(|marker| marker.coordinator_epoch < known)
    }

    /// Records a batch that was given its offsets; `batch` is the header as stored, `marker` what
    /// it says if it is one, and `position` where it is. Changes nothing for a batch without a
    /// producer, and for one that is known already, so that replaying a log over a snapshot of its
    /// state is harmless. Gives the transaction that it ends.
    pub fn append(
        &mut self,
        batch: &BatchHeader,
        marker: Option<Marker>,
        position: Position,
    ) -> Option<EndedTransaction> {
        let producer = batch.producer()?;
        let (id, at, last) = (producer.id, batch.base_offset, batch.last_offset());
        let known = self.entry(id).map(|entry| entry.latest().offset);
        // A marker without a record has lost its transaction to compaction.
        if known.is_some_and(|known| last <= known) || (batch.is_control() && marker.is_none()) {
            return None;
        }
        if let Some(entry) = self.parked.remove(id) {
            self.make_room();
            self.unpark(id, entry);
        } else if known.is_none() {
            self.adopt(&producer, at);
        }
        let entry = self.entries.get_mut(&id)?;
        entry.written = self.now;
        let (wrote, epoch, open) = (entry.latest().offset, entry.epoch(), entry.open());
        if let Some(marker) = marker {
            entry.end(
                producer.epoch,
                marker,
                Latest { offset: last, timestamp: batch.max_timestamp },
            );
        } else {
            entry.push(producer.epoch, AppendedBatch::of(&producer, batch));
            if batch.is_transactional() && open.is_none() {
                entry.set_open(Some(at));
                self.transactions.begin(Boundary { offset: at, position }, id);
            }
        }
        if (epoch, open) != (entry.epoch(), entry.open()) {
            let open = open.map(|first| self.transactions.first_of(first));
            self.transactions.changed(at, id, Before { epoch, open });
        }
        self.ages.remove(wrote, id);
        self.ages.insert(last, id, entry.open().is_some());
        self.dirty.insert(id);
        self.check_counts();
        let (first, end) = (open?, marker?.end);
        self.transactions.end(first);
        Some(EndedTransaction { producer: id, first, last, end })
    }

    /// One more producer, which writes at `at`.
    fn adopt(&mut self, producer: &ProducerFields, at: Offset) {
        self.make_room();
        self.awaited.forget(producer.id);
        let mut entry = Entry::new(producer.epoch, at);
        // Dirty without an entry: forgotten since the last snapshot, and still in it.
        if self.dirty.contains(&producer.id) {
            entry.set_in_snapshot();
        }
        self.entries.insert(producer.id, entry);
    }

    /// Forgets the producers that have been silent for `max_age_ms` (`producer.id.expiration.ms`),
    /// and whose last batch or marker has a timestamp that is as long before `now`. One whose batch
    /// has no timestamp stays until its place is needed; Kafka forgets it at once, and stores that
    /// batch twice.
    ///
    /// It forgets a thousand at most, and says whether those were all.
    pub fn expire(&mut self, now: Timestamp, max_age_ms: i64) -> bool {
        self.awaited.expire(now, max_age_ms);
        let now = Now { instant: self.now, wall: now };
        let spares = self.spares(now.instant, max_age_ms);
        let expired: Vec<ProducerId> = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.open().is_none() && !spares(entry.written))
            .filter(|(_, one)| has_expired(one.latest().timestamp, one.written, now, max_age_ms))
            .map(|(id, _)| *id)
            .take(EXPIRED_AT_ONCE)
            .collect();
        expired.iter().for_each(|id| self.forget(*id));
        expired.len() < EXPIRED_AT_ONCE
    }

    /// No snapshot will be taken as of a log that ends before `end`.
    pub fn recorded(&mut self, end: Offset) {
        self.transactions.forget_before(end);
    }

    /// One file replaces the segments with these offsets. A transaction that began in them gets the
    /// position of that file's start. The next snapshot must be a whole one.
    pub fn forget_positions(&mut self, segments: Range<Offset>) {
        self.transactions.forget_positions(segments);
    }

    /// Takes in a snapshot. Incremental ones come in the order in which they were encoded.
    ///
    /// # Errors
    /// [`MalformedEntry`] when the bytes are no such entries; those before it were taken in.
    pub fn apply(&mut self, snapshot: &[u8]) -> Result<(), MalformedEntry> {
        let Some((version, mut entries)) = snapshot.split_first() else { return Ok(()) };
        if !(1..=VERSION).contains(version) {
            return Err(MalformedEntry);
        }
        while !entries.is_empty() {
            let (id, known) = Entry::decode(*version, &mut entries)?;
            self.parked.remove(id);
            if let Some(before) = self.entries.remove(&id) {
                self.ages.remove(before.latest().offset, id);
                before.open().into_iter().for_each(|first| self.transactions.end(first));
            }
            if let Known::Entry(entry, open) = known {
                self.make_room();
                open.into_iter().for_each(|first| self.transactions.begin(first, id));
                self.ages.insert(entry.latest().offset, id, open.is_some());
                self.entries.insert(id, *entry);
            }
            self.dirty.remove(&id);
        }
        Ok(())
    }

    fn forget(&mut self, id: ProducerId) {
        let Some(entry) = self.entries.remove(&id) else { return };
        self.ages.remove(entry.latest().offset, id);
        if entry.is_in_snapshot() {
            self.dirty.insert(id);
        } else {
            self.dirty.remove(&id);
        }
    }
}

/// The snapshot with these entries, of when snapshots did not say their version.
#[must_use]
pub fn first_version(entries: &[u8]) -> Vec<u8> {
    if entries.is_empty() { Vec::new() } else { [&[1], entries].concat() }
}

/// What only a newer Corelog reads of a snapshot.
#[must_use]
pub fn newer(snapshot: &[u8]) -> Option<Newer> {
    let version = *snapshot.first().filter(|version| **version > VERSION)?;
    Some(Newer { what: "producers' entries", version: version.into() })
}

#[cfg(test)]
mod tests;
