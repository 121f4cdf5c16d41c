//! The states of share-partitions, as their records leave them. Loading and deciding apply the same
//! records, so a successor arrives at the same states.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::id::{LeaderEpoch, Offset, Timestamp};
use crate::share::key::ShareKey;
use crate::share::state::batches;
use crate::share::state::record::{Progress, Record, Snapshot};
use crate::share::state::request::NO_START;

/// The leader epoch of a state that no leader has read.
const NO_LEADER: LeaderEpoch = LeaderEpoch(-1);

/// The state of one share-partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct State {
    /// The last snapshot with its updates.
    pub(super) current: Snapshot,
    /// The highest leader epoch of any record. An Initialize does not lower it.
    pub(super) fence: LeaderEpoch,
    /// Updates since the last snapshot.
    pub(super) updates: u32,
    /// The log is needed from this offset on, which is at or below that of the last snapshot.
    pub(super) needed_from: Offset,
}

/// All states of a coordinator.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Table {
    states: BTreeMap<ShareKey, State>,
    by_age: BTreeSet<(Offset, ShareKey)>,
    bytes: u64,
}

impl State {
    /// An estimate of the state's bytes. The nodes of a B-tree may be half empty.
    fn weight(&self, key: &ShareKey) -> u64 {
        let entries = size_of::<(ShareKey, State)>() + size_of::<(Offset, ShareKey)>();
        (2 * entries + key.group.len() + size_of_val(&self.current.progress.batches[..])) as u64
    }
}

impl Progress {
    /// Takes in an update.
    pub(super) fn add(&mut self, update: &Progress) {
        if update.start != NO_START {
            self.start = update.start;
        }
        if update.leader_epoch != NO_LEADER {
            self.leader_epoch = update.leader_epoch;
        }
        self.log_epoch = update.log_epoch;
        self.delivery_complete_count = update.delivery_complete_count;
        batches::add(&mut self.batches, &update.batches, self.start);
    }
}

impl Table {
    pub(super) fn get(&self, key: &ShareKey) -> Option<&State> {
        self.states.get(key)
    }

    pub(super) fn len(&self) -> usize {
        self.states.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The keys after one, or all, in order.
    pub(super) fn keys_after(&self, key: Option<&ShareKey>) -> impl Iterator<Item = &ShareKey> {
        let from = key.cloned().map_or(Bound::Unbounded, Bound::Excluded);
        self.states.range((from, Bound::Unbounded)).map(|(key, _)| key)
    }

    /// The states, with the oldest snapshot first.
    pub(super) fn oldest_first(&self) -> impl Iterator<Item = (&ShareKey, &State)> {
        self.by_age.iter().map(|(_, key)| (key, &self.states[key]))
    }

    /// Takes in a record whose offset is `at` or higher.
    pub(super) fn apply(&mut self, record: &Record, at: Offset) {
        match (record, self.states.get_mut(record.key())) {
            (Record::Snapshot(key, None), _) => self.put(key, None),
            (Record::Snapshot(key, Some(snapshot)), before) => {
                let fence = before.map_or(NO_LEADER, |before| before.fence);
                self.begin(key, snapshot.clone(), fence, at);
            }
            (Record::Update(key, update), Some(state)) => {
                self.bytes -= state.weight(key);
                state.current.progress.add(update);
                state.fence = state.fence.max(update.leader_epoch);
                state.updates = state.updates.saturating_add(1);
                self.bytes += state.weight(key);
            }
            // The snapshot is lost, or was pruned and a later snapshot or a tombstone follows.
            (Record::Update(key, update), None) => {
                let (created, progress) = (Timestamp::NONE, update.clone());
                let snapshot = Snapshot { state_epoch: -1, created, written: created, progress };
                self.begin(key, snapshot, NO_LEADER, at);
            }
        }
    }

    fn begin(&mut self, key: &ShareKey, mut current: Snapshot, fence: LeaderEpoch, at: Offset) {
        // No Write may have a negative epoch, and every group epoch fences 0.
        current.state_epoch = current.state_epoch.max(0);
        let progress = &mut current.progress;
        let read = std::mem::take(&mut progress.batches);
        batches::add(&mut progress.batches, &read, progress.start);
        let fence = fence.max(progress.leader_epoch);
        self.put(key, Some(State { current, fence, updates: 0, needed_from: at }));
    }

    /// Replaces or removes a state.
    pub(super) fn put(&mut self, key: &ShareKey, state: Option<State>) {
        if let Some((key, before)) = self.states.remove_entry(key) {
            self.bytes -= before.weight(&key);
            self.by_age.remove(&(before.needed_from, key));
        }
        if let Some(state) = state {
            self.bytes += state.weight(key);
            self.by_age.insert((state.needed_from, key.clone()));
            self.states.insert(key.clone(), state);
        }
    }

    /// Panics unless the sums and the index match the states.
    pub(super) fn check_all(&self) {
        let bytes: u64 = self.states.iter().map(|(key, state)| state.weight(key)).sum();
        assert_eq!((self.bytes, self.by_age.len()), (bytes, self.states.len()));
        for (at, key) in &self.by_age {
            let state = &self.states[key];
            assert_eq!(*at, state.needed_from, "{key}");
            assert!(batches::is_normal(&state.current.progress.batches), "{key}: {state:?}");
        }
    }
}
