//! What a shard starts with.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::file::{RescueFile, SnapshotId};
use crate::group::GroupSettings;
use crate::id::{DirectoryIndex, LeaderEpoch, Offset, ShardId, TopicPartition};
use crate::io::event::Adopted;
use crate::io::lifecycle::MembershipSetup;
use crate::io::remote::RemoteLimits;
use crate::journal::commit::Incarnation;
use crate::journal::ring::FileSlot;
use crate::limits::{COPY_SLAB_BYTES, DirectLimits, ManifestLimits, largest_batch};
use crate::log::{LogConfig, Retention};
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::{Command, Controller, Image};
use crate::placement::{Owners, Placement, ShardMap};
use crate::settings::cluster::ClusterSettings;
use crate::settings::log::MetadataLimits;
use crate::transaction::TransactionSettings;

/// Bounds of a shard's cleaner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanerLimits {
    /// Whether logs are compacted at all (`log.cleaner.enable`).
    pub is_enabled: bool,
    /// Milliseconds between two looks for something to clean (`log.cleaner.backoff.ms`).
    pub backoff_ms: u64,
    /// Bytes of the key buffer, which all shards share (`log.cleaner.dedupe.buffer.size`).
    pub map_bytes: u64,
    /// Bytes that are read in one go, unless a batch is larger (`log.cleaner.io.buffer.size`).
    pub piece_bytes: u32,
    /// Bytes that bound dynamic configs of the last two (`memory.per.core`).
    pub memory_bytes: u64,
    /// Bytes a second that all shards together read and write at most; 0 is no bound
    /// (`log.cleaner.io.max.bytes.per.second`).
    pub bytes_per_second: u64,
    /// Bytes of a shard's backlog, beyond what the sizes of its logs allow, that throttle nobody.
    pub backlog_bytes: u64,
}

/// The snapshots of the metadata that a start has found.
#[derive(Clone, Debug, Default)]
pub struct SnapshotFiles {
    /// The one that it has read.
    pub read: Option<SnapshotId>,
    /// All, whole or not.
    pub all: BTreeSet<SnapshotId>,
}

/// Bounds that the operator sets, for one shard.
#[derive(Clone, Debug)]
pub struct ShardLimits {
    /// Bytes of a journal file.
    pub journal_file_bytes: u64,
    /// Journal files.
    pub journal_files: u16,
    /// Commits in flight at once: 2 to 4.
    pub commits_in_flight: usize,
    /// What goes past the journal.
    pub direct: DirectLimits,
    /// Bytes of the slabs, whole blocks, into which a work thread copies a batch that fills two.
    /// A log is copied to another directory in pieces of this size.
    pub copy_slab_bytes: usize,
    /// Bytes that may be in memory and journal only.
    pub dirty_bytes: u64,
    /// The sum of `dirty_bytes` over the directory's shards; `None` if all have the same.
    pub directory_dirty_bytes: Option<u64>,
    /// Bytes of slabs, for what is unflushed and what consumers at the tail read.
    pub tail_bytes: u64,
    /// Bytes of indexes that have been read from their files.
    pub index_bytes: u64,
    /// How manifests are written.
    pub manifest: ManifestLimits,
    /// How the metadata log is kept.
    pub metadata: MetadataLimits,
    /// Milliseconds between two looks for records that are too old or too many.
    pub retention_check_ms: u64,
    /// Milliseconds between two rounds that erase old copies of records (`log.erase.interval.ms`).
    pub erase_interval_ms: u64,
    /// How logs are compacted.
    pub cleaner: CleanerLimits,
    /// Bytes a second that all shards together copy to other directories at most; 0 is no bound
    /// (`replica.alter.log.dirs.io.max.bytes.per.second`).
    pub move_bytes_per_second: u64,
    /// Bytes of the disk that produce leaves free.
    pub disk_reserve: u64,
    /// Bounds and times of groups.
    pub groups: GroupSettings,
    /// Bounds and times of transactions.
    pub transactions: TransactionSettings,
    /// `None` on a single node, which is its own controller.
    pub cluster: Option<Arc<ClusterSettings>>,
    /// `None` if the broker has no object store.
    pub remote: Option<RemoteLimits>,
}

/// Everything that a shard starts with.
#[derive(Clone, Debug)]
pub struct ShardSetup {
    /// Which broker.
    pub broker: BrokerId,
    /// Which shard.
    pub id: ShardId,
    /// How many there are.
    pub shards: u16,
    /// Their cores and directories. `None`: [round-robin](ShardMap::round_robin).
    pub shard_map: Option<Arc<ShardMap>>,
    /// The directories in use; the first has the metadata.
    pub directories: Arc<[DirectoryId]>,
    /// On shard 0: their paths.
    pub paths: Vec<String>,
    /// On shard 0: those that the static `cordoned.log.dirs` names.
    pub cordoned: Vec<DirectoryId>,
    /// Directories that the operator has given up.
    pub lost: Vec<DirectoryId>,
    /// The number of this start.
    pub start: u32,
    /// This life of the journal; random.
    pub incarnation: Incarnation,
    /// Journal files that are formatted already, and named by its manifest.
    pub formatted: Vec<FileSlot>,
    /// Rescue files that its manifest names, with their lengths.
    pub rescues: BTreeMap<RescueFile, u64>,
    /// Bytes of this shard's manifest.
    pub manifest_bytes: u64,
    /// Bounds.
    pub limits: ShardLimits,
    /// How logs are kept unless their topic or a dynamic config says otherwise.
    pub defaults: Arc<LogConfig>,
    /// The partitions that it owns.
    pub partitions: Vec<Adopted>,
    /// The topics that there are.
    pub image: Arc<Image>,
    /// The owners of their logs.
    pub owners: Owners,
    /// On shard 0: the metadata, replayed.
    pub controller: Option<Controller>,
    /// Their snapshots.
    pub snapshots: SnapshotFiles,
    /// Whether it must wait for the broker's registration before it serves.
    pub is_fenced: bool,
    /// On shard 0: the commands that register the broker, in order.
    pub registration: Vec<Command>,
    /// In a cluster: how the broker joins it.
    pub membership: Option<Arc<MembershipSetup>>,
}

impl ShardLimits {
    /// Bytes of the largest batch that a log takes, if there is a limit. What the journal does not
    /// take goes past it, unless nothing of that size does.
    #[must_use]
    pub fn largest_batch(&self) -> Option<u64> {
        let journaled = largest_batch(self.journal_file_bytes);
        (!self.direct.take_all_beyond(journaled)).then_some(journaled)
    }

    /// Bytes of the disk that producers leave free in a directory of so many shards: the reserve,
    /// and room for all records that are not in a segment yet.
    #[must_use]
    pub fn reserved_disk_bytes(&self, shards: u16) -> u64 {
        let uniform = self.dirty_bytes.saturating_mul(shards.into());
        self.disk_reserve.saturating_add(self.directory_dirty_bytes.unwrap_or(uniform))
    }

    /// Little memory and small journal files. For tests and benchmarks, which change of it what
    /// they want otherwise.
    #[must_use]
    pub fn small() -> ShardLimits {
        ShardLimits {
            journal_file_bytes: 1 << 20,
            journal_files: 4,
            commits_in_flight: 3,
            direct: DirectLimits::NOTHING,
            copy_slab_bytes: COPY_SLAB_BYTES,
            dirty_bytes: 1 << 20,
            directory_dirty_bytes: None,
            tail_bytes: 1 << 20,
            index_bytes: 1 << 20,
            manifest: ManifestLimits::default(),
            metadata: MetadataLimits {
                snapshot_bytes: 20 << 20,
                snapshot_ms: None,
                segment_bytes: 1 << 30,
                segment_ms: u64::MAX,
                retention: Retention { deletes: true, ms: None, bytes: Some(0) },
            },
            retention_check_ms: 300_000,
            erase_interval_ms: 600_000,
            cleaner: CleanerLimits {
                is_enabled: true,
                backoff_ms: 15_000,
                map_bytes: 1 << 20,
                piece_bytes: 64 << 10,
                memory_bytes: u64::MAX,
                bytes_per_second: 0,
                backlog_bytes: crate::limits::COMPACTION_BACKLOG_BYTES,
            },
            move_bytes_per_second: 0,
            disk_reserve: 1 << 20,
            groups: GroupSettings::default(),
            transactions: TransactionSettings::default(),
            cluster: None,
            remote: None,
        }
    }
}

impl ShardSetup {
    /// On shard 0, the epoch of the image's last record.
    #[must_use]
    pub fn metadata_epoch(&self) -> LeaderEpoch {
        let end = Offset(self.image.version().cast_signed());
        let is_metadata = |one: &&Adopted| one.partition == TopicPartition::METADATA;
        let of_log = || self.partitions.iter().find(is_metadata)?.log.epochs.at(end.plus(-1));
        let snapshot = self.snapshots.read.filter(|snapshot| snapshot.end == end);
        snapshot.map(|id| id.epoch).or_else(of_log).unwrap_or(LeaderEpoch(0))
    }

    /// Where partitions are at the start.
    #[must_use]
    pub fn placement(&self) -> Placement {
        Placement::new(self.broker, self.shards, self.directories.clone(), self.image.clone())
            .mapped(self.shard_map.clone())
            .in_cluster(self.limits.cluster.is_some())
            .with_owners(self.owners.clone())
    }

    /// The shard's own directory.
    #[must_use]
    pub fn directory(&self) -> DirectoryIndex {
        self.placement().directory_of(self.id)
    }

    /// The only shard of a first start, with [small limits](ShardLimits::small), its journal files
    /// and these partitions, which are new. For tests and benchmarks too.
    #[must_use]
    pub fn small(partitions: impl IntoIterator<Item = TopicPartition>) -> ShardSetup {
        let (start, defaults) = (1, Arc::new(LogConfig::default()));
        let created = |partition| Adopted::created(partition, start, defaults.clone());
        let partitions = partitions.into_iter().map(created).collect();
        let limits = ShardLimits::small();
        ShardSetup {
            broker: BrokerId(1),
            id: ShardId(0),
            shards: 1,
            shard_map: None,
            directories: [DirectoryId([3; 16])].into(),
            paths: Vec::new(),
            cordoned: Vec::new(),
            lost: Vec::new(),
            start,
            incarnation: Incarnation([1; 16]),
            formatted: (0..limits.journal_files).map(FileSlot).collect(),
            rescues: BTreeMap::new(),
            manifest_bytes: 0,
            limits,
            defaults,
            partitions,
            image: Arc::default(),
            owners: Owners::default(),
            controller: None,
            snapshots: SnapshotFiles::default(),
            is_fenced: false,
            registration: Vec::new(),
            membership: None,
        }
    }
}

/// The leader epoch of the metadata log: it rises at every start.
#[must_use]
pub fn quorum_epoch(start: u32) -> LeaderEpoch {
    LeaderEpoch(i32::try_from(start).unwrap_or(i32::MAX))
}
