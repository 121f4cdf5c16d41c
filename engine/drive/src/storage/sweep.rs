//! Freeing the space of what is removed, aside: unlinking a large file takes the file system's
//! time, and no barrier shall wait for it. What is removed disappears by a rename, at once; a
//! thread then unlinks it, and the next start what was left. It does so in steps, and rests behind
//! each: journal writes wait for the discards of a step, not of a gigabyte.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::io::{self, ErrorKind};
use std::mem;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;

use corelog_core::file::SegmentId;
use corelog_core::finding::{Finding, Findings};
use corelog_core::id::ShardId;
use corelog_core::io::setup::ShardLimits;
use corelog_os::cpu::{CoreId, pin_current_thread};
use corelog_os::file;

use crate::clock::Clock;
use crate::storage::layout::Layout;
use crate::storage::spliced;
use crate::storage::sweep_pace::{Backlog, Pace};

/// The backlog of each running thread, by its `removed/`.
static BACKLOGS: Mutex<BTreeMap<PathBuf, Backlog>> = Mutex::new(BTreeMap::new());

fn backlogs() -> MutexGuard<'static, BTreeMap<PathBuf, Backlog>> {
    BACKLOGS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Bytes of removed files that this process has yet to free.
#[must_use]
pub fn deletion_backlog_bytes() -> u64 {
    backlogs().values().map(Backlog::bytes).sum()
}

/// Adds a finding for each directory that frees space more slowly than files are removed.
pub fn find_deletion_backlog(findings: &mut Findings) {
    for (path, backlog) in backlogs().iter().filter(|(_, backlog)| backlog.is_behind()) {
        let (mib, path) = (backlog.bytes() >> 20, path.display());
        let problem = format!("deletion falls behind: its backlog in {path} is {mib} MiB");
        let remedy = "mount the disk without `discard`, and run fstrim regularly instead";
        findings.add(Finding::note("deletion_backlog", problem, remedy));
    }
}

/// With fewer bytes free, space matters more than speed or latency: twice as many as when producers
/// are refused.
pub(super) fn scarce_bytes(limits: &ShardLimits, directory_dirty_bytes: u64) -> u64 {
    limits.disk_reserve.saturating_add(directory_dirty_bytes).saturating_mul(2)
}

/// The [`disk_demand`](corelog_core::shard::Shard::disk_demand) of each shard of a directory.
#[derive(Debug, Default)]
pub(crate) struct Demands(Mutex<BTreeMap<ShardId, u64>>);

impl Demands {
    pub(crate) fn set(&self, shard: ShardId, bytes: u64) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(shard, bytes);
    }

    /// The free bytes beyond the largest demand. Demands are not summed, since a shard asks for the
    /// room of the whole directory's preallocations or compactions.
    pub(super) fn left_of(&self, free: u64) -> u64 {
        let demands = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        free.saturating_sub(demands.values().copied().max().unwrap_or(0))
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
    pub(crate) demands: Arc<Demands>,
}

impl Sweeper {
    /// Starts the thread; what an earlier run has left goes first. For `scarce` see
    /// [`scarce_bytes`].
    pub(crate) fn start(layout: &Layout, start: u32, scarce: u64) -> io::Result<Sweeper> {
        let removed = layout.removed();
        let (queue, work) = channel::<(PathBuf, Clock)>();
        for name in file::names(&removed)? {
            queue.send((removed.join(name), Clock::start())).expect("the receiver is here");
        }
        let cores = Arc::new(OnceLock::<Vec<CoreId>>::new());
        let placed = cores.clone();
        let mut worker = Worker::new(removed.clone(), work, scarce);
        let demands = worker.demands.clone();
        let sweep = move || {
            let mut is_pinned = false;
            while let Some(path) = worker.next_path() {
                if let Some(cores) = placed.get().filter(|_| !is_pinned) {
                    is_pinned = true;
                    if let Err(error) = pin_current_thread(cores) {
                        tracing::warn!(%error, "a helper thread runs on any core");
                    }
                }
                worker.unlink(&path);
            }
        };
        thread::Builder::new().name("corelog-sweep".to_owned()).spawn(sweep)?;
        Ok(Sweeper { removed, start, next: AtomicU64::new(0), cores, queue, demands })
    }

    /// Runs the thread on these cores, from its next file on. Called at most once.
    pub(crate) fn place(&self, cores: Vec<CoreId>) {
        self.cores.set(cores).expect("a sweeper is placed once");
    }

    /// Frees at once the files that an earlier run has left, such as its spares. Only for a start,
    /// when nobody uses a file in `removed/`.
    pub(super) fn free_leftovers(&self) {
        for name in file::names(&self.removed).unwrap_or_default() {
            let path = self.removed.join(name);
            if fs::symlink_metadata(&path).is_ok_and(|facts| is_ours_alone(&facts)) {
                // The thread unlinks the file, and reports a failure.
                let _ =
                    fs::File::options().write(true).open(&path).and_then(|file| file.set_len(0));
            }
        }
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
    pub(super) fn unused_path(&self) -> PathBuf {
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

/// The state of the thread.
struct Worker {
    removed: PathBuf,
    scarce: u64,
    demands: Arc<Demands>,
    arrivals: Receiver<(PathBuf, Clock)>,
    /// The arrivals that the backlog has counted, with their bytes.
    waiting: VecDeque<(PathBuf, Clock, u64)>,
    /// Of the path that is being freed: when it was removed, and its bytes in the backlog.
    since: Clock,
    left: u64,
    /// Runs since the backlog was last empty.
    busy: Clock,
    backlog: Backlog,
}

impl Worker {
    fn new(removed: PathBuf, arrivals: Receiver<(PathBuf, Clock)>, scarce: u64) -> Worker {
        let (waiting, backlog, now) = (VecDeque::new(), Backlog::default(), Clock::start());
        let demands = Arc::default();
        Worker {
            removed,
            scarce,
            demands,
            arrivals,
            waiting,
            since: now,
            left: 0,
            busy: now,
            backlog,
        }
    }

    /// Waits for the next path; `None` once the sweeper is dropped and all is freed.
    fn next_path(&mut self) -> Option<PathBuf> {
        self.backlog.freed(mem::take(&mut self.left));
        self.count_arrivals();
        if self.waiting.is_empty() {
            backlogs().remove(&self.removed);
            let first = self.arrivals.recv().ok()?;
            self.busy = first.1;
            self.count(first);
        }
        let path;
        (path, self.since, self.left) = self.waiting.pop_front()?;
        Some(path)
    }

    fn count_arrivals(&mut self) {
        while let Ok(arrival) = self.arrivals.try_recv() {
            self.count(arrival);
        }
    }

    fn count(&mut self, (path, since): (PathBuf, Clock)) {
        let bytes = size(&path);
        self.backlog.add(bytes, self.busy.running().saturating_sub(since.running()));
        self.waiting.push_back((path, since, bytes));
    }

    /// The pace of the next step.
    fn pace(&mut self) -> Pace {
        self.count_arrivals();
        self.backlog.set_age(self.since.running());
        backlogs().insert(self.removed.clone(), self.backlog);
        let disk = rustix::fs::statvfs(&self.removed);
        let free = disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        self.backlog.pace(self.demands.left_of(free) < self.scarce)
    }

    /// Runs a step that frees `bytes`, and rests for `rest` times as long.
    fn step(
        &mut self,
        bytes: u64,
        rest: u32,
        step: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let clock = Clock::start();
        step()?;
        let bytes = bytes.min(self.left);
        self.left -= bytes;
        self.backlog.freed(bytes);
        thread::sleep(clock.running() * rest);
        Ok(())
    }

    fn unlink(&mut self, path: &Path) {
        match self.free(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                tracing::warn!(path = %path.display(), %error, "cannot free removed data");
            }
            _ => {}
        }
    }

    fn free(&mut self, path: &Path) -> io::Result<()> {
        let facts = fs::symlink_metadata(path)?;
        if facts.is_dir() {
            file::names(path)?.iter().for_each(|name| self.unlink(&path.join(name)));
            return fs::remove_dir(path);
        }
        let mut len = facts.len();
        if len > Pace::GENTLE.step && is_ours_alone(&facts) {
            // What cannot be cut is freed in one step.
            let _ = self.shorten(path, &mut len);
        }
        let rest = self.pace().rest.min(1);
        self.step(len, rest, || fs::remove_file(path))
    }

    /// Cuts a file of `len` bytes to nothing. Steps that would zero spliced pages are skipped.
    fn shorten(&mut self, path: &Path, len: &mut u64) -> io::Result<()> {
        let file = spliced::open_evicted(path)?;
        while *len > 0 {
            let Pace { step, rest } = self.pace();
            let shorter = (*len - 1) / step * step;
            self.step(*len - shorter, rest, || spliced::try_truncate(&file, shorter).map(drop))?;
            *len = shorter;
        }
        Ok(())
    }
}

/// The bytes of a file, or of all files below a directory.
fn size(path: &Path) -> u64 {
    match fs::symlink_metadata(path) {
        Ok(facts) if facts.is_dir() => {
            let names = file::names(path).unwrap_or_default();
            names.iter().map(|name| size(&path.join(name))).fold(0, u64::saturating_add)
        }
        facts => facts.map_or(0, |facts| facts.len()),
    }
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

    fn free(path: &Path) -> io::Result<()> {
        Worker::new(path.parent().expect("a directory").to_owned(), channel().1, 0).free(path)
    }

    #[test]
    fn the_backlog_is_reported_until_it_is_freed() {
        let (dir, (queue, arrivals)) = (TestDir::new(), channel());
        let mut worker = Worker::new(dir.path().to_owned(), arrivals, 0);
        fs::create_dir(dir.path().join("b")).expect("made");
        for (file, removed) in [("a", "a"), ("b/a", "b"), ("b/b", "missing")] {
            fs::write(dir.path().join(file), [1; 100]).expect("made");
            queue.send((dir.path().join(removed), Clock::start())).expect("sent");
        }
        drop(queue);
        let mut reported = Vec::new();
        while let Some(path) = worker.next_path() {
            worker.pace();
            reported.push(backlogs()[dir.path()].bytes());
            worker.unlink(&path);
        }
        assert_eq!(reported, [300, 200, 0]);
        assert!(!backlogs().contains_key(dir.path()));
    }

    #[test]
    fn space_that_a_shard_demands_is_freed_at_full_pace() {
        let dir = TestDir::new();
        let mut worker = Worker::new(dir.path().to_owned(), channel().1, 1);
        for (demand, is_full) in [(u64::MAX, true), (0, false)] {
            worker.demands.set(ShardId(1), demand);
            assert_eq!(worker.pace() == Pace::FULL, is_full, "{demand}");
        }
    }

    #[test]
    fn only_the_largest_demand_counts() {
        let demands = Demands::default();
        for (shard, bytes, left) in [(0, 30, 70), (1, 40, 60), (2, 200, 0), (2, 0, 60)] {
            demands.set(ShardId(shard), bytes);
            assert_eq!(demands.left_of(100), left, "{bytes} of shard {shard}");
        }
    }

    #[test]
    fn leftovers_are_freed_at_once_unless_they_have_another_name() {
        let dir = TestDir::new();
        let layout = Layout::new(dir.path());
        fs::create_dir_all(layout.removed()).expect("made");
        let sweeper = Sweeper::start(&layout, 1, 0).expect("started");
        let paths = ["spare", "linked"].map(|name| layout.removed().join(name));
        paths.iter().try_for_each(|path| fs::write(path, [1; 100])).expect("made");
        fs::hard_link(&paths[1], dir.path().join("backup")).expect("linked");
        sweeper.free_leftovers();
        assert_eq!(paths.map(|path| size(&path)), [0, 100]);
    }

    #[test]
    fn what_has_another_name_keeps_its_bytes() {
        const LEN: u64 = 3 * Pace::FULL.step;
        let dir = TestDir::new();
        let [gone, linked, target] = ["gone", "linked", "target"].map(|name| dir.path().join(name));
        fs::create_dir(&gone).expect("made");
        for path in [&gone.join("plain"), &linked, &target] {
            fs::File::create(path).and_then(|file| file.set_len(LEN)).expect("made");
        }
        fs::hard_link(&linked, gone.join("hard")).expect("linked");
        std::os::unix::fs::symlink(&target, gone.join("soft")).expect("linked");
        free(&gone).expect("freed");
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
            free(&path).expect("freed");
            assert_eq!((unread.changed_bytes(), path.exists()), (0, false), "at {at}");
        }
    }
}
