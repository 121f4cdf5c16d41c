//! The changes of a manifest, each with its entry in the history.

use corelog_base::id::{Offset, Timestamp};

use super::changes::{Change, Generation, History, Item, Retired, State};
use super::{Purpose, RemoteLog, RemoteManifest};

/// For how long version 1 keeps a replaced copy.
const OLD_KEEP_MS: u64 = 86_400_000;

impl State {
    fn of(log: &RemoteLog, generation: u64, purpose: Purpose) -> State {
        let RemoteLog { start, end, saved, compacted, .. } = *log;
        State { generation, purpose, start, end, saved, compacted }
    }
}

impl Retired {
    fn whole(log: RemoteLog, bytes: u64) -> Retired {
        let RemoteLog { end: until, epochs, pages, objects, .. } = log;
        Retired { until, bytes, epochs, pages, objects, strays: Vec::new() }
    }

    /// What `old` has below the start of `new`.
    fn front(old: &RemoteLog, new: &RemoteLog) -> Retired {
        let until = new.start;
        Retired {
            until,
            bytes: old.stored_bytes().saturating_sub(new.stored_bytes()),
            epochs: old.epochs.iter().copied().take_while(|(_, first)| *first < until).collect(),
            pages: old.pages.iter().copied().take_while(|one| one.name.base < until).collect(),
            objects: old.objects.iter().copied().take_while(|one| one.end <= until).collect(),
            strays: Vec::new(),
        }
    }

    fn absorb(&mut self, later: Retired) {
        self.until = self.until.max(later.until);
        self.bytes = self.bytes.saturating_add(later.bytes);
        self.epochs.extend(later.epochs);
        self.epochs.dedup_by_key(|(epoch, _)| *epoch);
        self.pages.extend(later.pages);
        self.pages.dedup();
        self.objects.extend(later.objects);
    }
}

impl Change {
    /// The replaced copy of a manifest of version 1.
    pub(crate) fn of_previous(log: RemoteLog, time: Timestamp) -> Change {
        let (before, bytes) = (State::of(&log, 0, Purpose::Backup), log.bytes);
        Change { time, keep_ms: Some(OLD_KEEP_MS), before, retired: Retired::whole(log, bytes) }
    }

    /// The reverse of [`Change::of_previous`].
    pub(crate) fn to_previous(&self) -> RemoteLog {
        let State { start, end, saved, compacted, .. } = self.before;
        let Retired { bytes, epochs, pages, objects, .. } = self.retired.clone();
        let dropped_until = Offset::ZERO;
        RemoteLog { start, end, bytes, saved, dropped_until, compacted, epochs, pages, objects }
    }
}

impl RemoteManifest {
    /// The present state.
    #[must_use]
    pub fn state(&self) -> State {
        State::of(&self.log, self.history.generation.number, self.purpose)
    }

    /// A clock that is behind must not hide earlier states. One that was ahead by more than the
    /// keep time must not date all later ones.
    fn ending(&self, time: Timestamp, retired: Retired) -> Change {
        let (last, most_ms) = (self.history.last_change(), self.history.keep_ms.unwrap_or(0));
        let is_behind = u64::try_from(last.ms_since(time)).is_ok_and(|ms| ms <= most_ms);
        let time = if is_behind { last } else { time };
        Change { time, keep_ms: self.history.keep_ms, before: self.state(), retired }
    }

    fn record(&mut self, change: Change) {
        match self.history.is_recording() {
            true => self.history.changes.push(change),
            false if self.history.is_old_format => {}
            false => self.history.from = change.time,
        }
    }

    /// Continues the generation with a log that has either more objects, or a later start.
    ///
    /// The present state is forgotten if its predecessor began less than `spacing_ms` ago, unless
    /// it is the last one before records were dropped, or the only one with some record.
    pub fn advance(&mut self, log: RemoteLog, time: Timestamp, spacing_ms: u64) {
        let drops = log.start > self.log.start;
        let retired = if drops { Retired::front(&self.log, &log) } else { Retired::default() };
        let change = self.ending(time, retired);
        let time = change.time;
        if self.is_filling() {
            self.history.from = time;
        }
        let history = &mut self.history;
        let since = history.time_before(history.changes.len().saturating_sub(1));
        let is_close = u64::try_from(time.ms_since(since)).is_ok_and(|ms| ms < spacing_ms)
            && !history.is_old_format;
        // The first state of the history stays: its predecessor may be an incomplete copy.
        let from = history.from;
        let absorbs = |last: &&mut Change| {
            let has_dropped = last.retired.until > last.before.start;
            (last.before.generation, last.keep_ms) == (change.before.generation, change.keep_ms)
                && (since..=time).contains(&last.time)
                && last.time > from
                && (!drops || (has_dropped && log.start <= last.before.end))
        };
        match history.changes.last_mut().filter(|_| is_close).filter(absorbs) {
            Some(last) => {
                last.time = time;
                last.retired.absorb(change.retired);
            }
            None => self.record(change),
        }
        self.log = log;
    }

    /// Begins the next generation, and retires the present one for at least `least_ms`. The number
    /// of `generation` is ignored.
    pub fn replace(
        &mut self,
        (log, purpose, generation): (RemoteLog, Purpose, Generation),
        time: Timestamp,
        least_ms: u64,
    ) {
        let is_dropped = (self.purpose, purpose) == (Purpose::Tiered, Purpose::Backup);
        let dropped_until =
            self.log.dropped_until.max(if is_dropped { self.log.end } else { Offset::ZERO });
        let mut change = self.ending(time, Retired::default());
        if self.is_filling() {
            self.history.from = change.time;
        }
        let old = std::mem::replace(&mut self.log, RemoteLog { dropped_until, ..log });
        let is_kept = least_ms > 0 && !old.objects.is_empty();
        if !self.history.is_old_format {
            let bytes = old.stored_bytes();
            change.retired = Retired::whole(old, bytes);
            if is_kept {
                change.keep_ms = change.keep_ms.max(Some(least_ms));
                self.history.changes.push(change);
            } else {
                self.record(change);
            }
        } else if is_kept && self.history.changes.iter().all(|kept| kept.before.end <= old.end) {
            // The copy of a wiped replica must not push out the copy from before the loss.
            let change = Change { keep_ms: Some(least_ms), ..Change::of_previous(old, time) };
            self.history.changes = vec![change];
        }
        let number = self.history.generation.number.wrapping_add(1);
        (self.purpose, self.history.generation) = (purpose, Generation { number, ..generation });
    }

    /// Makes `log` the state of a restored partition. It may share objects with earlier states.
    pub fn restore(&mut self, log: RemoteLog, purpose: Purpose, now: Timestamp, keep_ms: u64) {
        self.upgrade(now, keep_ms);
        if (&log, purpose) != (&self.log, self.purpose) {
            let shared = log.stored_bytes();
            let generation = Generation { began: now, reach: log.end, ..Generation::default() };
            let count = self.history.changes.len();
            self.set_keep(self.history.keep_ms.max(Some(keep_ms)), now);
            self.replace((log, purpose, generation), now, 0);
            if let Some(Change { retired, .. }) = self.history.changes[count..].last_mut() {
                retired.bytes = retired.bytes.saturating_sub(shared);
            }
        }
    }

    /// Gives the states from now on another keep time. The present one has had its own.
    pub fn set_keep(&mut self, keep_ms: Option<u64>, now: Timestamp) {
        if !self.history.is_old_format && self.history.keep_ms != keep_ms {
            self.record(self.ending(now, Retired::default()));
            self.history.keep_ms = keep_ms;
        }
    }

    /// Lists unlisted objects of so many bytes, as if they were dropped now.
    pub fn retire_strays(&mut self, strays: Vec<Item>, bytes: u64, now: Timestamp) {
        self.record(self.ending(now, Retired { strays, bytes, ..Retired::default() }));
    }

    /// Moves to version 2. A backup of version 1 counts as kept for `keep_ms`.
    pub fn upgrade(&mut self, now: Timestamp, keep_ms: u64) {
        if std::mem::take(&mut self.history.is_old_format) {
            let is_backup = self.purpose == Purpose::Backup && !self.log.objects.is_empty();
            self.history.keep_ms = is_backup.then_some(keep_ms);
            self.history.generation.number = 1;
            self.history.from = now.max(self.history.last_change());
        }
    }

    /// Moves back to version 1, without the history.
    pub fn downgrade(&mut self) {
        if !self.history.is_old_format {
            let generation = self.history.generation;
            self.history = History { is_old_format: true, generation, ..History::default() };
            self.purged = 0;
        }
    }
}
