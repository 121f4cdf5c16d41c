//! Random members, expiries, failed writes and failovers, against a ledger of every offset and a
//! coordinator that merges as Kafka's does.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const LOCK_TICKS: u64 = 50;

#[test]
fn no_accepted_record_returns_and_no_other_is_skipped() {
    let (mut confirmed, mut exhausted) = (0, 0);
    for seed in 1..=200 {
        let mut world = World::new(seed);
        (0..500).for_each(|_| world.step());
        confirmed += world.confirmed.len();
        world.drain();
        exhausted += world.exhausted.len();
    }
    assert!(confirmed > 2_000 && exhausted > 200, "{confirmed} confirmed, {exhausted} exhausted");
}

#[test]
fn with_a_backoff_no_record_returns_early_either() {
    let mut retries = 0;
    for seed in 1..=200 {
        let mut world = World { tick_us: 50, ..World::new(seed) };
        world.queue.config.backoff = Some(Backoff { first_ms: 1, max_ms: 4 });
        (0..500).for_each(|_| world.step());
        world.drain();
        retries += world.retries;
    }
    assert!(retries > 2_000, "{retries} retries");
}

/// The coordinator's state: a start, and a count and a state for each offset.
#[derive(Default)]
pub(super) struct Store(i64, BTreeMap<i64, (i16, DeliveryState)>);

impl Store {
    pub(super) fn apply(&mut self, changes: &Changes) {
        self.0 = self.0.max(changes.start.0);
        for batch in &changes.batches {
            assert!(batch.first >= changes.start && batch.state != DeliveryState::Acquired);
            for offset in batch.first.0..=batch.last.0 {
                let known = self.1.entry(offset).or_insert((0, Available));
                *known = (*known).max((batch.delivery_count, batch.state));
            }
        }
    }

    /// The number of its batches, in which neighbours of one count and state are joined.
    pub(super) fn batches(&self) -> usize {
        let is_first =
            |(at, known): &(&i64, &(i16, DeliveryState))| self.1.get(&(**at - 1)) != Some(*known);
        self.1.range(self.0..).filter(is_first).count()
    }

    fn load(&self) -> SharePartition {
        let batch =
            |(&at, &(count, state)): (&i64, &(i16, DeliveryState))| stored(at, at, state, count);
        SharePartition::load(Offset(self.0), &Vec::from_iter(self.1.range(self.0..).map(batch)))
    }
}

struct World {
    seed: u64,
    random: u64,
    queue: Queue,
    store: Store,
    now: u64,
    tick_us: u64,
    log_start: i64,
    /// The write in flight with the acceptances that wait for it, and those for the next write.
    writing: Option<(Changes, Vec<i64>)>,
    waiting: Vec<i64>,
    /// Failed writes of this leader, which may still reach the coordinator.
    late: Vec<Changes>,
    /// What each member believes it holds.
    held: [BTreeSet<i64>; 3],
    /// The locks that must still exclude other members, with their holders and expiries.
    locks: BTreeMap<i64, (usize, u64)>,
    confirmed: BTreeSet<i64>,
    /// Offsets that a member has accepted or rejected, with or without a confirmation.
    given_up: BTreeSet<i64>,
    exhausted: BTreeSet<i64>,
    /// The earliest time at which each record's pause can have begun.
    ended: BTreeMap<i64, u64>,
    retries: u64,
}

impl World {
    fn new(seed: u64) -> World {
        let mut world = World {
            seed,
            random: seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1,
            queue: Queue::new(&[]),
            store: Store::default(),
            now: 0,
            tick_us: 1,
            log_start: 0,
            writing: None,
            waiting: Vec::new(),
            late: Vec::new(),
            held: Default::default(),
            locks: BTreeMap::new(),
            confirmed: BTreeSet::new(),
            given_up: BTreeSet::new(),
            exhausted: BTreeSet::new(),
            ended: BTreeMap::new(),
            retries: 0,
        };
        let mut end = 0;
        for at in 0..40 {
            let first = end + if world.below(8) == 0 { world.below(9) as i64 } else { 0 };
            end = first + 1 + world.below(9) as i64;
            let (bytes, is_aborted) = (10 * at..10 * at + 10, world.below(10) == 0);
            let extent = Extent { first: Offset(first), end: Offset(end), bytes, is_aborted };
            world.queue.log.push(extent);
        }
        world.queue.config.max_record_locks = 5 + world.below(40) as u32;
        world.queue.config.delivery_limit = 2 + world.below(6) as i16;
        world.queue.config.dead_letters = dead_letters().filter(|_| seed.is_multiple_of(2));
        world
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        (self.random >> 8) % bound
    }

    fn step(&mut self) {
        let member = self.below(3) as usize;
        match self.below(100) {
            0..25 => self.fetch(member),
            25..50 => self.acknowledge(member, false),
            50..78 => {
                let fails = self.below(6) == 0;
                self.write(fails);
            }
            78..86 => {
                let time = self.below(30);
                self.pass(time);
            }
            86..89 => {
                let Queue { state, config, .. } = &mut self.queue;
                state.release_all(MEMBERS[member], Instant(self.now), config);
                let held = self.locks.iter().filter(|(_, (holder, _))| *holder == member);
                for at in Vec::from_iter(held.map(|(at, _)| *at)) {
                    self.end_delivery(at);
                }
                self.locks.retain(|_, (holder, _)| *holder != member);
            }
            89..94 => self.bury(),
            94..97 => self.late.pop().iter().for_each(|late| self.store.apply(late)),
            97 => {
                self.log_start += self.below(8) as i64;
                self.queue.state.pass_deleted(Offset(self.log_start), &self.queue.config);
            }
            _ => self.fail_over(),
        }
        self.queue.state.check();
        let (ranges, most) = (&self.queue.state.ranges, self.queue.config.max_record_locks);
        let count = ranges.between(ranges.start(), ranges.end()).count() as i64;
        let bounded = self.queue.config.backoff.map_or(count, |_| ranges.indexes().locked);
        assert!(bounded <= 2 * i64::from(most) + 10, "seed {}: {bounded}", self.seed);
        assert!(count <= ranges.indexes().weight, "seed {}: {count} ranges", self.seed);
    }

    fn end_delivery(&mut self, at: i64) {
        self.ended.entry(at).and_modify(|time| *time = self.now.min(*time));
    }

    fn fetch(&mut self, member: usize) {
        let (records, is_exact) = (1 + self.below(12) as u32, self.below(2) == 0);
        let mut demand = Demand { bytes: self.below(60), ..demand(records, is_exact) };
        let (read, is_lost) = (1 + self.below(5) as usize, self.below(10) == 0);
        let Queue { state, config, log, .. } = &mut self.queue;
        state.pass_deleted(Offset(self.log_start), config);
        let Some(next) = state.next_offset(config) else { return };
        let log = &log[log.partition_point(|extent| extent.end <= next)..];
        let (since, until) = (Instant(self.now), Instant(self.now + LOCK_TICKS * self.tick_us));
        let lock = Lock { member: MEMBERS[member].into(), since, until };
        let source = Source { from: next, extents: &log[..read.min(log.len())] };
        let taken = state.acquire(&[source], &mut demand, &lock, config);
        if is_lost {
            return state.undo(MEMBERS[member], &taken.ranges);
        }
        let mut count = 0;
        for range in &taken.ranges {
            for at in range.first.0..=range.last.0 {
                let what = format!("seed {}, offset {at}", self.seed);
                let batch =
                    log.iter().find(|one| one.first.0 <= at && at < one.end.0).expect(&what);
                let is_sent = taken.bytes.iter().any(|sent| sent.1.contains(&batch.bytes.start));
                assert!(is_sent && !batch.is_aborted && at >= self.log_start, "{what}");
                assert!(!self.confirmed.contains(&at), "{what} was accepted");
                assert!(range.delivery_count <= config.delivery_limit, "{what}");
                let before = self.locks.insert(at, (member, until.0));
                assert!(before.is_none_or(|(_, until)| until <= self.now), "{what} is locked");
                let ended = self.ended.insert(at, until.0);
                if let Some(backoff) = config.backoff.filter(|_| range.delivery_count > 1) {
                    let pause_us = 1_000 * backoff.pause_ms(range.delivery_count - 1);
                    assert!(ended.expect(&what) + pause_us <= self.now, "{what} is early");
                    self.retries += 1;
                }
                if range.delivery_count == config.delivery_limit {
                    self.exhausted.insert(at);
                }
                self.held[member].insert(at);
                count += 1;
            }
        }
        assert!(!is_exact || count <= records, "seed {}: {count} records", self.seed);
    }

    /// Acknowledges a run of what the member believes it holds, which may have expired.
    fn acknowledge(&mut self, member: usize, only_accepts: bool) {
        let skipped = self.below(self.held[member].len().max(1) as u64) as usize;
        let Some(&first) = self.held[member].iter().nth(skipped) else { return };
        let most = 1 + self.below(8) as usize;
        let run = (first..).take(most).take_while(|at| self.held[member].remove(at)).count();
        let kinds = [Accept, Accept, Accept, Accept, Release, Release, Reject, Renew];
        let bound = if only_accepts { 1 } else { 8 };
        let types: Vec<_> = (0..run).map(|_| kinds[self.below(bound) as usize]).collect();
        let (last, renewed) =
            (Offset(first + run as i64 - 1), self.now + LOCK_TICKS * self.tick_us);
        let batch = [AcknowledgementBatch { first: Offset(first), last, types: types.clone() }];
        let Queue { state, config, .. } = &mut self.queue;
        let times = (Instant(self.now), Instant(renewed));
        let result = state.acknowledge(MEMBERS[member], &batch, times, config);
        let Ok(must_wait) = result else { return };
        for (at, kind) in (first..).zip(types) {
            if kind == Renew {
                self.held[member].insert(at);
                self.locks.insert(at, (member, renewed));
                continue;
            }
            self.locks.remove(&at);
            self.end_delivery(at);
            self.given_up.extend((kind != Release).then_some(at));
            match kind {
                Accept if must_wait => self.waiting.push(at),
                Accept => _ = self.confirmed.insert(at),
                _ => {}
            }
        }
    }

    /// Ends the write in flight, or begins one.
    fn write(&mut self, fails: bool) {
        match self.writing.take() {
            Some((changes, _)) if fails => {
                self.queue.state.roll_back_write();
                self.late.push(changes);
            }
            Some((changes, accepted)) => {
                self.store.apply(&changes);
                self.queue.state.commit_write(&self.queue.config);
                self.confirmed.extend(accepted);
            }
            None => match (self.queue.state.begin_write(), std::mem::take(&mut self.waiting)) {
                (Some(changes), accepted) => self.writing = Some((changes, accepted)),
                (None, accepted) => self.confirmed.extend(accepted),
            },
        }
    }

    fn pass(&mut self, ticks: u64) {
        self.now += ticks * self.tick_us;
        self.queue.state.resume(Instant(self.now));
        self.queue.state.expire(Instant(self.now), &self.queue.config);
    }

    fn bury(&mut self) {
        let dead = self.queue.state.dead(Offset(i64::MAX), 3, &self.queue.config);
        self.queue.state.archive(&dead);
    }

    /// The new leader's read fences the writes that have not arrived by then.
    fn fail_over(&mut self) {
        if let Some((changes, _)) = self.writing.take().filter(|_| self.now.is_multiple_of(2)) {
            self.store.apply(&changes);
        }
        (self.waiting, self.late, self.locks) = Default::default();
        self.queue.state = self.store.load();
        self.queue.state.begin_backoff(Instant(self.now), &self.queue.config);
        self.ended.values_mut().for_each(|time| *time = self.now);
        self.queue.state.pass_deleted(Offset(self.log_start), &self.queue.config);
    }

    /// Without further faults the queue empties, and each record has a reason to be gone.
    fn drain(&mut self) {
        let end = self.queue.log.last().expect("the log has batches").end.0;
        for round in 0.. {
            if self.store.0 >= end {
                break;
            }
            assert!(round < 5_000, "seed {} is stuck: {:?}", self.seed, self.queue.state);
            self.pass(LOCK_TICKS);
            self.held[0].clear();
            self.fetch(0);
            while !self.held[0].is_empty() {
                self.acknowledge(0, true);
            }
            self.bury();
            self.write(false);
        }
        let readable = self.queue.log.iter().filter(|extent| !extent.is_aborted);
        for at in readable.flat_map(|extent| extent.first.0..extent.end.0) {
            let has_reason = self.given_up.contains(&at) || self.exhausted.contains(&at);
            assert!(has_reason || at < self.log_start, "seed {}: {at} was skipped", self.seed);
        }
    }
}
