//! One partition's log: what has been appended, how far it is durable, what is in memory and what
//! in which segment. Synchronous; it decides what to write and is told when that is done.
//!
//! - `append`: a batch gets its offset and goes to memory; segments roll
//! - `journaling`: memory goes into commits; commits become durable; entries are released
//! - `flush`: whole blocks go to the segment; closed segments are sealed
//! - `plan`: which bytes answer a read; `high_watermark`: how far consumers may read
//! - `epochs`: which leader epoch wrote what; `aborted`: which transactions do not count
//! - `start`: records that are deleted; `retention`: which are for their age or number
//! - `cleaning`: segments that are compacted; `purge`: how far tombstones are gone
//! - `trim`: a first segment that loses its deleted records
//! - `replacement`: segments that are repaired; `outline`: logs that are rebuilt
//! - `cut`: a log that ends earlier than it did; `tiers`: one that starts in the object store
//! - `check`, `window_check`, `scan`: verification of stored batches; `damage`: what has failed it
//! - `moving`: what goes to another directory; `handover`: to another shard

mod aborted;
mod append;
mod check;
mod checksums;
mod cleaning;
mod copied;
mod cut;
mod damage;
mod deleted_file;
mod describe;
mod direct;
mod epochs;
mod expected;
mod flush;
mod gallop;
mod handover;
mod high_watermark;
mod index;
mod index_file;
mod inspect;
mod journaling;
mod kept;
mod kept_expiry;
mod manifest;
mod moving;
mod offset_check;
mod outline;
mod plan;
mod points;
pub mod purge;
mod read;
mod replacement;
mod retention;
mod room;
mod scan;
mod segment;
mod span;
pub mod spares;
mod start;
mod tail;
mod tiers;
mod trim;
mod watermarks;
mod window_check;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::file::SegmentId;
use crate::id::{DirectoryIndex, Instant, LeaderEpoch, Offset, Timestamp, TopicPartition};
use crate::invariant;
use crate::journal::commit::Seq;
use crate::manifest::record::Committed;
use crate::position::{Boundary, Layout, LogVersion, Position};
use crate::producer::Producers;
pub use crate::settings::caching::Caching;
pub use crate::settings::log::{Compaction, LogConfig, ProducerMemory, Retention, Tiering};
use checksums::Checksums;
use cleaning::Cleaning;
use direct::Direct;
use high_watermark::HighWatermark;
use start::NextStart;
use tail::Tail;

pub(crate) use aborted::overlapping;
pub use aborted::{Aborted, Isolation};
pub use append::{Offsets, PreparedAppend};
pub use check::BatchCheck;
pub use cleaning::{CleanedSegment, Dirt, Source};
pub use copied::{CopiedBatch, CopyBatch};
pub use cut::{CutSearch, CutStep, Life, Remains};
pub use damage::{Damage, DamagedRanges};
pub use deleted_file::DeletedFile;
pub use describe::{LogDescription, OldestSegment};
pub use epochs::{EpochEnd, Epochs};
pub use expected::{Cause, Expected};
pub use flush::{Finish, SyncPoint};
pub use handover::{SettledLog, Unrecorded};
pub use index::{Index, NotLoaded};
pub use index_file::{
    Decoded, Lack, PAGE_BYTES, PAGE_SPAN, Page, Pages, is_first_format_index,
    is_sound_first_format_index, whole_index,
};
pub use journaling::Journaling;
pub use kept::KeptRecords;
pub use kept_expiry::{Expiry, KeptKind, KeptSet, expired_sets};
pub use manifest::{ManifestUpdate, snapshot};
pub use moving::{Copies, Difference};
pub(crate) use offset_check::OffsetCheck;
pub use outline::Outline;
pub use plan::{Found, Oversize, Plan, Want, Window};
pub use points::Points;
pub use read::{FileLease, Piece, ReadError};
pub use replacement::{CopiedHistory, Replacement};
pub use retention::Expired;
pub use room::Allocation;
pub(crate) use scan::{Scan, Scanned};
pub use segment::{Segment, SegmentWrite};
pub(crate) use span::{NoSpan, Span};
pub use tail::Growth;
pub use tiers::RestartState;
pub(crate) use trim::Trim;
pub use watermarks::Watermarks;
pub(crate) use window_check::WindowCheck;

/// A log as recovery or a manifest knows it: everything before `synced` is in its segments,
/// durably.
#[derive(Clone, Debug)]
pub struct LogImage {
    /// Which life of the log this is.
    pub version: LogVersion,
    /// The local start.
    pub log_start: Offset,
    /// The log start offset; `None` means the local start. A broker with a store records it for
    /// every log above 0, so that turning tiering on changes nothing on disk.
    pub tiered_start: Option<Offset>,
    /// Records before this offset have been cleaned.
    pub cleaned: Offset,
    /// See [`purge`].
    pub purged: Offset,
    /// Ascending; the last one is active. Never empty.
    pub segments: Vec<Segment>,
    /// Behind the last batch that is whole before `synced`.
    pub end: Boundary,
    /// At `end`, or in the middle of the batch behind it, which the journal then has whole.
    pub synced: Position,
    /// Where each leader epoch that appended something starts.
    pub epochs: Epochs,
    /// Which transactions were aborted.
    pub aborted: Aborted,
    /// The idempotent producers' state.
    pub producers: Producers,
    /// How far it was committed, if it is replicated.
    pub committed: Committed,
}

impl LogImage {
    /// A log without a record.
    #[must_use]
    pub fn empty(version: LogVersion) -> LogImage {
        LogImage {
            version,
            log_start: Offset::ZERO,
            tiered_start: None,
            cleaned: Offset::ZERO,
            purged: Offset::ZERO,
            segments: vec![Segment::new(Offset::ZERO)],
            end: Boundary::default(),
            synced: Position::default(),
            epochs: Epochs::default(),
            aborted: Aborted::default(),
            producers: Producers::recovering(),
            committed: Committed::default(),
        }
    }

    /// The file of the segment with this base offset; `partition` is whose log this is.
    #[must_use]
    pub fn segment_id(&self, partition: TopicPartition, base: Offset) -> SegmentId {
        segment::file_of(&self.segments, partition, base)
    }
}

/// A journal entry that is not released.
#[derive(Clone, Copy, Debug)]
struct Entry {
    seq: Seq,
    end: Position,
}

/// What stands between a log and its next segment write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flushing {
    Idle,
    /// A write is in flight; `flushed` when it is complete.
    Writing(Position),
    /// A closed segment's file is being cut to its end.
    Sealing,
}

/// One partition's log.
#[derive(Debug)]
pub struct Log {
    partition: TopicPartition,
    directory: DirectoryIndex,
    config: Arc<LogConfig>,
    version: LogVersion,
    /// What this broker's appends are stamped with.
    epoch: LeaderEpoch,
    /// Those that appended something, and this broker's.
    epochs: Epochs,
    aborted: Aborted,
    segments: Vec<Segment>,
    layout: Layout,
    cleaning: Cleaning,
    tail: Tail,
    watermarks: Watermarks,
    high: HighWatermark,
    producers: Producers,
    /// Where the next entry starts: at `journaled`, or at the start of that block when the block is
    /// in the segment already (ARCHITECTURE.md, invariant 8).
    journal_from: Position,
    /// Commits in flight that hold entries of this log.
    commits: u32,
    entries: VecDeque<Entry>,
    flushing: Flushing,
    direct: Direct,
    checksums: Checksums,
    /// The last batch boundary at or before `flushed`.
    flushed_boundary: Boundary,
    /// The greatest timestamp of its segment before that boundary.
    flushed_max: Timestamp,
    /// What a durable manifest says of this log.
    recorded: Recorded,
    next_start: NextStart,
    tiered_start: Option<Offset>,
    last_append: Instant,
    looked_for_expired: Instant,
}

/// What a durable manifest says of a log.
#[derive(Clone, Copy, Debug)]
struct Recorded {
    entry: ManifestEntry,
    /// The same as `synced`, with its boundary.
    sync: SyncPoint,
}

/// Whether the manifest has heard of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ManifestEntry {
    /// Its progress suffices.
    Present,
    /// It must hear all of it: it has just been created, or cut.
    Missing,
    /// It cannot tell how far the partition is, which is offline: the next start must read its
    /// segments again.
    Lost,
}

impl Log {
    /// Takes over a log; `epoch` stamps what is appended from now on, `entry` says whether this
    /// shard's manifest has the partition.
    #[must_use]
    pub fn new(
        partition: TopicPartition,
        image: LogImage,
        config: Arc<LogConfig>,
        epoch: LeaderEpoch,
        entry: ManifestEntry,
    ) -> Log {
        let watermarks = Watermarks::recovered(partition, image.log_start, image.end);
        let active = image.segments.last();
        let newest = active.map_or(Timestamp::NONE, |active| active.max_timestamp);
        let indexed = active.map_or(0, |active| active.index.stored());
        let (position, boundary) = (image.synced, image.end);
        let cleaning = Cleaning::new(image.cleaned, image.purged, &image.segments);
        let spacing = config.index_spacing;
        let segments = image.segments.into_iter().map(|segment| segment.spaced(spacing)).collect();
        let mut producers = image.producers;
        let mut epochs = image.epochs;
        epochs.note(epoch, image.end.offset);
        producers.set_limit(config.producers.most);
        producers.take_over();
        let sync = SyncPoint { position, boundary, max_timestamp: newest, indexed };
        let recorded = Recorded { entry, sync };
        let mut log = Log {
            partition,
            directory: DirectoryIndex::default(),
            config,
            version: image.version,
            epoch,
            epochs,
            aborted: image.aborted,
            segments,
            layout: Layout::default(),
            cleaning,
            tail: Tail::new(partition),
            watermarks,
            high: HighWatermark::new(image.committed, image.end.offset),
            producers,
            looked_for_expired: Instant::default(),
            journal_from: image.end.position.block_start(),
            commits: 0,
            entries: VecDeque::new(),
            flushing: Flushing::Idle,
            direct: Direct::default(),
            checksums: Checksums::default(),
            flushed_boundary: image.end,
            flushed_max: newest,
            recorded,
            next_start: NextStart::default(),
            tiered_start: image.tiered_start,
            last_append: Instant::default(),
        };
        // The manifest may have a later start than its producers know of.
        log.forget_deleted_transactions();
        log
    }

    /// The same, with its files in this directory.
    #[must_use]
    pub fn in_directory(self, directory: DirectoryIndex) -> Log {
        Log { directory, ..self }
    }

    /// Which partition's log this is.
    #[must_use]
    pub fn partition(&self) -> TopicPartition {
        self.partition
    }

    /// The file of the segment with this base offset.
    #[must_use]
    pub fn segment_id(&self, base: Offset) -> SegmentId {
        segment::file_of(&self.segments, self.partition, base)
    }

    /// How far it has come.
    #[must_use]
    pub fn watermarks(&self) -> &Watermarks {
        &self.watermarks
    }

    /// Whether a position means what it did, and what was known of it.
    #[must_use]
    pub fn layout(&self) -> Layout {
        self.layout
    }

    /// What this broker's appends are stamped with.
    #[must_use]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// The idempotent producers' state.
    #[must_use]
    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    /// How it is kept.
    #[must_use]
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Keeps it differently from now on.
    pub fn set_config(&mut self, config: Arc<LogConfig>) {
        self.config = config;
    }

    /// Bytes of memory that its tail takes.
    #[must_use]
    pub fn tail_memory(&self) -> usize {
        self.tail.memory()
    }

    /// Bytes appended that are not in the segment yet.
    #[must_use]
    pub fn unflushed(&self) -> u64 {
        self.bytes_between(self.watermarks.flushed(), self.watermarks.end().position)
    }

    /// Bytes of all its segments, those included that are not there yet.
    #[must_use]
    pub fn size(&self) -> u64 {
        // Without a look at the active one, a cache miss for each log of a survey.
        let closed = self.segments.iter().rev().skip(1).filter_map(|segment| segment.end);
        closed.map(|end| end.bytes).sum::<u64>() + self.watermarks.end().position.at
    }

    /// When a batch was appended last.
    #[must_use]
    pub fn last_append(&self) -> Instant {
        self.last_append
    }

    /// Lets go of all its memory and says how much that was: nobody reads it any more, and what is
    /// in no segment is kept elsewhere.
    pub fn forget_memory(&mut self) -> usize {
        self.tail.clear()
    }

    fn bytes_between(&self, from: Position, to: Position) -> u64 {
        if from.segment == to.segment {
            return to.at - from.at;
        }
        let closed = self.segments.iter().filter(|s| s.base >= from.segment && s.base < to.segment);
        let closed: u64 = closed.filter_map(|s| s.end).map(|end| end.bytes).sum();
        (closed + to.at).saturating_sub(from.at)
    }

    /// Bytes of a closed segment.
    #[must_use]
    pub fn segment_end(&self, base: Offset) -> Option<u64> {
        self.segment(base)?.end.map(|end| end.bytes)
    }

    /// Ends the process unless `holds`: this log is not what it should be.
    #[track_caller]
    fn check(&self, holds: bool, broken: impl FnOnce() -> String) {
        invariant::check(self.partition, holds, broken);
    }

    fn active(&mut self) -> &mut Segment {
        let last = self.segments.len() - 1;
        &mut self.segments[last]
    }

    fn segment(&self, base: Offset) -> Option<&Segment> {
        self.segments.binary_search_by_key(&base, |s| s.base).ok().map(|at| &self.segments[at])
    }

    fn segment_mut(&mut self, base: Offset) -> Option<&mut Segment> {
        let at = self.segments.binary_search_by_key(&base, |s| s.base).ok()?;
        Some(&mut self.segments[at])
    }

    /// Where the segment of `position` ends, if it is closed.
    fn closed_end(&self, position: Position) -> Option<Boundary> {
        let end = self.segment(position.segment)?.end?;
        let position = Position { segment: position.segment, at: end.bytes };
        Some(Boundary { offset: end.next_offset, position })
    }

    /// Whether a segment's base offsets cannot be verified without its index.
    pub(crate) fn may_have_gaps(&self, segment: &Segment) -> bool {
        self.config.compaction.compacts || segment.generation.cleaning > 0
    }
}
