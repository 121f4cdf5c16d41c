//! The reply to a request, and the record that it needs. Checks are in Kafka's order.

use std::cmp::Ordering;

use crate::big_endian::MAX_STRING;
use crate::id::{LeaderEpoch, Offset, Timestamp};
use crate::limits::Limit;
use crate::metadata::Image;
use crate::metadata::name::SHARE_GROUP_STATE;
use crate::share::key::ShareKey;
use crate::share::state::batches;
use crate::share::state::history::LogHistory;
use crate::share::state::loss::{Gaps, Loss};
use crate::share::state::record::{Progress, Record, Snapshot};
use crate::share::state::request::{
    DeliveryState, NO_START, Reply, Request, StateBatch, StateError,
};
use crate::share::state::table::{State, Table};

/// The most batches of a state, and of a Write. A leader's window keeps it below this number.
pub const MAX_BATCHES: usize = 1 << 14;

/// Bytes of states in a cluster from which new ones are refused: over two million share-partitions.
const MEMORY_BYTES: u64 = 1 << 30;

const NEGATIVE_LEADER_EPOCH: StateError = StateError::Invalid("The leader epoch is negative.");
const NEGATIVE_STATE_EPOCH: StateError = StateError::Invalid("The state epoch is negative.");

type Decided = Result<(Reply, Option<Record>), StateError>;

/// What a decision depends on.
pub(super) struct Decider<'a> {
    pub(super) table: &'a Table,
    pub(super) gaps: &'a Gaps,
    pub(super) image: &'a Image,
    pub(super) updates_per_snapshot: u32,
    pub(super) now: Timestamp,
    /// The limits that have refused the request.
    pub(super) limits: &'a mut Vec<Limit>,
    /// The losses that the request has revealed.
    pub(super) losses: &'a mut Vec<Loss>,
}

impl<'a> Decider<'a> {
    pub(super) fn decide(&mut self, request: Request) -> Decided {
        match request {
            Request::Initialize { key, state_epoch, start } => {
                self.initialize(key, state_epoch, start)
            }
            Request::Read { key, leader_epoch, log } => self.read(key, leader_epoch, log.as_ref()),
            Request::Write {
                key,
                state_epoch,
                leader_epoch,
                start,
                delivery_complete_count,
                batches,
            } => {
                require(leader_epoch.0 >= 0, NEGATIVE_LEADER_EPOCH)?;
                require(state_epoch >= 0, NEGATIVE_STATE_EPOCH)?;
                let state = self.led(&key, leader_epoch)?;
                // Kafka admits a higher epoch, but a leader can have one only from a deleted state.
                require(state.current.state_epoch == state_epoch, StateError::FencedStateEpoch)?;
                self.require_partition(&key)?;
                self.write(key, state, (start, delivery_complete_count), &batches)
            }
            Request::Delete { key } => {
                self.require_partition(&key)?;
                let exists = self.table.get(&key).is_some();
                Ok((Reply::Done, exists.then_some(Record::Snapshot(key, None))))
            }
            Request::Summary { key } => {
                self.require_partition(&key)?;
                Ok((summary(self.table.get(&key)), None))
            }
        }
    }

    fn require_partition(&self, key: &ShareKey) -> Result<(), StateError> {
        require(self.image.has(key.partition), StateError::UnknownPartition)
    }

    /// The state, unless a later leader has read it.
    fn led(&self, key: &ShareKey, epoch: LeaderEpoch) -> Result<&'a State, StateError> {
        let state = self.table.get(key).ok_or(self.gaps.missing())?;
        require(state.fence <= epoch, StateError::FencedLeaderEpoch).map(|()| state)
    }

    fn initialize(&mut self, key: ShareKey, state_epoch: i32, start: Offset) -> Decided {
        require(state_epoch >= 0, NEGATIVE_STATE_EPOCH)?;
        require(key.group.len() <= MAX_STRING, StateError::Invalid("The group id is too long."))?;
        let before = self.table.get(&key).map(|state| &state.current);
        let is_fenced = before.is_some_and(|before| before.state_epoch > state_epoch);
        require(!is_fenced, StateError::FencedStateEpoch)?;
        self.require_partition(&key)?;
        // A group coordinator gives each reset its own epoch, as Kafka's does. So an equal epoch is
        // a late retry, which must not undo what the members have done since.
        if before.is_some_and(|before| before.state_epoch == state_epoch) {
            return Ok((Reply::Done, None));
        }
        let partitions = self.image.topic(SHARE_GROUP_STATE).map_or(1, |topic| topic.partitions);
        let share = MEMORY_BYTES / u64::from(partitions.max(1));
        if before.is_none() && self.table.bytes() >= share {
            self.limits.push(Limit::ShareStates(share));
            return Err(StateError::NotAvailable);
        }
        let partition = self.image.partition(key.partition).filter(|_| start > Offset::ZERO);
        let progress = Progress {
            snapshot_epoch: before.map_or(0, |one| one.progress.snapshot_epoch.wrapping_add(1)),
            // As Kafka 4.4 stores it until a leader reads the state.
            leader_epoch: LeaderEpoch(0),
            log_epoch: partition.map(|one| one.epochs.leader),
            start,
            delivery_complete_count: if start == NO_START { -1 } else { 0 },
            batches: Vec::new(),
        };
        let snapshot = Snapshot { state_epoch, created: self.now, written: self.now, progress };
        Ok((Reply::Done, Some(Record::Snapshot(key, Some(snapshot)))))
    }

    /// A Read has a record even in a known epoch. A deposed coordinator cannot replicate the
    /// record, so no leader loads a stale state from one.
    fn read(&mut self, key: ShareKey, epoch: LeaderEpoch, log: Option<&LogHistory>) -> Decided {
        require(epoch.0 >= 0, NEGATIVE_LEADER_EPOCH)?;
        let state = self.led(&key, epoch)?;
        self.require_partition(&key)?;
        let Snapshot { state_epoch, progress, .. } = &state.current;
        let leader_epoch = if epoch > state.fence { epoch } else { progress.leader_epoch };
        // A Java leader may write on in later epochs without another Read.
        let log_epoch = log.and(progress.log_epoch.max(Some(epoch)));
        let update = Progress { leader_epoch, log_epoch, batches: Vec::new(), ..*progress };
        let end = log.and_then(|log| log.end_of(progress.log_epoch, epoch));
        if let Some(end) = end.filter(|end| *end < progress.reach()) {
            return Ok(self.fall_back(key, state, &update, end));
        }
        let (state_epoch, batches) = (*state_epoch, progress.batches.clone());
        let reply = Reply::State { state_epoch, start: progress.start, batches };
        Ok((reply, Some(self.record(key, state, update))))
    }

    /// One snapshot has both the Read's epoch and the truncation, so no crash separates them.
    fn fall_back(
        &mut self,
        key: ShareKey,
        state: &State,
        read: &Progress,
        end: Offset,
    ) -> (Reply, Option<Record>) {
        let mut snapshot = Snapshot { created: self.now, ..next_snapshot(state, self.now) };
        let (state_epoch, progress) = (snapshot.state_epoch, &mut snapshot.progress);
        self.losses.push(Loss::LogEnd { key: key.clone(), reached: progress.reach(), end });
        progress.add(read);
        progress.truncate(end);
        let (start, batches) = (progress.start, progress.batches.clone());
        (Reply::State { state_epoch, start, batches }, Some(Record::Snapshot(key, Some(snapshot))))
    }

    fn write(
        &mut self,
        key: ShareKey,
        state: &State,
        (start, count): (Offset, i32),
        written: &[StateBatch],
    ) -> Decided {
        let stored = &state.current.progress;
        let delivery_complete_count = match start.cmp(&stored.start) {
            Ordering::Greater => count,
            Ordering::Equal => count.max(stored.delivery_complete_count),
            Ordering::Less => stored.delivery_complete_count,
        };
        let start = start.max(stored.start);
        // Each written batch adds at most two to the stored ones.
        let fits = stored.batches.len() + 2 * written.len() <= MAX_BATCHES
            || (written.len() <= MAX_BATCHES && {
                let mut all = stored.batches.clone();
                batches::add(&mut all, written, start);
                all.len() <= MAX_BATCHES
            });
        if !fits {
            self.limits.push(Limit::StateBatches(key.group, MAX_BATCHES));
            return Err(StateError::Invalid("The share-partition has too many state batches."));
        }
        let mut update =
            Progress { start, delivery_complete_count, batches: Vec::new(), ..*stored };
        batches::add(&mut update.batches, written, start);
        Ok((Reply::Done, Some(self.record(key, state, update))))
    }

    /// The update, or after enough updates a snapshot that includes this one.
    fn record(&self, key: ShareKey, state: &State, update: Progress) -> Record {
        if state.updates < self.updates_per_snapshot {
            return Record::Update(key, update);
        }
        let mut snapshot = Snapshot { created: self.now, ..next_snapshot(state, self.now) };
        snapshot.progress.add(&update);
        Record::Snapshot(key, Some(snapshot))
    }
}

/// A snapshot of the state as it is.
pub(super) fn next_snapshot(state: &State, now: Timestamp) -> Snapshot {
    let mut snapshot = Snapshot { written: now, ..state.current.clone() };
    snapshot.progress.snapshot_epoch = snapshot.progress.snapshot_epoch.wrapping_add(1);
    snapshot
}

fn summary(state: Option<&State>) -> Reply {
    let progress = state.map(|state| &state.current.progress);
    let batches = progress.map_or(&[][..], |one| &one.batches[..]);
    Reply::Summary {
        state_epoch: state.map_or(0, |state| state.current.state_epoch),
        leader_epoch: progress.map_or(LeaderEpoch(0), |one| one.leader_epoch),
        start: progress.map_or(NO_START, |one| one.start),
        delivery_complete_count: progress.map_or(-1, |one| one.delivery_complete_count),
        has_due_letters: batches.iter().any(|batch| batch.state == DeliveryState::Archiving),
        waiting: Some(batches.iter().map(waiting).fold(0, u32::saturating_add)),
    }
}

/// The records of a batch that wait for another delivery.
fn waiting(batch: &StateBatch) -> u32 {
    if batch.state != DeliveryState::Available || batch.delivery_count <= 0 {
        return 0;
    }
    let others = u32::try_from(batch.last.0.abs_diff(batch.first.0)).unwrap_or(u32::MAX);
    others.saturating_add(1)
}

fn require(holds: bool, error: StateError) -> Result<(), StateError> {
    if holds { Ok(()) } else { Err(error) }
}
