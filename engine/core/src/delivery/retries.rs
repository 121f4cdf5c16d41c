//! Reads the batches of records whose back-off has ended. They lie anywhere behind the fresh
//! records, so they have a read and a part of the cache of their own. They are read ahead of the
//! fetches, and one fetch takes many of them together with fresh records.

use crate::delivery::Delivery;
use crate::delivery::cache::RETRY_RUNS;
use crate::delivery::queue::QueueId;
use crate::delivery::reads::{Lane, Supply};
use crate::id::Offset;
use crate::io::context::Context;
use crate::limits::POINT_SPACING;

/// Bytes between two due records up to which one read takes both. A further read would first look
/// through as many for its batch.
const GAP_BYTES: u64 = POINT_SPACING;

/// Due ranges that one read is planned for.
const PLANNED: usize = 128;

/// The bytes to read for the first of these due ranges and those near it, if an offset takes about
/// `offset_bytes`. A read has its first batch whole, so 1 stands for that batch alone.
fn bytes_to_read(mut due: impl Iterator<Item = (Offset, Offset)>, offset_bytes: u64) -> u32 {
    let bytes = |from: Offset, to: Offset| to.0.abs_diff(from.0).saturating_mul(offset_bytes);
    let Some((first, mut end)) = due.next() else { return 1 };
    for (next, next_end) in due.take(PLANNED - 1) {
        if bytes(end, next) > GAP_BYTES {
            break;
        }
        end = next_end;
    }
    if end == first.plus(1) {
        return 1;
    }
    // A read of a file ends at the last point of the index within its limit.
    u32::try_from(bytes(first, end).saturating_add(POINT_SPACING)).unwrap_or(u32::MAX)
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

    /// Drops the batches that have served, and reads from the first due record without one.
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
                let mut max_bytes = 1;
                if !queue.reads.is_retry_in_flight {
                    max_bytes = bytes_to_read(state.due_from(first), queue.cache.offset_bytes());
                    queue.reads.retries_ahead -= 1;
                }
                self.read_in(Lane::Retry { max_bytes }, id, first, cx)
            }
            None => Supply::Dry,
        };
        if is_cached { Supply::Cached } else { read }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_read_takes_the_due_records_that_are_near_each_other() {
        let and_more = |bytes: u32| bytes + (64 << 10);
        let many = Vec::from_iter((0..1_000).map(|at| (2 * at, 2 * at + 1)));
        for (due, offset_bytes, expected) in [
            (vec![(7, 8)], 100, 1),
            (vec![(7, 8), (900, 901)], 100, 1),
            (vec![(7, 8), (900, 901)], 10, and_more(8_940)),
            (vec![(0, 1), (100, 101), (200, 201), (900, 901)], 100, and_more(20_100)),
            (vec![(0, 500)], 100, and_more(50_000)),
            (many, 100, and_more(25_500)),
            (vec![(0, i64::MAX)], 100, u32::MAX),
        ] {
            let ranges = due.iter().map(|&(first, end)| (Offset(first), Offset(end)));
            assert_eq!(bytes_to_read(ranges, offset_bytes), expected, "{due:?}");
        }
    }
}
