//! The groups of one partition of `__consumer_offsets`, and what is on its way to the log.

mod ask;
mod commit;
mod ends;
mod foreign;
mod invariants;
mod look;
mod orphans;
mod outcome;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::group::history::{Cause, Event, History, Rebalance};
use crate::group::lookup::{Lookup, Matched};
use crate::group::name::{GroupId, MemberId};
use crate::group::offsets::Offsets;
use crate::group::pending::PendingOffsets;
use crate::group::protocol::classic::ClassicGroup;
use crate::group::protocol::consumer::{self, ConsumerGroup};
use crate::group::protocol::{Before, Kind, Then, Turn};
use crate::group::record::{Committed, OffsetKey, Record};
use crate::group::request::{Asker, GroupError, Reply, Within};
use crate::group::settings::GroupSettings;
use crate::group::timers::{Timer, Timers};
use crate::id::{Instant, Now, ProducerId};
use crate::limits::Limit;
use crate::metadata::Image;
use crate::record::TransactionEnd;

/// The number of a batch of records, in the order in which they are to be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BatchNumber(pub u64);

/// What a step wants.
#[derive(Debug, Default)]
pub struct Output {
    /// To be appended together, behind all earlier batches.
    pub batch: Option<(BatchNumber, Vec<Record>)>,
    /// To be sent now.
    pub replies: Vec<(Asker, Reply)>,
    /// Rebalances that have come to an end.
    pub rebalances: Vec<(GroupId, Rebalance)>,
    /// Patterns to be looked up, for [`GroupCoordinator::matched`].
    pub lookups: Vec<Lookup>,
    /// Limits that have refused a request.
    pub limits: Vec<Limit>,
    /// The transaction that the batch is part of.
    pub within: Option<Within>,
}

/// Groups by their ids.
type Groups = BTreeMap<GroupId, Group>;

/// One group. A group that only has offsets is a classic one that nobody ever joined.
#[derive(Clone, Debug)]
struct Group {
    kind: Kind,
    offsets: Offsets,
    history: History,
}

#[derive(Debug)]
struct InFlight {
    number: BatchNumber,
    /// Offsets count once the batch is durable; groups are what it says already.
    offsets: Vec<(OffsetKey, Option<Committed>)>,
    /// The transaction with which they do, if not then.
    producer: Option<ProducerId>,
    then: Vec<Then>,
    /// How many of those came with it; the others only wait for it.
    own: usize,
    /// Groups that the batch forgets.
    forgotten: Vec<(GroupId, Group)>,
    /// How to undo what the batch has changed already.
    before: Vec<Before>,
}

/// The coordinator of one partition.
#[derive(Debug)]
pub struct GroupCoordinator {
    settings: GroupSettings,
    image: Arc<Image>,
    groups: Groups,
    foreign: foreign::ForeignState,
    orphans: orphans::Orphans,
    pending: PendingOffsets,
    timers: Timers,
    in_flight: VecDeque<InFlight>,
    next: u64,
    /// Where the look for what has expired goes on.
    expire_from: GroupId,
}

impl GroupCoordinator {
    /// One that knows of no groups.
    #[must_use]
    pub fn new(settings: GroupSettings) -> GroupCoordinator {
        GroupCoordinator {
            settings,
            image: Arc::default(),
            groups: BTreeMap::new(),
            foreign: foreign::ForeignState::default(),
            orphans: orphans::Orphans::default(),
            pending: PendingOffsets::default(),
            timers: Timers::default(),
            in_flight: VecDeque::new(),
            next: 0,
            expire_from: GroupId::default(),
        }
    }

    /// Takes note of the topics that there are and of groups' own times; older news than what is
    /// known is passed over.
    pub fn learn(&mut self, image: &Arc<Image>) {
        if image.version() >= self.image.version() {
            self.image = image.clone();
        }
    }

    /// Takes in a record that is durable, while the partition is read; `within` is the producer of
    /// the transaction that it is part of.
    pub fn replay(&mut self, record: Record, within: Option<ProducerId>, now: Now) {
        let id = record.group().clone();
        match record {
            Record::Offset(key, committed) => self.written(within, key, committed, now),
            Record::ClassicGroup(_, Some(value)) => {
                self.set_kind(&id, Kind::Classic(ClassicGroup::load(id.clone(), value)));
            }
            Record::ClassicGroup(_, None) => {
                if matches!(self.groups.get(&id), Some(Group { kind: Kind::Classic(_), .. })) {
                    end_kind(&mut self.groups, &id, now);
                }
            }
            Record::GroupEpoch(_, None) => {
                if matches!(self.groups.get(&id), Some(Group { kind: Kind::Consumer(_), .. })) {
                    end_kind(&mut self.groups, &id, now);
                }
            }
            Record::Foreign(_, record) => self.foreign.replay(id, &record),
            record => self.replay_consumer(&id, &record),
        }
    }

    /// A consumer group begins with whichever of its records comes first.
    fn replay_consumer(&mut self, id: &GroupId, record: &Record) {
        let is_there = matches!(self.groups.get(id), Some(Group { kind: Kind::Consumer(_), .. }));
        if !is_there && !record.is_removal() {
            self.set_kind(id, Kind::Consumer(ConsumerGroup::new(id.clone())));
        }
        if let Some(Group { kind: Kind::Consumer(group), .. }) = self.groups.get_mut(id) {
            group.apply(record);
        }
    }

    fn set_kind(&mut self, id: &GroupId, kind: Kind) {
        match self.groups.get_mut(id) {
            Some(group) => group.kind = kind,
            None => {
                self.groups.insert(id.clone(), Group::of(kind));
            }
        }
    }

    /// An offset is durable: it counts, or will with its transaction.
    fn written(
        &mut self,
        within: Option<ProducerId>,
        key: OffsetKey,
        committed: Option<Committed>,
        now: Now,
    ) {
        match (within, committed) {
            (Some(producer), Some(committed)) => {
                let id = &key.group;
                self.groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone(), now));
                self.pending.add(producer, key, committed);
            }
            (_, committed) => {
                self.pending.replaced(&key, committed.as_ref());
                self.apply_offset(key, committed, now);
            }
        }
    }

    /// A transaction has ended on the partition.
    pub fn transaction_ended(&mut self, producer: ProducerId, end: TransactionEnd, now: Now) {
        if end == TransactionEnd::Committed {
            self.pending.counts(producer);
        }
        for (key, committed) in self.pending.end(producer) {
            if end == TransactionEnd::Committed {
                self.apply_offset(key, Some(committed), now);
            }
        }
    }

    fn apply_offset(
        &mut self,
        OffsetKey { group: id, topic, partition }: OffsetKey,
        committed: Option<Committed>,
        now: Now,
    ) {
        match committed {
            Some(committed) => {
                let group = self.groups.entry(id.clone()).or_insert_with(|| Group::new(id, now));
                group.offsets.set(topic, partition, committed);
            }
            None => {
                let Some(group) = self.groups.get_mut(&id) else { return };
                group.offsets.remove(&topic, partition);
                outcome::remove_if_unused(&mut self.groups, &self.pending, &id);
            }
        }
    }

    /// All records are read: time begins to count.
    pub fn loaded(&mut self, now: Now) -> Output {
        let every = self.settings.expiry_interval_ms;
        self.timers.set(Timer::Expiry, now.instant.plus_ms(every));
        // A coordinator that knows of no topics has not been told.
        if self.image.version() > 0 {
            self.topics_deleted(now);
        }
        self.turn(now, |groups, turn| {
            groups.values_mut().for_each(|group| group.resume(turn));
        })
    }

    /// When [`tick`](Self::tick) has something to do, if nothing else happens before.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        self.timers.next()
    }

    /// Time has passed. One thing happens; there may be more.
    pub fn tick(&mut self, now: Now) -> Output {
        let Some(timer) = self.timers.due(now.instant) else { return Output::default() };
        if let Timer::Session(id, member) = &timer
            && matches!(self.groups.get(id), Some(Group { kind: Kind::Consumer(_), .. }))
        {
            // Many may have gone together; they go in one step.
            let mut silent = self.timers.due_sessions(id, now.instant);
            silent.insert(member.clone());
            return self.turn(now, |groups, turn| {
                if let Some(group) = groups.get_mut(id) {
                    consumer::remove(&mut group.kind, &silent, Cause::SessionTimedOut, turn);
                }
            });
        }
        let (id, member) = match timer.clone() {
            Timer::Expiry => return self.expire(now),
            Timer::Orphans => return self.remove_orphans(now),
            Timer::Join(id) | Timer::Sync(id) => (id, MemberId::default()),
            Timer::Session(id, member)
            | Timer::Revocation(id, member)
            | Timer::Rejoin(id, member)
            | Timer::Resync(id, member) => (id, member),
        };
        self.turn(now, |groups, turn| {
            if let Some(group) = groups.get_mut(&id) {
                group.time_is_over(&timer, &member, turn);
            }
        })
    }

    /// A pattern was looked up.
    pub fn matched(&mut self, now: Now, matched: Matched) -> Output {
        let Matched { group, regex, found, checked } = matched;
        self.turn(now, |groups, turn| {
            if let Some(Group { kind: Kind::Consumer(group), .. }) = groups.get_mut(&group) {
                group.matched(&regex, found, &checked, turn);
            }
        })
    }

    /// A batch is durable, and all before it.
    pub fn durable(&mut self, now: Now, number: BatchNumber) -> Output {
        let behind = self.in_flight.partition_point(|batch| batch.number <= number);
        let done: Vec<InFlight> = self.in_flight.drain(..behind).collect();
        let mut then = Vec::new();
        for batch in done {
            for (key, committed) in batch.offsets {
                self.written(batch.producer, key, committed, now);
            }
            then.extend(batch.then);
        }
        self.turn(now, |groups, turn| {
            then.into_iter().for_each(|then| outcome::go_on(groups, then, turn));
        })
    }

    /// A batch, and all behind it, will not be appended. With those nothing is wrong, unless it is
    /// with the partition: whoever asked for them may ask again.
    pub fn failed(&mut self, now: Now, number: BatchNumber, error: GroupError) -> Output {
        let before = self.in_flight.partition_point(|batch| batch.number < number);
        let failed: Vec<InFlight> = self.in_flight.drain(before..).collect();
        let behind = match error {
            GroupError::NotCoordinator => error,
            _ => GroupError::CoordinatorNotAvailable,
        };
        self.turn(now, |groups, turn| {
            let (mut then, mut restored) = (Vec::new(), BTreeSet::new());
            for batch in failed.into_iter().rev() {
                let error = if batch.number == number { error } else { behind };
                for (id, group) in batch.forgotten {
                    // Whoever has begun a new one meanwhile has not committed to it.
                    let offsets = group.offsets.clone();
                    groups.entry(id).and_modify(|now| now.offsets = offsets).or_insert(group);
                }
                restored.extend(batch.before.iter().map(|before| before.group().clone()));
                outcome::take_back(groups, batch.before, error, turn);
                let errors = (0..).map(|at| if at < batch.own { error } else { behind });
                then.extend(batch.then.into_iter().zip(errors));
            }
            for id in restored {
                if let Some(group) = groups.get_mut(&id) {
                    group.restored(turn);
                }
            }
            for (then, error) in then {
                outcome::give_up(groups, then, error, turn);
            }
        })
    }

    /// Runs a step, and puts what it leaves behind on its way.
    fn turn(&mut self, now: Now, step: impl FnOnce(&mut Groups, &mut Turn<'_>)) -> Output {
        let mut turn = Turn {
            now,
            settings: &self.settings,
            image: &self.image,
            pending: &self.pending,
            timers: &mut self.timers,
            records: Vec::new(),
            then: Vec::new(),
            replies: Vec::new(),
            before: Vec::new(),
            lookups: Vec::new(),
            events: Vec::new(),
            limits: Vec::new(),
            within: None,
        };
        step(&mut self.groups, &mut turn);
        let Turn { records, then, replies, before, lookups, events, limits, within, .. } = turn;
        let rebalances = self.note(now, events, &before);
        let output = self.submit(records, then, replies, Undo { before, forgotten: Vec::new() });
        if let Some(last) = self.in_flight.back_mut().filter(|_| output.batch.is_some()) {
            last.producer = within.as_ref().map(|within| within.producer);
        }
        Output { rebalances, lookups, limits, within, ..output }
    }

    /// Takes note of what has happened to groups; the rebalances that have ended with that.
    fn note(
        &mut self,
        now: Now,
        events: Vec<(GroupId, Event)>,
        changed: &[Before],
    ) -> Vec<(GroupId, Rebalance)> {
        let mut ended = Vec::new();
        for (id, event) in events {
            let Some(group) = self.groups.get_mut(&id) else { continue };
            ended.extend(group.history.note(event, now).map(|rebalance| (id, rebalance)));
        }
        let changed: BTreeSet<&GroupId> = changed.iter().map(Before::group).collect();
        for id in changed {
            let Some(group) = self.groups.get_mut(id) else { continue };
            let Kind::Consumer(consumer) = &group.kind else { continue };
            if group.history.is_open() && consumer.is_at_rest() {
                let event = Event::Ended(consumer.epoch().0);
                let rebalance = group.history.note(event, now);
                ended.extend(rebalance.map(|rebalance| (id.clone(), rebalance)));
            }
        }
        ended
    }

    fn submit(
        &mut self,
        records: Vec<Record>,
        then: Vec<Then>,
        mut replies: Vec<(Asker, Reply)>,
        Undo { before, forgotten }: Undo,
    ) -> Output {
        if !records.is_empty() {
            let records = self.foreign.with_tombstones(records);
            self.next += 1;
            let number = BatchNumber(self.next);
            let offsets = records.iter().filter_map(|record| match record {
                Record::Offset(key, committed) => Some((key.clone(), committed.clone())),
                _ => None,
            });
            let (offsets, own) = (offsets.collect(), then.len());
            let batch = InFlight { number, offsets, producer: None, then, own, forgotten, before };
            self.in_flight.push_back(batch);
            return Output { batch: Some((number, records)), replies, ..Output::default() };
        }
        match self.in_flight.back_mut() {
            Some(last) => last.then.extend(then),
            // Whatever is not an answer comes with records.
            None => replies.extend(then.into_iter().map(|then| match then {
                Then::Answer(asker, reply) => (asker, reply),
                Then::Fetch(asker, request) => {
                    (asker, look::fetch(&self.groups, &self.pending, &request))
                }
                Then::Assigned(..) | Then::Replaced(..) | Then::Created(_) => {
                    panic!("{then:?} comes without a record")
                }
            })),
        }
        Output { replies, ..Output::default() }
    }
}

/// What is to be undone if a batch cannot be written.
#[derive(Default)]
struct Undo {
    before: Vec<Before>,
    forgotten: Vec<(GroupId, Group)>,
}

/// A group is no more, but for what it has committed.
fn end_kind(groups: &mut Groups, id: &GroupId, now: Now) {
    if let Some(group) = groups.get_mut(id) {
        group.kind = Kind::Classic(ClassicGroup::new(id.clone(), now.wall));
        if group.is_unused() {
            groups.remove(id);
        }
    }
}

impl Group {
    fn new(id: GroupId, now: Now) -> Group {
        Group::of(Kind::Classic(ClassicGroup::new(id, now.wall)))
    }

    fn of(kind: Kind) -> Group {
        Group { kind, offsets: Offsets::default(), history: History::default() }
    }

    fn is_unused(&self) -> bool {
        let Kind::Classic(classic) = &self.kind else { return false };
        self.offsets.is_empty() && classic.is_unused()
    }

    /// Whether nobody is in it.
    fn is_empty(&self) -> bool {
        match &self.kind {
            Kind::Classic(classic) => classic.is_empty(),
            Kind::Consumer(group) => group.is_empty(),
        }
    }

    /// Whether a topic's offsets are in use.
    fn reads(&self, topic: &str) -> bool {
        match &self.kind {
            Kind::Classic(classic) => classic.reads(topic),
            Kind::Consumer(group) => group.reads(topic),
        }
    }

    fn resume(&mut self, turn: &mut Turn<'_>) {
        match &mut self.kind {
            Kind::Classic(classic) => classic.resume(turn),
            Kind::Consumer(group) => group.resume(turn),
        }
    }

    /// It is what it was before something that could not be written, or was refused. Nobody waits
    /// in it any more: a rebalance that went on begins anew.
    fn restored(&mut self, turn: &mut Turn<'_>) {
        self.resume(turn);
        if let Kind::Classic(classic) = &mut self.kind
            && classic.is_rebalancing()
        {
            classic.prepare_rebalance(Cause::NotWritten, turn);
        }
    }

    fn time_is_over(&mut self, timer: &Timer, member: &MemberId, turn: &mut Turn<'_>) {
        let kind = &mut self.kind;
        match (timer, &mut *kind) {
            (Timer::Session(..), Kind::Classic(classic)) => classic.session_is_over(member, turn),
            (Timer::Join(_), Kind::Classic(classic)) => classic.join_time_is_over(turn),
            (Timer::Sync(_), Kind::Classic(classic)) => classic.sync_time_is_over(turn),
            (Timer::Revocation(..), Kind::Consumer(group)) if !group.is_slow_to_revoke(member) => {}
            (Timer::Revocation(..) | Timer::Rejoin(..) | Timer::Resync(..), Kind::Consumer(_)) => {
                consumer::remove(kind, &[member.clone()].into(), Cause::TooSlow, turn);
            }
            // Of a group that has changed its protocol since.
            _ => {}
        }
    }
}
