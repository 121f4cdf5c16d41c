//! Share state after a loss of records, in the partition that the state points into or in
//! `__share_group_state` itself. In doubt a record is delivered again rather than skipped.

use std::collections::BTreeSet;

use crate::id::Offset;
use crate::share::key::ShareKey;
use crate::share::state::record::{Progress, Record};
use crate::share::state::request::{DeliveryState, NO_START, StateBatch, StateError};
use crate::share::state::table::Table;

/// Incomplete states that one load reports.
const REPORTED: usize = 100;

/// A loss for the operator's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The state has fallen back to the end of its log.
    LogEnd {
        /// The share-partition.
        key: ShareKey,
        /// The offset behind the last record that the state had.
        reached: Offset,
        /// The first lost offset.
        end: Offset,
    },
    /// The state lacks some of its own records, and continues from this start offset.
    Records(ShareKey, Offset),
}

impl Progress {
    /// The offset behind the last record that the state says anything about.
    pub(super) fn reach(&self) -> Offset {
        self.batches.last().map_or(self.start, |batch| Offset(batch.last.0.saturating_add(1)))
    }

    /// Forgets the records from `end` on.
    pub fn truncate(&mut self, end: Offset) {
        self.start = self.start.min(end);
        self.batches.retain(|batch| batch.first < end);
        if let Some(batch) = self.batches.last_mut() {
            batch.last = batch.last.min(end.plus(-1));
        }
        self.delivery_complete_count =
            self.batches.iter().map(finished).fold(0, i32::saturating_add);
    }
}

fn finished(batch: &StateBatch) -> i32 {
    if !matches!(batch.state, DeliveryState::Acknowledged | DeliveryState::Archived) {
        return 0;
    }
    i32::try_from(batch.last.0.abs_diff(batch.first.0).saturating_add(1)).unwrap_or(i32::MAX)
}

/// What a load finds missing in `__share_group_state`.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// The last offset that the operator has dropped.
    last: Option<Offset>,
    /// The states whose latest snapshot has not been read.
    incomplete: BTreeSet<ShareKey>,
}

impl Gaps {
    pub(super) fn note_skipped(&mut self, last: Offset) {
        self.last = Some(last);
    }

    /// The error for a leader that finds no state. If the state may be lost, the leader's workers
    /// retry until their group's audit has replaced it.
    pub(super) fn missing(&self) -> StateError {
        if self.last.is_some() { StateError::NotAvailable } else { StateError::Uninitialized }
    }

    /// Prepares the table for the next record of the log.
    pub(super) fn precede(&mut self, record: &Record, table: &mut Table) {
        match (record, table.get(record.key())) {
            (Record::Snapshot(key, _), _) => _ = self.incomplete.remove(key),
            (Record::Update(key, _), None) => _ = self.incomplete.insert(key.clone()),
            (Record::Update(key, update), Some(state)) => {
                let epoch = state.current.progress.snapshot_epoch;
                if self.last.is_some() && update.snapshot_epoch != epoch {
                    // The lost snapshot may have been a reset, which ends the earlier ranges.
                    let mut state = state.clone();
                    state.current.progress = Progress { batches: Vec::new(), ..*update };
                    table.put(key, Some(state));
                    self.incomplete.insert(key.clone());
                }
            }
        }
    }

    /// Ends the load. A state whose first start offset may be lost starts at offset 0, since
    /// `share.auto.offset.reset` would skip the records that have come since.
    pub(super) fn close(&mut self, table: &mut Table) -> Vec<Loss> {
        let older = table.oldest_first().take_while(|(_, one)| Some(one.needed_from) < self.last);
        let unstarted = older.filter(|(_, one)| one.current.progress.start == NO_START);
        let unstarted = Vec::from_iter(unstarted.map(|(key, one)| (key.clone(), one.clone())));
        for (key, mut state) in unstarted {
            let progress = &mut state.current.progress;
            (progress.start, progress.delivery_complete_count) = (Offset::ZERO, 0);
            table.put(&key, Some(state));
            self.incomplete.insert(key);
        }
        let loss = |key: ShareKey| {
            let start = table.get(&key)?.current.progress.start;
            (start != NO_START).then_some(Loss::Records(key, start))
        };
        std::mem::take(&mut self.incomplete).into_iter().filter_map(loss).take(REPORTED).collect()
    }
}
