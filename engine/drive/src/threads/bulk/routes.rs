//! Sends all loads of a segment to one bulk thread, where its readers can share them.
//!
//! That is the thread of the first reader's shard, so a lone reader involves no other shard.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use corelog_core::id::Instant;

use super::file_range::FileRange;
use super::shared_ranges::IDLE_MS;
use crate::storage::layout::SegmentFile;

/// Further segments are loaded by each reader's own shard.
const MAX_ROUTES: usize = 4_096;

struct Table<T> {
    /// Each segment's thread, and when that route expires.
    routes: HashMap<SegmentFile, (T, Instant)>,
    next_sweep: Instant,
}

/// The threads of the segments that are being read, for all shards.
pub(crate) struct Routes<T>(Mutex<Table<T>>);

impl<T> Default for Routes<T> {
    fn default() -> Routes<T> {
        Routes(Mutex::new(Table { routes: HashMap::new(), next_sweep: Instant(0) }))
    }
}

impl<T: Clone> Routes<T> {
    /// The thread that loads a range, for a reader whose shard has the thread `own`.
    pub(crate) fn choose(&self, range: &FileRange, own: &T, now: Instant) -> T {
        let mut table = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let until = now.plus_ms(IDLE_MS);
        if now >= table.next_sweep {
            table.routes.retain(|_, route| now < route.1);
            table.next_sweep = until;
        }
        if let Some(route) = table.routes.get_mut(&range.segment).filter(|route| now < route.1) {
            route.1 = until;
            return route.0.clone();
        }
        if range.is_long() && table.routes.len() < MAX_ROUTES {
            table.routes.insert(range.segment, (own.clone(), until));
        }
        own.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_segment_stays_with_its_first_reader_while_it_is_read() {
        const LONG: u64 = 1 << 20;
        let routes = Routes::<char>::default();
        for (ms, base, len, own, chosen) in [
            (0, 0, 100, 'c', 'c'),
            (0, 0, LONG, 'a', 'a'),
            (0, 7, LONG, 'b', 'b'),
            (IDLE_MS - 1, 0, LONG, 'b', 'a'),
            (IDLE_MS, 0, 100, 'b', 'a'),
            (IDLE_MS, 7, LONG, 'a', 'a'),
            (2 * IDLE_MS, 0, LONG, 'b', 'b'),
        ] {
            let (range, now) = (FileRange::example(base, 0..len), Instant(0).plus_ms(ms));
            assert_eq!(routes.choose(&range, &own, now), chosen, "{ms} {base} {len}");
        }
    }
}
