//! What happened in each second of a run: counted by every thread for itself, gathered once a
//! second by the thread that waits for them, and told at once where somebody looks on.

use std::convert::Infallible;
use std::io::{self, IsTerminal};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use corelog_measure::latencies::Latencies;
use corelog_measure::report::Second;

const SECOND: Duration = Duration::from_secs(1);
/// A second that ended by so much too early was whole: nothing was due any more.
const NEARLY: Duration = Duration::from_millis(50);

#[derive(Debug)]
struct Count {
    latencies: Latencies,
    bytes: u64,
    errors: u64,
}

impl Count {
    fn new() -> Count {
        Count { latencies: Latencies::coarse(), bytes: 0, errors: 0 }
    }

    /// Takes all of `other`, and leaves nothing in it.
    fn take(&mut self, other: &mut Count) {
        self.latencies.merge(&other.latencies);
        self.bytes += other.bytes;
        self.errors += other.errors;
        other.clear();
    }

    fn clear(&mut self) {
        self.latencies.clear();
        (self.bytes, self.errors) = (0, 0);
    }

    fn second(&self, number: u32) -> Second {
        Second::new(number, &self.latencies, self.bytes)
    }
}

/// Where one thread counts.
#[derive(Clone, Debug)]
pub(crate) struct Recorder(Arc<Mutex<Count>>);

impl Recorder {
    /// One that nobody gathers from, or will later.
    pub(crate) fn new() -> Recorder {
        Recorder(Arc::new(Mutex::new(Count::new())))
    }

    /// An answer that came now.
    pub(crate) fn answer(&self, latency: Duration, bytes: u64) {
        self.with(|count| {
            count.latencies.record(latency);
            count.bytes += bytes;
        });
    }

    /// A refusal that came now.
    pub(crate) fn error(&self) {
        self.with(|count| count.errors += 1);
    }

    fn with<T>(&self, work: impl FnOnce(&mut Count) -> T) -> T {
        // Counting does not panic halfway.
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Whether the seconds of a run are told while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// To the terminal behind standard error, if it is one.
    Shown,
    Quiet,
}

impl Progress {
    fn tell(self, second: &Second, errors: u64) {
        if self == Progress::Shown && io::stderr().is_terminal() {
            eprintln!("{}", line(second, errors));
        }
    }
}

fn line(second: &Second, errors: u64) -> String {
    let megabytes = second.bytes as f64 / 1e6;
    format!(
        "{:>5} s {:>9}/s {megabytes:>9.1} MB/s  p50 {:>9.3} ms  p99 {:>9.3} ms  errors {errors}",
        second.at_ms / 1000,
        second.events,
        second.p50_us / 1e3,
        second.p99_us / 1e3,
    )
}

/// Gathers from `recorders` each second after `start`, until all senders to `over` are gone, and
/// tells of the whole seconds. What was counted before `start` is thrown away; `begin` is called
/// then.
pub(crate) fn watch(
    recorders: &[Recorder],
    start: Instant,
    over: &Receiver<Infallible>,
    progress: Progress,
    begin: impl FnOnce(),
) -> Vec<Second> {
    let mut told = Vec::new();
    let lasts_until = |time: Instant| {
        let left = time.saturating_duration_since(Instant::now());
        matches!(over.recv_timeout(left), Err(RecvTimeoutError::Timeout))
    };
    if !lasts_until(start) {
        return told;
    }
    recorders.iter().for_each(|recorder| recorder.with(Count::clear));
    begin();
    let mut goes_on = true;
    for number in 1.. {
        let end = start + SECOND * number;
        goes_on = goes_on && lasts_until(end);
        if !goes_on && Instant::now() + NEARLY < end {
            break;
        }
        let mut all = Count::new();
        recorders.iter().for_each(|recorder| recorder.with(|count| all.take(count)));
        let second = all.second(number);
        progress.tell(&second, all.errors);
        told.push(second);
    }
    told
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::thread;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn whole_seconds_are_told_with_what_happened_in_them() {
        let recorders = [Recorder::new(), Recorder::new()];
        let (running, over) = mpsc::channel::<Infallible>();
        recorders[0].answer(7 * MS, 7);
        let start = Instant::now() + 50 * MS;
        let seconds = thread::scope(|scope| {
            scope.spawn(|| {
                let _running = running;
                let at =
                    |time: Duration| thread::sleep((start + time).duration_since(Instant::now()));
                at(500 * MS);
                recorders[0].answer(MS, 100);
                recorders[1].answer(3000 * MS, 50);
                at(1500 * MS);
                recorders[1].answer(2 * MS, 25);
                recorders[1].error();
                at(2500 * MS);
                recorders[0].answer(MS, 1);
                at(2970 * MS);
            });
            watch(&recorders, start, &over, Progress::Quiet, || {})
        });
        let told: Vec<_> = seconds.iter().map(|s| (s.at_ms, s.events, s.bytes)).collect();
        assert_eq!(told, [(1000, 2, 150), (2000, 1, 25), (3000, 1, 1)]);
        assert!((seconds[0].p50_us - 1e3).abs() < 10.0, "{seconds:?}");
        assert!((seconds[0].max_us - 3e6).abs() < 3e4, "{seconds:?}");
    }

    #[test]
    fn a_run_that_ends_in_its_warm_up_has_no_seconds() {
        let (running, over) = mpsc::channel();
        drop(running);
        let start = Instant::now() + 3600 * SECOND;
        let begin = || panic!("nothing begins");
        assert_eq!(watch(&[], start, &over, Progress::Quiet, begin), []);
    }

    #[test]
    fn people_read_a_second_as_a_line() {
        let mut count = Count::new();
        count.latencies.record(2 * MS);
        count.bytes = 3_500_000;
        let line = line(&count.second(4), 9);
        for part in ["4 s", " 1/s", "3.5 MB/s", "p99     2.0", "errors 9"] {
            assert!(line.contains(part), "{part} in {line}");
        }
    }
}
