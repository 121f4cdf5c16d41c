//! Offsets that count once a transaction is committed (Kafka's `OffsetMetadataManager`).

use std::collections::{BTreeMap, BTreeSet};

use crate::group::name::GroupId;
use crate::group::record::{Committed, OffsetKey};
use crate::id::ProducerId;

/// Those of all groups of a coordinator.
#[derive(Debug, Default)]
pub(crate) struct PendingOffsets {
    keys: BTreeMap<OffsetKey, BTreeMap<ProducerId, Pending>>,
    producers: BTreeMap<ProducerId, BTreeSet<OffsetKey>>,
    written: u64,
}

/// One transaction's offset for a partition.
#[derive(Debug)]
struct Pending {
    /// Its place among all that were written.
    written: u64,
    /// `None` if a later one counts by now.
    committed: Option<Committed>,
}

impl PendingOffsets {
    /// A transaction of this producer commits an offset.
    pub(crate) fn add(&mut self, producer: ProducerId, key: OffsetKey, committed: Committed) {
        self.written += 1;
        let pending = Pending { written: self.written, committed: Some(committed) };
        self.producers.entry(producer).or_default().insert(key.clone());
        self.keys.entry(key).or_default().insert(producer, pending);
    }

    /// An offset counts: earlier ones will not. One that is removed takes them along.
    pub(crate) fn replaced(&mut self, key: &OffsetKey, by: Option<&Committed>) {
        self.replaced_at(key, u64::MAX, by.is_some());
    }

    fn replaced_at(&mut self, key: &OffsetKey, written: u64, stays: bool) {
        let Some(pending) = self.keys.get_mut(key) else { return };
        let earlier = pending.values_mut().filter(|pending| pending.written < written);
        earlier.for_each(|pending| pending.committed = None);
        if !stays {
            for producer in self.keys.remove(key).unwrap_or_default().into_keys() {
                self.forget(producer, key);
            }
        }
    }

    fn forget(&mut self, producer: ProducerId, key: &OffsetKey) {
        if let Some(keys) = self.producers.get_mut(&producer) {
            keys.remove(key);
            if keys.is_empty() {
                self.producers.remove(&producer);
            }
        }
    }

    /// A transaction has ended: what it has committed, and nothing later has replaced.
    pub(crate) fn end(&mut self, producer: ProducerId) -> Vec<(OffsetKey, Committed)> {
        let mut counts = Vec::new();
        for key in self.producers.remove(&producer).unwrap_or_default() {
            let Some(all) = self.keys.get_mut(&key) else { continue };
            let ended = all.remove(&producer);
            if all.is_empty() {
                self.keys.remove(&key);
            }
            let Some(Pending { written, committed: Some(committed) }) = ended else { continue };
            counts.push((written, key, committed));
        }
        counts.sort_by_key(|(written, ..)| *written);
        counts.into_iter().map(|(_, key, committed)| (key, committed)).collect()
    }

    /// Committed offsets count from now on: earlier ones of open transactions will not.
    pub(crate) fn counts(&mut self, producer: ProducerId) {
        let own = self.producers.get(&producer).cloned().unwrap_or_default();
        for key in own {
            let written = self.keys.get(&key).and_then(|all| all.get(&producer));
            if let Some(written) = written.map(|pending| pending.written) {
                self.replaced_at(&key, written, true);
            }
        }
    }

    /// Panics unless both indexes hold the same pairs of offset and producer.
    pub(crate) fn check_all(&self) {
        let by_key = self.keys.iter().flat_map(|(key, all)| all.keys().map(move |id| (id, key)));
        let by_producer =
            self.producers.iter().flat_map(|(id, keys)| keys.iter().map(move |key| (id, key)));
        assert_eq!(by_key.collect::<BTreeSet<_>>(), by_producer.collect(), "transactional offsets");
        assert!(self.keys.values().all(|all| !all.is_empty()), "an offset is pending for nobody");
    }

    /// Whether a transaction is open that may change the offset.
    pub(crate) fn has(&self, key: &OffsetKey) -> bool {
        self.keys.contains_key(key)
    }

    /// Those of a group that open transactions may change.
    pub(crate) fn of_group(&self, group: &GroupId) -> impl Iterator<Item = &OffsetKey> {
        let first = OffsetKey { group: group.clone(), topic: "".into(), partition: i32::MIN };
        let group = group.clone();
        self.keys.range(first..).map(|(key, _)| key).take_while(move |key| key.group == group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Offset, Timestamp};

    fn key(partition: i32) -> OffsetKey {
        OffsetKey { group: "g".into(), topic: "t".into(), partition }
    }

    fn at(offset: i64) -> Committed {
        Committed {
            offset: Offset(offset),
            epoch: None,
            metadata: "".into(),
            time: Timestamp(0),
            expires: None,
            topic: None,
            log_epoch: None,
        }
    }

    #[test]
    fn the_offset_that_was_written_last_counts_whichever_transaction_ends_first() {
        let (a, b, c) = (ProducerId(1), ProducerId(2), ProducerId(3));
        let mut pending = PendingOffsets::default();
        pending.add(a, key(0), at(10));
        pending.add(a, key(1), at(11));
        pending.add(b, key(0), at(20));
        pending.add(c, key(2), at(30));
        pending.counts(b);
        assert_eq!(pending.end(b), [(key(0), at(20))]);
        assert!(pending.has(&key(0)), "the first is still open");
        assert_eq!(pending.end(a), [(key(1), at(11))], "its other offset was written before b's");
        pending.add(a, key(0), at(40));
        pending.replaced(&key(0), Some(&at(41)));
        assert!(pending.has(&key(0)));
        assert_eq!(pending.end(a), []);
        assert_eq!(pending.of_group(&"g".into()).count(), 1);
        pending.replaced(&key(2), None);
        assert!(!pending.has(&key(2)) && pending.producers.is_empty());
    }
}
