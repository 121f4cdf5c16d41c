//! The parts of the storage that a repair borrows.

use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::event::{Failure, FileName};
use crate::io::notice::repair::RepairNotice;
use crate::log::Replacement;
use crate::storage::{LogSlot, Operation, Storage};

/// The storage, as repairs and rebuilds change it.
pub(crate) struct RepairView<'a>(pub(crate) &'a mut Storage);

impl RepairView<'_> {
    /// Whether no truncation, compaction, move or stop works on a log's files.
    pub(crate) fn is_free(&self, slot: LogSlot) -> bool {
        self.0.is_working()
            && self.0.is_open(slot)
            && self.0.log_delay(slot).is_none()
            && !self.0.cleaner.is_at(slot)
    }

    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.0.disk.has_room_in_total(bytes)
    }

    /// Requests a change of files on which nothing depends.
    pub(crate) fn clean_up(&mut self, action: FileAction, cx: &mut Context<'_>) {
        let id = self.0.begin(Operation::Nothing, cx);
        cx.file(id, action);
    }

    /// The old files are removed once the manifest has the new ones.
    pub(crate) fn replace(&mut self, slot: LogSlot, replacement: Replacement) {
        let storage = &mut *self.0;
        for source in replacement.files.iter().flat_map(|(sources, _)| sources) {
            let base = source.segment.base;
            storage.memory.index_unloaded(storage.indexes.forget_segment(slot, base));
        }
        let freed = replacement.apply(storage.any_log_mut(slot));
        storage.memory.freed(freed);
        storage.cleaner.forget(slot);
        storage.flusher.starts.insert(slot);
        storage.wants_turn = true;
    }

    /// A barrier has failed, and may have lost the writes of any log.
    pub(crate) fn fail_directory(&mut self, failure: Failure, cx: &mut Context<'_>) {
        cx.notice(Notice::DirectoryOffline(FileName::Directory, failure));
        self.0.go_offline(cx);
    }

    /// Takes a replica offline, so that it is rebuilt from its leader.
    pub(crate) fn fail_log(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let notice = RepairNotice::Unrepairable;
        self.0.take_log_offline(slot, |segment| Notice::Repair(segment.partition, notice), cx);
    }
}
