//! `corelog feature`: the cluster's feature levels, such as `metadata.version` (KIP-584).

use std::collections::BTreeMap;
use std::fmt;

use clap::{Args, Subcommand};
use corelog_core::settings::cluster::{CORELOG_HISTORY, CORELOG_VERSION};
use corelog_wire::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use serde::Serialize;

use crate::client::{ClientArguments, Connection, connect, feature_levels};
use crate::cluster::voters::Route;
use crate::confirm::confirm;
use crate::escape::Escaped;
use crate::failure::{Failure, check};
use crate::output::{Table, print};
use crate::progress;
use crate::separator::pair;

/// Kafka's `FeatureUpdate.UpgradeType`.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const TIMEOUT_MS: i32 = 20_000;

#[derive(Debug, Subcommand)]
pub(super) enum FeatureCommand {
    /// List each feature's level, and the levels that all running brokers support.
    List(Target),
    /// Raise levels, if every node supports them. A higher metadata.version cannot be undone.
    Upgrade(ChangeArguments),
    /// Lower levels, if that loses no metadata. Level 0 disables a feature.
    Downgrade(DowngradeArguments),
}

#[derive(Debug, Args)]
pub(super) struct Target {
    /// Ask these controllers, separated by commas, in place of a broker; any one finds the leader
    #[arg(long, alias = "bootstrap-controller", value_name = "HOST:PORT")]
    controller: Option<String>,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Args)]
pub(super) struct ChangeArguments {
    /// Such as metadata.version=33
    #[arg(value_name = "NAME=LEVEL", value_parser = level, required = true)]
    levels: Vec<(String, i16)>,
    /// Have the controller check the changes, and make none
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(super) struct DowngradeArguments {
    #[command(flatten)]
    change: ChangeArguments,
    /// Let corelog.version=0 delete the history of the backups, which nothing brings back
    #[arg(long)]
    purge_history: bool,
    /// Purge the history without a question
    #[arg(long, requires = "purge_history")]
    yes: bool,
}

fn level(text: &str) -> Result<(String, i16), &'static str> {
    let parsed = pair(text).ok().and_then(|(name, level)| Some((name, level.trim().parse().ok()?)));
    parsed
        .filter(|(name, level): &(String, i16)| !name.is_empty() && *level >= 0)
        .ok_or("expected a name and a whole number; `corelog feature list` shows the levels")
}

#[derive(Debug, Serialize)]
struct Features {
    features: Vec<Feature>,
}

#[derive(Debug, Serialize)]
struct Feature {
    name: String,
    level: i16,
    min_supported: i16,
    max_supported: i16,
}

#[derive(Debug, Serialize)]
struct Changes<'a> {
    features: Vec<Change<'a>>,
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct Change<'a> {
    name: &'a str,
    previous_level: i16,
    level: i16,
}

/// One node's lowest and highest level of each feature.
type Supported = BTreeMap<String, (i16, i16)>;

pub(super) fn run(command: FeatureCommand) -> Result<(), Failure> {
    match command {
        FeatureCommand::List(target) => print(target.client.output, &list(&target)?),
        FeatureCommand::Upgrade(arguments) => change(&arguments, UPGRADE, None),
        FeatureCommand::Downgrade(arguments) => downgrade(&arguments),
    }
}

fn downgrade(arguments: &DowngradeArguments) -> Result<(), Failure> {
    let ChangeArguments { levels, dry_run, target } = &arguments.change;
    if arguments.purge_history {
        if !levels.contains(&(CORELOG_VERSION.to_owned(), 0)) {
            return Err(Failure::Usage(format!("--purge-history needs {CORELOG_VERSION}=0")));
        } else if !arguments.yes && !dry_run {
            confirm(target.client.output, "purge", "the history of all topics")?;
        }
    }
    change(&arguments.change, SAFE_DOWNGRADE, arguments.purge_history.then_some(CORELOG_HISTORY))
}

fn list(target: &Target) -> Result<Features, Failure> {
    let ask = |node: &mut Connection| -> Result<_, Failure> {
        Ok((feature_levels(node)?, vec![supported(node)]))
    };
    if let Some(addresses) = &target.controller {
        let (levels, nodes) = Route::through(addresses).at_leader(ask)?;
        return Ok(Features::new(levels, &nodes));
    }
    let mut cluster = connect(&target.client.bootstrap)?;
    let (levels, mut nodes) = cluster.retrying(|cluster| ask(cluster.any()?))?;
    for id in cluster.brokers()? {
        match cluster.broker(id) {
            Ok(broker) => nodes.push(supported(broker)),
            Err(error) => progress::warn(format_args!("broker {id} is omitted: {error}")),
        }
    }
    Ok(Features::new(levels, &nodes))
}

fn supported(node: &Connection) -> Supported {
    let all = node.features().iter();
    all.map(|one| (one.name.to_string(), (one.min_version, one.max_version))).collect()
}

impl Features {
    /// A node that does not name a feature supports only level 0.
    fn new(mut levels: BTreeMap<String, i16>, nodes: &[Supported]) -> Features {
        for name in nodes.iter().flat_map(Supported::keys) {
            levels.entry(name.clone()).or_insert(0);
        }
        let feature = |(name, level): (String, i16)| {
            let ranges = nodes.iter().map(|node| node.get(&name).copied().unwrap_or_default());
            let (min_supported, max_supported) =
                ranges.fold((0, i16::MAX), |all, one| (one.0.max(all.0), one.1.min(all.1)));
            Feature { name, level, min_supported, max_supported }
        };
        Features { features: levels.into_iter().map(feature).collect() }
    }
}

/// The request also sets `order` to 0, which is no feature.
fn change(arguments: &ChangeArguments, kind: i8, order: Option<&str>) -> Result<(), Failure> {
    let ChangeArguments { levels, dry_run, target } = arguments;
    if BTreeMap::from_iter(levels.iter().cloned()).len() < levels.len() {
        return Err(Failure::Usage("a feature is named twice; give each one level".to_owned()));
    }
    let named = levels.iter().map(|(name, level)| (name.as_str(), *level));
    let updates = Vec::from_iter(named.chain(order.map(|name| (name, 0))));
    // From the first attempt, which may take effect although its response is lost.
    let mut previous = None;
    let mut attempt = |node: &mut Connection| {
        if previous.is_none() {
            previous = Some(feature_levels(node)?);
        }
        update(node, &updates, kind, *dry_run)
    };
    if let Some(addresses) = &target.controller {
        Route::through(addresses).at_leader(attempt)?;
    } else {
        let mut cluster = connect(&target.client.bootstrap)?;
        cluster.retrying(|cluster| attempt(cluster.any()?))?;
        if !dry_run {
            cluster.await_brokers(|_, broker| {
                let found = feature_levels(broker)?;
                Ok(levels.iter().all(|(name, level)| found.get(name).unwrap_or(&0) == level))
            });
        }
    }
    let previous = previous.expect("an attempt has succeeded");
    let features = levels.iter().map(|(name, level)| Change {
        name,
        previous_level: previous.get(name).copied().unwrap_or(0),
        level: *level,
    });
    print(target.client.output, &Changes { features: features.collect(), dry_run: *dry_run })
}

fn update(
    node: &mut Connection,
    levels: &[(&str, i16)],
    kind: i8,
    validate_only: bool,
) -> Result<(), Failure> {
    let key = |&(name, level): &(&str, i16)| FeatureUpdateKey {
        feature: name.into(),
        max_version_level: level,
        allow_downgrade: false,
        upgrade_type: kind,
    };
    let response = node.call(&UpdateFeaturesRequest {
        timeout_ms: TIMEOUT_MS,
        feature_updates: levels.iter().map(key).collect(),
        validate_only,
    })?;
    check(response.error_code, response.error_message, || "features cannot be changed".to_owned())?;
    // Before Kafka 4.0 each feature has a result of its own.
    response.results.into_iter().try_for_each(|one| {
        check(one.error_code, one.error_message, || format!("{} cannot be changed", one.feature))
    })
}

impl fmt::Display for Features {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = vec![["feature", "level", "supported"].map(str::to_owned).to_vec()];
        for Feature { name, level, min_supported: min, max_supported: max } in &self.features {
            let range = if min == max { max.to_string() } else { format!("{min} to {max}") };
            rows.push(vec![name.clone(), level.to_string(), range]);
        }
        Table(rows).fmt(f)
    }
}

impl fmt::Display for Changes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.dry_run { "would change" } else { "changed" };
        let line = |Change { name, previous_level, level }: &Change<'_>| match Escaped(name) {
            name if previous_level == level => format!("{name} is already {level}"),
            name => format!("{verb} {name} from {previous_level} to {level}"),
        };
        f.write_str(&Vec::from_iter(self.features.iter().map(line)).join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_supported_if_every_node_supports_it() {
        let old = Supported::from([("a".to_owned(), (7, 30))]);
        let new = Supported::from([("a".to_owned(), (21, 33)), ("b".to_owned(), (0, 1))]);
        let features = Features::new([("a".to_owned(), 30)].into(), &[old, new]);
        let expected = "feature  level  supported\na        30     21 to 30\nb        0      0";
        assert_eq!(features.to_string(), expected);
    }
}
