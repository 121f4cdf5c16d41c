//! What the storage holds for others, counted.

use crate::log::Log;
use crate::storage::{Operation, Storage};

impl Storage {
    /// What it holds for others now.
    pub(crate) fn held(&self) -> Held {
        // A commit may only say that the one before it was durable; what it holds is unflushed.
        let matters = |of: &&Operation| {
            !matches!(
                of,
                Operation::Nothing
                    | Operation::Commit(_)
                    | Operation::Cleaning
                    | Operation::Room(..)
            )
        };
        let slabs: usize = self.logs().map(Log::tail_memory).sum();
        Held {
            effects: self.pending.values().filter(matters).count(),
            unflushed: self.memory.unflushed(),
            lost_slabs: self.memory.slabs().abs_diff(slabs),
        }
    }
}

/// What the storage holds for others, counted.
#[derive(Debug)]
pub(crate) struct Held {
    /// Effects under way on which something depends.
    pub(crate) effects: usize,
    /// Bytes in no segment, appended or about to be.
    pub(crate) unflushed: u64,
    /// Bytes of slabs that are counted and that no log has.
    pub(crate) lost_slabs: usize,
}
