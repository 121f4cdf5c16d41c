//! What happens after an I/O error: a failed write or sync is never retried and believed.

use crate::file::{RescueFile, SegmentId};
use crate::id::{DirectoryIndex, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::event::{Failure, FileName, Health, Outcome};
use crate::io::message::Message;
use crate::journal::rescue;
use crate::log::Log;
use crate::storage::{LogSlot, Operation, Rescue, Storage, StorageNews};

impl Storage {
    /// A journal write failed: nothing of this shard is acknowledged any more.
    pub(super) fn shard_offline(&mut self, file: FileName, failure: Failure, cx: &mut Context<'_>) {
        cx.notice(Notice::ShardOffline(file, failure));
        self.stop_promising();
        cx.placement.shards().for_each(|shard| cx.send(shard, Message::ShardOffline));
    }

    /// The barrier or the manifest failed, here or on another shard: the same for all shards of
    /// the directory.
    pub(crate) fn go_offline(&mut self, cx: &mut Context<'_>) {
        if self.is_offline() {
            return;
        }
        self.stop_promising();
        cx.placement.shards().for_each(|shard| cx.send(shard, Message::DirectoryOffline));
    }

    /// A shard of this directory has failed.
    pub(crate) fn note_failed(&mut self, directory: DirectoryIndex) {
        self.directories[usize::from(directory.0)] = Health::Offline;
    }

    /// Of each directory, whether all of its shards work.
    pub(crate) fn directories(&self) -> &[Health] {
        &self.directories
    }

    /// Whether nothing may be promised any more.
    pub(crate) fn is_offline(&self) -> bool {
        self.health == Health::Offline
    }

    /// A log that is offline although its shard is not.
    pub(crate) fn offline_log(&self, slot: LogSlot) -> Option<&Log> {
        let stored = self.logs.get(&slot).filter(|_| !self.is_offline())?;
        (stored.health == Health::Offline).then_some(&stored.log)
    }

    fn stop_promising(&mut self) {
        self.health = Health::Offline;
        self.abandon_commits();
        self.flusher.abandon();
        let slots: Vec<LogSlot> = self.logs.keys().copied().collect();
        for slot in slots {
            if let Some(partition) = self.logs.get_mut(&slot) {
                partition.health = Health::Offline;
                partition.log.forget_direct();
            }
            self.forget_memory(slot);
            self.age_again(slot);
            self.news.push_back(StorageNews::Offline(slot));
        }
    }

    /// A segment failed: its partition goes offline alone; what it would not take is rescued.
    pub(super) fn partition_offline(
        &mut self,
        slot: LogSlot,
        failure: Failure,
        cx: &mut Context<'_>,
    ) {
        self.take_log_offline(slot, |segment| Notice::PartitionOffline(segment, failure), cx);
    }

    /// The same for any cause. `notice` gets the segment that would be written next.
    pub(super) fn take_log_offline(
        &mut self,
        slot: LogSlot,
        notice: impl FnOnce(SegmentId) -> Notice,
        cx: &mut Context<'_>,
    ) {
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        if partition.health == Health::Offline {
            // So is all else: the journal keeps what it has.
            return;
        }
        partition.health = Health::Offline;
        partition.log.keep_start();
        partition.log.forget_direct();
        let segment = partition.log.segment_id(partition.log.watermarks().flushed().segment);
        let entries = partition.log.unflushed_entries();
        let entries: Vec<_> = entries
            .iter()
            .map(|entry| (entry.head, Vec::from_iter(entry.payload(&partition.log))))
            .collect();
        partition.rescue = Rescue::Writing(rescue::encode(&entries).into());
        cx.notice(notice(segment));
        if segment.partition == TopicPartition::METADATA {
            cx.placement.shards().for_each(|shard| cx.send(shard, Message::ShardOffline));
        }
        self.write_rescue(slot, cx);
        self.forget_memory(slot);
        self.age_again(slot);
        self.news.push_back(StorageNews::Offline(slot));
    }

    /// Nobody reads what is offline: its memory is for others.
    fn forget_memory(&mut self, slot: LogSlot) {
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        self.memory.freed(partition.log.forget_memory());
        self.flusher.keep(partition.evictable.take());
    }

    fn write_rescue(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(partition) = self.logs.get(&slot) else { return };
        let Rescue::Writing(bytes) = &partition.rescue else { return };
        let (partition, bytes) = (partition.log.partition(), bytes.clone());
        let file = RescueFile { partition, start: self.version.start };
        if self.is_rescue_name_taken(file) {
            self.unrescued.insert(slot);
            return;
        }
        let id = self.begin(Operation::Rescue(slot), cx);
        cx.file(id, FileAction::Rescue(file, bytes));
    }

    /// What a failed segment would not take is safe elsewhere, or is not.
    pub(super) fn on_rescue(&mut self, slot: LogSlot, outcome: &Outcome, cx: &mut Context<'_>) {
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        match outcome {
            Outcome::Failed(Failure::Full) => {
                self.unrescued.insert(slot);
                self.disk_full();
            }
            Outcome::Failed(failure) => {
                let name = FileName::Rescue(partition.log.partition());
                cx.notice(Notice::DirectoryOffline(name, *failure));
                self.go_offline(cx);
            }
            Outcome::Done | Outcome::Read(_) => {
                let of = partition.log.partition();
                if let Rescue::Writing(bytes) =
                    std::mem::replace(&mut partition.rescue, Rescue::Done)
                {
                    let file = RescueFile { partition: of, start: self.version.start };
                    self.flusher.releasing.name_rescue(file, bytes.len() as u64);
                }
                self.memory.flushed(partition.share, partition.log.unflushed());
                self.disk_took(0);
                self.release_rescued(slot);
            }
        }
    }

    /// Ends a failed partition's claims on the journal, if what its segments took is durable and
    /// recorded, and the rest in its rescue file.
    pub(super) fn release_rescued(&mut self, slot: LogSlot) {
        let Some(partition) = self.logs.get_mut(&slot) else { return };
        if matches!(partition.rescue, Rescue::Done) && !partition.log.is_unsynced() {
            self.commits.release(partition.log.partition(), partition.log.release_all());
        }
    }

    /// Tries again to write rescue files that the disk had no room for, or whose names were taken.
    pub(super) fn retry_rescues(&mut self, cx: &mut Context<'_>) {
        for slot in std::mem::take(&mut self.unrescued) {
            self.write_rescue(slot, cx);
        }
    }
}
