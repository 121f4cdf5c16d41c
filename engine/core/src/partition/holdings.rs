//! What the partitions of a shard hold for others: counted, and checked.

use crate::partition::Partitions;

impl Partitions {
    /// Ends the process unless who waits does so in order, and for room that is charged. For tests:
    /// it looks at every partition.
    pub(crate) fn check_all(&self) {
        self.storage.check_all();
        self.remote.iter().for_each(|remote| remote.reads.check_all());
        for log in self.all.keys().filter_map(|slot| self.storage.log(*slot).ok()) {
            log.producers().check_all(log.partition(), log.watermarks().end().offset);
        }
        for (slot, partition) in &self.all {
            for acks in [&partition.acks, &partition.replicated_acks] {
                let ascend = acks.iter().is_sorted_by_key(|ack| ack.end);
                assert!(ascend, "acknowledgements of {slot:?} are out of order: {acks:?}");
            }
            if self.storage.is_delayed(*slot)
                && let Ok(log) = self.storage.log(*slot)
            {
                let acks = partition.acks.iter().chain(&partition.replicated_acks);
                let mut newest = acks.filter(|ack| ack.end == log.watermarks().end().offset);
                let is_awaited = newest.any(|ack| !self.write_throttle.holds(ack.waiter));
                assert!(!is_awaited && !log.is_replicated(), "{slot:?} is awaited and delayed");
            }
        }
        for slot in self.write_throttle.logs() {
            let lags = self.storage.log(slot).is_ok_and(|log| log.unflushed() > log.flushable());
            assert!(lags, "{slot:?} throttles producers without a backlog");
        }
        let parked = self.all.values().flat_map(|partition| &partition.parked);
        let parked: usize = parked.map(|(append, _)| append.batch.len()).sum();
        assert_eq!(parked as u64, self.storage.waiting(), "bytes that wait for last blocks");
    }

    /// What they hold for others now.
    pub(crate) fn held(&self) -> Held {
        let waiters = self.all.values().map(|partition| {
            let deletions = partition.deleting.len() + partition.cuts.len();
            partition.acks.len()
                + partition.replicated_acks.len()
                + partition.parked.len()
                + deletions
        });
        let watchers: usize =
            self.all.values().map(|one| one.watchers.len() + one.follower_watchers.len()).sum();
        Held {
            calls: [self.appends.len(), self.reads.len(), self.lookups.len(), self.deletes.len()]
                .iter()
                .sum(),
            watchers: watchers + self.watched.len() + self.wakes.len(),
            searches: self.searches.waiting(),
            waiters: waiters.sum(),
            effects: self.looks.len() + self.finds.len(),
        }
    }
}

/// What the partitions hold for others, counted.
#[derive(Debug)]
pub(crate) struct Held {
    /// Calls that are not answered.
    pub(crate) calls: usize,
    /// Readers that watch partitions, as partitions and as calls know them.
    pub(crate) watchers: usize,
    /// Searches by time that wait for their turn.
    pub(crate) searches: usize,
    /// Appends that wait to be durable, or for their log's last block.
    pub(crate) waiters: usize,
    /// Looks at stored bytes, and jobs, that are under way.
    pub(crate) effects: usize,
}
