//! The decisions about one partition. No I/O.
//!
//! A partition loads its checkpoint, locates the local log's end, compares, and then follows. Any
//! failure on either side, and any change of a leader, leads back to the second step.

mod deletions;
mod facts;
mod health;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use corelog_base::id::Timestamp;
use corelog_base::record::BatchHeader;
use corelog_wire::error_code::ErrorCode;

use self::deletions::Deletions;
pub(super) use self::facts::{Checkpoint, Contact, Located, Marks, Want};
pub(super) use self::health::GRACE;
use self::health::Trouble;
use super::compaction::{Exposure, Transactions};
use super::lag::{Lag, Millis};
use super::problems::{self, Break};
use super::sample::{LAST, Sample, first_offset};
use crate::batches::{self, Comparison, Malformed, Run};
use crate::report::{CopyState, PartitionReport, Problem};

/// For this long a response confirms that nothing is missing: several long polls.
const FRESH: Millis = 2_000;
/// Earlier records that are tried if the source has compacted the last one away.
const STEPS_BACK: u8 = 3;
/// A batch may have been damaged on its way.
const MALFORMED_TRIES: u8 = 3;

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Loading,
    /// Looks for the last record before this offset.
    Locating(i64),
    Comparing(Option<Sample>),
    /// Until the source's high watermark reaches the copy's end.
    Waiting(Option<Sample>),
    Following,
}

/// One partition's copy.
#[derive(Debug, Default)]
pub(super) struct Partition {
    phase: Phase,
    round: u64,
    /// Once the comparison has left the last record: how many data records the source lacked.
    steps_back: Option<u8>,
    malformed: u8,
    stop: Option<Box<Problem>>,
    /// A sign that the logs differ, which only an equal last record refutes.
    doubt: Option<Break>,
    short_since: Option<Millis>,
    /// Why the source's metadata are not of this partition, and since when.
    disowned: Option<Box<(Problem, Millis)>>,
    local: Trouble,
    source: Trouble,

    start: i64,
    committed: Option<i64>,
    next: i64,
    is_blank: bool,
    /// Whether the copy has never been complete, so that the source's retention may overtake it.
    is_first: bool,
    transactions: Transactions,
    allowance: Option<Millis>,
    is_purged: bool,

    source_start: i64,
    deletions: Deletions,
    source_stable: Option<i64>,
    source_end: Option<i64>,
    contact: Option<Millis>,
    copied: Option<Millis>,
    lag: Lag,
    /// Stands in for the caught-up time during a first copy.
    newest: Millis,
}

impl Partition {
    pub(super) fn new(now: Millis) -> Partition {
        Partition { newest: now, ..Partition::default() }
    }

    /// See [`super::compaction::allowance`] and [`super::repartition::is_purged`].
    pub(super) fn allow(&mut self, allowance: Option<Millis>, is_purged: bool) {
        (self.allowance, self.is_purged) = (allowance, is_purged);
    }

    pub(super) fn allowance(&self) -> Option<Millis> {
        self.allowance
    }

    /// Whether the copy may pass over offsets that the source has deleted.
    fn may_skip(&self) -> bool {
        self.is_blank || self.is_first || self.is_purged
    }

    pub(super) fn is_loading(&self) -> bool {
        matches!(self.phase, Phase::Loading)
    }

    pub(super) fn load(&mut self, saved: Checkpoint) {
        assert!(self.is_loading(), "a checkpoint is loaded once");
        (self.next, self.is_blank) = (saved.next, saved.is_blank);
        self.is_first = saved.is_first || saved.is_blank && saved.caught_up.is_none();
        (self.source_end, self.contact) = (saved.source_end, saved.contact);
        (self.copied, self.lag) = (saved.copied, Lag::since(saved.caught_up));
        (self.doubt, self.local) = (saved.stop, Trouble::default());
        self.phase = Phase::Locating(LAST);
    }

    pub(super) fn checkpoint(&self) -> Option<Checkpoint> {
        let Partition { next, source_end, contact, copied, is_blank, is_first, .. } = *self;
        let caught_up = self.lag.caught_up();
        let stop = self.doubt.filter(|_| self.stop.is_some() || self.short_since.is_none());
        let saved =
            Checkpoint { next, source_end, contact, caught_up, copied, is_blank, is_first, stop };
        self.committed.map(|_| saved)
    }

    /// The offset before which a sample is wanted, with the log's bounds.
    pub(super) fn to_locate(&self) -> Option<i64> {
        match self.phase {
            Phase::Locating(below) if self.local.retry_at().is_none() => Some(below),
            _ => None,
        }
    }

    pub(super) fn locate(&mut self, log: &Located, now: Millis) {
        if self.committed.is_none() {
            // A log that has grown since its checkpoint was not stopped.
            self.doubt = self.doubt.filter(|_| log.end <= self.next);
            self.stop = self.doubt.map(|stop| Box::new(stop.problem()));
            if self.stop.is_none() {
                self.source_end = self.source_end.map(|end| end.max(log.end));
            }
        }
        if self.committed < Some(log.end) {
            self.local = Trouble::default();
        }
        let has_no_record = log.sample.is_none() && self.steps_back.is_none();
        self.is_blank = has_no_record && (log.start == 0 || self.is_blank && log.end <= self.next);
        (self.start, self.committed, self.next) = (log.start, Some(log.end), log.end);
        self.transactions.reset(&log.open, self.copied.unwrap_or(now));
        self.lag.commit(log.end);
        self.phase = Phase::Comparing(log.sample);
        self.round += 1;
    }

    /// The source, or the local log, may not be what it was.
    pub(super) fn compare_again(&mut self) {
        self.round += 1;
        self.source_start = 0;
        if matches!(self.phase, Phase::Following) || self.steps_back.is_some() {
            (self.phase, self.steps_back) = (Phase::Locating(LAST), None);
        }
    }

    /// The source names another leader or epoch.
    pub(super) fn reroute(&mut self) {
        self.disowned = None;
        self.source.wake(Millis::MAX);
        self.compare_again();
    }

    /// The mirror is resumed: a stop has to be derived again, and the log's end may be set aside.
    pub(super) fn resume(&mut self) {
        (self.source, self.short_since, self.malformed) = (Trouble::default(), None, 0);
        (self.stop, self.disowned) = (None, None);
        if !self.is_loading() {
            self.phase = Phase::Locating(LAST);
        }
        self.compare_again();
    }

    pub(super) fn retry_at(&self) -> Option<Millis> {
        self.local.retry_at().max(self.source.retry_at())
    }

    pub(super) fn wake(&mut self, now: Millis) {
        self.local.wake(now);
        self.source.wake(now);
    }

    pub(super) fn want(&self) -> Option<Want> {
        let end = if self.may_skip() { self.next.max(self.source_start) } else { self.next };
        let (offset, bytes) = match self.phase {
            _ if self.stop.is_some() || self.retry_at().is_some() => return None,
            Phase::Loading | Phase::Locating(_) => return None,
            Phase::Comparing(Some(sample)) if sample.offset >= self.source_start => {
                (sample.offset, Some(sample.bytes))
            }
            Phase::Comparing(_) | Phase::Waiting(_) | Phase::Following => (end, None),
        };
        Some(Want { offset, bytes, round: self.round })
    }

    /// Takes the answer to [`Partition::want`]. Returns what to append.
    pub(super) fn fetched(
        &mut self,
        marks: Marks,
        records: Bytes,
        contact: Contact,
    ) -> Option<Run> {
        let now = contact.read;
        (self.source_end, self.contact) = (Some(marks.end), Some(contact.sent));
        self.source_stable = Some(marks.stable.max(0));
        self.source_start = marks.start.min(marks.end);
        let run = self.take(marks.end, committed(records, marks.end), now);
        self.confirm(contact);
        run.unwrap_or_else(|batch| {
            self.reject(&batch, now);
            None
        })
    }

    /// The answer to [`Partition::want`] cannot be copied.
    pub(super) fn reject(&mut self, batch: &Malformed, now: Millis) {
        self.malformed = self.malformed.saturating_add(1);
        self.source.back_off(problems::malformed(batch), now);
        if self.malformed >= MALFORMED_TRIES {
            self.stop = Some(Box::new(problems::malformed(batch)));
        }
    }

    fn take(&mut self, end: i64, records: Bytes, now: Millis) -> Result<Option<Run>, Malformed> {
        let continues = first_offset(&records).is_some_and(|first| first <= self.next);
        match self.phase {
            Phase::Loading | Phase::Locating(_) => {}
            Phase::Following if end < self.next => self.compare_again(),
            Phase::Comparing(sample) | Phase::Waiting(sample) if end < self.next => {
                let why = format!("its high watermark, {end}, is below the copy's end");
                self.source.note(Some(problems::unserved(why)), now);
                self.phase = Phase::Waiting(sample);
            }
            Phase::Waiting(sample) => {
                self.phase = Phase::Comparing(sample);
                self.round += 1;
            }
            _ if self.source_start > self.next && !self.may_skip() && !continues => self.miss(),
            Phase::Comparing(Some(sample)) if sample.offset >= self.source_start => {
                if let Some(result) = sample.compare(records)? {
                    self.compared(sample, result);
                }
            }
            Phase::Comparing(_) | Phase::Following => {
                if !self.is_following() {
                    self.pass(self.is_blank);
                }
                if self.is_following() {
                    return self.extend(end, records, now);
                }
            }
        }
        Ok(None)
    }

    /// An equal marker proves little, so the data before it are compared too.
    fn compared(&mut self, sample: Sample, result: Comparison) {
        let lacked = self.steps_back.unwrap_or(0);
        match result {
            Comparison::Different(offset) => self.halt(Break::Diverged(offset)),
            Comparison::Unproven(offset) => self.halt(Break::Unproven(offset)),
            Comparison::Same(_) if !sample.is_marker => self.pass(lacked == 0),
            _ if lacked == STEPS_BACK => self.pass(false),
            _ => {
                self.steps_back = Some(lacked + u8::from(result == Comparison::Disjoint));
                self.phase = Phase::Locating(sample.offset);
            }
        }
    }

    /// The comparison has found no difference.
    fn pass(&mut self, is_proven: bool) {
        match self.doubt {
            Some(stop) if !is_proven || matches!(stop, Break::Compacted(_)) => self.halt(stop),
            _ => {
                (self.doubt, self.short_since, self.steps_back) = (None, None, None);
                self.phase = Phase::Following;
            }
        }
    }

    fn extend(&mut self, end: i64, records: Bytes, now: Millis) -> Result<Option<Run>, Malformed> {
        // The gap may have had the marker of an open transaction, whose records then cannot stay.
        let may_keep = !self.is_first && !self.is_blank && self.transactions.is_empty();
        if self.source_start > self.next && !may_keep {
            self.deletions.hurry(self.source_start);
        }
        if self.is_first && self.source_start > self.next {
            // The log's start follows the source's, so none of the copy's records stays.
            (self.is_blank, self.transactions) = (true, Transactions::default());
        }
        let run = match self.may_skip() && self.source_start == end && self.next < end {
            true => batches::fill(self.next, end, Timestamp(now)),
            false if records.is_empty() => return Ok(None),
            false => batches::prepare(records, self.next, Timestamp(now))?,
        };
        if run.batches.is_empty() {
            return Ok(None);
        }
        if run.end > end {
            let why = format!("it reaches beyond the high watermark, {end}");
            return Err(Malformed::at(self.next, why));
        }
        if self.is_blank && self.allowance.is_some_and(|most| self.behind(now) > most) {
            // There is nothing that a missed tombstone would leave behind: a first copy begins.
            (self.lag, self.copied) = (Lag::default(), None);
        }
        let allowance = self.allowance.filter(|_| !self.is_blank);
        let (caught_up, copied) = (self.lag.caught_up(), self.copied.unwrap_or(now));
        let times = Exposure { now, allowance, caught_up, copied };
        if let Err(offset) = self.transactions.follow(&run.batches, times) {
            self.halt(Break::Compacted(offset));
            return Ok(None);
        }
        self.is_first |= self.is_blank;
        self.is_blank &= run.last_data.is_none();
        self.newest = run.newest.filter(|at| at.0 > 0).map_or(self.newest, |at| at.0.min(now));
        (self.next, self.copied) = (run.end, Some(now));
        (self.source, self.malformed) = (Trouble::default(), 0);
        Ok(Some(run))
    }

    /// A response has left the partition's offsets as they were.
    pub(super) fn confirm(&mut self, contact: Contact) {
        let (Some(end), Some(want)) = (self.source_end, self.want()) else { return };
        self.contact = self.contact.max(Some(contact.sent));
        if contact.is_empty && want.offset < end {
            self.source.note(Some(problems::stalled(want.offset, end)), contact.read);
        }
        if self.is_following() {
            self.lag.observe(end, contact.read);
            self.lag.commit(self.committed.unwrap_or(0));
            self.is_first &= self.lag.caught_up().is_none_or(|at| contact.read > at + GRACE);
            if self.committed == Some(end) {
                (self.source, self.local) = Default::default();
            }
        }
    }

    /// The wanted offset was out of range, and afterwards the source had these bounds.
    pub(super) fn out_of_range(&mut self, start: i64, end: i64, now: Millis) {
        let is_before = self.want().is_some_and(|want| want.offset < start);
        (self.source_end, self.source_stable, self.contact) = (Some(end), None, Some(now));
        // A deleted sample says nothing about the end: a new leader's high watermark may be low.
        if end < self.next && !is_before {
            let stop = *self.doubt.get_or_insert(Break::Truncated(end));
            self.refused(problems::unserved("its log is shorter than the copy"), now);
            if now >= *self.short_since.get_or_insert(now) + GRACE {
                self.halt(stop);
            }
        } else if is_before {
            self.source_start = start;
            if start > self.next && !self.may_skip() {
                self.miss();
            }
        } else {
            self.refused(problems::refused(ErrorCode::OffsetOutOfRange), now);
        }
    }

    /// The source's leader has answered with an error.
    pub(super) fn refused(&mut self, problem: Problem, now: Millis) {
        self.source.back_off(problem, now);
        self.compare_again();
    }

    /// There is no leader to ask. Without a problem, the cause is not this partition's.
    pub(super) fn unreachable(&mut self, problem: Option<Problem>, now: Millis) {
        self.source.note(problem, now);
        self.compare_again();
    }

    /// The source's metadata lack the partition, or are of another topic. If the topic `has_id`,
    /// its return will be recognized.
    pub(super) fn disown(&mut self, problem: Problem, has_id: bool, now: Millis) {
        let since = self.disowned.as_ref().map_or(now, |known| known.1);
        if !has_id && now >= since + GRACE && self.stop.is_none() {
            self.halt(Break::Deleted);
        }
        self.disowned = Some(Box::new((problem, since)));
        self.compare_again();
    }

    pub(super) fn appended(&mut self, end: i64) {
        self.committed = Some(end);
        self.lag.commit(end);
        self.local = Trouble::default();
    }

    /// An append has failed, perhaps after a part of it.
    pub(super) fn not_appended(&mut self, code: Option<ErrorCode>, why: &str, now: Millis) {
        let offset = self.committed.unwrap_or(0);
        let stop = match code {
            Some(ErrorCode::MessageTooLarge) => Some(problems::too_large(offset)),
            Some(ErrorCode::CorruptMessage | ErrorCode::InvalidRecord) => {
                Some(problems::malformed(&Malformed::at(offset, why)))
            }
            _ => None,
        };
        self.stop = self.stop.take().or(stop.map(Box::new));
        (self.phase, self.steps_back) = (Phase::Locating(LAST), None);
        let is_uncommitted = code == Some(ErrorCode::OffsetOutOfRange);
        let why = if is_uncommitted { "earlier batches await the followers" } else { why };
        self.blocked(problems::blocked("append", why), now);
    }

    pub(super) fn blocked(&mut self, problem: Problem, now: Millis) {
        self.local.back_off(problem, now);
    }

    fn miss(&mut self) {
        self.stop = Some(Box::new(problems::records_missed(self.next, self.source_start)));
    }

    fn halt(&mut self, stop: Break) {
        (self.doubt, self.stop) = (Some(stop), Some(Box::new(stop.problem())));
    }

    pub(super) fn is_following(&self) -> bool {
        matches!(self.phase, Phase::Following) && self.stop.is_none()
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.source_end > Some(self.next)
    }

    pub(super) fn is_unserved(&self) -> bool {
        self.source.exists()
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.local.exists()
    }

    pub(super) fn stop(&self, now: Millis) -> Option<&Problem> {
        let disowned = self.disowned.as_deref().filter(|known| now >= known.1 + GRACE);
        disowned.map(|known| &known.0).or(self.stop.as_deref())
    }

    fn behind(&self, now: Millis) -> Millis {
        now.saturating_sub(self.lag.caught_up().unwrap_or(self.newest))
    }

    /// All but the partition's index and epoch.
    pub(super) fn report(&self, is_paused: bool, now: Millis) -> PartitionReport {
        let usual = if self.is_following() { CopyState::Copying } else { CopyState::Starting };
        let stopped = self.stop(now).map(|stop| (CopyState::Stopped, Some(stop.clone())));
        let (state, problem) = stopped
            .or(is_paused.then_some((CopyState::Paused, None)))
            .or_else(|| self.disowned.as_ref().map(|_| (CopyState::Starting, None)))
            .or_else(|| self.source.lasting(CopyState::Unreachable, now))
            .or_else(|| self.local.lasting(CopyState::Blocked, now))
            .unwrap_or((usual, None));
        let is_level = state == CopyState::Copying && self.committed == self.source_end;
        let lag = Some(self.behind(now)).filter(|lag| !is_level || *lag > FRESH).unwrap_or(0);
        // Old sources tell no last stable offset, and a session none that changes by itself.
        let is_stable = is_level && self.transactions.is_empty();
        PartitionReport {
            state,
            problem,
            end: self.committed,
            deleted_before: self.deleted_before(),
            source_end: self.source_end,
            source_stable: if is_stable { self.source_end } else { self.source_stable },
            // Compaction may have removed a marker that the source's stable offset has passed.
            has_open_transaction: self.allowance.is_some() && !self.transactions.is_empty(),
            contact_age_ms: self.contact.map(|at| now.saturating_sub(at).max(0).unsigned_abs()),
            lag_ms: (!self.is_loading()).then_some(lag.max(0).unsigned_abs()),
            ..PartitionReport::default()
        }
    }
}

/// The batches below the high watermark. An older format has its last offset in front.
fn committed(mut records: Bytes, end: i64) -> Bytes {
    let mut at = 0;
    while let Some(rest) = records.get(at..)
        && let (Some(first), Some(&[a, b, c, d])) = (first_offset(rest), rest.get(8..12))
    {
        let delta = BatchHeader::parse(rest).map_or(0, |header| header.last_offset_delta);
        if first.saturating_add(delta.into()) >= end {
            records.truncate(at);
            break;
        }
        at += 12 + u32::from_be_bytes([a, b, c, d]) as usize;
    }
    records
}
