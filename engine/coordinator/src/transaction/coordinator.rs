//! The transactional ids of one partition of `__transaction_state`, and what is on its way to the
//! log and to other partitions.

mod begin;
mod end;
mod invariants;
mod memory;
mod skipped;
mod timers;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use crate::group::coordinator::BatchNumber;
use crate::id::{Instant, LeaderEpoch, Now, ProducerId, TopicPartition};
use crate::limits::Limit;
use crate::metadata::Image;
use crate::metadata::command::ProducerIdBlock;
use crate::producer::Decision;
use crate::record::BatchHeader;
use crate::transaction::record::Record;
use crate::transaction::request::{
    AddRequest, Added, Asker, Listing, Missing, PartitionName, Reply, Request, TransactionError,
};
use crate::transaction::state::{Stage, Transaction, TransactionalId};
use end::{Progress, timeout};
use timers::{Timer, Timers};

/// Milliseconds after which something is tried again that could not be written.
const RETRY_MS: u64 = 500;
/// Ids in one answer to [`Request::List`].
pub const LISTED: usize = 5_000;

/// Bounds and times of transactions. Times are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSettings {
    /// The longest that one may be open (`transaction.max.timeout.ms`).
    pub max_timeout_ms: i32,
    /// After which an id that nobody uses is forgotten (`transactional.id.expiration.ms`).
    pub expiration_ms: u64,
    /// How often that is looked after
    /// (`transaction.remove.expired.transaction.cleanup.interval.ms`).
    pub expiry_interval_ms: u64,
    /// Bytes of memory for the ids of all coordinators (`transactional.id.memory.bytes`; ours).
    pub memory_bytes: u64,
}

impl Default for TransactionSettings {
    /// Kafka's defaults.
    fn default() -> TransactionSettings {
        TransactionSettings {
            max_timeout_ms: 900_000,
            expiration_ms: 7 * 24 * 3_600_000,
            expiry_interval_ms: 3_600_000,
            memory_bytes: 512 << 20,
        }
    }
}

/// What a step wants.
#[derive(Debug, Default)]
pub struct Output {
    /// To be appended together, behind all earlier batches.
    pub batch: Option<(BatchNumber, Vec<Record>)>,
    /// To be sent now.
    pub replies: Vec<(Asker, Reply)>,
    /// Markers to be written, for [`TransactionCoordinator::marked`].
    pub markers: Vec<Markers>,
    /// Whether more producer ids are wanted, for [`TransactionCoordinator::take_ids`].
    pub wants_ids: bool,
    /// Limits that have refused a request.
    pub limits: Vec<Limit>,
}

/// The marker of a transaction, and where it goes.
#[derive(Clone, Debug)]
pub struct Markers {
    /// Whose transaction has ended.
    pub id: TransactionalId,
    /// Which of its transactions.
    pub number: EndingNumber,
    /// The marker's header.
    pub header: BatchHeader,
    /// The marker.
    pub batch: Bytes,
    /// Its transaction protocol.
    pub decided: Decision,
    /// The partitions that are to know.
    pub partitions: Vec<TopicPartition>,
}

/// Numbers the transactions that a coordinator ends, so that an answer to a marker counts only for
/// the transaction of that marker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EndingNumber(u64);

/// What became of a marker on a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marked {
    /// It is durable, or the transaction is over there without one.
    Over,
    /// It could not be written.
    Not,
}

/// A transactional id.
#[derive(Debug)]
struct Held {
    transaction: Transaction,
    /// The batch that says so.
    changed: BatchNumber,
    /// While it ends.
    ending: Ending,
}

/// What a transaction waits for that is to end, and who waits for it.
#[derive(Debug, Default)]
struct Ending {
    progress: Progress,
    /// Whether its markers have taken so long that requests no longer wait for them.
    is_late: bool,
    waiting: Vec<(Asker, Request)>,
}

#[derive(Debug)]
struct InFlight {
    number: BatchNumber,
    before: Vec<(TransactionalId, Before)>,
    then: Vec<Then>,
}

/// What an id was before a change, and the batch that says so; `None` if it was not.
type Before = Option<(Transaction, BatchNumber)>;

/// What follows once a batch is durable.
#[derive(Debug)]
enum Then {
    Answer(Asker, Request, Reply),
    /// This transaction's partitions are to know how it has ended.
    Mark(TransactionalId),
}

/// One step.
#[derive(Default)]
struct Turn {
    records: Vec<Record>,
    before: Vec<(TransactionalId, Before)>,
    then: Vec<Then>,
    output: Output,
}

/// The coordinator of one partition.
#[derive(Debug)]
pub struct TransactionCoordinator {
    settings: TransactionSettings,
    /// The partition's leader epoch.
    epoch: LeaderEpoch,
    image: Arc<Image>,
    held: BTreeMap<TransactionalId, Held>,
    /// Bytes of memory charged for `held`.
    charged: u64,
    /// The part of `charged` for the partitions of unfinished transactions.
    partition_bytes: u64,
    /// Those that were open or ending when they were read.
    unfinished: BTreeSet<TransactionalId>,
    stale: skipped::StaleProducers,
    in_flight: VecDeque<InFlight>,
    next: u64,
    last_ending: EndingNumber,
    /// Milliseconds that requests wait for markers; `None` for as long as those take.
    marker_wait_ms: Option<u64>,
    timers: Timers,
    /// Where the look for ids that nobody uses goes on.
    expire_from: TransactionalId,
    ids: ProducerIdBlock,
    /// Ids below which more are asked for: a tenth of the block, whose rest the next one replaces.
    few_ids: u64,
    /// Whether more have been asked for, and who waits for them.
    awaits_ids: bool,
    without_id: Vec<(Asker, Request)>,
}

impl TransactionCoordinator {
    /// One that knows of no ids, of a partition in this leader epoch.
    #[must_use]
    pub fn new(
        settings: TransactionSettings,
        epoch: LeaderEpoch,
        marker_wait_ms: Option<u64>,
    ) -> TransactionCoordinator {
        TransactionCoordinator {
            settings,
            epoch,
            image: Arc::default(),
            held: BTreeMap::new(),
            charged: 0,
            partition_bytes: 0,
            unfinished: BTreeSet::new(),
            stale: skipped::StaleProducers::default(),
            in_flight: VecDeque::new(),
            next: 0,
            last_ending: EndingNumber::default(),
            marker_wait_ms,
            timers: Timers::default(),
            expire_from: TransactionalId::default(),
            ids: ProducerIdBlock::new(ProducerId(0), ProducerId(0)),
            few_ids: 1,
            awaits_ids: false,
            without_id: Vec::new(),
        }
    }

    /// Takes note of the topics that there are; older news than what is known is passed over.
    pub fn learn(&mut self, image: &Arc<Image>) {
        if image.version() >= self.image.version() {
            self.image = image.clone();
        }
    }

    /// Takes in a record that is durable, while the partition is read.
    pub fn replay(&mut self, Record { id, transaction }: Record) {
        self.charge(&id, transaction.as_ref());
        match transaction {
            Some(transaction) => {
                self.stale.note_read(transaction.producer);
                match transaction.stage {
                    Stage::Ongoing | Stage::Ending(_) => _ = self.unfinished.insert(id.clone()),
                    Stage::Empty | Stage::Ended(_) => _ = self.unfinished.remove(&id),
                }
                let (changed, ending) = (BatchNumber(0), Ending::default());
                self.held.insert(id, Held { transaction, changed, ending });
            }
            None => _ = self.held.remove(&id),
        }
    }

    /// All records are read: time begins to count, and what was ending goes on to.
    pub fn loaded(&mut self, now: Now) -> Output {
        let every = self.settings.expiry_interval_ms;
        self.timers.set(Timer::Expiry, now.instant.plus_ms(every));
        for id in std::mem::take(&mut self.unfinished) {
            // One at a time, as other timers.
            match self.held.get(&id).map(|held| held.transaction.stage) {
                Some(Stage::Ending(_)) => self.timers.set(Timer::Mark(id), now.instant),
                Some(Stage::Ongoing) => self.set_timeout(&id, now),
                _ => {}
            }
        }
        let wants_ids = !std::mem::replace(&mut self.awaits_ids, true);
        Output { wants_ids, ..Output::default() }
    }

    /// Decides about a request; the answer may come with any later output.
    pub fn request(&mut self, now: Now, asker: Asker, request: Request) -> Output {
        self.turn(|this, turn| this.decide(now, asker, request, turn))
    }

    /// There are more producer ids, or none at the moment.
    pub fn take_ids(&mut self, now: Now, ids: Option<ProducerIdBlock>) -> Output {
        self.awaits_ids = false;
        let waiting = std::mem::take(&mut self.without_id);
        let Some(ids) = ids else {
            let refuse = |(asker, request): (Asker, Request)| {
                (asker, request.refused(TransactionError::LoadInProgress))
            };
            let replies = waiting.into_iter().map(refuse).collect();
            return Output { replies, ..Output::default() };
        };
        (self.few_ids, self.ids) = ((ids.left() / 10).max(1), ids);
        self.turn(|this, turn| {
            for (asker, request) in waiting {
                this.decide(now, asker, request, turn);
            }
        })
    }

    fn decide(&mut self, now: Now, asker: Asker, request: Request, turn: &mut Turn) {
        let result = match &request {
            Request::Init(init) => self.init(now, asker, init, turn),
            Request::Add(add) => self.add(now, asker, add, turn),
            Request::End(end) => self.end(now, asker, end, turn),
            Request::Describe(id) => {
                let held = self.held.get(id).ok_or(TransactionError::NotFound);
                held.map(|held| Some(Reply::Described(Ok(Box::new(held.transaction.clone())))))
            }
            Request::List { after } => Ok(Some(Reply::Listed(self.list(after)))),
        };
        // Without a reply, it waits for something.
        let reply = result.unwrap_or_else(|error| Some(request.refused(error)));
        turn.output.replies.extend(reply.map(|reply| (asker, reply)));
    }

    fn add(
        &mut self,
        now: Now,
        asker: Asker,
        add: &AddRequest,
        turn: &mut Turn,
    ) -> Result<Option<Reply>, TransactionError> {
        let held = self.held.get(&add.id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        let transaction = &held.transaction;
        if transaction.producer == add.producer && add.epoch < transaction.epoch {
            return Err(TransactionError::ProducerFenced);
        }
        if let Stage::Ending(_) = transaction.stage {
            return self.wait(&add.id, asker, Request::Add(add.clone()));
        }
        if transaction.producer != add.producer {
            return Err(TransactionError::InvalidProducerIdMapping);
        }
        if transaction.epoch != add.epoch {
            return Err(TransactionError::ProducerFenced);
        }
        if add.opens_mirrored(&self.image) {
            return Err(TransactionError::NotAvailable);
        }
        let is_open = transaction.stage == Stage::Ongoing;
        let has = |name: &PartitionName| is_open && transaction.partitions.contains(name);
        let missing = (0..).zip(&add.partitions).filter(|(_, name)| !has(name));
        let missing: Vec<u32> = missing.map(|(place, _)| place).collect();
        let reply = match add.missing {
            Missing::Added { raises_epoch } if !missing.is_empty() || !is_open => {
                self.check_growth(transaction, turn)?;
                let next = transaction.with(&add.partitions, raises_epoch, now.wall);
                self.change(&add.id, Some(next), turn);
                if !is_open {
                    self.set_timeout(&add.id, now);
                }
                Reply::Added(Ok(Added { missing: Vec::new() }))
            }
            _ => Reply::Added(Ok(Added { missing })),
        };
        let changed = self.held.get(&add.id).map_or(BatchNumber(0), |held| held.changed);
        Ok(self.reply_once_durable(changed, asker, Request::Add(add.clone()), reply, turn))
    }

    /// Has a reply wait until this batch is durable; gives it back if it is.
    fn reply_once_durable(
        &mut self,
        changed: BatchNumber,
        asker: Asker,
        request: Request,
        reply: Reply,
        turn: &mut Turn,
    ) -> Option<Reply> {
        let at = self.in_flight.binary_search_by_key(&changed, |batch| batch.number);
        let then = match at {
            Ok(at) => &mut self.in_flight[at].then,
            Err(_) if changed.0 > self.next => &mut turn.then,
            Err(_) => return Some(reply),
        };
        then.push(Then::Answer(asker, request, reply));
        None
    }

    fn list(&self, after: &TransactionalId) -> Vec<Listing> {
        let listing = |(id, held): (&TransactionalId, &Held)| Listing {
            id: id.clone(),
            producer: held.transaction.producer,
            stage: held.transaction.stage,
            started: held.transaction.started,
        };
        let behind = self.held.range((Bound::Excluded(after.clone()), Bound::Unbounded));
        behind.take(LISTED).map(listing).collect()
    }

    /// Has a request wait for the end of a transaction.
    fn wait(
        &mut self,
        id: &TransactionalId,
        asker: Asker,
        request: Request,
    ) -> Result<Option<Reply>, TransactionError> {
        let held = self.held.get_mut(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        if held.ending.is_late {
            return Err(TransactionError::Concurrent);
        }
        held.ending.waiting.push((asker, request));
        Ok(None)
    }

    /// An id is this from now on; `None` if it is gone.
    fn change(&mut self, id: &TransactionalId, to: Option<Transaction>, turn: &mut Turn) {
        self.check_change(id, to.as_ref());
        self.charge(id, to.as_ref());
        let changed = BatchNumber(self.next + 1);
        turn.records.push(Record { id: id.clone(), transaction: to.clone() });
        let before = match (self.held.get_mut(id), to) {
            (Some(held), Some(to)) => {
                let before = std::mem::replace(&mut held.changed, changed);
                Some((std::mem::replace(&mut held.transaction, to), before))
            }
            (None, Some(transaction)) => {
                let ending = Ending::default();
                self.held.insert(id.clone(), Held { transaction, changed, ending });
                None
            }
            (_, None) => self.held.remove(id).map(|held| (held.transaction, held.changed)),
        };
        turn.before.push((id.clone(), before));
    }

    /// A batch is durable, and all before it.
    pub fn durable(&mut self, now: Now, number: BatchNumber) -> Output {
        let behind = self.in_flight.partition_point(|batch| batch.number <= number);
        let done: Vec<InFlight> = self.in_flight.drain(..behind).collect();
        self.turn(|this, turn| {
            for then in done.into_iter().flat_map(|batch| batch.then) {
                match then {
                    Then::Answer(asker, _, reply) => turn.output.replies.push((asker, reply)),
                    Then::Mark(id) => this.mark(&id, now, turn),
                }
            }
        })
    }

    /// A batch, and all behind it, will not be appended: ids are what they were.
    pub fn failed(&mut self, now: Now, number: BatchNumber, error: TransactionError) -> Output {
        let from = self.in_flight.partition_point(|batch| batch.number < number);
        let failed: Vec<InFlight> = self.in_flight.drain(from..).collect();
        let mut output = Output::default();
        for batch in failed.into_iter().rev() {
            for (id, before) in batch.before.into_iter().rev() {
                self.restore(&id, before, now, error, &mut output);
            }
            output.replies.extend(batch.then.into_iter().filter_map(|then| match then {
                Then::Answer(asker, request, _) => Some((asker, request.refused(error))),
                Then::Mark(_) => None,
            }));
        }
        output
    }

    fn restore(
        &mut self,
        id: &TransactionalId,
        before: Before,
        now: Now,
        error: TransactionError,
        output: &mut Output,
    ) {
        self.charge(id, before.as_ref().map(|(transaction, _)| transaction));
        let held = self.held.remove(id);
        self.timers.cancel(&Timer::Markers(id.clone()));
        let waiting = held.map(|held| held.ending.waiting).unwrap_or_default();
        let refuse = |(asker, request): (Asker, Request)| (asker, request.refused(error));
        output.replies.extend(waiting.into_iter().map(refuse));
        let Some((transaction, changed)) = before else { return };
        // What it wanted it will want again, and not at once.
        let soon = now.instant.plus_ms(RETRY_MS);
        match transaction.stage {
            Stage::Ongoing => {
                let late = timeout(&transaction, now).max(soon);
                self.timers.set(Timer::Timeout(id.clone()), late);
            }
            Stage::Ending(_) => self.timers.set(Timer::Markers(id.clone()), soon),
            Stage::Empty | Stage::Ended(_) => {}
        }
        // Only the complete record replaces a prepare record, and only after the last marker.
        let is_marked = matches!(transaction.stage, Stage::Ending(_));
        let progress = if is_marked { Progress::Marked } else { Progress::Unsent };
        let ending = Ending { progress, ..Ending::default() };
        self.held.insert(id.clone(), Held { transaction, changed, ending });
    }

    /// Runs a step, and puts what it leaves behind on its way.
    fn turn(&mut self, step: impl FnOnce(&mut TransactionCoordinator, &mut Turn)) -> Output {
        let mut turn = Turn::default();
        step(self, &mut turn);
        let Turn { records, before, then, mut output } = turn;
        assert!(then.is_empty() || !records.is_empty(), "{then:?} waits for no record");
        if !records.is_empty() {
            self.next += 1;
            let number = BatchNumber(self.next);
            self.in_flight.push_back(InFlight { number, before, then });
            output.batch = Some((number, records));
        }
        output
    }

    /// When [`tick`](Self::tick) has something to do, if nothing else happens before.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.timers.next()
    }
}
