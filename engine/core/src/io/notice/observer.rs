//! Notices about the metadata observer, and the errors that stop it.

use std::fmt;

use crate::file::SnapshotId;
use crate::id::{LeaderEpoch, Offset};
use crate::io::peer::PeerFailure;
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;

/// A notice about the metadata observer, or about requests to the active controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObserverNotice {
    /// No controller serves the metadata log. Repeated at a bounded rate.
    NoController {
        /// The bootstrap servers.
        controllers: Vec<Address>,
        /// The address of the last request.
        last: Address,
        /// Its failure.
        failure: PeerFailure,
        /// Milliseconds since the first failure.
        ms: u64,
    },
    /// The quorum has a new leader, or its leader serves again.
    ActiveController {
        /// Its `node.id`.
        id: BrokerId,
        /// The quorum epoch.
        epoch: LeaderEpoch,
        /// Its address.
        address: Address,
    },
    /// The local metadata log has restarted at the end of this snapshot.
    SnapshotInstalled(SnapshotId),
    /// This controller serves the log in pieces, after fetches have timed out. At a bounded rate.
    FetchingInPieces(Address),
    /// The next batch is too large to be fetched in pieces. At a bounded rate.
    TooLargeForPieces {
        /// The controller that has the batch.
        controller: Address,
        /// The batch's size.
        bytes: u64,
        /// The size of the largest batch that is fetched in pieces.
        limit: u64,
    },
    /// New metadata find no disk space. Repeated at a bounded rate.
    NoRoom {
        /// Milliseconds since the first failure.
        ms: u64,
    },
    /// Requests to the active controller fail and are retried. Repeated at a bounded rate.
    RequestFails {
        /// The name of their API.
        api: &'static str,
        /// The address of the last request.
        controller: Address,
        /// Its failure.
        failure: PeerFailure,
        /// Milliseconds since the first failure.
        ms: u64,
    },
    /// So many requests wait to be forwarded, and another is refused. At a bounded rate.
    ForwardingFull(usize),
    /// A move between this broker's directories is refused, as the metadata record none.
    MoveRefused,
    /// The controller has committed so many moves that the broker had given up.
    Anchored(usize),
}

/// Why the broker cannot follow the metadata log any further.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObserverFailure {
    /// This controller belongs to another cluster.
    ClusterId(Address),
    /// Committed records or a snapshot cannot be replayed, for this reason.
    Unreadable(String),
    /// The controllers lack records that they had reported as committed.
    Diverged {
        /// The end of the committed records on this broker.
        committed: Offset,
        /// The offset from which the controllers' log differs.
        leaders: Offset,
    },
    /// The controllers know neither this broker nor any of its topics.
    Unrelated,
    /// The local copy of the log cannot be written, for this reason.
    Unwritten(String),
}

impl ObserverFailure {
    /// The operator's next step.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            ObserverFailure::ClusterId(_) => {
                "check controller.quorum.bootstrap.servers or controller.quorum.voters, and \
                 cluster.id in meta.properties"
            }
            ObserverFailure::Unreadable(_) => {
                "run a Corelog release that supports the cluster's metadata.version"
            }
            ObserverFailure::Diverged { .. } | ObserverFailure::Unrelated => {
                "restore the controllers' metadata log; if they were formatted again on purpose, \
                 start this broker with empty data directories"
            }
            ObserverFailure::Unwritten(_) => "check the disk of the metadata directory",
        }
    }
}

impl fmt::Display for ObserverFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ObserverFailure::ClusterId(controller) => {
                write!(f, "the controller at {controller} belongs to another cluster")
            }
            ObserverFailure::Unreadable(why) => {
                write!(f, "the controllers' metadata cannot be replayed: {why}")
            }
            ObserverFailure::Diverged { committed, leaders } => write!(
                f,
                "the controllers' metadata log diverges from this broker's at offset {leaders}, \
                 below the committed offset {committed}"
            ),
            ObserverFailure::Unrelated => f.write_str(
                "the controllers' metadata have neither this broker nor any of its topics; no log \
                 was deleted",
            ),
            ObserverFailure::Unwritten(why) => {
                write!(f, "the local copy of the metadata log cannot be written: {why}")
            }
        }
    }
}
