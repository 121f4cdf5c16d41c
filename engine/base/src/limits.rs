//! Every bound that is no setting, and how bounds relate.

mod reached;

use corelog_mem::BLOCK;

pub use self::reached::Limit;
use crate::id::Offset;

/// Where a log may end at most: as many offsets are left as any disk has room for.
pub const HIGHEST_END: Offset = Offset(i64::MAX / 2);

/// The default of `producers.per.partition.max`.
pub const DEFAULT_PRODUCERS: usize = 10_000;

/// Idempotent producers of a partition that recovery takes in besides the parked ones, whatever the
/// setting: as many as the setting allows at most.
pub const RECOVERED_PRODUCERS: usize = 1_000_000;

/// Milliseconds between two looks of a log that is written to for producers that have expired, as
/// Kafka's `producer.id.expiration.check.interval.ms`.
pub const EXPIRE_PRODUCERS_MS: u64 = 600_000;

/// Requests of one shard that may be open on another at a time.
pub const CREDITS: u32 = 256;

/// Most bytes of a segment write. The disk serves it before the journal writes behind it: with
/// 4 MiB one partition took 218 MB/s of 100 KiB batches with a p99 of 6.4 ms, with 1 MiB 300 MB/s
/// and 2.6 ms.
pub const SEGMENT_WRITE_BYTES: u64 = 1 << 20;

/// The size to which slow commits shrink segment writes. Half of it gained nothing more.
pub const SMALLEST_SEGMENT_WRITE_BYTES: u64 = 256 << 10;

/// Segment writes of a shard in flight when bytes press.
pub const SEGMENT_WRITES: usize = 8;

/// The same when there is time: what is in the disk's cache inflates the next journal write, whose
/// flush covers all of it.
pub const SEGMENT_WRITES_AT_EASE: usize = 2;

/// Readers that a turn wakes at most.
pub const WAKES: usize = 256;

/// Logs that a turn looks at for something to flush.
pub const FLUSH_LOOKS: usize = 1024;

/// Slabs that a turn gives back at most.
pub const EVICTIONS: usize = 1024;

/// Bytes of a slab that a work thread fills. Two take a shard about a millisecond.
pub const COPY_SLAB_BYTES: usize = 1 << 20;

/// Bytes of a journal buffer, unless a batch is larger.
pub const JOURNAL_BUFFER: usize = 1 << 20;

/// Milliseconds after which a quiet partition's last bytes go to its segment.
pub const QUIET_MS: u64 = 5_000;

/// Bytes of a shard's compaction backlog that never throttle a producer.
pub const COMPACTION_BACKLOG_BYTES: u64 = 256 << 20;

/// Milliseconds between looks at what has become old.
pub const HOUSEKEEPING_MS: u64 = 1_000;

/// Milliseconds between two times that the operator is told of a full disk.
pub const DISK_FULL_TOLD_MS: u64 = 60_000;

/// Milliseconds without a commit after which an empty one says that the last was durable.
pub const SEAL_AFTER_MS: u64 = 20;

/// Logs that one barrier is asked for at most, and what they may add to their index files. A shard
/// takes them all in at once.
pub const BARRIER_LOGS: usize = 4096;
/// See [`BARRIER_LOGS`].
pub const BARRIER_INDEX_BYTES: usize = 1 << 20;

/// How manifests are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ManifestLimits {
    /// Bytes below which one is not made anew.
    pub least_bytes: u64,
    /// Logs that are encoded in one go.
    pub part_logs: usize,
    /// Bytes that are, unless a log has more to say.
    pub part_bytes: usize,
}

impl Default for ManifestLimits {
    fn default() -> ManifestLimits {
        ManifestLimits { least_bytes: 1 << 20, part_logs: 1024, part_bytes: 64 << 10 }
    }
}

const _: () = assert!(SMALLEST_SEGMENT_WRITE_BYTES <= SEGMENT_WRITE_BYTES);
const _: () = assert!(SEGMENT_WRITE_BYTES.is_power_of_two());
const _: () = assert!(SMALLEST_SEGMENT_WRITE_BYTES.is_multiple_of(corelog_mem::BLOCK as u64));
const _: () = assert!(SEAL_AFTER_MS < HOUSEKEEPING_MS);

/// What goes straight to segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectLimits {
    /// Bytes of whole blocks that are worth a write of their own.
    pub least: u64,
    /// Bytes that a segment's file is given ahead of them.
    pub room: u64,
    /// If set, large runs take the journal while that is faster.
    pub choice: Option<RouteLimits>,
}

/// How the routes of large runs are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RouteLimits {
    /// Microseconds for which a route is measured.
    pub window_us: u64,
    /// Bytes of large runs below which a window is no evidence.
    pub least_bytes: u64,
}

impl Default for RouteLimits {
    fn default() -> RouteLimits {
        RouteLimits { window_us: 100_000, least_bytes: 512 << 10 }
    }
}

impl DirectLimits {
    /// Whether each batch of more than this size goes past the journal: it may begin and end amid a
    /// block.
    #[must_use]
    pub const fn take_all_beyond(self, bytes: u64) -> bool {
        let whole_blocks = bytes.saturating_sub(2 * BLOCK as u64);
        whole_blocks >= self.least && whole_blocks >= BLOCK as u64
    }

    /// The same with the direct route only for batches of more than this size.
    #[must_use]
    pub fn only_beyond(self, bytes: u64) -> DirectLimits {
        DirectLimits { least: self.least.max(bytes.saturating_sub(2 * BLOCK as u64)), ..self }
    }

    /// Everything goes through the journal.
    pub const NOTHING: DirectLimits = DirectLimits { least: u64::MAX, room: 0, choice: None };
}

impl Default for DirectLimits {
    fn default() -> DirectLimits {
        DirectLimits { least: 64 << 10, room: 16 << 20, choice: None }
    }
}

/// Bytes between two points of an index, unless a batch is larger.
pub const POINT_SPACING: u64 = 64 << 10;

/// Bytes of a log that are read at a time to compact it, at least.
pub const LEAST_PIECE_BYTES: u32 = 4 << 10;

/// The most bytes of a buffer that a dynamic config sizes, with so much memory a core: that is the
/// operator's to give. `None` for other configs.
#[must_use]
pub fn largest_buffer(name: &str, memory: u64) -> Option<u64> {
    match name {
        "log.cleaner.dedupe.buffer.size" => Some(memory),
        "log.cleaner.io.buffer.size" => Some(memory / 64),
        _ => None,
    }
}

/// The most bytes a single entry may carry in a journal file of `file_bytes`.
#[must_use]
pub const fn largest_entry(file_bytes: u64) -> u64 {
    file_bytes / 4
}

/// Bytes of the largest batch that a journal with files of this size takes. Its entry has heads
/// too, and the block that it begins in, again.
#[must_use]
pub const fn largest_batch(file_bytes: u64) -> u64 {
    largest_entry(file_bytes).saturating_sub(2 * BLOCK as u64)
}
