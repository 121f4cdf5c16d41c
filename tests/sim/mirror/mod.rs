//! The clients of one mirrored partition, for both simulators: a copier, a reader, and a local
//! producer and coordinator that do not wait for the seal. One request is in flight at a time.

mod ledger;
mod source;

use std::collections::BTreeMap;
use std::fmt;

use corelog_core::id::{
    Instant, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp, TopicPartition,
};
use corelog_core::io::mirrored::split_copy;
use corelog_core::io::request::{
    Append, AppendError, Appended, Delete, DeletedRange, Deletion, Fetch, FetchPart, MirrorRefusal,
    Reader, Request,
};
use corelog_core::log::{Isolation, ReadError};
use corelog_core::mirror::NAME;
use corelog_core::record::batch::stamp;
use corelog_core::record::{BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd};

use self::ledger::{Ledger, require};
use self::source::{Source, header_of};
use crate::sim::excuse::Excuse;
use crate::sim::model::{Check, Read};
use crate::sim::rng::Rng;
use crate::sim::workload::Answer;

/// Bytes of an append that the smallest journal takes.
const MAX_BYTES: usize = 8_000;

/// The configs of a mirrored topic. Without the mirror, a day's retention deletes every copy.
pub(crate) fn draw_configs(is_compacted: bool, rng: &mut Rng) -> BTreeMap<String, String> {
    let configs = [
        (NAME, "source"),
        ("cleanup.policy", if is_compacted { "compact" } else { "delete" }),
        ("min.cleanable.dirty.ratio", "0.1"),
        ("retention.ms", rng.pick(&["-1", "-1", "86400000"])),
        ("segment.ms", rng.pick(&["20", "2000"])),
        ("delete.retention.ms", rng.pick(&["0", "86400000"])),
    ];
    configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

/// The request in flight.
#[derive(Clone, Copy, Debug)]
enum Sent {
    /// Batches up to this offset.
    Copy(Offset),
    /// A batch at the end of a log that has accepted a local batch.
    LateCopy,
    Write,
    /// A local coordinator's marker.
    Marker,
    Read,
    Other,
}

/// What a response has achieved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MirrorPath {
    /// Copied batches were acknowledged.
    Copied,
    /// The copier has moved the log start offset.
    Deleted,
    /// A local batch was refused because the topic was mirrored.
    ReadOnly,
    /// A local batch was refused because a mirrored transaction was open.
    Sealing,
    /// Copied batches were refused after the seal.
    NotMirrored,
    /// The sealed log was read to its end.
    Verified,
    /// The same, and the seal had aborted a transaction.
    VerifiedAborts,
}

impl MirrorPath {
    pub(crate) fn is_final(self) -> bool {
        self >= MirrorPath::Verified
    }
}

/// The clients and their ledger.
pub(crate) struct Mirror {
    pub(crate) partition: TopicPartition,
    source: Source,
    ledger: Ledger,
    may_expire: bool,
    /// In other seeds no deletion hides a transaction that the seal has left open.
    deletes_after_seal: bool,
    rng: Rng,
    sent: Sent,
    /// The log end offset as the copier knows it.
    end: Offset,
    /// The reader's next offset.
    position: Offset,
    /// The local batch that is retried until it is acknowledged.
    unacknowledged: Option<Append>,
    /// The local producer's next sequence, in an epoch that counts the log's losses.
    sequence: i32,
    losses: usize,
    is_scanning: bool,
    /// The purged offset at the first read of a scan.
    purged: Option<Offset>,
    /// Why the last scan that differed from the source did so.
    mismatch: Option<String>,
}

impl fmt::Debug for Mirror {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Mirror { partition, sent, end, position, .. } = self;
        write!(f, "the mirror of {partition:?}: {sent:?}, read to {position} of {end}")
    }
}

impl Mirror {
    pub(crate) fn new(
        partition: TopicPartition,
        configs: &BTreeMap<String, String>,
        seed: u64,
    ) -> Mirror {
        let mut rng = Rng::stream(seed, "mirror");
        let is_compacted = configs["cleanup.policy"] == "compact";
        let purges_at_once = is_compacted && configs["delete.retention.ms"] == "0";
        Mirror {
            partition,
            source: Source::draw(&mut rng),
            ledger: Ledger { is_compacted, purges_at_once, ..Ledger::default() },
            may_expire: !is_compacted && configs["retention.ms"] != "-1",
            deletes_after_seal: seed.is_multiple_of(2),
            rng,
            sent: Sent::Other,
            end: Offset::ZERO,
            position: Offset::ZERO,
            unacknowledged: None,
            sequence: 0,
            losses: 0,
            is_scanning: false,
            purged: None,
            mismatch: None,
        }
    }

    /// The next request seals the topic.
    pub(crate) fn seal(&mut self) {
        (self.ledger.may_be_sealed, self.sent) = (true, Sent::Other);
    }

    /// The request of any client. The copier ignores the seal.
    pub(crate) fn next(&mut self, wall: Timestamp, deadline: Instant) -> Request {
        self.sent = Sent::Other;
        match self.rng.below(if self.ledger.may_be_sealed { 24 } else { 16 }) {
            0..9 => self.copy().unwrap_or_else(|| self.read(deadline)),
            9..13 => self.read(deadline),
            13 if self.deletes_after_seal || !self.ledger.may_be_sealed => self.delete(deadline),
            14 => {
                self.sent = Sent::Marker;
                let marker = Marker { end: TransactionEnd::Committed, coordinator_epoch: 0 };
                let (header, batch) = marker.batch(ProducerId(1), ProducerEpoch(0), wall);
                Request::Produce(vec![Append::new(self.partition, header, batch)])
            }
            _ => self.write(wall),
        }
    }

    /// After the faults and the seal: a write, and then a scan of the whole log.
    pub(crate) fn next_final(&mut self, wall: Timestamp, deadline: Instant) -> Request {
        if self.ledger.written.is_empty() || self.unacknowledged.is_some() {
            return self.write(wall);
        }
        if !std::mem::replace(&mut self.is_scanning, true) {
            (self.position, self.purged) = (Offset::ZERO, None);
            self.ledger.scanned.clear();
        }
        self.read(deadline)
    }

    fn copy(&mut self) -> Option<Request> {
        let is_late = !self.ledger.written.is_empty();
        let (base, count) =
            if is_late { (Offset::ZERO, 1) } else { (self.end, self.rng.spread(1..=20) as usize) };
        let mut bytes = self.source.read(base, count)?;
        stamp(&mut bytes, self.end, LeaderEpoch(1_000));
        let copy = split_copy(self.partition, &bytes.into(), MAX_BYTES).expect("valid batches");
        self.sent = if is_late { Sent::LateCopy } else { Sent::Copy(copy.end) };
        Some(Request::Produce(copy.appends))
    }

    /// Also into a batch, and past an open transaction.
    fn delete(&mut self, deadline: Instant) -> Request {
        let before = Offset((self.ledger.copied.0 - self.rng.below(100) as i64).max(0));
        self.ledger.deleted = self.ledger.deleted.max(before);
        let range = DeletedRange::Before(Some(before));
        let parts = vec![Deletion { partition: self.partition, range }];
        Request::Delete(Delete { parts, deadline })
    }

    /// The local producer has the id and the sequences of one of the source's.
    fn write(&mut self, timestamp: Timestamp) -> Request {
        let (partition, sequence, epoch) = (self.partition, self.sequence, self.losses as i16);
        let append = self.unacknowledged.get_or_insert_with(|| {
            let builder = BatchBuilder::new(Codec::None);
            let mut builder =
                builder.producer(ProducerId(0), ProducerEpoch(epoch), Sequence(sequence));
            for text in (sequence..sequence + 3).map(|number| format!("local {epoch}.{number}")) {
                let text = Some(text.as_bytes());
                builder.append(NewRecord { timestamp, key: text, value: text, headers: &[] });
            }
            let batch = builder.build().expect("a small batch");
            Append::new(partition, header_of(&batch), batch)
        });
        self.sent = Sent::Write;
        Request::Produce(vec![append.clone()])
    }

    fn read(&mut self, deadline: Instant) -> Request {
        let (partition, offset, max_bytes) = (self.partition, self.position, 1 << 20);
        let (epoch, last_epoch, log_start) = (None, None, Offset(-1));
        let part = FetchPart { partition, offset, max_bytes, epoch, last_epoch, log_start };
        let (isolation, reader) = (Isolation::ReadCommitted, Reader::Consumer);
        self.sent = Sent::Read;
        let parts = [part].into();
        Request::Fetch(Fetch { max_bytes, min_bytes: 0, deadline, isolation, parts, reader })
    }

    /// Takes the first lost offset of each loss of the log so far, and the lost keys of a compacted
    /// log. The clients go on from there, and all that is before it must stay. Returns whether
    /// there was a new loss.
    pub(crate) fn follow_losses(
        &mut self,
        all: &[Offset],
        keys: impl Iterator<Item = u64>,
    ) -> bool {
        let known = std::mem::replace(&mut self.losses, all.len());
        let Some(&from) = all[known..].iter().min() else { return false };
        (self.end, self.position) = (self.end.min(from), self.position.min(from));
        (self.sequence, self.is_scanning) = (0, false);
        self.ledger.truncate(from);
        self.ledger.doubtful.extend(keys);
        self.unacknowledged.take().iter().for_each(|append| self.ledger.doubt(&append.batch));
        true
    }

    /// A replica has had this log start offset.
    pub(crate) fn note_start(&mut self, start: Offset) {
        self.ledger.highest_start = self.ledger.highest_start.max(start);
    }

    /// The end of the copied batches that were acknowledged or read.
    pub(crate) fn copied(&self) -> Offset {
        self.ledger.copied
    }

    /// Checks a response. Faults may cause any error but those of the producers' rules.
    pub(crate) fn on_answer(&mut self, answer: Answer) -> Result<Option<MirrorPath>, String> {
        match answer {
            Answer::Produce(results) => match results.into_iter().collect::<Result<Vec<_>, _>>() {
                Ok(appended) => self.on_appended(appended[0]),
                Err(error) => self.on_refused(&error),
            },
            Answer::Fetch(results) => match &results[0] {
                Ok(read) => self.on_read(read),
                Err(ReadError::OutOfRange { start, .. }) => {
                    self.position = self.position.max(*start);
                    self.check_start(*start).map(|()| None)
                }
                Err(_) => Ok(None),
            },
            Answer::Delete(results) => {
                Ok(matches!(results[0], Some(Ok(Offset(1..)))).then_some(MirrorPath::Deleted))
            }
            _ => Ok(None),
        }
    }

    fn on_appended(
        &mut self,
        Appended { base, .. }: Appended,
    ) -> Result<Option<MirrorPath>, String> {
        match self.sent {
            Sent::Copy(end) => {
                (self.end, self.ledger.copied) = (end, self.ledger.copied.max(end));
                return Ok(Some(MirrorPath::Copied));
            }
            Sent::LateCopy => return Err(format!("M3: a copy follows the seal at {base}")),
            Sent::Write => {
                require(self.ledger.may_be_sealed, || format!("M3: a write gets offset {base}"))?;
                let mut batch = self.unacknowledged.take().expect("it was sent").batch.to_vec();
                stamp(&mut batch, base, LeaderEpoch(0));
                self.end = header_of(&batch).next_offset();
                self.ledger.written.push(batch.into());
                self.sequence += 3;
            }
            Sent::Marker => {
                require(self.ledger.may_be_sealed, || format!("M3: a marker gets offset {base}"))?;
            }
            Sent::Read | Sent::Other => {}
        }
        Ok(None)
    }

    fn on_refused(&self, error: &AppendError) -> Result<Option<MirrorPath>, String> {
        use MirrorRefusal::{NotMirrored, ReadOnly, Sealing};
        Ok(Some(match (error, self.sent, self.ledger.may_be_sealed) {
            (AppendError::Mirror(ReadOnly), Sent::Write | Sent::Marker, _) => MirrorPath::ReadOnly,
            (AppendError::Mirror(Sealing), _, true) => MirrorPath::Sealing,
            (AppendError::Mirror(NotMirrored), _, true) => MirrorPath::NotMirrored,
            (AppendError::Mirror(_) | AppendError::Fenced { .. }, ..) => {
                return Err(format!("M3: {error:?} for {self:?}"));
            }
            _ => return Ok(None),
        }))
    }

    fn check_start(&self, start: Offset) -> Check {
        let may_move = self.may_expire && self.ledger.may_be_sealed;
        require(may_move || start <= self.ledger.deleted, || {
            format!("M2: the log starts at {start}, the source at {}", self.ledger.deleted)
        })
    }

    fn on_read(&mut self, read: &Read) -> Result<Option<MirrorPath>, String> {
        self.check_start(Offset(read.start))?;
        let is_overtaken = read.purged > self.position.max(*self.purged.get_or_insert(read.purged));
        self.is_scanning &= !Excuse::PurgedAtOnce
            .covers(self.is_scanning && is_overtaken && self.ledger.purges_at_once);
        self.position = self.ledger.read(read, &self.source)?.unwrap_or(self.position);
        self.end = self.end.max(Offset(read.high));
        if !self.is_scanning || self.position < self.end {
            return Ok(None);
        }
        self.is_scanning = false;
        if let Err(why) = self.ledger.check_scan(Offset(read.start), &self.source) {
            // Compaction can also overtake a scan below the purged offset, which a lost manifest
            // leaves too high. Then the next scan does not repeat the mismatch.
            let is_new = self.mismatch.replace(why.clone()).as_ref() != Some(&why);
            let may_be_overtaken = self.ledger.purges_at_once && read.purged > Offset::ZERO;
            require(Excuse::PurgedAtOnce.covers(is_new && may_be_overtaken), || why)?;
            return Ok(None);
        }
        let has_aborts = !self.ledger.aborts.is_empty();
        Ok(Some(if has_aborts { MirrorPath::VerifiedAborts } else { MirrorPath::Verified }))
    }
}
