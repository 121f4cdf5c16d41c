//! A shard's requests to the object store, their limits, and what it reports about the store.

use crate::id::{EffectId, Offset};
use crate::remote::catalog::DEFAULT_KEEP_MS;
use crate::remote::store::Operation;

/// The HTTP client's buffer for one download, at its largest.
const CONNECTION_BYTES: u64 = 408 << 10;

/// Answered with exactly one [`Event::Stored`](crate::io::event::Event::Stored), unless the shard
/// stops first.
#[derive(Clone, Debug)]
pub struct StoreRequest {
    /// Reported back.
    pub id: EffectId,
    /// What to do.
    pub operation: Operation,
}

/// The settings of a shard whose broker has a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteLimits {
    /// Random for each run of the broker, and the same for all its shards. Not all zeros.
    pub incarnation: [u8; 16],
    /// Bytes of the batches of an object, unless one batch is larger.
    pub object_bytes: u32,
    /// Bytes of an interval of an object's index.
    pub interval_bytes: u32,
    /// Objects that a page lists.
    pub page_entries: usize,
    /// Keys of one listing; at most 1,000, which one deletion takes.
    pub listed_keys: usize,
    /// `remote.log.manager.task.interval.ms`.
    pub task_interval_ms: u64,
    /// `remote.log.backup.interval.ms`.
    pub backup_interval_ms: Option<u64>,
    /// `remote.log.backup.keep.ms`, also without backups.
    pub backup_keep_ms: u64,
    /// The time between two searches for orphans, and for which a copy that differs is kept.
    pub sweep_interval_ms: u64,
    /// The least time between two writes of one manifest.
    pub manifest_interval_ms: u64,
    /// `remote.log.manager.copy.max.bytes.per.second`, of all shards together; 0 is no limit.
    pub copy_bytes_per_second: u64,
    /// `remote.log.manager.fetch.max.bytes.per.second`, likewise.
    pub fetch_bytes_per_second: u64,
    /// Memory for the shard's uploads. One object is always allowed.
    pub upload_bytes: u64,
    /// Memory for the shard's downloads.
    pub read_bytes: u64,
    /// The shard's downloads in flight. Read-ahead leaves half of them free.
    pub downloads: usize,
    /// `remote.fetch.max.wait.ms`.
    pub fetch_wait_ms: u64,
    /// `remote.list.offsets.request.timeout.ms`.
    pub list_offsets_timeout_ms: u64,
    /// `follower.fetch.last.tiered.offset.enable`.
    pub follows_from_last_tiered: bool,
}

impl RemoteLimits {
    /// The defaults.
    #[must_use]
    pub fn new(incarnation: [u8; 16]) -> RemoteLimits {
        RemoteLimits {
            incarnation,
            object_bytes: 8 << 20,
            interval_bytes: 256 << 10,
            page_entries: 256,
            listed_keys: 1_000,
            task_interval_ms: 30_000,
            backup_interval_ms: None,
            backup_keep_ms: DEFAULT_KEEP_MS,
            sweep_interval_ms: 86_400_000,
            manifest_interval_ms: 1_000,
            copy_bytes_per_second: 0,
            fetch_bytes_per_second: 0,
            upload_bytes: 32 << 20,
            read_bytes: 64 << 20,
            downloads: 64,
            fetch_wait_ms: 500,
            list_offsets_timeout_ms: 30_000,
            follows_from_last_tiered: false,
        }
    }

    /// The bytes that [`with_memory`](Self::with_memory) has divided.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        self.upload_bytes + self.read_bytes + self.downloads as u64 * CONNECTION_BYTES
    }

    /// Divides so many bytes between uploads, downloads and their connections. Objects shrink until
    /// two fit.
    #[must_use]
    pub fn with_memory(self, bytes: u64) -> RemoteLimits {
        let upload_bytes = bytes / 3;
        let object_bytes = (upload_bytes / 2).max(1 << 20).min(self.object_bytes.into()) as u32;
        let downloads = (bytes / 6 / CONNECTION_BYTES).clamp(4, 64);
        let read_bytes = (bytes - upload_bytes).saturating_sub(downloads * CONNECTION_BYTES);
        let downloads = downloads as usize;
        RemoteLimits { upload_bytes, read_bytes, downloads, object_bytes, ..self }
    }
}

/// What a replica knows of its partition's objects. A follower's knowledge may be old.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RemoteFacts {
    /// Whether the objects are part of the log. Otherwise they are a backup.
    pub is_tiered: bool,
    /// The log start offset of both tiers.
    pub log_start: Offset,
    /// The first offset on this broker's disk.
    pub local_start: Offset,
    /// The first offset that is not uploaded; `None` until the manifest has been read.
    pub end: Option<Offset>,
    /// Bytes of the uploaded batches.
    pub bytes: u64,
    /// Bytes of all of the partition's objects: with their indexes, the history, and uploads that
    /// are not listed yet.
    pub stored_bytes: u64,
    /// The part of those that only the history keeps.
    pub history_bytes: u64,
    /// Bytes of both tiers, each counted once.
    pub total_bytes: u64,
    /// The number of objects.
    pub objects: u64,
    /// On the leader: bytes that are due for upload.
    pub lag_bytes: u64,
    /// How long the oldest of those bytes has been due.
    pub lag_ms: u64,
    /// On the leader, with backups: the age of the oldest change that the store lacks.
    pub unsaved_ms: u64,
}
