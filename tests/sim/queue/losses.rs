//! What a queue's ledger forgets when an election has lost records.

use corelog_core::id::Offset;
use corelog_core::share::ShareKey;

use super::group::Change;
use super::{Queue, Sent};

/// How many losses the partitions of a queue have had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Losses {
    /// Those of its records.
    records: usize,
    /// Those of its share coordinator.
    pub(super) state: usize,
    /// Those of its group coordinator.
    pub(super) groups: usize,
}

impl Queue {
    pub(crate) fn key(&self) -> &ShareKey {
        &self.group.key
    }

    /// Takes the first lost offset of each loss of the log so far. The ledger keeps all earlier
    /// offsets, and the records that take the lost ones must be delivered like any other.
    pub(crate) fn follow_lost_records(&mut self, all: &[Offset]) {
        let known = std::mem::replace(&mut self.losses.records, all.len());
        let Some(&from) = all[known..].iter().min() else { return };
        self.entries.split_off(&from);
        for worker in &mut self.workers {
            worker.held.retain(|range| range.last < from);
            worker.end = None;
            match &mut worker.sent {
                Some(Sent::Acknowledge(finished)) => finished.retain(|(offset, _)| *offset < from),
                Some(sent @ Sent::Summary(_)) => *sent = Sent::Stale,
                _ => {}
            }
        }
    }

    /// Takes the numbers of batches that the two coordinators have lost so far. That may repeat
    /// records, but must skip none.
    pub(crate) fn follow_lost_state(&mut self, state: usize, groups: usize) {
        let groups = if self.group.has_members { groups } else { 0 };
        let new = Losses { state, groups, ..self.losses };
        if std::mem::replace(&mut self.losses, new) == new {
            return;
        }
        self.finish_in_flight();
        self.entries.values_mut().for_each(|entry| entry.is_state_lost |= entry.may_be_finished);
        // A group that has forgotten a share-partition initializes it again at any later time.
        self.group.has_stray_request |= groups > 0;
        if self.group.was_changed {
            // The operator repeats a reset that may be lost.
            self.begin(Change::Reset);
        }
    }
}
