//! Makes consecutive objects of a log, one at a time, and uploads several at once.

use std::collections::VecDeque;

use crate::id::{Instant, LeaderEpoch, Offset, Timestamp};
use crate::io::event::Event;
use crate::io::job::{Finished, Job, RunJob};
use crate::io::packing::{Draft, Pack, Packed, Packing};
use crate::log::{Log, Segment};
use crate::position::Boundary;
use crate::remote::history::Generation;
use crate::remote::keys;
use crate::remote::manifest::{Name, ObjectRef, RemoteLog};
use crate::remote::object::{Built, EndState, Settings};
use crate::remote::store::{Operation, PutMode};
use crate::tiering::local::{SpanReader, unreadable};
use crate::tiering::objects::read_state;
use crate::tiering::policy;
use crate::tiering::pool::{Charge, Receiver};
use crate::tiering::schedule::Plan;
use crate::tiering::visit::{Halt, Step, Visit, failure};

/// Bytes of one read and one job. A commit or a producer's job may wait behind either.
const SPAN_BYTES: u32 = 512 << 10;

/// The most by which the ages of an object's segments differ.
const JOINED_MS: u64 = 3_600_000;

/// The object that is being made.
#[derive(Debug)]
struct Making {
    charge: Charge,
    /// `None` while a job has it.
    draft: Option<Box<Draft>>,
    /// Stable before the first span was planned, so that each span knows its aborted transactions.
    until: Offset,
    reader: SpanReader,
    job: Receiver,
}

#[derive(Debug)]
struct Made {
    object: ObjectRef,
    epochs: Vec<(LeaderEpoch, Offset)>,
}

#[derive(Debug)]
struct Flight {
    made: Made,
    /// The producers at the object's base, for another attempt.
    before: Option<EndState>,
    receiver: Receiver,
}

/// The stored objects up to an end at which a copy is complete in itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Prefix {
    end: Offset,
    saved: Timestamp,
    compacted: Offset,
    /// When it may be listed.
    due: Instant,
}

/// The objects that follow a manifest's, or replace them: `stored`, `flights`, `making`.
#[derive(Debug, Default)]
pub(super) struct Uploader {
    is_replacement: bool,
    is_backup: bool,
    /// The generation that a replacement makes.
    generation: Generation,
    stored: VecDeque<Made>,
    prefixes: VecDeque<Prefix>,
    flights: VecDeque<Flight>,
    making: Option<Making>,
    /// The base of the next object, and the producers there.
    base: Offset,
    state: Option<EndState>,
    /// The object from which the first state is read.
    predecessor: Option<ObjectRef>,
    receiver: Receiver,
    /// The first offset that is not packed.
    cursor: Offset,
    position: Option<Boundary>,
    target: Offset,
    /// A backup that ends below this offset may lack a record, and the one that has superseded it.
    horizon: Offset,
    /// When the horizon, or a replacement's target, was last taken from the log.
    sighted: Timestamp,
    /// The time up to which the manifest has the records.
    listed_time: Timestamp,
    /// The log's purged offset at the beginning.
    purged: Offset,
    compacted: Offset,
    /// The base of the first object whose upload has failed.
    litter: Option<Offset>,
}

impl Uploader {
    pub(super) fn extending(remote: &RemoteLog, is_backup: bool, v: &Visit<'_, '_>) -> Uploader {
        let log = v.log();
        Uploader {
            is_backup,
            sighted: v.time.wall,
            base: remote.end,
            cursor: remote.end,
            // The producers of a restored log have other ids than those in its objects.
            predecessor: remote.objects.last().copied().filter(|it| !remote.is_inherited(it)),
            purged: log.purged_offset(),
            horizon: if is_backup { log.purged_offset() } else { Offset::ZERO },
            ..Uploader::default()
        }
    }

    /// Copies the whole log.
    pub(super) fn replacing(generation: Generation, v: &Visit<'_, '_>) -> Uploader {
        let (empty, target) = (RemoteLog::starting_at(v.local_start()), policy::stable(v.log()));
        Uploader {
            is_replacement: true,
            generation,
            target,
            ..Uploader::extending(&empty, true, v)
        }
    }

    pub(super) fn is_replacement(&self) -> bool {
        self.is_replacement
    }

    pub(super) fn generation(&self) -> Generation {
        self.generation
    }

    /// The bytes of the objects that the store has, and the manifest lacks.
    pub(super) fn unlisted_bytes(&self) -> u64 {
        self.stored.iter().map(|made| made.object.total_len()).sum()
    }

    /// A replacement keeps its first target, or that of a busy log would never be complete.
    pub(super) fn aim_at(&mut self, target: Offset) {
        if !self.is_replacement {
            self.target = self.target.max(target);
        }
    }

    /// The base of the first object that the manifest lacks.
    pub(super) fn unlisted_from(&self) -> Offset {
        let first = self.stored.front().or(self.flights.front().map(|flight| &flight.made));
        first.map_or(self.base, |made| made.object.name.base)
    }

    /// The end of the offsets whose batches are all in the store.
    pub(super) fn stored_until(&self) -> Offset {
        let unfinished = self.flights.front().map(|flight| flight.made.object.name.base);
        unfinished.unwrap_or(if self.making.is_some() { self.base } else { self.cursor })
    }

    /// The same for the manifest.
    pub(super) fn listed_until(&self) -> Offset {
        if self.stored.is_empty() { self.stored_until() } else { self.unlisted_from() }
    }

    pub(super) fn position(&self) -> Option<Boundary> {
        self.position
    }

    pub(super) fn take_litter(&mut self) -> Option<Offset> {
        self.litter.take()
    }

    /// Whether a manifest may yet list this object.
    pub(super) fn holds(&self, name: Name) -> bool {
        self.stored.binary_search_by_key(&name, |made| made.object.name).is_ok()
            || self.flights.iter().any(|flight| flight.made.object.name == name)
    }

    /// Whether the log has lost records, or a backup's tombstones, before they were read.
    pub(super) fn is_overtaken(&self, v: &Visit<'_, '_>) -> bool {
        // A busy share coordinator prunes its log sooner than a finished copy is listed.
        if v.policy.has_positions && self.is_replacement && !self.prefixes.is_empty() {
            return false;
        }
        let log = v.log();
        let misses_purged = log.purged_offset() > self.cursor.max(self.purged);
        self.cursor < log.watermarks().log_start() || (self.is_backup && misses_purged)
    }

    /// Forgets the objects that the manifest has. Returns whether the others still fit.
    pub(super) fn follow(&mut self, remote: &RemoteLog) -> bool {
        self.is_replacement &= !remote.objects.last().is_some_and(|last| self.holds(last.name));
        if !self.is_replacement {
            let listed = self.stored.partition_point(|made| made.object.end <= remote.end);
            self.stored.drain(..listed);
            self.listed_time = remote.saved;
            let next = self.stored.front().map(|made| made.object.end);
            self.prefixes.retain(|prefix| next.is_some_and(|end| end <= prefix.end));
        }
        // The sweep deletes a predecessor that has expired or was given up.
        self.predecessor.take_if(|_| remote.objects.is_empty());
        self.is_replacement || self.unlisted_from() == remote.end
    }

    /// Whether the stored objects make a prefix.
    pub(super) fn is_ready(&self) -> bool {
        let end = self.stored_until();
        end >= self.horizon
            && if self.is_replacement { end >= self.target } else { !self.stored.is_empty() }
    }

    /// The longest prefix that may be listed now.
    pub(super) fn listable(&mut self, plan: Plan, v: &mut Visit<'_, '_>) -> Option<Prefix> {
        let (end, now) = (self.stored_until(), v.now());
        if self.is_ready() && self.prefixes.back().is_none_or(|last| last.end < end) {
            let (saved, due) = (self.saved(plan), now.plus_ms(v.policy.delay_ms()));
            self.prefixes.push_back(Prefix { end, saved, compacted: self.compacted, due });
        }
        let count = self.prefixes.partition_point(|prefix| prefix.due <= now);
        if let Some(next) = self.prefixes.get(count) {
            v.wake_at(next.due);
        }
        self.prefixes.drain(..count.checked_sub(1)?);
        self.prefixes.front().copied()
    }

    /// The time up to which the stored objects have the committed records. A compacted copy may
    /// reach beyond the plan. Short of the plan, only their timestamps tell.
    fn saved(&self, plan: Plan) -> Timestamp {
        let end = self.stored_until();
        let newest = self.stored.back().map_or(Timestamp::NONE, |last| last.object.aged_from);
        match end > self.target {
            _ if self.is_replacement => self.sighted,
            true if end >= plan.committed => self.sighted.max(plan.time),
            true => self.sighted,
            false if end >= plan.committed => plan.time,
            false => newest.max(self.listed_time).min(plan.time),
        }
    }

    pub(super) fn append_to(&self, remote: &mut RemoteLog, prefix: Prefix) {
        let listed = self.stored.iter().take_while(|made| made.object.end <= prefix.end);
        listed.for_each(|made| remote.push(made.object, &made.epochs));
        remote.saved = prefix.saved;
        remote.compacted = remote.compacted.max(prefix.compacted);
    }

    /// `Ok` if an object has been stored, or nothing is left to do. The producers of the batches
    /// from `recent` on may still retry.
    pub(super) fn poll(&mut self, recent: Offset, v: &mut Visit<'_, '_>) -> Step<()> {
        let before = self.stored.len();
        let step = self.land(v).and_then(|()| self.make(recent, v));
        match step {
            Err(Halt::Stall(_)) => {
                (self.making, self.cursor) = (None, self.base);
                step
            }
            _ if self.stored.len() > before => Ok(()),
            _ if self.flights.is_empty() => step,
            _ => Err(Halt::Wait),
        }
    }

    /// A failed object and its successors are made again, so that an outage holds no memory.
    fn land(&mut self, v: &Visit<'_, '_>) -> Step<()> {
        while let Some(Event::Stored(_, result)) =
            self.flights.front_mut().and_then(|flight| flight.receiver.take())
        {
            let Flight { made, before, .. } = self.flights.pop_front().expect("it has a result");
            let name = made.object.name;
            if result.is_err() {
                self.flights.clear();
                (self.base, self.state) = (name.base, before);
                self.litter.get_or_insert(name.base);
                return Err(failure(&keys::object(v.partition, name), result));
            }
            self.stored.push_back(made);
        }
        Ok(())
    }

    fn make(&mut self, recent: Offset, v: &mut Visit<'_, '_>) -> Step<()> {
        loop {
            let Some(making) = &mut self.making else {
                let until = self.target.max(self.horizon).min(policy::stable(v.log()));
                if self.cursor >= until {
                    return Ok(());
                }
                let until = until.min(end_of_age(self.cursor, v));
                self.making = Some(self.begin(until, recent, v)?);
                continue;
            };
            let Packed { next, is_compacted, object } = making.pack(self.cursor, v)?;
            (self.cursor, self.position) = (next.offset, Some(next));
            if is_compacted {
                self.compacted = self.compacted.max(next.offset);
                let horizon = cleanable_until(v.log());
                if self.is_backup && horizon > self.horizon {
                    (self.horizon, self.sighted) = (horizon, v.time.wall);
                }
            }
            match object {
                Packing::Open(draft) => making.draft = Some(draft),
                Packing::Finished(built) => {
                    if let (Some(making), Some(built)) = (self.making.take(), built) {
                        self.send(*built, making.charge, v);
                    }
                }
            }
        }
    }

    fn begin(&mut self, until: Offset, recent: Offset, v: &mut Visit<'_, '_>) -> Step<Making> {
        if self.state.is_none() {
            self.state = Some(read_state(&mut self.receiver, self.predecessor.as_ref(), v)?);
        }
        let (log, limits, now) = (v.log(), *v.limits(), v.now());
        let (producers, epoch) = (log.config().producers, log.leader_epoch());
        let segment = log.segment_of(self.cursor);
        let point = segment.index.find(|points| points.by_offset(self.cursor)).ok().flatten();
        let left = log.size_from(self.cursor).saturating_sub(point.map_or(0, |point| point.at));
        let bytes = left.min(limits.object_bytes.into());
        let charge = v.pool.charge(v.partition, bytes, now).ok_or(Halt::Wait)?;
        let settings = Settings {
            interval_bytes: limits.interval_bytes,
            max_producers: producers.most,
            producer_expiration_ms: producers.expiration_ms,
            recent,
        };
        let name = Name { base: self.base, epoch, nonce: v.nonce() };
        let state = self.state.clone().expect("the state has been read");
        let draft = Some(Box::new(Draft::new(name, state, settings, limits.object_bytes.max(1))));
        Ok(Making { charge, draft, until, reader: SpanReader::default(), job: Receiver::default() })
    }

    fn send(&mut self, built: Built, charge: Charge, v: &mut Visit<'_, '_>) {
        let Built { object, parts, epochs, state } = built;
        let key = keys::object(v.partition, object.name);
        let id = v.cx.store(Operation::Put { key, parts, mode: PutMode::Immutable });
        v.pool.spend(object.total_len(), v.cx);
        let (before, receiver) = (self.state.replace(state), v.await_effect(id, Some(charge)));
        self.flights.push_back(Flight { made: Made { object, epochs }, before, receiver });
        self.base = object.end;
    }
}

/// The end of the segments from an offset on that are about as old as the first. An object expires
/// whole, so its newest record keeps all the others.
fn end_of_age(from: Offset, v: &Visit<'_, '_>) -> Offset {
    let (log, first) = (v.log(), v.log().segment_of(from));
    let retention = log.config().retention_at(v.time);
    let most = retention.ms.map_or(JOINED_MS, |ms| (ms / 16).min(JOINED_MS));
    let later = &log.segments()[log.segments().partition_point(|one| one.base <= from)..];
    let differs = |one: &&Segment| one.age(v.time).abs_diff(first.age(v.time)) > most;
    later.iter().find(differs).map_or(Offset(i64::MAX), |one| one.base)
}

/// No compaction so far, on any replica, has seen a key at or after this offset.
fn cleanable_until(log: &Log) -> Offset {
    if log.is_behind_epoch_start() { log.epoch_start() } else { policy::stable(log) }
}

impl Making {
    /// Adds the next span.
    fn pack(&mut self, from: Offset, v: &mut Visit<'_, '_>) -> Step<Packed> {
        if let Some(room) = self.draft.as_ref().map(|draft| draft.room().min(SPAN_BYTES)) {
            let (span, file) = self.reader.read((from, room), Some(&self.charge), v)?;
            let draft = self.draft.take().expect("no job has the draft");
            let pack = Pack { draft, span, file, offsets: from..self.until, time: v.time };
            let id = v.cx.next_effect();
            v.cx.fx.jobs.push(RunJob { id, job: Job::Pack(Box::new(pack)) });
            self.job = v.await_effect(id, Some(self.charge.clone()));
        }
        match self.job.take().ok_or(Halt::Wait)? {
            Event::Finished(_, Finished::Packed(Some(packed))) => Ok(packed),
            _ => Err(unreadable(from, v)),
        }
    }
}
