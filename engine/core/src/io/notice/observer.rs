//! Notices about the metadata observer, and the errors that stop it.

use std::fmt;

use crate::id::Offset;
use crate::metadata::image::Address;

/// A notice about the metadata observer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObserverNotice {}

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
    /// The local copy of the log cannot be written, for this reason.
    Unwritten(String),
}

impl ObserverFailure {
    /// The operator's next step.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            ObserverFailure::ClusterId(_) => {
                "check controller.quorum.bootstrap.servers, and cluster.id in meta.properties"
            }
            ObserverFailure::Unreadable(_) => {
                "run a Corelog release that supports the cluster's metadata.version"
            }
            ObserverFailure::Diverged { .. } => {
                "restore the controllers' metadata log; if they were formatted again on purpose, \
                 start this broker with empty data directories"
            }
            ObserverFailure::Unwritten(_) => "check the disk of the first data directory",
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
            ObserverFailure::Unwritten(why) => {
                write!(f, "the local copy of the metadata log cannot be written: {why}")
            }
        }
    }
}
