//! The room that segment files are given before large runs are written to them (`log::room`): so
//! that such a write finds a durable name, and no full disk.

use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice};
use crate::io::event::{Failure, FileName, Health, Outcome};
use crate::limits::largest_batch;
use crate::log::Allocation;
use crate::log::spares::SpareOffer;
use crate::storage::{LogSlot, Operation, Storage};

/// A sync has failed: what the kernel forgot is not known.
const EIO: i32 = 5;

impl Storage {
    /// Whether a log's next batch goes past the journal in any case, and its segment has no room
    /// for it yet.
    pub(super) fn waits_for_room(&self, slot: LogSlot) -> bool {
        let log = self.logs.get(&slot).map(|stored| &stored.log);
        let (direct, most) = (self.limits.direct, largest_batch(self.limits.journal_file_bytes));
        log.is_some_and(|log| log.next_batch_bytes() > most && !log.has_room(direct))
    }

    /// Gives a log's segment the room that it wants.
    pub(super) fn make_room(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let online = self.logs.get(&slot).filter(|stored| stored.health == Health::Online);
        let wanted = online.and_then(|stored| stored.log.wants_room(self.limits.direct));
        let Some(allocation) = wanted.filter(|_| !self.making_room.contains(&slot)) else {
            return;
        };
        // What is admitted and has no other way is tried as any write is.
        let is_tried = match self.waits_for_room(slot) {
            true => !self.disk.is_full(),
            false => self.disk.is_open() && self.disk.has_room_for(self.limits.direct.room),
        };
        if is_tried {
            self.making_room.insert(slot);
            let id = self.begin(Operation::Room(slot, allocation), cx);
            cx.file(id, FileAction::Allocate(allocation));
        } else {
            self.lacking_room.insert(slot);
        }
    }

    /// Whether a batch that was admitted is in no commit yet because its segment has no room.
    pub(super) fn awaits_room(&self) -> bool {
        let mut lacking = self.lacking_room.iter();
        !self.making_room.is_empty() || lacking.any(|slot| self.waits_for_room(*slot))
    }

    /// The disk has room again: goes on with the logs that had none.
    pub(super) fn retry_direct(&mut self, cx: &mut Context<'_>) {
        for slot in std::mem::take(&mut self.lacking_room) {
            self.has_more(slot, cx.now);
        }
    }

    /// A segment's file has room, or not.
    pub(super) fn on_room(
        &mut self,
        slot: LogSlot,
        Allocation { segment, until, .. }: Allocation,
        outcome: &Outcome,
        cx: &mut Context<'_>,
    ) {
        if self.awaits_file(slot) && !self.is_offline() {
            self.flusher.worth_flushing(slot);
        }
        self.making_room.remove(&slot);
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        match outcome {
            Outcome::Failed(failure @ Failure::Io(EIO)) => {
                cx.notice(Notice::DirectoryOffline(FileName::Segment(segment), *failure));
                self.go_offline(cx);
            }
            // What can goes through the journal, until the disk is looked at again.
            Outcome::Failed(failure @ (Failure::Full | Failure::Io(_))) => {
                self.lacking_room.insert(slot);
                if *failure == Failure::Full && self.waits_for_room(slot) {
                    self.disk_full();
                }
            }
            // What is closed, cut or deleted by now needs none.
            Outcome::Failed(failure) if stored.log.goes_on_in(segment) => {
                self.partition_offline(slot, *failure, cx);
            }
            Outcome::Failed(_) => self.has_more(slot, cx.now),
            Outcome::Done | Outcome::Read(_) => {
                let taken = stored.log.set_room(segment, until);
                let has_rolled = !stored.log.goes_on_in(segment);
                self.disk_took(taken);
                if has_rolled && !self.is_offline() {
                    self.make_room(slot, cx);
                }
                self.has_more(slot, cx.now);
            }
        }
    }

    /// A log's roll is durable: the next segment may have a file now, for which a batch may wait.
    pub(super) fn on_rolled(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        self.make_room(slot, cx);
        if self.waits_for_room(slot) {
            self.has_more(slot, cx.now);
        }
    }

    /// Whether a log's flush waits for an allocation, since it would make a file in place of a
    /// spare.
    pub(super) fn awaits_file(&self, slot: LogSlot) -> bool {
        self.making_room.contains(&slot)
            && !self.lacking_room.contains(&slot)
            && self.logs.get(&slot).is_some_and(|stored| stored.log.lacks_file())
    }

    /// A zeroed file is ready for a log's next segment.
    pub(crate) fn offer_spare(&mut self, slot: LogSlot, offer: SpareOffer) {
        if let Some(stored) = self.logs.get_mut(&slot) {
            stored.log.consider_offer(offer);
        }
    }
}
