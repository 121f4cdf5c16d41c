//! The storage's part in handing a log to another shard of its directory
//! (docs/design/placement.md).
//!
//! A manifest must name the log at every moment, or recovery would take it for a new, empty one. So
//! the previous shard keeps an unserved copy of the state until the next one has recorded it.

use std::sync::Arc;

use crate::id::{LeaderEpoch, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::event::{Adopted, Health};
use crate::io::handover::{Baggage, Delay, HandoverStep, Origin, Receipt};
use crate::log::{DeletedFile, Life, LogConfig, ManifestEntry, ReadError, SettledLog};
use crate::storage::cut::Cutting;
use crate::storage::transfers::Transfers;
use crate::storage::{LogSlot, Storage};

impl Storage {
    /// The partition of a log, even if it is offline.
    pub(crate) fn partition_of(&self, slot: LogSlot) -> TopicPartition {
        self.logs[&slot].log.partition()
    }

    /// Whether the shard is about to stop.
    pub(crate) fn is_stopping(&self) -> bool {
        self.flusher.is_stopping()
    }

    pub(crate) fn transfers(&self) -> &Transfers {
        &self.transfers
    }

    pub(crate) fn transfers_mut(&mut self) -> &mut Transfers {
        &mut self.transfers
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

    /// Whether a log can be frozen: not while it is truncated, its last handover is not recorded,
    /// or its old rescue file is not removed.
    pub(crate) fn may_freeze(&mut self, slot: LogSlot) -> bool {
        let partition = self.partition_of(slot);
        self.is_open(slot)
            && !self.awaits_spent_rescue(partition)
            && self.transfers.is_recorded(partition)
    }

    /// Refuses further appends to a log and settles it. Returns `false`, and does nothing, unless
    /// it [may](Self::may_freeze).
    pub(crate) fn freeze(&mut self, slot: LogSlot) -> bool {
        if !self.may_freeze(slot) || !self.transfers.freeze(self.partition_of(slot), slot) {
            return false;
        }
        match self.is_settled(slot) {
            true => self.logs.get_mut(&slot).expect("it is open").cutting = Cutting::Settled,
            false => self.settle(slot),
        }
        true
    }

    /// A frozen log takes appends again.
    pub(crate) fn unfreeze(&mut self, slot: LogSlot) {
        self.transfers.unfreeze(slot);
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
    pub(crate) fn send_log(
        &mut self,
        slot: LogSlot,
        (to, origin, baggage): (ShardId, Origin, Baggage),
        cx: &mut Context<'_>,
    ) -> usize {
        let partition = self.logs[&slot].log.partition();
        let deleted = self.deleted_files.take_queue(partition);
        let log = self.any_log_mut(slot);
        let (epoch, settled) = (log.leader_epoch(), log.hand_over(deleted));
        let SettledLog { image, deleted, .. } = &settled;
        let cost = image.segments.len() + image.producers.len() + deleted.len();
        let receipt = self.transfers.send(partition, slot);
        self.departures.note_moved(slot);
        if origin.default_owner == self.shard {
            self.transfers.lend(partition);
        }
        let step = HandoverStep::Log(Box::new(settled), epoch, receipt, origin, baggage);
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
        self.erasure.note_received(slot, &stored.log);
        self.transfers.receive(partition, sender);
        self.flusher.starts.insert(slot);
        self.wants_turn = true;
        slot
    }

    /// The next shard has recorded a log, unless the receipt is that of an earlier handover.
    pub(crate) fn on_confirmed(&mut self, partition: TopicPartition, receipt: Receipt) {
        if let Some(slot) = self.transfers.confirm(partition, receipt) {
            self.take_log(slot);
            self.wants_turn = true;
        }
    }

    /// Whether a log's removal is recorded, and its files are gone, including its rescue file.
    pub(crate) fn is_removed(&mut self, partition: TopicPartition) -> bool {
        self.departed.is_recorded(partition)
            && !self.awaits_removal(partition)
            && !self.awaits_spent_rescue(partition)
    }

    /// Tells a removed log's default owner that it may create the next one.
    pub(crate) fn report_removal(
        &mut self,
        partition: TopicPartition,
        to: ShardId,
        cx: &mut Context<'_>,
    ) {
        if cx.placement.image().has(partition) && !self.departed.has_empty_log(partition) {
            self.transfers.add_tombstone(partition);
            self.wants_turn = true;
        }
        cx.send_handover(to, partition, HandoverStep::Removed(self.departed.life(partition)));
    }

    /// Another shard has removed a log. Returns whether this one had lent it.
    pub(crate) fn on_removed(&mut self, partition: TopicPartition, life: Option<Life>) -> bool {
        if let Some(life) = life {
            self.departed.note_life(partition, life);
        }
        // The turn has ended, and a new log or a copy from another directory may wait for this.
        self.wants_turn = true;
        self.transfers.on_removed(partition)
    }

    /// Forgets the slots of logs that have left. No read of them may be in flight.
    pub(crate) fn forget_moved(&mut self) {
        self.departures.forget_moved(|slot| !self.logs.contains_key(&slot));
    }
}
