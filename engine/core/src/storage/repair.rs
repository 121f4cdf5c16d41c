//! The changes that repairs and rebuilds make to the storage.

use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::event::{Failure, FileName};
use crate::io::notice::repair::RepairNotice;
use crate::log::Replacement;
use crate::storage::{LogSlot, Operation, Storage};

impl Storage {
    /// Whether no truncation, compaction, move or stop works on a log's files.
    pub(crate) fn is_free(&self, slot: LogSlot) -> bool {
        self.is_working()
            && self.is_open(slot)
            && self.log_delay(slot).is_none()
            && !self.cleaner.is_at(slot)
    }

    pub(crate) fn has_room_for(&self, bytes: u64) -> bool {
        self.disk.has_room_in_total(bytes)
    }

    /// Requests a change of files on which nothing depends.
    pub(crate) fn clean_up(&mut self, action: FileAction, cx: &mut Context<'_>) {
        let id = self.begin(Operation::Nothing, cx);
        cx.file(id, action);
    }

    /// The old files are removed once the manifest has the new ones.
    pub(crate) fn replace_segments(&mut self, slot: LogSlot, replacement: Replacement) {
        for source in replacement.files.iter().flat_map(|(sources, _)| sources) {
            let base = source.segment.base;
            self.memory.index_unloaded(self.indexes.forget_segment(slot, base));
        }
        let freed = replacement.apply(self.any_log_mut(slot));
        self.memory.freed(freed);
        self.cleaner.forget(slot);
        self.flusher.starts.insert(slot);
        self.wants_turn = true;
    }

    /// A barrier has failed, and may have lost the writes of any log.
    pub(crate) fn fail_directory(&mut self, failure: Failure, cx: &mut Context<'_>) {
        cx.notice(Notice::DirectoryOffline(FileName::Directory, failure));
        self.go_offline(cx);
    }

    /// Takes a replica offline, so that it is rebuilt from its leader.
    pub(crate) fn fail_log(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let notice = RepairNotice::Unrepairable;
        self.take_log_offline(slot, |segment| Notice::Repair(segment.partition, notice), cx);
    }
}
