//! The workers of one share-partition and their ledger, for a single node and for a cluster. A
//! reset or deletion of their `group` leaves the workers hung, and begins a new ledger.
//!
//! - Q1: a record whose acceptance or rejection was confirmed is never delivered again.
//! - Q2: the start offset passes no record before a worker has finished the record, unless the
//!   record has reached its delivery limit or has left the log.

mod group;
mod losses;
mod pauses;

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{Instant, LeaderEpoch, Offset};
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::share::{
    AcknowledgeType, AcknowledgementBatch, Acquire, Acquired, AcquiredRange, ShareCall, ShareError,
    ShareReply, ShareRequest,
};
use corelog_core::log::Piece;
use corelog_core::metadata::Image;
use corelog_core::metadata::group_config::Bounded;
use corelog_core::record::split;
use corelog_core::share::settings::ShareSettings;
use corelog_core::share::{ShareKey, state};

use self::group::{Change, Group, Membership, Routed};
use self::losses::Losses;
use crate::sim::excuse::Excuse;
use crate::sim::model::Check;
use crate::sim::rng::Rng;

/// The workers of a share-partition. Each also acts as the operator.
pub(crate) const WORKERS: usize = 2;

/// The choices of a seed for all its queues.
#[derive(Clone, Debug)]
pub(crate) struct QueuePlan {
    pub(crate) settings: ShareSettings,
    /// Whether the workers are members at the group coordinator.
    pub(crate) has_members: bool,
    pub(crate) has_backoff: bool,
    /// One step in so many of a worker with locks begins a reset or deletion; 0 is none.
    change_odds: u64,
}

impl QueuePlan {
    /// Short locks and sessions, and frequent snapshots. Lost responses cannot excuse a skip under
    /// the highest limit.
    pub(crate) fn draw(rng: &mut Rng) -> QueuePlan {
        let fixed = |value: i32| Bounded::new(value, value, value);
        let mut settings = ShareSettings {
            lock_ms: fixed(rng.pick(&[300, 2_000])),
            delivery_limit: fixed(rng.pick(&[3, 10, 1_000, 1_000])),
            max_record_locks: fixed(rng.pick(&[100, 2_000])),
            session_ms: fixed(800),
            heartbeat_ms: fixed(100),
            assignment_interval_ms: fixed(50),
            initialize_retry_ms: 400,
            ..ShareSettings::default()
        };
        settings.state.updates_per_snapshot = rng.pick(&[2, 10, 500]);
        let change_odds = rng.pick(&[0, 0, 5, 20]);
        QueuePlan { settings, has_members: false, has_backoff: false, change_odds }
    }
}

/// The circumstances of a worker's request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Turn<'a> {
    pub(crate) image: &'a Arc<Image>,
    /// The true time, in microseconds.
    pub(crate) now: u64,
    /// The deadline of an acquisition that waits.
    pub(crate) deadline: Instant,
    /// Whether the worker accepts all records, and looks for the end of the queue.
    pub(crate) is_draining: bool,
}

/// What a reply has achieved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    None,
    /// Records were acquired.
    Acquired,
    /// A heartbeat has found partitions assigned.
    Assigned,
    /// A reset or deletion has succeeded, after records had been delivered.
    Changed,
    /// An acknowledgement that finishes records was confirmed.
    Finished,
    /// The stored start offset has reached the end of the log, which is this offset.
    Drained(Offset),
}

/// The ledger's entry for an offset.
#[derive(Clone, Copy, Debug, Default)]
struct Entry {
    /// The leader epoch of the record, if the log reuses offsets.
    epoch: Option<LeaderEpoch>,
    deliveries: u32,
    /// Whether an acceptance or rejection may have taken effect.
    may_be_finished: bool,
    may_be_accepted: bool,
    /// The number of requests that had been sent at the first confirmation.
    confirmed: Option<u64>,
    /// Whether the share state has lost records since the first attempt to finish it.
    is_state_lost: bool,
    last: Option<pauses::Delivery>,
}

/// A request in flight.
#[derive(Debug)]
enum Sent {
    Change,
    Heartbeat,
    /// With the start offset that must be stored.
    Summary(Offset),
    /// The request of a worker that has hung since.
    Stale,
    /// With the request's number.
    Acquire(u64),
    /// With the offsets that are accepted or rejected, and which of the two.
    Acknowledge(Vec<(Offset, AcknowledgeType)>),
    Other,
}

#[derive(Debug, Default)]
struct Worker {
    /// The number of its predecessors, which have hung or died without closing their sessions.
    lives: u32,
    membership: Membership,
    session: u64,
    held: Vec<AcquiredRange>,
    /// Whether its last acquisition brought no records.
    is_starved: bool,
    /// The end of the log, if the leader has just shown the start offset there.
    end: Option<Offset>,
    sent: Option<Sent>,
    sent_at: u64,
    /// The offsets and delivery counts that its last acknowledgement has released.
    released: BTreeMap<Offset, i16>,
}

/// One share-partition.
#[derive(Debug)]
pub(crate) struct Queue {
    group: Group,
    delivery_limit: u32,
    has_backoff: bool,
    change_odds: u64,
    /// Whether records were delivered, and no worker has found the queue drained since.
    pub(crate) is_at_work: bool,
    /// Whether a crash may take the end of the log, whose offsets then go to new records.
    pub(crate) reuses_offsets: bool,
    requests: u64,
    workers: [Worker; WORKERS],
    entries: BTreeMap<Offset, Entry>,
    /// Acquisitions without a response. Each may have delivered any record once.
    unanswered: u32,
    losses: Losses,
}

fn offsets(first: Offset, last: Offset) -> impl Iterator<Item = Offset> {
    (first.0..=last.0).map(Offset)
}

fn draw_batch(range: &AcquiredRange, is_draining: bool, rng: &mut Rng) -> AcknowledgementBatch {
    use AcknowledgeType::{Accept, Reject, Release, Renew};
    let AcquiredRange { first, last, .. } = *range;
    let count = if rng.one_in(2) { 1 } else { offsets(first, last).count() };
    let all = [Accept, Accept, Accept, Accept, Release, Release, Reject, Renew];
    let types = (0..count).map(|_| if is_draining { Accept } else { rng.pick(&all) }).collect();
    AcknowledgementBatch { first, last, types }
}

impl Worker {
    fn name(&self, who: usize) -> String {
        format!("worker-{who}.{}", self.lives)
    }

    /// The successor, which has a session of its own.
    fn replace(&mut self) {
        *self = Worker { lives: self.lives + 1, session: self.session + 1, ..Worker::default() };
    }
}

impl Queue {
    pub(crate) fn new(key: ShareKey, plan: &QueuePlan) -> Queue {
        Queue {
            group: Group::new(key, plan.has_members),
            delivery_limit: plan.settings.delivery_limit.default.unsigned_abs(),
            has_backoff: plan.has_backoff,
            change_odds: plan.change_odds,
            is_at_work: false,
            reuses_offsets: false,
            requests: 0,
            workers: Default::default(),
            entries: BTreeMap::new(),
            unanswered: 0,
            losses: Losses::default(),
        }
    }

    /// A worker's next request.
    pub(crate) fn next(&mut self, who: usize, turn: Turn<'_>, rng: &mut Rng) -> Option<Routed> {
        if self.workers[who].sent.is_some() {
            return None;
        }
        self.requests += 1;
        if !turn.is_draining && !self.workers[who].held.is_empty() {
            if self.confirmed() > 0 && rng.one_in(self.change_odds) {
                self.begin(rng.pick(&[Change::Reset, Change::Delete]));
            } else if rng.one_in(20) {
                self.workers[who].replace();
            }
        }
        let end = self.workers[who].end.take();
        let worker = &self.workers[who];
        let is_beat_due = !worker.membership.is_assigned || (!turn.is_draining && rng.one_in(4));
        let (routed, sent) = if self.group.change.is_some() {
            if self.workers.iter().any(|one| matches!(one.sent, Some(Sent::Change))) {
                return None;
            }
            (self.group.attempt(turn.image)?, Sent::Change)
        } else if let Some(end) = end {
            (self.group.summary(turn.image)?, Sent::Summary(end))
        } else if self.group.has_members && is_beat_due {
            let heartbeat = self.group.heartbeat(&worker.name(who), worker.membership, turn.image);
            (heartbeat?, Sent::Heartbeat)
        } else {
            self.work(who, turn, rng)
        };
        (self.workers[who].sent, self.workers[who].sent_at) = (Some(sent), turn.now);
        Some(routed)
    }

    /// All workers hang with their locks. Their successors must get every record again.
    fn begin(&mut self, change: Change) {
        (self.group.change, self.group.was_changed) = (Some(change), true);
        self.entries.clear();
        for who in 0..WORKERS {
            let is_waiting = self.workers[who].sent.is_some();
            self.abandon(who);
            self.workers[who].replace();
            self.workers[who].sent = is_waiting.then_some(Sent::Stale);
        }
    }

    /// A request to the partition's leader.
    fn work(&mut self, who: usize, turn: Turn<'_>, rng: &mut Rng) -> (Routed, Sent) {
        let worker = &mut self.workers[who];
        let (session, held) = (worker.session, std::mem::take(&mut worker.held));
        let is_starved = std::mem::take(&mut worker.is_starved);
        let (request, sent) = if !turn.is_draining && rng.one_in(15) {
            worker.session += 1;
            (ShareRequest::Close, Sent::Other)
        } else if !held.is_empty() && (turn.is_draining || !rng.one_in(10)) {
            let batches = Vec::from_iter(held.iter().map(|r| draw_batch(r, turn.is_draining, rng)));
            worker.released = pauses::released(&held, &batches);
            let runs = batches.iter().flat_map(AcknowledgementBatch::runs);
            let finishing = runs
                .filter(|run| matches!(run.2, AcknowledgeType::Accept | AcknowledgeType::Reject));
            let finished = Vec::from_iter(finishing.flat_map(|(first, end, kind)| {
                offsets(first, end.plus(-1)).map(move |offset| (offset, kind))
            }));
            (ShareRequest::Acknowledge(vec![batches]), Sent::Acknowledge(finished))
        } else if turn.is_draining && is_starved {
            (ShareRequest::Describe, Sent::Other)
        } else {
            let is_large = turn.is_draining || rng.one_in(2);
            let acquire = Acquire {
                max_records: if is_large { 500 } else { rng.pick(&[1, 5]) },
                max_bytes: if is_large { 1 << 20 } else { rng.pick(&[300, 1 << 20]) },
                batch_size: rng.pick(&[1, 4, 500]),
                is_exact: rng.one_in(2),
                deadline: rng.one_in(2).then_some(turn.deadline),
            };
            (ShareRequest::Acquire(acquire), Sent::Acquire(self.requests))
        };
        let ShareKey { group, partition } = self.group.key.clone();
        let member = worker.name(who).into();
        let call = ShareCall { group, member, session, partitions: vec![partition], request };
        ((partition, Request::Share(Box::new(call))), sent)
    }

    /// A worker's request gets no response, and may or may not take effect.
    pub(crate) fn abandon(&mut self, who: usize) {
        match self.workers[who].sent.take() {
            Some(Sent::Acquire(_)) => self.unanswered += 1,
            Some(Sent::Acknowledge(finished)) => self.finish(&finished, false),
            Some(Sent::Change) => self.group.has_stray_request = true,
            _ => {}
        }
    }

    /// Takes a worker's reply. Q1 is checked only if the request went to the current leader, since
    /// a deposed leader delivers from its own state until it learns of its successor.
    pub(crate) fn on_reply(
        &mut self,
        who: usize,
        (reply, now): (Reply, u64),
        is_current: bool,
    ) -> Result<Progress, String> {
        match (self.workers[who].sent.take(), reply) {
            (Some(Sent::Stale), _) => {}
            (Some(Sent::Change), reply) => {
                if self.group.on_reply(reply, is_current) && self.is_at_work {
                    return Ok(Progress::Changed);
                }
            }
            (Some(Sent::Heartbeat), reply) => {
                self.workers[who].membership.on_reply(reply);
                if self.workers[who].membership.is_assigned {
                    return Ok(Progress::Assigned);
                }
            }
            (Some(Sent::Acquire(number)), Reply::Share(ShareReply::Acquired(mut results))) => {
                let progress = self.on_acquired(who, results.remove(0), (number, is_current))?;
                if is_current && progress == Progress::Acquired {
                    self.check_pauses(who, number, now)?;
                }
                return Ok(progress);
            }
            (Some(Sent::Acknowledge(finished)), Reply::Share(ShareReply::Acknowledged(all))) => {
                use ShareError::{InvalidRecordState, InvalidRequest};
                if !matches!(all[0], Err(InvalidRecordState(_) | InvalidRequest(_))) {
                    self.finish(&finished, all[0].is_ok());
                }
                all[0].iter().for_each(|()| self.note_releases(who));
                if all[0].is_ok() && !finished.is_empty() {
                    return Ok(Progress::Finished);
                }
            }
            (Some(Sent::Other), Reply::Share(ShareReply::Described(views))) => {
                let view = views[0].as_ref().ok().and_then(Option::as_ref);
                let view = view.filter(|view| is_current && view.start >= view.end);
                self.workers[who].end = view.map(|view| view.start);
            }
            (Some(Sent::Summary(end)), Reply::ShareState(Ok(summary))) => {
                return Ok(self.on_summary(who, end, &summary));
            }
            (Some(Sent::Summary(_)), Reply::ShareState(Err(_))) => {}
            (Some(Sent::Other), Reply::Share(ShareReply::Done)) => {}
            (sent, reply) => return Err(format!("{}: {sent:?} gets {reply:?}", self.group.key)),
        }
        Ok(Progress::None)
    }

    /// The coordinator has told the stored state of a queue whose leader has reached `end`.
    fn on_summary(&mut self, who: usize, end: Offset, summary: &state::Reply) -> Progress {
        let state::Reply::Summary { start, state_epoch, .. } = *summary else {
            return Progress::None;
        };
        // A leader does not repeat a write that was confirmed and then lost.
        if start >= end || Excuse::LostShareState.covers(self.losses.state > 0) {
            self.is_at_work = false;
            self.finish_in_flight();
            return Progress::Drained(end);
        }
        // A late deletion of the group, which a heartbeat or a write would have shown.
        if state_epoch == 0 && Excuse::LateGroupChange.covers(self.group.may_rewind()) {
            match self.group.has_members {
                true => self.workers[who].replace(),
                false => self.begin(Change::Reset),
            }
        }
        Progress::None
    }

    fn on_acquired(
        &mut self,
        who: usize,
        result: Result<Acquired, ShareError>,
        request: (u64, bool),
    ) -> Result<Progress, String> {
        // A Delete has no epoch, so a late one can remove the state of the new group.
        if matches!(result, Err(ShareError::StateRefused))
            && (Excuse::LostShareState.covers(self.losses.state + self.losses.groups > 0)
                || Excuse::LateGroupChange.covers(self.group.was_deleted))
        {
            self.begin(Change::Reset);
            return Ok(Progress::None);
        }
        result.iter().for_each(|acquired| self.identify_all(acquired));
        let ranges = result.map(|acquired| acquired.ranges).unwrap_or_default();
        self.deliver(&ranges, request)?;
        let worker = &mut self.workers[who];
        (worker.is_starved, worker.held) = (ranges.is_empty(), ranges);
        Ok(if worker.is_starved { Progress::None } else { Progress::Acquired })
    }

    /// Begins a new entry if an offset has another record now, or none.
    pub(crate) fn identify(&mut self, offset: Offset, epoch: Option<LeaderEpoch>) {
        let is_known = self.entries.get(&offset).is_some_and(|entry| entry.epoch == epoch);
        if self.reuses_offsets && !(is_known && epoch.is_some()) {
            self.entries.insert(offset, Entry { epoch, ..Entry::default() });
        }
    }

    fn identify_all(&mut self, acquired: &Acquired) {
        let pieces = acquired.pieces.iter().filter_map(Piece::memory).map(|bytes| &bytes[..]);
        let bytes = bytes::Bytes::from(Vec::from_iter(pieces).concat());
        let headers = Vec::from_iter(split(&bytes).flatten().map(|(header, _)| header));
        for offset in acquired.ranges.iter().flat_map(|range| offsets(range.first, range.last)) {
            let header = headers.iter().find(|header| offset < header.next_offset());
            self.identify(offset, header.map(|header| header.leader_epoch));
        }
    }

    /// Q1 for the response to the request with this number.
    fn deliver(&mut self, ranges: &[AcquiredRange], (request, is_current): (u64, bool)) -> Check {
        for range in ranges {
            self.is_at_work = true;
            if !(1..=i64::from(self.delivery_limit)).contains(&i64::from(range.delivery_count)) {
                return Err(format!(
                    "Q1: {} delivers {range:?}, outside its limit",
                    self.group.key
                ));
            }
            for offset in offsets(range.first, range.last) {
                let entry = self.entries.entry(offset).or_default();
                entry.deliveries += 1;
                if entry.confirmed.is_some_and(|confirmed| confirmed < request)
                    && !Excuse::DeposedLeader.covers(!is_current)
                    && !Excuse::LostShareState.covers(entry.is_state_lost)
                    && !Excuse::LateGroupChange.covers(self.group.may_rewind())
                {
                    return Err(format!(
                        "Q1: {} delivers the finished offset {offset}",
                        self.group.key
                    ));
                }
            }
        }
        Ok(())
    }

    fn finish(&mut self, finished: &[(Offset, AcknowledgeType)], is_confirmed: bool) {
        for (offset, kind) in finished {
            let entry = self.entries.entry(*offset).or_default();
            entry.may_be_finished = true;
            entry.may_be_accepted |= *kind == AcknowledgeType::Accept;
            entry.confirmed = entry.confirmed.or(is_confirmed.then_some(self.requests));
        }
    }

    /// An acknowledgement whose response is still due may have taken effect.
    fn finish_in_flight(&mut self) {
        let mut all = Vec::new();
        for worker in &self.workers {
            if let Some(Sent::Acknowledge(finished)) = &worker.sent {
                all.extend_from_slice(finished);
            }
        }
        self.finish(&all, false);
    }

    /// Q2 for a record below the start offset that neither retention nor compaction has removed.
    pub(crate) fn check_passed(&self, offset: Offset) -> Check {
        let entry = self.entries.get(&offset).copied().unwrap_or_default();
        let may_be_at_limit = entry.deliveries + self.unanswered >= self.delivery_limit;
        if entry.may_be_finished
            || entry.deliveries >= self.delivery_limit
            || Excuse::UnansweredAcquisition.covers(may_be_at_limit)
        {
            return Ok(());
        }
        Err(format!("Q2: {} skips offset {offset}: {entry:?}", self.group.key))
    }

    /// Whether a worker's acceptance of a record may have taken effect.
    pub(crate) fn may_be_accepted(&self, offset: Offset) -> bool {
        self.entries.get(&offset).is_some_and(|entry| entry.may_be_accepted)
    }

    /// The offsets that a worker has acquired last.
    pub(crate) fn held(&self, who: usize) -> impl Iterator<Item = Offset> {
        self.workers[who].held.iter().flat_map(|range| offsets(range.first, range.last))
    }

    /// The number of offsets whose acceptance or rejection was confirmed.
    pub(crate) fn confirmed(&self) -> usize {
        self.entries.values().filter(|entry| entry.confirmed.is_some()).count()
    }
}
