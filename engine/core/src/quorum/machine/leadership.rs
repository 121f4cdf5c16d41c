//! The controller from an [`Event::Leading`](crate::quorum::io::Event::Leading) to the end of that
//! leadership. It is active once its first decision is committed, so that no broker catches up
//! without the controller's registration.

mod autopilot;
mod brokers;
mod newcomers;
mod requests;
mod returns;
mod slowness;
mod spares;
mod voters;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::activation;
use super::comparisons::Comparisons;
use super::node::Context;
use super::observers::Observers;
use super::pipeline::Pipeline;
use super::sessions::{Sessions, tick_ms};
use super::tasks::{Task, Tasks, drain_interval_ms, throttle_grace_ms};
use crate::autopilot::history::History;
use crate::autopilot::report::Reports;
use crate::id::{CallId, Instant, LeaderEpoch, Offset};
use crate::io::peer::PeerError;
use crate::metadata::record::BrokerId;
use crate::metadata::{Image, changes};
use crate::quorum::draft::Draft;
use crate::quorum::fitness::FitnessTracker;
use crate::quorum::io::ConnectionId;
use crate::quorum::notice::ControllerNotice;
use crate::quorum::request::{ControllerError, Refused, ReplicaProgress, Request};
use crate::quorum::{admin, control, partitions, records};
use crate::settings::controller::ControllerSettings;
use crate::steady_time::SteadyTime;
use autopilot::Rounds;
use newcomers::Newcomers;
use spares::Spares;
use voters::Change;

/// Milliseconds between two notices of a condition that lasts.
const NOTICE_INTERVAL_MS: u64 = 60_000;

/// Conditions whose notices are limited at one time.
const MAX_CONDITIONS: usize = 1_000;

/// A condition that recurs, and is logged once in a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Refused(BrokerId),
    Overloaded,
    Stalled,
    Drained,
}

/// A request that waits for the activation, or for room in the pipeline.
#[derive(Debug)]
struct Queued {
    call: CallId,
    connection: ConnectionId,
    request: Request,
}

/// The state that only the leader has.
#[derive(Debug)]
pub(super) struct Leadership {
    is_active: bool,
    /// The end of the first decision.
    active_at: Offset,
    /// The end of the last decision that may have changed a partition's `min.insync.replicas`.
    minimum_changed_at: Offset,
    pipeline: Pipeline,
    queue: VecDeque<Queued>,
    /// Departures that wait for the silent brokers.
    held: BTreeMap<BrokerId, Queued>,
    newcomers: Newcomers,
    sessions: Sessions,
    tasks: Tasks,
    comparisons: Comparisons,
    fitness: FitnessTracker,
    reports: Reports,
    history: History,
    rounds: Rounds,
    spares: Spares,
    observers: Observers,
    voter_change: Option<Change>,
    quiet_until: BTreeMap<Condition, Instant>,
    /// The time by which the list of changes ages.
    steady: SteadyTime,
}

impl Leadership {
    /// `predecessor` is the previous leader, if that was another node.
    pub(super) fn begin(
        epoch: LeaderEpoch,
        predecessor: Option<BrokerId>,
        cx: &mut Context<'_>,
    ) -> Leadership {
        let now = cx.now.instant;
        let mut leadership = Leadership {
            is_active: false,
            active_at: Offset::ZERO,
            minimum_changed_at: Offset::ZERO,
            pipeline: Pipeline::new(epoch, cx),
            queue: VecDeque::new(),
            held: BTreeMap::new(),
            newcomers: Newcomers::default(),
            sessions: Sessions::new(now),
            tasks: Tasks::default(),
            comparisons: Comparisons::default(),
            fitness: FitnessTracker::default(),
            reports: Reports::default(),
            history: History::default(),
            rounds: Rounds::default(),
            spares: Spares::new(now),
            observers: Observers::default(),
            voter_change: None,
            quiet_until: BTreeMap::new(),
            steady: changes::clock(&cx.node.image, now),
        };
        let (own, incarnation) = (cx.node.own.clone(), cx.node.incarnation);
        // The previous leader may have committed a change of the voters without its record.
        let first = [
            control::leader_change(own.id.node, &cx.node.voters),
            control::kraft_version(),
            control::voters(&cx.node.voters),
        ];
        leadership.pipeline.propose_control(&first, cx);
        leadership.write(cx, |draft| activation::decide(draft, &own, incarnation));
        leadership.active_at = leadership.pipeline.end();
        leadership.minimum_changed_at = leadership.active_at;
        leadership.start_sessions(predecessor, cx);
        leadership.tasks.on_begin(leadership.pipeline.image(), cx.settings, now);
        cx.node.judge.on_leading(now);
        // A config that allows them may have been committed just before.
        leadership.tasks.schedule(Task::ElectUncleanly, now.plus_ms(cx.settings.session_ms));
        leadership
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_active
    }

    pub(super) fn resign(self, cx: &mut Context<'_>) {
        if self.is_active {
            cx.notice(ControllerNotice::Resigned(self.pipeline.epoch()));
        }
        cx.node.probes.clear_all();
        self.pipeline.abandon(cx);
        self.observers.redirect(cx);
        let waiting = self.queue.iter().chain(self.held.values()).chain(&self.newcomers.waiting);
        waiting.for_each(|queued| cx.redirect(queued.call, &queued.request));
        if let Some(change) = self.voter_change {
            cx.respond(change.call, Err(PeerError::NotController.into()));
        }
    }

    /// Proposes the records that `decide` writes, unless it fails.
    fn decide<T>(
        &mut self,
        cx: &mut Context<'_>,
        decide: impl FnOnce(&mut Draft<'_>, &Sessions) -> Result<T, Refused>,
    ) -> Result<T, Refused> {
        let mut draft = Draft::new(cx.settings, Image::clone(self.pipeline.image()));
        draft.set_fitness(self.fitness.reports());
        let value = decide(&mut draft, &self.sessions)?;
        let drafted = draft.finish().map_err(|error| {
            cx.notice(ControllerNotice::Contradiction(error.to_string()));
            Refused::new(ControllerError::Peer(PeerError::UnknownServerError), error.to_string())
        })?;
        let records = drafted.batches.iter().flatten();
        let changes_minimum =
            records.clone().any(|one| partitions::changes_minimum(self.pipeline.image(), one));
        self.tasks.on_decision(records, &drafted.image, cx.settings, cx.now.instant);
        self.pipeline.propose(drafted, cx)?;
        if changes_minimum {
            self.minimum_changed_at = self.pipeline.end();
        }
        Ok(value)
    }

    /// The same for a decision that no request waits for. `None` if it was dropped, with a notice.
    fn write<T>(
        &mut self,
        cx: &mut Context<'_>,
        decide: impl FnOnce(&mut Draft<'_>) -> T,
    ) -> Option<T> {
        self.decide(cx, |draft, _| Ok(decide(draft))).ok()
    }

    fn notice_rarely(&mut self, of: Condition, notice: ControllerNotice, cx: &mut Context<'_>) {
        self.quiet_until.retain(|_, until| *until > cx.now.instant);
        if self.quiet_until.len() < MAX_CONDITIONS && !self.quiet_until.contains_key(&of) {
            self.quiet_until.insert(of, cx.now.instant.plus_ms(NOTICE_INTERVAL_MS));
            cx.notice(notice);
        }
    }

    /// Runs before every event.
    pub(super) fn note_step(&mut self, cx: &mut Context<'_>) {
        if !self.is_active {
            // Brokers may not find this leader before it is active.
            return self.sessions.skip_to(cx.now.instant);
        }
        let late_ms = self.sessions.note_step(cx.now.instant, cx.settings);
        if late_ms >= 2 * tick_ms(cx.settings) {
            self.notice_rarely(Condition::Stalled, ControllerNotice::Stalled(late_ms), cx);
        }
    }

    /// The node has replayed a committed batch. Returns whether this leadership has proposed it.
    pub(super) fn on_committed(&mut self, bytes: &Bytes, cx: &mut Context<'_>) -> bool {
        if !self.pipeline.on_committed(bytes, cx) {
            return false;
        }
        if cx.node.log.end().end < self.active_at {
            return true;
        }
        self.observers.wake_all(cx);
        self.publish_round(cx);
        if !std::mem::replace(&mut self.is_active, true) {
            cx.notice(ControllerNotice::Active(self.pipeline.epoch()));
            // The previous leader may have handed over to be removed, and would get the leadership
            // back before the operator has repeated that request here.
            self.watch_drain(drain_interval_ms(cx.settings), cx);
            for queued in std::mem::take(&mut self.queue) {
                self.dispatch(queued, cx);
            }
        }
        while !self.pipeline.is_full()
            && let Some(queued) = self.queue.pop_front()
        {
            self.execute(queued, cx);
        }
        self.watch_drain(0, cx);
        true
    }

    pub(super) fn on_progress(&mut self, progress: Vec<ReplicaProgress>) {
        self.observers.controllers = progress;
    }

    pub(super) fn on_disconnected(&mut self, connection: ConnectionId, cx: &mut Context<'_>) {
        self.observers.on_disconnected(connection, cx);
        self.drop_held(connection, cx);
        self.queue.retain(|queued| {
            if queued.connection == connection {
                cx.respond(queued.call, Err(PeerError::RequestTimedOut.into()));
            }
            queued.connection != connection
        });
        for id in self.sessions.on(connection) {
            if self.pipeline.image().broker(id).is_some_and(|broker| !broker.is_fenced) {
                cx.node.probes.suspect(id, cx.now.instant);
            }
        }
    }

    fn has_room(&self) -> bool {
        self.is_active && !self.pipeline.is_full()
    }

    fn next_no_op(&self, settings: &ControllerSettings) -> Option<Instant> {
        Some(self.pipeline.idle_since()?.plus_ms(settings.idle_interval_ms?.max(1)))
    }

    pub(super) fn next_deadline(&self, settings: &ControllerSettings) -> Option<Instant> {
        let deadlines = [
            self.sessions.next_deadline(settings).filter(|_| self.is_active),
            self.observers.next_deadline(),
            self.newcomers.next_deadline(),
            self.tasks.next_deadline().filter(|_| self.has_room()),
            self.next_no_op(settings),
            self.voter_change.as_ref().and_then(|change| change.deadline),
        ];
        deadlines.into_iter().flatten().min()
    }

    pub(super) fn on_timer(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        self.expire_sessions(cx);
        if self.sessions.take_silence(now) {
            self.hand_over_unreachable(cx);
        }
        self.observers.on_timer(cx);
        self.expire_voter_change(cx);
        while self.has_room()
            && let Some(task) = self.tasks.take_due(now)
        {
            self.run(task, cx);
        }
        if self.next_no_op(cx.settings).is_some_and(|at| at <= now) {
            self.write(cx, |draft| draft.write(records::no_op()));
        }
    }

    fn compare_logs(&mut self, cx: &mut Context<'_>) {
        let piece = self.comparisons.take_piece(cx.now.instant);
        let all = piece.iter().map(|(id, comparison)| (*id, comparison));
        let verdicts = self.write(cx, |draft| partitions::elect_by_logs(draft, all));
        let (verdicts, image) = (verdicts.unwrap_or_default(), self.pipeline.image());
        if let Some(next) = self.comparisons.on_decided(piece, verdicts, image, cx) {
            self.tasks.schedule(Task::CompareLogs, next);
        }
    }

    fn remove_throttle(&mut self, cx: &mut Context<'_>) {
        let was_unused = std::mem::take(&mut self.tasks.is_throttle_unused);
        match self.write(cx, |draft| admin::remove_temporary_throttle(draft, was_unused)).flatten()
        {
            Some(true) if was_unused => cx.notice(ControllerNotice::ThrottleRemoved),
            Some(is_unused) => {
                self.tasks.is_throttle_unused = is_unused;
                let at = cx.now.instant.plus_ms(throttle_grace_ms(self.pipeline.image()));
                self.tasks.schedule(Task::RemoveThrottle, at);
            }
            None => {}
        }
    }

    fn run(&mut self, task: Task, cx: &mut Context<'_>) {
        let has_more = match task {
            Task::Drain => self.write(cx, |draft| partitions::balance_leaders(draft, false)),
            Task::HandOverUnfit => self.hand_over_unfit(cx),
            Task::Balance => self.write(cx, |draft| partitions::balance_leaders(draft, true)),
            Task::ElectUncleanly => self.write(cx, partitions::elect_uncleanly),
            Task::RemoveTokens => {
                let now = cx.now.wall;
                self.write(cx, |draft| admin::remove_expired_tokens(draft, now))
            }
            Task::ExpireChanges => {
                let now = self.steady.at(cx.now).steady;
                self.write(cx, |draft| admin::expire_changes(draft, now))
            }
            Task::AddDecoyKey => self.write(cx, admin::add_decoy_key).map(|()| false),
            Task::CompleteMoves => self.write(cx, partitions::complete_moves),
            Task::RemoveThrottle => return self.remove_throttle(cx),
            Task::Plan => return self.begin_round(cx),
            Task::CallRoll => return self.call_roll(cx),
            Task::CompareLogs => return self.compare_logs(cx),
            Task::HandOver => return self.hand_over(cx),
        };
        let ms = match task {
            // The pause lets brokers apply one piece before the next.
            _ if has_more == Some(true) => drain_interval_ms(cx.settings) / 10,
            Task::ElectUncleanly => cx.settings.unclean_interval_ms,
            Task::RemoveTokens if self.pipeline.image().token_count() > 0 => {
                cx.settings.token_check_ms
            }
            Task::ExpireChanges if self.pipeline.image().has_changes() => {
                changes::EXPIRY_INTERVAL_MS
            }
            _ => return,
        };
        self.tasks.schedule(task, cx.now.instant.plus_ms(ms.max(1)));
    }
}
