//! Records that are deleted: the manifest says where their log starts now, without a barrier. Files
//! of segments that have no others go a while later, so that whoever is being sent a piece of one
//! gets it whole; so does the end of one that was cut. A start does what is left of that.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::file::{SegmentId, SnapshotId};
use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::io::event::Health;
use crate::limits::BARRIER_LOGS;
use crate::log::{FileLease, Log, Remains, SyncPoint};
use crate::storage::{LogSlot, Operation, Storage, StorageNews, Stored};

/// Files that are removed in one step at most.
const REMOVALS: usize = 100;

/// Milliseconds after which a file that somebody still reads is looked at again.
const READ_MS: u64 = 1_000;

/// Milliseconds for which such a file keeps the later ones of its log, at most.
const HOLD_MS: u64 = 60_000;

/// Files that are to go.
#[derive(Debug, Default)]
pub(crate) struct DeletedFiles {
    /// Those of deleted segments, by when they change, and what remains of them then.
    files: BTreeMap<(Instant, SegmentId), (Remains, Leases)>,
    /// All of logs that are deleted or moved, and when they are looked at.
    logs: BTreeMap<TopicPartition, (Instant, Vec<Leases>)>,
    /// The due files that wait for a reader: since when, and when they are looked at again.
    postponed: BTreeMap<SegmentId, (Instant, Instant)>,
}

/// Those of all files that were deleted together: they go when nobody reads any of them. Were some
/// of them left, a start without a manifest would take them for the log.
type Leases = Arc<Vec<FileLease>>;

impl DeletedFiles {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let files = self.files.first_key_value().map(|((at, _), _)| *at);
        self.logs.values().map(|(at, _)| *at).chain(files).min()
    }

    /// All files of a log are to be removed, together: it may come back, with the same names.
    pub(super) fn add_log(&mut self, at: Instant, log: Log) {
        let partition = log.partition();
        self.postponed.retain(|file, _| file.partition != partition);
        let deleted = self.files.extract_if(.., |(_, file), _| file.partition == partition);
        let leases = deleted.map(|(_, (_, leases))| leases).chain([Arc::new(log.into_leases())]);
        self.logs.entry(partition).or_insert((at, Vec::new())).1.extend(leases);
    }

    pub(super) fn has_log(&self, partition: TopicPartition) -> bool {
        self.logs.contains_key(&partition)
    }

    pub(super) fn has_logs(&self) -> bool {
        !self.logs.is_empty()
    }

    /// Takes out the logs that nobody reads any more.
    fn take_unread(&mut self, now: Instant) -> Vec<TopicPartition> {
        let unread = self.logs.extract_if(.., |_, (at, leases)| {
            *at = now.plus_ms(READ_MS);
            !leases.iter().flat_map(|some| some.iter()).any(FileLease::is_shared)
        });
        unread.map(|(partition, _)| partition).collect()
    }

    /// Takes out the first file, or postpones it. A log's files go in order: a start without a
    /// manifest would take the gap after an earlier one for lost records.
    fn take_first(&mut self, now: Instant) -> Option<(SegmentId, Remains)> {
        let ((_, file), (remains, leases)) = self.files.pop_first()?;
        let since = self.postponed.remove(&file).map_or(now, |(since, _)| since);
        let (since, again) = if leases.iter().any(FileLease::is_shared) {
            (since, now.plus_ms(READ_MS))
        } else if let Some((earlier, (since, again))) = self.postponed.range(..file).next_back()
            && earlier.partition == file.partition
            && matches!(remains, Remains::Nothing)
            && now.ms_since(*since) < HOLD_MS
        {
            (*since, *again)
        } else {
            return Some((file, remains));
        };
        self.postponed.insert(file, (since, again));
        self.files.insert((again, file), (remains, leases));
        None
    }

    /// These are to be removed.
    pub(super) fn add(&mut self, at: Instant, files: Vec<(SegmentId, FileLease)>) {
        // Nearly always, for each log that a manifest tells of.
        if files.is_empty() {
            return;
        }
        let (files, leases): (Vec<_>, Vec<_>) = files.into_iter().unzip();
        let leases = Arc::new(leases);
        let removed =
            files.into_iter().map(|file| ((at, file), (Remains::Nothing, leases.clone())));
        self.files.extend(removed);
    }

    /// A file is to lose what was cut off.
    pub(super) fn add_cut(
        &mut self,
        at: Instant,
        file: SegmentId,
        remains: Remains,
        lease: FileLease,
    ) {
        // The log goes on with the lease of a file that stays.
        let leases = matches!(remains, Remains::Nothing).then_some(lease);
        self.files.insert((at, file), (remains, Arc::new(leases.into_iter().collect())));
    }
}

impl Storage {
    /// Deletes the records before an offset that is not behind the high watermark;
    /// [`StorageNews::Started`] says when the log starts there.
    pub(crate) fn delete_before(&mut self, slot: LogSlot, offset: Offset) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        stored.log.delete_before(offset);
        self.flusher.starts.insert(slot);
    }

    /// Removes a snapshot of the metadata; the next start finds one that stays.
    pub(crate) fn remove_snapshot(&mut self, snapshot: SnapshotId, cx: &mut Context<'_>) {
        let id = self.begin(Operation::Nothing, cx);
        cx.file(id, FileAction::RemoveSnapshot(snapshot));
    }

    /// Whether the manifest can be told that a log starts elsewhere, or was cut.
    pub(super) fn has_starts(&self) -> bool {
        let stored = |slot| self.logs.get(slot);
        self.flusher.starts.iter().filter_map(stored).any(Stored::has_news)
    }

    /// Adds the logs that are to start elsewhere, or were cut, to those that the manifest is told
    /// of.
    pub(super) fn add_starts(
        &mut self,
        logs: Vec<(LogSlot, SyncPoint)>,
    ) -> Vec<(LogSlot, SyncPoint)> {
        if self.flusher.starts.is_empty() {
            return logs;
        }
        let (mut told, mut waiting) = (BTreeMap::new(), Vec::new());
        while told.len() + waiting.len() < BARRIER_LOGS {
            let Some(slot) = self.flusher.starts.pop_first() else { break };
            let Some(stored) = self.logs.get(&slot) else { continue };
            if stored.has_news() {
                told.insert(slot, stored.log.recorded());
            } else if stored.log.awaits_start() {
                waiting.push(slot);
            }
        }
        self.flusher.starts.extend(waiting);
        told.extend(logs);
        told.into_iter().collect()
    }

    /// A durable manifest says where a log starts and where its segments end.
    pub(super) fn delete_recorded(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        if stored.log.start_as_told() {
            self.news.push_back(StorageNews::Started(slot));
        }
        if stored.health == Health::Offline {
            return;
        }
        let at = cx.now.instant.plus_ms(stored.log.config().file_delete_delay_ms);
        let deleted = stored.log.take_deleted();
        for (segment, _) in &deleted {
            self.memory.index_unloaded(self.indexes.forget_segment(slot, segment.base));
        }
        self.deleted_files.add(at, deleted);
        self.deleted_files.add(at, stored.log.take_replaced());
        let compacts = stored.log.config().compaction.compacts;
        self.cut_recorded(slot, at);
        if compacts || self.cleaner.backlog_bytes(slot) > 0 {
            self.with_cleaner(|cleaner, view| cleaner.on_recorded(slot, view, cx));
        }
    }

    /// Removes the files of deleted segments whose time has come, and that nobody reads.
    pub(super) fn remove_deleted(&mut self, cx: &mut Context<'_>) {
        for partition in self.deleted_files.take_unread(cx.now.instant) {
            self.remove_directory(partition, cx);
        }
        for _ in 0..REMOVALS {
            let due = |at: Instant| at <= cx.now.instant;
            if !self.deleted_files.next_deadline().is_some_and(due) {
                return;
            }
            let Some((file, remains)) = self.deleted_files.take_first(cx.now.instant) else {
                continue;
            };
            let id = self.begin(Operation::Nothing, cx);
            let action = match remains {
                Remains::Nothing => FileAction::RemoveSegment(file),
                Remains::Bytes(len) => FileAction::TruncateRecords(file, len),
            };
            cx.file(id, action);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_read_keeps_later_ones_for_a_while() {
        for (read_ms, expected) in [(0, [0, 1, 2]), (5_000, [0, 1, 2]), (2 * HOLD_MS, [1, 2, 0])] {
            let (mut deleted, mut order) = (DeletedFiles::default(), Vec::new());
            let leases: [FileLease; 3] = Default::default();
            let mut reader = Some(leases[0].clone());
            for (base, lease) in (0..).zip(leases) {
                let file = SegmentId::new(TopicPartition::METADATA, Offset(base));
                deleted.add(Instant(base as u64), vec![(file, lease)]);
            }
            while let Some(now) = deleted.next_deadline() {
                reader.take_if(|_| now >= Instant(0).plus_ms(read_ms));
                order.extend(deleted.take_first(now).map(|(file, _)| file.base.0));
            }
            assert_eq!((&order[..], deleted.postponed.len()), (&expected[..], 0), "{read_ms}");
        }
    }
}
