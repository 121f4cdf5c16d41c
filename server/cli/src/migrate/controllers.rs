//! `corelog migrate controllers`: asks the brokers, and prints the checks and the next steps.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use corelog_config::load::{Flags, load};
use corelog_core::metadata::Image;
use corelog_daemon::migrate::{BrokerView, Check, Migration, Target};
use corelog_daemon::{Refusal, shell_word};
use serde::Serialize;

use crate::client::{ClientArguments, Cluster, connect};
use crate::cluster::nodes::{Report, symptom};
use crate::cluster::survey::describe_brokers;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{counted, print, print_error};
use crate::start;

#[derive(Debug, Args)]
pub(crate) struct ControllersArguments {
    /// The new controller's settings
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The old controller's own directory, never a copy; it is fenced
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    /// On the founder: a copy of another voter's fenced directory; repeat it for a majority
    #[arg(long, value_name = "DIR")]
    copy: Vec<PathBuf>,
    /// The one new controller that gets the metadata; the same on every node
    #[arg(long, value_name = "NODE", value_parser = clap::value_parser!(i32).range(0..))]
    founder: i32,
    /// The kind of the new controller
    #[arg(long, value_enum, default_value_t = Kind::Corelog)]
    to: Kind,
    /// Brokers and old controllers that cannot be checked, since they are down or have other names
    #[arg(long, value_name = "NODE[,NODE...]", value_delimiter = ',')]
    skip: Vec<i32>,
    /// Only check; the old quorum may still run
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Kind {
    /// Corelog's, after Apache Kafka's
    Corelog,
    /// Apache Kafka's, after Corelog's
    Kafka,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Refused,
    /// A dry run has found no obstacle.
    Checked,
    Written,
    /// The brokers follow the new quorum already.
    InEffect,
}

#[derive(Debug, Serialize)]
struct Outcome {
    state: State,
    to: Kind,
    cluster_id: String,
    node_id: i32,
    founder: i32,
    directory: String,
    address: String,
    end_offset: u64,
    topics: usize,
    checks: Vec<Checked>,
}

#[derive(Debug, Serialize)]
struct Checked {
    name: &'static str,
    condition: &'static str,
    /// `ok`, `failed`, or in a dry run `later`.
    result: &'static str,
    faults: Vec<String>,
}

const FAILED: &str = "failed";

impl Checked {
    fn of(check: Check, is_dry: bool) -> Checked {
        let result = match check.faults.is_empty() {
            true => "ok",
            false if is_dry && check.needs_stop => "later",
            false => FAILED,
        };
        let faults = check.faults.iter().map(Refusal::to_string).collect();
        Checked { name: check.name, condition: check.condition, result, faults }
    }
}

pub(super) fn run(arguments: &ControllersArguments) -> Result<ExitCode, Failure> {
    let ControllersArguments { config, from, copy, founder, to, skip, dry_run, client } = arguments;
    let target = match to {
        Kind::Kafka => Target::apache(config),
        Kind::Corelog => {
            match start::read_sources(Some(config), Flags::default()).and_then(|all| load(&all)) {
                Ok(loaded) => Target::corelog(loaded.config),
                Err(rejected) => return Ok(start::refuse(&rejected)),
            }
        }
    };
    let target = target.map_err(|refusal| Failure::Usage(refusal.to_string()))?;
    let migration = Migration::read(target, *founder, from, copy).map_err(|it| declined(&[it]))?;
    let brokers = ask_brokers(&client.bootstrap, migration.image());
    let is_in_effect = migration.is_in_effect(&brokers);
    let checks = if is_in_effect { Vec::new() } else { migration.check(&brokers, skip) };
    let checks = Vec::from_iter(checks.into_iter().map(|check| Checked::of(check, *dry_run)));
    let state = if is_in_effect {
        State::InEffect
    } else if checks.iter().any(|check| check.result == FAILED) {
        State::Refused
    } else if *dry_run {
        State::Checked
    } else {
        migration.commit().map_err(|all| declined(&all))?;
        State::Written
    };
    let outcome = Outcome {
        state,
        to: *to,
        cluster_id: migration.cluster_id().to_owned(),
        node_id: migration.target.node,
        founder: *founder,
        directory: migration.target.directory.display().to_string(),
        address: migration.target.endpoints[0].1.to_string(),
        end_offset: migration.image().version(),
        topics: migration.image().topics().filter(|topic| !topic.is_internal()).count(),
        checks,
    };
    let printed = print(client.output, &outcome);
    let failed = outcome.checks.iter().filter(|check| check.result == FAILED);
    failed.flat_map(|check| &check.faults).for_each(print_error);
    if state == State::Refused {
        Ok(ExitCode::FAILURE)
    } else {
        printed.map(|()| ExitCode::SUCCESS)
    }
}

fn declined(refusals: &[Refusal]) -> Failure {
    Failure::Declined(Vec::from_iter(refusals.iter().map(Refusal::to_string)).join(". "))
}

/// Asks the brokers that the log or the cluster has as unfenced. None of it needs a controller.
fn ask_brokers(bootstrap: &str, image: &Image) -> BTreeMap<i32, Result<BrokerView, String>> {
    let mut ids = BTreeSet::from_iter(image.brokers().filter(|it| !it.is_fenced).map(|it| it.id.0));
    let mut cluster = connect(bootstrap)
        .and_then(|mut cluster| {
            ids.extend(cluster.brokers()?);
            Ok(cluster)
        })
        .map_err(|error| symptom(&error.into()));
    let ask = |id| match &mut cluster {
        Ok(cluster) => (id, ask_broker(cluster, id).map_err(|failure| symptom(&failure))),
        Err(why) => (id, Err(why.clone())),
    };
    ids.into_iter().map(ask).collect()
}

fn ask_broker(cluster: &mut Cluster, id: i32) -> Result<BrokerView, Failure> {
    let broker = cluster.broker(id)?;
    let report = Report::take(id, broker.address())?;
    let applied = broker.features_epoch().saturating_add((!report.is_corelog()).into());
    Ok(BrokerView {
        cluster_id: describe_brokers(broker)?.cluster_id.to_string(),
        applied: applied.try_into().unwrap_or(0),
        controllers: report.controllers(),
    })
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outcome { node_id, founder, end_offset, .. } = self;
        let (cluster, topics) = (Escaped(&self.cluster_id), counted(self.topics, "topic"));
        writeln!(f, "Cluster {cluster} has {topics} at metadata offset {end_offset}.")?;
        for Checked { condition, result, .. } in &self.checks {
            writeln!(f, "  {result:6}  {condition}")?;
        }
        let directory = Escaped(&self.directory);
        match self.state {
            State::Refused | State::Checked => write!(f, "Nothing was changed."),
            State::InEffect => write!(f, "Node {node_id} is migrated already."),
            State::Written if node_id == founder => write!(
                f,
                "The old directory is fenced, and {directory} has the metadata.\n\
                 Start node {node_id}, the only voter."
            ),
            State::Written => write!(
                f,
                "The old directory is fenced, and {directory} is formatted.\n\
                 If node {founder} lacks a majority of the logs, copy the old directory there.\n\
                 Start node {node_id} after node {founder}, and run `corelog cluster add-voter \
                 {node_id} --address {}`.",
                Escaped(&shell_word(&self.address))
            ),
        }
    }
}
