//! Logs that are cut. One takes no batches until that is over: first everything that it has is
//! written and recorded, so that nothing is under way for it; then it begins anew as what it once
//! was, and the manifest says so, at once and without a barrier.

use crate::file::SegmentId;
use crate::id::{Instant, Offset};
use crate::io::context::Context;
use crate::io::event::Health;
use crate::log::{FileLease, Finish, Log, LogImage, Remains};
use crate::producer::Rewind;
use crate::storage::flusher::Flusher;
use crate::storage::{LogSlot, Storage, StorageNews, Stored};

/// Logs that are settled at a time.
const AT_ONCE: usize = 64;

/// Whether a log is being cut, or takes no batches because it is being moved.
#[derive(Debug)]
pub(super) enum Cutting {
    No,
    /// It is to be settled: what it has is being written.
    Settling,
    /// It is.
    Settled,
    /// It has begun anew, of which the manifest is being told; then this becomes of its files.
    Begun(Vec<(SegmentId, Remains, FileLease)>),
    /// It is a copy, of which the manifest is being told; then it is settled.
    Arrived,
}

impl Stored {
    /// Whether it takes batches.
    pub(super) fn is_open(&self) -> bool {
        matches!(self.cutting, Cutting::No)
    }

    /// See [`Storage::settle`].
    pub(super) fn settle(&mut self, slot: LogSlot, flusher: &mut Flusher) {
        self.cutting = Cutting::Settling;
        flusher.settling.insert(slot);
    }

    /// See [`Storage::reopen`].
    pub(super) fn reopen(&mut self) {
        self.cutting = Cutting::No;
    }

    /// Whether the manifest is to be told of it although nothing was synced.
    pub(super) fn has_news(&self) -> bool {
        match self.cutting {
            _ if self.is_received => true,
            Cutting::No => self.log.has_next_start() || self.log.has_replaced(),
            Cutting::Settling => self.log.has_replaced(),
            Cutting::Settled => false,
            Cutting::Begun(_) | Cutting::Arrived => true,
        }
    }
}

impl Storage {
    /// Takes no batches for a log any more, and writes what it has; [`StorageNews::Settled`] says
    /// when nothing is under way for it.
    pub(crate) fn settle(&mut self, slot: LogSlot) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        stored.settle(slot, &mut self.flusher);
        self.wants_turn = true;
    }

    /// The same for a truncation from `offset`. One that removes nothing needs no flush.
    pub(crate) fn settle_from(&mut self, slot: LogSlot, offset: Offset) {
        let is_noop = self.log(slot).map(Log::watermarks).is_ok_and(|marks| {
            offset >= marks.end().offset && marks.durable().offset == marks.end().offset
        });
        if is_noop && self.is_open(slot) && !self.preparing.contains(&slot) {
            self.set_settled(slot);
        } else {
            self.settle(slot);
        }
    }

    /// See [`Log::drop_empty_epochs`].
    pub(crate) fn drop_empty_epochs(&mut self, slot: LogSlot) {
        if let Some(stored) = self.logs.get_mut(&slot) {
            stored.log.drop_empty_epochs();
        }
    }

    /// Takes batches again for a log that is settled, and stays what it is.
    pub(crate) fn reopen(&mut self, slot: LogSlot) {
        if let Some(stored) = self.logs.get_mut(&slot) {
            stored.reopen();
        }
    }

    /// A settled log goes on as what it once was; [`StorageNews::Cut`] says when it is that
    /// durably.
    pub(crate) fn cut(&mut self, slot: LogSlot, image: LogImage, producers: Option<Rewind>) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        self.memory.freed(stored.log.forget_memory());
        self.flusher.keep(stored.evictable.take());
        self.memory.index_unloaded(self.indexes.forget(slot));
        stored.cutting = Cutting::Begun(stored.log.begin_anew(image, producers));
        self.flusher.starts.insert(slot);
        self.wants_turn = true;
    }

    /// Writes what logs have that are to be settled, and tells of those that are.
    pub(super) fn settle_logs(&mut self, cx: &mut Context<'_>) {
        let first: Vec<_> = self.flusher.settling.iter().take(AT_ONCE).copied().collect();
        for slot in first {
            let health = self.logs.get(&slot).map(|stored| stored.health);
            let is_settled = health == Some(Health::Online) && self.is_settled(slot);
            if is_settled && self.logs[&slot].replacing.is_some() && !self.is_offline() {
                self.logs.get_mut(&slot).expect("it is settled").cutting = Cutting::Settled;
                self.go_on_replacing(slot, cx);
            } else if is_settled {
                self.set_settled(slot);
            } else if health == Some(Health::Online) {
                if self.may_write_segment() {
                    self.flush_log(slot, Finish::Pad, 1, cx);
                }
                continue;
            }
            self.flusher.settling.remove(&slot);
        }
    }

    fn set_settled(&mut self, slot: LogSlot) {
        if let Some(stored) = self.logs.get_mut(&slot) {
            stored.cutting = Cutting::Settled;
            self.news.push_back(StorageNews::Settled(slot));
        }
    }

    /// Whether nothing is under way for a log, nor will be while it takes no batches.
    pub(super) fn is_settled(&self, slot: LogSlot) -> bool {
        let flusher = &self.flusher;
        let wanted = flusher.unsynced.contains(&slot) || self.preparing.contains(&slot);
        // The first manifest record of a received log is still to come.
        let log = self.logs.get(&slot).filter(|stored| !stored.is_received).map(|it| &it.log);
        !wanted && !flusher.releasing.covers(slot) && log.is_some_and(|log| log.is_settled())
    }

    /// A durable manifest says what a log is now. Files that have lost records change at a given
    /// time.
    pub(super) fn cut_recorded(&mut self, slot: LogSlot, at: Instant) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        if let Cutting::Arrived = stored.cutting {
            stored.cutting = Cutting::Settled;
        }
        let Cutting::Begun(files) = &mut stored.cutting else { return };
        for (file, remains, lease) in std::mem::take(files) {
            self.deleted_files.add(at, file, remains, lease);
        }
        stored.cutting = Cutting::No;
        self.news.push_back(StorageNews::Cut(slot));
    }
}
