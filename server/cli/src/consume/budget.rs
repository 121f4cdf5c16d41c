//! What reading may take. In the console, many commands share the memory of one process.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use corelog_client::fetch::unread;
use corelog_console::{Terminal, log_refusal};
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
/// How long a command may keep its turn if another waits. A slow browser could keep it for hours.
const LONGEST_TURN: Duration = Duration::from_secs(20);
const TOO_SLOW: &str = "The browser read a large batch too slowly while another command waited; \
                        try again, or use `corelog consume` at a terminal";
const POLL: Duration = Duration::from_millis(20);

static LARGE_BATCH: Mutex<()> = Mutex::new(());
/// The command that has `LARGE_BATCH`.
static HOLDER: Mutex<Option<Holder>> = Mutex::new(None);
/// The commands that wait for `LARGE_BATCH`, in order. Its holder would otherwise take it again.
static WAITING: Mutex<Vec<ThreadId>> = Mutex::new(Vec::new());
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

struct Holder {
    terminal: Arc<dyn Terminal>,
    since: Instant,
}

fn holder() -> MutexGuard<'static, Option<Holder>> {
    HOLDER.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The right to hold a large batch.
struct Turn {
    _lock: MutexGuard<'static, ()>,
}

impl Turn {
    fn new(lock: MutexGuard<'static, ()>) -> Turn {
        let since = Instant::now();
        *holder() = embedded::current().map(|it| Holder { terminal: it.terminal.clone(), since });
        Turn { _lock: lock }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *holder() = None;
    }
}

/// Cancels the holder if its turn is over at `now`.
fn evict(holder: &mut Option<Holder>, now: Instant) {
    if let Some(slow) = holder.take_if(|it| now.duration_since(it.since) >= LONGEST_TURN) {
        log_refusal(TOO_SLOW);
        slow.terminal.abort(TOO_SLOW);
    }
}

/// The records of a batch, and the right to hold so many bytes.
pub(super) struct Opened<'a> {
    /// `None` if the batch has nothing to print.
    pub(super) records: Option<Records<'a>>,
    _turn: Option<Turn>,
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

fn waiting() -> MutexGuard<'static, Vec<ThreadId>> {
    WAITING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn await_turn() -> Result<Turn, String> {
    let own = thread::current().id();
    waiting().push(own);
    let turn = poll_turn(own);
    waiting().retain(|other| *other != own);
    turn
}

fn poll_turn(own: ThreadId) -> Result<Turn, String> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE && check_cancelled().is_ok() {
        if waiting().first() == Some(&own) {
            match LARGE_BATCH.try_lock() {
                Ok(turn) => return Ok(Turn::new(turn)),
                Err(TryLockError::Poisoned(turn)) => return Ok(Turn::new(turn.into_inner())),
                Err(TryLockError::WouldBlock) => evict(&mut holder(), Instant::now()),
            }
        }
        thread::sleep(POLL);
    }
    Err("it is large, and the console is busy with another large batch; try again".to_owned())
}

#[cfg(test)]
mod tests {
    use corelog_console::{NoteKind, Progress};
    use corelog_core::record::{BatchBuilder, Codec, NewRecord};

    use super::*;

    /// For the tests that take the turn.
    static ALONE: Mutex<()> = Mutex::new(());

    struct Browser(Mutex<Option<&'static str>>);

    impl Terminal for Browser {
        fn write(&self, _: &[u8]) -> io::Result<()> {
            Ok(())
        }

        fn progress(&self, _: Progress) {}

        fn note(&self, _: NoteKind, _: &str) {}

        fn is_cancelled(&self) -> bool {
            self.0.lock().expect("no panic").is_some()
        }

        fn abort(&self, why: &'static str) {
            *self.0.lock().expect("no panic") = Some(why);
        }
    }

    #[test]
    fn a_waiting_command_ends_a_long_turn() {
        for (seconds, is_evicted) in [(0, false), (19, false), (20, true)] {
            let (browser, since) = (Arc::new(Browser(Mutex::new(None))), Instant::now());
            let mut holder = Some(Holder { terminal: browser.clone(), since });
            evict(&mut holder, since + Duration::from_secs(seconds));
            assert_eq!((browser.is_cancelled(), holder.is_none()), (is_evicted, is_evicted));
        }
    }

    #[test]
    fn a_waiting_command_goes_before_the_holders_next_batch() {
        let _alone = ALONE.lock().expect("no panic");
        let (first, turns) = (await_turn().expect("a turn"), AtomicUsize::new(0));
        let take = || {
            let _turn = await_turn().expect("a turn");
            turns.fetch_add(1, Ordering::Relaxed)
        };
        thread::scope(|scope| {
            scope.spawn(take);
            while waiting().is_empty() {
                thread::sleep(POLL);
            }
            drop(first);
            assert_eq!(take(), 1);
        });
    }

    #[test]
    fn a_large_batch_takes_the_turn_and_a_huge_one_is_refused() {
        let _alone = ALONE.lock().expect("no panic");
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
