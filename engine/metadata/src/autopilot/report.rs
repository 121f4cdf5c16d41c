//! What a broker measures in each round. A report is bounded, and never enters the metadata log.
//!
//! A *load* is work per second, in the weights of `placement::meter`, and smoothed over a few
//! rounds. Unlike processor time, it does not depend on the machine or on its other programs.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::id::{BrokerEpoch, Instant, Offset, TopicPartition};
use crate::metadata::record::{BrokerId, DirectoryId};

/// A disk lists so many of its replicas by their load, and so many more by their bytes.
pub const LISTED: usize = 128;

/// The size and the load of one replica, or their sums over several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    /// The bytes on the disk. Those in the object store do not count.
    pub bytes: u64,
    /// The load that it has as a follower too. Catching up does not count.
    pub load: u64,
    /// The further load that it has because it leads: producers, consumers and followers' fetches.
    pub leader_load: u64,
}

/// An online data directory that may have partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Its `directory.id`.
    pub id: DirectoryId,
    /// Identifies its file system. Directories with the same number share their space, even if they
    /// belong to different brokers.
    pub file_system: u64,
    /// The size of that file system.
    pub capacity: u64,
    /// The bytes that replicas can still take there.
    pub free: u64,
    /// The number of shards that serve it.
    pub shards: u16,
    /// The number of its replicas.
    pub replicas: u32,
    /// The sums over all of them.
    pub total: Figures,
    /// The heaviest of them, each once. The others count as equal.
    pub listed: Vec<(TopicPartition, Figures)>,
}

/// A broker in one round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The last metadata record that all its shards had applied before they measured. The figures
    /// show every move and election up to that record.
    pub metadata_offset: Offset,
    /// Its directories.
    pub disks: Vec<Disk>,
}

/// A report at the active controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Received {
    /// When it arrived.
    pub at: Instant,
    /// The registration that has sent it.
    pub epoch: BrokerEpoch,
    /// Its figures come from another process, and may be wrong in any way.
    pub report: Arc<Report>,
}

/// The latest report of each broker.
pub type Reports = BTreeMap<BrokerId, Received>;
