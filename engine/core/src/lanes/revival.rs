//! Rebuilds an offline replica from its leader, once no election can fall back on it.
//!
//! Its files go to the quarantine. Until the new log has caught up, the controller keeps its record
//! of the replica as offline, so a delayed fetch of the old log cannot make the new one electable.

use std::collections::{BTreeMap, BTreeSet};

use crate::finding::{Finding, Findings};
use crate::id::{EffectId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice, Quarantine};
use crate::io::event::{Health, Outcome};
use crate::io::notice::repair::{Obstacle, RepairNotice};
use crate::io::setup::ShardSetup;
use crate::lanes::PIECE;
use crate::lanes::old_logs::OldLogs;
use crate::log::{Log, Outline};
use crate::metadata::image::PartitionState;
use crate::metadata::record::{BrokerId, LeaderRecovery};
use crate::partition::Partitions;
use crate::settings::cluster::reads_history;

/// Milliseconds between two checks of an offline replica.
const CHECK_MS: u64 = 250;
/// Each rebuild quadruples the delay of the replica's next one, so many times: a failing disk must
/// not keep the leader busy.
const MOST_BACKOFFS: u32 = 7;

/// The offline replicas of a shard.
#[derive(Debug, Default)]
pub(crate) struct Revival {
    is_clustered: bool,
    start: u32,
    checks: BTreeSet<(Instant, TopicPartition)>,
    /// The replicas whose files are being moved to the quarantine.
    moves: BTreeMap<EffectId, TopicPartition>,
    /// The replicas in `checks` and `moves`.
    offline: BTreeSet<TopicPartition>,
    /// The new logs that have not caught up.
    rebuilding: BTreeSet<TopicPartition>,
    rebuilds: BTreeMap<TopicPartition, u32>,
}

impl Revival {
    pub(super) fn new(setup: &ShardSetup) -> Revival {
        let is_clustered = setup.limits.cluster.is_some();
        let mut revival = Revival { is_clustered, start: setup.start, ..Revival::default() };
        for log in setup.partitions.iter().filter(|_| is_clustered) {
            if log.health == Health::Offline {
                revival.watch(log.partition, Instant::default());
            }
        }
        revival
    }

    fn watch(&mut self, partition: TopicPartition, now: Instant) {
        if self.offline.insert(partition) {
            let backoffs = self.rebuilds.get(&partition).map_or(0, |n| MOST_BACKOFFS.min(*n));
            self.checks.insert((now.plus_ms(CHECK_MS << (2 * backoffs)), partition));
        }
    }

    /// A partition does not follow, possibly because its log is offline or gone.
    pub(super) fn note(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if self.is_clustered && partitions.offline_config(partition).is_some() {
            self.rebuilding.remove(&partition);
            self.watch(partition, cx.now.instant);
        } else if partitions.online(partition).is_none() {
            self.rebuilding.remove(&partition);
            self.rebuilds.remove(&partition);
        }
    }

    /// A follower has reached its leader's high watermark.
    pub(super) fn on_caught_up(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        if self.rebuilding.remove(&partition) {
            cx.notice(Notice::Repair(partition, RepairNotice::Rebuilt));
            partitions.announce_role(partitions.slot(partition).expect("a follower has a log"));
        }
    }

    /// Whether the controller must still take a replica for offline.
    pub(crate) fn is_rebuilding(&self, partition: TopicPartition) -> bool {
        self.rebuilding.contains(&partition)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.checks.first().map(|(at, _)| *at)
    }

    pub(super) fn on_tick(
        &mut self,
        old_logs: &mut OldLogs,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let now = cx.now.instant;
        for _ in 0..PIECE / 4 {
            let Some(&(_, partition)) = self.checks.first().filter(|(at, _)| *at <= now) else {
                return;
            };
            self.checks.pop_first();
            let storage = partitions.storage();
            let Some(log) = partitions.slot(partition).and_then(|slot| storage.offline_log(slot))
            else {
                self.offline.remove(&partition);
                continue;
            };
            // The old log shrinks by whole segments, whenever the new one has filled a segment.
            let room = log.size().min(log.config().segment_bytes.saturating_mul(2));
            if may_rebuild(partition, cx)
                && !storage.lacks_disk()
                && storage.disk().has_room_above_reserve(room)
            {
                let (id, outline) = (cx.next_effect(), old_outline(log, cx).into());
                cx.file(id, FileAction::Quarantine(Quarantine::Replica(partition, outline)));
                self.moves.insert(id, partition);
                old_logs.insert(partition);
                *self.rebuilds.entry(partition).or_default() += 1;
            } else {
                self.checks.insert((now.plus_ms(CHECK_MS), partition));
            }
        }
    }

    pub(crate) fn awaits(&self, id: EffectId) -> bool {
        self.moves.contains_key(&id)
    }

    /// A replica's files are in quarantine, or could not be moved.
    pub(crate) fn on_moved(
        &mut self,
        (id, outcome): (EffectId, Outcome),
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let partition = self.moves.remove(&id).expect("the move is awaited");
        self.offline.remove(&partition);
        if let Outcome::Failed(failure) = outcome {
            cx.notice(Notice::Repair(partition, RepairNotice::Blocked(Obstacle::Disk(failure))));
            return self.watch(partition, cx.now.instant);
        }
        let is_offline = partitions.offline_config(partition).is_some();
        if !(is_offline && partitions.storage().is_working() && may_rebuild(partition, cx)) {
            return self.watch(partition, cx.now.instant);
        }
        self.rebuilding.insert(partition);
        partitions.replace_offline(partition, self.start, cx);
        cx.notice(Notice::Repair(partition, RepairNotice::Rebuilding));
    }

    pub(crate) fn add_findings(&self, findings: &mut Findings) {
        findings.add_all(self.offline.iter().map(|partition| {
            let remedy = "it is rebuilt once the disk has room, another broker leads, and it is \
                          no eligible leader. Otherwise restore its files and restart the broker";
            Finding::fault("replica_offline", "the replica is offline", remedy).of(*partition)
        }));
        findings.add_all(self.rebuilding.iter().map(|partition| {
            let problem = "the replica was offline, and is being rebuilt from its leader";
            Finding::note("replica_rebuilding", problem, "see `dmesg` for the disk").of(*partition)
        }));
    }
}

/// A replica's high watermark lags, so any of its records may be acknowledged. Only a leader that
/// was elected cleanly is sure to have those; otherwise the whole old log counts as committed.
fn old_outline(log: &Log, cx: &Context<'_>) -> Outline {
    let outline = Outline::of(log);
    let (image, partition) = (cx.placement.image(), log.partition());
    // A controller of 0.3.0 leaves no trace of a hold that it has ended.
    let is_unrecorded = log.is_tiered() && !reads_history(image);
    let may_be_unclean = image.partition(partition).is_some_and(|state| {
        state.recovery != LeaderRecovery::Recovered || is_unrecorded && state.isr.len() == 1
    });
    if may_be_unclean { outline.committed_to_end() } else { outline }
}

fn may_rebuild(partition: TopicPartition, cx: &Context<'_>) -> bool {
    let (placement, broker) = (&cx.placement, cx.placement.broker());
    !cx.is_fenced
        && placement.broker_epoch() == cx.broker_epoch
        && placement.image().partition(partition).is_some_and(|state| is_redundant(broker, state))
        && placement.directory(partition) == Some(placement.directory_of(cx.shard))
        && placement.is_recorded_offline(partition)
}

/// Whether another broker leads, and no election can fall back on this one. After an unclean
/// election a leader counts as recovering until a follower joins, so no rebuild waits for that.
pub(crate) fn is_redundant(broker: BrokerId, state: PartitionState<'_>) -> bool {
    let candidates = [state.isr, state.eligible_leaders, state.last_eligible_leaders];
    state.leader != BrokerId::NONE && candidates.iter().all(|brokers| !brokers.contains(&broker))
}
