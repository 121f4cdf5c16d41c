//! Loads the objects of one partition into a log that takes copied batches, as a mirror's does.
//!
//! The log's end is the only position. So a [`Loader`] may be dropped at any moment, and a new one
//! with the same [`Plan`] continues the log as if nothing had happened.

mod contents;
mod offload;
mod run;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{Offset, Timestamp};
use corelog_base::record::TransactionEnd;

use self::contents::Contents;
pub use self::contents::cut;
use self::offload::Offload;
use self::run::Run;
use crate::frame::Malformed;
use crate::manifest::{Name, ObjectRef, RemoteLog};
use crate::object::Outcome;

/// The objects that one loader holds or waits for.
const AHEAD: usize = 32;

/// What a log is to contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// Its offsets, without final markers. It may end at a [`cut`] in the last object.
    pub offsets: Range<Offset>,
    /// A transaction that begins here or later, and is open at the end, is aborted. The others end
    /// as the objects announce.
    pub undecided: Offset,
    /// The timestamp of the markers that the loader makes.
    pub saved: Timestamp,
    /// In order. Offsets that none of them covers become a gap.
    pub objects: Vec<ObjectRef>,
}

/// How a log is loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// A damaged or missing object becomes a gap.
    pub skips_damage: bool,
    /// The transactions that are open at the end get their markers.
    pub ends_transactions: bool,
    /// The most bytes of an append, unless it is one batch.
    pub append_bytes: usize,
    /// For a tiered log: the loader waits while more than this stays on the leader's disk. It must
    /// exceed a segment.
    pub local_bytes: Option<u64>,
}

/// What the caller knows of the log. The starts may be lower than they really are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The log start offset.
    pub start: Offset,
    /// The first offset on the leader's disk.
    pub local_start: Offset,
    /// The end of the committed batches. After a failed append it must be asked for again.
    pub end: Offset,
}

/// What the caller does before it asks for the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It waits for a download.
    Wait,
    /// It appends these batches, which cover these offsets.
    Append(Bytes, Range<Offset>),
    /// It deletes the records before this offset.
    Trim(Offset),
    /// It waits until the local start has reached this offset.
    Offload(Offset),
    /// It records this loss durably: a later loader may not come across it.
    Skip(Damage),
    /// It gives up.
    Refuse(Damage),
    /// Nothing: the log is complete.
    Done,
}

/// Records that cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// Their object.
    pub object: Name,
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// `None` for a missing or truncated object.
    pub fault: Option<Malformed>,
}

/// Decides the downloads and appends for one log.
#[derive(Debug)]
pub struct Loader {
    plan: Plan,
    settings: Settings,
    /// The next objects, from `plan.objects[first]` on.
    slots: VecDeque<(ObjectRef, Slot)>,
    first: usize,
    /// The end of the last sound object that the log has, and the transactions open there.
    read: Offset,
    open: Vec<Outcome>,
    /// The log's end at the last step.
    reached: Offset,
    offload: Offload,
}

#[derive(Debug)]
enum Slot {
    Requested { is_repeated: bool },
    Sound(Contents),
    Damaged(Option<Malformed>),
}

impl Plan {
    /// All of a saved log. `objects` has those of its pages too.
    #[must_use]
    pub fn of(log: &RemoteLog, objects: Vec<ObjectRef>) -> Plan {
        Plan { offsets: log.start..log.end, undecided: log.end, saved: log.saved, objects }
    }
}

impl Loader {
    /// Continues a log that ends at `end`.
    #[must_use]
    pub fn new(mut plan: Plan, settings: Settings, end: Offset) -> Loader {
        let offsets = plan.offsets.clone();
        plan.objects.retain(|one| one.end > offsets.start && one.name.base < offsets.end);
        let (slots, open, offload) = Default::default();
        let mut loader =
            Loader { plan, settings, slots, first: 0, read: end, open, reached: end, offload };
        loader.seek(end);
        loader
    }

    /// The last loaded object is read again, for the outcomes of its open transactions.
    fn seek(&mut self, end: Offset) {
        let end = end.min(self.plan.offsets.end);
        self.first = self.plan.objects.partition_point(|one| one.end <= end).saturating_sub(1);
        (self.slots, self.open, self.offload) = Default::default();
    }

    /// The number of leading objects of the plan that need no more work.
    #[must_use]
    pub fn passed(&self) -> usize {
        self.first
    }

    /// The plan, without objects outside its offsets.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The next object to download. A caller that limits its memory must begin the downloads in
    /// this order, and may keep others waiting meanwhile.
    pub fn next_download(&mut self) -> Option<ObjectRef> {
        let next = self.plan.objects.get(self.first + self.slots.len());
        let next = next.copied().filter(|_| self.slots.len() < AHEAD)?;
        self.slots.push_back((next, Slot::Requested { is_repeated: false }));
        Some(next)
    }

    /// Takes the result of a download, which is `None` for a missing or truncated object. Returns
    /// whether to download the object again, since it may have been damaged on its way.
    #[must_use]
    pub fn on_download(&mut self, name: Name, found: Option<Result<Bytes, Malformed>>) -> bool {
        let own = self.slots.iter_mut().find(|(object, _)| object.name == name);
        let Some((object, slot)) = own else { return false };
        let Slot::Requested { is_repeated } = *slot else { return false };
        *slot = match found.map(|bytes| Contents::new(object, bytes?, &self.plan.offsets)) {
            Some(Ok(contents)) => Slot::Sound(contents),
            _ if !is_repeated => Slot::Requested { is_repeated: true },
            failed => Slot::Damaged(failed.and_then(Result::err)),
        };
        matches!(slot, Slot::Requested { .. })
    }

    /// Whether the bytes of an object are still in memory.
    #[must_use]
    pub fn holds(&self, name: Name) -> bool {
        self.slots.iter().any(|(one, slot)| one.name == name && matches!(slot, Slot::Sound(_)))
    }

    /// What is to be done next with a log in this state.
    pub fn step(&mut self, log: LogState) -> Step {
        if log.end < std::mem::replace(&mut self.reached, log.end) {
            self.seek(log.end);
        }
        let start = self.plan.offsets.start;
        if log.start < start && start <= log.end {
            return Step::Trim(start);
        }
        if let Some(damage) = self.pass(log.end) {
            return damage;
        }
        let mut run = Run::new(log.end, self.settings.append_bytes);
        let is_complete = self.continue_log(&mut run);
        let stable = self.open.iter().map(|one| one.first).fold(self.read, Offset::min);
        let due = self.settings.local_bytes.and_then(|bytes| self.offload.due(stable, bytes));
        match (run.finish(), due) {
            (None, _) if is_complete => Step::Done,
            (None, _) => Step::Wait,
            (Some(_), Some(due)) if due > log.local_start => Step::Offload(due),
            (Some((batches, end)), _) => Step::Append(batches, log.end..end),
        }
    }

    /// Drops what the log has. Stops at damage, and returns what becomes of it.
    fn pass(&mut self, end: Offset) -> Option<Step> {
        while let Some((object, slot)) = self.slots.front_mut() {
            let (name, last) = (object.name, object.end.min(self.plan.offsets.end));
            let (offsets, fault) = match slot {
                Slot::Requested { .. } => return None,
                Slot::Damaged(fault) => (name.base..last, *fault),
                Slot::Sound(contents) if last <= end => {
                    self.open = contents.open_after(std::mem::take(&mut self.open));
                    let granule = self.settings.local_bytes.map(|bytes| bytes / 16);
                    self.offload.add(name.base..last, contents.loaded_bytes(), granule);
                    (self.read, self.first) = (last, self.first + 1);
                    self.slots.pop_front();
                    continue;
                }
                // The log ends within a batch only if an earlier loader has skipped the object.
                Slot::Sound(contents) => {
                    (end..contents.drop_before(end)?, Some(Malformed::Invalid))
                }
            };
            let damage = Damage { object: name, offsets, fault };
            if !self.settings.skips_damage || matches!(fault, Some(Malformed::Newer(_))) {
                *slot = Slot::Damaged(fault);
                return Some(Step::Refuse(damage));
            } else if matches!(slot, Slot::Damaged(_)) {
                self.slots.pop_front();
                self.first += 1;
            }
            return Some(Step::Skip(damage));
        }
        None
    }

    /// Adds what comes next. Returns whether all objects are passed.
    fn continue_log(&self, run: &mut Run) -> bool {
        let Plan { offsets, saved, objects, .. } = &self.plan;
        // No newer than the records, so that fillers do not delay retention.
        let time = objects.first().map_or(*saved, |first| first.max_timestamp);
        let Some((next, Slot::Sound(_))) = self.slots.front() else {
            let is_complete = self.first == objects.len();
            if is_complete && self.end_transactions(run) {
                run.fill(offsets.end, time);
            }
            return is_complete;
        };
        // Skipped objects may have had markers, without which a producer's next marker would
        // decide two transactions.
        let mut base = next.name.base;
        if !run.markers(&self.open, self.read..base, *saved) {
            return false;
        }
        for (object, slot) in &self.slots {
            let Slot::Sound(contents) = slot else { break };
            let is_whole = object.name.base == base
                && run.batches(contents.batches(), time)
                && run.fill(object.end.min(offsets.end), time);
            if !is_whole {
                break;
            }
            base = object.end;
        }
        false
    }

    fn end_transactions(&self, run: &mut Run) -> bool {
        let Plan { offsets, undecided, saved, .. } = &self.plan;
        let mut open = self.open.clone();
        for one in open.iter_mut().filter(|one| one.first >= *undecided) {
            one.marker.end = TransactionEnd::Aborted;
        }
        let limit = if self.settings.ends_transactions { Offset(i64::MAX) } else { offsets.end };
        run.markers(&open, self.read..limit, *saved)
    }
}
