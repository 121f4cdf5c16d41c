//! Whether the state of its shards and disks makes the broker ask to be fenced.
//!
//! Fencing takes away every leadership, also of partitions that no other broker can lead. A full
//! disk still serves consumers and retention, so it only fences a broker that no partition needs.

use crate::id::{Instant, ShardId};
use crate::io::lifecycle::DiskState;
use crate::io::notice::lifecycle::{FenceReason, LifecycleNotice};
use crate::lifecycle::{Action, Step};
use crate::settings::cluster::ClusterSettings;

/// One shard, as shard 0 knows it.
#[derive(Clone, Copy, Debug, Default)]
struct Known {
    disk: DiskState,
    /// When the unanswered probe was sent.
    probed: Option<Instant>,
}

/// The handling of a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fullness {
    /// No disk is full.
    Room,
    /// One has been full since this instant.
    Since(Instant),
    /// The broker asks to be fenced.
    Yielded,
    /// A partition has needed the broker back. It does not yield again before it has had room, or
    /// brokers that fill up together would take turns at being fenced.
    Recalled,
}

/// The states of all shards.
#[derive(Debug)]
pub(super) struct ShardHealth {
    interval_ms: u64,
    timeout_ms: u64,
    shards: Vec<Known>,
    next_probe: Instant,
    fullness: Fullness,
    reason: Option<FenceReason>,
}

impl ShardHealth {
    pub(super) fn new(settings: &ClusterSettings, shards: u16) -> ShardHealth {
        ShardHealth {
            interval_ms: settings.heartbeat_interval_ms,
            timeout_ms: settings.disk_hang_timeout_ms,
            shards: vec![Known::default(); usize::from(shards)],
            next_probe: Instant::default(),
            fullness: Fullness::Room,
            reason: None,
        }
    }

    /// Returns whether the shard's disk has another state than before.
    pub(super) fn on_report(&mut self, from: ShardId, disk: DiskState) -> bool {
        let known = &mut self.shards[usize::from(from.0)];
        std::mem::replace(known, Known { disk, probed: None }).disk != disk
    }

    pub(super) fn full_shards(&self) -> impl Iterator<Item = ShardId> {
        let all = (0..).map(ShardId).zip(&self.shards);
        all.filter(|(_, known)| known.disk == DiskState::Full).map(|(shard, _)| shard)
    }

    /// The reason to be fenced, if there is one. `is_dispensable`: whether every partition has
    /// enough in-sync replicas on other brokers, if that is known.
    pub(super) fn advance(
        &mut self,
        has_failed: bool,
        is_dispensable: Option<bool>,
        step: &mut Step,
    ) -> Option<FenceReason> {
        let probes = step.is_due(self.next_probe);
        if probes {
            self.next_probe = step.now.plus_ms(self.interval_ms);
            step.wake_at(self.next_probe);
        }
        let mut reason = has_failed.then_some(FenceReason::FailedDisk);
        for (shard, known) in (0..).map(ShardId).zip(&mut self.shards) {
            if probes && shard != ShardId(0) && known.probed.is_none() {
                known.probed = Some(step.now);
                step.actions.push(Action::Probe(shard));
            }
            if known.disk == DiskState::Hung {
                reason.get_or_insert(FenceReason::HungDisk(shard));
            } else if known.probed.is_some_and(|at| step.is_due(at.plus_ms(self.timeout_ms))) {
                reason.get_or_insert(FenceReason::SilentShard(shard));
            }
        }
        self.follow_fullness(is_dispensable, step);
        let reason =
            reason.or((self.fullness == Fullness::Yielded).then_some(FenceReason::FullDisk));
        if let Some(new) = reason.filter(|_| reason != self.reason) {
            step.notice(LifecycleNotice::AsksForFencing(new));
        }
        self.reason = reason;
        reason
    }

    fn follow_fullness(&mut self, is_dispensable: Option<bool>, step: &mut Step) {
        if self.full_shards().next().is_none() {
            self.fullness = Fullness::Room;
            return;
        } else if self.fullness == Fullness::Room {
            self.fullness = Fullness::Since(step.now);
        }
        // Retention or a deletion may make room soon.
        let grace_ms = self.interval_ms.saturating_mul(2);
        self.fullness = match (self.fullness, is_dispensable) {
            (Fullness::Since(at), Some(true)) if step.is_due(at.plus_ms(grace_ms)) => {
                Fullness::Yielded
            }
            (Fullness::Yielded, Some(false)) => Fullness::Recalled,
            (same, _) => same,
        };
    }
}
