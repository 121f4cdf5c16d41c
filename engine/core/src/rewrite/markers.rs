//! Writes the transaction markers of dropped offsets again.
//!
//! The log knows its abort markers and its open transactions. Every other transaction of the
//! segment has a commit marker. That decision is final even above the high watermark, since the
//! coordinator has stored it first. A commit marker outside its producer's aborted and open
//! transactions is therefore always true: at worst it ends nothing, or splits a committed
//! transaction in two.
//!
//! An open transaction is treated as one that aborts after the log's end, which suits both
//! outcomes. If its first batch is dropped, an empty batch begins it, so that a replica that
//! fetches the file has the same last stable offset.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::id::{Offset, ProducerEpoch, ProducerId, Timestamp};
use crate::log::{Epochs, Log, Source};
use crate::record::batch::stamp;
use crate::record::{BatchHeader, Marker, TransactionEnd};
use crate::rewrite::output::Output;

/// An offset after every marker.
const NEVER: Offset = Offset(i64::MAX);

/// A producer's transaction at the end of the new file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It is open, and will commit.
    Committing,
    /// The file has no batch of the producer. An earlier segment may have left one open.
    Unknown,
    /// It has ended, or may abort.
    Settled,
}

/// The transactions of one segment.
#[derive(Clone, Debug, Default)]
pub(super) struct Markers {
    /// The first offsets of aborted transactions, by producer and marker. An open one has its
    /// marker at [`NEVER`].
    aborted: BTreeMap<(ProducerId, Offset), Offset>,
    /// The producers of the open transactions, by first offset.
    open: BTreeMap<Offset, (ProducerId, ProducerEpoch)>,
    /// The markers whose offsets are known.
    known: BTreeMap<Offset, ProducerId>,
    producers: BTreeMap<ProducerId, (ProducerEpoch, State)>,
}

impl Markers {
    /// Without `may_skip`, only offsets that another replica has skipped are dropped, and that
    /// replica shows their commit markers.
    pub(super) fn new(log: &Log, source: Source, may_skip: bool) -> Markers {
        let (base, end) = (source.segment.base, source.end.next_offset);
        let mut markers = Markers::default();
        let producers = may_skip.then(|| log.producers().transactional());
        for (id, epoch, offsets) in producers.into_iter().flatten() {
            if *offsets.start() < end && *offsets.end() >= base {
                let state = if *offsets.start() < base { State::Unknown } else { State::Settled };
                markers.producers.insert(id, (epoch, state));
                markers.known.insert(*offsets.end(), id);
            }
        }
        for one in log.aborted_from(base) {
            markers.aborted.insert((one.producer, one.last), one.first);
            markers.known.insert(one.last, one.producer);
            if one.stable >= end {
                break;
            }
        }
        for producer in log.producers().iter() {
            if let Some(first) = producer.open.filter(|first| *first < end) {
                markers.aborted.insert((producer.id, NEVER), first);
                markers.open.insert(first, (producer.id, producer.epoch));
            }
        }
        markers
    }

    /// Notes a batch of the new file.
    pub(super) fn note(&mut self, header: &BatchHeader) {
        if header.is_transactional() {
            let id = header.producer_id;
            let is_settled = header.is_control() || self.is_aborted(id, header.base_offset);
            let state = if is_settled { State::Settled } else { State::Committing };
            self.producers.insert(id, (header.producer_epoch, state));
        }
    }

    /// Notes a batch that another replica has written for skipped offsets.
    pub(super) fn note_substitute(&mut self, header: &BatchHeader) {
        if header.is_control() && header.producer_id.0 >= 0 {
            self.known.entry(header.base_offset).or_insert(header.producer_id);
        }
    }

    /// Notes the header of a damaged batch, in which the producer id may be wrong.
    pub(super) fn note_remains(&mut self, header: &BatchHeader) {
        let is_open = |(_, state): &(ProducerEpoch, State)| *state != State::Settled;
        let own = self.producers.get(&header.producer_id);
        if own.is_some_and(is_open) || !self.producers.values().any(is_open) {
            self.note_substitute(header);
        }
    }

    /// The first offset of the producer's first transaction that aborts at or after `offset`.
    fn next_aborted(&self, id: ProducerId, offset: Offset) -> Option<Offset> {
        let (&(producer, _), &first) = self.aborted.range((id, offset)..).next()?;
        (producer == id).then_some(first)
    }

    fn is_aborted(&self, id: ProducerId, offset: Offset) -> bool {
        self.next_aborted(id, offset).is_some_and(|first| first <= offset)
    }

    /// The producers that get the `free` offsets of a gap, in order. A commit marker must precede
    /// its producer's next aborted transaction, or a replica that fetches the file aborts both
    /// transactions. If offsets are scarce, transactions that are known to be open get them.
    fn by_urgency(
        &self,
        gap: &Range<Offset>,
        mut free: BTreeSet<Offset>,
        committed: &BTreeSet<ProducerId>,
    ) -> Vec<ProducerId> {
        let mut chosen = Vec::new();
        for wanted in [State::Committing, State::Unknown] {
            let found = self.producers.iter().filter(|(_, (_, state))| *state == wanted);
            let ids = found.map(|(id, _)| *id).filter(|id| !committed.contains(id));
            let limit = |id| self.next_aborted(id, gap.start).unwrap_or(NEVER);
            let open: BTreeSet<(Offset, ProducerId)> = ids.map(|id| (limit(id), id)).collect();
            for (until, id) in open {
                // Reserving the latest offset leaves the earlier ones to more urgent producers.
                let latest = free.range(..until).next_back().copied();
                if let Some(offset) = latest {
                    free.remove(&offset);
                    chosen.push((until.min(gap.end), id));
                }
            }
        }
        chosen.sort_by_key(|(until, _)| *until);
        chosen.into_iter().map(|(_, id)| id).collect()
    }

    /// Writes the markers of a gap, and the beginnings of its open transactions. Returns the offset
    /// of the last batch.
    pub(super) fn write(
        &mut self,
        gap: Range<Offset>,
        epochs: &Epochs,
        output: &mut Output,
    ) -> Option<Offset> {
        let beginnings = self.open.range(gap.clone()).map(|(first, (id, _))| (*first, (*id, None)));
        let mut planned = BTreeMap::from_iter(beginnings);
        // The producers whose first known marker commits, and all that have one.
        let (mut committed, mut ended) = (BTreeSet::new(), BTreeSet::new());
        let known = self.known.range(gap.clone());
        for (&offset, &id) in known.filter(|(offset, _)| !self.open.contains_key(offset)) {
            if self.aborted.contains_key(&(id, offset)) {
                planned.insert(offset, (id, Some(TransactionEnd::Aborted)));
                ended.insert(id);
            } else if !self.is_aborted(id, offset) {
                planned.insert(offset, (id, Some(TransactionEnd::Committed)));
                committed.extend(ended.insert(id).then_some(id));
            }
        }
        let free = (gap.start.0..gap.end.0).map(Offset).filter(|one| !planned.contains_key(one));
        let free: BTreeSet<Offset> = free.take(self.producers.len()).collect();
        for (id, offset) in self.by_urgency(&gap, free.clone(), &committed).into_iter().zip(free) {
            planned.insert(offset, (id, Some(TransactionEnd::Committed)));
        }
        for (&base_offset, &(id, end)) in &planned {
            let leader_epoch = epochs.at(base_offset).unwrap_or_default();
            let Some(end) = end else {
                let producer = self.open[&base_offset];
                self.note(&output.push_beginning((base_offset, leader_epoch), producer));
                continue;
            };
            let epoch = self.producers.get(&id).map_or(ProducerEpoch(0), |(epoch, _)| *epoch);
            let marker = Marker { end, coordinator_epoch: 0 };
            let (header, batch) = marker.batch(id, epoch, Timestamp::NONE);
            let (header, mut batch) = (BatchHeader { base_offset, ..header }, batch.to_vec());
            stamp(&mut batch, base_offset, leader_epoch);
            self.note(&header);
            output.push(&header, &batch);
        }
        planned.into_keys().next_back()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_that_may_have_ended_in_a_gap_get_its_first_free_offsets() {
        use State::{Committing, Settled, Unknown};
        // The end of a gap from 10 on, the start of a transaction that producer 2 aborts at 20,
        // and the states before and after the gap.
        for (end, first, before, expected) in [
            (11, 3, [Unknown, Committing, Unknown], [Unknown, Settled, Unknown]),
            (15, 3, [Unknown, Committing, Unknown], [Settled, Settled, Unknown]),
            (14, 11, [Committing; 3], [Settled; 3]),
            (14, 11, [Committing, Committing, Unknown], [Settled; 3]),
            (12, 11, [Committing, Committing, Unknown], [Settled, Settled, Unknown]),
            (12, 11, [Unknown, Committing, Unknown], [Unknown, Settled, Settled]),
        ] {
            let mut markers = Markers::default();
            for (id, state) in (0..).zip(before) {
                markers.producers.insert(ProducerId(id), (ProducerEpoch(1), state));
            }
            markers.aborted.insert((ProducerId(2), Offset(20)), Offset(first));
            markers.write(Offset(10)..Offset(end), &Epochs::default(), &mut Output::new(100));
            assert!(markers.producers.values().map(|(_, state)| *state).eq(expected), "{end}");
        }
    }
}
