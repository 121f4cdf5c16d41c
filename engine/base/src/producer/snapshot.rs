//! Encodes the producers as of an earlier end of the log.

use super::entry::{self, Entry};
use super::transactions::Before;
use super::{Producers, VERSION};
use crate::id::{Offset, ProducerId};

impl Producers {
    /// Encodes what changed since the last snapshot, as of a log that ends at `end`: batches from
    /// there on stay for the next time. The caller adds length and checksum.
    ///
    /// Of a producer that has written more than is remembered since, or gone on in another epoch,
    /// the batches before are missing: they are known to be acknowledged.
    pub fn take_dirty(&mut self, end: Offset) -> Vec<u8> {
        self.unpark_since(end);
        let dirty = std::mem::take(&mut self.dirty);
        self.take(self.told, dirty, end)
    }

    /// Like [`Producers::take_dirty`], for every producer: what a rewritten snapshot starts with.
    pub fn take_all(&mut self, end: Offset) -> Vec<u8> {
        self.unpark_since(end);
        self.dirty.clear();
        self.take(Offset(i64::MIN), Vec::from_iter(self.entries.keys().copied()), end)
    }

    /// Encodes the parked producers that have written from `since` on, and the others with these
    /// ids, which ascend.
    fn take(
        &mut self,
        since: Offset,
        ids: impl IntoIterator<Item = ProducerId>,
        end: Offset,
    ) -> Vec<u8> {
        let (mut out, before) = (Vec::new(), self.transactions.before(end));
        let mut ids = ids.into_iter().peekable();
        let parked = Vec::from_iter(self.parked.encoded_since(since));
        if ids.peek().is_some() || !parked.is_empty() {
            out.reserve(1 + parked.iter().map(|bytes| bytes.len()).sum::<usize>());
            out.push(VERSION);
        }
        parked.into_iter().for_each(|bytes| out.extend_from_slice(bytes));
        self.told = end;
        let first = ids.peek().copied().unwrap_or_default();
        let mut entries = self.entries.range_mut(first..).peekable();
        for id in ids {
            // Where there are thousands, most are neighbours, and need no search.
            if entries.peek().is_some_and(|(next, _)| **next < id) {
                entries = self.entries.range_mut(id..).peekable();
            }
            let Some((_, entry)) = entries.next_if(|(next, _)| **next == id) else {
                entry::encode_forgotten(id, &mut out);
                continue;
            };
            let now = || Before {
                epoch: entry.epoch(),
                open: entry.open().map(|first| self.transactions.first_of(first)),
            };
            let then = before.get(&id).copied().unwrap_or_else(now);
            entry.encode(id, end, then, &mut out);
            if entry.latest().offset >= end {
                self.dirty.insert(id);
            }
        }
        before.into_iter().for_each(|(id, then)| self.keep_open(id, end, then, &mut out));
        out
    }

    /// Adds the transaction that a producer had open at `end`, if the producer has been forgotten
    /// since. Recovery replays the marker, which would otherwise abort nothing.
    fn keep_open(&mut self, id: ProducerId, end: Offset, then: Before, out: &mut Vec<u8>) {
        let Some(first) = then.open else { return };
        match self.entries.get_mut(&id) {
            Some(entry) if entry.since() < end => return,
            Some(entry) => entry.set_in_snapshot(),
            None => {}
        }
        if out.is_empty() {
            out.push(VERSION);
        }
        Entry::without_batches(then.epoch, first.offset).encode(id, end, then, out);
        self.dirty.insert(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{ProducerEpoch, Timestamp};
    use crate::position::Position;
    use crate::record::batch::Attributes;
    use crate::record::{BatchHeader, Marker, TransactionEnd};

    /// Appends a transaction's record or its abort marker. Returns where the aborted one began.
    fn append(producers: &mut Producers, id: i64, at: i64, aborts: bool) -> Option<Offset> {
        let marker = Marker { end: TransactionEnd::Aborted, coordinator_epoch: 0 };
        let (header, _) = marker.batch(ProducerId(id), ProducerEpoch(0), Timestamp(1));
        let attributes = if aborts { header.attributes } else { Attributes(0).transactional() };
        let header = BatchHeader { base_offset: Offset(at), attributes, ..header };
        let ended = producers.append(&header, aborts.then_some(marker), Position::default());
        ended.map(|ended| ended.first)
    }

    #[test]
    fn a_forgotten_producer_keeps_the_transaction_whose_marker_is_replayed() {
        type Take = fn(&mut Producers, Offset) -> Vec<u8>;
        let takes: [Take; 2] = [Producers::take_dirty, Producers::take_all];
        // Whether producer 1 expires, and who writes next: producer 2 evicts it.
        for (expires, next) in [(true, None), (true, Some(1)), (false, Some(2))] {
            for take in takes {
                let (mut live, mut recovered) = (Producers::without_parking(1), Producers::new(9));
                append(&mut live, 1, 0, false);
                append(&mut live, 1, 1, true);
                live.expire(Timestamp(if expires { 100 } else { 1 }), 10);
                if let Some(id) = next {
                    append(&mut live, id, 2, false);
                }
                recovered.apply(&take(&mut live, Offset(1))).expect("a snapshot");
                assert_eq!(append(&mut recovered.clone(), 1, 1, true), Some(Offset::ZERO));
                recovered.apply(&live.take_dirty(Offset(2))).expect("a snapshot");
                assert!(recovered.is_empty(), "{expires} {next:?}: {recovered:?}");
            }
        }
    }
}
