//! The follower rules of one partition. Each input gives the next [`Step`], which the lanes
//! perform.

use std::mem;

use bytes::Bytes;

use crate::id::{LeaderEpoch, Offset, TopicPartition};
use crate::io::notice::lane::{FollowerEvent, FollowerFault};
use crate::io::peer::{LogBound, PeerError, ReplicaFetchPart, ReplicaFetched};
use crate::io::request::{Append, AppendError, Appended, DeletedRange};
use crate::lanes::batches::{Batches, Stop};
use crate::limits::HIGHEST_END;
use crate::log::{EpochEnd, Offsets, ReadError, RestartState};
use crate::partition::FollowerLog;

/// The follower of one partition.
#[derive(Debug)]
pub(super) struct Follower {
    epoch: LeaderEpoch,
    state: State,
    /// Appends and truncations that are not answered. They outlive a change of leader.
    calls: u32,
    /// Backoffs since the last progress.
    failures: u32,
    /// From the last response of this epoch that has confirmed the log.
    leader: Option<LeaderLog>,
    /// The leader's log start offset in the last response of this epoch that has diverged.
    leader_start: Offset,
    /// The leader's purged offset in the last response that was taken in.
    leader_purged: Offset,
    /// Whether the truncation in flight is a restart from the store.
    pub(super) is_restarting: bool,
}

/// The offsets of the leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LeaderLog {
    pub(super) start: Offset,
    pub(super) high_watermark: Offset,
}

impl LeaderLog {
    pub(super) fn of(fetched: &ReplicaFetched) -> LeaderLog {
        LeaderLog { start: fetched.log_start, high_watermark: fetched.high_watermark }
    }
}

#[derive(Debug)]
enum State {
    /// No response counts: the follower waits for a request, a backoff, a restart state or new
    /// metadata.
    Idle,
    /// The leader has been asked for the records at this offset.
    Fetching(Offset),
    /// The leader is asked for an end of its log.
    Listing(LogBound),
    Appending(Box<Batches>),
    Truncating(Box<Truncation>),
    /// The step follows once all calls are answered.
    Draining(Box<Step>),
}

#[derive(Debug)]
struct Truncation {
    range: DeletedRange,
    /// The log end offset and the high watermark before.
    before: (Offset, Offset),
    was_empty: bool,
    /// Batches to append afterwards.
    then: Option<Batches>,
    /// The offset at which the log restarts empty if damage prevents the truncation.
    fallback: Option<Offset>,
}

/// The next thing to do for a follower.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Nothing changes.
    Continue,
    /// Name the partition in a fetch request.
    Fetch,
    /// Append [`Follower::take_batches`].
    Append,
    /// Delete these records.
    Truncate(DeletedRange),
    /// Ask the leader for an end of its log.
    List(LogBound),
    /// Ask the store for a restart state at or after this local start of the leader.
    SeekRestart(Offset),
    /// Fetch after a backoff. A fault is worth a notice.
    BackOff(Option<FollowerFault>),
    /// Stop until the partition's metadata change.
    Fail(Option<FollowerFault>),
}

impl Follower {
    pub(super) fn new(epoch: LeaderEpoch) -> Follower {
        Follower {
            epoch,
            state: State::Idle,
            calls: 0,
            failures: 0,
            leader: None,
            leader_start: Offset::ZERO,
            leader_purged: Offset::ZERO,
            is_restarting: false,
        }
    }

    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    pub(super) fn leader(&self) -> Option<LeaderLog> {
        self.leader
    }

    pub(super) fn leader_start(&self) -> Offset {
        self.leader_start
    }

    /// The purged offset of the log that the batches of a [`Step::Append`] come from.
    pub(super) fn leader_purged(&self) -> Offset {
        self.leader_purged
    }

    /// Whether [`take_batches`](Self::take_batches) has any.
    pub(super) fn has_batches(&self) -> bool {
        matches!(self.state, State::Appending(_))
    }

    /// Counts a backoff, and returns the number of earlier ones since the last progress.
    pub(super) fn count_failure(&mut self) -> u32 {
        let earlier = self.failures;
        self.failures = earlier.saturating_add(1);
        earlier
    }

    /// Starts over in a leader epoch. The leader compares the logs at the first fetch, so the log
    /// is never truncated to the high watermark (KIP-101).
    pub(super) fn reset(&mut self, epoch: LeaderEpoch) -> Step {
        (self.epoch, self.failures, self.leader) = (epoch, 0, None);
        self.leader_start = Offset::ZERO;
        self.after_calls(Step::Fetch)
    }

    /// The partition's part of a request. Its offset tells the leader that all records below it are
    /// durable here, so there is none while the log has other records.
    pub(super) fn ask(
        &mut self,
        partition: TopicPartition,
        log: &FollowerLog<'_>,
        max_bytes: u32,
    ) -> Option<ReplicaFetchPart> {
        if !log.is_durable {
            return None;
        }
        self.state = State::Fetching(log.end);
        let (epoch, offset, last_epoch) = (self.epoch, log.end, log.last_epoch());
        Some(ReplicaFetchPart {
            partition,
            epoch,
            offset,
            last_epoch,
            log_start: log.start,
            max_bytes,
        })
    }

    /// No response counts until the next [`ask`](Self::ask).
    pub(super) fn withdraw(&mut self) {
        if self.is_fetching() {
            self.state = State::Idle;
        }
    }

    /// Whether a response counts.
    pub(super) fn is_fetching(&self) -> bool {
        matches!(self.state, State::Fetching(_))
    }

    /// Takes in the partition's part of a response.
    pub(super) fn on_fetched(
        &mut self,
        result: Result<ReplicaFetched, PeerError>,
        log: &FollowerLog<'_>,
    ) -> Step {
        let State::Fetching(offset) = self.state else { return Step::Continue };
        self.state = State::Idle;
        if offset != log.end || !log.is_durable {
            return Step::Fetch;
        }
        match result {
            Err(PeerError::OffsetOutOfRange) => self.list(LogBound::End),
            Err(error) => refused(error),
            Ok(ReplicaFetched { diverging: Some(theirs), log_start, .. }) => {
                self.on_diverged(divergence(theirs, log), log_start, log)
            }
            // The leader has deleted all records below this offset, and their epochs with them, so
            // it cannot confirm those above the high watermark.
            Ok(ReplicaFetched { log_start, .. })
                if self.leader.is_none()
                    && log_start == log.end
                    && log.high_watermark.max(log.start) < log.end =>
            {
                self.truncate(DeletedRange::All(log_start), None, log)
            }
            Ok(fetched) if log.misses_purged(fetched.purged, self.leader.is_none()) => {
                self.leader = None;
                let start = fetched.log_start.clamp(Offset::ZERO, log.end);
                self.truncate(DeletedRange::All(start), None, log)
            }
            Ok(fetched) => {
                (self.leader, self.leader_purged) = (Some(LeaderLog::of(&fetched)), fetched.purged);
                self.on_records(fetched.records, log)
            }
        }
    }

    /// A truncation reads the batches before `offset`, and no repair brings back those that the
    /// leader has deleted. The log can be dropped if the leader has deleted all that would remain.
    fn on_diverged(&mut self, offset: Offset, leader_start: Offset, log: &FollowerLog<'_>) -> Step {
        self.leader_start = leader_start;
        let step = self.truncate_to(offset, log);
        if let State::Truncating(truncation) = &mut self.state
            && leader_start > Offset::ZERO
            && leader_start >= offset.max(log.high_watermark)
        {
            truncation.fallback = Some(offset);
        }
        step
    }

    fn on_records(&mut self, records: Bytes, log: &FollowerLog<'_>) -> Step {
        let batches = Batches::new(records.clone(), log.end, log.last_epoch(), self.epoch);
        match batches.peek() {
            Ok(_) => {
                self.state = State::Appending(Box::new(batches));
                Step::Append
            }
            Err(Stop::End) => {
                (self.state, self.failures) = (State::Fetching(log.end), 0);
                Step::Continue
            }
            Err(Stop::Invalid(fault @ FollowerFault::Misplaced { base, last, .. }))
                if log.start == log.end && base >= Offset::ZERO && last >= log.end =>
            {
                // The leader's log starts within this batch. It refuses a fetch at the batch's base
                // offset, so the records are kept.
                let batches = Batches::new(records, base, None, self.epoch);
                match batches.peek() {
                    Ok(_) => self.truncate(DeletedRange::All(base), Some(batches), log),
                    Err(_) => Step::BackOff(Some(fault)),
                }
            }
            Err(stop) => stopped(stop),
        }
    }

    /// Takes the batches for one append call: at most `count`, and no more after `bytes`.
    pub(super) fn take_batches(
        &mut self,
        partition: TopicPartition,
        count: usize,
        bytes: usize,
    ) -> Vec<Append> {
        let State::Appending(batches) = &mut self.state else { return Vec::new() };
        let (mut appends, before) = (Vec::new(), batches.len());
        while let Ok((after, header, batch)) = batches.take() {
            let append = Append::new(partition, header, batch);
            appends.push(Append { offsets: Offsets::Kept { after }, ..append });
            if appends.len() >= count || before - batches.len() >= bytes {
                break;
            }
        }
        assert!(!appends.is_empty(), "a follower of {partition:?} appends, and has no batch");
        self.calls += 1;
        if let Err(stop) = batches.peek() {
            self.state = State::Draining(Box::new(stopped(stop)));
        }
        appends
    }

    /// An append call is answered: its batches are durable, or refused.
    pub(super) fn on_appended(&mut self, results: Vec<Result<Appended, AppendError>>) -> Step {
        self.calls -= 1;
        let error = results.into_iter().find_map(Result::err);
        let step = match (mem::replace(&mut self.state, State::Idle), error) {
            // Batches behind a refused one are refused as misplaced.
            (State::Draining(step), _) if *step != Step::Fetch => *step,
            (_, Some(error)) => unappended(error),
            (State::Appending(batches), None) => {
                self.state = State::Appending(batches);
                return Step::Continue;
            }
            (_, None) => {
                self.failures = 0;
                Step::Fetch
            }
        };
        self.after_calls(step)
    }

    /// The question that the follower waits to have answered.
    pub(super) fn listing(&self) -> Option<LogBound> {
        if let State::Listing(bound) = self.state { Some(bound) } else { None }
    }

    /// Takes in an end of the leader's log, after it has called the fetch offset out of range. A
    /// missing result means that the request has failed.
    pub(super) fn on_listed(
        &mut self,
        asked: (LeaderEpoch, LogBound),
        result: Option<Result<Offset, PeerError>>,
        log: &FollowerLog<'_>,
    ) -> Step {
        if self.listing().map(|bound| (self.epoch, bound)) != Some(asked) {
            return Step::Continue;
        }
        self.state = State::Idle;
        match (result, asked.1) {
            (None, _) => Step::BackOff(None),
            (Some(Err(error)), _) => refused(error),
            (Some(Ok(end)), LogBound::End) if end < log.end => self.truncate_to(end, log),
            (Some(Ok(_)), LogBound::End) => self.list(LogBound::Start),
            (Some(Ok(start)), LogBound::Start) if start > log.end && start < HIGHEST_END => {
                self.truncate(DeletedRange::All(start), None, log)
            }
            (Some(Ok(start)), LogBound::LocalStart) if start > log.end => Step::SeekRestart(start),
            (Some(Ok(_)), LogBound::HighWatermark | LogBound::At(_) | LogBound::EpochEnd(_)) => {
                unreachable!("a follower does not ask")
            }
            (Some(Ok(_)), LogBound::Start | LogBound::LocalStart) => {
                Step::BackOff(Some(FollowerFault::Rejected(log.end)))
            }
        }
    }

    /// Whether the log is to restart with this state, which then ends like a truncation.
    /// The leader cannot confirm the records of a later epoch.
    pub(super) fn accept_restart(
        &mut self,
        restart_state: &RestartState,
        log: &FollowerLog<'_>,
    ) -> bool {
        let is_later = restart_state
            .epochs
            .iter()
            .any(|(epoch, start)| *epoch > self.epoch && *start < restart_state.end);
        let accepts = !is_later && log.is_durable && log.end < restart_state.end;
        if accepts {
            self.is_restarting = true;
            self.leader = None;
            self.truncate(DeletedRange::All(restart_state.end), None, log);
        }
        accepts
    }

    /// A truncation is durable with this log end offset, or has failed.
    pub(super) fn on_truncated(
        &mut self,
        result: Result<Offset, ReadError>,
    ) -> (Step, Option<FollowerEvent>) {
        self.calls -= 1;
        let is_restarted = mem::take(&mut self.is_restarting);
        let State::Truncating(mut truncation) = mem::replace(&mut self.state, State::Idle) else {
            unreachable!("a follower that does not truncate is answered {result:?}")
        };
        if matches!(result, Err(ReadError::Damaged | ReadError::Offline))
            && let Some(offset) = truncation.fallback.take()
        {
            truncation.range = DeletedRange::Diverged(offset);
            return (self.begin_truncation(*truncation), None);
        }
        let Truncation { range, before: (from, high_watermark), was_empty, then, .. } = *truncation;
        match (result, then) {
            (Err(error @ (ReadError::Damaged | ReadError::Offline)), _) => {
                (Step::Fail(Some(FollowerFault::Untruncated(error))), None)
            }
            (Err(_), _) => (Step::BackOff(None), None),
            (Ok(_), Some(batches)) => {
                self.state = State::Appending(Box::new(batches));
                (Step::Append, None)
            }
            (Ok(to), None) => {
                let event = match range {
                    DeletedRange::From(_) => {
                        Some(FollowerEvent::Truncated { from, to, high_watermark })
                    }
                    _ if to < from && !was_empty => Some(FollowerEvent::Rebuilding { from }),
                    _ => (to > from).then_some(FollowerEvent::Restarted { from, at: to }),
                };
                // A leader that differs from the store rejects every restart state.
                (if is_restarted { Step::BackOff(None) } else { Step::Fetch }, event)
            }
        }
    }

    /// Has the leader asked for an end of its log.
    pub(super) fn list(&mut self, bound: LogBound) -> Step {
        self.state = State::Listing(bound);
        Step::List(bound)
    }

    /// A leader that rejects the log end offset must name a lower one, or the follower would spin.
    fn truncate_to(&mut self, offset: Offset, log: &FollowerLog<'_>) -> Step {
        if !(Offset::ZERO..log.end).contains(&offset) {
            return Step::BackOff(Some(FollowerFault::Rejected(log.end)));
        }
        self.leader = None;
        self.truncate(DeletedRange::From(offset), None, log)
    }

    fn truncate(
        &mut self,
        range: DeletedRange,
        then: Option<Batches>,
        log: &FollowerLog<'_>,
    ) -> Step {
        let (before, was_empty) = ((log.end, log.high_watermark), log.local_start == log.end);
        self.begin_truncation(Truncation { range, before, was_empty, then, fallback: None })
    }

    fn begin_truncation(&mut self, truncation: Truncation) -> Step {
        let range = truncation.range;
        self.state = State::Truncating(Box::new(truncation));
        self.calls += 1;
        Step::Truncate(range)
    }

    /// Gives `step` now, or when the last call is answered. Unappended batches are dropped.
    fn after_calls(&mut self, step: Step) -> Step {
        match &mut self.state {
            State::Truncating(truncation) => (truncation.then, truncation.fallback) = (None, None),
            _ if self.calls > 0 => self.state = State::Draining(Box::new(step)),
            _ => {
                self.state = State::Idle;
                return step;
            }
        }
        Step::Continue
    }
}

/// The offset from which the log may differ from the leader's (KIP-279). If the leader's epoch is
/// unknown here, the next fetch continues the comparison with an earlier one.
fn divergence(theirs: EpochEnd, log: &FollowerLog<'_>) -> Offset {
    match log.epochs.end_of(theirs.epoch, log.end) {
        Some(ours) if ours.epoch == theirs.epoch => ours.end.min(theirs.end),
        Some(ours) => ours.end,
        None => theirs.end,
    }
}

fn stopped(stop: Stop) -> Step {
    match stop {
        Stop::End => Step::Fetch,
        Stop::LaterEpoch => Step::BackOff(None),
        Stop::Invalid(fault) => Step::BackOff(Some(fault)),
    }
}

fn refused(error: PeerError) -> Step {
    match error {
        // One of the two brokers has not seen the latest metadata yet.
        PeerError::UnknownLeaderEpoch
        | PeerError::NotLeaderOrFollower
        | PeerError::UnknownTopicId
        | PeerError::InconsistentTopicId
        | PeerError::UnknownTopicOrPartition => Step::BackOff(None),
        PeerError::FencedLeaderEpoch => Step::Fail(None),
        PeerError::OffsetMovedToTieredStorage => Step::Fail(Some(FollowerFault::Refused(error))),
        _ => Step::BackOff(Some(FollowerFault::Refused(error))),
    }
}

fn unappended(error: AppendError) -> Step {
    match error {
        // The order of the batches has been checked.
        AppendError::Misplaced { end } => Step::BackOff(Some(FollowerFault::Damaged(end))),
        AppendError::TooLarge { .. } => Step::Fail(Some(FollowerFault::Unappended(error))),
        // The storage reports a full disk and I/O errors itself.
        _ => Step::BackOff(None),
    }
}
