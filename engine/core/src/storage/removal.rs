//! Logs that leave a shard. A reassignment may bring a replica back within the same run, while the
//! journal and the manifest still describe its earlier log. So the new log begins like a truncated
//! one: with a later version and file generation, which the manifest records before any append.

use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::io::event::Adopted;
use crate::log::{Life, Log};
use crate::map::Map;
use crate::storage::cut::Cutting;
use crate::storage::{LogSlot, Operation, Rescue, Storage};

/// The removed logs of partitions that still exist.
#[derive(Debug, Default)]
pub(super) struct Departed {
    lives: Map<TopicPartition, Life>,
    /// The removals of their directories that are in flight.
    removals: Map<TopicPartition, u32>,
}

impl Storage {
    /// Adds the log of a recovered or newly hosted partition.
    pub(crate) fn adopt(&mut self, mut adopted: Adopted) -> LogSlot {
        let Some(earlier) = self.departed.lives.get(&adopted.partition) else {
            return self.insert(adopted);
        };
        adopted.log = earlier.successor(self.version.start);
        let slot = self.insert(adopted);
        self.logs.get_mut(&slot).expect("it was inserted").cutting = Cutting::Begun(Vec::new());
        self.flusher.starts.insert(slot);
        slot
    }

    /// A log is gone: so are its bytes and its claims on the journal.
    pub(crate) fn remove(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(log) = self.take_log(slot) else { return };
        self.note_departure(&log, cx);
        if log.is_read() || self.deleted_files.has_log(log.partition()) {
            return self.deleted_files.add_log(cx.now.instant, log);
        }
        self.remove_directory(log.partition(), cx);
    }

    pub(super) fn note_departure(&mut self, log: &Log, cx: &Context<'_>) {
        let (lives, image) = (&mut self.departed.lives, cx.placement.image());
        if !image.has(log.partition()) {
            return;
        }
        if lives.len() == lives.capacity() {
            lives.retain(|partition, _| image.has(*partition));
            lives.reserve(lives.len());
        }
        let life = lives.entry(log.partition()).or_default();
        *life = life.latest(log.life());
    }

    pub(super) fn remove_directory(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        let mut operation = Operation::Nothing;
        if self.departed.lives.contains_key(&partition) {
            *self.departed.removals.entry(partition).or_default() += 1;
            operation = Operation::Removal(partition);
        }
        let id = self.begin(operation, cx);
        cx.file(id, FileAction::RemovePartition(partition));
    }

    /// A removal has ended. If it has failed, the next start removes the files by their generation.
    pub(super) fn on_removal(&mut self, partition: TopicPartition) {
        let count = self.departed.removals.get_mut(&partition).expect("it was counted");
        *count -= 1;
        if *count == 0 {
            self.departed.removals.remove(&partition);
        }
    }

    /// Whether a partition's directory is about to be removed, with any file written to it now.
    pub(super) fn awaits_removal(&self, partition: TopicPartition) -> bool {
        self.deleted_files.has_log(partition) || self.departed.removals.contains_key(&partition)
    }

    /// Lets go of a log, but not of its files.
    pub(super) fn take_log(&mut self, slot: LogSlot) -> Option<Log> {
        let mut partition = self.logs.remove(&slot)?;
        self.expiry.open.forget(slot);
        if let Some(seq) = partition.aged {
            self.flusher.by_age.remove(&(seq, slot));
        }
        self.commits.release(partition.log.partition(), partition.log.release_all());
        if !matches!(partition.rescue, Rescue::Done) {
            self.memory.flushed(partition.share, partition.log.unflushed());
        }
        self.memory.freed(partition.log.tail_memory());
        self.flusher.keep(partition.evictable);
        self.flusher.unsynced.remove(&slot);
        self.flusher.starts.remove(&slot);
        self.flusher.settling.remove(&slot);
        self.memory.index_unloaded(self.indexes.forget(slot));
        self.cleaner.forget(slot);
        self.departures.forget(slot);
        Some(partition.log)
    }
}
