//! A file system's identity, the syncs that it is known to honour, and the sync of a directory on
//! any file system (docs/design/effects.md).

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::LazyLock;

use corelog_core::io::report::FileSystem;
use corelog_os::file::{self, Access, Existence, SyncFailed};
use rustix::fs::{Timespec, Timestamps, UTIME_NOW, fstat, fstatfs, fstatvfs, futimens, statfs};

use crate::storage::identity::random_id;
use crate::storage::layout::Layout;

/// Magic numbers, from Linux's `magic.h`.
const EXT4: u32 = 0xEF53;
const XFS: u32 = 0x5846_5342;
const BTRFS: u32 = 0x9123_683E;
const TMPFS: u32 = 0x0102_1994;
const FUSE: u32 = 0x6573_5546;

/// On these, `syncfs`, O_DSYNC and RWF_DSYNC are as good as an `fsync` of each file.
const TRUSTED: [u32; 4] = [EXT4, XFS, BTRFS, TMPFS];

/// An empty file in a data directory on FUSE. See [`sync_directory`].
const SYNC_FILE: &str = ".sync";

pub(super) fn device(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|facts| facts.dev())
}

/// A random UUID of the running kernel, which containers share with their host.
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

pub(super) fn boot_id() -> Option<u128> {
    u128::from_str_radix(&fs::read_to_string(BOOT_ID).ok()?.trim().replace('-', ""), 16).ok()
}

/// Equal for all processes of a host, also in containers. Without the kernel's boot id, it is this
/// process's own.
static HOST: LazyLock<u64> = LazyLock::new(|| {
    let id = boot_id().unwrap_or_else(|| u128::from_ne_bytes(random_id()));
    (id >> 64) as u64 ^ id as u64
});

/// A number that is equal for directories that share their space, whichever broker has them.
#[must_use]
pub fn file_system_id(directory: &Path) -> Option<u64> {
    device(directory).map(|device| *HOST ^ device)
}

pub(crate) fn examine(directory: impl AsFd, spare_bytes: u64) -> io::Result<FileSystem> {
    let (device, found) = (fstat(&directory)?.st_dev, fstatvfs(&directory)?);
    let capacity = found.f_blocks.saturating_mul(found.f_frsize);
    Ok(FileSystem { id: *HOST ^ device, capacity, spare_bytes })
}

/// Whether only `fsync` and `fdatasync` can be relied on in a data directory: its file system is
/// not a trusted one, or a subdirectory is on another volume, which a `syncfs` would miss. No
/// barrier covers the journal, which may therefore have a trusted volume of its own.
pub(super) fn needs_each_sync(layout: &Layout) -> bool {
    let root = device(layout.root());
    let is_elsewhere = |path: &Path| device(path).is_some_and(|other| Some(other) != root);
    let is_trusted =
        |path: &Path| statfs(path).is_ok_and(|found| TRUSTED.contains(&(found.f_type as u32)));
    let may_be_apart = |path: &Path| path == layout.journals() && is_trusted(path);
    !is_trusted(layout.root())
        || layout.directories().iter().any(|path| is_elsewhere(path) && !may_be_apart(path))
}

/// Makes the names in a data directory, or in a directory below, durable.
///
/// FUSE reports success if its server cannot sync directories, as bindfs cannot. So there this also
/// changes and syncs an empty file's inode: a journaling file system behind the server commits the
/// earlier changes of names with that change.
///
/// # Errors
/// The directory cannot be opened, or a sync has failed.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    let directory = file::open_directory(path)?;
    file::sync_all(&directory)?;
    if !fstatfs(&directory).is_ok_and(|found| found.f_type as u32 == FUSE) {
        return Ok(());
    }
    let open = |path: &Path, existence| file::open(&path.join(SYNC_FILE), Access::Write, existence);
    let nearest = on_same_device(path).find_map(|above| open(above, Existence::Present).ok());
    let file = nearest.map_or_else(|| open(path, Existence::Either), Ok)?;
    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    futimens(&file, &Timestamps { last_access: now, last_modification: now })
        .map_err(|error| SyncFailed(error.raw_os_error()))?;
    file::sync_all(file)
}

/// As [`sync_directory`], and also makes the path to a new data directory durable.
///
/// # Errors
/// As for [`sync_directory`].
pub fn sync_new_directory(path: &Path) -> io::Result<()> {
    for parent in on_same_device(&fs::canonicalize(path)?).skip(1) {
        match File::open(parent) {
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
            opened => file::sync_all(opened?)?,
        }
    }
    sync_directory(path)
}

/// A directory and its parents, up to the mount point.
fn on_same_device(path: &Path) -> impl Iterator<Item = &Path> {
    let own = device(path);
    path.ancestors().take_while(move |above| device(above) == own)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::testdir::TestDir;

    #[test]
    fn directories_have_the_id_of_their_file_system() {
        let (first, second) = (TestDir::new(), TestDir::new());
        let found = examine(File::open(first.path()).expect("it opens"), 0).expect("its facts");
        assert!(found.capacity > 0);
        assert_eq!(file_system_id(second.path()), Some(found.id));
        assert_ne!(file_system_id(Path::new("/proc")), Some(found.id));
        assert_ne!(device(first.path()), Some(found.id), "other hosts have the same devices");
    }

    #[test]
    fn only_one_volume_of_a_known_type_is_trusted() {
        let linked = TestDir::new();
        symlink("/dev/shm", Layout::new(linked.path()).topics()).expect("a link");
        for (root, expected) in [
            (Path::new("/dev/shm"), false),
            (Path::new("/proc"), true),
            (Path::new("/proc/missing"), true),
            (linked.path(), true),
        ] {
            assert_eq!(needs_each_sync(&Layout::new(root)), expected, "{}", root.display());
        }
    }
}
