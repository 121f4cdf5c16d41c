//! A settled log that continues on another shard, in the same files.

use std::collections::VecDeque;

use crate::id::Offset;
use crate::log::{DeletedFile, Log, LogImage};
use crate::producer::Awaited;

/// The state of a log that has no write in flight and no unreleased journal entry.
#[derive(Clone, Debug)]
pub struct SettledLog {
    /// The log, with the leases of the responses that still use its files.
    pub image: LogImage,
    /// The state that an image does not have.
    pub unrecorded: Unrecorded,
    /// The files that must be removed before any that the next shard deletes.
    pub deleted: VecDeque<DeletedFile>,
}

/// The state of a log that no manifest has, and that its next shard needs.
#[derive(Clone, Debug)]
pub struct Unrecorded {
    /// The log start offset once the pending deletions are recorded.
    log_start: Offset,
    /// The same for the tiered start.
    tiered_start: Option<Offset>,
    /// The last compaction generation in use. A file of that generation may await removal.
    generation: u32,
    /// The refused batches. A handover adds none, so producers need not confirm their order.
    awaited: Awaited,
}

impl Log {
    /// Gives up a settled log. It stays valid for manifest records, and must not change again.
    pub fn hand_over(&mut self, deleted: VecDeque<DeletedFile>) -> SettledLog {
        let mut image = self.image();
        for (new, old) in image.segments.iter_mut().zip(&mut self.segments) {
            new.lease = std::mem::take(&mut old.lease);
        }
        let (log_start, generation) = (self.pending_start(), self.cleaning.last);
        let tiered_start = self.next_start.tiered;
        self.keep_start();
        let awaited = std::mem::take(image.producers.awaited_mut());
        SettledLog {
            image,
            unrecorded: Unrecorded { log_start, tiered_start, generation, awaited },
            deleted,
        }
    }

    /// Completes a log that was created from the image of a [`SettledLog`].
    pub fn resume(&mut self, unrecorded: Unrecorded) {
        self.next_start.wanted = unrecorded.log_start;
        self.next_start.tiered = unrecorded.tiered_start;
        self.cleaning.last = unrecorded.generation;
        *self.producers.awaited_mut() = unrecorded.awaited;
    }
}

impl LogImage {
    /// Orders the states of one log by age. Each part never decreases while those before it stay
    /// the same, so this also holds across truncations, deletions and compactions.
    #[must_use]
    pub fn progress(&self) -> impl Ord + use<> {
        let generation = self.segments.iter().map(|segment| segment.generation.cleaning).max();
        let compaction = (generation, self.cleaned);
        let starts = (self.log_start, self.tiered_start);
        (self.version, self.synced, starts, compaction, self.committed.high_watermark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::position::{LogVersion, Position};

    #[test]
    fn every_change_of_a_log_makes_it_later() {
        type Change = fn(&mut LogImage);
        let history: [(&str, Change); 7] = [
            ("append", |log| log.synced.at = 900),
            ("roll", |log| log.synced = Position::start_of(Offset(9))),
            ("high watermark", |log| log.committed.high_watermark = Offset(9)),
            ("compacted segment", |log| log.segments[0].generation.cleaning = 1),
            ("end of a compaction", |log| log.cleaned = Offset(9)),
            ("deletion", |log| {
                (log.log_start, log.segments[0].generation.cleaning) = (Offset(5), 0)
            }),
            ("truncation", |log| *log = LogImage::empty(LogVersion { start: 1, change: 1 })),
        ];
        let mut log = LogImage::empty(LogVersion { start: 1, change: 0 });
        for (name, change) in history {
            let before = log.progress();
            change(&mut log);
            assert!(before < log.progress(), "{name}");
        }
    }
}
