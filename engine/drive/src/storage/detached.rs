//! The files of deleted segments that stalled readers still use. They wait unchanged in `removed/`,
//! which a start empties.

use std::io;
use std::path::{Path, PathBuf};

use corelog_core::log::FileLease;

use crate::storage::sweep::Sweeper;

/// Those of one shard.
#[derive(Debug, Default)]
pub(crate) struct DetachedFiles(Vec<(PathBuf, FileLease)>);

impl DetachedFiles {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes a file out of its directory, if the file is there.
    pub(crate) fn add(
        &mut self,
        path: &Path,
        lease: FileLease,
        sweeper: &Sweeper,
    ) -> io::Result<()> {
        self.0.extend(sweeper.set_aside(path)?.map(|aside| (aside, lease)));
        Ok(())
    }

    /// Frees the files that nobody reads any more.
    pub(crate) fn free_unread(&mut self, sweeper: &Sweeper) {
        let unread = self.0.extract_if(.., |(_, lease)| !lease.is_shared());
        unread.for_each(|(aside, _)| sweeper.free(aside));
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use super::*;
    use crate::storage::layout::Layout;
    use crate::testdir::TestDir;

    #[test]
    fn a_file_loses_its_name_at_once_and_its_bytes_after_its_reader() {
        const LEN: usize = 1 << 20;
        let dir = TestDir::new();
        let layout = Layout::new(dir.path());
        fs::create_dir_all(layout.removed()).expect("made");
        let sweeper = Sweeper::start(&layout, 1, 0).expect("started");
        let mut detached = DetachedFiles::default();
        let mut readers = Vec::from(["a", "b"].map(|name| {
            let (path, lease) = (dir.path().join(name), FileLease::default());
            fs::write(&path, vec![7; LEN]).expect("written");
            let file = fs::File::open(&path).expect("opened");
            detached.add(&path, lease.clone(), &sweeper).expect("detached");
            assert!(!path.exists());
            (file, lease)
        }));
        while let Some((file, lease)) = readers.pop() {
            assert_eq!(io::read_to_string(file).expect("read"), "\x07".repeat(LEN));
            drop(lease);
            detached.free_unread(&sweeper);
            let is_freed = |_| {
                std::thread::sleep(Duration::from_millis(10));
                fs::read_dir(layout.removed()).is_ok_and(|all| all.count() == readers.len())
            };
            assert!((0..3_000).any(is_freed), "{} readers", readers.len());
        }
        assert!(detached.is_empty());
    }
}
