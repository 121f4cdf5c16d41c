//! Writes zeroed files while nobody else uses the disk.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use corelog_core::id::Instant;
use corelog_os::aligned::AlignedBuf;
use corelog_os::file::{self, Access, Existence};
use rustix::fs::{major, minor};

/// Bytes of a write. A stop, or a producer that comes back, waits for one at most.
const WRITE_BYTES: u64 = 1 << 20;

/// Bytes of file system metadata that the sync of such a write may add.
const SYNC_BYTES: u64 = 16 << 10;

/// Writes in one go.
const WRITES: usize = 64;

/// A disk is idle if others have moved no more bytes in at least so many milliseconds.
const IDLE_BYTES: u64 = 256 << 10;
const IDLE_MS: u64 = 500;

/// A zeroed file that is being written.
pub(super) struct Draft {
    pub(super) path: PathBuf,
    pub(super) len: u64,
    pub(super) written: u64,
}

/// The traffic of a directory's disk. One for all of its shards.
pub(crate) struct IdleDisk {
    /// The device's counters. Without them, those of this process count.
    stat: PathBuf,
    last: Option<(Instant, u64)>,
}

impl IdleDisk {
    pub(crate) fn of(root: &Path) -> IdleDisk {
        let device = fs::metadata(root).map_or(0, |facts| facts.dev());
        IdleDisk::new(format!("/sys/dev/block/{}:{}/stat", major(device), minor(device)).into())
    }

    pub(super) fn new(stat: PathBuf) -> IdleDisk {
        IdleDisk { stat, last: None }
    }

    /// Bytes that were read and written so far.
    fn traffic(&self) -> Option<u64> {
        // The words with the sectors read and written, or with `read_bytes` and `write_bytes`.
        let sources = [(&*self.stat, [2, 6], 512), (Path::new("/proc/self/io"), [9, 11], 1)];
        sources.into_iter().find_map(|(path, words, unit)| {
            let text = fs::read_to_string(path).ok()?;
            let number = |at| text.split_whitespace().nth(at)?.parse::<u64>().ok();
            Some((number(words[0])? + number(words[1])?) * unit)
        })
    }

    /// Continues a file if the disk has been idle since the last call, and while it stays so. A
    /// complete file is synced. No write begins once `is_stopping` is set.
    pub(super) fn fill(
        &mut self,
        draft: &mut Draft,
        now: Instant,
        is_stopping: &AtomicBool,
    ) -> io::Result<()> {
        match self.last {
            Some((at, _)) if now.ms_since(at) < IDLE_MS => return Ok(()),
            Some((_, before)) if self.is_idle(before) => self.write(draft, before, is_stopping)?,
            _ => {}
        }
        self.last = self.traffic().map(|bytes| (now, bytes));
        Ok(())
    }

    fn is_idle(&self, known_bytes: u64) -> bool {
        self.traffic().is_some_and(|bytes| bytes <= known_bytes + IDLE_BYTES)
    }

    fn write(
        &self,
        draft: &mut Draft,
        mut known_bytes: u64,
        is_stopping: &AtomicBool,
    ) -> io::Result<()> {
        let existence = if draft.written == 0 { Existence::Either } else { Existence::Present };
        let file = file::open(&draft.path, Access::WriteDirect, existence)?;
        let zeros = AlignedBuf::zeroed(WRITE_BYTES as usize);
        if draft.written == 0 {
            file::allocate_extending(&file, 0, draft.len)?;
        }
        for _ in 0..WRITES {
            if is_stopping.load(Ordering::Relaxed) {
                break;
            }
            let step = WRITE_BYTES.min(draft.len - draft.written);
            file::write_all_at(&file, &zeros[..step as usize], draft.written)?;
            // Otherwise the next commit's flush would pay for all zeros in the device's cache.
            file::sync_data(&file)?;
            draft.written += step;
            known_bytes += step + SYNC_BYTES;
            if draft.written == draft.len || !self.is_idle(known_bytes) {
                break;
            }
        }
        Ok(())
    }
}
