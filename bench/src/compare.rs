//! `compare`: scenarios against Corelog and its rivals in turn, each on a broker of its own that
//! is new, and beside them the bare disk and a broker that does nothing. With `--keep-warm`, Kafka
//! is a [`WarmBroker`] instead.
//!
//! Each measurement is a process, so that none of them finds the memory of another one.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use clap::Args;
use corelog_measure::report::{append_json, now_ms};
use corelog_measure::units;
use serde::Serialize;

use crate::broker::{Broker, Launch, log_of};
use crate::comparison::OWN;
use crate::failure::Failure;
use crate::held::{Group, Temporary};
use crate::measurement::has_flag;
use crate::results::{self, ABSENT, BYTES_IN_FLIGHT, RAW};
use crate::rival::{ECHO, Rival};
use crate::scenario::{Extent, Part, Scenario, factor};
use crate::tls::Keys;
use crate::warm::{PROMPT_DELETION, WarmBroker};

/// Between two measurements, for a disk that takes note of deleted files after they are gone.
const REST: Duration = Duration::from_secs(3);
/// The most that a closed loop writes with `--keep-warm`. Its topic is deleted before the next one.
const WARM_BYTE_LIMIT: &str = "20GB";
/// The usual length of a scenario with a fixed warm-up, at scale 1.
const SCENARIO_TIME: Duration = Duration::from_secs(32);

/// Flags of `compare`.
#[derive(Args, Clone, Debug)]
pub(crate) struct CompareArgs {
    /// The folder with a folder for each system
    #[arg(long, default_value = "bench/rivals")]
    rivals: PathBuf,
    /// The folder with a file for each scenario
    #[arg(long, default_value = "bench/scenario")]
    scenarios: PathBuf,
    /// Where data directories are made, and removed in the end; on the disk to be measured
    #[arg(long)]
    parent: PathBuf,
    /// Append the results to this file, each as a line of JSON
    #[arg(long)]
    json: PathBuf,
    /// How often everything is repeated
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Corelog alone, one round, a quarter of the times and bytes
    #[arg(long)]
    quick: bool,
    /// A factor for the times, bytes and records of the loads
    #[arg(long, default_value_t = 1.0, value_parser = factor, conflicts_with = "quick")]
    scale: f64,
    /// Warm one Kafka for all scenarios and rounds, and give every load a fixed warm-up
    #[arg(long, conflicts_with = "quick")]
    keep_warm: bool,
    /// Roughly how long --keep-warm warms Kafka; it is not scaled
    #[arg(long, default_value = "60s", value_parser = units::time, requires = "keep_warm")]
    jvm_warm_up: Duration,
    /// Of each scenario's rivals, only these
    #[arg(long = "system", value_delimiter = ',', value_name = "NAME")]
    systems: Vec<String>,
    /// Further rivals, in every scenario
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    also: Vec<String>,
    /// The scenarios; if there are none, all, or those that are marked as quick
    names: Vec<String>,
}

/// What could not be measured.
#[derive(Debug, Serialize)]
struct Absent<'a> {
    test: &'static str,
    system: &'a str,
    /// All of them, if there is none.
    scenario: Option<&'a str>,
    round: Option<u32>,
    started_ms: u64,
    why: String,
}

/// Compares, and prints results as they come.
///
/// # Errors
/// A scenario cannot be read, Corelog not be built, the disk not be measured; or, in the end, a
/// measurement failed.
pub(crate) fn run(args: &CompareArgs) -> Result<(), Failure> {
    let mut scenarios = Scenario::all(&args.scenarios, &args.names)?;
    if args.quick && args.names.is_empty() {
        scenarios.retain(Scenario::is_quick);
    }
    let mut comparison = Comparison { args, present: BTreeMap::new(), failed: 0 };
    comparison.fetch(OWN)?;
    if !comparison.has(OWN) {
        return Err(Failure::NothingToCompare);
    }
    for system in scenarios.iter().flat_map(|scenario| args.rivals_in(scenario)) {
        if system != ECHO {
            comparison.fetch(system)?;
        }
    }
    comparison.present.insert(ECHO.to_owned(), Some(Rival::echo(&own_path()?)));
    let rounds = if args.quick { 1 } else { args.rounds };
    let mut warm = Warm { scenarios: &scenarios, brokers: BTreeMap::new() };
    for round in 1..=rounds {
        comparison.disk(round)?;
        for scenario in &scenarios {
            comparison.round(scenario, round, &mut warm)?;
            comparison.bound(scenario, round)?;
        }
    }
    match comparison.failed {
        0 => Ok(()),
        failed => Err(Failure::Comparison(failed)),
    }
}

impl CompareArgs {
    fn rivals_in<'a>(&'a self, scenario: &'a Scenario) -> Vec<&'a str> {
        // It takes no settings.
        let echo = (scenario.only_produces() && scenario.has_default_brokers()).then_some(ECHO);
        let named = scenario.systems().iter().map(String::as_str).chain(echo);
        let is_chosen =
            |name: &&str| self.systems.is_empty() || self.systems.iter().any(|one| one == name);
        let mut rivals: Vec<&str> = named.filter(is_chosen).filter(|_| !self.quick).collect();
        for name in self.also.iter().map(String::as_str) {
            if name != OWN && !rivals.contains(&name) {
                rivals.push(name);
            }
        }
        rivals
    }

    /// Whether a broker that is already running can serve the scenario.
    fn keeps_warm_for(&self, scenario: &Scenario) -> bool {
        self.keep_warm && scenario.has_default_brokers() && !scenario.starts_brokers()
    }
}

/// The brokers of `--keep-warm` by system, and the scenarios that warm them.
struct Warm<'a> {
    scenarios: &'a [Scenario],
    brokers: BTreeMap<String, WarmBroker>,
}

struct Comparison<'a> {
    args: &'a CompareArgs,
    /// `None` is a system that cannot be had.
    present: BTreeMap<String, Option<Rival>>,
    failed: usize,
}

impl Comparison<'_> {
    fn fetch(&mut self, system: &str) -> Result<(), Failure> {
        if self.present.contains_key(system) {
            return Ok(());
        }
        println!("fetching {system}");
        let rival = match Rival::fetch(&self.args.rivals, system)? {
            Ok(rival) => Some(rival),
            Err(why) => {
                self.absent(system, None, None, why)?;
                None
            }
        };
        self.present.insert(system.to_owned(), rival);
        Ok(())
    }

    fn absent(
        &self,
        system: &str,
        scenario: Option<&str>,
        round: Option<u32>,
        why: String,
    ) -> Result<(), Failure> {
        println!("{system} is absent: {why}");
        let absent = Absent { test: ABSENT, system, scenario, round, started_ms: now_ms(), why };
        append_json(&self.args.json, &absent).map_err(Failure::Output)
    }

    fn disk(&self, round: u32) -> Result<(), Failure> {
        println!("\nround {round}: the disk");
        let mut command = own_program()?;
        command.arg("raw").arg("--dir").arg(&self.args.parent);
        self.label(&mut command, RAW, round);
        if self.args.quick || self.args.keep_warm {
            command.args(["--writes", "4000", "--sequential-bytes", "512MiB"]);
        }
        self.wait_for_disk(&mut command)
    }

    /// Measures the durable bound, if the scenario's load has reported its bytes in flight.
    fn bound(&self, scenario: &Scenario, round: u32) -> Result<(), Failure> {
        let lines = results::read(&self.args.json)?;
        let name = &scenario.name;
        let own = lines.iter().rfind(|line| {
            (line.scenario.as_ref(), line.system.as_deref(), line.round)
                == (Some(name), Some(OWN), Some(round))
        });
        let in_flight = own.and_then(|line| line.number(BYTES_IN_FLIGHT));
        let Some(bytes) = in_flight.filter(|_| !self.args.quick) else { return Ok(()) };
        println!("\nround {round}: the durable bound of {name}");
        self.rest();
        let mut command = own_program()?;
        command.args(["bound", "--bytes-in-flight", &format!("{bytes:.0}")]);
        command.arg("--dir").arg(&self.args.parent).args(["--scenario", name]);
        self.label(&mut command, RAW, round);
        self.wait_for_disk(&mut command)
    }

    fn label(&self, command: &mut Command, system: &str, round: u32) {
        command.args(["--system", system, "--round", &round.to_string()]);
        command.arg("--json").arg(&self.args.json);
    }

    fn rest(&self) {
        if !self.args.quick {
            // What the one before has left in memory and deleted is not this one's burden.
            rustix::fs::sync();
            thread::sleep(REST.mul_f64(self.args.scale.min(1.0)));
        }
    }

    fn wait_for_disk(&self, command: &mut Command) -> Result<(), Failure> {
        match self.wait(command)? {
            Some(0) => Ok(()),
            _ => Err(Failure::Disk(self.args.parent.clone())),
        }
    }

    /// How a program ended, by its number.
    fn wait(&self, command: &mut Command) -> Result<Option<i32>, Failure> {
        let status = Group::spawn(command).and_then(Group::wait).map_err(|source| {
            let command = command.get_program().to_string_lossy().into_owned();
            Failure::Start { command, source }
        })?;
        Ok(status.code())
    }

    fn round(
        &mut self,
        scenario: &Scenario,
        round: u32,
        warm: &mut Warm<'_>,
    ) -> Result<(), Failure> {
        let all = [OWN].into_iter().chain(self.args.rivals_in(scenario));
        for system in in_turn(all.filter(|system| self.has(system)).collect(), round) {
            let Some(Some(rival)) = self.present.get(system) else { continue };
            println!("\nround {round}: {} ({}), {system}", scenario.title(), scenario.name);
            let measured = if rival.about.keep_warm && self.args.keeps_warm_for(scenario) {
                self.measure_warm(rival, scenario, round, warm)
            } else {
                self.measure(rival, scenario, round)
            };
            let why = match measured {
                Ok(None) => continue,
                Ok(Some(why)) => why,
                Err(failure @ Failure::Output(_)) => return Err(failure),
                Err(failure) => failure.to_string(),
            };
            self.failed += 1;
            self.absent(system, Some(&scenario.name), Some(round), why)?;
        }
        Ok(())
    }

    fn has(&self, system: &str) -> bool {
        matches!(self.present.get(system), Some(Some(_)))
    }

    /// Runs a scenario on a new broker; what became of it where there is no result.
    fn measure(
        &self,
        rival: &Rival,
        scenario: &Scenario,
        round: u32,
    ) -> Result<Option<String>, Failure> {
        let (dir, log) = self.directory(&scenario.name, rival, round)?;
        self.rest();
        let code = if scenario.starts_brokers() {
            self.wait(&mut self.starting(rival, scenario, dir.path(), round)?)
        } else {
            let keys = scenario.uses_tls().then(|| Keys::new(dir.path())).transpose()?;
            match rival.start(dir.path(), scenario.settings(), keys.as_ref()) {
                Ok((broker, launch)) => {
                    let mut load = self.load(rival, scenario, &broker, &launch, round)?;
                    let code = self.wait(load.args(keys.iter().flat_map(Keys::client_flags)));
                    broker.stop();
                    code
                }
                Err(failure) => {
                    log.keep();
                    return Err(failure);
                }
            }
        };
        Ok(match code? {
            Some(0) => None,
            code => Some(why_failed(code, log)),
        })
    }

    /// A new data directory, and the broker's log beside it.
    fn directory(
        &self,
        name: &str,
        rival: &Rival,
        round: u32,
    ) -> Result<(Temporary, Temporary), Failure> {
        // Logs of failures stay, so no two measurements have the same.
        let path = format!("corelog-bench-{}-{name}-{}-{round}", std::process::id(), rival.name);
        let path = self.args.parent.join(path);
        fs::create_dir_all(&path).map_err(|source| Failure::File { path: path.clone(), source })?;
        // Named whole: whoever is started may work somewhere else.
        let path =
            path.canonicalize().map_err(|source| Failure::File { path: path.clone(), source })?;
        let log = Temporary::new(log_of(&path));
        Ok((Temporary::new(path), log))
    }

    /// Runs a scenario on the rival's warm broker. A failure discards the broker.
    fn measure_warm(
        &self,
        rival: &Rival,
        scenario: &Scenario,
        round: u32,
        warm: &mut Warm<'_>,
    ) -> Result<Option<String>, Failure> {
        let kept = match warm.brokers.remove(&rival.name) {
            Some(kept) => kept,
            None => self.warm_up(rival, self.directory(&scenario.name, rival, round)?, warm)?,
        };
        self.rest();
        let code =
            self.wait(&mut self.load(rival, scenario, &kept.broker, &kept.launch, round)?)?;
        if code != Some(0) {
            return Ok(Some(why_failed(code, kept.log)));
        }
        // The result is recorded, so a broker that cannot be cleared is only replaced.
        match kept.clear() {
            Ok(()) => drop(warm.brokers.insert(rival.name.clone(), kept)),
            Err(failure) => println!("{} will be restarted: {failure}", rival.name),
        }
        Ok(None)
    }

    /// Starts the rival, and runs each of its scenarios for an equal share of the JVM's warm-up.
    fn warm_up(
        &self,
        rival: &Rival,
        (dir, log): (Temporary, Temporary),
        warm: &Warm<'_>,
    ) -> Result<WarmBroker, Failure> {
        let settings = PROMPT_DELETION.map(str::to_owned);
        let (broker, launch) = match rival.start(dir.path(), &settings, None) {
            Ok(started) => started,
            Err(failure) => {
                log.keep();
                return Err(failure);
            }
        };
        let kept = WarmBroker { broker, launch, dir, log };
        let is_served = |scenario: &&Scenario| {
            self.args.keeps_warm_for(scenario)
                && self.args.rivals_in(scenario).contains(&rival.name.as_str())
        };
        let scenarios: Vec<&Scenario> = warm.scenarios.iter().filter(is_served).collect();
        let scale = self.args.jvm_warm_up.div_duration_f64(SCENARIO_TIME) / scenarios.len() as f64;
        for scenario in scenarios {
            println!("warming {} with {}", rival.name, scenario.name);
            let mut command = self.own(scenario, kept.dir.path(), scale.clamp(0.01, 100.0))?;
            command.args(["--bootstrap", &kept.launch.address.to_string()]).stdout(Stdio::null());
            // A load that fails here is reported when it is measured.
            self.wait(&mut command)?;
            kept.clear()?;
        }
        Ok(kept)
    }

    /// A load on a broker that was started for it.
    fn load(
        &self,
        rival: &Rival,
        scenario: &Scenario,
        broker: &Broker,
        launch: &Launch,
        round: u32,
    ) -> Result<Command, Failure> {
        let mut command = self.own(scenario, &launch.dir, self.args.scale)?;
        command.arg("--bootstrap").arg(launch.address.to_string());
        command.args(["--broker-pid", &broker.pid().0.to_string()]);
        self.label(&mut command, &rival.name, round);
        Ok(command)
    }

    /// A measurement that starts brokers itself.
    fn starting(
        &self,
        rival: &Rival,
        scenario: &Scenario,
        dir: &Path,
        round: u32,
    ) -> Result<Command, Failure> {
        let launch = rival.launch(dir, scenario.settings())?;
        let mut command = own_program()?;
        if let Some(words) = scenario.words(Part::Load, self.extent(), has_flag)? {
            command.arg(words.command).args(words.flags);
        }
        command.args(launch.words.iter().map(|word| format!("--broker={word}")));
        command.arg("--dir").arg(dir);
        command.arg("--bootstrap").arg(launch.address.to_string());
        command.args(["--scenario", &scenario.name]);
        self.label(&mut command, &rival.name, round);
        Ok(command)
    }

    fn extent(&self) -> Extent {
        let scaled = Extent::Scaled { factor: self.args.scale, has_fixed_warm_up: false };
        if self.args.quick { Extent::Quick } else { scaled }
    }

    fn own(&self, scenario: &Scenario, dir: &Path, scale: f64) -> Result<Command, Failure> {
        let mut command = own_program()?;
        command.arg("run").arg(&scenario.path).arg("--data-dir").arg(dir);
        command.arg(if self.args.quick { "--quick".into() } else { format!("--scale={scale}") });
        if self.args.keeps_warm_for(scenario) {
            command.args(["--fixed-warm-up", "--byte-limit", WARM_BYTE_LIMIT]);
        }
        Ok(command)
    }
}

/// Says why a measurement has no result, and keeps the broker's log.
fn why_failed(code: Option<i32>, log: Temporary) -> String {
    let how = code.map_or("by a signal".to_owned(), |code| format!("with {code}"));
    format!("the load ended {how}; the broker's log is {}", log.keep().display())
}

/// The order of a round: each begins with the next system, so that what the place in a round is
/// worth is not always worth it to the same one.
fn in_turn(mut systems: Vec<&str>, round: u32) -> Vec<&str> {
    let first = round.saturating_sub(1) as usize % systems.len().max(1);
    systems.rotate_left(first);
    systems
}

fn own_program() -> Result<Command, Failure> {
    let mut command = Command::new(own_path()?);
    command.env_remove("CORELOG_COMMAND_CONFIG");
    Ok(command)
}

fn own_path() -> Result<PathBuf, Failure> {
    std::env::current_exe()
        .map_err(|source| Failure::Start { command: "corelog-bench".to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::FromArgMatches;

    fn parse(flags: &str) -> CompareArgs {
        let command = CompareArgs::augment_args(clap::Command::new("compare"));
        let line = format!("compare --parent p --json j {flags}");
        CompareArgs::from_arg_matches(&command.get_matches_from(line.split(' '))).expect("flags")
    }

    #[test]
    fn flags_choose_the_rivals_and_the_scenarios_that_share_a_broker() {
        for (flags, settings, rivals, is_shared) in [
            ("x", "", &["kafka", "mock", ECHO][..], false),
            ("--quick", "", &[], false),
            ("--keep-warm --system kafka,other", "", &["kafka"], true),
            ("--keep-warm --also old,kafka,corelog", "'a=1'", &["kafka", "mock", "old"], false),
        ] {
            let text = format!(
                "title = 'T'\nclaim = 'C'\nsystems = ['kafka', 'mock']\nsettings = [{settings}]\n\
                 load.command = 'produce'"
            );
            let scenario = Scenario::parse("x.toml".as_ref(), text).expect("a scenario");
            let args = parse(flags);
            assert_eq!(args.rivals_in(&scenario), rivals, "{flags}");
            assert_eq!(args.keeps_warm_for(&scenario), is_shared, "{flags}");
        }
    }

    #[test]
    fn programs_read_who_is_absent_and_why() {
        let why = "no network".to_owned();
        let (scenario, round) = (Some("tail"), Some(2));
        let absent = Absent { test: ABSENT, system: "kafka", scenario, round, started_ms: 1, why };
        let value = serde_json::to_value(absent).expect("JSON");
        let expected = serde_json::json!({
            "test": "absent", "system": "kafka", "scenario": "tail", "round": 2, "started_ms": 1,
            "why": "no network",
        });
        assert_eq!(value, expected);
    }

    #[test]
    fn every_system_is_once_the_first() {
        for (round, order) in
            [(1, ["a", "b", "c"]), (2, ["b", "c", "a"]), (3, ["c", "a", "b"]), (4, ["a", "b", "c"])]
        {
            assert_eq!(in_turn(vec!["a", "b", "c"], round), order, "{round}");
        }
        assert!(in_turn(Vec::new(), 7).is_empty());
    }

    #[test]
    fn what_cannot_be_had_is_in_the_results_and_ends_nothing() {
        let id = std::process::id();
        let folder = std::env::temp_dir().join(format!("corelog-bench-compare-{id}"));
        let folder = Temporary::new(folder);
        fs::create_dir(folder.path()).expect("a folder");
        let path = |name: &str| folder.path().join(name);
        fs::write(
            path("x.toml"),
            "title = \"X\"\nclaim = \"C\"\nsystems = [\"missing\"]\n[load]\ncommand = \"tail\"",
        )
        .expect("a file");
        let args = CompareArgs {
            rivals: path("rivals"),
            scenarios: folder.path().to_owned(),
            json: path("json"),
            ..parse("x")
        };
        let mut comparison = Comparison { args: &args, present: BTreeMap::new(), failed: 0 };
        for system in [OWN, "missing", "missing"] {
            comparison.fetch(system).expect("a file to write to");
        }
        let scenario = &Scenario::all(&args.scenarios, &args.names).expect("a scenario")[0];
        let mut warm = Warm { scenarios: &[], brokers: BTreeMap::new() };
        comparison.round(scenario, 1, &mut warm).expect("nothing to do");
        let told = fs::read_to_string(&args.json).expect("results");
        let systems: Vec<_> = told.lines().map(|line| line.split('"').nth(7)).collect();
        assert_eq!(systems, [Some(OWN), Some("missing")], "{told}");
        assert_eq!(comparison.failed, 0);
    }
}
