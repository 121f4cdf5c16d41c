//! The workers of one share-partition and their ledger, for a single node and for a cluster. The
//! workers call the partition's leader directly: they are members of no group.
//!
//! - Q1: a record whose acceptance or rejection was confirmed is never delivered again.
//! - Q2: the start offset passes no record before a worker has finished the record, unless the
//!   record has reached its delivery limit or has left the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{Instant, Offset, TopicPartition};
use corelog_core::io::request::{Reply, Request};
use corelog_core::io::share::{
    AcknowledgeType, AcknowledgementBatch, Acquire, AcquiredRange, ShareCall, ShareError,
    ShareReply, ShareRequest,
};
use corelog_core::io::share_state::{StateCall, coordinator_of};
use corelog_core::metadata::Image;
use corelog_core::metadata::group_config::Bounded;
use corelog_core::share::settings::ShareSettings;
use corelog_core::share::{ShareKey, state};

use crate::sim::model::Check;
use crate::sim::rng::Rng;

/// The workers of a share-partition. Worker 0 also initializes the state.
pub(crate) const WORKERS: usize = 2;

/// Short locks and frequent snapshots. Lost responses cannot excuse a skip under the highest limit.
pub(crate) fn draw_settings(rng: &mut Rng) -> ShareSettings {
    let fixed = |value: i32| Bounded::new(value, value, value);
    let mut settings = ShareSettings {
        lock_ms: fixed(rng.pick(&[300, 2_000])),
        delivery_limit: fixed(rng.pick(&[3, 10, 1_000, 1_000])),
        max_record_locks: fixed(rng.pick(&[100, 2_000])),
        ..ShareSettings::default()
    };
    settings.state.updates_per_snapshot = rng.pick(&[2, 10, 500]);
    settings
}

/// The circumstances of a worker's request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Turn<'a> {
    pub(crate) image: &'a Arc<Image>,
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
    /// An acknowledgement that finishes records was confirmed.
    Finished,
    /// The start offset has reached the end of the log, which is this offset.
    Drained(Offset),
}

/// The ledger's entry for an offset.
#[derive(Clone, Copy, Debug, Default)]
struct Entry {
    deliveries: u32,
    /// Whether an acceptance or rejection may have taken effect.
    may_be_finished: bool,
    /// The number of requests that had been sent at the first confirmation.
    confirmed: Option<u64>,
}

/// A request in flight.
#[derive(Debug)]
enum Sent {
    Initialize,
    /// With the request's number.
    Acquire(u64),
    /// With the offsets that are accepted or rejected.
    Acknowledge(Vec<Offset>),
    Other,
}

#[derive(Debug, Default)]
struct Worker {
    session: u64,
    held: Vec<AcquiredRange>,
    /// Whether its last acquisition brought no records.
    is_starved: bool,
    sent: Option<Sent>,
}

/// One share-partition.
#[derive(Debug)]
pub(crate) struct Queue {
    key: ShareKey,
    delivery_limit: u32,
    /// Whether the workers may begin.
    pub(crate) is_initialized: bool,
    requests: u64,
    workers: [Worker; WORKERS],
    entries: BTreeMap<Offset, Entry>,
    /// Acquisitions without a response. Each may have delivered any record once.
    unanswered: u32,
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

impl Queue {
    pub(crate) fn new(partition: TopicPartition, settings: &ShareSettings) -> Queue {
        Queue {
            key: ShareKey { group: "workers".into(), partition },
            delivery_limit: settings.delivery_limit.default.unsigned_abs(),
            is_initialized: false,
            requests: 0,
            workers: Default::default(),
            entries: BTreeMap::new(),
            unanswered: 0,
        }
    }

    /// A worker's next request, and the partition whose leader is to get the request.
    pub(crate) fn next(
        &mut self,
        who: usize,
        turn: Turn<'_>,
        rng: &mut Rng,
    ) -> Option<(TopicPartition, Request)> {
        if self.workers[who].sent.is_some() {
            return None;
        }
        self.requests += 1;
        if !self.is_initialized {
            return if who == 0 { self.initialize(turn.image) } else { None };
        }
        let worker = &mut self.workers[who];
        let (session, held) = (worker.session, std::mem::take(&mut worker.held));
        let is_starved = std::mem::take(&mut worker.is_starved);
        let (request, sent) = if !turn.is_draining && rng.one_in(15) {
            worker.session += 1;
            (ShareRequest::Close, Sent::Other)
        } else if !held.is_empty() && (turn.is_draining || !rng.one_in(10)) {
            let batches = Vec::from_iter(held.iter().map(|r| draw_batch(r, turn.is_draining, rng)));
            let runs = batches.iter().flat_map(AcknowledgementBatch::runs);
            let finishing = runs
                .filter(|run| matches!(run.2, AcknowledgeType::Accept | AcknowledgeType::Reject));
            let finished: Vec<Offset> =
                finishing.flat_map(|(first, end, _)| offsets(first, end.plus(-1))).collect();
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
        worker.sent = Some(sent);
        let ShareKey { group, partition } = self.key.clone();
        let member = format!("worker-{who}").into();
        let call = ShareCall { group, member, session, partitions: vec![partition], request };
        Some((partition, Request::Share(Box::new(call))))
    }

    /// Each attempt has a higher state epoch, which fences the earlier attempts that arrive late.
    fn initialize(&mut self, image: &Arc<Image>) -> Option<(TopicPartition, Request)> {
        let partition = coordinator_of(&self.key, image)?;
        let (key, state_epoch) = (self.key.clone(), self.requests as i32);
        let request = state::Request::Initialize { key, state_epoch, start: Offset::ZERO };
        self.workers[0].sent = Some(Sent::Initialize);
        let call = StateCall { partition, image: image.clone(), request };
        Some((partition, Request::ShareCoordinator(Box::new(call))))
    }

    /// A worker's request gets no response, and may or may not take effect.
    pub(crate) fn abandon(&mut self, who: usize) {
        match self.workers[who].sent.take() {
            Some(Sent::Acquire(_)) => self.unanswered += 1,
            Some(Sent::Acknowledge(finished)) => self.finish(&finished, false),
            _ => {}
        }
    }

    /// Takes a worker's reply. Q1 is checked only if the request went to the current leader, since
    /// a deposed leader delivers from its own state until it learns of its successor.
    pub(crate) fn on_reply(
        &mut self,
        who: usize,
        reply: Reply,
        is_current: bool,
    ) -> Result<Progress, String> {
        match (self.workers[who].sent.take(), reply) {
            (Some(Sent::Initialize), Reply::ShareState(result)) => {
                self.is_initialized = result.is_ok();
            }
            (Some(Sent::Acquire(number)), Reply::Share(ShareReply::Acquired(mut results))) => {
                let ranges = results.remove(0).map(|acquired| acquired.ranges).unwrap_or_default();
                self.deliver(&ranges, if is_current { number } else { 0 })?;
                let worker = &mut self.workers[who];
                (worker.is_starved, worker.held) = (ranges.is_empty(), ranges);
                if !worker.is_starved {
                    return Ok(Progress::Acquired);
                }
            }
            (Some(Sent::Acknowledge(finished)), Reply::Share(ShareReply::Acknowledged(all))) => {
                use ShareError::{InvalidRecordState, InvalidRequest};
                if !matches!(all[0], Err(InvalidRecordState(_) | InvalidRequest(_))) {
                    self.finish(&finished, all[0].is_ok());
                }
                if all[0].is_ok() && !finished.is_empty() {
                    return Ok(Progress::Finished);
                }
            }
            (Some(Sent::Other), Reply::Share(ShareReply::Described(views))) => {
                if let Ok(Some(view)) = &views[0]
                    && view.start >= view.end
                {
                    return Ok(Progress::Drained(view.start));
                }
            }
            (Some(Sent::Other), Reply::Share(ShareReply::Done)) => {}
            (sent, reply) => return Err(format!("{}: {sent:?} gets {reply:?}", self.key)),
        }
        Ok(Progress::None)
    }

    /// Q1 for the response to the request with this number.
    fn deliver(&mut self, ranges: &[AcquiredRange], request: u64) -> Check {
        for range in ranges {
            if !(1..=i64::from(self.delivery_limit)).contains(&i64::from(range.delivery_count)) {
                return Err(format!("Q1: {} delivers {range:?}, outside its limit", self.key));
            }
            for offset in offsets(range.first, range.last) {
                let entry = self.entries.entry(offset).or_default();
                entry.deliveries += 1;
                if entry.confirmed.is_some_and(|confirmed| confirmed < request) {
                    return Err(format!("Q1: {} delivers the finished offset {offset}", self.key));
                }
            }
        }
        Ok(())
    }

    fn finish(&mut self, finished: &[Offset], is_confirmed: bool) {
        for offset in finished {
            let entry = self.entries.entry(*offset).or_default();
            entry.may_be_finished = true;
            entry.confirmed = entry.confirmed.or(is_confirmed.then_some(self.requests));
        }
    }

    /// Q2 for a record below the start offset that neither retention nor compaction has removed.
    pub(crate) fn check_passed(&self, offset: Offset) -> Check {
        let entry = self.entries.get(&offset).copied().unwrap_or_default();
        if entry.may_be_finished || entry.deliveries + self.unanswered >= self.delivery_limit {
            return Ok(());
        }
        Err(format!("Q2: {} skips offset {offset}: {entry:?}", self.key))
    }

    /// The number of offsets whose acceptance or rejection was confirmed.
    pub(crate) fn confirmed(&self) -> usize {
        self.entries.values().filter(|entry| entry.confirmed.is_some()).count()
    }
}
