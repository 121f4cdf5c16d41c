//! Runs seeds of the simulator: `sim --seeds N [--from S] [--scenario NAME]`, or one of them to
//! look at: `sim --seed N [--scenario NAME] [--verbose]`. With `--cluster` in place of a
//! scenario, the seeds are those of a cluster. With `--partition-changes` or `--acl-decisions`,
//! each prints a case for a differential test. `sim --scale [PARTITIONS]` measures a controller of
//! a large cluster. `--queues` adds the share workload to a scenario or a cluster, `--mirrors` adds
//! mirrored topics, `--tiers` an object store, and `--moves` a cluster's moves between directories.

mod acl_decisions;
mod partition_changes;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use corelog_tests::sim::cluster::{self, Counters, Path};
use corelog_tests::sim::excuse::{Simulator, Tally};
use corelog_tests::sim::rng::mix;
use corelog_tests::sim::scale;
use corelog_tests::sim::scenario::{Scenario, Workloads};
use corelog_tests::sim::trace::Detail;
use corelog_tests::sim::world::{Broken, run_with};

const USAGE: &str = "usage: sim (--seed N [--verbose] | --seeds N [--from S] [--fail-fast]) \
                     [--queues] [--mirrors] [--tiers] [--moves] \
                     [--scenario NAME | --cluster | --partition-changes | --acl-decisions]\n       \
                     sim --scale [PARTITIONS]";

#[derive(Default)]
struct Options {
    from: u64,
    seeds: u64,
    scenario: Option<Scenario>,
    one: bool,
    verbose: bool,
    cluster: bool,
    workloads: Workloads,
    partition_changes: bool,
    acl_decisions: bool,
    fail_fast: bool,
    /// The partitions of the cluster that is measured.
    scale: Option<u64>,
}

fn main() -> ExitCode {
    let options = match options(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(error) => {
            eprintln!("{error}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    if let Some(partitions) = options.scale {
        let result = scale::run(partitions, &mut std::io::stdout());
        return result
            .inspect_err(|error| eprintln!("{error}"))
            .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    if options.partition_changes {
        return partition_changes::print(options.from, if options.one { 1 } else { options.seeds });
    }
    if options.acl_decisions {
        return acl_decisions::print(options.from, if options.one { 1 } else { options.seeds });
    }
    if options.one { look_at(&options) } else { run_all(&options) }
}

fn options(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options { seeds: 100, ..Options::default() };
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or(format!("{arg} needs a value"));
        let number = |text: String| text.parse::<u64>().map_err(|error| format!("{text}: {error}"));
        match arg.as_str() {
            "--seed" => (options.from, options.one) = (number(value()?)?, true),
            "--seeds" => options.seeds = number(value()?)?,
            "--from" => options.from = number(value()?)?,
            "--scenario" => {
                let name = value()?;
                let scenario = Scenario::named(&name).ok_or(format!("no scenario {name}"))?;
                options.scenario = Some(scenario);
            }
            "--verbose" => options.verbose = true,
            "--queues" => options.workloads.has_queues = true,
            "--mirrors" => options.workloads.has_mirrors = true,
            "--tiers" => options.workloads.has_tiers = true,
            "--moves" => options.workloads.has_moves = true,
            "--cluster" => options.cluster = true,
            "--partition-changes" => options.partition_changes = true,
            "--acl-decisions" => options.acl_decisions = true,
            "--scale" => options.scale = Some(value().map_or(Ok(1_000_000), number)?),
            "--fail-fast" => options.fail_fast = true,
            _ => return Err(format!("unknown option {arg}")),
        }
    }
    if options.cluster && options.scenario.is_some() {
        return Err("a cluster has no scenarios".to_owned());
    }
    Ok(options)
}

impl Options {
    /// The name of a seed's kind of run, and the option that selects it.
    fn kind(&self, seed: u64) -> (String, String) {
        let queues = if self.workloads.has_queues { " --queues" } else { "" };
        let mirrors = if self.workloads.has_mirrors { " --mirrors" } else { "" };
        let tiers = if self.workloads.has_tiers { " --tiers" } else { "" };
        let moves = if self.workloads.has_moves { " --moves" } else { "" };
        let workloads = [queues, mirrors, tiers, moves].concat();
        match self.scenario.unwrap_or(Scenario::of(seed)) {
            _ if self.cluster => ("a cluster".to_owned(), format!("--cluster{workloads}")),
            scenario => (scenario.to_string(), format!("--scenario {scenario}{workloads}")),
        }
    }

    /// Prints the excuses of a run. Returns how many are above their shares.
    fn report(&self, excuses: &Tally) -> u64 {
        excuses.report(match self.scenario {
            _ if self.cluster => Simulator::Cluster,
            Some(_) => Simulator::NodeScenario,
            None => Simulator::Node,
        })
    }

    fn run(&self, seed: u64, detail: Detail) -> Result<Passed, Broken> {
        if self.cluster {
            let summary = cluster::run_with(seed, self.workloads, detail)?;
            let text =
                format!("{} events in {} ms, {}", summary.events, summary.ms, summary.counters);
            return Ok(Passed { hash: summary.hash, counters: summary.counters, text });
        }
        let scenario = self.scenario.unwrap_or(Scenario::of(seed));
        let mut summary = run_with(seed, scenario, self.workloads, detail)?;
        let mut counters = Counters::default();
        summary.mirror_paths.iter().for_each(|path| counters.count(Path::Mirror(*path)));
        summary.tier_paths.drain(..).for_each(|path| counters.count(Path::Tier(path)));
        Ok(Passed { hash: summary.hash, counters, text: format!("{summary:?}") })
    }
}

/// A run of either simulator.
struct Passed {
    hash: u64,
    counters: Counters,
    text: String,
}

/// Runs one seed, its last steps or all of them written out. A panic of the core ends it with its
/// own message, after the steps.
fn look_at(options: &Options) -> ExitCode {
    let (scenario, _) = options.kind(options.from);
    let detail = if options.verbose { Detail::Echo } else { Detail::Tail };
    match options.run(options.from, detail) {
        Ok(Passed { text, .. }) => {
            let mut excuses = Tally::default();
            excuses.add_seed();
            if options.report(&excuses) > 0 {
                return ExitCode::FAILURE;
            }
            println!("seed {} of {scenario}: passed, {text}", options.from);
            ExitCode::SUCCESS
        }
        Err(failure) => {
            failure.lines.iter().for_each(|line| println!("{line}"));
            println!("seed {} of {scenario}: {}", options.from, failure.why);
            ExitCode::FAILURE
        }
    }
}

/// Runs seeds on all cores; one line for each that fails, and one at the end.
fn run_all(options: &Options) -> ExitCode {
    let next = AtomicU64::new(options.from);
    let end = options.from + options.seeds;
    let (failed, traces) = (Mutex::new(BTreeMap::new()), AtomicU64::new(0));
    let (passed, counters) = (AtomicU64::new(0), Mutex::new(Counters::default()));
    let excuses = Mutex::new(Tally::default());
    std::panic::set_hook(Box::new(|_| {}));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        return;
                    }
                    let outcome = outcome(seed, options);
                    excuses.lock().expect("no panic while it is held").add_seed();
                    match outcome {
                        Ok(run) => {
                            traces.fetch_add(mix(run.hash ^ seed), Ordering::Relaxed);
                            passed.fetch_add(1, Ordering::Relaxed);
                            counters.lock().expect("no panic while it is held").add(&run.counters);
                        }
                        Err(why) => {
                            if options.fail_fast {
                                next.store(end, Ordering::Relaxed);
                            }
                            println!("{why}");
                            failed.lock().expect("no panic while it is held").insert(seed, why);
                        }
                    }
                }
            });
        }
    });
    let failed = failed.lock().expect("no panic while it is held").len() as u64;
    if options.cluster || options.workloads.has_mirrors || options.workloads.has_tiers {
        println!("reached: {}", counters.lock().expect("no panic while it is held"));
    }
    let failed = failed + options.report(&excuses.into_inner().expect("no panic"));
    // The same of two versions: they did the same, step by step.
    println!("trace {:016x}", traces.into_inner());
    println!("{} passed, {failed} failed", passed.into_inner());
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// What a run did, or why it failed.
fn outcome(seed: u64, options: &Options) -> Result<Passed, String> {
    let (scenario, option) = options.kind(seed);
    let outcome = catch_unwind(AssertUnwindSafe(|| options.run(seed, Detail::Hash)));
    let why = match outcome {
        Ok(Ok(passed)) => return Ok(passed),
        Ok(Err(failure)) => failure.why,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            format!("panic: {}", text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("?"))
        }
    };
    let why: String = why.chars().take(300).collect();
    Err(format!("seed {seed} of {scenario}: {why}\n    sim --seed {seed} {option}"))
}
