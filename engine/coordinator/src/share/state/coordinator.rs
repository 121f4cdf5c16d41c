//! The coordinator of one partition of `__share_group_state`. A record takes effect at once and is
//! undone if its batch fails; a reply waits until everything before it is durable.
//!
//! The topic is not compacted. Instead the log is pruned below the oldest snapshot that a state
//! needs, and states with old snapshots get new ones.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::id::{Instant, Now, Offset};
use crate::limits::Limit;
use crate::metadata::Image;
use crate::share::key::ShareKey;
use crate::share::settings::StateSettings;
use crate::share::state::decide::{Decider, next_snapshot};
use crate::share::state::loss::{Gaps, Loss};
use crate::share::state::record::Record;
use crate::share::state::request::{Reply, Request, StateError};
use crate::share::state::table::{State, Table};

/// Keys that one step checks for deleted topics.
const SWEPT_KEYS: usize = if cfg!(test) { 2 } else { 1_000 };

/// Bytes after which a batch of cold snapshots or tombstones takes no further record.
const BATCH_BYTES: usize = if cfg!(test) { 200 } else { 64 << 10 };

/// Milliseconds until a failed batch of cold snapshots or tombstones is tried again.
const RETRY_MS: u64 = 1_000;

/// The caller's number of a request. Later requests have higher numbers.
pub type RequestNumber = u64;

/// What the coordinator wants of its shard.
#[derive(Debug, Default)]
pub struct Output {
    /// Replies to send now.
    pub replies: Vec<(RequestNumber, Result<Reply, StateError>)>,
    /// Records to append together behind all earlier ones, with the number of their batch.
    pub batch: Option<(u64, Vec<Record>)>,
    /// The records below this offset can be deleted.
    pub prune: Option<Offset>,
    /// Limits that have refused a request.
    pub limits: Vec<Limit>,
    /// Losses for the operator's log.
    pub losses: Vec<Loss>,
}

/// A batch that is not durable yet.
#[derive(Debug)]
struct InFlight {
    number: u64,
    /// The states before the batch, one for each record.
    undo: Vec<(ShareKey, Option<State>)>,
    replies: Vec<(RequestNumber, Result<Reply, StateError>)>,
    prune: Option<Offset>,
    /// Whether no request has caused the batch.
    is_upkeep: bool,
}

/// The share coordinator of one partition.
#[derive(Debug)]
pub struct StateCoordinator {
    settings: StateSettings,
    image: Arc<Image>,
    table: Table,
    gaps: Gaps,
    /// At or below the offset of the next record.
    end: Offset,
    in_flight: VecDeque<InFlight>,
    next_batch: u64,
    prune_at: Option<Instant>,
    cold_at: Option<Instant>,
    /// The end at the last pass over cold states, or at the load.
    last_pass: Offset,
    /// During a pass: the states with snapshots below this offset get new ones.
    cold_below: Option<Offset>,
    /// During a search for the states of deleted topics: the last key that was checked.
    sweep: Option<Option<ShareKey>>,
    /// When the pass or the search goes on.
    upkeep_at: Instant,
}

impl StateCoordinator {
    /// A coordinator without states.
    #[must_use]
    pub fn new(settings: StateSettings) -> StateCoordinator {
        StateCoordinator {
            settings,
            image: Arc::default(),
            table: Table::default(),
            gaps: Gaps::default(),
            end: Offset::ZERO,
            in_flight: VecDeque::new(),
            next_batch: 0,
            prune_at: None,
            cold_at: None,
            last_pass: Offset::ZERO,
            cold_below: None,
            sweep: None,
            upkeep_at: Instant(0),
        }
    }

    /// Takes an image, unless it is older than the known one.
    pub fn learn(&mut self, image: &Arc<Image>) {
        if image.version() >= self.image.version() && !Arc::ptr_eq(image, &self.image) {
            self.image = image.clone();
        }
    }

    /// Topics are gone: their states get tombstones.
    pub fn topics_deleted(&mut self, now: Now) {
        (self.sweep, self.upkeep_at) = (Some(None), now.instant);
    }

    /// Takes in a stored record of a batch with these first and next offsets.
    pub fn replay(&mut self, record: &Record, (base, next): (Offset, Offset)) {
        self.gaps.precede(record, &mut self.table);
        self.table.replay(record, base);
        self.end = next;
    }

    /// The load passes damaged offsets that the operator has dropped, up to this one.
    pub fn skipped(&mut self, last: Offset) {
        self.gaps.note_skipped(last);
        self.end = last.plus(1);
    }

    /// All records are read.
    pub fn loaded(&mut self, now: Now) -> Output {
        self.last_pass = self.end;
        self.prune_at = Some(now.instant.plus_ms(self.settings.prune_interval_ms));
        self.cold_at = Some(now.instant.plus_ms(self.settings.cold_snapshot_interval_ms));
        self.table.merge_all();
        let losses = self.gaps.close(&mut self.table);
        Output { losses, ..Output::default() }
    }

    /// Decides a request. The reply may come with a later output.
    pub fn request(&mut self, now: Now, number: RequestNumber, request: Request) -> Output {
        let mut output = Output::default();
        let mut decider = Decider {
            table: &self.table,
            gaps: &self.gaps,
            image: &self.image,
            updates_per_snapshot: self.settings.updates_per_snapshot,
            now: now.wall,
            limits: &mut output.limits,
            losses: &mut output.losses,
        };
        let reply = decider.decide(request).map(|(reply, record)| {
            output.batch = self.append(Vec::from_iter(record), false);
            reply
        });
        match self.in_flight.back_mut() {
            Some(last) => last.replies.push((number, reply)),
            None => output.replies.push((number, reply)),
        }
        output
    }

    fn append(&mut self, records: Vec<Record>, is_upkeep: bool) -> Option<(u64, Vec<Record>)> {
        if records.is_empty() {
            return None;
        }
        let mut undo = Vec::with_capacity(records.len());
        for record in &records {
            undo.push((record.key().clone(), self.table.get(record.key()).cloned()));
            self.table.apply(record, self.end);
            self.end = self.end.plus(1);
        }
        self.next_batch += 1;
        let (number, replies) = (self.next_batch, Vec::new());
        self.in_flight.push_back(InFlight { number, undo, replies, prune: None, is_upkeep });
        Some((number, records))
    }

    /// A batch is durable, and all before it.
    pub fn durable(&mut self, number: u64) -> Output {
        let mut output = Output::default();
        while let Some(mut batch) = self.in_flight.pop_front_if(|batch| batch.number <= number) {
            output.replies.append(&mut batch.replies);
            output.prune = output.prune.max(batch.prune);
        }
        output
    }

    /// A batch, and all behind it, will not be appended.
    pub fn failed(&mut self, now: Now, number: u64, error: StateError) -> Output {
        let mut output = Output::default();
        while let Some(batch) = self.in_flight.pop_back_if(|batch| batch.number >= number) {
            for (key, before) in batch.undo.into_iter().rev() {
                self.table.put(&key, before);
                self.end = self.end.plus(-1);
            }
            output.replies.extend(batch.replies.into_iter().map(|(asker, _)| (asker, Err(error))));
            if batch.is_upkeep {
                (self.sweep, self.upkeep_at) = (Some(None), now.instant.plus_ms(RETRY_MS));
            }
        }
        self.last_pass = self.last_pass.min(self.end);
        self.cold_below = self.cold_below.map(|below| below.min(self.end));
        output
    }

    /// Drops the replies to the requests up to this one, which have timed out.
    pub fn drop_requests(&mut self, last: RequestNumber) {
        for batch in &mut self.in_flight {
            batch.replies.retain(|(number, _)| *number > last);
        }
    }

    /// The number of replies that wait for batches.
    #[must_use]
    pub fn requests_behind_batches(&self) -> usize {
        self.in_flight.iter().map(|batch| batch.replies.len()).sum()
    }

    /// When [`tick`](Self::tick) has something to do.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        [self.prune_at, self.cold_at, self.upkeep_deadline()].into_iter().flatten().min()
    }

    /// Upkeep has one batch in flight at a time.
    fn upkeep_deadline(&self) -> Option<Instant> {
        let has_work = self.sweep.is_some() || self.cold_below.is_some();
        (has_work && !self.in_flight.iter().any(|batch| batch.is_upkeep)).then_some(self.upkeep_at)
    }

    /// Does one piece of what is due.
    pub fn tick(&mut self, now: Now) -> Output {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= now.instant);
        let mut output = Output::default();
        if is_due(self.prune_at) {
            self.prune_at = Some(now.instant.plus_ms(self.settings.prune_interval_ms.max(1)));
            let prune = self.redundant_below();
            // The snapshots that make the older records redundant may still be in flight.
            *self.in_flight.back_mut().map_or(&mut output.prune, |last| &mut last.prune) = prune;
        } else if is_due(self.cold_at) {
            self.begin_pass(now);
        } else if is_due(self.upkeep_deadline()) {
            let records = match self.sweep.take() {
                Some(after) => self.tombstones(after.as_ref()),
                None => self.cold_snapshots(now),
            };
            output.batch = self.append(records, true);
            // Other work of the shard comes between two pieces.
            self.upkeep_at = now.instant.plus_ms(1);
        }
        output
    }

    /// The last record stays, so that a successor learns the log's end from it.
    fn redundant_below(&self) -> Option<Offset> {
        let oldest = self.table.oldest_first().next().map(|(_, state)| state.needed_from);
        Some(oldest.unwrap_or(self.end.plus(-1))).filter(|offset| *offset > Offset::ZERO)
    }

    /// New snapshots are worth writing once the needed part of the log has over twice as many
    /// records as there are states. So a quiet partition is left alone.
    fn begin_pass(&mut self, now: Now) {
        self.cold_at = Some(now.instant.plus_ms(self.settings.cold_snapshot_interval_ms.max(1)));
        let oldest = self.table.oldest_first().next().map(|(_, state)| state.needed_from);
        if oldest.is_some_and(|oldest| self.end.0 - oldest.0 > 2 * self.table.len() as i64) {
            self.cold_below = Some(self.last_pass);
        }
        self.last_pass = self.end;
        // Topics may have been deleted while the partition had no coordinator.
        self.sweep.get_or_insert(None);
        self.upkeep_at = now.instant;
    }

    fn tombstones(&mut self, after: Option<&ShareKey>) -> Vec<Record> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        for (checked, key) in (1..).zip(self.table.keys_after(after)) {
            if self.image.topic_by_id(key.partition.topic).is_none() {
                bytes += stored_bytes(key, 0);
                records.push(Record::Snapshot(key.clone(), None));
            }
            if checked >= SWEPT_KEYS || bytes >= BATCH_BYTES {
                self.sweep = Some(Some(key.clone()));
                break;
            }
        }
        records
    }

    fn cold_snapshots(&mut self, now: Now) -> Vec<Record> {
        let Some(below) = self.cold_below else { return Vec::new() };
        let (mut records, mut bytes) = (Vec::new(), 0);
        for (key, state) in self.table.oldest_first() {
            if state.needed_from >= below || bytes >= BATCH_BYTES {
                break;
            }
            bytes += stored_bytes(key, state.current.progress.batches.len());
            records.push(Record::Snapshot(key.clone(), Some(next_snapshot(state, now.wall))));
        }
        if records.is_empty() {
            self.cold_below = None;
        }
        records
    }

    /// Panics unless the invariants hold. For tests: it visits all states.
    pub fn check_all(&self) {
        self.table.check_all();
        for (key, state) in self.table.oldest_first() {
            assert!(state.needed_from < self.end, "{key}: {state:?} at the end {}", self.end);
        }
    }
}

/// About the bytes of a snapshot with so many state batches.
fn stored_bytes(key: &ShareKey, batches: usize) -> usize {
    80 + key.group.len() + 20 * batches
}
