//! The files that have changed since the last barrier. The bulk thread adds a segment before it
//! reports a write; the files thread syncs them.

use std::collections::HashMap;
use std::io;
use std::mem;
use std::sync::{Mutex, MutexGuard, PoisonError};

use corelog_core::file::SegmentId;
use corelog_os::{SharedFd, file};

/// With more files than this, one sync of the file system is cheaper.
const MAX_SINGLE_SYNCS: usize = 8;

/// What the next barrier must cover.
#[derive(Debug, Default)]
pub(crate) struct UnsyncedFiles(Mutex<Unsynced>);

#[derive(Debug, Default)]
struct Unsynced {
    files: HashMap<(SegmentId, SegmentPart), SharedFd>,
    names: Names,
}

impl Unsynced {
    /// Once the barrier is a sync of the file system, further files need not stay open for it.
    fn add(&mut self, key: (SegmentId, SegmentPart), file: SharedFd) {
        if self.files.len() <= MAX_SINGLE_SYNCS {
            self.files.insert(key, file);
        }
    }
}

/// A segment's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum SegmentPart {
    Log,
    Index,
}

/// Whether names have changed: only a sync of the file system covers those.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Names {
    #[default]
    Same,
    Changed,
}

impl UnsyncedFiles {
    /// The file has changed.
    pub(crate) fn add(&self, segment: SegmentId, file: SharedFd) {
        self.changes().add((segment, SegmentPart::Log), file);
    }

    /// The same of its index file.
    pub(crate) fn add_index(&self, segment: SegmentId, file: SharedFd) {
        self.changes().add((segment, SegmentPart::Index), file);
    }

    /// Names have changed, whatever becomes of the files that they lead to.
    pub(crate) fn add_names(&self) {
        self.changes().names = Names::Changed;
    }

    /// Whether the next barrier covers this file.
    #[cfg(test)]
    pub(crate) fn covers(&self, segment: SegmentId) -> bool {
        self.changes().files.contains_key(&(segment, SegmentPart::Log))
    }

    /// Whether the next barrier must cover names.
    #[cfg(test)]
    pub(crate) fn names(&self) -> Names {
        self.changes().names
    }

    fn changes(&self) -> MutexGuard<'_, Unsynced> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes everything added so far durable. A file system tells of failed writes to one file only
    /// when that file is synced, so one is, whatever happens.
    ///
    /// # Errors
    /// What the kernel says. Nothing added so far is known to be durable then, nor ever will be.
    pub(crate) fn sync(&self, root: &SharedFd) -> io::Result<()> {
        let changes = mem::take(&mut *self.changes());
        let mut files = changes.files.values();
        if changes.names == Names::Changed || files.len() > MAX_SINGLE_SYNCS {
            file::sync_filesystem(root)?;
            return files.next().map_or(Ok(()), file::sync_data);
        }
        files.try_for_each(file::sync_data)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use corelog_core::id::{Offset, TopicPartition};
    use corelog_os::event::EventFd;

    use super::*;

    #[test]
    fn a_barrier_for_many_segments_keeps_few_open() {
        let unsynced = UnsyncedFiles::default();
        let file = EventFd::new().expect("eventfd").descriptor();
        for base in 0..100 {
            let segment = SegmentId::new(TopicPartition::METADATA, Offset(base));
            unsynced.add(segment, file.clone());
            unsynced.add_index(segment, file.clone());
        }
        assert_eq!(Arc::strong_count(&file) - 1, MAX_SINGLE_SYNCS + 1);
    }
}
