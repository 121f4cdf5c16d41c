//! Compaction: of each key only the latest record stays (Kafka's `Cleaner`). Pure functions over
//! pieces of segments, for a thread of their own; when they run, and on what,
//! `storage/cleaning.rs` decides.
//!
//! - `gather`: takes the keys of records that have not been cleaned into an [`OffsetMap`]
//! - `filter`: writes segments anew without the records that this map supersedes
//! - `transactions`: what becomes of theirs, and of their markers

mod filter;
mod gather;
mod offset_map;
mod transactions;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

pub use filter::{CleanedFile, Filter, Filtered, LastOffsets, Rules};
pub use gather::{Gather, Gathered};
pub use offset_map::OffsetMap;
pub use transactions::{AbortedTransactions, Left};

use crate::id::Offset;
use crate::record::batch::crc_matches;
use crate::record::{BatchHeader, FrameError, RecordsError, split};

/// What is to be done with a piece of a segment.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a shard has one at a time")]
pub enum Work {
    /// Its keys are to be known.
    Gather(Gather),
    /// What is left of it is wanted.
    Filter(Filter),
    /// These are needed no more: freeing them can take milliseconds.
    Free(Arc<OffsetMap>, Rules),
}

/// What has come of that.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a shard has one at a time")]
pub enum Worked {
    /// To [`Work::Gather`].
    Gathered(Gathered),
    /// To [`Work::Filter`].
    Filtered(Filtered),
    /// To [`Work::Free`].
    Freed,
}

impl Work {
    /// Does it, with one decompressed batch in memory at a time.
    ///
    /// # Errors
    /// [`Uncleanable`]: the log cannot be cleaned as it is.
    pub fn run(self) -> Result<Worked, Uncleanable> {
        match self {
            Work::Gather(gather) => gather.run().map(Worked::Gathered),
            Work::Filter(filter) => filter.run().map(Worked::Filtered),
            Work::Free(keys, rules) => {
                drop((keys, rules));
                Ok(Worked::Freed)
            }
        }
    }
}

/// How far a piece of a segment was taken in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Taken {
    /// Bytes of its batches.
    pub bytes: u64,
    /// Bytes of the batch behind them, if only a part of it was there.
    pub next: Option<u32>,
}

/// Why a log cannot be cleaned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Uncleanable {
    /// The batch so many bytes into a piece does not match its checksum, or is none.
    Damaged(u64),
    /// The records of the batch at this offset cannot be read.
    Unreadable(Offset, RecordsError),
}

impl fmt::Display for Uncleanable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Uncleanable::Damaged(_) => f.write_str("a stored batch is damaged"),
            Uncleanable::Unreadable(offset, why) => {
                write!(f, "the batch at offset {offset} cannot be read: {why}")
            }
        }
    }
}

/// Gives each whole batch of a piece to `take`, which says whether to go on.
fn each_batch(
    piece: &Bytes,
    mut take: impl FnMut(&BatchHeader, &Bytes) -> Result<bool, Uncleanable>,
) -> Result<Taken, Uncleanable> {
    let mut taken = Taken::default();
    for batch in split(piece) {
        match batch {
            Ok((header, batch)) => {
                if !crc_matches(&header, &batch) {
                    return Err(Uncleanable::Damaged(taken.bytes));
                }
                if !take(&header, &batch)? {
                    return Ok(taken);
                }
                taken.bytes += batch.len() as u64;
            }
            Err(FrameError::Truncated { need, .. }) => taken.next = u32::try_from(need).ok(),
            Err(_) => return Err(Uncleanable::Damaged(taken.bytes)),
        }
    }
    Ok(taken)
}

#[cfg(test)]
mod tests;
