//! Events of a controller that an operator should know of.

mod partitions;

use std::fmt;

pub use partitions::{ChangeCause, PartitionNotice};

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControllerNotice {
    /// Partitions have changed.
    Partitions(PartitionNotice),
}

/// How serious a notice is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Part of normal operation.
    Info,
    /// The cluster is degraded, or a request was refused.
    Warning,
    /// Records may be lost, or this program has a bug.
    Error,
}

impl ControllerNotice {
    /// How serious it is.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            Self::Partitions(notice) => notice.severity(),
        }
    }
}

impl fmt::Display for ControllerNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Partitions(notice) => notice.fmt(f),
        }
    }
}
