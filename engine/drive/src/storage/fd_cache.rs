//! Descriptors kept open for the next use. Bounded: the one that was not used for longest goes
//! first. A descriptor in use stays open whatever happens here.

use std::collections::HashMap;
use std::hash::Hash;

use corelog_core::id::Instant;
use corelog_os::{SharedFd, file};

/// [`FdCache::close_unused`] closes a file that has not been used for once or twice this time.
const UNUSED_MS: u64 = 1_000;

#[derive(Debug)]
struct CachedFd {
    fd: SharedFd,
    used: u64,
}

/// Open files by name.
#[derive(Debug)]
pub(crate) struct FdCache<K> {
    files: HashMap<K, CachedFd>,
    most: usize,
    uses: u64,
    /// The uses at the last search for unused files, and when the next is due.
    searched: (u64, Instant),
}

impl<K: Copy + Eq + Hash> FdCache<K> {
    /// Keeps `most` descriptors, at least one.
    pub(crate) fn new(most: usize) -> FdCache<K> {
        FdCache { files: HashMap::new(), most: most.max(1), uses: 0, searched: (0, Instant(0)) }
    }

    pub(crate) fn get(&mut self, key: K) -> Option<SharedFd> {
        self.uses += 1;
        let kept = self.files.get_mut(&key)?;
        kept.used = self.uses;
        Some(kept.fd.clone())
    }

    /// The same, unless another program has removed or replaced the file.
    pub(crate) fn get_linked(&mut self, key: K) -> Option<SharedFd> {
        let fd = self.get(key).filter(|fd| file::status(fd).is_ok_and(|status| status.is_linked));
        if fd.is_none() {
            self.files.remove(&key);
        }
        fd
    }

    pub(crate) fn insert(&mut self, key: K, fd: SharedFd) {
        self.uses += 1;
        let oldest = self.files.iter().min_by_key(|(_, kept)| kept.used).map(|(key, _)| *key);
        if let Some(oldest) = oldest.filter(|_| self.files.len() >= self.most) {
            self.files.remove(&oldest);
        }
        self.files.insert(key, CachedFd { fd, used: self.uses });
    }

    /// Closes the files that have not been used lately. Another shard may have removed them, and
    /// their space may come free only then.
    pub(crate) fn close_unused(&mut self, now: Instant) {
        if self.next_closing().is_some_and(|due| due <= now) {
            self.files.retain(|_, kept| kept.used > self.searched.0);
            self.searched = (self.uses, now.plus_ms(UNUSED_MS));
        }
    }

    /// When that is due.
    pub(crate) fn next_closing(&self) -> Option<Instant> {
        (!self.files.is_empty()).then_some(self.searched.1)
    }

    /// Forgets the files that are no more.
    pub(crate) fn forget(&mut self, gone: impl Fn(K) -> bool) {
        self.files.retain(|key, _| !gone(*key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_os::event::EventFd;
    use std::sync::Arc;

    fn fd() -> SharedFd {
        EventFd::new().expect("eventfd").descriptor()
    }

    #[test]
    fn the_least_recently_used_goes_first() {
        let mut cache = FdCache::new(2);
        cache.insert(1, fd());
        cache.insert(2, fd());
        assert!(cache.get(1).is_some());
        cache.insert(3, fd());
        let there: Vec<_> = (1..=3).filter(|key| cache.get(*key).is_some()).collect();
        assert_eq!(there, [1, 3]);
    }

    #[test]
    fn unused_files_are_closed_and_an_empty_cache_wakes_nobody() {
        let mut cache = FdCache::new(8);
        (0..2).for_each(|key| cache.insert(key, fd()));
        // The periods that have passed, the file that is then used, and the open files.
        for (periods, used, open) in [(5, 1, 2), (5, 1, 2), (6, 1, 1), (7, 0, 1), (8, 0, 0)] {
            cache.close_unused(Instant(0).plus_ms(periods * UNUSED_MS));
            cache.get(used);
            assert_eq!(cache.files.len(), open, "after {periods} periods");
        }
        assert_eq!(cache.next_closing(), None);
    }

    #[test]
    fn a_forgotten_descriptor_is_closed_when_its_last_user_is_done() {
        let mut cache = FdCache::new(8);
        (0..4).for_each(|key| cache.insert(key, fd()));
        let user = cache.get(2).expect("kept");
        assert_eq!(Arc::strong_count(&user), 2);
        cache.forget(|key| key >= 2);
        assert_eq!(Arc::strong_count(&user), 1);
        assert!(cache.get(2).is_none() && cache.get(1).is_some());
    }
}
