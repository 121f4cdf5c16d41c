//! Runs controllers under a seed: the real store, transport codec, forming, driver, openraft and
//! machine, in one thread and in virtual time. docs/design/simulator.md lists the faults and the
//! checks.
//!
//! - `plan`, `counters`: the choices of a seed; the paths that it has reached
//! - `world`, `runtime`, `logs`: the state of a run; its tasks; the product's log lines
//! - `disk`, `network`, `machine`: the platform of a controller, and its process
//! - `audit`: the safety checks
//! - `client`, `broker`, `operator`: the load
//! - `nemesis`, `run`: the faults; the phases of a run, with the liveness checks

mod audit;
mod broker;
mod client;
mod counters;
mod disk;
mod logs;
mod machine;
mod nemesis;
mod network;
mod operator;
mod plan;
mod rollback;
mod run;
mod runtime;
mod world;

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::Parser;
use corelog_tests::sim::excuse::{Simulator, Tally};
use corelog_tests::sim::rng::mix;
use corelog_tests::sim::trace::Detail;
use counters::Counters;
use run::Report;

/// Every seed that is a multiple of this runs twice, and the two runs must agree.
const REPEATED: u64 = 16;

/// Runs the controller quorum in virtual time, with a disk and a network in memory.
#[derive(Parser)]
struct Options {
    /// Replay this seed, and print its last steps if it fails.
    #[arg(long, conflicts_with_all = ["seeds", "from", "fail_fast"])]
    seed: Option<u64>,
    /// Print every step; given twice, also openraft's log.
    #[arg(long, short, requires = "seed", action = clap::ArgAction::Count)]
    verbose: u8,
    /// The number of seeds.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Stop at the first failure.
    #[arg(long)]
    fail_fast: bool,
}

/// The sum of many runs.
#[derive(Default)]
struct Totals {
    passed: u64,
    failed: u64,
    hash: u64,
    counters: Counters,
    excuses: Tally,
}

fn main() -> ExitCode {
    let options = Options::parse();
    logs::install(options.verbose > 1);
    world::record_panics();
    let has_passed = match options.seed {
        Some(seed) => replay(seed, if options.verbose > 0 { Detail::Echo } else { Detail::Tail }),
        None => run_all(&options),
    };
    if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn replay(seed: u64, detail: Detail) -> bool {
    let Report { failure, lines, plan, ms, counters, .. } = run::run(seed, detail);
    if failure.is_some() && detail == Detail::Tail {
        lines.iter().for_each(|line| println!("{line}"));
    }
    println!("{plan:?}\nreached: {counters}");
    let outcome = failure.clone().unwrap_or_else(|| format!("passed in {ms} simulated ms"));
    let mut excuses = Tally::default();
    excuses.add_seed();
    let excesses = excuses.report(Simulator::Quorum);
    println!("seed {seed} of a quorum: {outcome}");
    failure.is_none() && excesses == 0
}

fn run_checked(seed: u64) -> Report {
    let mut report = run::run(seed, Detail::Hash);
    if seed.is_multiple_of(REPEATED) && run::run(seed, Detail::Hash).hash != report.hash {
        report.failure.get_or_insert_with(|| "two runs of the seed differ".to_owned());
    }
    report
}

/// Runs seeds on all cores.
fn run_all(options: &Options) -> bool {
    let (next, end) = (AtomicU64::new(options.from), options.from.saturating_add(options.seeds));
    let totals = Mutex::new(Totals::default());
    let work = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        for seed in seeds.take_while(|seed| *seed < end) {
            let report = run_checked(seed);
            let mut totals = totals.lock().expect("no panic while it is held");
            totals.hash = totals.hash.wrapping_add(mix(report.hash ^ seed));
            totals.counters.add(&report.counters);
            totals.excuses.add_seed();
            let Some(why) = report.failure else {
                totals.passed += 1;
                continue;
            };
            totals.failed += 1;
            println!("seed {seed} of a quorum: {why:.300}\n    scripts/sim --quorum --seed {seed}");
            if options.fail_fast {
                next.store(end, Ordering::Relaxed);
            }
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(work))));
    let Totals { passed, failed, hash, counters, excuses } = totals.into_inner().expect("no panic");
    println!("reached: {counters}\nnot reached: {:?}", counters.missing());
    let failed = failed + excuses.report(Simulator::Quorum);
    println!("trace {hash:016x}\n{passed} passed, {failed} failed");
    failed == 0
}
