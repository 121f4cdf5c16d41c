//! The files that have changed since the last barrier. The bulk thread adds a segment before it
//! reports a write; the files thread syncs them.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::mem;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use corelog_core::file::SegmentId;
use corelog_core::id::TopicPartition;
use corelog_core::io::effect::Quarantine;
use corelog_os::{SharedFd, file};

use crate::storage::changed_paths::ChangedPaths;
use crate::storage::layout::Layout;

/// With more files than this, one sync of the file system is cheaper.
const MAX_SINGLE_SYNCS: usize = 8;

/// What the next barrier must cover.
#[derive(Debug, Default)]
pub(crate) struct UnsyncedFiles {
    changes: Mutex<Unsynced>,
    /// Present if the directory [syncs each file](Layout::syncs_each_file).
    by_path: Option<Layout>,
}

#[derive(Debug, Default)]
struct Unsynced {
    files: HashMap<(SegmentId, SegmentPart), SharedFd>,
    names: Names,
    /// Only where each file is synced: the changed paths, and directories to sync with all files.
    paths: ChangedPaths,
    trees: BTreeSet<PathBuf>,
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
    pub(crate) fn new(layout: &Layout) -> UnsyncedFiles {
        let by_path = layout.syncs_each_file().then(|| layout.clone());
        UnsyncedFiles { changes: Mutex::default(), by_path }
    }

    /// The file has changed.
    pub(crate) fn add(&self, segment: SegmentId, file: SharedFd) {
        match &self.by_path {
            Some(layout) => self.changes().paths.add_file(layout.segment(segment)),
            None => self.changes().add((segment, SegmentPart::Log), file),
        }
    }

    /// The same of its index file.
    pub(crate) fn add_index(&self, segment: SegmentId, file: SharedFd) {
        match &self.by_path {
            Some(layout) => self.changes().paths.add_file(layout.index(segment)),
            None => self.changes().add((segment, SegmentPart::Index), file),
        }
    }

    /// A segment's file or index may have been created, whatever becomes of that file.
    pub(crate) fn add_name(&self, segment: SegmentId) {
        match &self.by_path {
            Some(layout) => {
                self.changes().paths.add_names(layout, &layout.partition(segment.partition))
            }
            None => self.changes().names = Names::Changed,
        }
    }

    /// A partition's directory, or a file in that directory, moves to `removed/`. A start repeats
    /// a lost removal, so no removal is worth a sync of the file system.
    pub(crate) fn add_removal(&self, partition: TopicPartition) {
        let Some(layout) = &self.by_path else { return };
        for directory in [layout.partition(partition), layout.removed()] {
            self.changes().paths.add_names(layout, &directory);
        }
    }

    /// Files enter or leave `damaged/`, perhaps with unsynced bytes.
    pub(crate) fn add_quarantine(&self, change: &Quarantine) {
        match &self.by_path {
            Some(layout) => _ = self.changes().trees.insert(layout.root().join(change.directory())),
            None => self.changes().names = Names::Changed,
        }
        if let Quarantine::Replica(partition, _) = change {
            self.add_removal(*partition);
        }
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
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes everything added so far durable. A file system tells of failed writes to one file only
    /// when that file is synced, so one is, whatever happens.
    ///
    /// # Errors
    /// What the kernel says. Nothing added so far is known to be durable then, nor ever will be.
    pub(crate) fn sync(&self, root: &SharedFd) -> io::Result<()> {
        let mut changes = mem::take(&mut *self.changes());
        if let Some(layout) = &self.by_path {
            for tree in &changes.trees {
                changes.paths.add_names(layout, tree);
                changes.paths.add_tree(tree)?;
            }
            return changes.paths.sync(layout);
        }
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
    use crate::testdir::TestDir;

    /// The sync of `/dev/null` fails, which shows that the barrier has reached a file.
    #[test]
    fn a_barrier_without_syncfs_reaches_every_file_and_keeps_none_open() {
        let segment = |base| SegmentId::new(TopicPartition::METADATA, Offset(base));
        for (failing, is_index) in [(0, false), (50, true), (99, false), (100, false)] {
            let dir = TestDir::new();
            let layout = Layout::new(dir.path()).syncing_each_file(true);
            std::fs::create_dir_all(layout.partition(TopicPartition::METADATA)).expect("writable");
            let path = if is_index { Layout::index } else { Layout::segment };
            std::os::unix::fs::symlink("/dev/null", path(&layout, segment(failing))).expect("link");
            let unsynced = UnsyncedFiles::new(&layout);
            let file = EventFd::new().expect("eventfd").descriptor();
            for segment in (0..100).map(segment) {
                unsynced.add_name(segment);
                unsynced.add(segment, file.clone());
                unsynced.add_index(segment, file.clone());
            }
            assert_eq!(Arc::strong_count(&file), 1);
            assert_eq!(unsynced.sync(&file).is_err(), failing < 100, "{failing}");
        }
    }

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
