//! The environment that the nodes and clients of a world share: true time, the queue of events,
//! randomness, the odds of faults and the trace.

use std::collections::BTreeMap;

use super::Due;
use crate::sim::rng::Rng;
use crate::sim::scenario::Faults;
use crate::sim::trace::{Detail, Trace};

/// The shared environment.
#[derive(Debug)]
pub(super) struct Env {
    /// Microseconds since the start of the world.
    pub(super) now: u64,
    order: u64,
    pub(super) queue: BTreeMap<(u64, u64), Due>,
    pub(super) rng: Streams,
    pub(super) faults: Faults,
    pub(super) trace: Trace,
}

/// Randomness, by concern.
#[derive(Debug)]
pub(super) struct Streams {
    pub(super) schedule: Rng,
    pub(super) disk: Rng,
    pub(super) faults: Rng,
    pub(super) crash: Rng,
    pub(super) setup: Rng,
    pub(super) verify: Rng,
}

impl Env {
    /// `setup` is the stream that the plan of this seed was drawn from.
    pub(super) fn new(seed: u64, setup: Rng, faults: Faults, detail: Detail) -> Env {
        let rng = Streams {
            schedule: Rng::stream(seed, "schedule"),
            disk: Rng::stream(seed, "disk"),
            faults: Rng::stream(seed, "faults"),
            crash: Rng::stream(seed, "crash"),
            setup,
            verify: Rng::stream(seed, "verify"),
        };
        Env { now: 0, order: 0, queue: BTreeMap::new(), rng, faults, trace: Trace::new(detail) }
    }

    pub(super) fn schedule(&mut self, at: u64, due: Due) {
        self.order += 1;
        self.queue.insert((at.max(self.now), self.order), due);
    }

    pub(super) fn later(&mut self, from: u64, to: u64) -> u64 {
        self.now + self.rng.schedule.spread(from..=to)
    }

    /// Microseconds that a disk operation takes.
    pub(super) fn latency(&mut self) -> u64 {
        let slow = if self.rng.disk.one_in(self.faults.slow) { 100 } else { 1 };
        self.rng.disk.spread(20..=2000) * slow
    }
}
