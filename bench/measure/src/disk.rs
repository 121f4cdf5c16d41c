//! Measures a disk without a broker: synced overwrites and sequential I/O in a scratch file.
//!
//! A durable write is an aligned O_DIRECT|O_DSYNC write over blocks that are already on the disk.
//! A broker has no cheaper way to make a record durable.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::num::NonZeroU64;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::panic::resume_unwind;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::thread::set_current_timer_slack;

use crate::latencies::Latencies;
use crate::random::xorshift;
use crate::schedule::Schedule;
use crate::units::mb_per_second;

/// The alignment of O_DIRECT memory, positions and lengths.
const BLOCK: usize = 4096;
/// The size of a sequential write or read.
const PIECE: usize = 1 << 20;
/// The numbers of concurrent writes among which bytes in flight are divided.
const WRITERS: [u64; 3] = [1, 2, 4];

/// A file of synced zeros. It has no name, so it is gone when the process ends in any way.
#[derive(Debug)]
pub struct Scratch {
    file: File,
    bytes: u64,
}

/// MB/s of a sequential write and read, with one and with four pieces in flight.
#[derive(Clone, Copy, Debug)]
pub struct Bandwidth {
    /// Includes a sync after the writes.
    pub write: [f64; 2],
    /// Bypasses the page cache.
    pub read: [f64; 2],
}

impl Bandwidth {
    /// The faster of the two writes.
    pub fn best_write(&self) -> f64 {
        self.write[0].max(self.write[1])
    }

    /// The faster of the two reads.
    pub fn best_read(&self) -> f64 {
        self.read[0].max(self.read[1])
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Read,
    Write,
}

impl Scratch {
    /// Creates a file of `bytes`, and at least 1 MiB, in `dir`.
    ///
    /// # Errors
    /// The directory is not writable, or the disk is full.
    pub fn zeroed(dir: &Path, bytes: u64) -> io::Result<Scratch> {
        static CREATED: AtomicU64 = AtomicU64::new(0);
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let path = dir.join(format!("corelog-bench-{}-{number}.raw", std::process::id()));
        let file = File::create_new(&path)?;
        fs::remove_file(&path)?;
        let bytes = bytes.max(PIECE as u64);
        let zeros = vec![0; PIECE];
        for at in (0..bytes).step_by(PIECE) {
            let left = usize::try_from(bytes - at).unwrap_or(PIECE).min(PIECE);
            file.write_all_at(&zeros[..left], at)?;
        }
        file.sync_all()?;
        Ok(Scratch { file, bytes })
    }

    /// Times up to `writes` durable 4 KiB writes, back to back or at `rate` a second, for at most
    /// `limit`.
    ///
    /// # Errors
    /// A write fails, or the file system lacks O_DIRECT.
    pub fn durable_writes(
        &self,
        writes: u64,
        rate: Option<u32>,
        limit: Duration,
    ) -> io::Result<Latencies> {
        let file = self.open(libc::O_DIRECT | libc::O_DSYNC)?;
        set_current_timer_slack(NonZeroU64::new(1))?;
        write_blocks(&file, self.bytes / BLOCK as u64, writes, rate, limit)
    }

    /// Writes and reads the whole file twice each. A pass ends early after `limit`.
    ///
    /// # Errors
    /// As [`Scratch::durable_writes`].
    pub fn bandwidth(&self, limit: Duration) -> io::Result<Bandwidth> {
        let file = self.open(libc::O_DIRECT)?;
        let run = |depth, direction| in_sequence(&file, self.bytes, depth, direction, limit);
        Ok(Bandwidth {
            write: [run(1, Direction::Write)?, run(4, Direction::Write)?],
            read: [run(1, Direction::Read)?, run(4, Direction::Read)?],
        })
    }

    /// The MB/s of durable writes with `in_flight` bytes outstanding: the best of one, two and four
    /// concurrent writes, each tried for `time`. Padding to whole blocks does not count.
    ///
    /// # Errors
    /// As [`Scratch::durable_writes`], or the file is smaller than the bytes in flight.
    pub fn durable_throughput(&self, in_flight: u64, time: Duration) -> io::Result<f64> {
        let file = self.open(libc::O_DIRECT | libc::O_DSYNC)?;
        divisions(in_flight).try_fold(0.0, |best: f64, (writers, payload)| {
            let start = Instant::now();
            let writes = overwrite(&file, self.bytes, writers, payload, time)?;
            Ok(best.max(mb_per_second(writes * payload, start.elapsed())))
        })
    }

    /// The flags are libc's: rustix's DSYNC has the bits of O_SYNC.
    fn open(&self, flags: i32) -> io::Result<File> {
        let path = format!("/proc/self/fd/{}", self.file.as_raw_fd());
        OpenOptions::new().read(true).write(true).custom_flags(flags).open(path)
    }
}

fn write_blocks(
    file: &File,
    blocks: u64,
    writes: u64,
    rate: Option<u32>,
    limit: Duration,
) -> io::Result<Latencies> {
    let mut buffer = Aligned::noise(BLOCK);
    let mut latencies = Latencies::new();
    let start = Instant::now();
    for number in (0..writes).take_while(|number| *number == 0 || start.elapsed() < limit) {
        if let Some(rate) = rate {
            let due = Schedule { start, rate, connections: 1, place: 0 }.due(number);
            thread::sleep(due.saturating_duration_since(Instant::now()));
        }
        buffer.bytes()[..8].copy_from_slice(&number.to_be_bytes());
        let before = Instant::now();
        file.write_all_at(buffer.bytes(), (number % blocks) * BLOCK as u64)?;
        latencies.record(before.elapsed());
    }
    Ok(latencies)
}

fn in_sequence(
    file: &File,
    bytes: u64,
    depth: u64,
    direction: Direction,
    limit: Duration,
) -> io::Result<f64> {
    let next = AtomicU64::new(0);
    let start = Instant::now();
    let pieces = in_parallel(depth, |_| {
        let (mut buffer, mut done) = (Aligned::noise(PIECE), 0);
        while done == 0 || start.elapsed() < limit {
            let at = next.fetch_add(PIECE as u64, Ordering::Relaxed);
            if at + PIECE as u64 > bytes {
                break;
            }
            match direction {
                Direction::Write => file.write_all_at(buffer.bytes(), at)?,
                Direction::Read => file.read_exact_at(buffer.bytes(), at)?,
            }
            done += 1;
        }
        Ok(done)
    })?;
    if direction == Direction::Write {
        file.sync_data()?;
    }
    Ok(mb_per_second(pieces * PIECE as u64, start.elapsed()))
}

/// Numbers of writers with the bytes of each. A share is never smaller than a block.
fn divisions(in_flight: u64) -> impl Iterator<Item = (u64, u64)> {
    let all = WRITERS.into_iter().map(move |writers| (writers, in_flight / writers));
    all.filter(|&(writers, payload)| writers == 1 || payload >= BLOCK as u64)
}

/// Each writer goes round its own part of the file for `time`. Returns the number of writes.
fn overwrite(
    file: &File,
    bytes: u64,
    writers: u64,
    payload: u64,
    time: Duration,
) -> io::Result<u64> {
    let len = payload.max(1).next_multiple_of(BLOCK as u64);
    let slots = bytes / writers / len;
    if slots == 0 {
        return Err(io::Error::other("the scratch file is smaller than the bytes in flight"));
    }
    let start = Instant::now();
    in_parallel(writers, |writer| {
        let (mut buffer, mut done) = (Aligned::noise(len as usize), 0);
        while done == 0 || start.elapsed() < time {
            file.write_all_at(buffer.bytes(), (writer * slots + done % slots) * len)?;
            done += 1;
        }
        Ok(done)
    })
}

/// Runs `work` on each of `threads` numbered threads, and adds up the results.
fn in_parallel(threads: u64, work: impl Fn(u64) -> io::Result<u64> + Sync) -> io::Result<u64> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|nth| scope.spawn(move || work(nth))).collect();
        let joined = threads.into_iter().map(thread::ScopedJoinHandle::join);
        joined.map(|result| result.unwrap_or_else(|panic| resume_unwind(panic))).sum()
    })
}

/// Memory that O_DIRECT accepts.
struct Aligned {
    memory: Vec<u8>,
    start: usize,
    len: usize,
}

impl Aligned {
    /// `len` bytes that no device can compress.
    fn noise(len: usize) -> Aligned {
        let mut state = 0x9e37_79b9_7f4a_7c15_u64;
        let mut memory = vec![0; len + BLOCK];
        for word in memory.as_chunks_mut::<8>().0 {
            *word = xorshift(&mut state).to_le_bytes();
        }
        let start = memory.as_ptr().align_offset(BLOCK);
        Aligned { memory, start, len }
    }

    fn bytes(&mut self) -> &mut [u8] {
        &mut self.memory[self.start..self.start + self.len]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without O_DIRECT, which the temporary directory may lack.
    fn scratch() -> File {
        Scratch::zeroed(&std::env::temp_dir(), 0).and_then(|file| file.open(0)).expect("a file")
    }

    fn word_at(file: &File, at: u64) -> u64 {
        let mut word = [0; 8];
        file.read_exact_at(&mut word, at).expect("readable");
        u64::from_be_bytes(word)
    }

    #[test]
    fn memory_is_aligned_and_not_uniform() {
        for len in [BLOCK, PIECE] {
            let mut memory = Aligned::noise(len);
            assert_eq!((memory.bytes().len(), memory.bytes().as_ptr().addr() % BLOCK), (len, 0));
            let zeros = memory.bytes().iter().filter(|byte| **byte == 0).count();
            assert!(zeros * 64 < len, "{zeros}");
        }
    }

    #[test]
    fn writes_go_round_the_file_and_are_all_counted() {
        let file = scratch();
        let latencies = write_blocks(&file, 3, 5, Some(10_000), Duration::MAX).expect("a disk");
        assert_eq!(latencies.count(), 5);
        assert_eq!([0, 1, 2, 3].map(|block| word_at(&file, block * BLOCK as u64)), [3, 4, 2, 0]);
        assert_eq!(write_blocks(&file, 3, 5, None, Duration::ZERO).expect("a disk").count(), 1);
    }

    #[test]
    fn bytes_in_flight_are_divided_into_whole_blocks_or_not_at_all() {
        for (in_flight, expected) in [
            (1360, &[(1, 1360)][..]),
            (10_000, &[(1, 10_000), (2, 5000)]),
            (512_000, &[(1, 512_000), (2, 256_000), (4, 128_000)]),
        ] {
            assert_eq!(divisions(in_flight).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn writers_overwrite_separate_parts_and_never_grow_the_file() {
        let (file, bytes) = (scratch(), PIECE as u64);
        assert_eq!(overwrite(&file, bytes, 2, 5000, Duration::ZERO).expect("a disk"), 2);
        let written = [0, 4096, 8192, bytes / 2].map(|at| word_at(&file, at) != 0);
        assert_eq!(written, [true, true, false, true]);
        overwrite(&file, bytes, 4, 200_000, Duration::from_millis(20)).expect("a disk");
        assert!(overwrite(&file, bytes, 1, bytes + 1, Duration::ZERO).is_err());
        assert_eq!(file.metadata().expect("a file").len(), bytes);
    }

    #[test]
    fn the_file_has_no_name() {
        let dir = std::env::temp_dir().join(format!("corelog-bench-raw-{}", std::process::id()));
        fs::create_dir(&dir).expect("a directory");
        let _scratch = Scratch::zeroed(&dir, 0).expect("a file");
        fs::remove_dir(&dir).expect("nothing is in it");
    }
}
