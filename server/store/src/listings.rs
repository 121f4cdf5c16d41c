//! The rest of a folder between two pages of its listing. A directory is unordered, so without the
//! rest each page would read and sort the whole folder.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Keys of all listings together, which take about 16 MiB. A listing that gets fewer keys than it
/// needs reads its folder again.
const KEYS: usize = if cfg!(test) { 5 } else { 1 << 17 };

/// A listing that pauses so long is abandoned.
const PATIENCE: Duration = Duration::from_secs(5);

struct Paused {
    /// The last key of the previous page.
    after: String,
    keys: VecDeque<String>,
    since: Instant,
}

#[derive(Default)]
pub(crate) struct Listings(Mutex<Vec<Paused>>);

impl Listings {
    fn all(&self) -> MutexGuard<'_, Vec<Paused>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn drop_abandoned(&self) {
        self.all().retain(|one| one.since.elapsed() < PATIENCE);
    }

    /// Keeps the entries that follow a full page in the folder of its last key.
    pub(crate) fn pause(&self, after: &str, mut keys: VecDeque<String>) {
        let mut all = self.all();
        all.retain(|one| one.after != after);
        keys.truncate(KEYS - all.iter().map(|one| one.keys.len()).sum::<usize>());
        if !keys.is_empty() {
            if keys.capacity() > 2 * keys.len() {
                keys.shrink_to_fit();
            }
            all.push(Paused { after: after.to_owned(), keys, since: Instant::now() });
        }
    }

    /// The first entries after the page that has ended with this key, or none.
    pub(crate) fn resume(&self, after: &str) -> VecDeque<String> {
        let mut all = self.all();
        let found = all.iter().position(|one| one.after == after);
        found.map(|at| all.swap_remove(at).keys).unwrap_or_default()
    }
}
