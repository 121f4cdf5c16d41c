//! The changes that tiered storage makes to a partition's log. No start passes the high watermark.
//! A log that is being truncated or moved ignores a new start, so the caller repeats it.

use crate::id::{CallId, Now, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::request::DeletedRange;
use crate::limits::HIGHEST_END;
use crate::log::{Log, ReadError, RestartState};
use crate::partition::Partitions;
use crate::partition::delete::DeleteCall;
use crate::remote::manifest::RemoteLog;
use crate::storage::LogSlot;

impl Partitions {
    /// See [`Log::delete_before`].
    pub(crate) fn raise_start(&mut self, slot: LogSlot, offset: Offset) {
        self.change_start(slot, |log, high| log.delete_before(offset.min(high)));
    }

    /// See [`Log::add_earlier_epochs`].
    pub(crate) fn add_earlier_epochs(&mut self, slot: LogSlot, remote: &RemoteLog) {
        self.change_start(slot, |log, _| log.add_earlier_epochs(remote.start, &remote.epochs));
    }

    /// See [`Log::delete_local`].
    pub(crate) fn delete_local(&mut self, slot: LogSlot, offset: Offset) {
        self.change_start(slot, |log, high| log.delete_local(offset.min(high)));
    }

    /// Begins a new segment, unless the active one is empty.
    pub(crate) fn close_segment(&mut self, slot: LogSlot, now: Now) {
        if self.takes_changes(slot) {
            self.storage.close_segment(slot, now);
        }
    }

    /// Replaces a log by an empty one with this state, in one manifest append. This shard
    /// then gets `Answer::Delete` with the new log end offset.
    pub(crate) fn restart_log(
        &mut self,
        partition: TopicPartition,
        restart_state: RestartState,
        cx: &mut Context<'_>,
    ) -> CallId {
        let call = OwnerCall { from: cx.shard, id: cx.next_call() };
        self.deletes.insert(call, DeleteCall::new(1));
        let slot = self.slot(partition).ok_or(ReadError::UnknownPartition).and_then(|slot| {
            self.storage.log(slot)?;
            if !(Offset::ZERO..=HIGHEST_END).contains(&restart_state.end) {
                return Err(ReadError::OutOfRange { start: Offset::ZERO, end: HIGHEST_END });
            }
            if self.storage.is_leaving(slot) { Err(ReadError::Moved) } else { Ok(slot) }
        });
        let range = DeletedRange::All(restart_state.end);
        match slot {
            Ok(slot) => self.cut(slot, (call, 0), range, Some(Box::new(restart_state))),
            Err(error) => self.deleted((call, 0), Err(error), cx),
        }
        call.id
    }

    /// Whether the log takes changes now.
    pub(crate) fn takes_changes(&self, slot: LogSlot) -> bool {
        let storage = &self.storage;
        storage.is_working()
            && storage.log(slot).is_ok()
            && storage.is_open(slot)
            && !storage.is_leaving(slot)
    }

    fn change_start(&mut self, slot: LogSlot, change: impl FnOnce(&mut Log, Offset)) {
        if !self.takes_changes(slot) {
            return;
        }
        let log = self.storage.any_log_mut(slot);
        let high = log.high_watermark_offset();
        change(log, high);
        if log.awaits_start() {
            // Queues the manifest record.
            self.storage.delete_before(slot, Offset::ZERO);
        }
    }
}
