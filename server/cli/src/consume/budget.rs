//! What reading may take. In the console, many commands share the memory of one process.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, TryLockError};
use std::thread;
use std::time::{Duration, Instant};

use corelog_client::fetch::unread;
use corelog_core::record::compress::{DecompressError, MAX_DECOMPRESSED};
use corelog_core::record::{BatchHeader, Records, RecordsError};

use crate::embedded;
use crate::failure::Failure;

/// What the console's commands divide among them for their fetches, and the bounds of a share.
const SHARED_BYTES: usize = 48 << 20;
const LEAST_SHARE: usize = 1 << 20;
const LARGEST_SHARE: usize = 12 << 20;
/// Lines that a merge keeps at a terminal.
const KEPT_BYTES: usize = 16 << 20;
/// What any command in the console may decompress a batch to.
const ORDINARY_BYTES: u64 = 4 << 20;
/// What one command at a time may. A growing buffer doubles, and this fits into 64 MiB.
const LARGE_BYTES: u64 = 60 << 20;
/// How long a command waits for its turn with a large batch.
const PATIENCE: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

static LARGE_BATCH: Mutex<()> = Mutex::new(());
static READERS: AtomicUsize = AtomicUsize::new(0);

/// Counts a command among those that share the memory, until the command ends.
pub(super) struct Membership(());

impl Membership {
    pub(super) fn new() -> Membership {
        READERS.fetch_add(1, Ordering::Relaxed);
        Membership(())
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        READERS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The records of a batch, and the right to hold so many bytes.
pub(super) struct Opened<'a> {
    /// `None` if the batch has nothing to print.
    pub(super) records: Option<Records<'a>>,
    _turn: Option<MutexGuard<'static, ()>>,
}

/// `None` at a terminal.
fn share() -> Option<usize> {
    let share = SHARED_BYTES / READERS.load(Ordering::Relaxed).max(1);
    embedded::current().map(|_| share.clamp(LEAST_SHARE, LARGEST_SHARE))
}

/// The most bytes that the next round of fetches asks all leaders for.
pub(super) fn round_bytes() -> i32 {
    share().and_then(|share| i32::try_from(share).ok()).unwrap_or(i32::MAX)
}

/// The most bytes of lines that a merge keeps of all partitions.
pub(super) fn kept_bytes() -> usize {
    share().map_or(KEPT_BYTES, |share| share / 2)
}

/// Fails like a closed pipe once the console has cancelled the command.
pub(super) fn check_cancelled() -> Result<(), Failure> {
    match embedded::is_cancelled() {
        true => Err(Failure::Output(io::ErrorKind::BrokenPipe.into())),
        false => Ok(()),
    }
}

/// Decompresses a batch, unless the batch ends before `offset`. The error is the reason.
pub(super) fn open<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    offset: i64,
) -> Result<Opened<'a>, String> {
    match embedded::current() {
        Some(_) => open_shared(header, batch, offset, [ORDINARY_BYTES, LARGE_BYTES]),
        None => {
            Ok(Opened { records: unread(header, batch, offset, MAX_DECOMPRESSED)?, _turn: None })
        }
    }
}

fn open_shared<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    offset: i64,
    [ordinary, large]: [u64; 2],
) -> Result<Opened<'a>, String> {
    let too_large = |limit| RecordsError::Decompress(DecompressError::TooLarge { limit });
    match unread(header, batch, offset, ordinary) {
        Err(why) if why == too_large(ordinary).to_string() => {}
        other => return Ok(Opened { records: other?, _turn: None }),
    }
    let turn = await_turn().map_err(logged)?;
    match unread(header, batch, offset, large) {
        Err(why) if why == too_large(large).to_string() => Err(logged(format!(
            "it expands to more than the console's limit of {large} bytes; read it with `corelog \
             consume` at a terminal, or go on at offset {}",
            header.next_offset()
        ))),
        other => Ok(Opened { records: other?, _turn: Some(turn) }),
    }
}

fn logged(why: String) -> String {
    if !embedded::is_cancelled() {
        tracing::warn!(why, "refused a batch in the console");
    }
    why
}

fn await_turn() -> Result<MutexGuard<'static, ()>, String> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE && check_cancelled().is_ok() {
        match LARGE_BATCH.try_lock() {
            Ok(turn) => return Ok(turn),
            Err(TryLockError::Poisoned(turn)) => return Ok(turn.into_inner()),
            Err(TryLockError::WouldBlock) => thread::sleep(POLL),
        }
    }
    Err("it is large, and the console is busy with another large batch; try again".to_owned())
}

#[cfg(test)]
mod tests {
    use corelog_core::record::{BatchBuilder, Codec, NewRecord};

    use super::*;

    #[test]
    fn a_large_batch_takes_the_turn_and_a_huge_one_is_refused() {
        for (len, has_turn) in [(500, Some(false)), (5000, Some(true)), (50_000, None)] {
            let mut builder = BatchBuilder::new(Codec::Zstd);
            builder.append(NewRecord { value: Some(&vec![0; len]), ..Default::default() });
            let batch = builder.build().expect("small");
            let header = BatchHeader::parse(&batch).expect("whole");
            match open_shared(&header, &batch, 0, [1000, 10_000]) {
                Ok(opened) => {
                    assert!(opened.records.is_some());
                    assert_eq!(Some(LARGE_BATCH.try_lock().is_err()), has_turn, "{len}");
                }
                Err(why) => assert!(has_turn.is_none() && why.ends_with("offset 1"), "{why}"),
            }
        }
    }
}
