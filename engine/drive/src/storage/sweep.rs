//! Freeing the space of what is removed, aside: unlinking a large file takes the file system's
//! time, and no barrier shall wait for it. What is removed disappears by a rename, at once; a
//! thread then unlinks it, and the next start what was left. It does so in steps, and rests behind
//! each as long as that took: journal writes wait for the discards of a step, not of a gigabyte.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

use corelog_core::file::SegmentId;
use corelog_os::file;

use crate::clock::Clock;
use crate::storage::layout::Layout;

/// Bytes that are freed in one step. A multiple of any page: one that is being sent stays whole.
const STEP: u64 = 16 << 20;

/// Removes files and directories. One for all shards of a directory.
#[derive(Debug)]
pub(crate) struct Sweeper {
    removed: PathBuf,
    start: u32,
    next: AtomicU64,
    queue: Sender<PathBuf>,
}

impl Sweeper {
    /// Starts the thread; what an earlier run has left goes first.
    pub(crate) fn start(layout: &Layout, start: u32) -> io::Result<Sweeper> {
        let removed = layout.removed();
        let (queue, work) = channel();
        let left = file::names(&removed)?;
        let left: Vec<PathBuf> = left.into_iter().map(|name| removed.join(name)).collect();
        let sweep = move || {
            left.iter().for_each(|path| unlink(path));
            drain(&work);
        };
        thread::Builder::new().name("corelog-sweep".to_owned()).spawn(sweep)?;
        Ok(Sweeper { removed, start, next: AtomicU64::new(0), queue })
    }

    /// Removes a file or a directory, if it is there.
    pub(crate) fn discard(&self, path: &Path) -> io::Result<()> {
        self.set_aside(path).map(|aside| aside.into_iter().for_each(|aside| self.free(aside)))
    }

    /// Frees the space of what was set aside.
    pub(super) fn free(&self, aside: PathBuf) {
        // Without the thread the next start unlinks it.
        let _ = self.queue.send(aside);
    }

    /// Moves a file or a directory to `removed/`, if it is there.
    pub(super) fn set_aside(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let aside = self.removed.join(format!("{}-{number}", self.start));
        match fs::rename(path, &aside) {
            Ok(()) => Ok(Some(aside)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Removes a segment and its index, if they are there.
    pub(crate) fn discard_segment(&self, layout: &Layout, segment: SegmentId) -> io::Result<()> {
        self.discard(&layout.segment(segment))?;
        self.discard(&layout.index(segment))
    }
}

fn drain(work: &Receiver<PathBuf>) {
    while let Ok(path) = work.recv() {
        unlink(&path);
    }
}

fn unlink(path: &Path) {
    match free(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "cannot free removed data");
        }
        _ => {}
    }
}

fn free(path: &Path) -> io::Result<()> {
    let facts = fs::symlink_metadata(path)?;
    if facts.is_dir() {
        file::names(path)?.iter().for_each(|name| unlink(&path.join(name)));
        return fs::remove_dir(path);
    }
    if facts.len() > STEP && is_ours_alone(&facts) {
        let mut lengths = (1..facts.len().div_ceil(STEP)).rev().map(|left| left * STEP);
        // What cannot be cut is freed in one step.
        let _ = fs::File::options()
            .write(true)
            .open(path)
            .and_then(|file| lengths.try_for_each(|len| paced(|| file.set_len(len))));
    }
    paced(|| fs::remove_file(path))
}

/// Whether it is a file that has no other name, as one in a backup of hard links.
pub(super) fn is_ours_alone(facts: &fs::Metadata) -> bool {
    facts.is_file() && facts.nlink() == 1
}

fn paced(step: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let clock = Clock::start();
    step().inspect(|()| thread::sleep(clock.running()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testdir::TestDir;

    #[test]
    fn what_has_another_name_keeps_its_bytes() {
        let dir = TestDir::new();
        let [gone, linked, target] = ["gone", "linked", "target"].map(|name| dir.path().join(name));
        fs::create_dir(&gone).expect("made");
        for path in [&gone.join("plain"), &linked, &target] {
            fs::File::create(path).and_then(|file| file.set_len(3 * STEP)).expect("made");
        }
        fs::hard_link(&linked, gone.join("hard")).expect("linked");
        std::os::unix::fs::symlink(&target, gone.join("soft")).expect("linked");
        free(&gone).expect("freed");
        let lengths = [gone, linked, target].map(|path| fs::metadata(path).ok().map(|f| f.len()));
        assert_eq!(lengths, [None, Some(3 * STEP), Some(3 * STEP)]);
    }
}
