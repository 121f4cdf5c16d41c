//! The state of each log that passes between shards: frozen, sent and withdrawn at the sender,
//! and unconfirmed at the receiver.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::{ShardId, TopicPartition};
use crate::io::handover::Receipt;
use crate::io::setup::ShardSetup;
use crate::manifest::parts::Part;
use crate::manifest::record::Record;
use crate::storage::LogSlot;

/// The logs that pass between this shard and others.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    /// Logs that refuse appends because they are about to be sent.
    frozen: BTreeSet<LogSlot>,
    /// Logs that were sent, and are kept for the manifest only.
    sent: BTreeMap<TopicPartition, LogSlot>,
    /// Logs that were received and are not recorded yet, with their senders.
    unconfirmed: BTreeMap<TopicPartition, (ShardId, Receipt)>,
    /// Partitions whose outdated state the next manifest write withdraws.
    tombstones: BTreeSet<TopicPartition>,
    /// Partitions whose default owner this shard is, and whose logs other shards have.
    lent: BTreeSet<TopicPartition>,
}

impl Transfers {
    /// Recovery gives each log to its owner.
    pub(super) fn new(setup: &ShardSetup) -> Transfers {
        let placement = setup.placement();
        let claimed = setup.owners.claims().map(|(partition, _)| partition);
        let lent = claimed.filter(|partition| placement.default_owner(*partition) == setup.id);
        Transfers { lent: lent.collect(), ..Transfers::default() }
    }

    /// Adds tombstones to a part until it is full. Returns whether all are added.
    ///
    /// Recovery prefers any manifest's state of a log to this record. If there is none, the next
    /// shard's manifest is lost, and the log is rebuilt from its segments.
    pub(super) fn fill(&mut self, part: &mut Part) -> bool {
        while !part.is_full() {
            let Some(partition) = self.tombstones.pop_first() else { break };
            part.log(&[Record::Lost(partition)]);
        }
        self.tombstones.is_empty()
    }

    pub(super) fn add_tombstone(&mut self, partition: TopicPartition) {
        self.tombstones.insert(partition);
    }

    pub(super) fn has_tombstones(&self) -> bool {
        !self.tombstones.is_empty()
    }

    /// Whether every log that was sent or received is in its new shard's manifest.
    pub(crate) fn is_idle(&self) -> bool {
        self.sent.is_empty() && self.unconfirmed.is_empty()
    }

    /// Whether the last handover of a log to this shard is in its manifest.
    pub(super) fn is_recorded(&self, partition: TopicPartition) -> bool {
        !self.unconfirmed.contains_key(&partition)
    }

    /// Returns `false`, and does nothing, while the log's last handover is not recorded.
    pub(super) fn freeze(&mut self, partition: TopicPartition, slot: LogSlot) -> bool {
        let is_recorded = self.is_recorded(partition);
        if is_recorded {
            self.frozen.insert(slot);
        }
        is_recorded
    }

    pub(super) fn unfreeze(&mut self, slot: LogSlot) {
        self.frozen.remove(&slot);
    }

    pub(super) fn is_frozen(&self, slot: LogSlot) -> bool {
        self.frozen.contains(&slot)
    }

    /// A frozen log leaves. Returns the receipt with which the next shard confirms the log.
    pub(super) fn send(&mut self, partition: TopicPartition, slot: LogSlot) -> Receipt {
        self.frozen.remove(&slot);
        self.sent.insert(partition, slot);
        Receipt(slot.0)
    }

    /// The next shard has recorded a log. Returns the copy to drop, unless the receipt is that of
    /// an earlier handover.
    pub(super) fn confirm(
        &mut self,
        partition: TopicPartition,
        receipt: Receipt,
    ) -> Option<LogSlot> {
        if self.sent.get(&partition) != Some(&LogSlot(receipt.0)) {
            return None;
        }
        self.tombstones.insert(partition);
        self.sent.remove(&partition)
    }

    /// A new log replaces the state that was sent, and its tombstone. Returns the copy to drop.
    pub(super) fn supersede(&mut self, partition: TopicPartition) -> Option<LogSlot> {
        self.tombstones.remove(&partition);
        self.sent.remove(&partition)
    }

    pub(super) fn receive(&mut self, partition: TopicPartition, sender: (ShardId, Receipt)) {
        self.lent.remove(&partition);
        self.unconfirmed.insert(partition, sender);
    }

    /// A log is recorded or removed. Returns the sender that waits for this, if there is one.
    pub(crate) fn take_unconfirmed(
        &mut self,
        partition: TopicPartition,
    ) -> Option<(ShardId, Receipt)> {
        self.unconfirmed.remove(&partition)
    }

    pub(super) fn lend(&mut self, partition: TopicPartition) {
        self.lent.insert(partition);
    }

    /// Whether this shard is a partition's default owner, and another one has its log.
    pub(crate) fn is_lent(&self, partition: TopicPartition) -> bool {
        self.lent.contains(&partition)
    }

    /// Another shard has removed a log. Returns whether this one had lent the log.
    pub(super) fn on_removed(&mut self, partition: TopicPartition) -> bool {
        self.lent.remove(&partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_returns_and_leaves_again_is_dropped_only_for_its_latest_receipt() {
        let (mut transfers, partition) = (Transfers::default(), TopicPartition::METADATA);
        let first = transfers.send(partition, LogSlot(1));
        assert_eq!(transfers.supersede(partition), Some(LogSlot(1)));
        transfers.receive(partition, (ShardId(1), Receipt(7)));
        assert!(!transfers.freeze(partition, LogSlot(2)) && !transfers.is_frozen(LogSlot(2)));
        assert!(transfers.take_unconfirmed(partition).is_some());
        assert!(transfers.freeze(partition, LogSlot(2)));
        let second = transfers.send(partition, LogSlot(2));
        for (receipt, dropped) in [(first, None), (second, Some(LogSlot(2)))] {
            assert_eq!(transfers.confirm(partition, receipt), dropped);
            assert_eq!([transfers.has_tombstones(), transfers.is_idle()], [dropped.is_some(); 2]);
        }
    }
}
