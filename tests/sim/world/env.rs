//! The environment that the nodes and clients of a world share: true time, the queue of events,
//! randomness, the odds of faults and the trace.

use std::collections::BTreeMap;

use super::{Due, Step};
use crate::sim::rng::Rng;
use crate::sim::scenario::Faults;
use crate::sim::tiers::Tiering;
use crate::sim::trace::{Detail, Trace};

/// The shared environment.
#[derive(Debug)]
pub(crate) struct Env {
    /// Microseconds since the start of the world.
    pub(crate) now: u64,
    order: u64,
    pub(crate) queue: BTreeMap<(u64, u64), Due>,
    pub(crate) rng: Streams,
    pub(crate) faults: Faults,
    pub(crate) trace: Trace,
    /// The object store, if the run has one.
    pub(crate) tiering: Option<Box<Tiering>>,
}

/// Randomness, by concern.
#[derive(Debug)]
pub(crate) struct Streams {
    pub(crate) schedule: Rng,
    pub(crate) disk: Rng,
    pub(crate) faults: Rng,
    pub(crate) crash: Rng,
    pub(crate) setup: Rng,
    pub(crate) verify: Rng,
}

impl Env {
    /// `setup` is the stream that the plan of this seed was drawn from.
    pub(crate) fn new(seed: u64, setup: Rng, faults: Faults, detail: Detail) -> Env {
        let rng = Streams {
            schedule: Rng::stream(seed, "schedule"),
            disk: Rng::stream(seed, "disk"),
            faults: Rng::stream(seed, "faults"),
            crash: Rng::stream(seed, "crash"),
            setup,
            verify: Rng::stream(seed, "verify"),
        };
        let (queue, trace) = (BTreeMap::new(), Trace::new(detail));
        Env { now: 0, order: 0, queue, rng, faults, trace, tiering: None }
    }

    /// Does nothing in a run without an object store.
    pub(crate) fn with_tiering(
        &mut self,
        act: impl FnOnce(&mut Tiering, &mut Env) -> Step<()>,
    ) -> Step<()> {
        let Some(mut tiering) = self.tiering.take() else { return Ok(()) };
        let result = act(&mut tiering, self);
        self.tiering = Some(tiering);
        result
    }

    pub(crate) fn schedule(&mut self, at: u64, due: Due) {
        self.order += 1;
        self.queue.insert((at.max(self.now), self.order), due);
    }

    pub(crate) fn later(&mut self, from: u64, to: u64) -> u64 {
        self.now + self.rng.schedule.spread(from..=to)
    }

    /// Microseconds that a disk operation takes.
    pub(crate) fn latency(&mut self) -> u64 {
        let slow = if self.rng.disk.one_in(self.faults.slow) { 100 } else { 1 };
        self.rng.disk.spread(20..=2000) * slow
    }
}
