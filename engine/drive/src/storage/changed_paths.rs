//! The replacement of `syncfs` where that call is not trusted: a sync of each file and directory.
//! Files are opened again by path, since a barrier may cover more files than may be open.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use corelog_os::file::{self, Access, Existence};
use rustix::io::Errno;

use crate::storage::file_system::sync_directory;
use crate::storage::layout::Layout;

/// Concurrent syncs share the flushes of the disk and overlap their round trips.
const THREADS: usize = 8;
const LEAST_PATHS_PER_THREAD: usize = 16;

/// A lack of descriptors has lost nothing, so a sync waits for one, for up to ten seconds.
const OPEN_TRIES: usize = 200;
const OPEN_PAUSE: Duration = Duration::from_millis(50);

/// The deepest files are in `topics/<topic>/<partition>/`. The limit also ends a loop of links.
const TREE_DEPTH: usize = 3;

/// Files and directories below one data directory that need a sync.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ChangedPaths {
    files: BTreeSet<PathBuf>,
    directories: BTreeSet<PathBuf>,
}

impl ChangedPaths {
    /// The bytes or the size of a file have changed.
    pub(super) fn add_file(&mut self, path: PathBuf) {
        self.files.insert(path);
    }

    /// Names in a directory have changed, and perhaps those of the directory and its parents.
    pub(super) fn add_names(&mut self, layout: &Layout, directory: &Path) {
        let parents = directory.ancestors().take_while(|above| above.starts_with(layout.root()));
        self.directories.extend(parents.map(Path::to_path_buf));
    }

    /// Anything in a directory may have changed. Leaves out the files that this user cannot write.
    pub(super) fn add_tree(&mut self, path: &Path) -> io::Result<()> {
        self.walk(path, TREE_DEPTH)
    }

    fn walk(&mut self, path: &Path, depth: usize) -> io::Result<()> {
        let walked = fs::metadata(path).and_then(|facts| {
            if facts.is_file() {
                rustix::fs::access(path, rustix::fs::Access::WRITE_OK)?;
                self.add_file(path.to_path_buf());
            } else if facts.is_dir() && depth > 0 {
                for name in file::names(path)? {
                    self.walk(&path.join(name), depth - 1)?;
                }
                self.directories.insert(path.to_path_buf());
            }
            Ok(())
        });
        walked.or_else(|error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::PermissionDenied => Ok(()),
            _ => Err(error),
        })
    }

    /// Syncs the files, then the directories. A path that was removed meanwhile needs no sync.
    pub(super) fn sync(self, layout: &Layout) -> io::Result<()> {
        sync_each(&self.files, |path| file::open(path, Access::Write, Existence::Present))?;
        if self.directories.is_empty() {
            return Ok(());
        }
        sync_each(&self.directories, file::open_directory)?;
        sync_directory(&layout.topics())
    }
}

fn open_patiently(path: &Path, open: fn(&Path) -> io::Result<OwnedFd>) -> io::Result<OwnedFd> {
    let passes = |error: &io::Error| {
        matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE | Errno::INTR))
    };
    for _ in 1..OPEN_TRIES {
        match open(path) {
            Err(error) if passes(&error) => thread::sleep(OPEN_PAUSE),
            opened => return opened,
        }
    }
    open(path)
}

fn sync_each(paths: &BTreeSet<PathBuf>, open: fn(&Path) -> io::Result<OwnedFd>) -> io::Result<()> {
    let sync = |part: &[&PathBuf]| {
        part.iter().try_for_each(|path| match open_patiently(path, open) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            opened => opened.and_then(file::sync_all).inspect_err(|error| {
                tracing::error!(%error, path = %path.display(), "cannot sync a file or directory");
            }),
        })
    };
    let paths = Vec::from_iter(paths);
    let mut parts = paths.chunks(paths.len().div_ceil(THREADS).max(LEAST_PATHS_PER_THREAD));
    let own = parts.next().unwrap_or_default();
    thread::scope(|scope| {
        let spawn = |part| (part, thread::Builder::new().spawn_scoped(scope, move || sync(part)));
        let others = Vec::from_iter(parts.map(spawn));
        sync(own)?;
        others.into_iter().try_for_each(|(part, thread)| match thread {
            Ok(thread) => thread.join().expect("a sync does not panic"),
            Err(_) => sync(part),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testdir::TestDir;

    #[test]
    fn a_new_file_needs_the_same_syncs_as_its_tree() {
        let dir = TestDir::new();
        let (layout, path) = (Layout::new(dir.path()), dir.path().join("topics/a/0/1.log"));
        fs::create_dir_all(dir.path().join("topics/a/0")).expect("writable");
        fs::write(&path, "x").expect("writable");
        let (mut named, mut walked) = (ChangedPaths::default(), ChangedPaths::default());
        named.add_names(&layout, path.parent().expect("a directory"));
        named.add_file(path);
        walked.add_names(&layout, layout.root());
        for tree in layout.directories() {
            walked.add_tree(&tree).expect("a missing directory is left out");
        }
        assert_eq!((named.files.len(), named.directories.len()), (1, 4));
        assert_eq!(named, walked);
    }
}
