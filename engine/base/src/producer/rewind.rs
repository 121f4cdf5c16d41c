//! Producers as a log remembered them when it ended earlier. Of those that have written since, what
//! is still remembered of before is kept, and older batches are found again in the log, the last
//! ones first; so is where a transaction began that was open then. Such a transaction is either
//! still open, or its marker is among the truncated batches, which are read first.

use std::collections::{BTreeMap, BTreeSet};

use super::Producers;
use super::entry::{AppendedBatch, BATCHES, Entry, Latest};
use crate::id::{Offset, ProducerEpoch, ProducerId};
use crate::position::{Boundary, Position};
use crate::record::{BatchHeader, Sequence};

/// The search for those batches.
#[derive(Debug)]
pub struct Rewind {
    /// Where the log ends then.
    end: Offset,
    /// The batches from this offset to the end have been searched.
    searched: Offset,
    sought: BTreeMap<ProducerId, Sought>,
    /// Unknown producers whose first truncated batch begins an epoch: no transaction of theirs is
    /// open at the end.
    began_later: BTreeSet<ProducerId>,
}

/// A producer whose last batches before the end are sought.
#[derive(Debug)]
struct Sought {
    /// It has none before this offset.
    since: Offset,
    /// What it wrote last, and in which epoch, once that is found.
    latest: Option<(ProducerEpoch, Latest)>,
    /// Those known, the last one first.
    batches: Vec<AppendedBatch>,
    /// Whether earlier ones would not be remembered.
    is_whole: bool,
    transaction: Transaction,
    /// Whether one of its markers is truncated.
    lost_marker: bool,
    /// The epoch and sequence of its first truncated batch.
    first_truncated: Option<(ProducerEpoch, Sequence)>,
    /// Of its last marker, truncated or not: every earlier coordinator stays fenced.
    coordinator_epoch: i32,
}

/// What is known of a producer's transaction at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transaction {
    Unknown,
    /// It is open, and this is the first of its batches so far.
    Open(Boundary),
    /// It began there, if there is any.
    Known(Option<Boundary>),
}

impl Sought {
    /// A producer that has expired or was evicted since it wrote before the end, if it did.
    fn forgotten() -> Sought {
        Sought {
            since: Offset::ZERO,
            latest: None,
            batches: Vec::new(),
            is_whole: false,
            transaction: Transaction::Unknown,
            lost_marker: false,
            first_truncated: None,
            coordinator_epoch: -1,
        }
    }

    /// Whether batches are missing between the last one found and the first truncated one.
    /// Compaction protects only the producer's newest batch, which is now truncated.
    fn has_gap(&self, epoch: ProducerEpoch) -> bool {
        let found = self.batches.first().map(|newest| newest.last.plus(1));
        self.first_truncated.zip(found).is_some_and(|((in_epoch, first), next)| {
            in_epoch == epoch && first != Sequence::NONE && first != next
        })
    }

    /// Whether to stop the search now could forget a transaction that is open at the end.
    fn seeks_transaction(&self) -> bool {
        match self.transaction {
            Transaction::Unknown => self.lost_marker,
            Transaction::Open(_) => true,
            Transaction::Known(first) => first.is_some() && self.latest.is_none(),
        }
    }

    fn take(
        &mut self,
        batch: &BatchHeader,
        epoch: ProducerEpoch,
        appended: AppendedBatch,
        at: Position,
    ) {
        let first = Boundary { offset: batch.base_offset, position: at };
        let is_within = batch.is_transactional() && !batch.is_control();
        self.transaction = match self.transaction {
            Transaction::Unknown | Transaction::Open(_) if is_within => Transaction::Open(first),
            Transaction::Unknown => Transaction::Known(None),
            Transaction::Open(first) => Transaction::Known(Some(first)),
            known => known,
        };
        if batch.is_control() && batch.count() == 0 {
            // As in an append, a marker that compaction has emptied adds no producer.
            return;
        }
        let latest = Latest { offset: appended.last_offset, timestamp: appended.timestamp };
        // A marker may follow the last batch that is remembered.
        self.latest.take_if(|(_, known)| known.offset < latest.offset);
        let (in_epoch, _) = *self.latest.get_or_insert((epoch, latest));
        let is_known = self.batches.last().is_some_and(|b| appended.last_offset >= b.last_offset);
        if is_known || batch.is_control() {
            return;
        }
        if epoch != in_epoch {
            self.is_whole = true;
        }
        if !self.is_whole {
            self.batches.push(appended);
        }
        self.is_whole |= self.batches.len() == BATCHES;
    }

    fn is_found(&self) -> bool {
        self.is_whole && matches!(self.transaction, Transaction::Known(_))
    }

    fn open(&self) -> Option<Boundary> {
        match self.transaction {
            Transaction::Unknown => None,
            Transaction::Open(first) => Some(first),
            Transaction::Known(first) => first,
        }
    }
}

impl Rewind {
    /// Takes in batches that are truncated, in order, before any call of [`take`](Self::take).
    pub fn take_truncated(&mut self, batches: &[BatchHeader]) {
        for batch in batches {
            let id = batch.producer_id;
            // The sequences of a mirrored producer are never checked, and may have gaps.
            if let Some(sought) = self.sought.get_mut(&id).filter(|_| !id.is_mirrored()) {
                sought.first_truncated.get_or_insert((batch.producer_epoch, batch.base_sequence));
            }
            if !batch.is_transactional() {
                continue;
            }
            if batch.is_control() && !self.began_later.contains(&id) {
                self.sought.entry(id).or_insert_with(Sought::forgotten).lost_marker = true;
            } else if batch.base_sequence == Sequence(0) && !self.sought.contains_key(&id) {
                self.began_later.insert(id);
            }
        }
    }

    /// Some truncated batches cannot be read: any known producer may have a marker among them.
    pub fn truncated_unreadable(&mut self) {
        self.sought.values_mut().for_each(|sought| sought.lost_marker = true);
    }

    /// Takes in the batches of a part of the log that starts at `from`, in order: parts come from
    /// the new end backwards.
    pub fn take(&mut self, from: Position, batches: &[BatchHeader]) {
        let mut at = from.plus(batches.iter().map(|batch| batch.total_len() as u64).sum());
        for batch in batches.iter().rev() {
            self.searched = batch.base_offset;
            at.at -= batch.total_len() as u64;
            let Some(producer) = batch.producer() else { continue };
            if let Some(sought) = self.sought.get_mut(&producer.id) {
                sought.take(batch, producer.epoch, AppendedBatch::of(&producer, batch), at);
            }
        }
    }

    /// Whether nothing is sought in batches before this offset.
    #[must_use]
    pub fn is_over(&self, before: Offset) -> bool {
        self.sought.values().all(|sought| sought.is_found() || sought.since >= before)
    }

    /// Whether it must go on before this offset, however far that is: a transaction may be open.
    #[must_use]
    pub fn seeks_transaction(&self, before: Offset) -> bool {
        self.sought.values().any(|one| one.since < before && one.seeks_transaction())
    }

    /// Whether a transaction that was found to be open at the end began before this offset.
    #[must_use]
    pub fn has_open_before(&self, offset: Offset) -> bool {
        self.sought.values().filter_map(Sought::open).any(|first| first.offset < offset)
    }
}

impl Producers {
    /// Begins to find out what was remembered when the log ended at `end`.
    #[must_use]
    pub fn rewind(&self, end: Offset) -> Rewind {
        let later = self.ages.since(end);
        let known = later.filter_map(|id| Some((id, self.entries.get(&id)?)));
        let known = known.filter(|(_, entry)| entry.since() < end);
        let sought = known.map(|(id, entry)| (id, self.sought(entry, end)));
        let parked = self.parked.since(end).filter(|(_, entry)| entry.since() < end);
        let sought = sought.chain(parked.map(|(id, entry)| (id, self.sought(&entry, end))));
        Rewind { end, searched: end, sought: sought.collect(), began_later: BTreeSet::new() }
    }

    fn sought(&self, entry: &Entry, end: Offset) -> Sought {
        let before = entry.batches().iter().rev().filter(|batch| batch.last_offset < end);
        let batches: Vec<_> = before.copied().collect();
        let latest = batches.first().map(|batch| {
            let latest = Latest { offset: batch.last_offset, timestamp: batch.timestamp };
            (entry.epoch(), latest)
        });
        let open = entry.open().filter(|first| *first < end);
        let open = open.map(|first| self.transactions.first_of(first));
        let transaction =
            open.map_or(Transaction::Unknown, |first| Transaction::Known(Some(first)));
        let (since, coordinator_epoch) = (entry.since(), entry.coordinator_epoch());
        Sought { since, latest, batches, transaction, coordinator_epoch, ..Sought::forgotten() }
    }

    /// What was remembered then, but for producers that have been forgotten since, and those of
    /// which no batch was found.
    #[must_use]
    pub fn rewound(mut self, rewind: Rewind) -> Producers {
        self.unpark_since(rewind.end);
        let later: Vec<ProducerId> = self.ages.since(rewind.end).collect();
        for id in later {
            let Some(entry) = self.entries.remove(&id) else { continue };
            self.ages.remove(entry.latest().offset, id);
            entry.open().into_iter().for_each(|first| self.transactions.end(first));
        }
        self.transactions.forget_before(Offset(i64::MAX));
        for (id, sought) in rewind.sought {
            // It is unchanged if only empty markers of it were truncated.
            let is_changed = !self.knows(id);
            let Some((epoch, latest)) = sought.latest.filter(|_| is_changed) else { continue };
            let has_gap = sought.has_gap(epoch);
            let batches = sought.batches.iter().rev().copied().filter(|_| !has_gap);
            let is_partial = has_gap || (!sought.is_whole && sought.since < rewind.searched);
            let mut entry = Entry::of(epoch, sought.since, latest, batches, is_partial);
            entry.set_coordinator_epoch(sought.coordinator_epoch);
            entry.written = self.now;
            if let Some(first) = sought.open() {
                entry.set_open(Some(first.offset));
                self.transactions.begin(first, id);
            }
            self.ages.insert(entry.latest().offset, id, entry.open().is_some());
            self.entries.insert(id, entry);
        }
        self.check_counts();
        self
    }
}
