//! Builds the files that replace damaged segments. These are pure functions for a helper thread;
//! `repair` reads, fetches and writes for them.
//!
//! - `patch`: one segment, with other replicas' batches in its damaged ranges
//! - `copy`: all closed segments, from one other replica
//! - `markers`: the transaction markers of dropped offsets
//! - `output`: the file that is being built

mod copy;
mod markers;
mod output;
mod patch;

use bytes::Bytes;
use corelog_mem::SlabSlice;

use crate::file::SegmentId;
use crate::id::Offset;
pub use copy::LogCopy;
pub use output::Output;
pub use patch::Patch;

/// Bytes that are read or fetched at a time, unless a batch is larger.
pub const PIECE_BYTES: u32 = if cfg!(test) { 300 } else { 1 << 20 };

/// The source of the new files' batches.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "a shard rewrites one log at a time")]
pub enum Recipe {
    /// The damaged file and any other replica.
    Patch(Patch),
    /// One other replica.
    Copy(LogCopy),
}

/// The state of a rewrite.
#[derive(Clone, Debug)]
pub struct Rewrite {
    /// Decides which batches the files get.
    pub recipe: Recipe,
    /// The current file.
    pub output: Output,
}

/// The next step of a rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Bytes of the damaged file: their position and length.
    Read(SegmentId, u64, u32),
    /// Another replica's batches from this offset on.
    Fetch(Offset),
    /// The current file is complete. It replaces the segments below this offset.
    Seal(Offset),
}

/// The response to a [`Need`].
#[derive(Clone, Debug)]
pub enum Input {
    /// Bytes of the damaged file; none if the read has failed.
    Own(Bytes),
    /// Batches of another replica, unchecked, and its purged offset.
    Peer(Bytes, Offset),
    /// Another replica lacks the offset, and may have the next one.
    Missing,
    /// Batches of the object store.
    Stored(Bytes),
    /// The object store lacks the offsets below this one.
    Unstored(Offset),
    /// No replica has the offset, and [`Patch::may_drop`] holds.
    Lost,
}

/// Why an input was of no use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The own file has unrecorded damage at this offset.
    MoreDamage(Offset),
    /// The replica has no valid batch at the offset.
    Lacking,
    /// The replica has compacted the range differently.
    Compacted,
}

/// A rewrite after one input.
#[derive(Clone, Debug)]
pub struct Rewritten {
    /// Its state.
    pub rewrite: Rewrite,
    /// Whole blocks for the current file, with their position.
    pub result: Result<Option<(u64, SlabSlice)>, Rejection>,
}

impl Rewrite {
    /// The next step.
    #[must_use]
    pub fn need(&self) -> Need {
        match &self.recipe {
            Recipe::Patch(patch) => patch.need(),
            Recipe::Copy(copy) => copy.need(),
        }
    }

    /// Checks and copies the batches of an input.
    #[must_use]
    pub fn run(mut self, input: Input) -> Rewritten {
        let output = &mut self.output;
        let result = match (&mut self.recipe, input) {
            (Recipe::Patch(patch), input) => patch.take(input, output),
            (Recipe::Copy(copy), Input::Peer(batches, _)) => copy.take(&batches, output),
            (Recipe::Copy(_), Input::Missing) => Err(Rejection::Lacking),
            (Recipe::Copy(_), input) => unreachable!("a copy only fetches, and gets {input:?}"),
        };
        Rewritten { result: result.map(|()| output.take_blocks()), rewrite: self }
    }
}
