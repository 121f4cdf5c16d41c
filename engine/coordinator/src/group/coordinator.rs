//! The groups of one partition of `__consumer_offsets`, and what is on its way to the log.

mod ask;
mod checked;
mod commit;
mod ends;
mod entry;
mod invariants;
mod legacy;
mod look;
mod orphans;
mod outcome;
mod replay;
mod share;
mod skipped;
mod streams;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::group::coordinator::entry::{Group, Groups, end_kind};
use crate::group::history::{Cause, Event, Rebalance};
use crate::group::lookup::{Lookup, Matched};
use crate::group::name::{GroupId, MemberId};
use crate::group::pending::PendingOffsets;
use crate::group::protocol::consumer;
use crate::group::protocol::streams::job::AssignTasks;
use crate::group::protocol::{Before, Kind, Then, Turn};
use crate::group::record::{Committed, OffsetKey, Record};
use crate::group::request::{Asker, GroupError, Reply, Within};
use crate::group::settings::GroupSettings;
use crate::group::timers::{Timer, Timers};
use crate::id::{Instant, Now, ProducerId};
use crate::limits::Limit;
use crate::metadata::Image;
use crate::share::state;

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
    /// Assignments to be computed, for [`GroupCoordinator::tasks_assigned`].
    pub assignments: Vec<AssignTasks>,
    /// Limits that have refused a request.
    pub limits: Vec<Limit>,
    /// The transaction that the batch is part of.
    pub within: Option<Within>,
    /// Requests to share coordinators, for [`GroupCoordinator::persisted`].
    pub persists: Vec<state::Request>,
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
    legacy: legacy::PartitionMetadata,
    operations: share::Operations,
    ended_epochs: share::EndedEpochs,
    /// Whether the partition lacks damaged records.
    has_gaps: bool,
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
            legacy: legacy::PartitionMetadata::default(),
            operations: share::Operations::default(),
            ended_epochs: share::EndedEpochs::default(),
            has_gaps: false,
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

    /// All records are read: time begins to count.
    pub fn loaded(&mut self, now: Now) -> Output {
        let every = self.settings.expiry_interval_ms;
        self.timers.set(Timer::Expiry, now.instant.plus_ms(every));
        if self.has_gaps {
            self.repair_groups();
        }
        // A coordinator that knows of no topics has not been told.
        if self.image.version() > 0 {
            self.topics_deleted(now);
        }
        self.turn(now, |groups, turn| {
            for group in groups.values_mut() {
                group.resume(turn);
                if let Kind::Share(group) = &mut group.kind {
                    group.loaded(now.instant);
                }
            }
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
            Timer::ShareState(id) => return self.advance_share_group(now, &id),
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
        let mut output = self.turn(now, |groups, turn| {
            then.into_iter().for_each(|then| outcome::go_on(groups, then, turn));
        });
        self.start_operations(now, number, &mut output);
        output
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
        let mut output = self.turn(now, |groups, turn| {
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
        });
        self.abort_operations(now, (number, behind), &mut output);
        output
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
            assignments: Vec::new(),
            events: Vec::new(),
            limits: Vec::new(),
            within: None,
        };
        step(&mut self.groups, &mut turn);
        let assignments = std::mem::take(&mut turn.assignments);
        let Turn { records, then, replies, before, lookups, events, limits, within, .. } = turn;
        let rebalances = self.note(now, events, &before);
        let output = self.submit(records, then, replies, Undo { before, forgotten: Vec::new() });
        if let Some(last) = self.in_flight.back_mut().filter(|_| output.batch.is_some()) {
            last.producer = within.as_ref().map(|within| within.producer);
        }
        Output { rebalances, lookups, assignments, limits, within, ..output }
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
            if group.history.is_open()
                && let Some(epoch) = group.epoch_at_rest()
            {
                let event = Event::Ended(epoch.0);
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
            let records = self.legacy.with_tombstones(records);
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
