//! Commits that have been handed to the disk, oldest first. One counts when its own write has ended
//! and all that it refers to is there, and all before it count.

use std::collections::VecDeque;

use corelog_mem::SlabWriter;

use crate::id::{EffectId, Instant};
use crate::journal::commit::Seq;
use crate::journal::ring::FileSlot;
use crate::position::Boundary;
use crate::storage::LogSlot;
use crate::storage::pauses::Beside;
use crate::storage::route::CommitBytes;

/// A commit that has been handed to the disk.
#[derive(Debug)]
pub(super) struct InFlight {
    pub(super) effect: EffectId,
    pub(super) seq: Seq,
    /// Which logs are durable up to where once this and all before are complete.
    pub(super) logs: Vec<(LogSlot, Boundary)>,
    pub(super) buffer: SlabWriter,
    pub(super) bytes: CommitBytes,
    /// The number of runs that it refers to.
    pub(super) runs: usize,
    pub(super) submitted: Instant,
    pub(super) state: WriteState,
    pub(super) file: FileSlot,
    /// What it waits for beside its own write: segment writes that it refers to, or the commit that
    /// says of it that it was complete.
    pub(super) awaited: Vec<EffectId>,
    /// Logs that are offline because such a segment write has failed.
    pub(super) lacking: Vec<LogSlot>,
}

/// The entries of a commit that is being built.
#[derive(Debug, Default)]
pub(super) struct Entries {
    pub(super) logs: Vec<(LogSlot, Boundary)>,
    pub(super) bytes: CommitBytes,
}

/// A commit's own write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteState {
    Writing(Beside),
    Complete,
}

impl InFlight {
    pub(super) fn age_us(&self, now: Instant) -> u64 {
        now.0.saturating_sub(self.submitted.0)
    }

    /// Whether all has ended that it waits for.
    fn is_over(&self) -> bool {
        self.state == WriteState::Complete && self.awaited.is_empty()
    }
}

/// Those that are not known to be complete with all before them.
#[derive(Debug, Default)]
pub(super) struct CommitsInFlight(VecDeque<InFlight>);

impl CommitsInFlight {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether one of them refers to several runs.
    pub(super) fn any_has_several_runs(&self) -> bool {
        self.0.iter().any(|commit| commit.runs > 1)
    }

    pub(super) fn push(&mut self, commit: InFlight) {
        self.0.push_back(commit);
    }

    /// None of them will be waited for.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// The one that this effect writes.
    pub(super) fn find(&mut self, effect: EffectId) -> Option<&mut InFlight> {
        self.0.iter_mut().find(|commit| commit.effect == effect)
    }

    /// Takes out the first if it is complete.
    pub(super) fn pop_complete(&mut self) -> Option<InFlight> {
        self.0.pop_front_if(|first| first.is_over() && first.lacking.is_empty())
    }

    /// None of them waits for this any more.
    pub(super) fn no_longer_awaited(&mut self, id: EffectId) {
        self.0.iter_mut().for_each(|commit| commit.awaited.retain(|other| *other != id));
    }

    /// A segment write that one of them refers to has failed, and its log is offline.
    pub(super) fn direct_failed(&mut self, id: EffectId, slot: LogSlot) {
        let refers = |commit: &&mut InFlight| commit.awaited.contains(&id);
        if let Some(commit) = self.0.iter_mut().find(refers) {
            commit.lacking.push(slot);
        }
        self.no_longer_awaited(id);
    }

    /// Whether blocks are not there that one of them refers to, and no other one says that this
    /// does not matter.
    pub(super) fn any_lacks(&self) -> bool {
        self.0.iter().any(|commit| !commit.lacking.is_empty())
    }

    /// The first if all has ended that it waits for, and the logs whose blocks are not there, if
    /// there are any.
    pub(super) fn first_lacking(&self) -> Option<(Seq, &[LogSlot])> {
        let first = self.0.front().filter(|first| first.is_over())?;
        (!first.lacking.is_empty()).then_some((first.seq, &first.lacking))
    }

    /// The first counts as soon as this commit is on disk.
    pub(super) fn vouched(&mut self, voucher: EffectId) {
        if let Some(first) = self.0.front_mut() {
            first.lacking.clear();
            first.awaited.push(voucher);
        }
    }
}
