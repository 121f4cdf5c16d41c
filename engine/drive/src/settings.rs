//! What a run needs to know. Nothing below reads a configuration file or the environment.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use corelog_core::boot::FetchedMetadata;
use corelog_core::id::DirectoryIndex;
use corelog_core::io::setup::ShardLimits;
use corelog_core::log::LogConfig;
use corelog_core::metadata::record::Broker;
use corelog_core::metadata::registration::Registration;
use corelog_core::remote::store::{Operation, StoreResult};
use corelog_os::cpu::CoreId;
use corelog_os::ring::Backend;

use crate::error::RunError;
use crate::recording::Recording;

/// The `process.roles` of a directory's last start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Roles {
    /// Its metadata log is its own.
    SingleNode,
    /// Its metadata log is a copy of the controllers', of which this node may be one.
    Broker,
    /// It has only the files of a cluster's controller.
    Controller,
}

/// Whether a data directory is written with O_DIRECT. Every sync is the same without.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectIo {
    /// A directory without O_DIRECT is unusable.
    Required,
    /// A directory without O_DIRECT is written through the page cache.
    Preferred,
    /// Every directory is written through the page cache.
    Never,
}

/// Everything that is chosen before a run. Numbers are taken as they are: whoever fills this in has
/// checked them.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The directories that everything is stored in; created when they are missing. Not empty. The
    /// first of the first start has the metadata.
    pub data_dirs: Vec<PathBuf>,
    /// The entry of `data_dirs` that is only for the metadata. `cordoned_dirs` has it too.
    pub dedicated_metadata_dir: Option<PathBuf>,
    /// Ids of directories that will not come back: their partitions begin anew, empty.
    pub lost_dirs: Vec<[u8; 16]>,
    /// The absolute paths in the static `cordoned.log.dirs`.
    pub cordoned_dirs: Vec<PathBuf>,
    /// One shard for each core, pinned to it; with more directories, one for each of those. Not
    /// empty. A core that is listed several times runs several shards.
    pub cores: Vec<usize>,
    /// The settings of cores, by CPU number. A core without an entry has the defaults.
    pub per_core: BTreeMap<usize, CoreSettings>,
    /// The NUMA nodes of the disks of `data_dirs`, where they are known.
    pub disk_nodes: BTreeMap<PathBuf, u16>,
    /// Addresses that the shards listen on. With port 0 the kernel chooses one port for all.
    pub listen: Vec<SocketAddr>,
    /// The cluster that this directory must belong to. `None`: whichever it belongs to, and a
    /// random one for a fresh directory.
    pub cluster_id: Option<String>,
    /// The roles that `meta.properties` gets. `None` leaves a single node's as they are.
    pub roles: Option<Roles>,
    /// The id of the first directory, if that is fresh. `None`: a random one.
    pub directory_id: Option<[u8; 16]>,
    /// This broker's number; a directory belongs to one number for life.
    pub node_id: i32,
    /// What it says of itself in the metadata.
    pub registration: Registration,
    /// Bounds of each shard.
    pub limits: ShardLimits,
    /// If `limits` has smaller journal files because there are many shards: their usual size. It
    /// applies where batches cannot bypass the journal, as those of the metadata log cannot.
    pub unscaled_journal_bytes: Option<u64>,
    /// Whether busy logs are written over the files of deleted segments.
    pub recycles_segments: bool,
    /// Bytes of zeroed segment files that a shard may write ahead.
    pub prewritten_bytes: u64,
    /// Milliseconds of a round of the balancer. `None`: nothing moves between shards by load.
    pub balance_interval_ms: Option<u64>,
    /// `None`: io_uring if the host allows it, or else epoll.
    pub backend: Option<Backend>,
    /// Applies to each directory.
    pub direct_io: DirectIo,
    /// Bytes of requests, received or being received, that a shard holds at a time.
    pub request_bytes: u64,
    /// Bytes that a shard's requests being worked on, and their answers, hold at a time.
    pub work_bytes: u64,
    /// Bytes of memory that a shard's answers to fetches hold at a time, on their way or while
    /// they are read.
    pub answer_bytes: u64,
    /// The largest frame that is read, in bytes without its length prefix
    /// (`socket.request.max.bytes`).
    pub max_frame_bytes: u32,
    /// A larger frame of up to this size is read and dropped but for its first bytes, which go to
    /// [`Session::oversized`](crate::Session::oversized).
    pub max_skipped_bytes: u32,
    /// Present if a listener has TLS or SASL. Part of `request_bytes` then goes to logins.
    pub logins: Option<LoginLimits>,
    /// Connections of all shards together.
    pub max_connections: usize,
    /// Milliseconds after which a connection that says nothing, and waits for nothing, is closed
    /// (`connections.max.idle.ms`).
    pub idle_connection_ms: u64,
    /// How logs are kept unless their topic says otherwise.
    pub defaults: Arc<LogConfig>,
    /// Whether the operator has set the retention time in `defaults`.
    pub has_retention_time: bool,
    /// Whether ACLs are enforced. If not, a single node that has some does not start.
    pub has_authorizer: bool,
    /// Features, besides `metadata.version`, that a fresh directory finalizes.
    pub features: Vec<(&'static str, i16)>,
    /// The SCRAM credentials with which a single node's empty metadata begin.
    pub bootstrap: Vec<corelog_core::metadata::Record>,
    /// Where everything that the shards are given and want is noted, if anywhere.
    pub record: Option<Recording>,
    /// Without one, a start refuses damaged files in a cluster too.
    pub metadata_source: Option<Arc<dyn MetadataSource>>,
    /// Performs the shards' requests to the object store.
    pub store: Option<Arc<dyn ObjectStore>>,
}

/// An object store, as the shards use it.
pub trait ObjectStore: std::fmt::Debug + Send + Sync {
    /// Starts an operation without blocking. Any thread may call `done`, within a timeout.
    fn submit(&self, operation: Operation, done: Box<dyn FnOnce(StoreResult) + Send>);
}

/// The controllers, for a start that cannot trust its files.
pub trait MetadataSource: std::fmt::Debug + Send + Sync {
    /// Blocks until it has the cluster's current metadata.
    ///
    /// # Errors
    /// No controller serves the metadata, or a stop is requested.
    fn fetch(&self, broker: Broker) -> Result<Arc<FetchedMetadata>, RunError>;
}

impl Settings {
    /// The memory of a shard whose core has no setting for it.
    pub(crate) fn default_memory(&self) -> ShardMemory {
        ShardMemory {
            total_bytes: self.limits.cleaner.memory_bytes,
            dirty_bytes: self.limits.dirty_bytes,
            tail_bytes: self.limits.tail_bytes,
            index_bytes: self.limits.index_bytes,
            request_bytes: self.request_bytes,
            work_bytes: self.work_bytes,
            answer_bytes: self.answer_bytes,
            remote_bytes: self.limits.remote.map_or(0, |it| it.memory_bytes()),
        }
    }
}

/// The limits of a connection that is not authenticated yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoginLimits {
    /// The indexes of the listeners with TLS or SASL. Each gets an equal part of the memory.
    pub listeners: Vec<usize>,
    /// Milliseconds for TLS and SASL together.
    pub timeout_ms: u64,
    /// The largest frame, in bytes without its length prefix.
    pub max_frame_bytes: u32,
}

/// The settings of one core, for each of its shards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CoreSettings {
    /// The core's NUMA node, if it is known.
    pub numa_node: Option<u16>,
    /// Whether its shards run on any core of the process, so that its number is only a name.
    pub is_floating: bool,
    /// The entries of [`Settings::data_dirs`] that it may serve. If none is usable, it serves any.
    pub data_dirs: Vec<PathBuf>,
    /// The indexes of [`Settings::listen`] that it accepts. `None`: all.
    pub listeners: Option<Vec<usize>>,
    /// The cores of its helper threads. `None`: those of [`Settings::cores`] on its NUMA node.
    pub helper_cores: Option<Vec<usize>>,
    /// Microseconds that it may poll before it sleeps.
    pub poll_us: u32,
    /// `None`: the budgets in [`Settings`].
    pub memory: Option<ShardMemory>,
}

/// The memory budgets of one shard, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardMemory {
    /// The shard's whole memory, of which the other fields are parts.
    pub total_bytes: u64,
    /// Replaces [`ShardLimits::dirty_bytes`].
    pub dirty_bytes: u64,
    /// Replaces [`ShardLimits::tail_bytes`].
    pub tail_bytes: u64,
    /// Replaces [`ShardLimits::index_bytes`].
    pub index_bytes: u64,
    /// Replaces [`Settings::request_bytes`].
    pub request_bytes: u64,
    /// Replaces [`Settings::work_bytes`].
    pub work_bytes: u64,
    /// Replaces [`Settings::answer_bytes`].
    pub answer_bytes: u64,
    /// Replaces the memory for uploads and downloads in [`ShardLimits::remote`].
    pub remote_bytes: u64,
}

impl ShardMemory {
    /// Sets the engine's budgets.
    pub(crate) fn apply(&self, limits: &mut ShardLimits) {
        limits.dirty_bytes = self.dirty_bytes;
        limits.tail_bytes = self.tail_bytes;
        limits.index_bytes = self.index_bytes;
        limits.remote = limits.remote.map(|remote| remote.with_memory(self.remote_bytes));
    }
}

/// The settings of one shard, with all defaults resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardSettings {
    /// The core of its thread.
    pub core: CoreId,
    /// Whether the thread is not pinned to that core.
    pub is_floating: bool,
    /// The directory of its journal and partitions.
    pub directory: DirectoryIndex,
    /// The cores of its helper threads and io_uring workers.
    pub helper_cores: Vec<CoreId>,
    /// The NUMA node of its core, if it is known.
    pub numa_node: Option<u16>,
    /// The indexes of [`Settings::listen`] that it accepts.
    pub listeners: Vec<usize>,
    /// Microseconds that it may poll before it sleeps.
    pub poll_us: u32,
    /// As [`Settings::balance_interval_ms`].
    pub balance_interval_ms: Option<u64>,
    /// Its budgets.
    pub memory: ShardMemory,
}
