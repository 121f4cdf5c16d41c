//! Moves the high watermarks of replicated logs, and carries the ISR changes of their leaders to
//! the controller and back.

use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::peer::{CommittedIsr, IsrChange, PeerError};
use crate::metadata::record::BrokerId;
use crate::partition::roles::PIECE;
use crate::partition::{PartitionNews, Partitions};
use crate::replica::Replica;
use crate::storage::LogSlot;

impl Partitions {
    /// Moves the high watermark as far as the replicas allow, and answers the appends below it.
    pub(super) fn advance(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        if !self.replication.is_clustered() {
            return self.acknowledge(slot, cx);
        }
        let (Some(partition), Ok(log)) = (self.all.get_mut(&slot), self.storage.log_mut(slot))
        else {
            return;
        };
        let view = self.replication.view(log, &self.placement, cx);
        let has_moved = log.raise_high_watermark(partition.replica.high_watermark(&view));
        let (mut is_under_min_isr, mut resumes) = (false, partition.is_deferring);
        if let Replica::Leader(leader) = &mut partition.replica {
            leader.note_growth(&self.replication.presence, &view);
            self.replication.timers.extend(leader.set_timer(&view).map(|at| (at, slot)));
            is_under_min_isr = leader.is_under_min_isr(&view);
            resumes = resumes && (is_under_min_isr || !leader.awaits_reconciliation(&view));
        }
        if resumes {
            // Not in this step: a fetch that is being planned would miss its wake-up.
            self.replication.timers.insert((cx.now.instant, slot));
        }
        self.storage.store_high_watermark(slot);
        if has_moved {
            self.wake_consumers(slot);
            if self.replication.selects_by_rack() {
                self.wake_followers(slot);
            }
        }
        self.acknowledge(slot, cx);
        if is_under_min_isr {
            self.fail_unreplicated(slot, cx);
        }
        if !self.wakes.is_empty() {
            // The turn may have ended already.
            self.wakes_due = Some(cx.now.instant);
        }
    }

    /// A follower has learnt its leader's high watermark, from a response that does not diverge.
    pub(crate) fn follow_high_watermark(
        &mut self,
        slot: LogSlot,
        leaders: Offset,
        cx: &mut Context<'_>,
    ) {
        let replica = self.all.get_mut(&slot).map(|partition| &mut partition.replica);
        if let Some(Replica::Follower { leaders_high, .. }) = replica
            && leaders > *leaders_high
        {
            *leaders_high = leaders;
            self.advance(slot, cx);
        }
    }

    /// Sends the ISR changes that this step has proposed.
    pub(super) fn send_proposals(&mut self, cx: &mut Context<'_>) {
        if !self.replication.proposals.is_empty() {
            let changes = std::mem::take(&mut self.replication.proposals);
            cx.send(METADATA_SHARD, Message::AlterIsr(changes));
        }
    }

    /// The controller has answered proposals.
    pub(crate) fn on_isr_altered(
        &mut self,
        decided: Vec<(IsrChange, Result<CommittedIsr, PeerError>)>,
        cx: &mut Context<'_>,
    ) {
        self.replication.responses.extend(decided);
        self.take_responses(cx);
    }

    /// Takes in the next piece of the controller's responses.
    pub(super) fn take_responses(&mut self, cx: &mut Context<'_>) {
        for _ in 0..PIECE {
            let Some((change, result)) = self.replication.responses.pop_front() else { break };
            let Some(slot) = self.slot(change.partition) else { continue };
            let leader = self.all.get_mut(&slot).and_then(|one| one.replica.leader_mut());
            let (Some(leader), Ok(log)) = (leader, self.storage.log(slot)) else { continue };
            let (view, before) =
                (self.replication.view(log, &self.placement, cx), leader.partition_epoch());
            let notice = leader.on_response(&change, result, &view);
            let has_changed = leader.partition_epoch() != before;
            self.replication.report(notice, cx);
            if has_changed {
                self.decided.push_back(PartitionNews::Role(change.partition));
                self.reconsider_followers(slot);
            }
            self.advance(slot, cx);
        }
        self.replication.responses_due =
            (!self.replication.responses.is_empty()).then_some(cx.now.instant);
    }

    /// Only a fetch adds a follower to the ISR, so the long polls of an idle partition read again.
    pub(super) fn reconsider_followers(&mut self, slot: LogSlot) {
        let leader = self.all.get_mut(&slot).and_then(|one| one.replica.leader_mut());
        if leader.is_some_and(|leader| !leader.has_full_isr()) {
            self.wake_followers(slot);
        }
    }

    /// A leader's timer has expired.
    pub(super) fn on_leader_timer(&mut self, slot: LogSlot, at: Instant, cx: &mut Context<'_>) {
        if self.all.get(&slot).is_some_and(|partition| partition.is_deferring) {
            self.on_prepared(slot, Ok(None), cx);
        }
        let leader = self.all.get_mut(&slot).and_then(|one| one.replica.leader_mut());
        let (Some(leader), Ok(log)) = (leader, self.storage.log(slot)) else { return };
        let view = self.replication.view(log, &self.placement, cx);
        self.replication.proposals.extend(leader.on_timer(at, &view));
        // The throttle may allow more.
        self.reconsider_followers(slot);
        self.advance(slot, cx);
    }

    /// The replicas that the leader's high watermark waits for; `None` unless this replica leads.
    pub(crate) fn maximal_isr(&self, partition: TopicPartition) -> Option<Vec<BrokerId>> {
        match &self.all[&self.online(partition)?].replica {
            Replica::Idle | Replica::Held(_) | Replica::Follower { .. } => None,
            Replica::Sole(_) => Some(vec![self.placement.broker()]),
            Replica::Leader(leader) => Some(leader.maximal_isr()),
        }
    }
}
