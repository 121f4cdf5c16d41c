//! Reads the batches of records whose back-off has ended. They lie anywhere behind the fresh
//! records, so they have a read and a part of the cache of their own. They are read ahead of the
//! fetches, and one fetch takes many of them together with fresh records.

use crate::delivery::Delivery;
use crate::delivery::cache::RETRY_RUNS;
use crate::delivery::queue::QueueId;
use crate::delivery::reads::{Lane, Supply};
use crate::id::Offset;
use crate::io::context::Context;
use crate::share::partition::SharePartition;

/// More than one batch is read if so many of the next `NEAR` offsets are due.
const DENSE: i64 = 4;
const NEAR: i64 = 32;

/// Whether so few records from this one on are due that a read should take only its batch.
fn is_isolated(first: Offset, state: &SharePartition) -> bool {
    let near = state.due_from(first).take_while(|(other, _)| other.0 - first.0 < NEAR);
    near.map(|(first, end)| end.0 - first.0).sum::<i64>() < DENSE
}

impl Delivery {
    /// Whether the fetch at the head of the line can have records whose back-off has ended.
    pub(super) fn supply_retries(&mut self, id: QueueId, cx: &mut Context<'_>) -> Supply {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let Some(state) = queue.state.as_ref().filter(|_| queue.config.backoff.is_some()) else {
            return Supply::Dry;
        };
        let has_room = state.next_retry(Offset::ZERO, &queue.config).is_some();
        queue.reads.retries_ahead = RETRY_RUNS;
        let supply = self.read_retries(id, cx);
        if has_room { supply } else { Supply::Dry }
    }

    /// Drops the batches that have served, and reads that of the first due record without one.
    pub(super) fn read_retries(&mut self, id: QueueId, cx: &mut Context<'_>) -> Supply {
        let queue = self.queues.get_mut(&id).expect("the share-partition is in memory");
        let Some(state) = queue.state.as_ref().filter(|_| queue.config.backoff.is_some()) else {
            return Supply::Dry;
        };
        let due = |from: Offset| state.due_from(from).next().map(|(first, _)| first);
        let has_due = |from: Offset, until: Offset| due(from).is_some_and(|first| first < until);
        queue.cache.keep_retries(has_due);
        let is_cached = queue.cache.all().any(|run| has_due(run.first(), run.until()));
        let mut missing = due(Offset::ZERO);
        while let Some(until) = missing.and_then(|first| queue.cache.known_until(first)) {
            missing = due(until);
        }
        let may_read = queue.reads.retries_ahead > 0 && queue.cache.takes_retries();
        let read = match missing.filter(|_| may_read) {
            Some(first) => {
                let lane = Lane::Retry { is_isolated: is_isolated(first, state) };
                queue.reads.retries_ahead -= usize::from(!*queue.reads.in_flight(lane));
                self.read_in(lane, id, first, cx)
            }
            None => Supply::Dry,
        };
        if is_cached { Supply::Cached } else { read }
    }
}
