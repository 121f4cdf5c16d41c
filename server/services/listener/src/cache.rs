//! A bounded map whose entries expire.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Remembers logins or grants for a short time. Threads share it.
pub struct BriefCache<K, V> {
    lifetime: Duration,
    capacity: usize,
    entries: Mutex<HashMap<K, (Instant, V)>>,
}

impl<K: Hash + Eq, V: Clone> BriefCache<K, V> {
    /// An empty cache.
    #[must_use]
    pub fn new(lifetime: Duration, capacity: usize) -> BriefCache<K, V> {
        BriefCache { lifetime, capacity, entries: Mutex::default() }
    }

    /// The value, unless it has expired.
    pub fn get<Q: Hash + Eq + ?Sized>(&self, key: &Q, now: Instant) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.lock().get(key).filter(|(expiry, _)| now < *expiry).map(|(_, value)| value.clone())
    }

    /// Remembers a value that was true at `now`. A full cache starts anew.
    pub fn insert(&self, key: K, value: V, now: Instant) {
        let mut entries = self.lock();
        if entries.len() >= self.capacity {
            entries.clear();
        }
        entries.insert(key, (now + self.lifetime, value));
    }

    /// Forgets a value.
    pub fn remove<Q: Hash + Eq + ?Sized>(&self, key: &Q)
    where
        K: Borrow<Q>,
    {
        self.lock().remove(key);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<K, (Instant, V)>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_expire_and_are_bounded() {
        let (second, now) = (Duration::from_secs(1), Instant::now());
        let cache = BriefCache::new(second, 2);
        cache.insert(1, 'a', now);
        assert_eq!([now, now + second].map(|at| cache.get(&1, at)), [Some('a'), None]);
        (2..=3).for_each(|key| cache.insert(key, 'b', now));
        assert_eq!([1, 2, 3].map(|key| cache.get(&key, now)), [None, None, Some('b')]);
    }
}
