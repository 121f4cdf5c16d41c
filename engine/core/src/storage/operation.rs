//! The storage's effects in flight.

use std::ops::Range;

use crate::file::{RescueFile, SegmentId};
use crate::id::{EffectId, TopicPartition};
use crate::io::context::Context;
use crate::io::effect::{WriteJournal, WriteSegment};
use crate::journal::ring::FileSlot;
use crate::log::{Allocation, Difference};
use crate::map::Map;
use crate::storage::LogSlot;
use crate::storage::index::Rebuild;

/// What an effect in flight is for.
#[derive(Debug)]
pub(super) enum Operation {
    Commit(WriteJournal),
    Segment(LogSlot),
    /// Blocks that a commit refers to.
    Direct(LogSlot, WriteSegment),
    /// Room for such blocks.
    Room(LogSlot, Allocation),
    /// The truncation of a closed segment to this length.
    Seal(LogSlot, SegmentId, u64),
    Format(FileSlot),
    /// Zeros over these bytes of a journal file.
    Erase(FileSlot, Range<u64>),
    /// Pages of an index file, before a barrier.
    Pages(LogSlot),
    Barrier,
    Manifest,
    Rescue(LogSlot),
    /// The removal of a rescue file whose log is gone.
    SpentRescue(RescueFile),
    /// The unfinished last block of a log, to append behind it.
    LastBlock(LogSlot),
    /// A large batch is being copied.
    Copying(LogSlot),
    /// The index file of a segment, for its points before a position.
    Index {
        slot: LogSlot,
        segment: SegmentId,
        until: u64,
    },
    /// A segment, to make its index anew.
    Rebuild(LogSlot, Box<Rebuild>),
    /// Something of a cleaning.
    Cleaning,
    /// What the copy of a log lacks is read.
    Departing(Difference),
    /// A change of a copy that is made here.
    Arriving(TopicPartition),
    /// The directory of a replica that may return.
    Removal(TopicPartition),
    /// Records that a log is about to lose are kept aside.
    Keeping(LogSlot),
    /// Nothing depends on it.
    Nothing,
}

/// The effects in flight.
pub(super) type Pending = Map<EffectId, Operation>;

impl Operation {
    /// An effect is wanted; its name.
    pub(super) fn begin(self, pending: &mut Pending, cx: &mut Context<'_>) -> EffectId {
        let id = cx.next_effect();
        pending.insert(id, self);
        id
    }
}
