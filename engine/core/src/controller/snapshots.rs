//! When the metadata are written to a snapshot, and what may go then (docs/design/metadata.md). The
//! one before it stays, with the log behind that: a start can do without either of the two.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use crate::file::SnapshotId;
use crate::id::{EffectId, Instant, Offset, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{FileAction, Notice, SnapshotFault};
use crate::io::event::{Failure, Outcome};
use crate::io::job::{Job, RunJob};
use crate::io::setup::ShardSetup;
use crate::log::Log;
use crate::metadata::Image;
use crate::metadata::snapshot::Snapshot;
use crate::partition::Partitions;
use crate::settings::log::MetadataLimits;
use crate::storage::LogSlot;

/// Milliseconds after which a snapshot that could not be written is tried again.
const RETRY_MS: u64 = 30_000;

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Until the log grows, or until then.
    Idle(Option<Instant>),
    /// Until then, whatever the log does.
    Failed(Instant),
    Encoding(EffectId, SnapshotId),
    Writing(EffectId, SnapshotId),
}

/// The snapshots that there are, and the next one.
#[derive(Debug)]
pub(crate) struct Snapshots {
    limits: MetadataLimits,
    /// The newest that is known to be whole.
    newest: Option<SnapshotId>,
    /// All that may have a file.
    files: BTreeSet<SnapshotId>,
    /// When the newest was written, or the broker started.
    written: Instant,
    stage: Stage,
}

impl Snapshots {
    pub(crate) fn new(setup: &ShardSetup) -> Snapshots {
        Snapshots {
            limits: setup.limits.metadata,
            newest: setup.snapshots.read,
            files: setup.snapshots.all.clone(),
            written: Instant::default(),
            stage: Stage::Idle(Some(Instant::default())),
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        match self.stage {
            Stage::Idle(until) => until,
            Stage::Failed(until) => Some(until),
            Stage::Encoding(..) | Stage::Writing(..) => None,
        }
    }

    /// Whether this job or effect makes a snapshot.
    pub(crate) fn awaits(&self, id: EffectId) -> bool {
        matches!(self.stage, Stage::Encoding(own, _) | Stage::Writing(own, _) if own == id)
    }

    pub(crate) fn is_in_flight(&self) -> bool {
        matches!(self.stage, Stage::Encoding(..) | Stage::Writing(..))
    }

    /// The log has restarted at the end of this durable snapshot, so it follows no other.
    pub(crate) fn on_installed(
        &mut self,
        new: SnapshotId,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        assert!(!self.is_in_flight(), "{new} is installed during {:?}", self.stage);
        for old in std::mem::replace(&mut self.files, [new].into()) {
            if old != new {
                partitions.storage_mut().remove_snapshot(old, cx);
            }
        }
        (self.newest, self.written) = (Some(new), cx.now.instant);
    }

    /// Begins a snapshot of the durable `image` if one is due. No append may be under way.
    pub(crate) fn begin_if_due(
        &mut self,
        image: &Arc<Image>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        match self.stage {
            Stage::Idle(_) => {}
            Stage::Failed(until) if until <= cx.now.instant => {}
            _ => return,
        }
        self.stage = Stage::Idle(None);
        let Some((slot, log)) = working_log(partitions) else { return };
        let end = Offset(image.version().cast_signed());
        let due = self.due(log, end);
        if due.is_none_or(|due| due > cx.now.instant) {
            return self.stage = Stage::Idle(due);
        }
        if log.watermarks().durable().offset != end
            || !partitions.storage().disk().has_room_above_reserve(1)
        {
            return self.retry_later(cx);
        }
        let id = SnapshotId { end, epoch: log.epoch_of(end.plus(-1)) };
        let snapshot = Snapshot { id, image: image.clone(), timestamp: log.last_timestamp() };
        // So that a start reads nothing before the snapshot, and all of that can go.
        partitions.storage_mut().close_segment(slot, cx.now);
        let job = cx.next_effect();
        self.stage = Stage::Encoding(job, id);
        cx.fx.jobs.push(RunJob { id: job, job: Job::Snapshot(snapshot) });
    }

    /// When the next one is due, unless the log grows.
    fn due(&self, log: &Log, end: Offset) -> Option<Instant> {
        let covered = self.newest.map_or(Offset::ZERO, |newest| newest.end);
        let is_damaged = self.files.last().copied() > self.newest;
        let is_missing = self.files.len() < 2 && log.watermarks().log_start() > Offset::ZERO;
        if end <= covered {
            None
        } else if is_damaged || is_missing || log.size_from(covered) >= self.limits.snapshot_bytes {
            Some(self.written)
        } else {
            self.limits.snapshot_ms.map(|ms| self.written.plus_ms(ms))
        }
    }

    /// The job has ended.
    pub(crate) fn on_encoded(
        &mut self,
        encoded: Result<Bytes, String>,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) {
        let Stage::Encoding(_, snapshot) = self.stage else { return };
        match encoded {
            _ if working_log(partitions).is_none() => self.stage = Stage::Idle(None),
            Ok(bytes) if partitions.storage().disk().has_room_above_reserve(bytes.len() as u64) => {
                let id = cx.next_effect();
                self.stage = Stage::Writing(id, snapshot);
                self.files.insert(snapshot);
                cx.file(id, FileAction::WriteSnapshot(snapshot, bytes));
            }
            Ok(_) => self.fail(SnapshotFault::Unwritten(Failure::Full), cx),
            Err(why) => self.fail(SnapshotFault::Wrong(why), cx),
        }
    }

    /// The file is durable, or will not be.
    pub(crate) fn on_written(
        &mut self,
        outcome: &Outcome,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let Stage::Writing(_, new) = self.stage else { return };
        if let Outcome::Failed(failure) = outcome {
            return self.fail(SnapshotFault::Unwritten(*failure), cx);
        }
        let previous = self.newest.replace(new);
        (self.written, self.stage) = (cx.now.instant, Stage::Idle(Some(cx.now.instant)));
        let Some((slot, log)) = working_log(partitions) else { return };
        let expired = log.expired(self.limits.retention, cx.now.wall);
        let storage = partitions.storage_mut();
        for old in self.files.extract_if(.., |one| *one != new && Some(*one) != previous) {
            storage.remove_snapshot(old, cx);
        }
        if let Some((expired, previous)) = expired.zip(previous) {
            storage.delete_before(slot, expired.min(previous.end));
        }
    }

    fn fail(&mut self, fault: SnapshotFault, cx: &mut Context<'_>) {
        cx.notice(Notice::NoSnapshot(fault));
        self.retry_later(cx);
    }

    fn retry_later(&mut self, cx: &Context<'_>) {
        self.stage = Stage::Failed(cx.now.instant.plus_ms(RETRY_MS));
    }
}

/// The metadata log, unless it is offline or the broker stops.
fn working_log(partitions: &Partitions) -> Option<(LogSlot, &Log)> {
    let (slot, storage) = (partitions.online(TopicPartition::METADATA)?, partitions.storage());
    storage.is_working().then_some((slot, storage.log(slot).ok()?))
}
