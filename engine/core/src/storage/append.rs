//! The way into a log: a batch is admitted, gets its offset and goes to memory, from where the next
//! commit takes it.

use crate::id::{EffectId, Now, Offset, Timestamp, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{Notice, ReadFile};
use crate::io::event::{Failure, FileName, Health, Outcome};
use crate::io::job::{Job, RunJob};
use crate::io::precondition::Precondition;
use crate::io::request::{Append, AppendError, Appended, MirrorRefusal};
use crate::limits::largest_batch;
use crate::log::{CopiedBatch, CopyBatch, Log, Offsets, PreparedAppend, ReadError};
use crate::placement::meter::append_weight;
use crate::producer::{Verdict, Verification};
use crate::record::batch::crc_matches;
use crate::storage::coalescing::Candidate;
use crate::storage::reserve::Claim;
use crate::storage::{LogSlot, Operation, Queued, Rescue, Share, Storage, StorageNews, mirrored};

/// Whose a batch is, which decides how much room it must leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A client's.
    Producer,
    /// A coordinator's: those who drain a full disk commit what they have read.
    Coordinator,
    /// The metadata controller's.
    Controller,
    /// A leader's, which a follower has fetched. Its lane has checked for room before the request.
    Replica(Share),
}

/// When an admitted batch is appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// As soon as the log is prepared.
    Immediate,
    /// When the caller passes the batch to [`Storage::append_waiting`].
    Deferred,
}

/// A batch that has its place in the log, or had it before.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Appending {
    /// The offset behind it: it is durable when the log is up to here.
    pub(crate) end: Offset,
    /// What to answer then.
    pub(crate) answer: Appended,
}

/// Whether a fetched batch has its CRC. The job that copies a large one has checked that.
fn is_intact(append: &Append, copied: Option<&CopiedBatch>) -> bool {
    let checked = copied.and_then(|copied| copied.crc_matches(&append.batch));
    checked.unwrap_or_else(|| crc_matches(&append.header, &append.batch))
}

/// Refuses a conditional batch unless the log ends at the batch's base offset.
fn check_log_end(log: &Log, append: &Append) -> Result<(), AppendError> {
    let end = log.watermarks().end().offset;
    let is_conditional = append.precondition == Precondition::EndsAtBaseOffset;
    match is_conditional && append.header.base_offset != end {
        true => Err(AppendError::Conflict { end }),
        false => Ok(()),
    }
}

/// Checks a batch of this cluster's producers or coordinators. Returns the response for a batch
/// that succeeds without being written.
fn check_local(log: &mut Log, append: &Append, now: Now) -> Result<Option<Appending>, AppendError> {
    let (log_start, append_time) = (log.log_start(), append.append_time);
    let answer = |base, append_time| Appended { base, append_time, log_start, throttle_ms: 0 };
    if !mirrored::admits_local(log, &append.header).map_err(AppendError::Mirror)? {
        // An earlier marker of the same transaction may not be replicated yet.
        let end = log.watermarks().end().offset;
        return Ok(Some(Appending { end, answer: answer(end, append_time) }));
    }
    check_log_end(log, append)?;
    if log.needs_retry(&append.header, append.decided, now) {
        return Err(AppendError::Unconfirmed);
    }
    match log.producers().check(&append.header, append.decided) {
        Verdict::Accept => {}
        Verdict::Duplicate(known) => {
            let time = if append_time > Timestamp::NONE { known.timestamp } else { append_time };
            let answer = answer(known.base_offset(), time);
            return Ok(Some(Appending { end: known.last_offset.plus(1), answer }));
        }
        Verdict::OutOfOrder { expected, got } => {
            return Err(AppendError::OutOfOrder { expected, got });
        }
        Verdict::Fenced { current } => return Err(AppendError::Fenced { current }),
        Verdict::NotInTransaction => return Err(AppendError::NotInTransaction),
    }
    match log.producers().fences_coordinator(&append.header, &append.batch, append.decided) {
        true => Err(AppendError::CoordinatorFenced),
        false => Ok(None),
    }
}

/// Whether an append is one marker. Records may follow a copied marker in its append.
fn is_marker(append: &Append) -> bool {
    append.header.is_control() && !append.precondition.is_mirrored()
}

/// The claim of a producer's or a leader's batch on the disk's reserve.
fn claim(append: &Append, source: Source, cx: &Context<'_>) -> Claim {
    let share = if let Source::Replica(share) = source { share } else { Share::Leaders };
    match is_marker(append) {
        true => Claim::Coordinator,
        false => Claim::of(append.partition, share, cx.placement.image()),
    }
}

impl Storage {
    /// Appends a batch. `None` if something must be done first: then the batch has its room, and is
    /// to come again through [`append_waiting`](Self::append_waiting) after
    /// [`StorageNews::Prepared`], in the order in which they came.
    pub(crate) fn append(
        &mut self,
        slot: LogSlot,
        append: &Append,
        source: Source,
        admission: Admission,
        cx: &mut Context<'_>,
    ) -> Result<Option<Appending>, AppendError> {
        let result = match append.decided.verification {
            // No coordinator is asked about a log that takes no batch.
            Verification::PutOff => Err(match self.log(slot) {
                Err(ReadError::Offline) => AppendError::Offline,
                Err(ReadError::Moved) => AppendError::Moved,
                _ => AppendError::Undecided,
            }),
            Verification::Failed(why) => Err(AppendError::Unverified(why)),
            _ if append.precondition == Precondition::Unchecked => Err(AppendError::Unchecked),
            _ if append.precondition == Precondition::NotRecompressed => {
                Err(AppendError::NotRecompressed)
            }
            _ => self.admit_and_append(slot, append, source, admission, cx),
        };
        result.inspect_err(|error| self.refused(slot, append, error, cx.now))
    }

    /// Notes a batch that will come again, so that none overtakes it.
    fn refused(&mut self, slot: LogSlot, append: &Append, error: &AppendError, now: Now) {
        if let AppendError::Undecided
        | AppendError::Unchecked
        | AppendError::NotRecompressed
        | AppendError::Mirror(MirrorRefusal::ReadOnly | MirrorRefusal::Sealing)
        | AppendError::Busy
        | AppendError::TooManyProducers
        | AppendError::DiskFull
        | AppendError::Moved = error
            && let Some(stored) = self.logs.get_mut(&slot)
        {
            stored.log.put_off(&append.header, now);
        }
    }

    fn admit_and_append(
        &mut self,
        slot: LogSlot,
        append: &Append,
        source: Source,
        admission: Admission,
        cx: &mut Context<'_>,
    ) -> Result<Option<Appending>, AppendError> {
        let bytes = append.batch.len() as u64;
        let source = match append.offsets {
            Offsets::Kept { .. } if append.partition == TopicPartition::METADATA => {
                Source::Controller
            }
            Offsets::Kept { .. } => Source::Replica(self.share_for(slot, append)),
            // Markers let readers go on.
            Offsets::Assigned if is_marker(append) => Source::Coordinator,
            Offsets::Assigned => source,
        };
        self.admit(append, source, cx)?;
        let stored = self.logs.get(&slot).ok_or(AppendError::UnknownPartition)?;
        if stored.health == Health::Offline {
            return Err(AppendError::Offline);
        }
        if !stored.is_open() || self.awaits_removal(append.partition) {
            return Err(if self.is_leaving(slot) { AppendError::Moved } else { AppendError::Busy });
        }
        if admission == Admission::Deferred {
            self.memory.wait(bytes, append.offsets);
            return Ok(None);
        }
        let is_ready = !stored.log.needs_tail() && !self.is_large(append);
        if is_ready && !self.preparing.contains(&slot) {
            return self.append_to(slot, append, None, cx).map(Some);
        }
        self.memory.wait(bytes, append.offsets);
        self.prepare(slot, append, cx);
        Ok(None)
    }

    /// The share to which a batch is charged.
    fn share_for(&self, slot: LogSlot, append: &Append) -> Share {
        if append.offsets == Offsets::Assigned || append.partition == TopicPartition::METADATA {
            return Share::Leaders;
        }
        let share = self.logs.get(&slot).map(|stored| stored.share);
        share.filter(|share| *share != Share::Leaders).unwrap_or(Share::InSync)
    }

    /// Charges a log's unflushed bytes, and the fetched batches that follow, to this share.
    pub(crate) fn set_share(&mut self, slot: LogSlot, share: Share) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        if stored.share != share && !matches!(stored.rescue, Rescue::Done) {
            self.memory.recharge(stored.share, share, stored.log.unflushed());
            stored.share = share;
        }
    }

    /// Bytes that the followers of a share may fetch now.
    pub(crate) fn room_for(&self, share: Share) -> u64 {
        self.memory.room_for(share)
    }

    /// Whether a log takes batches.
    pub(crate) fn is_open(&self, slot: LogSlot) -> bool {
        let stored = self.logs.get(&slot);
        stored.is_some_and(|one| one.is_open() && !self.awaits_removal(one.log.partition()))
    }

    /// Whether a batch would take the shard too long to copy.
    fn is_large(&self, append: &Append) -> bool {
        append.batch.len() >= 2 * self.limits.copy_slab_bytes
    }

    /// Begins what the next append to a log needs, unless that is under way.
    fn prepare(&mut self, slot: LogSlot, append: &Append, cx: &mut Context<'_>) {
        let Some(stored) = self.logs.get(&slot) else { return };
        if !self.preparing.insert(slot) {
            return;
        }
        if stored.log.needs_tail() {
            return self.read_last_block(slot, cx);
        }
        let (batch, slab) = (append.batch.clone(), self.limits.copy_slab_bytes);
        let position = stored.log.expected_position(cx.now, &append.header);
        let id = self.begin(Operation::Copying(slot), cx);
        let copy = CopyBatch::new(batch, position, slab);
        let job =
            Job::Copy(if append.offsets == Offsets::Assigned { copy } else { copy.checked() });
        cx.fx.jobs.push(RunJob { id, job });
    }

    /// A large batch has been copied.
    pub(crate) fn on_copied(&mut self, id: EffectId, copied: CopiedBatch) {
        if let Some(Operation::Copying(slot)) = self.pending.remove(&id) {
            self.preparing.remove(&slot);
            self.may_evict(slot);
            self.news.push_back(StorageNews::Prepared(slot, Ok(Some(copied))));
        }
    }

    /// Appends a batch that has waited, and may have been copied meanwhile. `None` if it has to
    /// wait again, with those behind it.
    pub(crate) fn append_waiting(
        &mut self,
        slot: LogSlot,
        append: &Append,
        copied: Option<&CopiedBatch>,
        cx: &mut Context<'_>,
    ) -> Result<Option<Appending>, AppendError> {
        let needs_copy = copied.is_none() && self.is_large(append);
        let stored = self.logs.get(&slot);
        if stored.is_some_and(|one| needs_copy || one.is_open() && one.log.needs_tail()) {
            self.prepare(slot, append, cx);
            return Ok(None);
        }
        self.stop_waiting(append);
        let result = self.append_to(slot, append, copied, cx).map(Some);
        result.inspect_err(|error| self.refused(slot, append, error, cx.now))
    }

    /// A batch that has waited will not be appended.
    pub(crate) fn stop_waiting(&mut self, append: &Append) {
        self.memory.end_wait(append.batch.len() as u64, append.offsets);
    }

    /// Admission comes before offsets (ARCHITECTURE.md, invariant 10).
    fn admit(
        &mut self,
        append: &Append,
        source: Source,
        cx: &Context<'_>,
    ) -> Result<(), AppendError> {
        let bytes = append.batch.len() as u64;
        let max = match source {
            Source::Controller => Some(largest_batch(self.limits.journal_file_bytes)),
            Source::Producer | Source::Coordinator | Source::Replica(_) => {
                self.limits.largest_batch()
            }
        };
        if let Some(max) = max.filter(|max| bytes > *max) {
            return Err(AppendError::TooLarge { max: u32::try_from(max).unwrap_or(u32::MAX) });
        }
        if self.is_offline() {
            return Err(AppendError::Offline);
        }
        let full = !self.has_journal_for(bytes);
        match source {
            _ if self.overwrites.block_commits() => return Err(AppendError::DiskFull),
            Source::Controller if self.is_stuck_for(bytes) => return Err(AppendError::DiskFull),
            Source::Controller => return Ok(()),
            Source::Coordinator if full => return Err(AppendError::Busy),
            Source::Coordinator => return Ok(()),
            Source::Producer | Source::Replica(_) => {}
        }
        if self.lacks_disk() {
            // Counts the batches that were admitted since the last flush.
            self.judge_disk();
            if full || !self.disk.admits(claim(append, source, cx)) {
                return Err(AppendError::DiskFull);
            }
        }
        self.evict();
        if let Source::Replica(share) = source {
            return if self.memory.is_overrun(share) { Err(AppendError::Busy) } else { Ok(()) };
        }
        if !self.memory.admit(bytes) || full { Err(AppendError::Busy) } else { Ok(()) }
    }

    fn append_to(
        &mut self,
        slot: LogSlot,
        append: &Append,
        copied: Option<&CopiedBatch>,
        cx: &mut Context<'_>,
    ) -> Result<Appending, AppendError> {
        let growth = self.memory.growth();
        if self.is_leaving(slot) {
            return Err(AppendError::Moved);
        }
        self.set_share(slot, self.share_for(slot, append));
        let stored = self.logs.get_mut(&slot).ok_or(AppendError::UnknownPartition)?;
        if !stored.is_open() {
            return Err(AppendError::Busy);
        }
        let log = &mut stored.log;
        let (log_start, append_time) = (log.log_start(), append.append_time);
        if let Offsets::Kept { after } = append.offsets {
            if !log.follows(&append.header, after) || !is_intact(append, copied) {
                return Err(AppendError::Misplaced { end: log.watermarks().end().offset });
            }
        } else if append.precondition.is_mirrored() {
            mirrored::check_copy(log, append, cx.placement.image())?;
        } else if let Some(known) = check_local(log, append, cx.now)? {
            return Ok(known);
        } else {
            self.turnover.admit(slot, log, &append.header, cx)?;
        }
        let place = Candidate::of(slot, log, stored.queued);
        stored.queued = self.coalescer.on_append(place, append.batch.len() as u64, cx.now.instant);
        log.set_growth(growth);
        let before = log.tail_memory();
        let Append { header, batch: bytes, offsets, .. } = append;
        let prepared = PreparedAppend { bytes, header: *header, offsets: *offsets };
        let base = match append.precondition.is_mirrored() {
            true => mirrored::append_copy(log, append, copied, cx.now),
            false => log.append_copied(cx.now, &prepared, copied),
        };
        let (grown, end) = (log.tail_memory() - before, log.watermarks().end().offset);
        self.memory.appended(stored.share, append.batch.len() as u64, grown);
        self.turnover.note(slot, log);
        stored.traffic.count_append(append.batch.len() as u64);
        match stored.share {
            Share::CatchUp => stored.gauge.count_catch_up(),
            Share::Leaders | Share::InSync => stored.gauge.count_append(append.batch.len() as u64),
        }
        self.meter.count(&mut stored.mark, slot, (), append_weight(append.batch.len() as u64));
        self.has_more(slot, cx.now);
        let throttle_ms = self.cleaner.appended(slot, append, cx);
        Ok(Appending { end, answer: Appended { base, append_time, log_start, throttle_ms } })
    }

    /// A log has something to journal.
    pub(super) fn has_more(&mut self, slot: LogSlot, now: Now) {
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        if stored.queued == Queued::No {
            stored.queued = Queued::Yes;
            self.commits.queue(slot);
        }
        self.flusher.appended(now);
    }

    fn read_last_block(&mut self, slot: LogSlot, cx: &mut Context<'_>) {
        let id = self.begin(Operation::LastBlock(slot), cx);
        let Some(stored) = self.logs.get(&slot) else { return };
        let (position, len) = stored.log.missing_tail();
        let segment = stored.log.segment_id(position.segment);
        cx.fx.reads.push(ReadFile { id, segment, at: position.at, len });
    }

    /// The unfinished last block has been read back, or cannot be.
    pub(super) fn on_last_block(&mut self, slot: LogSlot, outcome: Outcome, cx: &mut Context<'_>) {
        self.preparing.remove(&slot);
        let Some(stored) = self.logs.get_mut(&slot) else { return };
        let before = stored.log.tail_memory();
        // Bytes that a barrier has covered were damaged later: no write was lost.
        let is_isolated =
            !stored.log.is_unsynced() && stored.log.partition() != TopicPartition::METADATA;
        let is_restored = match (outcome, stored.health) {
            (Outcome::Read(bytes), Health::Online) => stored.log.restore_tail(cx.now, &bytes),
            (Outcome::Failed(failure), Health::Online)
                if is_isolated && failure.as_damage().is_some() =>
            {
                !stored.log.needs_tail()
            }
            _ => return self.news.push_back(StorageNews::Prepared(slot, Err(Failure::Offline))),
        };
        if !is_restored && is_isolated {
            // Appends continue in a new segment.
            self.suspects.add(slot, stored.log.missing_tail().0.segment);
            if stored.is_open() {
                self.close_segment(slot, cx.now);
            }
            return self.news.push_back(StorageNews::Prepared(slot, Ok(None)));
        }
        if !is_restored {
            // What else the disk has lost, nobody knows. The journal keeps what it has of it.
            let segment = stored.log.segment_id(stored.log.missing_tail().0.segment);
            cx.notice(Notice::DirectoryOffline(FileName::Segment(segment), Failure::Lost));
            return self.go_offline(cx);
        }
        let grown = stored.log.tail_memory() - before;
        self.memory.appended(stored.share, 0, grown);
        self.flusher.appended(cx.now);
        // What is appended now keeps it; what is refused does not.
        self.may_evict(slot);
        self.news.push_back(StorageNews::Prepared(slot, Ok(None)));
    }
}
