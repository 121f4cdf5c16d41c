//! Logs that leave a shard. A reassignment may bring a replica back within the same run, while the
//! journal and the manifest still describe its earlier log. So the new log begins like a truncated
//! one: with a later version and file generation, which the manifest records before any append.
//!
//! The manifest records that empty log before the files are removed. Otherwise a recovery whose
//! metadata have the replica again would find the earlier log's files missing.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::file::RescueFile;
use crate::id::TopicPartition;
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::io::event::Adopted;
use crate::log::{Life, Log, snapshot};
use crate::manifest::parts::Part;
use crate::map::Map;
use crate::placement::Location;
use crate::storage::cut::Cutting;
use crate::storage::{LogSlot, Operation, Rescue, Storage};

/// The removed logs of partitions that still exist.
#[derive(Debug, Default)]
pub(super) struct Departed {
    lives: Map<TopicPartition, Life>,
    /// The removals of their directories that are in flight.
    removals: Map<TopicPartition, u32>,
    /// The replicas that have left a cluster's broker or this directory, and have not returned.
    /// Every manifest has an empty log for them, which overrides their entries in the journal.
    reassigned: BTreeSet<TopicPartition>,
    /// Those whose empty log is in no manifest write yet, and those in the write in flight.
    unrecorded: BTreeSet<TopicPartition>,
    recording: BTreeSet<TopicPartition>,
    /// The directories whose removal waits for the manifest.
    deferred: BTreeSet<TopicPartition>,
}

impl Departed {
    pub(super) fn has_unrecorded(&self) -> bool {
        !self.unrecorded.is_empty()
    }

    /// A manifest is replaced from its start.
    pub(super) fn record_all(&mut self) {
        self.unrecorded.append(&mut self.recording);
        self.unrecorded.extend(&self.reassigned);
    }

    /// Adds empty logs to a part until it is full. Returns whether all are added.
    ///
    /// A replica that has returned meanwhile has recorded no more than that same empty log.
    pub(super) fn fill(&mut self, part: &mut Part, start: u32) -> bool {
        while !part.is_full() {
            let Some(partition) = self.unrecorded.pop_first() else { break };
            self.recording.insert(partition);
            // A partition that was deleted meanwhile may have been pruned.
            if let Some(life) = self.lives.get(&partition) {
                part.log(&snapshot(partition, &life.successor(start), Bytes::new()));
            }
        }
        self.unrecorded.is_empty()
    }

    pub(super) fn is_recorded(&self, partition: TopicPartition) -> bool {
        !self.unrecorded.contains(&partition) && !self.recording.contains(&partition)
    }

    /// Whether the removal of a partition's directory waits for the manifest.
    pub(super) fn is_deferred(&self, partition: TopicPartition) -> bool {
        self.deferred.contains(&partition)
    }

    /// Whether every manifest has an empty log for a partition.
    pub(super) fn has_empty_log(&self, partition: TopicPartition) -> bool {
        self.reassigned.contains(&partition)
    }

    /// A partition's next log has come from another shard: no empty one may follow its record.
    pub(super) fn forget_empty_log(&mut self, partition: TopicPartition) {
        for list in [&mut self.reassigned, &mut self.unrecorded, &mut self.recording] {
            list.remove(&partition);
        }
    }

    /// The latest life of a partition's removed logs.
    pub(super) fn life(&self, partition: TopicPartition) -> Option<Life> {
        self.lives.get(&partition).copied()
    }

    /// Another shard has removed a log with this life.
    pub(super) fn note_life(&mut self, partition: TopicPartition, life: Life) {
        let known = self.lives.entry(partition).or_default();
        *known = known.latest(life);
    }
}

impl Storage {
    /// Adds the log of a recovered or newly hosted partition.
    pub(crate) fn adopt(&mut self, mut adopted: Adopted) -> LogSlot {
        let Some(earlier) = self.departed.lives.get(&adopted.partition) else {
            return self.insert(adopted);
        };
        adopted.log = earlier.successor(self.version.start);
        self.departed.reassigned.remove(&adopted.partition);
        let slot = self.insert(adopted);
        self.logs.get_mut(&slot).expect("it was inserted").cutting = Cutting::Begun(Vec::new());
        self.flusher.starts.insert(slot);
        slot
    }

    /// A log is gone: so are its bytes and its claims on the journal.
    pub(crate) fn remove(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let has_rescue =
            self.logs.get(&slot).is_some_and(|one| !matches!(one.rescue, Rescue::None));
        let Some(log) = self.take_log(slot) else { return };
        // It may still be in the works.
        let own = RescueFile { partition: log.partition(), start: self.version.start };
        self.flusher.releasing.give_up_rescues(log.partition(), has_rescue.then_some(own));
        self.erasure.hasten(cx.now.instant);
        self.note_departure(&log, cx);
        if log.is_read() || self.deleted_files.has_log(log.partition()) {
            return self.deleted_files.add_log(cx.now.instant, log);
        }
        self.remove_directory(log.partition(), cx);
    }

    pub(super) fn note_departure(&mut self, log: &Log, cx: &Context<'_>) {
        let Departed { lives, reassigned, unrecorded, .. } = &mut self.departed;
        let image = cx.placement.image();
        if !image.has(log.partition()) {
            return;
        }
        if lives.len() == lives.capacity() {
            lives.retain(|partition, _| image.has(*partition));
            reassigned.retain(|partition| image.has(*partition));
            lives.reserve(lives.len());
        }
        let life = lives.entry(log.partition()).or_default();
        *life = life.latest(log.life());
        let has_left = match cx.placement.location(log.partition()) {
            Location::Hosted(other) => cx.placement.is_clustered() && other != self.directory,
            Location::Offline(_) => false,
            Location::NotHosted => true,
        };
        if has_left {
            reassigned.insert(log.partition());
            unrecorded.insert(log.partition());
            self.wants_turn = true;
        }
    }

    /// A manifest write is durable in all its parts.
    pub(super) fn departures_recorded(&mut self, cx: &mut Context<'_>) {
        self.departed.recording.clear();
        self.remove_deferred(cx);
    }

    pub(super) fn remove_deferred(&mut self, cx: &mut Context<'_>) {
        for partition in std::mem::take(&mut self.departed.deferred) {
            self.remove_directory(partition, cx);
        }
    }

    pub(super) fn remove_directory(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        // On a full disk, the manifest may need the space of these files.
        if !self.departed.is_recorded(partition) && !self.flusher.releasing.lacks_room() {
            self.departed.deferred.insert(partition);
            return;
        }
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
        self.deleted_files.has_log(partition)
            || self.departed.deferred.contains(&partition)
            || self.departed.removals.contains_key(&partition)
    }

    /// Lets go of a log, but not of its files.
    pub(super) fn take_log(&mut self, slot: LogSlot) -> Option<Log> {
        let mut partition = self.logs.remove(&slot)?;
        self.expiry.open.forget(slot);
        self.erasure.forget(slot);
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
        self.transfers.unfreeze(slot);
        Some(partition.log)
    }
}
