//! Clients: what they ask, and what they make of the answers. They know the model, and each of
//! their requests goes to a shard of its own choice.

mod batches;
mod deletions;
mod fetches;
mod groups;
pub(crate) mod mirrors;
mod moves;
pub(crate) mod pins;
mod producers;
pub(crate) mod queues;
mod tiers;
mod topics;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_core::group::request::GroupError;
use corelog_core::id::{
    Instant, LeaderEpoch, Offset, ShardId, Ticket, Timestamp, TopicId, TopicPartition,
};
use corelog_core::io::request::{
    Append, AppendError, Appended, Deletion, Fetch, FoundOffset, Lookup, MetadataError, Move,
    Reply, Request, Target,
};
use corelog_core::log::ReadError;
use corelog_core::metadata::{Image, Outcome};
use corelog_core::transaction::request::TransactionError;

pub use self::batches::Sizes;
use self::fetches::Consumer;
use self::groups::{Asked, Groups};
use self::mirrors::Mirrors;
use self::moves::Mover;
use self::pins::Pinner;
use self::producers::Producer;
use self::queues::Queues;
use self::transactions::Transactions;
use crate::sim::model::{Check, Knowledge, Known, Model, Read, TopicState, Uid};
use crate::sim::rng::Rng;

/// Microseconds after which an answer that could have been given is missing.
const PATIENCE: u64 = 5_000_000;

/// A request that is to be sent.
#[derive(Debug)]
pub struct Asking {
    /// Where to.
    pub home: ShardId,
    /// Its name.
    pub ticket: Ticket,
    /// The request, or `None` to cancel that ticket.
    pub request: Option<Request>,
}

/// An answer as a client sees it.
#[derive(Debug)]
pub enum Answer {
    /// To a produce.
    Produce(Vec<Result<Appended, AppendError>>),
    /// To a fetch, with the bytes.
    Fetch(Vec<Result<Read, ReadError>>),
    /// To a lookup.
    Lookup(Vec<Result<FoundOffset, ReadError>>),
    /// To a deletion of records.
    Delete(Vec<Option<Result<Offset, ReadError>>>),
    /// To moves.
    Move(Vec<Result<(), ReadError>>),
    /// To a command.
    Metadata(Result<Outcome, MetadataError>),
    /// To a question to a group.
    Group(Result<corelog_core::group::request::Reply, GroupError>),
    /// To a question to a coordinator of transactions.
    Transaction(Result<corelog_core::transaction::request::Reply, TransactionError>),
    /// To a worker of a share-partition.
    Queue(Box<Reply>),
}

/// What was asked.
#[derive(Debug)]
enum Wish {
    Produce(Vec<Sending>),
    Fetch {
        fetch: Fetch,
        known: Vec<Known>,
        consumer: Option<usize>,
    },
    Lookup(Vec<(Lookup, Known)>),
    DeleteRecords(Vec<(Deletion, Known)>),
    Cut(Deletion),
    Move(Vec<(Move, Known)>),
    Create(TopicId),
    Delete(TopicId),
    ProducerIds,
    Pin,
    Group(Asked),
    Transaction(transactions::Asked),
    /// A write within a transaction.
    Write(transactions::Asked),
    /// A commit of an offset within a transaction.
    TransactionOffset(transactions::Asked),
    TransactionPast,
    /// A read of committed records by the reader of this partition.
    Committed(usize),
    /// A request of this worker of a share-partition.
    Queue(TopicPartition, usize),
    /// A request for this mirrored topic.
    Mirror(usize),
}

/// A batch on its way.
#[derive(Clone, Copy, Debug)]
struct Sending {
    uid: Uid,
    producer: Option<usize>,
    known: Known,
}

/// A request without an answer.
#[derive(Debug)]
struct Open {
    wish: Wish,
    home: ShardId,
    /// When, at the latest, it could have been answered; microseconds.
    answerable: Option<u64>,
}

/// The clients.
#[derive(Debug)]
pub struct Workload {
    rng: Rng,
    /// What the batches look like.
    pub sizes: Sizes,
    open: BTreeMap<Ticket, Open>,
    /// Cancelled while the answer may have been on its way.
    cancelled: BTreeSet<Ticket>,
    producers: Vec<Producer>,
    consumers: Vec<Consumer>,
    /// Where partitions that are copies go on, and in which epoch.
    copies: BTreeMap<TopicPartition, (i64, i32)>,
    groups: Groups,
    mover: Mover,
    pinner: Pinner,
    /// Those who write in transactions.
    pub(crate) transactions: Transactions,
    /// The share workload, if the run has one.
    pub(crate) queues: Option<Queues>,
    /// The same for mirrors.
    pub(crate) mirrors: Option<Mirrors>,
    /// The choices for tiered topics, if the run has an object store.
    pub(crate) tiers: Option<Rng>,
    tickets: u64,
    uids: u64,
    topics: u64,
    most_topics: u64,
    /// Whether all records go to a few compacted partitions, which makes a backlog common.
    compacts_all: bool,
}

/// What clients may choose from now.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Microseconds.
    pub now: u64,
    /// The time of day.
    pub wall: Timestamp,
    /// How many shards there are.
    pub shards: u16,
    /// How many directories are in use.
    pub directories: u16,
    /// Whether bytes are welcome.
    pub bytes: bool,
}

impl Workload {
    /// The clients of a seed; `largest` is the size of the largest batch that must be taken.
    #[must_use]
    pub fn new(seed: u64, largest: u64) -> Workload {
        let mut rng = Rng::stream(seed, "workload");
        let consumers = (0..rng.within(1..=5)).map(|_| Consumer::default()).collect();
        Workload {
            sizes: Sizes::draw(largest, &mut rng),
            open: BTreeMap::new(),
            cancelled: BTreeSet::new(),
            producers: Vec::new(),
            consumers,
            copies: BTreeMap::new(),
            groups: Groups::new(&mut Rng::stream(seed, "groups")),
            transactions: Transactions::new(&mut Rng::stream(seed, "transactions")),
            mover: Mover::new(&mut Rng::stream(seed, "moves")),
            pinner: Pinner::new(Rng::stream(seed, "pins")),
            queues: None,
            mirrors: None,
            tiers: None,
            tickets: 0,
            uids: 0,
            topics: 0,
            most_topics: rng.within(1..=5),
            compacts_all: seed % 5 == 4,
            rng,
        }
    }

    /// What a client asks next; nothing when there is nothing to do for those whose turn it is.
    pub fn next(&mut self, model: &mut Model, setting: Setting) -> Option<Asking> {
        if self.queues.as_mut().is_some_and(Queues::has_turn) {
            return self.work_on_queue(model, setting);
        }
        if self.mirrors.as_mut().is_some_and(Mirrors::has_turn) {
            return self.work_on_mirror(model, setting);
        }
        if self.tiers.is_some() && model.topics.is_empty() {
            return self.change_topics(model, setting);
        }
        if self.tiers.as_mut().is_some_and(|rng| rng.one_in(30)) {
            return self.change_tiers(setting);
        }
        if self.pinner.has_turn() {
            return self.pin(setting);
        }
        if self.is_for_moves(setting) {
            return self.move_partitions(model, setting);
        }
        if self.is_for_transactions() {
            return self.transactions(model, setting);
        }
        match self.rng.below(100) {
            0..30 if setting.bytes => self.produce(model, setting),
            30..55 if setting.bytes => self.produce_in_order(model, setting),
            55..75 => self.consume(model, setting),
            75..81 => self.fetch_anything(model, setting),
            81..85 => self.look_up(model, setting),
            85..91 => self.groups(model, setting),
            91..95 => self.change_topics(model, setting),
            95..97 => self.allocate_producer(setting),
            97..98 => self.cancel(model),
            98..99 => self.delete(model, setting),
            // No leader truncates what it may have uploaded.
            _ if self.tiers.is_some() => None,
            _ => self.cut(model, setting),
        }
    }

    fn ask(&mut self, setting: Setting, request: Request, wish: Wish) -> Asking {
        self.tickets += 1;
        let ticket = Ticket(self.tickets);
        let home = ShardId(self.rng.below(u64::from(setting.shards)) as u16);
        let answerable = match &wish {
            Wish::Fetch { fetch, .. } => Some(fetch.deadline.0),
            Wish::Produce(_) | Wish::Group(_) | Wish::DeleteRecords(_) | Wish::Cut(_) => None,
            Wish::Transaction(_) | Wish::Write(_) | Wish::Committed(_) | Wish::Mirror(_) => None,
            Wish::TransactionOffset(_) | Wish::TransactionPast | Wish::Queue(..) => None,
            _ => Some(setting.now),
        };
        self.open.insert(ticket, Open { wish, home, answerable });
        Asking { home, ticket, request: Some(request) }
    }

    fn look_up(&mut self, model: &Model, setting: Setting) -> Option<Asking> {
        let parts: Vec<_> = (0..self.rng.within(1..=3))
            .filter_map(|_| {
                let partition = self.any_partition(model)?;
                let current = model.epoch(partition);
                let asked = current + 1 - self.rng.below(current as u64 + 4) as i32;
                let target = match self.rng.below(6) {
                    0 => Target::Earliest,
                    1 => Target::Latest,
                    2 => Target::MaxTimestamp,
                    3 => Target::EpochEnd(LeaderEpoch(asked)),
                    4 if self.rng.one_in(8) => Target::LatestTiered,
                    _ => Target::At(self.sizes.time(setting.wall, &mut self.rng)),
                };
                let epoch = self.rng.one_in(8).then_some(LeaderEpoch(asked));
                let lookup = Lookup {
                    partition,
                    epoch,
                    target,
                    isolation: Default::default(),
                    reader: Default::default(),
                };
                Some((lookup, model.known(partition)))
            })
            .collect();
        let request = Request::Lookup(parts.iter().map(|(lookup, _)| *lookup).collect());
        Some(self.ask(setting, request, Wish::Lookup(parts)))
    }

    fn any_partition(&mut self, model: &Model) -> Option<TopicPartition> {
        let state = if self.rng.one_in(50) { TopicState::Gone } else { TopicState::Live };
        let partitions = model.partitions(state);
        (!partitions.is_empty()).then(|| self.rng.pick(&partitions))
    }

    fn cancel(&mut self, model: &mut Model) -> Option<Asking> {
        let tickets: Vec<Ticket> = self.open.keys().copied().collect();
        let ticket = *tickets.get(self.rng.below(tickets.len().max(1) as u64) as usize)?;
        let open = self.open.get(&ticket)?;
        let home = open.home;
        match &open.wish {
            Wish::Create(_) | Wish::Delete(_) | Wish::ProducerIds | Wish::Pin => return None,
            Wish::Group(_) | Wish::Cut(_) | Wish::Move(_) | Wish::Mirror(_) => return None,
            Wish::Transaction(_) | Wish::Write(_) | Wish::Committed(_) => return None,
            Wish::TransactionOffset(_) | Wish::TransactionPast => return None,
            Wish::Lookup(_) | Wish::DeleteRecords(_) => {}
            &Wish::Queue(partition, who) => self.queue(partition).abandon(who),
            Wish::Fetch { consumer, .. } => {
                if let Some(consumer) = consumer {
                    self.consumers[*consumer].idle();
                }
            }
            Wish::Produce(parts) => {
                let parts = parts.clone();
                for sending in parts {
                    model.lose(sending.uid);
                    self.unanswered(model, sending);
                }
            }
        }
        self.open.remove(&ticket);
        self.cancelled.insert(ticket);
        Some(Asking { home, ticket, request: None })
    }

    /// A request is answered.
    pub fn answered(
        &mut self,
        model: &mut Model,
        now: u64,
        ticket: Ticket,
        answer: Answer,
    ) -> Check {
        let Some(open) = self.open.remove(&ticket) else {
            if self.cancelled.remove(&ticket) {
                return Ok(());
            }
            return Err(format!("{ticket:?} was not asked, or is answered twice: {answer:?}"));
        };
        self.take_answer(model, now, open.wish, answer)
    }

    fn take_answer(&mut self, model: &mut Model, now: u64, wish: Wish, answer: Answer) -> Check {
        match (wish, answer) {
            (Wish::Produce(parts), Answer::Produce(results)) if parts.len() == results.len() => {
                let mut checks = parts.into_iter().zip(results);
                checks.try_for_each(|(sending, result)| self.produced(model, sending, &result, now))
            }
            (Wish::Fetch { fetch, known, consumer }, Answer::Fetch(results))
                if fetch.parts.len() == results.len() =>
            {
                self.fetched(model, &fetch, &known, consumer, &results)
            }
            (Wish::Lookup(parts), Answer::Lookup(results)) if parts.len() == results.len() => {
                let mut checks = parts.into_iter().zip(results);
                checks.try_for_each(|((lookup, known), result)| {
                    match model.is_steady(lookup.partition, known) {
                        true => model.looked_up(&lookup, known, Knowledge::Partial, &result),
                        false => Ok(()),
                    }
                })
            }
            (Wish::DeleteRecords(parts), Answer::Delete(results))
                if parts.len() == results.len() =>
            {
                let mut checks = parts.into_iter().zip(results);
                checks.try_for_each(|((deletion, known), r)| model.deleted(&deletion, known, &r))
            }
            (Wish::Cut(deletion), Answer::Delete(results)) if results.len() == 1 => {
                self.was_cut(model, &deletion, &results[0])
            }
            (Wish::Move(parts), Answer::Move(results)) if parts.len() == results.len() => {
                let mut checks = parts.into_iter().zip(results);
                checks.try_for_each(|((one, known), told)| model.move_answered(&one, known, told))
            }
            (Wish::Create(id), Answer::Metadata(result)) => topics::created(model, id, &result),
            (Wish::Delete(id), Answer::Metadata(result)) => topics::deleted(model, id, &result),
            (Wish::ProducerIds, Answer::Metadata(result)) => self.allocated(model, &result),
            (Wish::Pin, Answer::Metadata(result)) => pins::pinned(model, &result),
            (Wish::Group(asked), Answer::Group(answer)) => {
                self.group_answered(model, now, asked, answer)
            }
            (Wish::Transaction(of), Answer::Transaction(told)) => self.coordinated(of, told, now),
            (Wish::Write(asked), Answer::Produce(results)) if results.len() == 1 => {
                self.wrote(asked, &results[0])
            }
            (Wish::TransactionPast, Answer::Produce(_)) => {
                self.wrote_past();
                Ok(())
            }
            (Wish::TransactionOffset(of), Answer::Group(told)) => self.offset_committed(of, &told),
            (Wish::Committed(index), Answer::Fetch(results)) if results.len() == 1 => {
                self.followed(index, &results[0])
            }
            (Wish::Queue(partition, who), Answer::Queue(reply)) => {
                self.queue(partition).on_reply(who, (*reply, now), true).map(drop)
            }
            (Wish::Mirror(index), answer) => self.mirrors().on_answer(index, answer).map(drop),
            (wish, answer) => Err(format!("{wish:?} is answered {answer:?}")),
        }
    }

    /// The broker is gone, and with it every open request.
    pub fn restart(&mut self, model: &mut Model) {
        for (_, open) in std::mem::take(&mut self.open) {
            if let Wish::Queue(partition, who) = open.wish {
                self.queue(partition).abandon(who);
            }
            if let Wish::Produce(parts) = open.wish {
                for sending in parts {
                    self.unanswered(model, sending);
                }
            }
        }
        self.consumers.iter_mut().for_each(Consumer::idle);
        self.groups.restart();
        self.transactions.restart();
    }

    /// The broker has told which topics there are.
    pub fn learn(&mut self, image: Arc<Image>) {
        self.groups.image = image;
    }

    /// Whether nothing is open.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Every answer that could have been given has been given.
    pub fn check_prompt(&self, now: u64) -> Check {
        let late = self.open.iter().find(|(_, open)| {
            open.answerable.is_some_and(|answerable| answerable + PATIENCE < now)
        });
        match late {
            Some((ticket, open)) => Err(format!("{ticket:?} is not answered: {open:?}")),
            None => Ok(()),
        }
    }

    /// What must be written cannot be yet: the patience with it starts anew.
    pub fn excuse_commands(&mut self, now: u64) {
        for open in self.open.values_mut() {
            if matches!(
                open.wish,
                Wish::Create(_) | Wish::Delete(_) | Wish::ProducerIds | Wish::Pin
            ) {
                open.answerable = Some(now);
            }
        }
    }

    /// An append to `partition` is acknowledged: fetches that wait for it can be answered.
    fn wake_readers(&mut self, partition: TopicPartition, end: i64, now: u64) {
        for open in self.open.values_mut() {
            let Wish::Fetch { fetch, .. } = &open.wish else { continue };
            let waits = |part: &corelog_core::io::request::FetchPart| {
                part.partition == partition && part.offset.0 < end
            };
            if fetch.min_bytes <= 1 && fetch.parts.iter().any(waits) {
                open.answerable = open.answerable.map(|answerable| answerable.min(now));
            }
        }
    }
}

fn append(model: &mut Model, uid: Uid) -> Append {
    model.send(uid);
    let batch = &model.batches[&uid];
    let append = Append::new(batch.partition, batch.header, batch.bytes.clone());
    Append { offsets: model.offsets(uid), ..append }
}

fn deadline(now: u64, ms: u64) -> Instant {
    Instant(now).plus_ms(ms)
}
