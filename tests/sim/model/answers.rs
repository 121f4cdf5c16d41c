//! Which answers the model lets pass.

use std::fmt;

use bytes::Bytes;
use corelog_core::id::{LeaderEpoch, Offset, ProducerId, Timestamp, TopicPartition};
use corelog_core::io::request::{AppendError, Appended, FetchPart, FoundOffset, Lookup, Target};
use corelog_core::log::{EpochEnd, ReadError};
use corelog_core::record::batch::split;

use super::{Check, Known, Model, TopicState, Uid};
use crate::sim::excuse::Excuse;

/// What a read of one partition gave.
#[derive(Clone)]
pub struct Read {
    /// The high watermark that it told.
    pub high: i64,
    /// The log start that it told.
    pub start: i64,
    /// The last stable offset that it told.
    pub last_stable: i64,
    /// The purged offset of the log.
    pub purged: Offset,
    /// Producers of aborted transactions, and where those begin.
    pub aborted: Vec<(ProducerId, Offset)>,
    /// Where the reader was told to have parted from the log.
    pub diverging: Option<EpochEnd>,
    /// The batches.
    pub bytes: Bytes,
}

impl fmt::Debug for Read {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes of {}..{}", self.bytes.len(), self.start, self.high)?;
        self.diverging.map_or(Ok(()), |end| write!(f, ", diverging: {end:?}"))
    }
}

/// Whether everything that a log holds is known, and nothing in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Knowledge {
    /// It is.
    Whole,
    /// Some.
    Partial,
}

impl Model {
    /// A sending of a batch is answered.
    pub fn appended(
        &mut self,
        uid: Uid,
        known: Known,
        result: &Result<Appended, AppendError>,
    ) -> Check {
        let partition = self.batch(uid).partition;
        let is_steady = self.is_steady(partition, known);
        let outcome = match result {
            // It may have been cut off since.
            Ok(_) if Excuse::DuringTruncation.covers(!is_steady) => {
                self.batch(uid).lost = true;
                Ok(())
            }
            Ok(_) if known.state == TopicState::Gone => Err(format!("batch {uid} is in no topic")),
            Ok(appended) => self.acknowledged(uid, partition, known, appended),
            Err(error) => self.refused(uid, partition, known, error),
        };
        self.batch(uid).open -= 1;
        outcome
    }

    fn acknowledged(
        &mut self,
        uid: Uid,
        part: TopicPartition,
        known: Known,
        appended: &Appended,
    ) -> Check {
        self.starts(part, known.start, appended.log_start.0)?;
        if appended.append_time != Timestamp::NONE {
            return Err(format!("batch {uid}: {appended:?}"));
        }
        let base = appended.base.0;
        let epoch = match self.is_copied(part) {
            true => Some(self.batches[&uid].header.leader_epoch.0),
            false => (self.batches[&uid].epochs.len() == 1).then_some(self.epoch(part)),
        };
        self.position(part, uid, base, epoch)?;
        let end = base + i64::from(self.batches[&uid].header.record_count);
        let log = self.logs.entry(part).or_default();
        log.high = log.high.max(end);
        Ok(())
    }

    fn refused(
        &mut self,
        uid: Uid,
        partition: TopicPartition,
        known: Known,
        error: &AppendError,
    ) -> Check {
        let gone = matches!(self.state(partition), TopicState::Deleting | TopicState::Gone);
        let (copied, was_cut) = (self.is_copied(partition), self.was_cut(partition));
        let caches = self.caches(partition);
        let batch = self.batch(uid);
        let after = batch.after;
        let idempotent = batch.header.producer().is_some();
        let excused = match error {
            // With write caching, a batch can be read before its append is answered.
            AppendError::UnknownPartition => {
                batch.lost |= caches;
                gone
            }
            AppendError::OutOfOrder { .. }
            | AppendError::Fenced { .. }
            | AppendError::Unconfirmed => idempotent,
            AppendError::NotInTransaction
            | AppendError::TimedOut
            | AppendError::Undecided
            | AppendError::Conflict { .. }
            | AppendError::Mirror(_)
            | AppendError::Unchecked
            | AppendError::NotRecompressed
            | AppendError::TooManyProducers
            | AppendError::Unverified(_)
            | AppendError::NotLeader
            | AppendError::NotEnoughReplicas
            | AppendError::NotEnoughReplicasAfterAppend
            | AppendError::CoordinatorFenced => false,
            AppendError::Busy => true,
            // After a cut the log may have gone on in a later epoch than the batch's.
            AppendError::Misplaced { end } => copied && (*end != after || was_cut),
            AppendError::TooLarge { max } => batch.bytes.len() > *max as usize,
            AppendError::DiskFull => self.excuses.full(partition),
            AppendError::Moved => self.may_be_missed(partition, known),
            AppendError::Offline => {
                batch.lost = true;
                self.excuses.offline(partition)
            }
        };
        if excused { Ok(()) } else { Err(format!("batch {uid} for {partition:?}: {error:?}")) }
    }

    /// A read is answered; `known` is what was known when it was asked. Gives the next offset.
    pub fn read(
        &mut self,
        part: &FetchPart,
        known: Known,
        result: &Result<Read, ReadError>,
    ) -> Result<i64, String> {
        let partition = part.partition;
        let context = |why: String| format!("read of {partition:?} at {}: {why}", part.offset);
        if Excuse::DuringTruncation.covers(!self.is_steady(partition, known)) {
            return self.read_across(part, known, result).map_err(context);
        }
        match result {
            Err(error) => {
                self.unread(part, known, *error).map_err(context)?;
                Ok(part.offset.0)
            }
            Ok(read) => self.take_read(part, known, read).map_err(context),
        }
    }

    fn take_read(&mut self, part: &FetchPart, known: Known, read: &Read) -> Result<i64, String> {
        if known.state == TopicState::Gone || read.high < known.high {
            return Err(format!("{}..{} told, {known:?}", read.start, read.high));
        }
        self.starts(part.partition, known.start, read.start)?;
        if read.start > part.offset.0 && !read.bytes.is_empty() {
            return Err(format!("{} bytes before {}", read.bytes.len(), read.start));
        }
        self.in_epoch(part.partition, part.epoch)?;
        self.follows(part, known, read)?;
        let (mut next, mut count) = (None, 0);
        let is_rescued = self.excuses.rescued.contains(&part.partition);
        for batch in split(&read.bytes) {
            let (header, bytes) = match batch {
                Ok(batch) => batch,
                // A client finds it by the checksum. A write that fails may tear the block that it
                // writes again, under a reader.
                Err(_) if self.may_be_torn(part.partition) => {
                    return Ok(part.offset.0);
                }
                Err(error) => return Err(error.to_string()),
            };
            let base = header.base_offset.0;
            let follows = match next {
                _ if self.is_copied(part.partition) => self.is_next(part, next, base),
                // Others may have been between them.
                _ if self.compacted(part.partition).is_some() => next.is_none_or(|n| n <= base),
                Some(next) => next == base,
                None => base <= part.offset.0,
            };
            let end = match self.observe(part.partition, &bytes) {
                Err(_) if Excuse::TornRead.covers(is_rescued || self.excuses.lost) => {
                    return Ok(part.offset.0);
                }
                observed => observed?,
            };
            if !follows || end <= part.offset.0 || end > read.high {
                return Err(format!("{base}..{end} after {next:?}, high watermark {}", read.high));
            }
            next = Some(end);
            count += 1;
        }
        if read.bytes.len() > part.max_bytes as usize && count > 1 {
            return Err(format!("{} bytes in {count} batches", read.bytes.len()));
        }
        let log = self.logs.entry(part.partition).or_default();
        log.high = log.high.max(read.high);
        Ok(next.unwrap_or(part.offset.0))
    }

    /// Whether a failed write or barrier may have torn the bytes of a response.
    pub(super) fn may_be_torn(&self, partition: TopicPartition) -> bool {
        Excuse::TornRead.covers(self.excuses.lost || self.excuses.offline(partition))
    }

    /// Whether a batch of a copy comes next, behind offsets that no record has.
    fn is_next(&self, part: &FetchPart, next: Option<i64>, base: i64) -> bool {
        let from = next.unwrap_or(part.offset.0);
        let Some(log) = self.logs.get(&part.partition) else { return true };
        let skipped = log.batches.range(..base).next_back();
        skipped.is_none_or(|(at, stored)| at + stored.count <= from)
    }

    pub(super) fn unread(&self, part: &FetchPart, known: Known, error: ReadError) -> Check {
        let live = TopicState::Live;
        let gone = self.state(part.partition) != live || known.state != live;
        let high = known.high;
        let current = LeaderEpoch(self.epoch(part.partition));
        let excused = match error {
            ReadError::UnknownPartition => gone,
            ReadError::OutOfRange { start, end } => {
                // A copy may have no record of this broker's epoch.
                let copied = self.is_copied(part.partition);
                let newer = part.last_epoch.is_some_and(|last| last > current || copied);
                let log = self.logs.get(&part.partition);
                let may_start = log.map_or(0, |log| log.may_start);
                let expires = self.lets_go(part.partition);
                let may_start = if expires { i64::MAX } else { may_start };
                let outside = part.offset.0 > high || part.offset.0 < start.0;
                let starts = (known.start..=may_start).contains(&start.0);
                (outside || newer) && starts && end.0 >= high
            }
            ReadError::FencedEpoch => part.epoch.is_some_and(|epoch| epoch < current),
            ReadError::UnknownEpoch => part.epoch.is_some_and(|epoch| epoch > current),
            // The files of a topic go while the last answers are on their way.
            ReadError::Offline => self.excuses.offline(part.partition) || gone,
            ReadError::Damaged => Excuse::TornRead.covers(self.excuses.lost),
            ReadError::NotLeader | ReadError::MovedToRemote | ReadError::Immovable => false,
            ReadError::Remote | ReadError::OffsetNotAvailable => self.has_tiers,
            ReadError::Moved => self.may_be_missed(part.partition, known),
        };
        if excused { Ok(()) } else { Err(format!("{error:?}, {known:?}")) }
    }

    /// A lookup is answered; `known` is what was known when it was asked.
    pub fn looked_up(
        &mut self,
        lookup: &Lookup,
        known: Known,
        knowledge: Knowledge,
        result: &Result<FoundOffset, ReadError>,
    ) -> Check {
        let partition = lookup.partition;
        let found = match result {
            Ok(found) => *found,
            Err(error) => {
                let (offset, log_start, epoch) = (Offset::ZERO, Offset::ZERO, lookup.epoch);
                let (max_bytes, last_epoch) = (0, None);
                let part = FetchPart { partition, offset, max_bytes, epoch, last_epoch, log_start };
                return self
                    .unread(&part, known, *error)
                    .map_err(|why| format!("{lookup:?}: {why}"));
            }
        };
        let offset = found.record.map(|(offset, _)| offset.0);
        let (high, is_compacted) = (known.high, self.compacted(partition).is_some());
        let unchecked = |applies| Excuse::UncheckedLookup.covers(applies);
        self.in_epoch(partition, lookup.epoch)?;
        let right = match lookup.target {
            Target::Earliest | Target::EarliestLocal => {
                self.starts(partition, known.start, offset.unwrap_or(-1))?;
                let first = self.first_epoch(partition);
                let unsure = knowledge == Knowledge::Partial || self.is_copied(partition);
                offset >= Some(known.start) && (found.epoch.0 == first || unchecked(unsure))
            }
            // Its epochs are not this broker's.
            Target::EpochEnd(_) if unchecked(self.is_copied(partition)) => true,
            Target::EpochEnd(asked) => {
                let end = offset.map(|end| EpochEnd { epoch: found.epoch, end: Offset(end) });
                self.may_end(partition, asked, end, known, knowledge)
            }
            Target::LatestTiered | Target::PendingUpload => offset.is_none() || self.has_tiers,
            Target::Latest => {
                let current = found.epoch.0 == self.epoch(partition);
                let log = self.logs.entry(partition).or_default();
                log.high = log.high.max(offset.unwrap_or(0));
                offset.is_some_and(|offset| offset >= high) && current
            }
            Target::At(_) | Target::MaxTimestamp if unchecked(is_compacted) => true,
            Target::At(time) => self.is_first(partition, high, knowledge, found, |at| at >= time.0),
            Target::MaxTimestamp => {
                // Deleted records are found too, as in Kafka, while their segment is there.
                let unsure = knowledge == Knowledge::Partial || known.start > 0;
                self.is_newest(partition, high, found) || unchecked(unsure)
            }
        };
        let told = || format!("{lookup:?} told {found:?}, {known:?}");
        if right { Ok(()) } else { Err(told()) }
    }

    /// Whether `found` is the first record with the greatest timestamp of a log that is known.
    fn is_newest(&self, partition: TopicPartition, high: i64, found: FoundOffset) -> bool {
        let newest = self.records(partition).map(|(_, time, _)| time).max();
        let newest = newest.filter(|newest| *newest > Timestamp::NONE.0);
        self.is_first(partition, high, Knowledge::Whole, found, |at| newest == Some(at))
    }

    /// Whether `found` is the first record with a wanted timestamp, as far as is known.
    fn is_first(
        &self,
        partition: TopicPartition,
        high: i64,
        knowledge: Knowledge,
        found: FoundOffset,
        wanted: impl Fn(i64) -> bool,
    ) -> bool {
        let kept = self.kept_from(partition, knowledge);
        let known = self.records(partition).skip_while(|(offset, ..)| *offset < kept);
        let mut known = known.take_while(|(offset, ..)| *offset < high);
        let first = known.find(|(_, time, _)| wanted(*time));
        match (found.record, first) {
            (None, None) => true,
            (None, Some(_)) => false,
            (Some((offset, time)), Some((known, at, epoch))) if offset.0 == known => {
                time.0 == at && epoch.is_none_or(|epoch| found.epoch.0 == epoch)
            }
            (Some((offset, time)), first) => {
                let earlier = first.is_none_or(|(known, ..)| offset.0 < known);
                knowledge == Knowledge::Partial && earlier && wanted(time.0)
            }
        }
    }
}
