//! Records that are deleted: the manifest says where their log starts now, without a barrier. Files
//! of segments that have no others go a while later, so that whoever is being sent a piece of one
//! gets it whole; so does the end of one that was cut. A start does what is left of that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::file::{SegmentId, SnapshotId};
use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::io::event::Health;
use crate::limits::BARRIER_LOGS;
use crate::log::{DeletedFile, FileLease, Log, Remains, SyncPoint};
use crate::storage::cut::Cutting;
use crate::storage::{LogSlot, Operation, Storage, StorageNews, Stored};

/// Files that are removed in one step at most.
const REMOVALS: usize = 100;

/// Milliseconds after which a file that somebody still reads is looked at again.
const READ_MS: u64 = 1_000;

/// Milliseconds for which a due file waits for its readers. Then the file is detached.
const HOLD_MS: u64 = 60_000;

/// Files that are to go.
#[derive(Debug, Default)]
pub(crate) struct DeletedFiles {
    /// The files of each log's deleted segments. No queue is empty.
    queues: BTreeMap<TopicPartition, Queue>,
    /// Each queue's next check.
    checks: BTreeSet<(Instant, TopicPartition)>,
    /// All of logs that are deleted or moved, and when they are looked at.
    logs: BTreeMap<TopicPartition, (Instant, Vec<FileLease>)>,
}

/// A log's files go in the order of their deletion: a start without a manifest would take the gap
/// after an earlier file for lost records.
#[derive(Debug, Default)]
struct Queue {
    check: Instant,
    /// Sorted by `due`.
    files: VecDeque<DeletedFile>,
}

impl DeletedFile {
    fn into_action(self) -> FileAction {
        match self.remains {
            Remains::Bytes(len) => FileAction::TruncateRecords(self.file, len),
            Remains::Nothing if self.lease.is_shared() => {
                FileAction::DetachSegment(self.file, self.lease)
            }
            Remains::Nothing => FileAction::RemoveSegment(self.file),
        }
    }
}

impl DeletedFiles {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let files = self.checks.first().map(|(at, _)| *at);
        self.logs.values().map(|(at, _)| *at).chain(files).min()
    }

    /// Takes out a log's queue.
    pub(super) fn take_queue(&mut self, partition: TopicPartition) -> VecDeque<DeletedFile> {
        let Queue { check, files } = self.queues.remove(&partition).unwrap_or_default();
        self.checks.remove(&(check, partition));
        files
    }

    /// All files of a log are to be removed, together: it may come back, with the same names.
    pub(super) fn add_log(&mut self, at: Instant, log: Log) {
        let partition = log.partition();
        let files = self.take_queue(partition);
        let leases = files.into_iter().map(|deleted| deleted.lease).chain(log.into_leases());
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
            !leases.iter().any(FileLease::is_shared)
        });
        unread.map(|(partition, _)| partition).collect()
    }

    /// Takes out the files whose time has come. Files that are due together also wait together:
    /// were some of them left, a start without a manifest would take those for the log.
    fn take_due(&mut self, now: Instant) -> Vec<FileAction> {
        let (mut actions, mut left) = (Vec::new(), REMOVALS);
        while left > 0
            && let Some(&(_, partition)) = self.checks.first().filter(|(at, _)| *at <= now)
        {
            self.checks.pop_first();
            let Queue { check, files } = self.queues.get_mut(&partition).expect("it has a check");
            let due = files[0].due;
            let together = files.partition_point(|deleted| deleted.due == due);
            let is_read = files.range(..together).any(|deleted| deleted.lease.is_shared());
            let waits = is_read && now.ms_since(due) < HOLD_MS;
            let count = if waits { 0 } else { together.min(left) };
            actions.extend(files.drain(..count).map(DeletedFile::into_action));
            left -= count.max(1);
            if let Some(next) = files.front() {
                *check = if waits { now.plus_ms(READ_MS) } else { next.due };
                self.checks.insert((*check, partition));
            } else {
                self.queues.remove(&partition);
            }
        }
        actions
    }

    /// A file is to be removed, or to lose what was cut off.
    pub(super) fn add(
        &mut self,
        due: Instant,
        file: SegmentId,
        remains: Remains,
        lease: FileLease,
    ) {
        let Queue { check, files } = self.queues.entry(file.partition).or_default();
        // A delay that was lowered also applies to the log's earlier files.
        let later = files.iter_mut().rev().take_while(|earlier| earlier.due > due);
        later.for_each(|earlier| earlier.due = due);
        // The log goes on with the lease of a file that stays.
        let lease = if remains == Remains::Nothing { lease } else { FileLease::default() };
        files.push_back(DeletedFile { due, file, remains, lease });
        if files[0].due == due {
            self.checks.remove(&(*check, file.partition));
            *check = due;
            self.checks.insert((due, file.partition));
        }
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
        let has_moved = stored.log.start_as_told();
        if has_moved {
            if stored.health == Health::Online && stored.is_open() {
                stored.log.forget_deleted_transactions();
            }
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
        self.cleaner.note_start((slot, &stored.log), cx.now.instant, None);
        let marker = stored.log.start_marker();
        let is_new = match stored.cutting {
            Cutting::Begun(_) => true,
            Cutting::Arrived => marker.base > Offset::ZERO,
            Cutting::No | Cutting::Settling | Cutting::Settled => has_moved,
        };
        if is_new && marker.partition != TopicPartition::METADATA {
            let id = Operation::Nothing.begin(&mut self.pending, cx);
            cx.file(id, FileAction::MarkStart(marker));
        }
        let replaced = stored.log.take_replaced();
        // On a full disk, a compaction needs the space of these files for its next one.
        let due = if replaced.is_empty() || self.disk.is_open() { at } else { cx.now.instant };
        for (file, lease) in deleted.into_iter().chain(replaced) {
            self.deleted_files.add(due, file, Remains::Nothing, lease);
        }
        let compacts = stored.log.config().compaction.compacts;
        self.cut_recorded(slot, at);
        if compacts || self.cleaner.backlog_bytes(slot) > 0 {
            self.with_cleaner(|cleaner, view| cleaner.on_recorded(slot, view, cx));
        }
    }

    /// Removes the files of deleted segments whose time has come.
    pub(super) fn remove_deleted(&mut self, cx: &mut Context<'_>) {
        for partition in self.deleted_files.take_unread(cx.now.instant) {
            self.remove_directory(partition, cx);
        }
        for action in self.deleted_files.take_due(cx.now.instant) {
            let id = self.begin(Operation::Nothing, cx);
            cx.file(id, action);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_go_in_order_however_long_one_is_read() {
        const HOLD: u64 = HOLD_MS / 1_000;
        const EVER: u64 = 10 * HOLD;
        // In seconds: when each file is due, until when it is read, and when it goes. Then the
        // files that are detached.
        let rows: [(&str, [u64; 3], [u64; 3], [u64; 3], &[i64]); 7] = [
            ("unread", [1, 2, 3], [0, 0, 0], [1, 2, 3], &[]),
            ("a slow reader", [1, 2, 9], [5, 0, 0], [5, 5, 9], &[]),
            ("a stalled reader", [0, 1, 2], [EVER, 0, 0], [HOLD; 3], &[0]),
            ("two of them", [0, 1, 2], [EVER, 0, EVER], [HOLD, HOLD, HOLD + 2], &[0, 2]),
            ("deleted together", [0, 1, 1], [0, 0, 5], [0, 5, 5], &[]),
            ("together and stalled", [0, 0, 0], [0, EVER, 0], [HOLD; 3], &[1]),
            ("a lowered delay", [1, 9, 2], [0, 0, 0], [1, 2, 2], &[]),
        ];
        let at = |seconds: u64| Instant(0).plus_ms(seconds * 1_000);
        for (name, due, read, expected, expected_detached) in rows {
            let (mut deleted, mut readers) = (DeletedFiles::default(), Vec::new());
            for (base, (due, read)) in (0..).zip(due.into_iter().zip(read)) {
                let file = SegmentId::new(TopicPartition::METADATA, Offset(base));
                let lease = FileLease::default();
                readers.push((at(read), lease.clone()));
                deleted.add(at(due), file, Remains::Nothing, lease);
            }
            let (mut now, mut gone, mut detached) = (at(0), Vec::new(), Vec::new());
            while let Some(next) = deleted.next_deadline() {
                now = now.max(next);
                readers.retain(|(until, _)| *until > now);
                for action in deleted.take_due(now) {
                    let file = match action {
                        FileAction::RemoveSegment(file) => file,
                        FileAction::DetachSegment(file, _) => {
                            detached.push(file.base.0);
                            file
                        }
                        other => panic!("{name}: {other:?}"),
                    };
                    gone.push((file.base.0, now));
                }
            }
            assert_eq!(gone, Vec::from_iter((0..).zip(expected.map(at))), "{name}");
            assert_eq!(detached, expected_detached, "{name}");
            assert!(deleted.queues.is_empty(), "{name}");
        }
    }
}
