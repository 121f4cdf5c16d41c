//! A log that is cut: it ends earlier than it did, or is dropped whole and starts elsewhere
//! (Kafka's `UnifiedLog.truncateTo` and `truncateFullyAndStartAt`). What it was when it ended there
//! is found out while nothing is under way for it. Then it begins anew from that, as after a start
//! of the broker, in a later version: so no mark of a log ever goes back, and no entry of before is
//! ever replayed over what comes now.

use crate::file::{SegmentGeneration, SegmentId};
use crate::id::{Offset, Timestamp};
use crate::log::{
    Epochs, FileLease, Index, Log, LogImage, ManifestEntry, ReadError, Segment, Window,
};
use crate::position::{Boundary, LogVersion, Position, SegmentEnd};
use crate::producer::{Producers, Rewind};
use crate::record::BatchHeader;
use crate::record::batch::HEADER_LEN;

/// Bytes of a window.
const WINDOW: u32 = 64 << 10;

/// Bytes before the new end in which batches of producers are looked for. Those that a client may
/// send again are remembered, or near: it has five in flight at most. The search for a transaction
/// that may be open has no bound.
const MOST_BACK: u64 = if cfg!(test) { 15_000 } else { 64 << 20 };

/// The search for what a log was when it ended before an offset.
#[derive(Debug)]
pub struct CutSearch {
    to: Offset,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    Begin,
    /// The batches of a segment up to there end at or before the offset.
    Forward(Ending),
    /// The log ends there, and its producers are looked up.
    Back(Box<Back>),
}

/// The search for what a log that ends there remembered of its producers.
#[derive(Debug)]
struct Back {
    ending: Ending,
    /// The next truncated batch to be searched for markers, until all have been.
    truncated: Option<Position>,
    /// Batches between here and the end have been asked.
    from: Boundary,
    /// Those before that are being read.
    part: Part,
    rewind: Rewind,
    /// Bytes that may still be read.
    left: u64,
}

/// Where a log may end.
#[derive(Clone, Copy, Debug)]
struct Ending {
    at: Boundary,
    /// The greatest timestamp of the segment before.
    newest: Timestamp,
}

/// Batches from a point of the index on, as far as they are read.
#[derive(Clone, Debug)]
struct Part {
    from: Position,
    to: Position,
    batches: Vec<BatchHeader>,
}

/// The next step of such a search.
#[derive(Debug)]
pub enum CutStep {
    /// The log ends there or before.
    Nothing,
    /// The index of this segment must be in memory first.
    NeedIndex(SegmentId),
    /// Look at this window, and go on with [`CutSearch::take`].
    Look(Window),
    /// The log was this, but for its producers.
    Found(Box<LogImage>, Option<Rewind>),
}

/// What becomes of a segment's file when a log is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remains {
    /// It goes.
    Nothing,
    /// So many bytes of it stay.
    Bytes(u64),
}

impl CutSearch {
    /// Begins one for a log that is to lose the batch that has this offset, and all behind it.
    #[must_use]
    pub fn new(to: Offset) -> CutSearch {
        CutSearch { to, stage: Stage::Begin }
    }

    /// The offset from which the log loses its batches.
    #[must_use]
    pub fn offset(&self) -> Offset {
        self.to
    }

    /// What is to be done next. Nothing may be under way for the log.
    pub fn next(&mut self, log: &Log) -> CutStep {
        match std::mem::replace(&mut self.stage, Stage::Begin) {
            Stage::Begin => self.begin(log),
            Stage::Forward(ending) => {
                self.stage = Stage::Forward(ending);
                CutStep::Look(log.window(ending.at.position, WINDOW))
            }
            Stage::Back(mut back) => match back.next(log) {
                Ok(Some(window)) => {
                    self.stage = Stage::Back(back);
                    CutStep::Look(window)
                }
                Ok(None) if back.needs_store(log) => {
                    CutStep::Found(Box::new(log.starting_at(log.log_start())), None)
                }
                Ok(None) => CutStep::Found(Box::new(log.ending_at(back.ending)), Some(back.rewind)),
                Err(segment) => {
                    self.stage = Stage::Back(back);
                    CutStep::NeedIndex(segment)
                }
            },
        }
    }

    fn begin(&mut self, log: &Log) -> CutStep {
        if self.to >= log.watermarks.end().offset {
            return CutStep::Nothing;
        }
        if self.to < log.watermarks.log_start() {
            // Only the store has the producers below the local start.
            let start = self.to.min(log.log_start());
            return CutStep::Found(Box::new(log.starting_at(start)), None);
        }
        let segment = log.segment_of(self.to);
        // One further back: only the batch before tells where the log ends if there is a gap.
        let point = segment.index.find(|points| points.by_offset(self.to)).and_then(|point| {
            let behind = point.map_or(0, |point| point.at);
            let before = behind.checked_sub(1);
            before.map_or(Ok(None), |at| segment.index.find(|points| points.by_position(at)))
        });
        let Ok(point) = point else { return CutStep::NeedIndex(segment.id(log.partition)) };
        let position = Position { segment: segment.base, at: point.map_or(0, |point| point.at) };
        let newest = point.map_or(Timestamp::NONE, |point| point.max_before);
        let at = Boundary { offset: segment.base, position };
        self.stage = Stage::Forward(Ending { at, newest });
        CutStep::Look(log.window(position, WINDOW))
    }

    /// Takes in the stored bytes of a window.
    ///
    /// # Errors
    /// [`ReadError::Damaged`]: they are no batches.
    pub fn take(&mut self, log: &Log, window: Window, bytes: &[u8]) -> Result<(), ReadError> {
        let Some(bytes) = log.complete(window, bytes) else { return Ok(()) };
        if let Stage::Back(back) = &mut self.stage
            && let Some(position) = back.truncated
        {
            back.take_truncated(log, position, &headers(&bytes).unwrap_or_default());
            return Ok(());
        }
        let batches = headers(&bytes)?;
        match &mut self.stage {
            Stage::Begin => Ok(()),
            Stage::Forward(ending) => {
                let behind = |batch: &&BatchHeader| batch.next_offset() <= self.to;
                let kept = batches.iter().take_while(behind).count();
                ending.take(&batches[..kept]);
                let segment_end = log.end_of_segment(window.position);
                let is_there = kept < batches.len() || ending.at.offset >= self.to;
                if is_there || ending.at.position >= segment_end {
                    self.stage = Stage::Back(Box::new(Back::new(log, *ending)));
                    return Ok(());
                }
                if kept == 0 { Err(ReadError::Damaged) } else { Ok(()) }
            }
            Stage::Back(back) => back.take(batches),
        }
    }
}

impl Ending {
    fn take(&mut self, batches: &[BatchHeader]) {
        for batch in batches {
            let position = self.at.position.plus(batch.total_len() as u64);
            self.at = Boundary { offset: batch.next_offset(), position };
            self.newest = self.newest.max(batch.max_timestamp);
        }
    }
}

impl Back {
    fn new(log: &Log, ending: Ending) -> Back {
        let (from, rewind) = (ending.at, log.producers.rewind(ending.at.offset));
        let part = Part { from: from.position, to: from.position, batches: Vec::new() };
        let truncated = log.first_batch_from(from.position);
        Back { ending, truncated, from, part, rewind, left: MOST_BACK }
    }

    /// Takes in the truncated batches at `position`. None means damage, which must not prevent the
    /// truncation that removes it.
    fn take_truncated(&mut self, log: &Log, position: Position, batches: &[BatchHeader]) {
        self.rewind.take_truncated(batches);
        let mut next = position.plus(batches.iter().map(|batch| batch.total_len() as u64).sum());
        if batches.is_empty() {
            self.rewind.truncated_unreadable();
            next = log.end_of_segment(position);
        }
        self.truncated = log.first_batch_from(next);
    }

    /// Whether the truncation may reopen a transaction that began below the local start. Uploads
    /// end at the last stable offset, so the marker of such a transaction was committed.
    fn needs_store(&self, log: &Log) -> bool {
        log.has_remote()
            && log.is_replicated()
            && self.ending.at.offset < log.high_watermark_offset()
            && self.rewind.seeks_transaction(self.from.offset)
    }

    /// What is to be read next, if anything is.
    fn next(&mut self, log: &Log) -> Result<Option<Window>, SegmentId> {
        if let Some(position) = self.truncated {
            return Ok(Some(log.window(position, WINDOW)));
        }
        if self.part.to >= self.from.position {
            if self.left == 0 && !self.rewind.seeks_transaction(self.from.offset) {
                return Ok(None);
            }
            let before = log.batches_before(&mut self.from, &self.rewind)?;
            let Some(position) = before else { return Ok(None) };
            self.left = self.left.saturating_sub(self.from.position.at - position.at);
            self.part = Part { from: position, to: position, batches: Vec::new() };
        }
        Ok(Some(log.window(self.part.to, WINDOW)))
    }

    fn take(&mut self, batches: Vec<BatchHeader>) -> Result<(), ReadError> {
        let (part, is_empty) = (&mut self.part, batches.is_empty());
        for batch in batches {
            if part.to < self.from.position {
                part.to = part.to.plus(batch.total_len() as u64);
                part.batches.push(batch);
            }
        }
        if is_empty || part.to > self.from.position {
            return Err(ReadError::Damaged);
        }
        if part.to == self.from.position {
            self.rewind.take(part.from, &part.batches);
            self.from = Boundary { offset: part.batches[0].base_offset, position: part.from };
        }
        Ok(())
    }
}

/// The headers of batches that follow each other, as far as there are bytes of them.
fn headers(bytes: &[u8]) -> Result<Vec<BatchHeader>, ReadError> {
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some(rest) = bytes.get(at..).filter(|rest| rest.len() >= HEADER_LEN) {
        let header = BatchHeader::parse(rest).map_err(|_| ReadError::Damaged)?;
        at += header.total_len();
        found.push(header);
    }
    Ok(found)
}

/// The version and the file generation that a log has reached in this run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Life {
    change: u32,
    cut: u32,
}

impl Life {
    /// The life that is not before either.
    #[must_use]
    pub fn latest(self, other: Life) -> Life {
        Life { change: self.change.max(other.change), cut: self.cut.max(other.cut) }
    }

    /// A version of this start that follows this life and that of its successor.
    #[must_use]
    pub fn version_beyond(self, start: u32) -> LogVersion {
        LogVersion { start, change: self.change + 2 }
    }

    /// An empty log of this start that shares no version and no file name with this life.
    #[must_use]
    pub fn successor(self, start: u32) -> LogImage {
        let generation = SegmentGeneration::appended(self.cut + 1);
        let segments = vec![Segment { generation, ..Segment::new(Offset::ZERO) }];
        LogImage { segments, ..LogImage::empty(LogVersion { start, change: self.change + 1 }) }
    }
}

impl Log {
    /// How far its versions and file names have advanced.
    #[must_use]
    pub fn life(&self) -> Life {
        let cut = self.segments.iter().map(|segment| segment.generation.cut).max().unwrap_or(0);
        Life { change: self.version.change, cut }
    }

    /// Its leader epochs.
    #[must_use]
    pub fn epochs(&self) -> &Epochs {
        &self.epochs
    }

    /// Drops the epochs that start at the log end offset. They have no records.
    pub fn drop_empty_epochs(&mut self) {
        self.epochs.end_at(self.watermarks.end().offset);
    }

    /// `position` if its segment has a batch there, else the start of the next segment with one.
    fn first_batch_from(&self, position: Position) -> Option<Position> {
        let later = self.segments.partition_point(|one| one.base <= position.segment);
        let starts = self.segments[later..].iter().map(|one| Position::start_of(one.base));
        std::iter::once(position).chain(starts).find(|at| *at < self.end_of_segment(*at))
    }

    /// Where the last batches before `from` start that may tell more of the producers that are
    /// sought: at the last point of the index. An error names a segment whose index must be in
    /// memory first.
    fn batches_before(
        &self,
        from: &mut Boundary,
        rewind: &Rewind,
    ) -> Result<Option<Position>, SegmentId> {
        while from.position.at == 0 {
            let before = self.segments.partition_point(|one| one.base < from.position.segment);
            let before = before.checked_sub(1).map(|at| &self.segments[at]);
            let Some((segment, end)) = before.and_then(|one| Some((one, one.end?))) else {
                return Ok(None);
            };
            from.position = Position { segment: segment.base, at: end.bytes };
        }
        if rewind.is_over(from.offset) {
            return Ok(None);
        }
        let Some(segment) = self.segment(from.position.segment) else { return Ok(None) };
        let point = segment.index.find(|points| points.by_position(from.position.at - 1));
        let point = point.map_err(|_| segment.id(self.partition))?;
        Ok(Some(Position { at: point.map_or(0, |point| point.at), ..from.position }))
    }

    /// What this log was when it ended there, but for its producers.
    fn ending_at(&self, ending: Ending) -> LogImage {
        let Boundary { offset, position: Position { segment, at } } = ending.at;
        let log_start = self.watermarks.log_start();
        let (tiered_start, mut epochs) = (self.tiered_start, self.epochs.clone());
        epochs.end_at(offset.max(log_start));
        if offset <= log_start {
            return LogImage { tiered_start, epochs, ..self.starting_at(log_start) };
        }
        let is_kept = |one: &&Segment| one.base < segment || (one.base == segment && at > 0);
        let mut segments: Vec<_> = self.segments.iter().take_while(is_kept).cloned().collect();
        segments.iter_mut().for_each(|one| one.index.unload());
        if let Some(last) = segments.last_mut().filter(|_| at > 0) {
            last.end = Some(SegmentEnd { next_offset: offset, bytes: at });
            last.max_timestamp = ending.newest;
            last.index = Index::in_file(at);
            last.damage.end_at(at);
        }
        let mut aborted = self.aborted.clone();
        aborted.end_at(offset);
        let [cleaned, purged] =
            [self.cleaning.cleaned, self.cleaning.purged].map(|at| at.min(offset));
        let next = self.next_life(segments, offset);
        LogImage { log_start, tiered_start, cleaned, purged, epochs, aborted, ..next }
    }

    /// This log without a record, and with the next one at this offset.
    #[must_use]
    pub fn starting_at(&self, offset: Offset) -> LogImage {
        let tiered_start = self.tiered_start.and(Some(offset));
        LogImage { log_start: offset, tiered_start, ..self.next_life(Vec::new(), offset) }
    }

    /// The next version of this log, with an active segment in a file that none had before.
    fn next_life(&self, mut segments: Vec<Segment>, end: Offset) -> LogImage {
        let generation = SegmentGeneration::appended(self.life().cut + 1);
        segments.push(Segment { generation, ..Segment::new(end) });
        let version = LogVersion { change: self.version.change + 1, ..self.version };
        let position = Position::start_of(end);
        let end = Boundary { offset: end, position };
        LogImage { segments, end, synced: position, ..LogImage::empty(version) }
    }

    /// Whether all of it is in segments, recorded, and nothing of it in the journal or under way.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let (synced, end) = (self.watermarks.synced(), self.watermarks.end().position);
        let is_told = !self.cleaning.has_news();
        synced == end && self.entries.is_empty() && self.commits == 0 && is_told
    }

    /// Goes on as what it once was, with the producers that it knew then, or without any. The
    /// manifest is to hear of it, and only then are files changed that lose records: which, what
    /// remains of them, and what keeps them for readers.
    pub fn begin_anew(
        &mut self,
        mut image: LogImage,
        producers: Option<Rewind>,
    ) -> Vec<(SegmentId, Remains, FileLease)> {
        self.check(self.is_settled(), || format!("it is cut, but not settled: {self:?}"));
        // The last stable offset needs the producers as they were.
        let (layout, high) = (self.layout.next(), self.high_watermark_truncated(image.end.offset));
        if let Some(rewind) = producers {
            let known = std::mem::replace(&mut self.producers, Producers::new(1));
            image.producers = known.rewound(rewind);
        }
        // What stays is the beginning.
        let of = |(at, old): (usize, &Segment)| {
            let new = image.segments.get(at).filter(|new| new.generation == old.generation);
            let remains = match new {
                None => Remains::Nothing,
                Some(new) if new.end == old.end => return None,
                Some(new) => Remains::Bytes(new.end?.bytes),
            };
            Some((old.id(self.partition), remains, old.lease.clone()))
        };
        let files = self.segments.iter().enumerate().filter_map(of).collect();
        let (partition, config, epoch) = (self.partition, self.config.clone(), self.epoch);
        let mut log = Log::new(partition, image, config, epoch, ManifestEntry::Missing);
        // A repair of an earlier segment continues, and its file has this generation.
        log.cleaning.last = self.cleaning.last;
        *self = Log { layout, high, directory: self.directory, ..log };
        files
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::id::{Instant, LeaderEpoch, Now, ProducerEpoch, ProducerId, TopicPartition};
    use crate::journal::commit::Seq;
    use crate::limits::DirectLimits;
    use crate::log::{
        Finish, Found, Isolation, LogConfig, ManifestUpdate, Offsets, Oversize, Piece, Plan,
        Points, PreparedAppend, RestartState, Want,
    };
    use crate::record::{BatchBuilder, Codec, Marker, NewRecord, Sequence, TransactionEnd};

    const PRODUCER: ProducerId = ProducerId(7);
    const EPOCH: ProducerEpoch = ProducerEpoch(0);

    /// A log, and what its segments have.
    struct Stored {
        log: Log,
        files: BTreeMap<SegmentId, Vec<u8>>,
        commits: u64,
    }

    impl Stored {
        fn new() -> Stored {
            let config = LogConfig { segment_bytes: 10_000, ..LogConfig::default() };
            let image = LogImage::empty(LogVersion::default());
            let (partition, config) = (TopicPartition::METADATA, Arc::new(config));
            let log = Log::new(partition, image, config, LeaderEpoch(1), ManifestEntry::Missing);
            Stored { log, files: BTreeMap::new(), commits: 0 }
        }

        /// Appends batches of one record each, which has its offset for its time, and settles them.
        fn append(&mut self, batches: usize, value: &[u8]) {
            for _ in 0..batches {
                let timestamp = Timestamp(self.log.watermarks().end().offset.0);
                let mut batch = BatchBuilder::new(Codec::None);
                batch.append(NewRecord { timestamp, key: None, value: Some(value), headers: &[] });
                self.push(&batch.build().expect("small"));
            }
            while let Some(entry) = self.log.next_entry(1 << 20, DirectLimits::default()) {
                self.commits += 1;
                self.log.journaled(Seq(self.commits), entry.boundary);
                self.log.committed(entry.boundary);
            }
            loop {
                if let Some((file, end)) = self.log.start_seal() {
                    self.files.entry(file).or_default().truncate(end.bytes as usize);
                    self.log.seal_done();
                } else if let Some(write) = self.log.next_write(1 << 20, Finish::Pad) {
                    let file = self.files.entry(write.segment).or_default();
                    file.truncate(write.at as usize);
                    write.bytes.iter().for_each(|bytes| file.extend_from_slice(bytes));
                    self.log.written();
                } else {
                    break;
                }
            }
            if let Some(sync) = self.log.next_sync() {
                self.log.records(sync, ManifestUpdate::Changes);
                assert!(self.log.release_until(sync.position).count() > 0);
                self.log.set_recorded(sync);
            }
            while self.log.evict().is_some() {}
            // Of indexes without a point: whoever looks for a batch begins at its segment's start.
            for segment in self.log.segments.iter().map(|segment| segment.base).collect::<Vec<_>>()
            {
                let until = self.log.indexed(segment).unwrap_or_default();
                assert!(self.log.load_index(segment, Points::default(), until));
            }
        }

        fn push(&mut self, bytes: &[u8]) {
            let header = BatchHeader::parse(bytes).expect("a batch");
            let now = Now { instant: Instant(0), wall: header.max_timestamp };
            if self.log.needs_tail() {
                let (position, len) = self.log.missing_tail();
                let block = self.read(self.log.window(position, len)).to_vec();
                assert!(self.log.restore_tail(now, &block));
            }
            self.log.append(now, &PreparedAppend { bytes, header, offsets: Offsets::Assigned });
        }

        fn push_transactional(&mut self, sequence: i32) {
            let batch =
                BatchBuilder::new(Codec::None).producer(PRODUCER, EPOCH, Sequence(sequence));
            let mut batch = batch.transactional();
            batch.append(NewRecord::default());
            self.push(&batch.build().expect("small"));
        }

        fn push_marker(&mut self, end: TransactionEnd) {
            let marker = Marker { end, coordinator_epoch: 0 };
            self.push(&marker.batch(PRODUCER, EPOCH, Timestamp(1)).1);
        }

        fn read(&self, window: Window) -> &[u8] {
            let file = &self.files[&self.log.segment_id(window.position.segment)];
            let from = file.len().min(window.position.at as usize);
            &file[from..file.len().min(from + window.stored as usize)]
        }

        fn cut(&mut self, to: i64) {
            let mut search = CutSearch::new(Offset(to));
            loop {
                match search.next(&self.log) {
                    CutStep::Look(window) => {
                        let bytes = self.read(window).to_vec();
                        search.take(&self.log, window, &bytes).expect("batches");
                    }
                    CutStep::Found(image, producers) => {
                        self.log.begin_anew(*image, producers);
                        return;
                    }
                    other => panic!("{other:?}"),
                }
            }
        }
    }

    #[test]
    fn a_read_that_was_under_way_when_a_log_was_cut_begins_again() {
        // In a segment that goes on in another file of the same name, and in one that ends earlier.
        for to in [0, 3] {
            let mut stored = Stored::new();
            stored.append(12, &[1; 1_000]);
            let (offset, max_bytes) = (Offset(5), 2_000);
            let (oversize, isolation) = (Oversize::Whole, Isolation::ReadUncommitted);
            let want = Want { offset, last_epoch: None, max_bytes, oversize, isolation };
            let Ok(Plan::Look(window)) = stored.log.plan(want) else { panic!("it looks") };
            let seen = stored.read(window).to_vec();
            stored.cut(to);
            assert!(stored.log.plan_in(want, window, &seen).is_err(), "{to}: out of range");
            stored.append(12, &[2; 300]);
            let plan = stored.log.plan_in(want, window, &seen).expect("it is there again");
            let plan = match plan {
                Plan::Look(window) => stored.log.plan_in(want, window, stored.read(window)),
                plan => Ok(plan),
            };
            let Ok(Plan::Ready(Found { pieces, .. })) = plan else { panic!("{plan:?}") };
            let [Piece::File { segment, at, .. }] = pieces[..] else { panic!("{pieces:?}") };
            let header = BatchHeader::parse(&stored.files[&segment][at as usize..]);
            let found = header.expect("a batch starts there");
            assert_eq!((found.base_offset, found.total_len() < 500), (offset, true), "{to}");
        }
    }

    #[test]
    fn truncation_keeps_a_transaction_that_began_far_back() {
        // The truncated part holds so many batches of the transaction, and its marker or none.
        for (batches, has_marker, expires) in
            [(0, true, false), (1, true, false), (6, false, false), (0, true, true)]
        {
            let case = format!("{batches} batches, marker: {has_marker}, expired: {expires}");
            let mut stored = Stored::new();
            stored.append(2, &[1; 1_000]);
            stored.push_transactional(0);
            stored.append(60, &[1; 1_000]);
            (1..=batches).for_each(|sequence| stored.push_transactional(sequence));
            if has_marker {
                stored.push_marker(TransactionEnd::Committed);
            }
            stored.append(1, &[1; 1_000]);
            if expires {
                stored.log.producers.expire(Timestamp(i64::MAX), 0);
            }
            stored.cut(50);
            assert_eq!(stored.log.last_stable().offset, Offset(2), "{case}");
            stored.push_marker(TransactionEnd::Aborted);
            assert_eq!(
                stored.log.aborted(Offset(0), Offset(51)),
                [(PRODUCER, Offset(2))],
                "{case}"
            );
        }
    }

    /// A replica that has restarted at offset 3, within a transaction that began at offset 2.
    fn restarted() -> Stored {
        let (mut leader, mut stored) = (Stored::new(), Stored::new());
        leader.append(2, &[1; 100]);
        leader.push_transactional(0);
        let (epochs, producers) = (vec![(LeaderEpoch(0), Offset::ZERO)], leader.log.producers);
        let restart_state = RestartState {
            start: Offset(1),
            end: Offset(3),
            epochs,
            producers,
            keeps_records: false,
        };
        let (image, _) = stored.log.restarted(&restart_state);
        stored.log.resume_replicated();
        stored.log.begin_anew(image, None);
        stored
    }

    #[test]
    fn a_restarted_log_ends_a_transaction_that_began_in_the_store() {
        let mut stored = restarted();
        stored.push_transactional(1);
        stored.push_marker(TransactionEnd::Aborted);
        stored.append(1, &[1; 100]);
        for (high, stable) in [(4, 3), (6, 6)] {
            stored.log.raise_high_watermark(Offset(high));
            assert_eq!(stored.log.last_stable().offset, Offset(stable));
        }
        assert_eq!(stored.log.aborted(Offset(3), Offset(6)), [(PRODUCER, Offset(2))]);
        stored.log.delete_before(Offset(2));
        assert!(stored.log.has_next_start(), "only the tiered start moves");
    }

    #[test]
    fn a_truncation_that_needs_the_store_restarts_at_the_log_start() {
        // Whether a committed marker is at offset 4, the truncation, and the log end after it.
        for (has_marker, to, end) in [(false, 4, 4), (false, 3, 3), (false, 2, 1), (true, 4, 1)] {
            let mut stored = restarted();
            stored.push_transactional(1);
            if has_marker {
                stored.push_marker(TransactionEnd::Aborted);
            }
            stored.append(1, &[1; 100]);
            stored.log.raise_high_watermark(Offset(if has_marker { 5 } else { 3 }));
            stored.cut(to);
            let log = &stored.log;
            assert_eq!((log.log_start().0, log.watermarks.end().offset.0), (1, end), "{to}");
            let open = log.producers.oldest_open().map(|(first, _)| first.0);
            assert_eq!(open, (end > 1).then_some(2), "{to}");
            assert_eq!(log.epochs.at(Offset(2)) == Some(LeaderEpoch(0)), end > 1, "{to}");
        }
    }

    #[test]
    fn a_log_is_what_it_was_when_it_ended_there() {
        for to in 0..30 {
            let (mut longer, mut shorter) = (Stored::new(), Stored::new());
            longer.append(30, &[1; 1_000]);
            shorter.append(to, &[1; 1_000]);
            longer.cut(to as i64);
            let what = |log: &Log| {
                let end = (log.watermarks().end().offset, log.watermarks().log_start());
                (end, log.newest_readable_timestamp(), log.size(), log.epoch_of(Offset(0)))
            };
            assert_eq!(what(&longer.log), what(&shorter.log), "{to}");
        }
    }
}
