//! The snapshots of a quorum, and the one with which it begins.

use bytes::Bytes;

use crate::file::SnapshotId;
use crate::id::{LeaderEpoch, Timestamp};
use crate::metadata::Image;
use crate::metadata::snapshot::Snapshot;
use crate::quorum::settings::ControllerSettings;
use crate::quorum::voters::VoterSet;

/// A snapshot that also names the voters, as Kafka's do at `kraft.version` 1.
#[derive(Debug)]
pub struct QuorumSnapshot {
    /// The metadata.
    pub metadata: Snapshot,
    /// The voters.
    pub voters: VoterSet,
}

impl QuorumSnapshot {
    /// The bytes of its file, which [`decode`](crate::metadata::snapshot::decode) reads.
    ///
    /// # Errors
    ///
    /// They would not be read as the same image.
    pub fn encode(&self) -> Result<Bytes, String> {
        self.metadata.encode()
    }
}

/// The metadata with which a quorum begins.
#[derive(Debug)]
pub struct Seed {
    /// Its first snapshot.
    pub metadata: Snapshot,
    /// The quorum's leaders have epochs above this one, which is at least the snapshot's.
    pub epoch: LeaderEpoch,
}

impl Seed {
    /// The metadata of a new cluster, whose features have their default levels except for these.
    ///
    /// # Errors
    ///
    /// A feature or level is not supported.
    pub fn new_cluster(
        settings: &ControllerSettings,
        features: &[(String, i16)],
        now: Timestamp,
    ) -> Result<Seed, String> {
        unimplemented!()
    }

    /// The metadata of a single node whose log ends at `end`. Its own copy of the log continues.
    #[must_use]
    pub fn of_single_node(image: Image, end: SnapshotId, now: Timestamp) -> Seed {
        unimplemented!()
    }

    /// The metadata of a survivor, whose highest epoch is `epoch`, after a majority is lost.
    /// Brokers may have applied later records, so offsets, epochs and producer ids all leap ahead.
    #[must_use]
    pub fn of_survivor(image: &Image, epoch: LeaderEpoch, now: Timestamp) -> Seed {
        unimplemented!()
    }
}
