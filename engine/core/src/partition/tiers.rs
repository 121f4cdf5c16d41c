//! The changes that tiered storage makes to a partition's log.

use crate::id::{CallId, LeaderEpoch, Now, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::request::DeletedRange;
use crate::limits::HIGHEST_END;
use crate::log::{ReadError, Seed, TiersMut};
use crate::partition::Partitions;
use crate::partition::delete::DeleteCall;
use crate::storage::LogSlot;

/// The partitions, as tiered storage changes them. No start passes the high watermark. A log that
/// is being truncated or moved ignores a new start, so the caller repeats it.
pub(crate) struct TierView<'a>(pub(crate) &'a mut Partitions);

impl TierView<'_> {
    /// See [`TiersMut::set_start`].
    pub(crate) fn set_start(
        &mut self,
        slot: LogSlot,
        start: Offset,
        epochs: &[(LeaderEpoch, Offset)],
    ) {
        self.change(slot, |mut log, high| log.set_start(start.min(high), epochs));
    }

    /// See [`TiersMut::raise_start`].
    pub(crate) fn raise_start(&mut self, slot: LogSlot, offset: Offset) {
        self.change(slot, |mut log, high| log.raise_start(offset.min(high)));
    }

    /// See [`TiersMut::note_stored_start`].
    pub(crate) fn note_stored_start(&mut self, slot: LogSlot, start: Offset) {
        self.change(slot, |mut log, _| log.note_stored_start(start));
    }

    /// See [`TiersMut::delete_local`].
    pub(crate) fn delete_local(&mut self, slot: LogSlot, offset: Offset) {
        self.change(slot, |mut log, high| log.delete_local(offset.min(high)));
    }

    /// Begins a new segment, unless the active one is empty.
    pub(crate) fn close_segment(&mut self, slot: LogSlot, now: Now) {
        if self.is_open(slot) {
            self.0.storage.close_segment(slot, now);
        }
    }

    /// Replaces a log by an empty one with the seed's state, in one manifest append. This shard
    /// then gets `Answer::Delete` with the new log end offset.
    pub(crate) fn restart(
        &mut self,
        partition: TopicPartition,
        seed: Seed,
        cx: &mut Context<'_>,
    ) -> CallId {
        let (partitions, call) = (&mut *self.0, OwnerCall { from: cx.shard, id: cx.next_call() });
        partitions.deletes.insert(call, DeleteCall::new(1));
        let slot = partitions.slot(partition).ok_or(ReadError::UnknownPartition).and_then(|slot| {
            partitions.storage.log(slot)?;
            if !(Offset::ZERO..=HIGHEST_END).contains(&seed.end) {
                return Err(ReadError::OutOfRange { start: Offset::ZERO, end: HIGHEST_END });
            }
            if partitions.storage.is_leaving(slot) { Err(ReadError::Moved) } else { Ok(slot) }
        });
        let range = DeletedRange::All(seed.end);
        match slot {
            Ok(slot) => partitions.cut(slot, (call, 0), range, Some(Box::new(seed))),
            Err(error) => partitions.deleted((call, 0), Err(error), cx),
        }
        call.id
    }

    /// Whether the log takes changes now.
    pub(crate) fn is_open(&self, slot: LogSlot) -> bool {
        let storage = &self.0.storage;
        storage.is_working()
            && storage.log(slot).is_ok()
            && storage.is_open(slot)
            && !storage.is_leaving(slot)
    }

    fn change(&mut self, slot: LogSlot, change: impl FnOnce(TiersMut<'_>, Offset)) {
        if !self.is_open(slot) {
            return;
        }
        let log = self.0.storage.any_log_mut(slot);
        let high = log.high_watermark_offset();
        change(TiersMut(log), high);
        if log.awaits_start() {
            // Queues the manifest record.
            self.0.storage.delete_before(slot, Offset::ZERO);
        }
    }
}
