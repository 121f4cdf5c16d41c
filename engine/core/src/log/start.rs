//! Where a log starts. Records before that are deleted: first a durable manifest says so, then
//! nobody reads them any more, and only then do files go.

use crate::file::{SegmentGeneration, SegmentId};
use crate::id::{Offset, TopicPartition};
use crate::log::{FileLease, Log, LogImage, Segment};
use crate::manifest::record::Record;

/// A log start on its way into the manifest.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NextStart {
    /// Where the log is to start.
    pub(super) wanted: Offset,
    /// Where a manifest record that may not be durable yet says that it does.
    told: Offset,
    /// The same two for the tiered start.
    pub(super) tiered: Option<Offset>,
    told_tiered: Option<Offset>,
    /// Whether the log has epochs that precede those in the manifest.
    pub(super) has_earlier_epochs: bool,
}

impl Log {
    /// Deletes the records below an offset from both tiers. The manifest says so as soon as the log
    /// is durable up to there.
    pub fn delete_before(&mut self, offset: Offset) {
        self.next_start.tiered = self.pending_tiered_start().map(|start| start.max(offset));
        self.next_start.wanted = self.next_start.wanted.max(offset);
    }

    /// The local start once the pending deletions are recorded.
    pub(super) fn pending_start(&self) -> Offset {
        self.next_start.wanted.max(self.watermarks.log_start())
    }

    /// The same for [`LogImage::tiered_start`].
    pub(super) fn pending_tiered_start(&self) -> Option<Offset> {
        self.tiered_start.max(self.next_start.tiered)
    }

    /// Nothing more of the log is deleted, but for what the manifest is being told of.
    pub fn keep_start(&mut self) {
        self.next_start.wanted = Offset::ZERO;
        self.next_start.tiered = None;
    }

    /// Whether the log is to start elsewhere than it does.
    #[must_use]
    pub fn awaits_start(&self) -> bool {
        self.next_start.wanted > self.watermarks.log_start()
            || self.next_start.tiered > self.tiered_start
    }

    /// Whether the manifest may be told so.
    #[must_use]
    pub fn has_next_start(&self) -> bool {
        self.awaits_start() && self.next_start.wanted <= self.watermarks.durable().offset
    }

    /// What the manifest is told of it.
    pub(super) fn next_start(&mut self, is_whole: bool) -> impl Iterator<Item = Record> + use<> {
        let news = self.has_next_start();
        self.next_start.told = if news { self.next_start.wanted } else { Offset::ZERO };
        let (partition, offset) = (self.partition, self.next_start.told);
        self.next_start.told_tiered =
            self.tiered_start.max(self.next_start.tiered.filter(|_| news));
        // The tiered start comes first: it keeps the epochs below the local start.
        let is_due = news || is_whole && self.local_start() > Offset::ZERO;
        let tiered = self.next_start.told_tiered.filter(|_| is_due);
        let tiered = tiered.map(|start| Record::Tiered(partition, start));
        tiered.into_iter().chain(news.then_some(Record::LogStart { partition, offset }))
    }

    /// What the manifest was told is durable; whether the log starts elsewhere by that.
    pub fn start_as_told(&mut self) -> bool {
        let told = std::mem::take(&mut self.next_start.told);
        let tiered = self.next_start.told_tiered.take().max(self.tiered_start);
        let moves = told > self.watermarks.log_start() || tiered > self.tiered_start;
        if moves {
            let told = told.max(self.watermarks.log_start());
            self.check(tiered <= Some(told), || format!("tiered start {tiered:?} is above {told}"));
            self.watermarks.set_log_start(told);
            self.tiered_start = tiered;
            self.epochs.trim_before(self.log_start());
            self.aborted.trim_before(told);
        }
        moves
    }

    /// See [`LogImage::start_marker`].
    #[must_use]
    pub fn start_marker(&self) -> SegmentId {
        start_marker(self.partition, self.watermarks.log_start(), &self.segments)
    }

    /// Takes out the segments of which no record can be read, and whose ends the manifest knows.
    pub fn take_deleted(&mut self) -> Vec<(SegmentId, FileLease)> {
        let (start, recorded) = (self.watermarks.log_start(), self.recorded.sync.position.segment);
        let known = self.segments.partition_point(|segment| segment.base < recorded);
        let deleted = deleted(&self.segments[..known], start);
        if deleted > 0 {
            self.layout = self.layout.next();
        }
        let deleted = self.segments.drain(..deleted);
        deleted.map(|segment| (segment.id(self.partition), segment.lease)).collect()
    }
}

impl LogImage {
    /// The offset at which the epoch table begins.
    pub(crate) fn epochs_from(&self) -> Offset {
        self.tiered_start.unwrap_or(self.log_start)
    }

    /// Gives a recovered log its start. A tiered log without one has been rescanned, or an earlier
    /// release had yet to learn it. It starts at 0 until the store or its leader raise that, unless
    /// its local start is inside a segment: local copies are deleted by whole segments.
    pub(crate) fn settle_start(&mut self, is_tiered: bool, has_store: bool) {
        self.epochs.trim_before(self.epochs_from());
        let local = self.log_start;
        // A rescan shows a missing file as a gap, which ends at the purged offset.
        let is_inside = (self.purged..self.end.offset).contains(&local)
            && self.segments.iter().all(|segment| segment.base != local)
            && self.segments[0].base < local;
        let least = if is_tiered && !is_inside { Offset::ZERO } else { local };
        let start = self.tiered_start.unwrap_or(least);
        self.tiered_start = (has_store || is_tiered || start < local).then_some(start);
    }

    /// The name of an empty file that repeats the log start offset, for a recovery without a
    /// manifest. It also has the number of truncations, since one can lower that offset.
    #[must_use]
    pub fn start_marker(&self, partition: TopicPartition) -> SegmentId {
        start_marker(partition, self.log_start, &self.segments)
    }

    /// The log starts at `offset`, or later if it did; gives the segments of which no record is
    /// left.
    pub fn start_at(&mut self, offset: Offset) -> Vec<Segment> {
        self.log_start = self.log_start.max(offset);
        self.epochs.trim_before(self.epochs_from());
        self.aborted.trim_before(self.log_start);
        let deleted = deleted(&self.segments, self.log_start);
        self.segments.drain(..deleted).collect()
    }
}

fn start_marker(partition: TopicPartition, base: Offset, segments: &[Segment]) -> SegmentId {
    let cut = segments.last().expect("a log has an active segment").generation.cut;
    SegmentId { partition, base, generation: SegmentGeneration::appended(cut) }
}

/// How many segments end at or before a log's start.
fn deleted(segments: &[Segment], start: Offset) -> usize {
    let is_deleted = |segment: &&Segment| segment.end.is_some_and(|end| end.next_offset <= start);
    segments.iter().take_while(is_deleted).count()
}
