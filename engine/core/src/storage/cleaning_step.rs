//! The input, the stage and the result of one step of the cleaner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::cleaner::{LastOffsets, Rules, Uncleanable};
use crate::id::{Instant, Offset, ProducerId, TopicPartition};
use crate::invariant;
use crate::io::event::Health;
use crate::log::{Dirt, Log};
use crate::steady_time::SteadyTime;
use crate::storage::disk::DiskRoom;
use crate::storage::index::Indexes;
use crate::storage::memory::Memory;
use crate::storage::merge::Merge;
use crate::storage::{LogSlot, Pending, Stored, Suspects};

/// Producers whose last records are looked up in one step.
const PRODUCERS: usize = if cfg!(test) { 2 } else { 10_000 };

/// The parts of the storage that the cleaner borrows for one step.
pub(super) struct CleanerView<'a> {
    pub(super) logs: &'a mut BTreeMap<LogSlot, Stored>,
    pub(super) pending: &'a mut Pending,
    /// Logs with a change that the manifest must record.
    pub(super) starts: &'a mut BTreeSet<LogSlot>,
    pub(super) memory: &'a mut Memory,
    pub(super) indexes: &'a mut Indexes,
    pub(super) suspects: &'a mut Suspects,
    pub(super) time: &'a mut SteadyTime,
    pub(super) disk: &'a DiskRoom,
    pub(super) is_offline: bool,
    pub(super) is_stopping: bool,
    /// The log that is being copied to another directory.
    pub(super) departing: Option<LogSlot>,
}

impl CleanerView<'_> {
    /// Whether the cleaner may change the segments of a log.
    pub(super) fn may_change(&self, slot: LogSlot, stored: &Stored) -> bool {
        stored.health == Health::Online && stored.is_open() && self.departing != Some(slot)
    }

    /// Whether a compacted log is to roll early: on a full disk its active segment never fills.
    pub(super) fn wants_roll(&self, slot: LogSlot, stored: &Stored) -> bool {
        let (log, active) = (&stored.log, stored.log.watermarks().end().position.at);
        log.config().compaction.compacts
            && self.disk.wants_back(active)
            && self.may_change(slot, stored)
            && active > log.size() / u64::from(1_000_000 / Dirt::URGENT_SHARE)
    }
}

/// The phase of a compaction.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a shard has one at a time")]
pub(super) enum Stage {
    /// The last records of producers behind this one are still to be looked up.
    Producers(Option<ProducerId>),
    /// So are aborted transactions with markers from there on.
    Aborted(Offset),
    Gathering,
    Writing(Merge),
    /// The last file has taken its place, or was not needed.
    Replaced,
}

impl Stage {
    /// Adds some more producers or aborted transactions to the rules; `false` once they have all.
    pub(super) fn look_up(&mut self, log: &Log, rules: &mut Rules) -> bool {
        *self = match *self {
            Stage::Producers(after) => {
                let all = log.producers().last_offsets(after, log.high_watermark_offset());
                let some: LastOffsets = all.take(PRODUCERS).collect();
                let last = some.keys().next_back().copied().filter(|_| some.len() == PRODUCERS);
                Arc::make_mut(&mut rules.producers).extend(some);
                last.map_or(Stage::Aborted(Offset::ZERO), |last| Stage::Producers(Some(last)))
            }
            Stage::Aborted(from) => {
                let some = log.aborted_from(from);
                let some = &some[..some.len().min(PRODUCERS)];
                let aborted = some.iter().map(|one| ((one.producer, one.last), one.first));
                Arc::make_mut(&mut rules.aborted).extend(aborted);
                let last = some.last().filter(|_| some.len() == PRODUCERS);
                last.map_or(Stage::Gathering, |last| Stage::Aborted(last.last.plus(1)))
            }
            Stage::Gathering | Stage::Writing(_) | Stage::Replaced => return false,
        };
        true
    }

    /// The file that is being written.
    #[track_caller]
    pub(super) fn merge(&mut self, partition: TopicPartition) -> &mut Merge {
        match self {
            Stage::Writing(merge) => merge,
            other => invariant::fail(partition, || format!("a cleaning writes in stage {other:?}")),
        }
    }
}

/// What ends a cleaning before its time.
#[derive(Debug)]
pub(super) enum Stopped {
    /// The log is gone, or no longer what it was: nothing is wrong.
    Changed,
    /// The log has more keys than the loan holds, and the buffer has room for a larger one.
    NeedsLargerLoan,
    /// The disk has no room for its next file beside the files of earlier compactions.
    NeedsIdleDirectory,
    /// It has skipped segments for lack of disk space. The smallest needs so many bytes.
    NeedsRoom(u64),
    /// This.
    Failed(String),
}

impl Stopped {
    /// The reason for the operator, if the compaction has failed.
    pub(super) fn failure(&self) -> Option<String> {
        match self {
            Stopped::Changed | Stopped::NeedsLargerLoan | Stopped::NeedsIdleDirectory => None,
            Stopped::NeedsRoom(bytes) => Some(format!(
                "the disk has no room for another copy of a segment's live records; free {} MiB \
                 or more, and pause the producers until the log is compacted",
                bytes.div_ceil(1 << 20)
            )),
            Stopped::Failed(why) => Some(why.clone()),
        }
    }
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
