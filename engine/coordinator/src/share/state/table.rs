//! The states of share-partitions, as their records leave them. Loading and deciding apply the same
//! records, so a successor arrives at the same states.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::id::{LeaderEpoch, Offset, Timestamp};
use crate::share::key::ShareKey;
use crate::share::state::batches;
use crate::share::state::record::{Progress, Record, Snapshot};
use crate::share::state::request::{NO_START, StateBatch};

/// The leader epoch of a state that no leader has read.
const NO_LEADER: LeaderEpoch = LeaderEpoch(-1);

/// Batches above which a state is wide, and above which a load merges those that it has collected.
const WIDE: usize = if cfg!(test) { 2 } else { 256 };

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
    /// During a load: the batches of updates that wide states do not have yet.
    unmerged: BTreeMap<ShareKey, Vec<StateBatch>>,
}

impl State {
    /// An estimate of the state's bytes. The nodes of a B-tree may be half empty.
    fn weight(&self, key: &ShareKey) -> u64 {
        let entries = size_of::<(ShareKey, State)>() + size_of::<(Offset, ShareKey)>();
        (2 * entries + key.group.len() + size_of_val(&self.current.progress.batches[..])) as u64
    }

    fn count(&mut self, update: &Progress) {
        self.fence = self.fence.max(update.leader_epoch);
        self.updates = self.updates.saturating_add(1);
    }
}

impl Progress {
    /// Takes in an update.
    pub(super) fn add(&mut self, update: &Progress) {
        self.add_without_batches(update);
        batches::add(&mut self.batches, &update.batches, self.start);
    }

    fn add_without_batches(&mut self, update: &Progress) {
        if update.start != NO_START {
            self.start = update.start;
        }
        if update.leader_epoch != NO_LEADER {
            self.leader_epoch = update.leader_epoch;
        }
        self.log_epoch = update.log_epoch;
        self.delivery_complete_count = update.delivery_complete_count;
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
                state.count(update);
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

    /// As [`apply`](Self::apply), during a load, which ends with [`merge_all`](Self::merge_all).
    ///
    /// A merge may copy the whole state, and a log can have a million updates. The result does not
    /// depend on their order, so a wide state takes the batches of many updates at once.
    pub(super) fn replay(&mut self, record: &Record, at: Offset) {
        if let Record::Update(key, update) = record
            && let Some(state) = self.states.get_mut(key)
            && state.current.progress.batches.len() > WIDE
            && state.current.progress.start <= update.start
        {
            state.current.progress.add_without_batches(update);
            state.count(update);
            let unmerged = self.unmerged.entry(key.clone()).or_default();
            unmerged.extend_from_slice(&update.batches);
            if unmerged.len() > WIDE {
                self.merge(key);
            }
        } else {
            self.merge(record.key());
            self.apply(record, at);
        }
    }

    /// Gives all states the batches that the load has collected.
    pub(super) fn merge_all(&mut self) {
        while let Some(key) = self.unmerged.keys().next().cloned() {
            self.merge(&key);
        }
    }

    fn merge(&mut self, key: &ShareKey) {
        let Some(unmerged) = self.unmerged.remove(key) else { return };
        let state = self.states.get_mut(key).expect("the batches go with their state");
        self.bytes -= state.weight(key);
        let progress = &mut state.current.progress;
        batches::add(&mut progress.batches, &unmerged, progress.start);
        self.bytes += state.weight(key);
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
        self.unmerged.remove(key);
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
        assert!(self.unmerged.is_empty(), "the load has not ended");
        for (at, key) in &self.by_age {
            let state = &self.states[key];
            assert_eq!(*at, state.needed_from, "{key}");
            assert!(batches::is_normal(&state.current.progress.batches), "{key}: {state:?}");
        }
    }
}
