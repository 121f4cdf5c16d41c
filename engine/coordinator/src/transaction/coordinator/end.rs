//! How a transaction ends: first that is durable, and its producer is answered; then its partitions
//! get their markers, and then whoever waits for it goes on.

use std::collections::BTreeSet;

use crate::id::{Instant, Now, ProducerId, Timestamp, TopicPartition};
use crate::producer::Decision;
use crate::record::{Marker, TransactionEnd};
use crate::transaction::coordinator::timers::Timer;
use crate::transaction::coordinator::{
    Ending, EndingNumber, Held, Marked, Markers, Output, RETRY_MS, Then, TransactionCoordinator,
    Turn,
};
use crate::transaction::request::{Asker, EndRequest, Reply, Request, TransactionError};
use crate::transaction::state::{NO_PRODUCER, Stage, Transaction, TransactionalId};

/// How far the markers of a transaction are.
#[derive(Debug, Default)]
pub(super) enum Progress {
    /// No marker has been sent: the prepare record must be durable first.
    #[default]
    Unsent,
    Sent(Box<Sent>),
    /// Every partition has its marker, and the complete record could not be written.
    Marked,
}

/// The partitions that have not confirmed their marker.
#[derive(Debug)]
pub(super) struct Sent {
    number: EndingNumber,
    pub(super) in_flight: BTreeSet<TopicPartition>,
    /// These refused it, and get it again.
    pub(super) failed: BTreeSet<TopicPartition>,
}

/// What a request to end a transaction comes to.
enum Verdict {
    Begin,
    /// It has ended like that.
    Done,
    Wait,
}

impl TransactionCoordinator {
    pub(super) fn end(
        &mut self,
        now: Now,
        asker: Asker,
        request: &EndRequest,
        turn: &mut Turn,
    ) -> Result<Option<Reply>, TransactionError> {
        let held = self.held.get(&request.id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        let transaction = &held.transaction;
        let verdict = match request.raises_epoch {
            _ if transaction.is_followed_by(request.producer) => Verdict::Wait,
            true => judge(transaction, request)?,
            false => judge_earlier(transaction, request)?,
        };
        let whole = || Request::End(request.clone());
        let reply = Reply::Producer(Ok((transaction.producer, transaction.epoch)));
        // Without an epoch per transaction, the request may mean a later one, which only a
        // successor knows. So its answer follows a record that is written after it has arrived,
        // which a deposed coordinator cannot commit.
        match verdict {
            Verdict::Begin if request.raises_epoch => {}
            Verdict::Begin => {
                self.begin_end(&request.id, (request.end, false), None, now, turn);
                turn.then.push(Then::Answer(asker, whole(), reply));
                return Ok(None);
            }
            Verdict::Wait => return self.wait(&request.id, asker, whole()),
            Verdict::Done if request.raises_epoch => return Ok(Some(reply)),
            Verdict::Done => {
                self.change(&request.id, Some(transaction.clone()), turn);
                turn.then.push(Then::Answer(asker, whole(), reply));
                return Ok(None);
            }
        }
        let mut next = None;
        if transaction.is_exhausted() {
            next = self.take_id(asker, whole(), turn);
            if next.is_none() {
                return Ok(None);
            }
        }
        self.begin_end(&request.id, (request.end, true), next, now, turn);
        self.wait(&request.id, asker, whole())
    }

    /// Aborts an open transaction, so that its producer is fenced. `next` follows it if its epochs
    /// are used up.
    pub(super) fn abort(
        &mut self,
        id: &TransactionalId,
        next: Option<ProducerId>,
        now: Now,
        turn: &mut Turn,
    ) {
        self.begin_end(id, (TransactionEnd::Aborted, true), next, now, turn);
    }

    /// Aborts a transaction that has been open for too long.
    fn time_out(&mut self, id: TransactionalId, now: Now, turn: &mut Turn) {
        let transaction = self.held.get(&id).map(|held| &held.transaction);
        let open = transaction.filter(|transaction| transaction.stage == Stage::Ongoing);
        let Some(is_exhausted) = open.map(Transaction::is_exhausted) else { return };
        let next = if is_exhausted { self.next_id(turn) } else { None };
        if is_exhausted && next.is_none() {
            return self.timers.set(Timer::Timeout(id), now.instant.plus_ms(RETRY_MS));
        }
        self.abort(&id, next, now, turn);
    }

    fn begin_end(
        &mut self,
        id: &TransactionalId,
        (end, raises_epoch): (TransactionEnd, bool),
        next: Option<ProducerId>,
        now: Now,
        turn: &mut Turn,
    ) {
        let Some(held) = self.held.get_mut(id) else { return };
        let ending = held.transaction.ending(end, raises_epoch, next, now.wall);
        self.timers.cancel(&Timer::Timeout(id.clone()));
        self.change(id, Some(ending), turn);
        turn.then.push(Then::Mark(id.clone()));
    }

    /// That a transaction ends is durable: its partitions are to know.
    pub(super) fn mark(&mut self, id: &TransactionalId, now: Now, turn: &mut Turn) {
        let held = self.held.get_mut(id).expect("an ending transaction keeps its id");
        assert!(matches!(held.ending.progress, Progress::Unsent), "{id:?} is marked twice");
        let known = held.transaction.partitions.iter().filter_map(|(name, index)| {
            // Of topics that are gone nothing is left to end.
            let (topic, index) = (self.image.topic(name)?, u32::try_from(*index).ok()?);
            topic.partitions_from(index).next()
        });
        let partitions: BTreeSet<TopicPartition> = known.collect();
        // A new producer id is unknown here until the transaction has ended.
        if held.transaction.next_producer == NO_PRODUCER {
            held.answer_end(now.wall, turn);
        }
        if partitions.is_empty() {
            held.ending.progress = Progress::Marked;
        } else {
            self.last_ending.0 += 1;
            let sent =
                Sent { number: self.last_ending, in_flight: BTreeSet::new(), failed: partitions };
            held.ending.progress = Progress::Sent(Box::new(sent));
            if let Some(ms) = self.marker_wait_ms {
                self.timers.set(Timer::Late(id.clone()), now.instant.plus_ms(ms));
            }
        }
        self.write_markers(id, now, turn);
    }

    /// Sends the marker to the partitions that lack it, except where one is in flight: a second
    /// copy could arrive after the producer's next transaction has begun, and end that.
    fn write_markers(&mut self, id: &TransactionalId, now: Now, turn: &mut Turn) {
        let held = self.held.get_mut(id).expect("an ending transaction keeps its id");
        let Stage::Ending(end) = held.transaction.stage else {
            panic!("markers are due for {id:?}, which is {:?}", held.transaction.stage);
        };
        let Progress::Sent(sent) = &mut held.ending.progress else {
            return self.complete(id, end, now, turn);
        };
        let marker = Marker { end, coordinator_epoch: self.epoch.0 };
        let Transaction { producer, epoch, raises_epoch, .. } = held.transaction;
        let (header, batch) = marker.batch(producer, epoch, now.wall);
        let decided = Decision { raises_epoch, ..Decision::default() };
        let (id, number) = (id.clone(), sent.number);
        let partitions = sent.failed.iter().copied().collect();
        sent.in_flight.append(&mut sent.failed);
        turn.output.markers.push(Markers { id, number, header, batch, decided, partitions });
    }

    /// Markers are durable, or could not be written. An answer for an earlier transaction of the id
    /// is dropped.
    pub fn marked(
        &mut self,
        now: Now,
        (id, number): (&TransactionalId, EndingNumber),
        results: Vec<(TopicPartition, Marked)>,
    ) -> Output {
        self.turn(|this, turn| {
            let Some(held) = this.held.get_mut(id) else { return };
            let Progress::Sent(sent) = &mut held.ending.progress else { return };
            if sent.number != number {
                return;
            }
            let mut is_failing = false;
            for (partition, result) in results {
                if sent.in_flight.remove(&partition) && result == Marked::Not {
                    sent.failed.insert(partition);
                    is_failing = true;
                }
            }
            if is_failing {
                this.timers.set(Timer::Markers(id.clone()), now.instant.plus_ms(RETRY_MS));
                held.let_go(now.wall, turn);
            } else if sent.in_flight.is_empty() && sent.failed.is_empty() {
                held.ending.progress = Progress::Marked;
                this.write_markers(id, now, turn);
            }
        })
    }

    /// All partitions know how a transaction has ended: whoever waits for that goes on.
    fn complete(&mut self, id: &TransactionalId, end: TransactionEnd, now: Now, turn: &mut Turn) {
        let held = self.held.get_mut(id).expect("an ending transaction keeps its id");
        let Ending { progress, waiting, .. } = std::mem::take(&mut held.ending);
        assert!(matches!(progress, Progress::Marked), "{id:?} completes with markers {progress:?}");
        let ended = held.transaction.ended(end, now.wall);
        self.timers.cancel(&Timer::Markers(id.clone()));
        self.timers.cancel(&Timer::Late(id.clone()));
        self.change(id, Some(ended), turn);
        for (asker, request) in waiting {
            self.decide(now, asker, request, turn);
        }
    }

    /// An open transaction is aborted when its time is over.
    pub(super) fn set_timeout(&mut self, id: &TransactionalId, now: Now) {
        let Some(held) = self.held.get(id) else { return };
        self.timers.set(Timer::Timeout(id.clone()), timeout(&held.transaction, now));
    }

    /// Time has passed. One thing happens; there may be more.
    pub fn tick(&mut self, now: Now) -> Output {
        let Some(timer) = self.timers.due(now.instant) else { return Output::default() };
        self.turn(|this, turn| match timer {
            Timer::Timeout(id) => this.time_out(id, now, turn),
            Timer::Mark(id) => this.mark(&id, now, turn),
            Timer::Markers(id) => this.write_markers(&id, now, turn),
            Timer::Late(id) => {
                let held = this.held.get_mut(&id).expect("an ending transaction keeps its id");
                held.ending.is_late = true;
                held.let_go(now.wall, turn);
            }
            Timer::Expiry => this.expire(now, turn),
        })
    }
}

impl Held {
    /// Answers whoever has asked for the end that is durable, if the request's epoch shows that.
    fn answer_end(&mut self, now: Timestamp, turn: &mut Turn) {
        let Transaction { stage: Stage::Ending(end), epoch, .. } = self.transaction else { return };
        let Transaction { producer, epoch: next, .. } = self.transaction.ended(end, now);
        let is_it = |(_, request): &mut (Asker, Request)| match request {
            Request::End(one) if self.transaction.is_followed_by(one.producer) => false,
            Request::End(one) => one.raises_epoch && one.end == end && one.epoch != epoch,
            _ => false,
        };
        for (asker, _) in self.ending.waiting.extract_if(.., is_it) {
            turn.output.replies.push((asker, Reply::Producer(Ok((producer, next)))));
        }
    }

    /// Markers may take long: whoever waits for them is to ask again.
    fn let_go(&mut self, now: Timestamp, turn: &mut Turn) {
        self.answer_end(now, turn);
        for (asker, request) in self.ending.waiting.drain(..) {
            turn.output.replies.push((asker, request.refused(TransactionError::Concurrent)));
        }
    }
}

/// When a transaction has been open for too long.
pub(super) fn timeout(transaction: &Transaction, now: Now) -> Instant {
    let open_for = now.wall.ms_since(transaction.started).max(0).unsigned_abs();
    let timeout = u64::from(transaction.timeout_ms.max(0).unsigned_abs());
    now.instant.plus_ms(timeout.saturating_sub(open_for))
}

/// As `TransactionCoordinator.endTransaction`: the epoch tells a request that comes again from one
/// to end the next transaction.
fn judge(known: &Transaction, request: &EndRequest) -> Result<Verdict, TransactionError> {
    let is_current = request.epoch == known.epoch;
    let came_before = known.producer == request.producer
        && i32::from(known.epoch.0) == i32::from(request.epoch.0) + 1;
    let rotated = known.previous_producer == request.producer
        && request.epoch.0 == i16::MAX - 1
        && known.epoch.0 == 0;
    if known.producer != request.producer && !rotated {
        return Err(TransactionError::InvalidProducerIdMapping);
    }
    let is_known = match known.stage {
        Stage::Ongoing | Stage::Empty => is_current,
        // Its producer has been answered, and ends the next one.
        Stage::Ending(_) if is_current => return Ok(Verdict::Wait),
        Stage::Ending(_) => came_before,
        Stage::Ended(_) => came_before || rotated || is_current,
    };
    if !is_known {
        return Err(TransactionError::ProducerFenced);
    }
    let again = came_before || rotated;
    match known.stage {
        Stage::Ongoing => Ok(Verdict::Begin),
        Stage::Ending(end) if end == request.end => Ok(Verdict::Wait),
        Stage::Ended(end) if again && end == request.end => Ok(Verdict::Done),
        // Nothing was written, as far as the client knows: an abort makes sure of that.
        Stage::Empty | Stage::Ended(_) if !again && request.end == TransactionEnd::Aborted => {
            Ok(Verdict::Begin)
        }
        _ => Err(TransactionError::InvalidState),
    }
}

/// The same for clients whose epoch stays (`endTransactionWithTV1`).
fn judge_earlier(known: &Transaction, request: &EndRequest) -> Result<Verdict, TransactionError> {
    if known.producer != request.producer {
        return Err(TransactionError::InvalidProducerIdMapping);
    }
    if known.epoch != request.epoch {
        return Err(TransactionError::ProducerFenced);
    }
    match known.stage {
        Stage::Ongoing => Ok(Verdict::Begin),
        Stage::Ending(end) if end == request.end => Ok(Verdict::Wait),
        Stage::Ended(end) if end == request.end => Ok(Verdict::Done),
        _ => Err(TransactionError::InvalidState),
    }
}
