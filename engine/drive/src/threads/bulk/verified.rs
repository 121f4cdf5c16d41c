//! File ranges that were verified in the page cache, and may be spliced without another check.
//!
//! A range stays verified while it is cached and its file is unchanged, but only for a while:
//! another program may have read an evicted page from the device again.

use std::collections::{BTreeMap, HashMap};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use corelog_core::id::Instant;
use corelog_os::file::{self, Revision};
use corelog_os::{SharedFd, pagecache};

use super::file_range::FileRange;
use crate::removed::Removed;
use crate::storage::layout::SegmentFile;

/// Milliseconds after which a file's ranges are verified again.
const LIFETIME_MS: u64 = 60_000;

/// For so many milliseconds after a file has grown, its changes count as this broker's appends.
const GROWING_MS: u64 = 1_000;

const MAX_FILES: usize = 1_024;
const MAX_RANGES: usize = 64;

struct VerifiedFile {
    file: Weak<OwnedFd>,
    revision: Revision,
    since: Instant,
    flushed: u64,
    grows_until: Instant,
    /// The ends of disjoint ranges, by their starts.
    ranges: BTreeMap<u64, u64>,
}

impl VerifiedFile {
    fn is_current(&mut self, file: &SharedFd, flushed: u64, now: Instant) -> bool {
        if flushed > self.flushed {
            (self.flushed, self.grows_until) = (flushed, now.plus_ms(GROWING_MS));
        }
        let is_unchanged = || file::revision(file).is_ok_and(|found| found == self.revision);
        now < self.since.plus_ms(LIFETIME_MS) && (now < self.grows_until || is_unchanged())
    }
}

/// Written by a bulk thread. Shards read it too, which spares a hot fetch two wake-ups.
#[derive(Default)]
pub(super) struct VerifiedRanges(Mutex<HashMap<SegmentFile, VerifiedFile>>);

impl VerifiedRanges {
    fn lock(&self) -> MutexGuard<'_, HashMap<SegmentFile, VerifiedFile>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a range is verified and still in the page cache.
    pub(super) fn has(&self, range: &FileRange, now: Instant) -> bool {
        let file = self.lock().get_mut(&range.segment).and_then(|known| {
            known.ranges.range(..=range.at).next_back().filter(|(_, end)| **end >= range.end)?;
            known.file.upgrade().filter(|file| known.is_current(file, range.flushed, now))
        });
        file.is_some_and(|file| pagecache::holds(file, range.at, range.len() as u32))
    }

    /// Notes the state of a file before a range of it is read.
    pub(super) fn prepare(&self, range: &FileRange, file: &SharedFd, now: Instant) {
        let mut files = self.lock();
        if let Some(known) = files.get_mut(&range.segment)
            && known.is_current(file, range.flushed, now)
        {
            known.file = Arc::downgrade(file);
            return;
        }
        if files.remove(&range.segment).is_none() && files.len() >= MAX_FILES {
            let oldest = files.iter().min_by_key(|(_, known)| known.since).map(|(key, _)| *key);
            files.remove(&oldest.expect("there are files"));
        }
        if let Ok(revision) = file::revision(file) {
            let (file, flushed, ranges) = (Arc::downgrade(file), range.flushed, BTreeMap::new());
            let new =
                VerifiedFile { file, revision, since: now, flushed, grows_until: now, ranges };
            files.insert(range.segment, new);
        }
    }

    /// Adds a range that has passed, unless its file has changed since it was `prepared`.
    pub(super) fn add(&self, range: &FileRange, prepared: Instant) {
        let mut files = self.lock();
        let Some(known) = files.get_mut(&range.segment).filter(|one| one.since <= prepared) else {
            return;
        };
        let (mut at, mut end) = (range.at, range.end);
        while let Some((&from, &to)) = known.ranges.range(..=end).next_back()
            && to >= at
        {
            known.ranges.remove(&from);
            (at, end) = (at.min(from), end.max(to));
        }
        if known.ranges.len() >= MAX_RANGES {
            known.ranges.pop_first();
        }
        known.ranges.insert(at, end);
    }

    pub(super) fn forget(&self, removed: Removed) {
        self.lock().retain(|(_, segment), _| !removed.covers(*segment));
    }
}
