//! A bounded queue of log lines with a thread that writes them, so that no core ever waits for
//! whoever reads standard error. When the queue is full lines are dropped and counted, and the
//! count is written as soon as there is room again.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender, TrySendError};
use std::thread;
use std::time::{Duration, Instant};

use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};

use super::recent_lines::Rank;

/// How long the process waits for lines to be written before it ends.
const FLUSH_TIME: Duration = Duration::from_secs(1);

enum Item {
    Line(Vec<u8>, Option<Rank>),
    /// Wants to know when all before it is written.
    Mark(SyncSender<()>),
}

/// Puts lines into the queue. One `write` is one line; it never blocks and never fails.
#[derive(Clone)]
pub(super) struct LogLines {
    queue: SyncSender<Item>,
    dropped: Arc<AtomicU64>,
    /// That of its lines among the recent ones; `None` if they are not kept there.
    rank: Option<Rank>,
}

/// Writes what is queued, for a second at most, when it is dropped.
pub(super) struct Flush(LogLines);

/// Makes a line of a warning of the queue itself.
pub(super) type Warning = fn(&str) -> String;

/// Gets a line that has a rank, before the line is written.
pub(super) type Keep = fn(Rank, &[u8]);

/// Starts the thread. At most `capacity` lines wait.
pub(super) fn start(
    out: impl Write + Send + 'static,
    capacity: usize,
    warning: Warning,
    keep: Keep,
) -> (LogLines, Flush) {
    let (queue, items) = mpsc::sync_channel(capacity);
    let dropped = Arc::new(AtomicU64::new(0));
    let lines = LogLines { queue, dropped: Arc::clone(&dropped), rank: None };
    thread::spawn(move || write_lines(&items, out, &dropped, warning, keep));
    (lines.clone(), Flush(lines))
}

impl LogLines {
    /// The same queue, for lines of this rank.
    pub(super) fn ranked(&self, rank: Option<Rank>) -> LogLines {
        LogLines { rank, ..self.clone() }
    }

    /// Waits until what is queued is written, for so long at most.
    pub(super) fn wait_until_written(&self, patience: Duration) {
        let deadline = Instant::now() + patience;
        let (mark, written) = mpsc::sync_channel(1);
        while let Err(TrySendError::Full(_)) = self.queue.try_send(Item::Mark(mark.clone())) {
            if Instant::now() > deadline {
                return;
            }
            thread::sleep(Duration::from_millis(1));
        }
        let _ = written.recv_timeout(deadline.saturating_duration_since(Instant::now()));
    }
}

impl Flush {
    /// Where the lines go that it writes.
    pub(super) fn lines(&self) -> LogLines {
        self.0.clone()
    }
}

impl Write for LogLines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let item = Item::Line(line.to_vec(), self.rank);
        if let Err(TrySendError::Full(_)) = self.queue.try_send(item) {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Flush {
    fn drop(&mut self) {
        self.0.wait_until_written(FLUSH_TIME);
    }
}

/// Lines are lost if the output fails, for example a closed pipe.
fn write_lines(
    items: &Receiver<Item>,
    mut out: impl Write,
    dropped: &AtomicU64,
    warning: Warning,
    keep: Keep,
) {
    let mut write = |line: &[u8], rank: Option<Rank>| {
        if let Some(rank) = rank {
            keep(rank, line);
        }
        let _ = out.write_all(line);
    };
    for item in items {
        let mark = match item {
            Item::Line(line, rank) => {
                write(&line, rank);
                None
            }
            Item::Mark(mark) => Some(mark),
        };
        let dropped = dropped.swap(0, Ordering::Relaxed);
        if dropped > 0 {
            let message = format!("{dropped} lines dropped: standard error is read too slowly");
            write(warning(&message).as_bytes(), Some(Rank::Warning));
        }
        if let Some(mark) = mark {
            // Whoever waits may have given up.
            let _ = mark.try_send(());
        }
    }
}

/// A [`Warning`] as text.
pub(super) fn text_warning(message: &str) -> String {
    format!("{}  WARN {message}\n", time())
}

/// The time, as lines have it.
pub(super) fn time() -> String {
    let mut time = String::new();
    // Writing to a string does not fail.
    let _ = SystemTime.format_time(&mut Writer::new(&mut time));
    time
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    /// Takes a line for each permit, and says when it begins to wait for one.
    struct Gate {
        waiting: SyncSender<()>,
        permits: Receiver<()>,
        taken: Arc<Mutex<Vec<u8>>>,
    }

    impl Write for Gate {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let _ = self.waiting.try_send(());
            let _ = self.permits.recv();
            self.taken.lock().expect("lock").extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_reader_that_stalls_costs_lines_and_their_number_is_told() {
        let (waiting, waits) = mpsc::sync_channel(1);
        let (permit, permits) = mpsc::channel();
        let taken = Arc::new(Mutex::new(Vec::new()));
        let (mut lines, flush) =
            start(Gate { waiting, permits, taken: taken.clone() }, 2, text_warning, |_, _| {});
        lines.write_all(b"written\n").expect("never fails");
        waits.recv().expect("the thread holds the first line");
        for line in ["kept 1\n", "kept 2\n", "lost\n", "lost\n", "lost\n"] {
            lines.write_all(line.as_bytes()).expect("never fails");
        }
        drop(permit);
        drop(flush);
        let text = String::from_utf8(taken.lock().expect("lock").clone()).expect("UTF-8");
        let told: Vec<&str> = text.lines().collect();
        assert_eq!([told[0], told[2], told[3]], ["written", "kept 1", "kept 2"], "{text}");
        let (time, told) = told[1].split_once("  ").expect("a time");
        assert!(time.starts_with("20") && time.ends_with('Z'), "{time}");
        assert_eq!(told, "WARN 3 lines dropped: standard error is read too slowly");
    }

    #[test]
    fn the_end_does_not_wait_for_a_reader_forever() {
        let (waiting, waits) = mpsc::sync_channel(1);
        let (permit, permits) = mpsc::channel();
        let (mut lines, flush) =
            start(Gate { waiting, permits, taken: Arc::default() }, 1, text_warning, |_, _| {});
        lines.write_all(b"stuck\n").expect("never fails");
        waits.recv().expect("the thread holds the line");
        lines.write_all(b"queued\n").expect("never fails");
        let before = Instant::now();
        drop(flush);
        // The reader is still blocked, so the flush has given up.
        assert!(before.elapsed() >= FLUSH_TIME);
        drop(permit);
    }
}
