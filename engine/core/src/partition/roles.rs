//! The roles of a shard's replicas. They follow the metadata while the broker's registration is the
//! current one. On a single node every replica is a sole leader.

use std::collections::{BTreeSet, VecDeque};

use crate::id::{Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::event::Adopted;
use crate::io::message::Message;
use crate::io::notice::ClusterNotice;
use crate::io::notice::replica::ReplicaNotice;
use crate::io::peer::{CommittedIsr, IsrChange, PeerError};
use crate::io::request::AppendError;
use crate::io::setup::ShardSetup;
use crate::io::throttle::Throttle;
use crate::log::{Log, ReadError};
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::mirror::mirror_of;
use crate::partition::{PartitionNews, Partitions};
use crate::placement::Placement;
use crate::replica::{IsrReport, Leader, Presence, Replica, Role, View};
use crate::settings::cluster::ReplicationSettings;
use crate::storage::LogSlot;
use crate::tiered;

/// Partitions whose roles, timers or ISR changes one step handles: less than a millisecond.
pub(super) const PIECE: usize = if cfg!(test) { 3 } else { 256 };

/// Milliseconds between two attempts to take a role that waits for a truncation.
const RETRY_MS: u64 = 10;

/// The replication state that a shard's partitions share.
#[derive(Debug)]
pub(super) struct Replication {
    /// `None` on a single node.
    settings: Option<ReplicationSettings>,
    is_registered: bool,
    /// The next replica whose role is checked, and when.
    sweep: Option<(LogSlot, Instant)>,
    /// Those of leaders, and of replicas that wait for their role. Outdated ones expire unused.
    pub(super) timers: BTreeSet<(Instant, LogSlot)>,
    /// ISR changes that are not sent yet.
    pub(super) proposals: Vec<IsrChange>,
    /// The controller's responses that are not taken in yet, and when they are.
    pub(super) responses: VecDeque<(IsrChange, Result<CommittedIsr, PeerError>)>,
    pub(super) responses_due: Option<Instant>,
    report: IsrReport,
    pub(super) presence: Presence,
    pub(super) throttle: Throttle,
    /// Bytes of throttled reads that the current call has started but not finished.
    pub(super) throttle_reserved: u64,
    /// How often the followers of any partition have been woken.
    pub(super) follower_wakes: u64,
}

impl Replication {
    pub(super) fn new(setup: &ShardSetup) -> Replication {
        let settings = setup.limits.cluster.as_ref().map(|cluster| cluster.replication);
        Replication {
            settings,
            presence: Presence::new(settings.unwrap_or_default().lag_time_ms),
            is_registered: false,
            sweep: None,
            timers: BTreeSet::new(),
            proposals: Vec::new(),
            responses: VecDeque::new(),
            responses_due: None,
            report: IsrReport::default(),
            throttle: Throttle::new(
                "leader.replication.throttled.rate",
                "leader.replication.throttled.replicas",
                Message::LeaderThrottle,
            ),
            throttle_reserved: 0,
            follower_wakes: 0,
        }
    }

    pub(super) fn is_clustered(&self) -> bool {
        self.settings.is_some()
    }

    pub(super) fn selects_by_rack(&self) -> bool {
        self.settings.is_some_and(|settings| settings.selects_by_rack)
    }

    pub(super) fn sweep_due(&self) -> Option<Instant> {
        self.sweep.map(|(_, due)| due)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let timer = self.timers.first().map(|(at, _)| *at);
        let all = [timer, self.sweep_due(), self.responses_due, self.throttle.next_deadline()];
        all.into_iter().chain([self.report.next_deadline()]).flatten().min()
    }

    /// The inputs of a replica's decisions.
    pub(super) fn view<'a>(
        &self,
        log: &Log,
        placement: &'a Placement,
        cx: &Context<'_>,
    ) -> View<'a> {
        let marks = log.watermarks();
        View {
            now: cx.now.instant,
            lag_ms: self.settings.unwrap_or_default().lag_time_ms,
            min_isr: log.config().min_isr,
            start: log.log_start(),
            high: log.high_watermark_offset(),
            durable: marks.durable().offset,
            end: marks.end().offset,
            broker_epoch: cx.broker_epoch,
            brokers: placement.image().as_ref(),
        }
    }

    pub(super) fn report(&mut self, notice: Option<ReplicaNotice>, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        let summary = self.report.end_window(now);
        for notice in summary.into_iter().chain(notice.and_then(|one| self.report.add(one, now))) {
            cx.notice(Notice::Cluster(ClusterNotice::Replica(notice)));
        }
    }
}

/// Whether a mirror has adopted the topic, and the log lacks that config: a delta's elections are
/// applied before its configs. As the leader, such a log would abort the source's transactions.
fn awaits_mirror_config(log: &Log, placement: &Placement) -> bool {
    let topic = placement.image().topic_by_id(log.partition().topic);
    !log.config().is_mirrored
        && topic.is_some_and(|topic| mirror_of(topic).is_some() && !topic.is_internal())
}

impl Partitions {
    /// The role of this shard's replica of a partition.
    pub(crate) fn role(&self, partition: TopicPartition) -> Role {
        let Some(slot) = self.slot(partition) else { return Role::None };
        let (replica, replication) = (&self.all[&slot].replica, &self.replication);
        match self.storage.log(slot) {
            Err(_) => Role::None,
            // A single node serves at once, before its sweep has come to every partition.
            Ok(log)
                if !replication.is_clustered()
                    && replication.is_registered
                    && !replica.is_held() =>
            {
                Role::Leader { epoch: log.leader_epoch() }
            }
            Ok(_) => replica.role(),
        }
    }

    /// Whether the partition's role decides which requests it takes.
    pub(super) fn is_replicated(&self, partition: TopicPartition) -> bool {
        self.replication.is_clustered() && partition != TopicPartition::METADATA
    }

    /// Whether a log takes the requests of a leader.
    pub(super) fn leads(&self, slot: LogSlot, partition: TopicPartition) -> bool {
        !self.is_replicated(partition) || self.all[&slot].replica.leads()
    }

    /// Whether a log takes the requests of a follower.
    pub(super) fn follows(&self, slot: LogSlot, partition: TopicPartition) -> bool {
        !self.is_replicated(partition) || self.all[&slot].replica.follows()
    }

    /// In a cluster, an adopted log stays at its stored high watermark until it has a role. An
    /// earlier run or another shard may have acknowledged any of its records. A single node serves
    /// without a role, so its hold begins here.
    pub(super) fn resume_replicated(&mut self, slot: LogSlot, partition: TopicPartition) {
        let (is_replicated, log) = (self.is_replicated(partition), self.storage.any_log_mut(slot));
        let own = self.all.get_mut(&slot).expect("it has a log");
        if is_replicated {
            log.resume_replicated();
            own.unreplicated_end = log.watermarks().end().offset;
        } else if tiered::is_held(self.placement.image(), partition) {
            own.replica = Replica::Held(log.leader_epoch());
            self.announce_role(slot);
        }
    }

    /// The metadata have a new replica on this shard.
    pub(crate) fn create(&mut self, adopted: Adopted, cx: &mut Context<'_>) {
        let partition = adopted.partition;
        match self.slot(partition) {
            // Its directory was reported as offline, and is assigned again.
            Some(slot) => self.storage.set_config(slot, adopted.config),
            None => self.adopt(adopted),
        }
        self.update_role(partition, cx);
    }

    /// Checks the roles of all replicas, in pieces: a broker's registration has changed.
    pub(crate) fn assume_roles(&mut self, cx: &mut Context<'_>) {
        if !cx.is_fenced {
            self.replication.is_registered = true;
            self.sweep(LogSlot(0), cx);
        }
    }

    fn sweep(&mut self, from: LogSlot, cx: &mut Context<'_>) {
        let slots: Vec<_> = self.all.range(from..).map(|(slot, _)| *slot).take(PIECE + 1).collect();
        self.replication.sweep = slots.get(PIECE).map(|next| (*next, cx.now.instant));
        slots.into_iter().take(PIECE).for_each(|slot| self.take_role(slot, cx));
    }

    pub(super) fn on_replication_tick(&mut self, cx: &mut Context<'_>) {
        if let Some((next, _)) = self.replication.sweep {
            self.sweep(next, cx);
        }
        for _ in 0..PIECE {
            let first = self.replication.timers.first().copied();
            let Some((at, slot)) = first.filter(|(at, _)| *at <= cx.now.instant) else { break };
            self.replication.timers.pop_first();
            match self.all.get(&slot).map(|partition| &partition.replica) {
                Some(Replica::Idle) => self.take_role(slot, cx),
                _ => self.on_leader_timer(slot, at, cx),
            }
        }
        self.take_responses(cx);
        self.replication.throttle.on_tick(cx);
        self.replication.report(None, cx);
    }

    /// The metadata have a new state of a partition.
    pub(crate) fn update_state(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        let Some(slot) = self.slot(partition) else { return };
        let state = self.placement.image().partition(partition).expect("it has a new state");
        let log = self.storage.any_log_mut(slot);
        if state.epochs.leader > log.leader_epoch() {
            log.start_epoch(state.epochs.leader);
            self.wake_watchers(slot);
        }
        self.take_role(slot, cx);
    }

    /// A partition is new on this shard, or has new configs.
    pub(crate) fn update_role(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {
        if let Some(slot) = self.slot(partition) {
            self.take_role(slot, cx);
        }
    }

    pub(crate) fn announce_role(&mut self, slot: LogSlot) {
        if self.all.contains_key(&slot) {
            let partition = self.storage.any_log_mut(slot).partition();
            self.decided.push_back(PartitionNews::Role(partition));
        }
    }

    /// The role that the metadata give a replica. A hold lasts until the log has restarted.
    fn assigned_role(&self, log: &Log, is_restarting: bool, cx: &Context<'_>) -> Role {
        let (placement, partition) = (&self.placement, log.partition());
        let is_held = is_restarting || tiered::is_held(placement.image(), partition);
        let lead = |epoch| if is_held { Role::Held { epoch } } else { Role::Leader { epoch } };
        if !self.replication.is_clustered() && (is_held || !cx.is_fenced) {
            return lead(log.leader_epoch());
        } else if cx.is_fenced {
            return Role::None;
        }
        let (image, broker) = (placement.image(), placement.broker());
        let is_current = image.broker(broker).is_some_and(|one| one.epoch == cx.broker_epoch);
        let Some(state) = image.partition(partition) else { return Role::None };
        // A log stays open if its replica returns from an unknown directory to another than this.
        let is_hosted = state.replicas.contains(&broker)
            && placement.directory(partition) == Some(placement.directory_of(cx.shard));
        let (leader, epoch) = (state.leader, state.epochs.leader);
        if !is_current || !is_hosted || leader == BrokerId::NONE || epoch < log.leader_epoch() {
            return Role::None;
        }
        if leader == broker { lead(epoch) } else { Role::Follower { leader, epoch } }
    }

    pub(super) fn take_role(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        // With a new role or config, the high watermark may wait for the disk.
        self.storage.end_delay(slot, cx.now);
        let (Some(own), Ok(log)) = (self.all.get(&slot), self.storage.log(slot)) else { return };
        let (partition, before) = (log.partition(), own.replica.role());
        if partition == TopicPartition::METADATA {
            return;
        }
        let mut role = self.assigned_role(log, own.is_restarting, cx);
        if matches!(role, Role::Follower { .. }) && self.storage.is_leaving(slot) {
            // Its log refuses batches until the next shard has it.
            role = Role::None;
        }
        // An epoch starts at the log end, which must not move for an earlier role any more.
        let is_cutting = own.is_restarting || !own.cuts.is_empty();
        let must_wait = match (before, role) {
            (Role::None | Role::Follower { .. }, Role::Leader { .. } | Role::Held { .. }) => {
                is_cutting || !own.parked.is_empty() || awaits_mirror_config(log, &self.placement)
            }
            (Role::None, Role::Follower { .. }) => is_cutting,
            _ => false,
        };
        if must_wait && self.replication.is_clustered() {
            role = Role::None;
            self.replication.timers.insert((cx.now.instant.plus_ms(RETRY_MS), slot));
        }
        let has_new_state = self.set_role(slot, (before, role), cx);
        match (before, role) {
            // A parked follower may have lost its replica.
            _ if before == role && has_new_state => self.wake_followers(slot),
            _ if before == role => self.reconsider_followers(slot),
            (_, Role::Held { .. })
            | (Role::Leader { .. } | Role::Held { .. }, Role::None | Role::Follower { .. }) => {
                self.fail_waiters(slot, &AppendError::NotLeader, cx);
                let deleting = &mut self.all.get_mut(&slot).expect("it has a log").deleting;
                for one in std::mem::take(deleting) {
                    self.deleted(one.part, Err(ReadError::NotLeader), cx);
                }
            }
            (Role::Leader { .. }, Role::Leader { .. }) => {
                self.fail_coordinator(slot, cx);
                self.wake_watchers(slot);
            }
            _ => self.wake_watchers(slot),
        }
        if before != role || has_new_state {
            self.decided.push_back(PartitionNews::Role(partition));
        }
        if self.replication.is_clustered() {
            self.advance(slot, cx);
            self.on_started(slot, cx);
        }
    }

    /// Replaces or updates the replica. Returns whether a leader has a new state of the partition.
    fn set_role(
        &mut self,
        slot: LogSlot,
        (before, role): (Role, Role),
        cx: &mut Context<'_>,
    ) -> bool {
        let log = self.storage.any_log_mut(slot);
        let replica = &mut self.all.get_mut(&slot).expect("it has a log").replica;
        let (partition, is_clustered) = (log.partition(), self.replication.is_clustered());
        let Some(epoch) = role.led_epoch() else {
            if before != role {
                log.set_replicated(is_clustered);
                *replica = Replica::Idle;
                if let Role::Follower { leader, epoch } = role {
                    log.start_epoch(epoch);
                    *replica = Replica::Follower { leader, epoch, leaders_high: Offset::ZERO };
                }
            }
            return false;
        };
        if is_clustered && before != role {
            log.start_epoch(epoch);
            log.take_over();
            log.inherit_purged(Offset::ZERO);
        }
        let state = self.placement.image().partition(partition);
        let state = state.filter(|state| is_clustered && state.replicas.len() > 1);
        if let Role::Held { .. } = role {
            // With other replicas, it commits nothing before its release.
            log.set_replicated(state.is_some());
            *replica = Replica::Held(epoch);
            return false;
        }
        let Some(state) = state else {
            let had_followers = replica.leader_mut().is_some();
            let was_replicated = log.is_replicated();
            *replica = Replica::Sole(epoch);
            log.set_replicated(false);
            if was_replicated {
                self.wake_watchers(slot);
            }
            return had_followers;
        };
        log.set_replicated(true);
        let lost = lost_replicas(&self.placement, partition);
        let view = self.replication.view(log, &self.placement, cx);
        let Some(leader) = replica.leader_mut().filter(|_| before == role) else {
            let mut leader = Leader::new(partition, (&state, &lost), log.epoch_start(), &view);
            if let Role::Follower { leader: previous, .. } = before {
                leader.succeed(previous, &view);
            }
            *replica = Replica::Leader(Box::new(leader));
            return true;
        };
        let known = leader.partition_epoch();
        self.replication.report(leader.update((&state, &lost), &view), cx);
        leader.partition_epoch() != known
    }
}

/// The replicas in a directory that their broker has not registered (KIP-858).
pub(crate) fn lost_replicas(placement: &Placement, partition: TopicPartition) -> Vec<BrokerId> {
    let image = placement.image();
    let is_lost = |(id, directory): &(BrokerId, Option<DirectoryId>)| {
        // The ids 0 and 1 stand for a directory that is not assigned yet.
        let assigned = directory.filter(|one| u128::from_be_bytes(one.0) > 1);
        let online = image.broker(*id).map(|one| &one.directories).filter(|all| !all.is_empty());
        assigned.zip(online).is_some_and(|(directory, online)| !online.contains(&directory))
    };
    let topic = image.topic_by_id(partition.topic);
    let replicas = topic.into_iter().flat_map(|topic| topic.replicas(partition.index));
    replicas.filter(is_lost).map(|(id, _)| id).collect()
}
