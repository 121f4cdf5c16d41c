//! Tells a stall of the broker from a pause of the machine.
//!
//! A host that throttles a virtual machine stops its cores for up to 100 ms, and the guest charges
//! that time to the thread that was running. A witness thread on each core sleeps in short
//! intervals. Behind a busy shard it wakes on time and waits in the run queue; on a stopped core
//! its timer fires late. So a pause is oversleeping that the run queue does not account for.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, Weak};
use std::thread::{sleep, spawn};
use std::time::{Duration, SystemTime};

use rustix::process::setpriority_process;
use rustix::thread::{CpuSet, sched_setaffinity};

const INTERVAL: Duration = Duration::from_millis(5);
/// Timers are late by less than this on a core that runs.
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug)]
struct Pause {
    core: usize,
    start: SystemTime,
    end: SystemTime,
}

/// The pauses of some cores. The witnesses end when it is dropped.
#[derive(Debug, Default)]
pub struct Pauses(Arc<Mutex<Vec<Pause>>>);

impl Pauses {
    /// Watches cores `0..cores`. A kernel without scheduler statistics shows no pauses.
    #[must_use]
    pub fn watch(cores: usize) -> Pauses {
        let pauses = Pauses::default();
        for core in 0..cores {
            let seen = Arc::downgrade(&pauses.0);
            spawn(move || witness(core, &seen));
        }
        pauses
    }

    /// The time for which the step of a stall's log line really ran, if shard n is on core n.
    ///
    /// # Panics
    /// If the line is no stall.
    #[must_use]
    pub fn running_time(&self, line: &str) -> Duration {
        let end = time_of(line);
        let took = Duration::from_millis(field(line, "took_ms"));
        let pauses = self.0.lock().expect("no witness panics");
        let on_core = pauses.iter().filter(|pause| pause.core as u64 == field(line, "shard"));
        let overlaps = on_core.filter_map(|pause| {
            pause.end.min(end).duration_since(pause.start.max(end - took)).ok()
        });
        took.saturating_sub(overlaps.sum())
    }

    /// The pauses of about `least` or more that a stall's core had `within` this time after it.
    ///
    /// # Panics
    /// If the line is no stall.
    #[must_use]
    pub fn count_after(&self, line: &str, within: Duration, least: Duration) -> usize {
        let (logged, pauses) = (time_of(line), self.0.lock().expect("no witness panics"));
        // A witness misses the part of a pause during which it would have slept anyway.
        let is_long = |pause: &&Pause| pause.start + least <= pause.end + INTERVAL;
        let on_core = pauses.iter().filter(|pause| pause.core as u64 == field(line, "shard"));
        let after = on_core.filter(|pause| pause.start > logged && pause.end <= logged + within);
        after.filter(is_long).count()
    }
}

fn time_of(line: &str) -> SystemTime {
    let time = line.split_whitespace().next().map(humantime::parse_rfc3339);
    time.and_then(Result::ok).expect("a line starts with its time")
}

fn field(line: &str, name: &str) -> u64 {
    let value = line.rsplit(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
    value.and_then(|value| value.parse().ok()).unwrap_or_else(|| panic!("no {name} in {line}"))
}

fn witness(core: usize, seen: &Weak<Mutex<Vec<Pause>>>) -> io::Result<()> {
    let mut cores = CpuSet::new();
    cores.set(core);
    sched_setaffinity(None, &cores)?;
    // A pause that finds this thread in the run queue goes unseen. Raising its priority needs root.
    let _ = setpriority_process(None, -20);
    let statistics = File::open("/proc/thread-self/schedstat")?;
    let mut queued_before = queued(&statistics)?;
    while let Some(seen) = seen.upgrade() {
        let start = SystemTime::now() + INTERVAL;
        sleep(INTERVAL);
        let (woken, queued_now) = (SystemTime::now(), queued(&statistics)?);
        let end = woken - (queued_now - queued_before);
        queued_before = queued_now;
        if end >= start + SHORTEST_PAUSE {
            seen.lock().expect("no reader panics").push(Pause { core, start, end });
        }
    }
    Ok(())
}

/// The time that the thread has spent in the run queue.
fn queued(statistics: &File) -> io::Result<Duration> {
    let mut line = [0; 64];
    let length = statistics.read_at(&mut line, 0)?;
    let line = String::from_utf8_lossy(&line[..length]);
    let nanos = line.split(' ').nth(1).and_then(|nanos| nanos.parse().ok());
    nanos.map(Duration::from_nanos).ok_or_else(|| io::Error::other("unknown scheduler statistics"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pause_of_its_core_during_the_step_is_subtracted() {
        let line = "1970-01-01T00:00:01.000000Z  WARN a step held up its shard: a connection \
                    shard=1 took_ms=100 others=0 total=1";
        type Pauses<'a> = &'a [(usize, u64, u64)];
        let cases: [(Pauses<'_>, u64); 7] = [
            (&[], 100),
            (&[(1, 910, 990)], 20),
            (&[(0, 910, 990)], 100),
            (&[(1, 700, 900), (1, 1000, 1100)], 100),
            (&[(1, 800, 930)], 70),
            (&[(1, 900, 920), (1, 980, 1050)], 60),
            (&[(1, 800, 1100)], 0),
        ];
        let at = |ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
        for (pauses, running_ms) in cases {
            let pause = |&(core, start, end)| Pause { core, start: at(start), end: at(end) };
            let pauses = Pauses(Arc::new(Mutex::new(pauses.iter().map(pause).collect())));
            assert_eq!(pauses.running_time(line), Duration::from_millis(running_ms), "{pauses:?}");
        }
    }

    #[test]
    fn only_long_pauses_of_its_core_soon_after_a_stall_are_counted() {
        let line = "1970-01-01T00:00:01.000000Z  WARN a step held up its shard shard=1 took_ms=90";
        let at = |ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms);
        for (core, start, end, count) in [
            (1, 1100, 1160, 1),
            (1, 1100, 1150, 0),
            (0, 1100, 1190, 0),
            (1, 910, 1000, 0),
            (1, 1950, 2040, 0),
        ] {
            let pause = Pause { core, start: at(start), end: at(end) };
            let pauses = Pauses(Arc::new(Mutex::new(vec![pause])));
            let [within, least] = [1000, 60].map(Duration::from_millis);
            assert_eq!(pauses.count_after(line, within, least), count, "{pause:?}");
        }
    }
}
