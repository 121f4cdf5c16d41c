//! Each shard's watch over its own disk and partitions, which it reports to shard 0.

use std::collections::BTreeSet;

use crate::autopilot::slow::Effort;
use crate::finding::{Finding, Findings};
use crate::id::{EffectId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::disk::{Health, Intake};
use crate::io::effect::{Durability, FileAction};
use crate::io::lifecycle::{DiskState, LifecycleMessage};
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::setup::ShardSetup;
use crate::lifecycle::effort::EffortMeter;
use crate::log::ReadError;
use crate::partition::Partitions;
use crate::storage::Storage;

/// The writes of a shard that acknowledgements depend on.
#[derive(Debug)]
pub(crate) struct Watch {
    timeout_ms: u64,
    /// Journal writes and durable segment writes in flight, oldest first, with their bytes.
    writes: Vec<(EffectId, Instant, u64)>,
    effort: EffortMeter,
    /// The same of barriers. A barrier also waits for other programs' writes to the file system, so
    /// its time counts only while the shard holds back appends.
    barriers: Vec<(EffectId, Instant)>,
    /// Since when the shard has done that during a barrier.
    pressed_since: Option<Instant>,
    is_barrier_slow: bool,
    /// The newest effect that was put there.
    newest: EffectId,
    reported: DiskState,
    /// The partitions that shard 0 knows to be offline.
    offline: BTreeSet<TopicPartition>,
}

impl Watch {
    /// `None` on a single node.
    pub(crate) fn new(setup: &ShardSetup) -> Option<Watch> {
        let settings = setup.limits.cluster.as_ref().filter(|_| setup.membership.is_some())?;
        let offline = setup.partitions.iter().filter(|one| one.health == Health::Offline);
        Some(Watch {
            timeout_ms: settings.disk_hang_timeout_ms,
            writes: Vec::new(),
            effort: EffortMeter::default(),
            barriers: Vec::new(),
            pressed_since: None,
            is_barrier_slow: false,
            newest: EffectId(0),
            reported: DiskState::Working,
            offline: offline.map(|one| one.partition).collect(),
        })
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.hangs_at().filter(|_| self.reported != DiskState::Hung)
    }

    fn hangs_at(&self) -> Option<Instant> {
        let write = self.writes.first().map(|(_, since, _)| *since);
        let barrier = self.barriers.first().zip(self.pressed_since);
        let barrier = barrier.map(|((_, since), pressed)| pressed.max(*since));
        write.into_iter().chain(barrier).min().map(|since| since.plus_ms(self.timeout_ms))
    }

    pub(crate) fn findings(&self, findings: &mut Findings) {
        if self.is_barrier_slow {
            findings.add(Finding::note(
                "slow_sync",
                "a sync of a data directory's file system is taking longer than \
                 disk.hang.timeout.ms; appends stop if the journal fills up",
                "move other programs' writes to another file system, or check the disk",
            ));
        }
    }

    /// Notes the writes of this turn, and reports a change of the disk's state.
    pub(crate) fn end_of_turn(&mut self, storage: &Storage, cx: &mut Context<'_>) {
        let (now, seen) = (cx.now.instant, self.newest);
        let journal = cx.fx.journal.iter().map(|write| (write.id, write.bytes.len()));
        let direct =
            cx.fx.segments.iter().filter(|write| write.durability != Durability::AtBarrier);
        let barriers = cx.fx.files.iter().filter(|file| matches!(file.action, FileAction::Barrier));
        let direct = direct.map(|write| (write.id, write.bytes.iter().map(|it| it.len()).sum()));
        for (id, bytes) in journal.chain(direct).filter(|(id, _)| *id > seen) {
            self.writes.push((id, now, bytes as u64));
            self.newest = self.newest.max(id);
        }
        for id in barriers.map(|file| file.id).filter(|id| *id > seen) {
            self.barriers.push((id, now));
            self.newest = self.newest.max(id);
        }
        for (_, since, bytes) in self.writes.extract_if(.., |it| storage.label(it.0).is_none()) {
            self.effort.count_write(bytes, since, now);
        }
        self.barriers.retain(|(id, _)| storage.label(*id).is_some());
        let barrier_ms = self.barriers.first().map(|(_, since)| now.ms_since(*since));
        self.is_barrier_slow = barrier_ms.is_some_and(|ms| ms >= self.timeout_ms);
        let is_pressed = barrier_ms.is_some() && storage.is_pressed();
        self.pressed_since = is_pressed.then(|| self.pressed_since.unwrap_or(now));
        let state = match storage.intake() {
            _ if self.hangs_at().is_some_and(|at| at <= now) => DiskState::Hung,
            Intake::Refused(_) => DiskState::Full,
            Intake::Open => DiskState::Working,
        };
        if std::mem::replace(&mut self.reported, state) != state {
            self.report(cx);
        }
    }

    pub(crate) fn count_request(&mut self) {
        self.effort.count_request();
    }

    pub(crate) fn on_probe(
        &mut self,
        storage: &Storage,
        is_catching_up: bool,
        cx: &mut Context<'_>,
    ) {
        self.report(cx);
        let now = cx.now.instant;
        let write_us = self.effort.write_us(!self.writes.is_empty(), now);
        let traffic = self.effort.traffic(storage.read_bytes(), now);
        let effort = Effort { write_us, traffic, is_catching_up };
        cx.send(METADATA_SHARD, Message::Lifecycle(LifecycleMessage::Effort(effort)));
    }

    fn report(&self, cx: &mut Context<'_>) {
        cx.send(METADATA_SHARD, Message::Lifecycle(LifecycleMessage::Report(self.reported)));
    }

    /// A partition has changed its role, gone offline or been removed. The failure of a whole
    /// shard is reported as that of its directory.
    pub(crate) fn on_role(
        &mut self,
        partition: TopicPartition,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let storage = partitions.storage();
        let health = match partitions.slot(partition).map(|slot| storage.log(slot)) {
            Some(Err(ReadError::Offline))
                if !storage.is_offline() && self.offline.insert(partition) =>
            {
                Health::Offline
            }
            None | Some(Ok(_)) if self.offline.remove(&partition) => Health::Online,
            _ => return,
        };
        cx.send(METADATA_SHARD, Message::Lifecycle(LifecycleMessage::Partition(partition, health)));
    }
}
