//! A log with what its shard knows of it, for whoever asks.

use crate::id::Now;
use crate::io::request::Described;
use crate::log::ReadError;
use crate::storage::{LogSlot, Storage};

impl Storage {
    /// Describes a log as it is now.
    pub(crate) fn describe(&mut self, slot: LogSlot, now: Now) -> Result<Described, ReadError> {
        let time = self.expiry.time.at(now);
        let runs = self.cleaner.runs(slot);
        let log = match self.log(slot) {
            // Until the next owner has it, nobody else tells of it.
            Err(ReadError::Moved) => &self.logs.get(&slot).ok_or(ReadError::Moved)?.log,
            other => other?,
        };
        Ok(Described {
            log: log.describe(time),
            directory: self.directory,
            future: self.departures.future(slot, log),
            cleaned_ms_ago: runs.cleaned.map(|at| now.instant.ms_since(at)),
            uncleanable: runs.failure,
        })
    }
}
