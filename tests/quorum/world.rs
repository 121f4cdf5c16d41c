//! The state of the run on this thread. Tasks must be `Send`, so they hold only indexes into it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::panic::PanicHookInfo;

use corelog_tests::sim::rng::Rng;
use corelog_tests::sim::trace::{Detail, Trace};

use crate::audit::Audit;
use crate::broker::Broker;
use crate::client::Ledger;
use crate::counters::{Counters, Path};
use crate::disk::Directory;
use crate::machine::Machine;
use crate::network::Network;
use crate::operator::Intent;
use crate::plan::{Plan, Weather};
use crate::runtime::{Process, now};

/// Steps at one instant from which on a task counts as spinning.
const MAX_STEPS_AT_ONCE: u32 = 50_000;

/// The number of a machine. That of a controller is its node id.
pub(crate) type Host = u16;

pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) rng: Rng,
    pub(crate) trace: Trace,
    pub(crate) counters: Counters,
    pub(crate) weather: Weather,
    pub(crate) processes: Vec<Process>,
    pub(crate) machines: BTreeMap<Host, Machine>,
    pub(crate) brokers: BTreeMap<Host, Broker>,
    pub(crate) directories: Vec<Directory>,
    pub(crate) network: Network,
    pub(crate) audit: Audit,
    pub(crate) ledger: Ledger,
    pub(crate) intent: Intent,
    /// Whether the faults have ended.
    pub(crate) is_healed: bool,
    /// The time at which the last pause, slow write or late packet ends.
    pub(crate) disturbed_until: u64,
    /// The time of the last step, and the steps at that time.
    steps: (u64, u32),
}

thread_local! {
    static WORLD: RefCell<Option<World>> = const { RefCell::new(None) };
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    /// Outside the world, which may be borrowed at a panic.
    static FAILURE: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs a step on the world. It must not call this function again, nor drop a socket.
pub(crate) fn world<T>(step: impl FnOnce(&mut World) -> T) -> T {
    WORLD.with_borrow_mut(|world| step(world.as_mut().expect("a run has begun")))
}

/// Begins a run on this thread.
pub(crate) fn begin(seed: u64, detail: Detail) {
    let plan = Plan::draw(&mut Rng::stream(seed, "plan"));
    SEED.set(Some(seed));
    FAILURE.set(None);
    WORLD.set(Some(World {
        rng: Rng::stream(seed, "world"),
        trace: Trace::new(detail),
        counters: Counters::default(),
        weather: plan.weather,
        processes: vec![Process::new(0)],
        machines: plan.hosts().map(|host| (host, Machine::new(host, &plan))).collect(),
        brokers: BTreeMap::new(),
        directories: Vec::new(),
        network: Network::default(),
        audit: Audit::default(),
        ledger: Ledger::default(),
        intent: Intent::new(&plan),
        is_healed: false,
        disturbed_until: 0,
        steps: (0, 0),
        plan,
    }));
}

/// Ends the run, whose tasks have been dropped.
pub(crate) fn end() -> World {
    SEED.set(None);
    WORLD.take().expect("a run has begun")
}

/// Whether a run is between its beginning and its end.
pub(crate) fn is_running() -> bool {
    SEED.get().is_some()
}

/// Fails the run, unless it has failed already. No task runs afterwards.
pub(crate) fn fail(why: impl Display) {
    FAILURE.with_borrow_mut(|failure| _ = failure.get_or_insert_with(|| why.to_string()));
}

pub(crate) fn failure() -> Option<String> {
    FAILURE.with_borrow(Clone::clone)
}

pub(crate) fn has_failed() -> bool {
    FAILURE.with_borrow(Option::is_some)
}

/// Fails the run with a message unless a condition holds.
macro_rules! check {
    ($holds:expr, $($message:tt)+) => {
        if !$holds {
            $crate::world::fail(format_args!($($message)+));
        }
    };
}
pub(crate) use check;

/// Makes a panic fail its run.
pub(crate) fn record_panics() {
    std::panic::set_hook(Box::new(|panic: &PanicHookInfo<'_>| {
        let why = panic.to_string().replace('\n', " ");
        match SEED.get() {
            None => eprintln!("{why}"),
            Some(seed) if cfg!(panic = "abort") => println!("seed {seed} of a quorum: {why}"),
            Some(_) => fail(why),
        }
    }));
}

impl World {
    /// Records a step. The first of the facts is a host.
    pub(crate) fn note(&mut self, kind: &str, facts: &[u64], about: &dyn Debug) {
        let now = now();
        self.steps = (now, if self.steps.0 == now { self.steps.1 + 1 } else { 0 });
        assert!(self.steps.1 < MAX_STEPS_AT_ONCE, "a task spins on {kind} {facts:?}");
        if !has_failed() {
            self.trace.note(now, kind, facts, about);
        }
    }

    pub(crate) fn count(&mut self, path: Path) {
        self.counters.count(path);
    }

    /// The end of a delay. The cluster need not be at rest before those of the faults have ended.
    pub(crate) fn disturb_for(&mut self, us: u64) -> u64 {
        let end = now() + us;
        if !self.is_healed {
            self.disturbed_until = self.disturbed_until.max(end);
        }
        end
    }

    /// A time of up to so many election timeouts, short ones as likely as long ones.
    pub(crate) fn some_units(&mut self, most: u64) -> u64 {
        let unit = self.plan.unit;
        match self.rng.one_in(2) {
            true => self.rng.spread(unit / 200..=most * unit),
            false => self.rng.within(unit / 2..=most * unit),
        }
    }
}
