//! Tells an act that is done now and then from one that a program repeats all day.
//!
//! A *streak* is a series of events with the same key, and without a long pause between two.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Mutex, PoisonError};

use corelog_core::id::Instant;

/// Keys are hashed to so many tables, each with a lock of its own.
const TABLES: usize = 64;

/// Keys of one table. If that many streaks are running, they all start again.
const KEYS: usize = 1024;

/// How far an event has come. Only events with the same `scale` can be compared.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Progress {
    pub(crate) scale: u64,
    pub(crate) position: i128,
}

struct Streak {
    events: u32,
    last: Instant,
    progress: Progress,
}

/// The running streaks of all shards.
pub(crate) struct Streaks {
    pause_ms: u64,
    hasher: RandomState,
    tables: [Mutex<HashMap<u64, Streak>>; TABLES],
}

impl Streaks {
    /// A pause of this length ends a streak.
    pub(crate) fn new(pause_ms: u64) -> Streaks {
        let tables = std::array::from_fn(|_| Mutex::default());
        Streaks { pause_ms, hasher: RandomState::new(), tables }
    }

    /// Adds an event, and returns its number in its streak, from 1 on. An event that is behind the
    /// one before it begins a new streak.
    pub(crate) fn add(&self, key: impl Hash, progress: Progress, now: Instant) -> u32 {
        let key = self.hasher.hash_one(key);
        let table = &self.tables[key as usize % TABLES];
        let mut table = table.lock().unwrap_or_else(PoisonError::into_inner);
        let is_running = |streak: &Streak| now.ms_since(streak.last) < self.pause_ms;
        if table.len() == KEYS && !table.contains_key(&key) {
            table.retain(|_, streak| is_running(streak));
            if table.len() > KEYS - KEYS / 8 {
                table.clear();
            }
        }
        let streak = table.entry(key).or_insert(Streak { events: 0, last: now, progress });
        let is_behind =
            progress.scale == streak.progress.scale && progress.position < streak.progress.position;
        let earlier = if is_running(streak) && !is_behind { streak.events } else { 0 };
        *streak = Streak { events: earlier.saturating_add(1), last: now, progress };
        streak.events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_or_a_step_back_ends_a_streak() {
        let streaks = Streaks::new(10_000);
        for (key, second, scale, position, number) in [
            ("a", 0, 0, 5, 1),
            ("a", 9, 0, 5, 2),
            ("b", 9, 0, 5, 1),
            ("a", 18, 0, 6, 3),
            ("a", 18, 1, 2, 4),
            ("a", 18, 1, 1, 1),
            ("a", 19, 1, 1, 2),
            ("a", 29, 1, 9, 1),
        ] {
            let now = Instant(0).plus_ms(second * 1_000);
            let found = streaks.add(key, Progress { scale, position }, now);
            assert_eq!(found, number, "{key} at {second}");
        }
    }

    #[test]
    fn any_number_of_keys_takes_bounded_memory() {
        let (streaks, now) = (Streaks::new(10_000), Instant(0));
        for key in 0..2 * TABLES * KEYS {
            assert_eq!(streaks.add(key, Progress::default(), now), 1);
        }
        assert!(streaks.tables.iter().all(|table| table.lock().expect("no panic").len() <= KEYS));
    }
}
