//! The input and the result of one step of the cleaner.

use std::collections::{BTreeMap, BTreeSet};

use crate::cleaner::Uncleanable;
use crate::id::Instant;
use crate::storage::disk::DiskRoom;
use crate::storage::index::Indexes;
use crate::storage::memory::Memory;
use crate::storage::steady_time::SteadyTime;
use crate::storage::{LogSlot, Pending, Stored};

/// The parts of the storage that the cleaner borrows for one step.
pub(super) struct CleanerView<'a> {
    pub(super) logs: &'a mut BTreeMap<LogSlot, Stored>,
    pub(super) pending: &'a mut Pending,
    /// Logs with a change that the manifest must record.
    pub(super) starts: &'a mut BTreeSet<LogSlot>,
    pub(super) memory: &'a mut Memory,
    pub(super) indexes: &'a mut Indexes,
    pub(super) time: &'a mut SteadyTime,
    pub(super) disk: &'a DiskRoom,
    pub(super) is_offline: bool,
    pub(super) is_stopping: bool,
    /// The log that is being copied to another directory.
    pub(super) departing: Option<LogSlot>,
}

/// What ends a cleaning before its time.
#[derive(Debug)]
pub(super) enum Stopped {
    /// The log is gone, or no longer what it was: nothing is wrong.
    Changed,
    /// This.
    Failed(String),
}

impl From<Uncleanable> for Stopped {
    fn from(why: Uncleanable) -> Stopped {
        Stopped::Failed(why.to_string())
    }
}

/// The state of a cleaning after a step.
#[derive(Clone, Copy, Debug)]
pub(super) enum Progress {
    /// It waits for an effect or a job.
    Waiting,
    /// Its next step follows a pause.
    Paused { began: Instant, bytes: u64, is_busy: bool },
    /// The log is clean.
    Done,
}

/// Whether a cleaning goes on.
pub(super) type Step = Result<Progress, Stopped>;
