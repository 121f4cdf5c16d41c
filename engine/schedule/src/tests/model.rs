//! A log, a clock and a stored checkpoint around a timetable, with a ledger of what is sent.

use crate::ranges::MAX_RANGES;
use crate::timetable::MAX_CURSORS;
use crate::{Checkpoint, History, Key, Source, Timetable};

const GRACE_MS: u64 = 100;
/// The offsets of one read, where a test does not choose them.
const READ: i64 = 20;

#[derive(Clone, Debug)]
pub(super) enum Action {
    /// Delays. `None` is an offset without a committed record.
    Append(Vec<Option<i64>>),
    ReadTail(i64),
    AskReread,
    /// The response to the last `AskReread` arrives.
    Reread(i64),
    /// So many bytes, and whether the transaction commits.
    Send(usize, bool),
    Clock(i64),
    Budget(usize),
    Delete(i64),
    LoseEnd(usize),
    Trim,
    FailOver,
}

#[derive(Clone, Copy)]
struct Logged {
    due_ms: i64,
    sent: u32,
    may_repeat: bool,
}

pub(super) struct World {
    log: Vec<Option<Logged>>,
    start: i64,
    now_ms: i64,
    budget: usize,
    stored: String,
    history: History,
    timetable: Timetable<Key>,
    asked: Option<i64>,
    order: Vec<Key>,
    /// The offsets that the timetable has wanted.
    pub(super) read: u64,
}

impl World {
    pub(super) fn new(budget: usize) -> World {
        let checkpoint = Checkpoint::default();
        World {
            log: Vec::new(),
            start: 0,
            now_ms: 1_000_000,
            budget,
            stored: checkpoint.to_string(),
            history: History::default(),
            timetable: Timetable::new(&checkpoint, budget),
            asked: None,
            order: Vec::new(),
            read: 0,
        }
    }

    pub(super) fn sent(&self) -> usize {
        self.order.len()
    }

    pub(super) fn low(&self) -> i64 {
        self.timetable.progress().low()
    }

    pub(super) fn is_in_order(&self) -> bool {
        self.order.is_sorted()
    }

    fn end(&self) -> i64 {
        self.log.len() as i64
    }

    fn unsent(&self) -> impl Iterator<Item = &Logged> {
        self.log[self.start as usize..].iter().flatten().filter(|one| one.sent == 0)
    }

    pub(super) fn apply(&mut self, action: Action) {
        match action {
            Action::Append(delays) => {
                let now_ms = self.now_ms;
                let logged = |delay| Logged { due_ms: now_ms + delay, sent: 0, may_repeat: false };
                self.log.extend(delays.into_iter().map(|delay| delay.map(logged)));
            }
            Action::ReadTail(count) => self.read(self.timetable.tail(), count),
            Action::AskReread => self.asked = self.timetable.reread(self.now_ms),
            Action::Reread(count) => {
                let from = self.asked.take();
                self.read(from, count);
            }
            Action::Send(most, commits) => self.send(most, commits),
            Action::Clock(step) => self.now_ms += step,
            Action::Budget(budget) => {
                self.budget = budget;
                self.timetable.set_budget(budget);
            }
            Action::Delete(count) => self.start = self.end().min(self.start + count),
            Action::LoseEnd(count) => {
                self.log.truncate(self.log.len().saturating_sub(count).max(self.start as usize));
                let end = self.end();
                self.restart(|checkpoint| checkpoint.truncate(end));
            }
            Action::Trim => {
                let before = self.unsent().count();
                self.start = self.start.max(self.history.deletable());
                assert_eq!(self.unsent().count(), before, "an unsent record is deleted");
            }
            Action::FailOver => {
                self.log.iter_mut().flatten().for_each(|one| one.may_repeat = one.sent > 0);
                self.restart(Checkpoint::rewind);
            }
        }
    }

    fn restart(&mut self, change: impl FnOnce(&mut Checkpoint)) {
        let mut checkpoint = self.stored.parse().unwrap();
        change(&mut checkpoint);
        self.timetable = Timetable::new(&checkpoint, self.budget);
        (self.stored, self.asked) = (checkpoint.to_string(), None);
        self.history = checkpoint.history;
    }

    fn read(&mut self, from: Option<i64>, count: i64) {
        let Some(from) = from else { return };
        self.timetable.starts_at(self.start);
        let to = self.end().min(from + count);
        if from >= self.start
            && let Some(mut intake) = self.timetable.intake(from, to)
        {
            self.read += intake.offsets().count() as u64;
            for offset in from..to {
                if let Some(Logged { due_ms, .. }) = self.log[offset as usize] {
                    let key = Key { due_ms, offset };
                    intake.record(key, || (key, 1));
                }
            }
            intake.finish();
        }
    }

    fn send(&mut self, most: usize, commits: bool) {
        if most.is_multiple_of(2) {
            self.timetable.tighten();
        }
        let taken = self.timetable.take(self.now_ms, most);
        if !commits {
            return self.restart(|_| {});
        }
        for key in taken {
            let logged = self.log[key.offset as usize].as_mut().unwrap();
            assert!(logged.due_ms <= self.now_ms, "{key:?} is early");
            assert!(logged.sent == 0 || logged.may_repeat, "{key:?} is sent twice");
            (logged.sent, logged.may_repeat) = (logged.sent + 1, false);
            self.order.push(key);
        }
        self.history.age(self.timetable.progress(), self.now_ms, GRACE_MS);
        let checkpoint = self.timetable.checkpoint(Source::default(), &self.history);
        assert!(checkpoint.ranges.0.len() <= MAX_RANGES);
        assert!(checkpoint.progress.cursors().len() <= MAX_CURSORS + 1);
        self.stored = checkpoint.to_string();
    }

    /// Does all that can be done at the present time.
    pub(super) fn settle(&mut self) {
        for _ in 0..1_000_000 {
            if self.timetable.tail().is_some_and(|tail| tail < self.end()) {
                self.apply(Action::ReadTail(READ));
            } else if let Some(from) = self.timetable.reread(self.now_ms) {
                self.read(Some(from), READ);
            } else {
                let before = (self.sent(), self.timetable.tail());
                self.send(self.budget.div_ceil(4), true);
                if before == (self.sent(), self.timetable.tail()) {
                    return;
                }
            }
        }
        panic!("the timetable never rests");
    }

    /// Lets the clock go from one due record to the next, in steps of at least ten seconds.
    pub(super) fn run_to_end(&mut self) {
        while let Some(key) = self.timetable.earliest() {
            self.now_ms = key.due_ms.max(self.now_ms + 10_000);
            self.settle();
        }
        assert_eq!(self.unsent().count(), 0, "records are lost");
    }

    /// Checks that all due records are sent now, and all others later.
    pub(super) fn finish(&mut self) {
        self.timetable.starts_at(self.start);
        self.settle();
        if self.timetable.tail().is_some() {
            assert!(self.unsent().all(|one| one.due_ms > self.now_ms), "a record is late");
            assert!(self.timetable.waiting() >= self.unsent().count() as u64);
        }
        self.now_ms += 1_000_000;
        self.settle();
        self.run_to_end();
        assert_eq!(self.timetable.waiting(), 0);
    }
}
