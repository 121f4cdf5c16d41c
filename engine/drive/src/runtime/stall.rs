//! Finds steps that block a shard's thread for too long. What counts is the processor time of the
//! thread, not the time that others had the processor.

use std::cell::Cell;
use std::fmt;
use std::time::Duration;

use corelog_core::id::{Instant, ShardId};
use corelog_os::process::thread_cpu_time;

use crate::clock::Clock;

/// Microseconds that a step may take. Without optimisation everything takes several times as long.
pub(crate) const MAX_STEP_US: u64 = if cfg!(debug_assertions) { 60_000 } else { 5_000 };

/// Microseconds between two readings of the thread's processor time, which is a system call.
const READ_US: u64 = 1_000;

/// Milliseconds between two log lines of a shard.
const REPORT_MS: u64 = 1_000;

/// Both clocks at one moment.
#[derive(Clone, Copy, Debug)]
struct ClockReading {
    wall: Instant,
    used: Duration,
}

/// When a long step was last logged.
#[derive(Clone, Copy, Debug, Default)]
struct Reported {
    last: Option<Instant>,
    /// Long steps since then that were not.
    suppressed: u32,
}

/// Times the steps of one shard, on its thread.
pub(crate) struct StallDetector {
    shard: ShardId,
    clock: Clock,
    /// When the present step began.
    step_start: Cell<Instant>,
    reading: Cell<ClockReading>,
    reported: Cell<Reported>,
    /// What the running task does.
    label: Cell<&'static str>,
    stalls: Cell<u64>,
}

impl StallDetector {
    /// For the present thread.
    pub(crate) fn new(shard: ShardId, clock: Clock) -> StallDetector {
        let wall = clock.instant();
        StallDetector {
            shard,
            clock,
            step_start: Cell::new(wall),
            reading: Cell::new(ClockReading { wall, used: thread_cpu_time() }),
            reported: Cell::default(),
            label: Cell::new(""),
            stalls: Cell::new(0),
        }
    }

    /// The time.
    pub(crate) fn now(&self) -> Instant {
        self.clock.instant()
    }

    /// A step begins now; what was before is no step.
    pub(crate) fn start_step(&self) {
        self.step_start.set(self.clock.instant());
    }

    /// A step has ended, and the next begins. Says when that is.
    pub(crate) fn end_step<D: fmt::Display>(&self, what: impl FnOnce() -> D) -> Instant {
        let now = self.clock.instant();
        let wall = now.0.saturating_sub(self.step_start.replace(now).0);
        if now.0.saturating_sub(self.reading.get().wall.0) >= READ_US {
            let used = thread_cpu_time();
            let before = self.reading.replace(ClockReading { wall: now, used });
            // The last reading may be older than the step.
            let used = used.saturating_sub(before.used).as_micros();
            let took = wall.min(u64::try_from(used).unwrap_or(u64::MAX));
            if took >= MAX_STEP_US {
                self.report(now, took, what());
            }
        }
        now
    }

    /// Names what the running task does.
    pub(crate) fn set_label(&self, what: &'static str) {
        self.label.set(what);
    }

    /// What the task that has just run did.
    pub(crate) fn take_label(&self) -> &'static str {
        self.label.take()
    }

    /// Steps that took too long.
    pub(crate) fn stalls(&self) -> u64 {
        self.stalls.get()
    }

    fn report(&self, now: Instant, took_us: u64, what: impl fmt::Display) {
        self.stalls.set(self.stalls.get() + 1);
        let reported = self.reported.get();
        if reported.last.is_some_and(|last| now.ms_since(last) < REPORT_MS) {
            return self.reported.set(Reported { suppressed: reported.suppressed + 1, ..reported });
        }
        self.reported.set(Reported { last: Some(now), suppressed: 0 });
        tracing::warn!(
            shard = self.shard.0,
            took_ms = took_us / 1000,
            others = reported.suppressed,
            total = self.stalls.get(),
            "a step held up its shard: {what}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::hint::black_box;
    use std::thread::sleep;

    fn detector() -> StallDetector {
        StallDetector::new(ShardId(0), Clock::start())
    }

    fn burn(us: u64) {
        let from = thread_cpu_time();
        while thread_cpu_time() - from < Duration::from_micros(us) {
            black_box(0);
        }
    }

    #[test]
    fn only_processor_time_of_one_step_counts() {
        let detector = detector();
        detector.start_step();
        sleep(Duration::from_micros(MAX_STEP_US + 5_000));
        detector.end_step(|| "a thread that did not run");
        assert_eq!(detector.stalls(), 0);
        for _ in 0..4 {
            burn(MAX_STEP_US / 3);
            detector.end_step(|| "a short step");
        }
        assert_eq!(detector.stalls(), 0);
        burn(MAX_STEP_US + 2_000);
        detector.end_step(|| "a long step");
        assert_eq!(detector.stalls(), 1);
        burn(MAX_STEP_US + 2_000);
        detector.start_step();
        detector.end_step(|| "what was before is no step");
        assert_eq!(detector.stalls(), 1);
    }

    #[test]
    fn of_many_at_once_one_is_told() {
        let detector = detector();
        for _ in 0..5 {
            detector.report(detector.clock.instant(), MAX_STEP_US, "something");
        }
        assert_eq!((detector.stalls(), detector.reported.get().suppressed), (5, 4));
    }
}
