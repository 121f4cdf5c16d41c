//! Freeing the space of what is removed, aside: unlinking a large file takes the file system's
//! time, and no barrier shall wait for it. What is removed disappears by a rename, at once; a
//! thread then unlinks it, and the next start what was left. It does so in steps, and rests behind
//! each: journal writes wait for the discards of a step, not of a gigabyte.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use corelog_core::file::SegmentId;
use corelog_core::io::setup::ShardLimits;
use corelog_os::cpu::{CoreId, pin_current_thread};
use corelog_os::file;

use crate::clock::Clock;
use crate::storage::layout::Layout;
use crate::storage::spliced;

/// Steps double whenever something has waited so long: freeing keeps up with any writer.
const DOUBLE_AFTER: Duration = Duration::from_secs(10);

/// With fewer bytes free, space matters more than speed or latency: twice as many as when producers
/// are refused.
pub(super) fn scarce_bytes(limits: &ShardLimits, directory_dirty_bytes: u64) -> u64 {
    limits.disk_reserve.saturating_add(directory_dirty_bytes).saturating_mul(2)
}

/// How fast space is freed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Pace {
    /// Bytes of a step.
    step: u64,
    /// The rest behind a step is so many times as long as that took.
    rest: u32,
}

impl Pace {
    /// Its discards take about as long as a journal write.
    const GENTLE: Pace = Pace { step: 128 << 10, rest: 3 };
    const URGENT: Pace = Pace { step: 16 << 20, rest: 1 };

    /// For what has waited so long, on a disk that has so many bytes free.
    fn of(waited: Duration, free: u64, scarce: u64) -> Pace {
        let doublings = waited.as_secs() / DOUBLE_AFTER.as_secs();
        let step = Pace::GENTLE.step << doublings.min(u32::BITS.into());
        match step >= Pace::URGENT.step || free < scarce {
            true => Pace::URGENT,
            false => Pace { step, ..Pace::GENTLE },
        }
    }

    fn run(self, step: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let clock = Clock::start();
        step().inspect(|()| thread::sleep(clock.running() * self.rest))
    }
}

/// Removes files and directories. One for all shards of a directory.
#[derive(Debug)]
pub(crate) struct Sweeper {
    removed: PathBuf,
    start: u32,
    next: AtomicU64,
    /// The cores of the thread, once the shards are assigned.
    cores: Arc<OnceLock<Vec<CoreId>>>,
    /// Each with a clock that runs since it was given up.
    queue: Sender<(PathBuf, Clock)>,
}

impl Sweeper {
    /// Starts the thread; what an earlier run has left goes first. For `scarce` see
    /// [`scarce_bytes`].
    pub(crate) fn start(layout: &Layout, start: u32, scarce: u64) -> io::Result<Sweeper> {
        let removed = layout.removed();
        let (queue, work) = channel::<(PathBuf, Clock)>();
        let left = file::names(&removed)?;
        let left: Vec<PathBuf> = left.into_iter().map(|name| removed.join(name)).collect();
        let cores = Arc::new(OnceLock::<Vec<CoreId>>::new());
        let placed = cores.clone();
        let sweep = move || {
            let (started, mut is_pinned) = (Clock::start(), false);
            for (path, since) in left.into_iter().map(|path| (path, started)).chain(work) {
                if let Some(cores) = placed.get().filter(|_| !is_pinned) {
                    is_pinned = true;
                    if let Err(error) = pin_current_thread(cores) {
                        tracing::warn!(%error, "a helper thread runs on any core");
                    }
                }
                unlink(&path, since, scarce);
            }
        };
        thread::Builder::new().name("corelog-sweep".to_owned()).spawn(sweep)?;
        Ok(Sweeper { removed, start, next: AtomicU64::new(0), cores, queue })
    }

    /// Runs the thread on these cores, from its next file on. Called at most once.
    pub(crate) fn place(&self, cores: Vec<CoreId>) {
        self.cores.set(cores).expect("a sweeper is placed once");
    }

    /// Removes a file or a directory, if it is there.
    pub(crate) fn discard(&self, path: &Path) -> io::Result<()> {
        self.set_aside(path).map(|aside| aside.into_iter().for_each(|aside| self.free(aside)))
    }

    /// Frees the space of what was set aside.
    pub(super) fn free(&self, aside: PathBuf) {
        // Without the thread the next start unlinks it.
        let _ = self.queue.send((aside, Clock::start()));
    }

    /// A path in `removed/` that no start has used. The thread truncates the files of earlier
    /// starts by their paths, perhaps minutes later.
    fn unused_path(&self) -> PathBuf {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.removed.join(format!("{}-{number}", self.start))
    }

    /// Moves a file or a directory to `removed/`, if it is there.
    pub(super) fn set_aside(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let aside = self.unused_path();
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

fn unlink(path: &Path, since: Clock, scarce: u64) {
    match free(path, since, scarce) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "cannot free removed data");
        }
        _ => {}
    }
}

fn free(path: &Path, since: Clock, scarce: u64) -> io::Result<()> {
    let facts = fs::symlink_metadata(path)?;
    if facts.is_dir() {
        file::names(path)?.iter().for_each(|name| unlink(&path.join(name), since, scarce));
        return fs::remove_dir(path);
    }
    if facts.len() > Pace::GENTLE.step && is_ours_alone(&facts) {
        // What cannot be cut is freed in one step.
        let _ = shorten(path, facts.len(), since, scarce);
    }
    Pace::URGENT.run(|| fs::remove_file(path))
}

/// Cuts a file of `len` bytes to nothing. Steps that would zero spliced pages are skipped.
fn shorten(path: &Path, mut len: u64, since: Clock, scarce: u64) -> io::Result<()> {
    let file = spliced::open_evicted(path)?;
    while len > 0 {
        let disk = rustix::fs::fstatvfs(&file)?;
        let pace = Pace::of(since.running(), disk.f_bavail.saturating_mul(disk.f_frsize), scarce);
        len = (len - 1) / pace.step * pace.step;
        pace.run(|| spliced::try_truncate(&file, len).map(drop))?;
    }
    Ok(())
}

/// Whether it is a file that has no other name, as one in a backup of hard links.
pub(super) fn is_ours_alone(facts: &fs::Metadata) -> bool {
    facts.is_file() && facts.nlink() == 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::spliced::tests::Unread;
    use crate::testdir::TestDir;

    #[test]
    fn steps_are_small_until_time_or_space_runs_out() {
        for (seconds, free, expected) in [
            (0, 500, Pace::GENTLE),
            (9, 125, Pace::GENTLE),
            (30, 500, Pace { step: 1 << 20, ..Pace::GENTLE }),
            (70, 500, Pace::URGENT),
            (u64::MAX, 500, Pace::URGENT),
            (0, 124, Pace::URGENT),
        ] {
            let pace = Pace::of(Duration::from_secs(seconds), free, 125);
            assert_eq!(pace, expected, "after {seconds} s, {free} free");
        }
    }

    #[test]
    fn what_has_another_name_keeps_its_bytes() {
        const LEN: u64 = 3 * Pace::URGENT.step;
        let dir = TestDir::new();
        let [gone, linked, target] = ["gone", "linked", "target"].map(|name| dir.path().join(name));
        fs::create_dir(&gone).expect("made");
        for path in [&gone.join("plain"), &linked, &target] {
            fs::File::create(path).and_then(|file| file.set_len(LEN)).expect("made");
        }
        fs::hard_link(&linked, gone.join("hard")).expect("linked");
        std::os::unix::fs::symlink(&target, gone.join("soft")).expect("linked");
        free(&gone, Clock::start(), 0).expect("freed");
        let lengths = [gone, linked, target].map(|path| fs::metadata(path).ok().map(|f| f.len()));
        assert_eq!(lengths, [None, Some(LEN), Some(LEN)]);
    }

    #[test]
    fn spliced_pages_keep_their_bytes() {
        const LEN: u64 = 16 << 20;
        let dir = TestDir::new();
        let path = dir.path().join("segment");
        for at in [0, LEN / 2 + Pace::GENTLE.step - 100, LEN - Pace::GENTLE.step] {
            let unread = Unread::of_new_file(&path, LEN as usize, at);
            free(&path, Clock::start(), 0).expect("freed");
            assert_eq!((unread.changed_bytes(), path.exists()), (0, false), "at {at}");
        }
    }
}
