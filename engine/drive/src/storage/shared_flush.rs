//! A journal file whose commits can share a flush with their runs (docs/design/effects.md).

use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::Arc;

use corelog_core::io::effect::WriteJournal;
use corelog_os::SharedFd;
use corelog_os::extents::Device;
use corelog_os::file::{self, Access, Existence};

use crate::storage::layout::Layout;

/// A journal file, opened without O_DSYNC.
#[derive(Clone)]
pub(crate) struct UnsyncedJournal {
    pub(crate) file: SharedFd,
    pub(crate) device: Device,
}

/// A commit, and the file to write it to.
pub(crate) type SharedCommit = (WriteJournal, UnsyncedJournal);

/// The device of a file, if a shared flush is safe there and saves any.
fn sharing_device(layout: &Layout, file: &SharedFd) -> Option<Device> {
    Device::of_direct_writes(file)
        .filter(|_| !layout.syncs_each_file())
        .filter(|device| !layout.is_buffered() && device.flushes_for_each_write())
}

impl UnsyncedJournal {
    /// `None` if each write is to be its own sync.
    pub(crate) fn of(layout: &Layout, journal: &SharedFd) -> Option<UnsyncedJournal> {
        let device = sharing_device(layout, journal)?;
        let path = format!("/proc/self/fd/{}", journal.as_raw_fd());
        let file = file::open(Path::new(&path), Access::WriteDirect, Existence::Present).ok()?;
        Some(UnsyncedJournal { file: Arc::new(file), device })
    }
}
