//! Follows the controllers' metadata log, on shard 0 of a broker in a cluster
//! (docs/design/metadata.md).
//!
//! ```text
//! fetcher ─▶ buffer ─▶ replay (job) ─▶ update ─▶ store ─▶ comparison (job) ─▶ publisher
//! ```
//!
//! Only committed batches leave the buffer, so the local log is never truncated. An update grows
//! until it has reached the high watermark outside a transaction, so that shards never see the
//! states that a broker has missed. No stage waits for a later one: a slow disk makes updates
//! larger, and a slow shard gets fewer deltas. An update that gives a replica another directory
//! must first pass the `anchoring`.

mod anchoring;
mod buffer;
mod download;
mod fetcher;
mod pieces;
mod quorum;
pub(crate) mod refetch;
pub(crate) mod retry;
mod store;

use crate::file::SnapshotId;
use crate::id::{CallId, DirectoryIndex, EffectId, Instant, Offset, ShardId, TopicPartition};
use crate::io::context::Context;
use crate::io::event::Outcome;
use crate::io::job::{Finished, Job, RunJob};
use crate::io::message::{Answer, METADATA_SHARD, Message};
use crate::io::moving::MoveCommit;
use crate::io::notice::observer::ObserverFailure;
use crate::io::peer::{MetadataFetch, PeerFailure, PeerResponse};
use crate::io::request::AppendError;
use crate::io::setup::ShardSetup;
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::replay::{Input, Replay, Replayed};
use crate::observer::anchoring::Anchoring;
use crate::observer::buffer::Batch;
use crate::observer::fetcher::Fetcher;
use crate::observer::store::{Store, Update};
use crate::partition::Partitions;
use crate::publisher::Publisher;
use crate::settings::cluster::has_corelog_controllers;

/// Consecutive snapshots that may be unreadable: one may have been damaged on its way.
const SNAPSHOT_ATTEMPTS: u32 = 3;

/// The input of the replay that is running.
#[derive(Debug)]
enum Replaying {
    Batches(Vec<Batch>),
    Snapshot(SnapshotId),
}

/// The stages between the quorum's leader and the publisher.
#[derive(Debug)]
pub(crate) struct Observer {
    fetcher: Fetcher,
    replaying: Option<(EffectId, Replaying)>,
    unreadable_snapshots: u32,
    update: Update,
    /// The high watermark that the update must reach. It does not rise while the update has
    /// changes, or a busy quorum would hold them back for ever.
    target: Option<Offset>,
    anchoring: Anchoring,
    store: Store,
    /// The job that compares images, and the shards that get its delta.
    comparing: Option<(EffectId, Vec<ShardId>)>,
    /// The end of the records that every shard has applied, or that change nothing.
    applied: Offset,
    /// The first high watermark of this start.
    first_target: Option<Offset>,
    failure: Option<ObserverFailure>,
    is_stopped: bool,
}

impl Observer {
    /// `None` on a single node, and on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<Observer> {
        let settings = setup.limits.cluster.clone().filter(|_| setup.id == METADATA_SHARD)?;
        let (store, end) = Store::new(setup);
        Some(Observer {
            anchoring: Anchoring::new(setup, settings.session_timeout_ms),
            fetcher: Fetcher::new(settings, setup.directories[0], end),
            replaying: None,
            unreadable_snapshots: 0,
            update: Update::new(setup.image.clone(), end.epoch),
            target: None,
            store,
            comparing: None,
            applied: end.end,
            first_target: None,
            failure: None,
            is_stopped: false,
        })
    }

    /// The quorum's leader, if it has served the latest fetch.
    pub(crate) fn active_controller(&self) -> Option<Address> {
        self.fetcher.quorum.active().cloned()
    }

    /// The receiver of heartbeats. A short session cannot wait until a busy leader serves a fetch.
    pub(crate) fn heartbeat_target(&self, image: &Image) -> Option<Address> {
        match has_corelog_controllers(image) {
            true => self.fetcher.quorum.expected().cloned(),
            false => self.active_controller(),
        }
    }

    /// Another channel has lost its connection to this controller, or got NOT_CONTROLLER. It is not
    /// the active controller until it has served another fetch.
    pub(crate) fn suspect(&mut self, controller: &Address) {
        self.fetcher.quorum.suspect(controller);
    }

    /// Whether every shard has applied the records below a high watermark of this start.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.first_target.is_some_and(|target| target <= self.applied)
    }

    /// The offset of the last record that every shard has applied; -1 if there is none. NoOps count
    /// as applied once they are committed.
    pub(crate) fn metadata_offset(&self) -> Offset {
        self.applied.plus(-1)
    }

    /// The error that has stopped the observer.
    pub(crate) fn failure(&self) -> Option<&ObserverFailure> {
        self.failure.as_ref()
    }

    /// A fetch that the leader answers at once, for its high watermark.
    pub(crate) fn probe(&self) -> MetadataFetch {
        self.fetcher.fetch(0, 1)
    }

    pub(crate) fn anchoring_mut(&mut self) -> &mut Anchoring {
        &mut self.anchoring
    }

    /// The owner of a log asks whether its move could be committed, or with a target that it be.
    pub(crate) fn on_move(
        &mut self,
        (owner, partition): (ShardId, TopicPartition),
        to: Option<DirectoryIndex>,
        (publisher, partitions): (&Publisher, &Partitions),
        cx: &mut Context<'_>,
    ) {
        let (replica, latest) =
            ((partition, cx.placement.directory_of(owner)), self.store.latest());
        let is_ready = self.is_running()
            && self.active_controller().is_some()
            // The record could not be stored, and there is no way back once that has begun.
            && !self.store.is_retrying()
            && !partitions.storage().is_out_of_space()
            && !cx.is_fenced
            && cx.placement.broker_epoch() == cx.broker_epoch
            && self.anchoring.is_settled(replica, publisher.applied(), latest);
        match to.filter(|_| is_ready) {
            Some(to) => self.anchoring.expect(owner, (partition, to), cx),
            None => cx.send(owner, Message::MoveCommit(MoveCommit::Verdict(is_ready))),
        }
    }

    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
    }

    fn is_running(&self) -> bool {
        !self.is_stopped && self.failure.is_none()
    }

    /// Fetching pauses until a snapshot's replay has told where the log continues.
    fn may_fetch(&self) -> bool {
        !matches!(self.replaying, Some((_, Replaying::Snapshot(_))))
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let fetch = self.fetcher.next_request().filter(|_| self.may_fetch());
        let all = [fetch, self.store.next_deadline(), self.anchoring.next_deadline()];
        all.into_iter().flatten().min().filter(|_| self.is_running())
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        self.fetcher.awaits(id)
    }

    pub(crate) fn awaits(&self, call: CallId) -> bool {
        self.store.awaits_call(call)
    }

    /// Whether this job or file effect is the observer's.
    pub(crate) fn awaits_effect(&self, id: EffectId) -> bool {
        self.replaying.as_ref().is_some_and(|(own, _)| *own == id)
            || self.comparing.as_ref().is_some_and(|(own, ..)| *own == id)
            || self.store.awaits_effect(id)
    }

    /// Starts the next step of every stage that has none in flight. Runs in every turn.
    pub(crate) fn advance(
        &mut self,
        partitions: &mut Partitions,
        publisher: &Publisher,
        cx: &mut Context<'_>,
    ) {
        if !self.is_running() {
            return;
        }
        self.replay(cx);
        if self.may_fetch() {
            self.fetcher.send_if_due(cx);
        }
        self.anchoring.advance(
            publisher.applied().version(),
            partitions.storage().directories(),
            cx,
        );
        let stored = self.advance_store(partitions, cx);
        self.check(stored);
        self.compare(publisher, cx);
        let (applied, buffer) = (publisher.applied().version().cast_signed(), &self.fetcher.buffer);
        let is_current = Offset(applied) >= buffer.last_change();
        let end = if is_current { buffer.committed_end().end } else { Offset(applied) };
        self.applied = self.applied.max(end);
    }

    fn replay(&mut self, cx: &mut Context<'_>) {
        if self.replaying.is_some() {
            return;
        }
        // NoOps wait for a change, unless the update needs them to reach its target.
        let wants_more = !self.update.is_empty() && !self.has_reached_target();
        let (input, replaying) = if let Some((id, pieces)) = self.fetcher.take_snapshot() {
            (Input::Snapshot(id, pieces), Replaying::Snapshot(id))
        } else if self.fetcher.buffer.has_news() || wants_more {
            let batches = self.fetcher.buffer.take_committed();
            if batches.is_empty() {
                return;
            }
            (Input::Batches(batches.clone()), Replaying::Batches(batches))
        } else {
            return;
        };
        let (stored, image) = (self.store.latest().clone(), self.update.image.clone());
        let replay = Replay { broker: cx.placement.broker(), stored, image, input };
        let id = cx.next_effect();
        self.replaying = Some((id, replaying));
        cx.fx.jobs.push(RunJob { id, job: Job::Replay(Box::new(replay)) });
    }

    fn has_reached_target(&self) -> bool {
        self.target.is_some_and(|target| target <= self.update.end())
    }

    fn advance_store(
        &mut self,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) -> Result<(), ObserverFailure> {
        self.store.advance(partitions, cx)?;
        let is_ready = self.has_reached_target() && !self.update.image.is_in_transaction();
        if !self.store.is_idle() {
            return Ok(());
        }
        self.anchoring.on_stored();
        let images = (&**self.store.durable(), &*self.update.image);
        if is_ready
            && !self.update.is_empty()
            && self.anchoring.admit(images, &self.update.redirected, cx)
        {
            self.store.begin(self.update.take());
            self.target = self.fetcher.high_watermark();
            self.store.advance(partitions, cx)?;
        }
        Ok(())
    }

    /// Has a delta built for the shards that lack the durable image.
    fn compare(&mut self, publisher: &Publisher, cx: &mut Context<'_>) {
        if self.store.is_idle() {
            self.anchoring.on_stored();
        }
        let new = self.store.durable();
        if self.comparing.is_none()
            && let Some((old, shards)) = publisher.behind(new.version())
        {
            let id = cx.next_effect();
            self.comparing = Some((id, shards));
            let anchors = self.anchoring.anchors().clone();
            let job = Job::Compare(old, new.clone(), publisher.placement().clone(), anchors);
            cx.fx.jobs.push(RunJob { id, job });
        }
    }

    pub(crate) fn on_peer(
        &mut self,
        response: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        let is_updating =
            !self.update.is_empty() || self.replaying.is_some() || self.fetcher.buffer.has_news();
        let taken = self.fetcher.on_response(response, cx);
        self.check(taken);
        if let Some(latest) = self.fetcher.high_watermark() {
            let kept = self.target.filter(|_| is_updating);
            self.target = Some(kept.map_or(latest, |target| target.min(latest)));
            self.first_target = Some(self.first_target.map_or(latest, |first| first.min(latest)));
        }
    }

    pub(crate) fn on_finished(
        &mut self,
        finished: Finished,
        partitions: &Partitions,
        publisher: &mut Publisher,
        cx: &mut Context<'_>,
    ) {
        let result = match finished {
            Finished::Replayed(replayed) => self.on_replayed(replayed),
            Finished::Snapshot(encoded) => self.store.on_encoded(encoded, partitions, cx),
            Finished::Compared(delta, defaults) => {
                let (_, shards) = self.comparing.take().expect("images are being compared");
                if !self.is_stopped {
                    publisher.publish_to(shards, &delta, &defaults, cx);
                }
                Ok(())
            }
            other => panic!("the observer's job has ended with {other:?}"),
        };
        self.check(result);
    }

    fn on_replayed(&mut self, result: Result<Replayed, String>) -> Result<(), ObserverFailure> {
        match (self.replaying.take().expect("a replay is running").1, result) {
            (Replaying::Batches(batches), Ok(replayed)) => {
                let (last, _) = batches.last().expect("a replay has batches");
                self.update.add(replayed, last.leader_epoch, batches);
            }
            (_, Ok(Replayed { is_unrelated: true, .. })) => return Err(ObserverFailure::Unrelated),
            (Replaying::Snapshot(id), Ok(replayed)) => {
                self.update.add(replayed, id.epoch, Vec::new());
                self.fetcher.restart_at(id);
                (self.target, self.unreadable_snapshots) = (None, 0);
            }
            (Replaying::Snapshot(_), Err(_))
                if self.unreadable_snapshots + 1 < SNAPSHOT_ATTEMPTS =>
            {
                self.unreadable_snapshots += 1;
            }
            (_, Err(why)) => return Err(ObserverFailure::Unreadable(why)),
        }
        Ok(())
    }

    /// A batch is durable in the local log, or refused.
    pub(crate) fn on_appended(&mut self, result: Result<(), AppendError>, cx: &mut Context<'_>) {
        let result = self.store.on_appended(result, cx);
        self.check(result);
    }

    pub(crate) fn on_done(
        &mut self,
        outcome: &Outcome,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let result = self.store.on_written(outcome, partitions, cx);
        self.check(result);
    }

    pub(crate) fn on_answer(
        &mut self,
        answer: &Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
        let result = self.store.on_restarted(answer, partitions, cx);
        self.check(result);
    }

    fn check(&mut self, result: Result<(), ObserverFailure>) {
        if self.is_running() {
            self.failure = result.err();
        }
    }
}
