//! The largest record batch that memory and journal can take, whatever `message.max.bytes` allows.

use std::fmt;

use corelog_core::journal::commit::largest_batch;
use corelog_core::limits::DirectLimits;

use super::memory::{Journal, Memory};

/// The largest record batch that the broker can take. `Display` names the setting to raise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimit {
    /// Its size.
    pub bytes: u64,
    /// The settings that it follows from.
    pub settings: &'static str,
}

impl BatchLimit {
    pub(super) fn of(memory: Memory, journal: Journal) -> BatchLimit {
        let limit = |bytes, settings| BatchLimit { bytes, settings };
        let requests = limit(memory.requests, "memory.per.core or memory.share.requests");
        let direct = DirectLimits { least: journal.direct_bytes, ..DirectLimits::default() };
        let journaled = largest_batch(journal.file_bytes);
        if direct.take_all_beyond(journaled) {
            return requests;
        }
        let others = [
            limit(journaled, "journal.file.bytes"),
            limit(memory.dirty, "memory.per.core or memory.share.dirty"),
        ];
        others.into_iter().fold(requests, |a, b| std::cmp::min_by_key(a, b, |limit| limit.bytes))
    }
}

impl fmt::Display for BatchLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BatchLimit { bytes, settings } = self;
        write!(f, "this broker takes batches of at most {bytes} bytes; for more, raise {settings}")
    }
}
