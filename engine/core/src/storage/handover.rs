//! The storage's part in handing a log to another shard of its directory
//! (docs/design/placement.md).
//!
//! A manifest must name the log at every moment, or recovery would take it for a new, empty one. So
//! the previous shard keeps an unserved copy of the state until the next one has recorded it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{LeaderEpoch, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::event::{Adopted, Health};
use crate::io::handover::{Delay, HandoverStep, Receipt};
use crate::io::setup::ShardSetup;
use crate::log::{DeletedFile, Life, LogConfig, ManifestEntry, ReadError, SettledLog};
use crate::manifest::parts::Part;
use crate::manifest::record::Record;
use crate::storage::cut::Cutting;
use crate::storage::{LogSlot, Storage};

/// The logs that pass between this shard and others.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    /// Logs that refuse appends because they are about to be sent.
    pub(super) frozen: BTreeSet<LogSlot>,
    /// Logs that were sent, and are kept for the manifest only.
    sent: BTreeMap<TopicPartition, LogSlot>,
    /// Logs that were received and are not recorded yet, with their senders.
    unconfirmed: BTreeMap<TopicPartition, (ShardId, Receipt)>,
    /// Partitions whose outdated state the next manifest write withdraws.
    tombstones: BTreeSet<TopicPartition>,
    /// Partitions whose default owner this shard is, and whose logs other shards have.
    pub(super) lent: BTreeSet<TopicPartition>,
    /// The number of changes to the pins that were published to this shard.
    repins: u32,
}

impl Transfers {
    /// Recovery gives each log to its owner.
    pub(super) fn new(setup: &ShardSetup) -> Transfers {
        if setup.image.pins().is_empty() {
            return Transfers::default();
        }
        let (placement, directory) = (setup.placement(), setup.directory());
        let all = setup.image.topics_by_id().flat_map(|topic| topic.partitions_from(0));
        let lent = all.filter(|partition| {
            placement.default_owner_in(directory, *partition) == setup.id
                && placement.directory(*partition) == Some(directory)
                && placement.owner(*partition) != setup.id
        });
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

    /// The manifest has recorded a partition's log.
    pub(super) fn on_recorded(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        if let Some((sender, receipt)) = self.unconfirmed.remove(&partition) {
            cx.send_handover(sender, partition, HandoverStep::Recorded(receipt));
        }
    }
}

impl Storage {
    /// The partition of a log, even if it is offline.
    pub(crate) fn partition_of(&self, slot: LogSlot) -> TopicPartition {
        self.logs[&slot].log.partition()
    }

    /// Whether the shard is about to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.flusher.is_stopping()
    }

    /// The pins have changed, so other shards may refuse batches for this one's logs.
    pub(crate) fn note_repin(&mut self) {
        self.transfers.repins = self.transfers.repins.wrapping_add(1);
    }

    /// Before a log's first append after such a change: no batch may overtake one that another
    /// shard has refused.
    pub(super) fn follow_repins(&mut self, slot: LogSlot) {
        let repins = self.transfers.repins;
        if repins != 0
            && let Some(stored) = self.logs.get_mut(&slot)
            && std::mem::replace(&mut stored.repins, repins) != repins
        {
            stored.log.take_over();
        }
    }

    /// Whether this shard is a partition's default owner, and another one has its log.
    pub(crate) fn is_lent(&self, partition: TopicPartition) -> bool {
        self.transfers.lent.contains(&partition)
    }

    /// Whether another shard has yet to record a log, or this one.
    pub(crate) fn has_transfers(&self) -> bool {
        !self.transfers.sent.is_empty() || !self.transfers.unconfirmed.is_empty()
    }

    pub(super) fn has_tombstones(&self) -> bool {
        !self.transfers.tombstones.is_empty() && !self.flusher.is_stopping()
    }

    /// The reason why no log can be handed over now, if there is one.
    pub(crate) fn handover_delay(&self) -> Option<Delay> {
        let has_failed = self.directories[usize::from(self.directory.0)] == Health::Offline;
        match has_failed || self.is_offline() {
            true => Some(Delay::Offline),
            false => self.is_out_of_space().then_some(Delay::DiskFull),
        }
    }

    /// The same for one log.
    pub(crate) fn log_delay(&self, slot: LogSlot) -> Option<Delay> {
        match self.log(slot) {
            Err(ReadError::Moved) => Some(Delay::Moving),
            Err(_) => Some(Delay::Offline),
            Ok(_) => self.departures.involves(slot).then_some(Delay::Moving),
        }
    }

    /// Refuses further appends to a log and settles it. Returns `false`, and does nothing, while it
    /// is truncated or its last handover is not recorded.
    pub(crate) fn freeze(&mut self, slot: LogSlot) -> bool {
        if !self.is_open(slot) || self.transfers.unconfirmed.contains_key(&self.partition_of(slot))
        {
            return false;
        }
        self.transfers.frozen.insert(slot);
        match self.is_settled(slot) {
            true => self.logs.get_mut(&slot).expect("it is open").cutting = Cutting::Settled,
            false => self.settle(slot),
        }
        true
    }

    /// A frozen log takes appends again.
    pub(crate) fn unfreeze(&mut self, slot: LogSlot) {
        self.transfers.frozen.remove(&slot);
        self.flusher.settling.remove(&slot);
        self.reopen(slot);
        self.wants_turn = true;
    }

    /// Whether a frozen log is wholly in its segments and in the manifest.
    pub(crate) fn is_flushed(&self, slot: LogSlot) -> bool {
        matches!(self.logs[&slot].cutting, Cutting::Settled)
    }

    /// Whether a compaction or a preallocation may still change a log's files.
    pub(crate) fn has_file_work(&self, slot: LogSlot) -> bool {
        self.cleaner.is_at(slot) || self.making_room.contains(&slot)
    }

    /// Sends a flushed log to its next shard. Returns the segments and producers that were copied.
    pub(crate) fn send_log(&mut self, slot: LogSlot, to: ShardId, cx: &mut Context<'_>) -> usize {
        let partition = self.logs[&slot].log.partition();
        let deleted = self.deleted_files.take_queue(partition);
        let log = self.any_log_mut(slot);
        let (epoch, settled) = (log.leader_epoch(), log.hand_over(deleted));
        let SettledLog { image, deleted, .. } = &settled;
        let cost = image.segments.len() + image.producers.len() + deleted.len();
        self.transfers.frozen.remove(&slot);
        self.transfers.sent.insert(partition, slot);
        self.departures.note_moved(slot);
        if cx.placement.default_owner_in(self.directory, partition) == self.shard {
            self.transfers.lent.insert(partition);
        }
        let step = HandoverStep::Log(Box::new(settled), epoch, Receipt(slot.0));
        cx.send_handover(to, partition, step);
        cost
    }

    /// Takes a log from another shard. It takes appends at once: recovery replays their entries
    /// over the state in the sender's manifest.
    pub(crate) fn receive_log(
        &mut self,
        (partition, config): (TopicPartition, Arc<LogConfig>),
        (settled, epoch): (SettledLog, LeaderEpoch),
        sender: (ShardId, Receipt),
    ) -> LogSlot {
        let SettledLog { image: log, unrecorded, deleted } = settled;
        for DeletedFile { due, file, remains, lease } in deleted {
            self.deleted_files.add(due, file, remains, lease);
        }
        let (health, entry) = (self.health, ManifestEntry::Missing);
        self.departed.forget_empty_log(partition);
        let slot = self.insert(Adopted { partition, log, config, epoch, health, entry });
        let stored = self.logs.get_mut(&slot).expect("it was inserted");
        stored.log.resume(unrecorded);
        stored.is_received = true;
        self.transfers.lent.remove(&partition);
        self.transfers.unconfirmed.insert(partition, sender);
        self.flusher.starts.insert(slot);
        self.wants_turn = true;
        slot
    }

    /// A new log of a partition replaces the state that was sent, and its tombstone.
    pub(super) fn supersede_sent(&mut self, partition: TopicPartition) {
        self.transfers.tombstones.remove(&partition);
        if let Some(slot) = self.transfers.sent.remove(&partition) {
            self.take_log(slot);
        }
    }

    /// The next shard has recorded a log, unless the receipt is that of an earlier handover.
    pub(crate) fn on_confirmed(&mut self, partition: TopicPartition, receipt: Receipt) {
        if self.transfers.sent.get(&partition) == Some(&LogSlot(receipt.0)) {
            self.supersede_sent(partition);
            self.add_tombstone(partition);
        }
    }

    fn add_tombstone(&mut self, partition: TopicPartition) {
        self.transfers.tombstones.insert(partition);
        self.wants_turn = true;
    }

    /// Takes the sender of a removed log that was never recorded here.
    pub(crate) fn take_unconfirmed(
        &mut self,
        partition: TopicPartition,
    ) -> Option<(ShardId, Receipt)> {
        self.transfers.unconfirmed.remove(&partition)
    }

    /// Whether a log's removal is recorded, and its files are gone.
    pub(crate) fn is_removed(&self, partition: TopicPartition) -> bool {
        self.departed.is_recorded(partition) && !self.awaits_removal(partition)
    }

    /// Tells a removed log's default owner that it may create the next one.
    pub(crate) fn report_removal(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        if cx.placement.image().has(partition) && !self.departed.has_empty_log(partition) {
            self.add_tombstone(partition);
        }
        let to = cx.placement.default_owner_in(self.directory, partition);
        cx.send_handover(to, partition, HandoverStep::Removed(self.departed.life(partition)));
    }

    /// Another shard has removed a log. Returns whether this one had lent it.
    pub(crate) fn on_removed(&mut self, partition: TopicPartition, life: Option<Life>) -> bool {
        if let Some(life) = life {
            self.departed.note_life(partition, life);
        }
        // The turn has ended, and a new log or a copy from another directory may wait for this.
        self.wants_turn = true;
        self.transfers.lent.remove(&partition)
    }

    /// Forgets the slots of logs that have left. No read of them may be in flight.
    pub(crate) fn forget_moved(&mut self) {
        self.departures.forget_moved(|slot| !self.logs.contains_key(&slot));
    }
}
