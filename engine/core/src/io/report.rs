//! What a broker's reports to the autopilot are made of.

use std::sync::Arc;

use crate::autopilot::history::History;
use crate::autopilot::report::{Disk, Report};
use crate::id::Instant;

/// The file system of a shard's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileSystem {
    /// See [`Disk::file_system`].
    pub id: u64,
    /// Its size.
    pub capacity: u64,
    /// The bytes of this shard's spare files, which give way to replicas.
    pub spare_bytes: u64,
}

/// A message to or from shard 0, which gathers the report.
#[derive(Clone, Debug)]
pub enum ReportMessage {
    /// A round of so many milliseconds has ended.
    Measure(u64),
    /// The one answer to that; `None` from a shard that is offline.
    Measured(Option<Box<Share>>),
}

/// One shard's part of a report.
#[derive(Clone, Debug)]
pub struct Share {
    /// With its own replicas, and without any spare files in the free bytes.
    pub disk: Disk,
    /// See [`FileSystem::spare_bytes`].
    pub spare_bytes: u64,
    /// When it has last looked at the file system.
    pub looked: Instant,
}

/// What a broker itself knows of the autopilot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AutopilotFacts {
    /// Its latest report, with its age in milliseconds.
    pub report: Option<(Arc<Report>, u64)>,
    /// The lines about its disks.
    pub history: Arc<History>,
}
