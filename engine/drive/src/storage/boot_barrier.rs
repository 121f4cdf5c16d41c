//! The barriers of a recovery.

use std::io;
use std::mem;
use std::os::fd::OwnedFd;
use std::sync::{Mutex, MutexGuard, PoisonError};

use corelog_core::boot::effect::BootEffect;
use corelog_os::file;

use crate::storage::changed_paths::ChangedPaths;
use crate::storage::file_system::device;
use crate::storage::kept::{DAMAGED, TRUNCATED};
use crate::storage::layout::Layout;

/// Makes the changes of a recovery durable.
pub(super) struct BootBarrier<'a> {
    layout: &'a Layout,
    /// Open from before the first write, so that a `syncfs` reports every failed write.
    root: OwnedFd,
    changed: Mutex<ChangedPaths>,
}

impl BootBarrier<'_> {
    /// Syncs all that a killed process may have left in a cache, before recovery relies on it.
    pub(super) fn begin(layout: &Layout) -> io::Result<BootBarrier<'_>> {
        let root = file::open_directory(layout.root())?;
        let barrier = BootBarrier { layout, root, changed: Mutex::default() };
        if layout.syncs_each_file() {
            let meta = [layout.meta(), layout.meta_copy()];
            for tree in layout.directories_with_data().iter().chain(&meta) {
                barrier.changed().add_tree(tree)?;
            }
            let kept = [DAMAGED, TRUNCATED].map(|name| layout.root().join(name));
            for tree in kept.into_iter().chain([layout.orphans()]) {
                if let Err(error) = barrier.changed().add_tree(&tree) {
                    tracing::warn!(%error, path = %tree.display(), "cannot list kept files");
                }
            }
        } else if device(&layout.journals()) != device(layout.root()) {
            file::sync_filesystem(file::open_directory(&layout.journals())?)?;
        }
        barrier.sync().map(|()| barrier)
    }

    fn changed(&self) -> MutexGuard<'_, ChangedPaths> {
        self.changed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a completed effect to the next barrier, unless the effect syncs its own changes.
    pub(super) fn add(&self, effect: &BootEffect) {
        let layout = self.layout;
        if !layout.syncs_each_file() {
            return;
        }
        let directory = match effect {
            BootEffect::WriteSegment(segment, ..) | BootEffect::Truncate(segment, _) => {
                self.changed().add_file(layout.segment(*segment));
                return self.changed().add_names(layout, &layout.partition(segment.partition));
            }
            BootEffect::RemoveSegment(segment) | BootEffect::OrphanSegment(segment) => {
                layout.partition(segment.partition)
            }
            BootEffect::RemovePartition(partition) | BootEffect::OrphanPartition(partition) => {
                layout.topic(partition.topic)
            }
            BootEffect::RemoveTopic(_) | BootEffect::Orphan(_) => layout.topics(),
            _ => return,
        };
        for directory in [directory, layout.orphans(), layout.removed()] {
            self.changed().add_names(layout, &directory);
        }
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        match self.layout.syncs_each_file() {
            true => mem::take(&mut *self.changed()).sync(self.layout),
            false => file::sync_filesystem(&self.root),
        }
    }
}
