//! The back-off of a queue. Q5: no record returns before the pause after its last delivery has
//! passed. A new leader begins the pause again, so that also holds across leaders.

use std::collections::BTreeMap;

use corelog_core::id::Offset;
use corelog_core::io::share::{AcknowledgeType, AcknowledgementBatch, AcquiredRange};
use corelog_core::share::settings::{BACKOFF_CONFIG, MAX_BACKOFF_CONFIG};

use super::{Queue, QueuePlan, offsets};
use crate::sim::model::Check;

/// The group's configs, and the microseconds of the pauses that they mean.
const CONFIGS: [(&str, &str); 2] = [(BACKOFF_CONFIG, "20"), (MAX_BACKOFF_CONFIG, "150")];
const PAUSES_US: [u64; 4] = [20_000, 40_000, 80_000, 150_000];

/// The last known delivery of a record.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delivery {
    count: i16,
    /// The earliest time at which it can have ended.
    ended: u64,
    /// The number of requests that had been sent when that became known.
    known: u64,
}

impl QueuePlan {
    /// Gives one seed in five a back-off. That draws no number, so the others keep their runs.
    pub(crate) fn with_backoff_for(self, seed: u64) -> QueuePlan {
        QueuePlan { has_backoff: seed % 5 == 3, ..self }
    }

    pub(crate) fn backoff_configs(&self) -> &'static [(&'static str, &'static str)] {
        if self.has_backoff { &CONFIGS } else { &[] }
    }
}

/// The offsets that acknowledgements release, each with the count of its delivery.
pub(super) fn released(
    held: &[AcquiredRange],
    batches: &[AcknowledgementBatch],
) -> BTreeMap<Offset, i16> {
    let mut all = BTreeMap::new();
    for (range, batch) in held.iter().zip(batches) {
        for (first, end, _) in batch.runs().filter(|run| run.2 == AcknowledgeType::Release) {
            all.extend(offsets(first, end.plus(-1)).map(|offset| (offset, range.delivery_count)));
        }
    }
    all
}

impl Queue {
    /// Q5 for what the current leader has given a worker, in response to the numbered request.
    pub(super) fn check_pauses(&mut self, who: usize, request: u64, now: u64) -> Check {
        let worker = &self.workers[who];
        for range in worker.held.iter().filter(|_| self.has_backoff) {
            let count = range.delivery_count;
            for offset in offsets(range.first, range.last) {
                let new = Delivery { count, ended: worker.sent_at, known: self.requests };
                let last = self.entries.entry(offset).or_default().last.replace(new);
                let Some(last) = last.filter(|it| it.count < count && it.known < request) else {
                    continue;
                };
                let pause = PAUSES_US[usize::from(last.count.unsigned_abs()).min(4) - 1];
                if now < last.ended + pause {
                    let key = &self.group.key;
                    return Err(format!("Q5: {key} delivers {offset} at {now}, after {last:?}"));
                }
            }
        }
        Ok(())
    }

    /// A worker's releases are confirmed, so their pauses began after it had sent them.
    pub(super) fn note_releases(&mut self, who: usize) {
        let worker = &self.workers[who];
        for (offset, count) in &worker.released {
            let last = self.entries.get_mut(offset).and_then(|entry| entry.last.as_mut());
            if let Some(last) = last.filter(|last| last.count == *count) {
                (last.ended, last.known) = (worker.sent_at, self.requests);
            }
        }
    }
}
