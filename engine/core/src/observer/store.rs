//! Makes replayed metadata durable: as batches in the local log, or as a snapshot after which the
//! log restarts (docs/design/metadata.md).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::controller::snapshots::Snapshots;
use crate::file::SnapshotId;
use crate::id::{CallId, EffectId, Instant, LeaderEpoch, Offset, Timestamp, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::FileAction;
use crate::io::event::{Failure, Outcome};
use crate::io::job::{Job, RunJob};
use crate::io::message::{Answer, Call, Message};
use crate::io::notice::observer::{ObserverFailure, ObserverNotice};
use crate::io::request::{Append, AppendError, DeletedRange, Deletion};
use crate::io::setup::ShardSetup;
use crate::log::{EpochEnd, Offsets};
use crate::metadata::Image;
use crate::metadata::replay::Replayed;
use crate::metadata::snapshot::Snapshot;
use crate::observer::anchoring::Redirected;
use crate::observer::buffer::Batch;
use crate::observer::retry::Retry;
use crate::partition::{Partitions, Waiter};

/// Bytes of batches above which an update is stored as a snapshot.
const UPDATE_BYTES: usize = 16 << 20;

/// Batches above which it is.
const UPDATE_BATCHES: usize = 16 << 10;

/// Batches that one step appends.
const STEP_BATCHES: usize = 256;

/// Bytes after which a step appends no further batch.
const STEP_BYTES: usize = 1 << 20;

/// Milliseconds before a write that has found no room is retried.
const RETRY_MS: u64 = 1_000;

/// Replayed metadata that are stored and published together.
#[derive(Debug)]
pub(super) struct Update {
    pub(super) image: Arc<Image>,
    pub(super) redirected: Redirected,
    /// The epoch of the last batch.
    epoch: LeaderEpoch,
    /// Its timestamp, if it is known.
    timestamp: Timestamp,
    /// `None` if the update is stored as a snapshot.
    batches: Option<VecDeque<Batch>>,
    bytes: usize,
}

impl Update {
    /// An update without changes, after a log that ends with this image and epoch.
    pub(super) fn new(image: Arc<Image>, epoch: LeaderEpoch) -> Update {
        Update {
            image,
            redirected: Redirected::new(),
            epoch,
            timestamp: Timestamp::NONE,
            batches: Some(VecDeque::new()),
            bytes: 0,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.as_ref().is_some_and(VecDeque::is_empty)
    }

    pub(super) fn end(&self) -> Offset {
        Offset(self.image.version().cast_signed())
    }

    /// Adds replayed batches, of which the last has `epoch`, or with none a snapshot.
    pub(super) fn add(&mut self, replayed: Replayed, epoch: LeaderEpoch, batches: Vec<Batch>) {
        (self.image, self.epoch) = (replayed.image, epoch);
        for (partition, id) in replayed.redirected {
            self.redirected.entry(partition).or_default().insert(id);
        }
        self.timestamp = batches.last().map_or(self.timestamp, |(last, _)| last.max_timestamp);
        self.bytes += batches.iter().map(|(_, bytes)| bytes.len()).sum::<usize>();
        self.batches.iter_mut().for_each(|all| all.extend(batches.iter().cloned()));
        let is_large = |all: &mut VecDeque<_>| all.len() > UPDATE_BATCHES;
        self.batches
            .take_if(|all| replayed.needs_snapshot || self.bytes > UPDATE_BYTES || is_large(all));
    }

    /// Takes the changes, and continues after them.
    pub(super) fn take(&mut self) -> Update {
        std::mem::replace(self, Update::new(self.image.clone(), self.epoch))
    }

    fn snapshot_id(&self) -> SnapshotId {
        SnapshotId { end: self.end(), epoch: self.epoch }
    }
}

#[derive(Debug)]
enum Stage {
    /// Nothing is in flight.
    Ready,
    /// So many batches are not decided.
    Appending(usize),
    Encoding(EffectId),
    /// The snapshot's file is to be written, or written again.
    Encoded(Bytes),
    Writing(EffectId, Bytes),
    /// The file is durable, and the log has yet to restart.
    Written,
    Restarting(CallId),
}

/// The durable metadata, and the update that is being written.
#[derive(Debug)]
pub(super) struct Store {
    durable: Arc<Image>,
    update: Option<Update>,
    stage: Stage,
    retry: Retry,
    snapshots: Snapshots,
}

impl Store {
    /// Also returns the end of the recovered metadata.
    pub(super) fn new(setup: &ShardSetup) -> (Store, EpochEnd) {
        let end = Offset(setup.image.version().cast_signed());
        let adopted = setup.partitions.iter().find(|one| one.partition == TopicPartition::METADATA);
        let log = adopted.map(|adopted| &adopted.log);
        let snapshot = setup.snapshots.read.filter(|snapshot| snapshot.end == end);
        let epoch = setup.metadata_epoch();
        // A crash has interrupted the installation of this snapshot.
        let interrupted = snapshot.filter(|_| log.is_some_and(|log| log.end.offset < end));
        let store = Store {
            durable: setup.image.clone(),
            update: interrupted.map(|_| Update::new(setup.image.clone(), epoch)),
            stage: interrupted.map_or(Stage::Ready, |_| Stage::Written),
            retry: Retry::new(RETRY_MS),
            snapshots: Snapshots::new(setup),
        };
        (store, EpochEnd { epoch, end })
    }

    pub(super) fn durable(&self) -> &Arc<Image> {
        &self.durable
    }

    /// The latest image that is durable or being written.
    pub(super) fn latest(&self) -> &Arc<Image> {
        self.update.as_ref().map_or(&self.durable, |update| &update.image)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.update.is_none()
    }

    /// Whether a write has been refused, and waits to be tried again.
    pub(super) fn is_retrying(&self) -> bool {
        self.retry.until().is_some()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        if self.is_idle() { self.snapshots.next_deadline() } else { self.retry.until() }
    }

    pub(super) fn awaits_effect(&self, id: EffectId) -> bool {
        matches!(self.stage, Stage::Encoding(own) | Stage::Writing(own, _) if own == id)
            || self.snapshots.awaits(id)
    }

    pub(super) fn awaits_call(&self, call: CallId) -> bool {
        matches!(self.stage, Stage::Restarting(own) if own == call)
    }

    pub(super) fn begin(&mut self, update: Update) {
        assert!(self.update.replace(update).is_none(), "two updates are written at once");
    }

    /// Takes the next step, unless one is in flight.
    pub(super) fn advance(
        &mut self,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        let Some(update) = &self.update else {
            if self.snapshots.next_deadline().is_some_and(|due| due <= cx.now.instant) {
                self.snapshots.begin_if_due(&self.durable, partitions, cx);
            }
            return Ok(());
        };
        if !self.retry.is_due(cx.now.instant) {
            return Ok(());
        }
        let id = update.snapshot_id();
        match &self.stage {
            Stage::Ready if update.batches.is_some() => return self.append(partitions, cx),
            // A periodic snapshot trims the log when it is durable, so it must finish first.
            Stage::Ready if !self.snapshots.is_in_flight() => {
                let (image, timestamp) = (update.image.clone(), update.timestamp);
                let job = cx.next_effect();
                self.stage = Stage::Encoding(job);
                let snapshot = Snapshot { id, image, timestamp };
                cx.fx.jobs.push(RunJob { id: job, job: Job::Install(snapshot) });
            }
            Stage::Encoded(bytes) => {
                let effect = cx.next_effect();
                cx.file(effect, FileAction::WriteSnapshot(id, bytes.clone()));
                self.stage = Stage::Writing(effect, bytes.clone());
            }
            Stage::Written => {
                let (partition, range) = (TopicPartition::METADATA, DeletedRange::All(id.end));
                let (call, parts) = (cx.next_call(), vec![Deletion { partition, range }]);
                self.stage = Stage::Restarting(call);
                cx.send(cx.shard, Message::Call(call, Call::Delete(parts)));
            }
            _ => {}
        }
        Ok(())
    }

    /// Appends the next batches that the log lacks, or finishes the update if there are none.
    fn append(
        &mut self,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        let slot = partitions.online(TopicPartition::METADATA);
        let log = slot.and_then(|slot| partitions.storage().log(slot).ok()).ok_or_else(offline)?;
        let durable = log.watermarks().durable().offset;
        let batches = self.update.as_mut().and_then(|update| update.batches.as_mut());
        let batches = batches.expect("the update is stored as batches");
        batches.drain(..batches.partition_point(|(header, _)| header.next_offset() <= durable));
        if batches.is_empty() {
            self.finish(partitions, cx);
            return Ok(());
        }
        let (mut count, mut bytes) = (0, 0);
        for (header, batch) in batches.iter().take(STEP_BATCHES) {
            let append = Append::new(TopicPartition::METADATA, *header, batch.clone());
            let append = Append { offsets: Offsets::Kept { after: header.base_offset }, ..append };
            match partitions.append(&append, Waiter::Controller, cx) {
                Ok(()) => (count, bytes) = (count + 1, bytes + batch.len()),
                Err(error) if count == 0 => {
                    self.on_refused(&error, cx)?;
                    return self.advance(partitions, cx);
                }
                Err(_) => break,
            }
            if bytes >= STEP_BYTES {
                break;
            }
        }
        self.stage = Stage::Appending(count);
        Ok(())
    }

    /// An appended batch is durable, or refused.
    pub(super) fn on_appended(
        &mut self,
        result: Result<(), AppendError>,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        let Stage::Appending(count) = self.stage else { panic!("an append in {:?}", self.stage) };
        self.stage = if count > 1 { Stage::Appending(count - 1) } else { Stage::Ready };
        result.or_else(|error| self.on_refused(&error, cx))
    }

    fn on_refused(
        &mut self,
        error: &AppendError,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        match error {
            AppendError::Offline => return Err(offline()),
            // The journal's files are smaller than the controllers' batch.
            AppendError::TooLarge { .. } => self.update.iter_mut().for_each(|u| u.batches = None),
            _ => self.retry_later(cx),
        }
        Ok(())
    }

    fn retry_later(&mut self, cx: &mut Context<'_>) {
        if let Some(ms) = self.retry.fail(cx.now.instant) {
            cx.notice(ObserverNotice::NoRoom { ms }.into());
        }
    }

    pub(super) fn on_encoded(
        &mut self,
        encoded: Result<Bytes, String>,
        partitions: &Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        match self.stage {
            Stage::Encoding(_) => {
                self.stage = Stage::Encoded(encoded.map_err(ObserverFailure::Unwritten)?);
            }
            _ => self.snapshots.on_encoded(encoded, partitions, cx),
        }
        Ok(())
    }

    pub(super) fn on_written(
        &mut self,
        outcome: &Outcome,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        match (&self.stage, outcome) {
            (Stage::Writing(_, bytes), Outcome::Failed(Failure::Full)) => {
                self.stage = Stage::Encoded(bytes.clone());
                self.retry_later(cx);
            }
            (Stage::Writing(..), Outcome::Failed(failure)) => {
                let why = format!("the write of a snapshot has failed ({failure:?})");
                return Err(ObserverFailure::Unwritten(why));
            }
            (Stage::Writing(..), _) => self.stage = Stage::Written,
            _ => self.snapshots.on_written(outcome, partitions, cx),
        }
        Ok(())
    }

    /// The log starts at the snapshot's end, durably, or it is offline.
    pub(super) fn on_restarted(
        &mut self,
        answer: &Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        if !matches!(answer, Answer::Delete(results) if matches!(results[..], [Ok(_)])) {
            return Err(offline());
        }
        let id = self.update.as_ref().expect("a snapshot is being installed").snapshot_id();
        self.snapshots.on_installed(id, partitions, cx);
        cx.notice(ObserverNotice::SnapshotInstalled(id).into());
        self.finish(partitions, cx);
        Ok(())
    }

    fn finish(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {
        self.durable = self.update.take().expect("an update is being written").image;
        self.stage = Stage::Ready;
        self.retry.succeed();
        self.snapshots.begin_if_due(&self.durable, partitions, cx);
    }
}

fn offline() -> ObserverFailure {
    ObserverFailure::Unwritten("it is offline after an I/O error".to_owned())
}
