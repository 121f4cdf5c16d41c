//! The offsets in flight, as consecutive ranges of one state. Indexes answer each question of a
//! request or a timer without a walk, so the cost of a record does not grow with the members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{Instant, Offset};
use crate::share::DeliveryState;

/// A member's hold on records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    /// The holder.
    pub member: Arc<str>,
    /// When the member acquired the records.
    pub since: Instant,
    /// When the lock expires.
    pub until: Instant,
}

/// The wait of released records for their next delivery.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pause {
    pub(super) since: Instant,
    pub(super) until: Instant,
}

/// How far the share coordinator knows a range's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Durability {
    Stored,
    /// The coordinator has it in pieces. The next write has the range, but it causes none.
    Joined,
    /// The next write has the range.
    Dirty,
    /// The write in flight has it.
    Writing,
}

/// Consecutive offsets with one state.
#[derive(Clone, Debug)]
pub(super) struct Range {
    /// The offset behind the last.
    pub(super) end: Offset,
    pub(super) state: DeliveryState,
    pub(super) delivery_count: i16,
    /// The offsets that entered the window together with these. Late deliveries halve that number.
    pub(super) span: i64,
    /// The first of those offsets.
    pub(super) origin: Offset,
    /// Only an available range has one.
    pub(super) pause: Option<Pause>,
    /// An acknowledged range keeps its lock until it is stored, for a rollback. It is frozen then.
    pub(super) lock: Option<Lock>,
    pub(super) durability: Durability,
    /// The delivery count and final state in a failed write, which may yet take effect.
    pub(super) in_doubt: Option<(i16, DeliveryState)>,
    /// Whether a rejection has ended the last delivery. It is not stored, so a load has `None`.
    pub(super) is_rejected: Option<bool>,
}

impl Range {
    pub(super) fn new(first: Offset, end: Offset, state: DeliveryState) -> Range {
        Range {
            end,
            state,
            delivery_count: 0,
            span: end.0 - first.0,
            origin: first,
            pause: None,
            lock: None,
            durability: Durability::Stored,
            in_doubt: None,
            is_rejected: None,
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        matches!(self.state, DeliveryState::Acknowledged | DeliveryState::Archived)
    }

    /// Whether it is finished, and no failed write can change that.
    pub(super) fn is_settled(&self) -> bool {
        self.is_finished() && self.lock.is_none()
    }

    /// The lock of an acquired range.
    pub(super) fn holder(&self) -> Option<&Lock> {
        self.lock.as_ref().filter(|_| self.state == DeliveryState::Acquired)
    }

    pub(super) fn is_held_by(&self, member: &str) -> bool {
        self.holder().is_some_and(|lock| *lock.member == *member)
    }
}

/// What the indexes know of a range. The default is that of no range.
#[derive(Clone, Copy, Default)]
struct Marks {
    is_fresh: bool,
    is_due: bool,
    is_dead: bool,
    is_joined: bool,
    is_dirty: bool,
    is_writing: bool,
    expiry: Option<Instant>,
    pause_end: Option<Instant>,
    finished: i64,
    acquired: i64,
    locked: i64,
    weight: i64,
}

impl Marks {
    fn of(first: Offset, range: &Range) -> Marks {
        let (len, holder) = (range.end.0 - first.0, range.holder());
        let is_free = range.lock.is_none() && range.pause.is_none();
        let is_available = range.state == DeliveryState::Available && is_free;
        let is_fresh = is_available && range.delivery_count == 0;
        Marks {
            is_fresh,
            is_due: is_available && !is_fresh,
            is_dead: range.state == DeliveryState::Archiving
                && range.durability == Durability::Stored,
            is_joined: range.durability == Durability::Joined,
            is_dirty: range.durability == Durability::Dirty,
            is_writing: range.durability == Durability::Writing,
            expiry: holder.map(|lock| lock.until),
            pause_end: range.pause.map(|pause| pause.until),
            finished: if range.is_finished() { len } else { 0 },
            acquired: if holder.is_some() { len } else { 0 },
            locked: if range.lock.is_some() { len } else { 0 },
            weight: if is_fresh || range.is_settled() { 1 } else { len },
        }
    }
}

/// The first offsets of the ranges of each kind, and sums over all ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Indexes {
    /// Ranges that are ready for their first delivery.
    pub(super) fresh: BTreeSet<Offset>,
    /// Ranges that are ready for a further one.
    pub(super) due: BTreeSet<Offset>,
    pub(super) paused: BTreeSet<Offset>,
    /// Ranges that are stored as Archiving, and so are due for the dead-letter topic.
    pub(super) dead: BTreeSet<Offset>,
    pub(super) joined: BTreeSet<Offset>,
    pub(super) dirty: BTreeSet<Offset>,
    pub(super) writing: BTreeSet<Offset>,
    pub(super) expiries: BTreeSet<(Instant, Offset)>,
    pub(super) pause_ends: BTreeSet<(Instant, Offset)>,
    pub(super) finished: i64,
    pub(super) acquired: i64,
    /// Offsets that are acquired or frozen.
    pub(super) locked: i64,
    /// The most ranges that there can be without a further first delivery. Each delivered record
    /// that is not settled may become a range of its own.
    pub(super) weight: i64,
}

impl Indexes {
    fn replace(&mut self, first: Offset, old: Marks, new: Marks) {
        for (index, was, is) in [
            (&mut self.fresh, old.is_fresh, new.is_fresh),
            (&mut self.due, old.is_due, new.is_due),
            (&mut self.paused, old.pause_end.is_some(), new.pause_end.is_some()),
            (&mut self.dead, old.is_dead, new.is_dead),
            (&mut self.joined, old.is_joined, new.is_joined),
            (&mut self.dirty, old.is_dirty, new.is_dirty),
            (&mut self.writing, old.is_writing, new.is_writing),
        ] {
            if is && !was {
                index.insert(first);
            } else if was && !is {
                index.remove(&first);
            }
        }
        for (index, was, is) in [
            (&mut self.expiries, old.expiry, new.expiry),
            (&mut self.pause_ends, old.pause_end, new.pause_end),
        ] {
            if was != is {
                if let Some(time) = was {
                    index.remove(&(time, first));
                }
                index.extend(is.map(|time| (time, first)));
            }
        }
        self.finished += new.finished - old.finished;
        self.acquired += new.acquired - old.acquired;
        self.locked += new.locked - old.locked;
        self.weight += new.weight - old.weight;
    }
}

/// Ranges that cover `start..end` without a hole.
#[derive(Clone, Debug)]
pub(super) struct Ranges {
    start: Offset,
    end: Offset,
    all: BTreeMap<Offset, Range>,
    indexes: Indexes,
}

impl Ranges {
    pub(super) fn new(start: Offset) -> Ranges {
        Ranges { start, end: start, all: BTreeMap::new(), indexes: Indexes::default() }
    }

    pub(super) fn start(&self) -> Offset {
        self.start
    }

    pub(super) fn end(&self) -> Offset {
        self.end
    }

    pub(super) fn indexes(&self) -> &Indexes {
        &self.indexes
    }

    /// The range that starts at `first`.
    pub(super) fn get(&self, first: Offset) -> Option<&Range> {
        self.all.get(&first)
    }

    /// The ranges that have offsets in `from..to`, each with its first offset.
    pub(super) fn between(
        &self,
        from: Offset,
        to: Offset,
    ) -> impl Iterator<Item = (Offset, &Range)> {
        let first = self.all.range(..=from).next_back().map_or(from, |(first, _)| *first);
        let all = self.all.range(first..).map(|(first, range)| (*first, range));
        let overlaps =
            move |(first, range): &(Offset, &Range)| from.max(*first) < to.min(range.end);
        all.take_while(overlaps)
    }

    /// Adds a range at the end.
    pub(super) fn push(&mut self, range: Range) {
        assert!(range.end > self.end, "a range up to {} follows {}", range.end, self.end);
        let first = std::mem::replace(&mut self.end, range.end);
        self.insert(first, range);
    }

    fn insert(&mut self, first: Offset, range: Range) {
        self.indexes.replace(first, Marks::default(), Marks::of(first, &range));
        self.all.insert(first, range);
    }

    /// Changes the range that starts at `first`.
    pub(super) fn update(&mut self, first: Offset, change: impl FnOnce(&mut Range)) {
        let range = self.all.get_mut(&first).expect("a range starts there");
        let old = Marks::of(first, range);
        change(range);
        self.indexes.replace(first, old, Marks::of(first, range));
    }

    /// Changes the offsets `from..to`, as far as they are in flight. `change` gets each range with
    /// its number of offsets.
    pub(super) fn update_between(
        &mut self,
        from: Offset,
        to: Offset,
        mut change: impl FnMut(&mut Range, u64),
    ) {
        if from >= to {
            return;
        }
        self.split(from);
        self.split(to);
        for (first, range) in self.all.range_mut(from..to) {
            let old = Marks::of(*first, range);
            change(range, range.end.0.abs_diff(first.0));
            self.indexes.replace(*first, old, Marks::of(*first, range));
        }
    }

    fn split(&mut self, at: Offset) {
        let Some((&first, range)) = self.all.range(..at).next_back() else { return };
        if range.end > at {
            let rest = range.clone();
            self.update(first, |range| range.end = at);
            self.insert(at, rest);
        }
    }

    /// Joins the range at `first` with its neighbours, as far as they are all settled. No write
    /// may be in flight.
    ///
    /// The coordinator joins only ranges of one delivery count and state, and the higher of two
    /// wins there. So if the ranges differ, the next write gives all their offsets the highest.
    pub(super) fn join_settled(&mut self, mut first: Offset) {
        if !self.get(first).is_some_and(Range::is_settled) {
            return;
        }
        while let Some((&before, range)) = self.all.range(..first).next_back()
            && range.is_settled()
        {
            first = before;
        }
        loop {
            let next = self.all[&first].end;
            if !self.get(next).is_some_and(Range::is_settled) {
                return;
            }
            let other = self.all.remove(&next).expect("a range starts there");
            self.indexes.replace(next, Marks::of(next, &other), Marks::default());
            self.update(first, |range| {
                let own = (range.delivery_count, range.state);
                let added = (other.delivery_count, other.state);
                let least = if own == added { Durability::Stored } else { Durability::Joined };
                range.durability = range.durability.max(other.durability).max(least);
                (range.delivery_count, range.state) = own.max(added);
                range.end = other.end;
            });
        }
    }

    /// Forgets the offsets below `start`.
    pub(super) fn start_at(&mut self, start: Offset) {
        self.split(start);
        while let Some(entry) = self.all.first_entry().filter(|entry| *entry.key() < start) {
            let (first, range) = entry.remove_entry();
            self.indexes.replace(first, Marks::of(first, &range), Marks::default());
        }
        (self.start, self.end) = (self.start.max(start), self.end.max(start));
    }

    /// Panics unless the ranges are consecutive and the indexes match them.
    pub(super) fn check(&self) {
        let (mut next, mut indexes) = (self.start, Indexes::default());
        for (first, range) in &self.all {
            assert!(*first == next && range.end > next, "{range:?} at {first} follows {next}");
            let is_acquired = range.state == DeliveryState::Acquired;
            let is_frozen = range.lock.is_some() && !is_acquired;
            assert!(!is_acquired || range.lock.is_some(), "{range:?} has no holder");
            assert!(!is_frozen || range.durability != Durability::Stored, "{range:?} is frozen");
            let may_wait = range.state == DeliveryState::Available && range.delivery_count > 0;
            assert!(range.pause.is_none() || may_wait, "{range:?} is paused");
            indexes.replace(*first, Marks::default(), Marks::of(*first, range));
            next = range.end;
        }
        assert_eq!((next, &indexes), (self.end, &self.indexes));
    }
}
