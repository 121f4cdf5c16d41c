//! The changes that tiered storage makes to a partition's log. No start passes the high watermark.
//! A log that is being truncated or moved ignores a new start, so the caller repeats it.

use crate::id::{Now, Offset, TopicPartition};
use crate::limits::HIGHEST_END;
use crate::log::{Log, ReadError, RestartState};
use crate::metadata::replica_defaults::min_isr_of;
use crate::partition::{PartitionNews, Partitions};
use crate::remote::manifest::RemoteLog;
use crate::storage::{LogSlot, Successor};

impl Partitions {
    /// See [`Log::delete_before`].
    pub(crate) fn raise_start(&mut self, slot: LogSlot, offset: Offset) {
        self.commit_deleted(slot, offset);
        self.change_start(slot, |log, high| log.delete_before(offset.min(high)));
    }

    /// A held leader's high watermark moves only past deleted records. Its release would show them
    /// otherwise, unless the ISR is too small for that.
    fn commit_deleted(&mut self, slot: LogSlot, start: Offset) {
        if !self.takes_changes(slot) || !self.all[&slot].replica.is_held() {
            return;
        }
        let log = self.storage.any_log_mut(slot);
        let Some(state) = self.placement.image().partition(log.partition()) else { return };
        let min_isr = log.config().min_isr.unwrap_or(min_isr_of(&state)) as usize;
        if log.is_replicated() && state.isr.len() >= min_isr.min(state.replicas.len()) {
            let start = start.min(log.watermarks().durable().offset);
            log.raise_high_watermark(start.max(log.high_watermark_offset()));
        }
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

    /// Replaces a log by an empty one with this state, whatever roles it gets meanwhile.
    /// [`PartitionNews::Restarted`] follows.
    pub(crate) fn restart_log(&mut self, partition: TopicPartition, state: RestartState) {
        let is_valid = (Offset::ZERO..=HIGHEST_END).contains(&state.end);
        let Some(slot) = self.slot(partition).filter(|at| is_valid && self.takes_changes(*at))
        else {
            let refusal = Err(ReadError::OffsetNotAvailable);
            return self.decided.push_back(PartitionNews::Restarted(partition, refusal));
        };
        self.all.get_mut(&slot).expect("it has a log").is_restarting = true;
        self.storage.replace(slot, Successor::Restart(Box::new(state)));
    }

    /// Returns whether the log was restarting.
    pub(super) fn end_restart(&mut self, slot: LogSlot, result: Result<Offset, ReadError>) -> bool {
        let was_restarting =
            self.all.get_mut(&slot).is_some_and(|one| std::mem::take(&mut one.is_restarting));
        if was_restarting {
            // A follower must hear first if its log is gone.
            self.announce_role(slot);
            let partition = self.storage.partition_of(slot);
            self.decided.push_back(PartitionNews::Restarted(partition, result));
        }
        was_restarting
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
