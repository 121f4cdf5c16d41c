//! As owner: partitions that go to another directory or shard, or come from one.

use std::sync::Arc;

use crate::id::{ShardId, TopicPartition};
use crate::invariant;
use crate::io::context::Context;
use crate::io::handover::{Baggage, Origin};
use crate::io::lifecycle::LifecycleMessage;
use crate::io::message::{Answer, METADATA_SHARD, Message, OwnerCall};
use crate::io::moving::DiskBalance;
use crate::io::notice::observer::ObserverNotice;
use crate::io::request::{Acks, Append, Move};
use crate::log::{LogConfig, ReadError};
use crate::partition::{Partition, PartitionNews, Partitions};
use crate::placement::{Location, Placement};
use crate::replica::Replica;
use crate::storage::LogSlot;

impl Partitions {
    pub(super) fn move_call(&mut self, call: OwnerCall, parts: &[Move], cx: &mut Context<'_>) {
        let noted = Vec::from_iter(parts.iter().map(|wanted| self.note_move(*wanted, cx)));
        let requested = parts.iter().map(|wanted| wanted.partition).collect();
        cx.send(METADATA_SHARD, Message::DiskBalance(DiskBalance::Requested(requested)));
        if noted.contains(&Err(ReadError::Immovable)) {
            cx.notice(ObserverNotice::MoveRefused.into());
        }
        cx.send(call.from, Message::Answer(call.id, Answer::Move(noted)));
    }

    fn note_move(
        &mut self,
        Move { partition, to }: Move,
        cx: &mut Context<'_>,
    ) -> Result<(), ReadError> {
        if self.is_replicated(partition)
            && self.placement.location(partition) == Location::NotHosted
        {
            cx.send(METADATA_SHARD, Message::Lifecycle(LifecycleMessage::Prefer(partition, to)));
        }
        let (slot, _) = self.log(partition, None)?;
        if !self.has_directory_records() && to != cx.placement.directory_of(self.shard) {
            return Err(ReadError::Immovable);
        }
        self.storage.move_to(slot, to)
    }

    /// Before `metadata.version` 17, a cluster's registrations and partitions have no directories.
    pub(crate) fn has_directory_records(&self) -> bool {
        let own = self.placement.image().broker(self.placement.broker());
        !self.placement.is_clustered() || own.is_some_and(|own| !own.directories.is_empty())
    }

    /// A follower fetches nothing while its log takes no batches.
    pub(super) fn on_paused(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        if self.all.contains_key(&slot) {
            self.update_role(self.storage.partition_of(slot), cx);
        }
    }

    /// A log that was about to move is served again. It may have missed a role or a timer.
    pub(super) fn on_resumed(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let Some(held) = self.all.get_mut(&slot) else { return };
        held.replica.leader_mut().into_iter().for_each(|leader| leader.forget_timer());
        self.update_role(self.storage.partition_of(slot), cx);
        self.announce_role(slot);
    }

    /// Where all partitions are, as far as this shard knows.
    pub(crate) fn placement(&self) -> &Arc<Placement> {
        &self.placement
    }

    pub(crate) fn set_placement(&mut self, placement: Arc<Placement>) {
        self.placement = placement;
    }

    /// Why a partition is not among this shard's.
    pub(crate) fn why_missing(&self, partition: TopicPartition) -> ReadError {
        let placement = &self.placement;
        // Then its log is on its way from another shard.
        let is_awaited = placement.default_owner(partition) != self.shard
            || self.storage.transfers().is_lent(partition);
        let is_moved = is_awaited
            || placement.owner(partition) != self.shard
            || self.storage.is_arriving(partition);
        match placement.location(partition) {
            Location::Offline(_) => ReadError::Offline,
            Location::NotHosted => ReadError::NotLeader,
            Location::Hosted(_) if is_moved && placement.image().has(partition) => ReadError::Moved,
            // Its log is about to be adopted.
            Location::Hosted(_)
                if self.is_replicated(partition) && placement.image().has(partition) =>
            {
                ReadError::NotLeader
            }
            Location::Hosted(_) => ReadError::UnknownPartition,
        }
    }

    /// A partition is another shard's now. Whoever waited for it has been told.
    pub(crate) fn depart(&mut self, partition: TopicPartition, cx: &Context<'_>) {
        if let Some(slot) = self.slots.remove(&partition) {
            if self.is_replicated(partition) {
                self.decided.push_back(PartitionNews::Role(partition));
            }
            self.all.remove(&slot);
            self.forget_remote(partition);
            self.storage.depart(slot, cx);
        }
    }

    /// A partition that was copied to this shard is served from now on.
    pub(crate) fn arrive(&mut self, partition: TopicPartition, config: Arc<LogConfig>) {
        let slot = self.storage.arrive(partition);
        invariant::check(partition, slot.is_some(), || "it is moved without a copy".to_owned());
        slot.into_iter().for_each(|slot| _ = self.slots.insert(partition, slot));
        self.all.extend(slot.map(|slot| (slot, Partition::default())));
        slot.into_iter().for_each(|slot| self.resume_replicated(slot, partition));
        self.set_config(partition, config);
    }
}

/// Handovers between the shards of one directory.
impl Partitions {
    /// The first partitions from a slot on, with their slots.
    pub(crate) fn held_from(&self, from: LogSlot, most: usize) -> Vec<(LogSlot, TopicPartition)> {
        let slots = self.all.range(from..).take(most);
        slots.map(|(slot, _)| (*slot, self.storage.partition_of(*slot))).collect()
    }

    /// Whether a log could be frozen now. Its deletions must have ended, since they would stall.
    pub(crate) fn may_freeze(&mut self, slot: LogSlot) -> bool {
        let Partition { cuts, deleting, .. } = &self.all[&slot];
        let is_busy = !cuts.is_empty() || !deleting.is_empty() || self.is_isr_changing(slot);
        !is_busy && self.storage.may_freeze(slot)
    }

    /// Whether a client's batch has arrived for a log, and is not appended yet. Batches with
    /// `acks=0` and those of a follower pass no gate, and come again if they are refused.
    pub(crate) fn has_unappended(&self, slot: LogSlot) -> bool {
        let (held, partition) = (&self.all[&slot], self.storage.partition_of(slot));
        let is_gated =
            |one: &Append| one.partition == partition && !matches!(one.acks, Acks::None { .. });
        let parked = held.parked.iter().map(|(append, _)| append);
        !held.replica.follows() && parked.chain(self.pieces.appends()).any(is_gated)
    }

    /// Stops the appends to a log and the fetches of its follower; reads go on. Returns `false`,
    /// and does nothing, if the log is busy.
    pub(crate) fn freeze(&mut self, slot: LogSlot, cx: &mut Context<'_>) -> bool {
        if !self.may_freeze(slot) || !self.storage.freeze(slot) {
            return false;
        }
        self.update_role(self.storage.partition_of(slot), cx);
        true
    }

    pub(crate) fn unfreeze(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        self.storage.unfreeze(slot);
        self.update_role(self.storage.partition_of(slot), cx);
    }

    /// Whether the controller may have an ISR that the metadata lack. Its response would not reach
    /// the next shard.
    fn is_isr_changing(&self, slot: LogSlot) -> bool {
        let Replica::Leader(leader) = &self.all[&slot].replica else { return false };
        let state = self.placement.image().partition(self.storage.partition_of(slot));
        leader.has_proposal()
            || state.is_none_or(|state| state.epochs.partition != leader.partition_epoch())
    }

    /// Whether a frozen log can leave. Its appends are acknowledged by then, so no producer sends
    /// a stored batch again.
    pub(crate) fn is_drained(&self, slot: LogSlot) -> bool {
        let Partition { acks, replicated_acks, parked, .. } = &self.all[&slot];
        let has_waiters = !acks.is_empty() || !replicated_acks.is_empty() || !parked.is_empty();
        !has_waiters && !self.is_isr_changing(slot) && !self.storage.has_file_work(slot)
    }

    /// Gives up the leader of a drained log, with its knowledge of the followers.
    pub(crate) fn take_leader(&mut self, slot: LogSlot) -> Replica {
        let replica = &mut self.all.get_mut(&slot).expect("it has a log").replica;
        replica.leader_mut().into_iter().for_each(|leader| leader.forget_timer());
        if replica.leads() { std::mem::take(replica) } else { Replica::Idle }
    }

    /// Sends a drained log to another shard. Returns the segments and producers that were copied.
    pub(crate) fn hand_over(
        &mut self,
        slot: LogSlot,
        to: (ShardId, Origin, Baggage),
        cx: &mut Context<'_>,
    ) -> usize {
        let partition = self.storage.partition_of(slot);
        self.wake_watchers(slot);
        // The turn has ended already.
        self.wakes_due = Some(cx.now.instant);
        self.fail_deletes(slot, ReadError::Moved, cx);
        self.decided.extend([PartitionNews::Reset(slot), PartitionNews::Role(partition)]);
        self.slots.remove(&partition);
        self.all.remove(&slot);
        self.forget_remote(partition);
        self.storage.send_log(slot, to, cx)
    }

    /// Serves the log that the storage has received. Its role is yet to be checked.
    pub(crate) fn serve_received(&mut self, slot: LogSlot, replica: Replica) {
        let partition = self.storage.partition_of(slot);
        let is_new = self.slots.insert(partition, slot).is_none();
        invariant::check(partition, is_new, || "two shards have its log".to_owned());
        self.all.insert(slot, Partition { replica, ..Partition::default() });
        self.resume_replicated(slot, partition);
        self.announce_role(slot);
    }

    /// Forgets the logs that have left, unless a read of one may be in flight. Returns whether it
    /// did.
    pub(crate) fn forget_moved(&mut self) -> bool {
        let is_idle = self.reads.is_empty() && self.lookups.is_empty();
        if is_idle {
            self.storage.forget_moved();
        }
        is_idle
    }
}
