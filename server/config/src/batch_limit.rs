//! The largest record batch that memory and journal can take, whatever `message.max.bytes` allows.

use std::fmt;

use corelog_base::limits::{DirectLimits, largest_batch};

use super::memory::{Journal, Memory};

/// The largest record batch that the broker can take. `Display` names the setting to raise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchLimit {
    /// Its size.
    pub bytes: u64,
    /// The setting of the total, if the limit is a share of memory.
    memory: Option<&'static str>,
    /// The setting that it follows from.
    setting: &'static str,
}

impl BatchLimit {
    pub(super) fn of(memory: Memory, journal: Journal) -> BatchLimit {
        let share = |bytes, setting| BatchLimit { bytes, memory: Some(memory.setting()), setting };
        let requests = share(memory.requests, "memory.share.requests");
        let direct = DirectLimits { least: journal.direct_bytes, ..DirectLimits::default() };
        let journaled = largest_batch(journal.file_bytes);
        if direct.take_all_beyond(journaled) {
            return requests;
        }
        let others = [
            BatchLimit { bytes: journaled, memory: None, setting: "journal.file.bytes" },
            share(memory.dirty, "memory.share.dirty"),
        ];
        others.into_iter().fold(requests, |a, b| std::cmp::min_by_key(a, b, |limit| limit.bytes))
    }
}

impl fmt::Display for BatchLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BatchLimit { bytes, memory, setting } = self;
        let memory = memory.map(|total| format!("{total} or ")).unwrap_or_default();
        write!(f, "this broker takes batches of at most {bytes} bytes; ")?;
        write!(f, "for more, raise {memory}{setting}")
    }
}
