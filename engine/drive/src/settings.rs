//! What a run needs to know. Nothing below reads a configuration file or the environment.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use corelog_core::io::setup::ShardLimits;
use corelog_core::log::LogConfig;
use corelog_core::metadata::registration::Registration;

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

/// Everything that is chosen before a run. Numbers are taken as they are: whoever fills this in has
/// checked them.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The directories that everything is stored in; created when they are missing. Not empty. The
    /// first of the first start has the metadata.
    pub data_dirs: Vec<PathBuf>,
    /// Ids of directories that will not come back: their partitions begin anew, empty.
    pub lost_dirs: Vec<[u8; 16]>,
    /// The absolute paths in the static `cordoned.log.dirs`.
    pub cordoned_dirs: Vec<PathBuf>,
    /// One shard for each core, pinned to it; with more directories, one for each of those. Not
    /// empty.
    pub cores: Vec<usize>,
    /// Addresses that every shard listens on. With port 0 the kernel chooses one port for all.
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
    /// Whether large runs are written over the files of deleted segments.
    pub recycles_segments: bool,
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
    /// Connections of all shards together.
    pub max_connections: usize,
    /// Milliseconds after which a connection that says nothing, and waits for nothing, is closed
    /// (`connections.max.idle.ms`).
    pub idle_connection_ms: u64,
    /// How logs are kept unless their topic says otherwise.
    pub defaults: Arc<LogConfig>,
    /// Whether the operator has set the retention time in `defaults`.
    pub has_retention_time: bool,
    /// Features, besides `metadata.version`, that a fresh directory finalizes.
    pub features: Vec<(&'static str, i16)>,
    /// Where everything that the shards are given and want is noted, if anywhere.
    pub record: Option<Recording>,
}
