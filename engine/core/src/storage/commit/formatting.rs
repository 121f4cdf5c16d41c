//! Formats the journal's missing files, one at a time.

use super::{Making, RING_FILES};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::event::{Failure, FileName, Outcome};
use crate::journal::ring::FileSlot;
use crate::storage::{Operation, Storage};

impl Storage {
    /// A journal file is ready.
    pub(in crate::storage) fn on_format(
        &mut self,
        slot: FileSlot,
        outcome: &Outcome,
        cx: &mut Context<'_>,
    ) {
        self.commits.making = Making::None;
        match outcome {
            Outcome::Failed(Failure::Full) => {
                self.commits.unmade.push_front(slot);
                self.disk_full();
            }
            Outcome::Failed(_) if self.is_offline() => {}
            Outcome::Failed(failure) if self.commits.files_to_come() < RING_FILES => {
                let name = FileName::Journal(slot.0);
                cx.notice(Notice::ShardOffline(name, *failure));
                self.go_offline(cx);
            }
            // The ring works with the files that there are or come; the next start tries again.
            Outcome::Failed(_) => self.make_journal(cx),
            Outcome::Done | Outcome::Read(_) => self.commits.making = Making::Unnamed(slot),
        }
    }

    /// A durable manifest names the file that was to be named, if there was one: it may be used,
    /// and the next one is made.
    pub(in crate::storage) fn journal_named(&mut self, cx: &mut Context<'_>) {
        let Making::Naming(slot) = self.commits.making else { return };
        self.commits.making = Making::None;
        self.commits.formatted.push(slot);
        self.commits.ring.add(slot);
        self.make_journal(cx);
    }

    /// Makes the next journal file that is missing, unless one is being made.
    pub(crate) fn make_journal(&mut self, cx: &mut Context<'_>) {
        if self.commits.making != Making::None {
            return;
        }
        let Some(slot) = self.commits.unmade.pop_front() else { return };
        self.commits.making = Making::Filling(slot);
        let id = self.begin(Operation::Format(slot), cx);
        cx.file(id, FileAction::FormatJournal(slot.0));
    }

    /// So much of the disk is free: goes on with the files that it had no room for. The reserve is
    /// for those that the journal cannot do without.
    pub(in crate::storage) fn retry_formats(&mut self, free: u64, cx: &mut Context<'_>) {
        let kept_back = if self.commits.lacks_files() { 0 } else { self.limits.disk_reserve };
        let bytes = self.limits.journal_file_bytes;
        let fits = free.saturating_sub(kept_back) >= bytes;
        if !self.commits.unmade.is_empty() && self.disk.grants(bytes, fits) {
            self.make_journal(cx);
        }
    }
}
