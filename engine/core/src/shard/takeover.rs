//! The receiving side of handovers, and the end of a log that has left its default owner.
//!
//! Only the default owner creates a partition's log, and not while another shard has one. So a
//! shard that removes such a log reports that, once the files are gone.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::id::{Instant, LeaderEpoch, Now, ShardId, TopicId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Effects;
use crate::io::handover::{Baggage, HandoverMessage, HandoverStep, Receipt};
use crate::log::{LogConfig, SettledLog};
use crate::partition::Partitions;
use crate::placement::{Location, Owners};
use crate::shard::Shard;
use crate::shard::apply::Change;
use crate::shard::handover::{COPIED, Handovers};
use crate::shard::users::Users;

/// Steps, or removed logs, that one turn handles.
const PIECE: usize = if cfg!(test) { 3 } else { 256 };

/// Milliseconds between two checks whether a log's removal is complete.
const REMOVAL_MS: u64 = 50;

/// A removed log for which other shards wait.
#[derive(Debug)]
struct Removal {
    check_at: Instant,
    partition: TopicPartition,
    /// Its previous shard, if this one has not recorded it.
    sender: Option<(ShardId, Receipt)>,
    /// Its default owner, if that is another shard.
    lender: Option<ShardId>,
}

/// The handover steps that a shard has received, and the removals that it has to report.
#[derive(Debug, Default)]
pub(super) struct Takeovers {
    /// Each step with its sender, partition and metadata version.
    inbox: VecDeque<(ShardId, TopicPartition, u64, HandoverStep)>,
    removals: VecDeque<Removal>,
    /// Whether the storage still lists slots of logs that have left.
    has_stale_slots: bool,
    due: Option<Instant>,
}

impl Takeovers {
    pub(super) fn is_idle(&self) -> bool {
        self.inbox.is_empty() && self.removals.is_empty()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }
}

impl Shard {
    pub(super) fn on_handover(
        &mut self,
        from: ShardId,
        message: HandoverMessage,
        cx: &mut Context<'_>,
    ) {
        match message {
            HandoverMessage::Order { partition, to } => {
                self.handovers.on_order(partition, to, &mut self.partitions, cx);
            }
            HandoverMessage::Claim(logs) => self.reroute(|owners| owners.claim(from, &logs), cx),
            HandoverMessage::Release(logs) => {
                self.reroute(|owners| owners.release(from, &logs), cx)
            }
            HandoverMessage::Step { partition, version, step } => {
                self.takeovers.inbox.push_back((from, partition, version, step));
            }
        }
    }

    /// Changes the owners that this shard and its driver route by.
    pub(super) fn reroute(&mut self, change: impl FnOnce(&mut Owners), cx: &mut Context<'_>) {
        let mut owners = cx.placement.owners().clone();
        change(&mut owners);
        cx.placement = Arc::new(cx.placement.with_owners(owners.clone()));
        self.partitions.set_placement(cx.placement.clone());
        cx.fx.owners = Some(owners);
    }

    /// Advances the handovers, if there are any.
    pub(super) fn end_handover_turn(&mut self, now: Now, effects: &mut Effects) {
        let has_work = !self.handovers.is_idle()
            || !self.takeovers.is_idle()
            || self.takeovers.has_stale_slots
            || self.handovers.next_deadline().or(self.takeovers.due).is_some();
        if has_work {
            self.within(now, effects, Shard::advance_handovers);
        }
    }

    /// Runs at the end of a turn. Logs come and go only between two deltas: the rest of a delta
    /// may describe an earlier state than the sender of a log has seen.
    fn advance_handovers(&mut self, cx: &mut Context<'_>) {
        let is_applied = self.applying.image().version() == cx.placement.image().version();
        self.takeovers.due = None;
        if is_applied && !self.partitions.storage().is_stopping() {
            self.take_steps(cx);
            self.report_removals(cx);
        }
        self.takeovers.has_stale_slots &= !self.partitions.forget_moved();
        let (mut users, handovers, partitions) = self.split_users();
        handovers.end_of_turn(is_applied, &mut users, partitions, cx);
    }

    /// The parts of the shard that a handover needs at once.
    pub(super) fn split_users(&mut self) -> (Users<'_>, &mut Handovers, &mut Partitions) {
        let users = Users {
            groups: &mut self.groups,
            transactions: &mut self.transactions,
            share_states: &mut self.share_states,
            delivery: &mut self.delivery,
            verifier: &self.verifier,
            lanes: &self.lanes,
        };
        (users, &mut self.handovers, &mut self.partitions)
    }

    fn take_steps(&mut self, cx: &mut Context<'_>) {
        let (applied, mut copied, mut config) = (cx.placement.image().version(), 0, None);
        for _ in 0..PIECE {
            let next = self.takeovers.inbox.pop_front_if(|(.., version, _)| *version <= applied);
            let Some((from, partition, _, step)) = next else { return };
            match step {
                HandoverStep::Log(log, epoch, receipt, origin, baggage) => {
                    self.handovers.note_arrival(partition, (from, origin), cx);
                    copied += log.image.segments.len() + log.image.producers.len();
                    let config = self.config_of(partition.topic, &mut config);
                    self.receive((partition, config), (*log, epoch), (from, receipt), baggage, cx);
                }
                HandoverStep::Recorded(receipt) => {
                    self.partitions.storage_mut().on_confirmed(partition, receipt);
                    self.takeovers.has_stale_slots = true;
                }
                HandoverStep::Removed(life) => {
                    let is_hosted = cx.placement.image().has(partition)
                        && cx.placement.directory(partition)
                            == Some(cx.placement.directory_of(self.id));
                    let life = life.filter(|_| cx.placement.image().has(partition));
                    // The replica has returned while the other shard still had its earlier log.
                    if self.partitions.storage_mut().on_removed(partition, life) && is_hosted {
                        let config = self.config_of(partition.topic, &mut config);
                        self.apply(Change::Created(partition, config), cx);
                    }
                }
            }
            if copied >= COPIED {
                break;
            }
        }
        self.takeovers.due = Some(cx.now.instant);
    }

    /// The config of a topic's logs. `last` keeps it for the topic's next partition.
    fn config_of(
        &self,
        topic: TopicId,
        last: &mut Option<(TopicId, Arc<LogConfig>)>,
    ) -> Arc<LogConfig> {
        last.take_if(|(other, _)| *other != topic);
        last.get_or_insert_with(|| (topic, self.applying.config_of(topic))).1.clone()
    }

    /// Serves a log, with the changes of the metadata that it has missed on its way.
    fn receive(
        &mut self,
        (partition, config): (TopicPartition, Arc<LogConfig>),
        log: (SettledLog, LeaderEpoch),
        sender: (ShardId, Receipt),
        baggage: Baggage,
        cx: &mut Context<'_>,
    ) {
        let slot = self.partitions.storage_mut().receive_log((partition, config), log, sender);
        self.unpack(slot, baggage, cx);
        let has_left = match cx.placement.location(partition) {
            Location::Hosted(directory) => directory != cx.placement.directory_of(self.id),
            Location::Offline(_) => false,
            Location::NotHosted => true,
        };
        if has_left || !cx.placement.image().has(partition) {
            return self.apply(Change::Removed(partition), cx);
        }
        self.apply(Change::Altered(partition), cx);
        self.delivery.follow_role(partition, &self.partitions, cx);
        self.take_over(partition, cx);
    }

    /// A log of this shard was removed, or has moved to another directory.
    pub(super) fn note_removal(&mut self, partition: TopicPartition, cx: &Context<'_>) {
        let lender = self.handovers.note_departure(partition);
        let sender = self.partitions.storage_mut().transfers_mut().take_unconfirmed(partition);
        if lender.is_some() || sender.is_some() {
            let check_at = cx.now.instant.plus_ms(REMOVAL_MS);
            self.takeovers.removals.push_back(Removal { check_at, partition, sender, lender });
        }
    }

    fn report_removals(&mut self, cx: &mut Context<'_>) {
        let (storage, removals) = (self.partitions.storage_mut(), &mut self.takeovers.removals);
        if storage.is_offline() {
            return removals.clear();
        }
        let now = cx.now.instant;
        for _ in 0..PIECE {
            let Some(removal) = removals.pop_front_if(|one| one.check_at <= now) else { break };
            if !storage.is_removed(removal.partition) {
                removals.push_back(Removal { check_at: now.plus_ms(REMOVAL_MS), ..removal });
                continue;
            }
            if let Some((sender, receipt)) = removal.sender {
                cx.send_handover(sender, removal.partition, HandoverStep::Recorded(receipt));
            }
            if let Some(lender) = removal.lender {
                storage.report_removal(removal.partition, lender, cx);
            }
        }
        let next = removals.front().map(|removal| removal.check_at);
        self.takeovers.due = self.takeovers.due.into_iter().chain(next).min();
    }
}
