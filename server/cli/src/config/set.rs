//! `corelog config set`

use std::fmt;
use std::path::{Path, PathBuf};

use clap::Args;
use corelog_client::blocking::ResourceType;
use corelog_client::{properties_from, read_properties};
use corelog_config::security::is_secret;
use corelog_config::table;
use corelog_core::group::redrive::TOPIC_CONFIG;
use serde::Serialize;

use crate::client::{Changes, ClientArguments, Resource, connect};
use crate::embedded::stdin;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::group::{dead_letter_topic, unjoined};
use crate::output::print;
use crate::separator::pair;
use crate::stakes::{self, Stakes};
use crate::{holding, progress};

#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    #[command(flatten)]
    resource: Resource,
    /// The settings that it is to have; sizes and times may have a unit, such as 1GiB or 7d
    #[arg(value_name = "KEY=VALUE", value_parser = pair)]
    #[arg(required_unless_present_any = ["unset", "file"])]
    set: Vec<(String, String)>,
    /// A properties file with more settings, or - for standard input; use it for passwords
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// A setting that it is to have no longer; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Have the broker check the changes, and make none
    #[arg(long)]
    dry_run: bool,
    /// Do not ask on a terminal before settings that delete or send records
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Serialize)]
struct Altered<'a> {
    #[serde(flatten)]
    resource: &'a Resource,
    #[serde(flatten)]
    changes: Changes,
    dry_run: bool,
    /// Only in a dry run of settings that delete or send records.
    #[serde(skip_serializing_if = "Option::is_none")]
    loss: Option<Stakes>,
}

pub(super) fn run(arguments: &SetArguments) -> Result<(), Failure> {
    let SetArguments { resource, set, file, unset, dry_run, yes, client } = arguments;
    for (name, _) in set.iter().filter(|(name, value)| is_secret(name) && !value.is_empty()) {
        progress::warn(format_args!(
            "{name} is a secret, and arguments show in the process list; use --file"
        ));
    }
    let mut all = file.as_deref().map(read).transpose()?.unwrap_or_default();
    all.retain(|(name, _)| set.iter().all(|(argument, _)| argument != name));
    all.extend_from_slice(set);
    let changes = Changes::new(&all, unset)?;
    let names = changes.set.iter().map(|setting| setting.name.as_str());
    let unknown = unknown_names(names.filter(|_| resource.is_broker()))
        .map_err(|why| Failure::Declined(format!("{resource} cannot be altered: {why}")))?;
    let mut cluster = connect(&client.bootstrap)?;
    let named = changes.set.iter().find(|setting| setting.name == TOPIC_CONFIG);
    if let Some(topic) = named.map(|setting| setting.value.trim()).filter(|it| !it.is_empty()) {
        // The broker's own refusal comes first.
        cluster.alter_configs(resource, &changes, true)?;
        if let Some(why) = dead_letter_topic::obstacle(&mut cluster, topic)? {
            return Err(Failure::Declined(format!("{resource} is not altered: {why}")));
        }
    }
    let is_new_group = resource.kind() == ResourceType::Group
        && unjoined::is_unknown(&mut cluster, resource.name()).unwrap_or(false);
    let mut loss = None;
    if *dry_run {
        loss = stakes::of_change(&mut cluster, resource, &changes)?;
    } else {
        if !yes {
            stakes::ask_before_change(&mut cluster, resource, &changes, client.output)?;
        }
        cluster.alter_configs(resource, &changes, false)?;
    }
    if resource.kind() == ResourceType::Topic {
        holding::warn_of_missing_target(&mut cluster, &changes);
        holding::warn_of_idle_configs(&mut cluster, resource.name(), &changes);
    }
    if is_new_group {
        progress::warn(format_args!(
            "no group `{}` exists yet; its configs apply once a client uses that name",
            Escaped(resource.name())
        ));
    }
    for name in unknown {
        progress::warn(format_args!(
            "there is no setting `{name}`; only a plug-in of a Java broker could read it"
        ));
    }
    let changes = changes.hiding_secrets();
    print(client.output, &Altered { resource, changes, dry_run: *dry_run, loss })
}

/// Brokers store any name, as Kafka's do. So the command refuses one that looks like a slip.
pub(crate) fn unknown_names<'a>(
    names: impl Iterator<Item = &'a str>,
) -> Result<Vec<&'a str>, String> {
    let checked = names.filter(|name| table::is_unknown(name)).map(|name| {
        table::nearest_broker(name).map_or(Ok(name), |meant| {
            Err(format!("there is no setting `{name}`; did you mean `{meant}`?"))
        })
    });
    checked.collect()
}

/// The settings in the file of `--file`.
fn read(path: &Path) -> Result<Vec<(String, String)>, Failure> {
    let file =
        if path == Path::new("-") { properties_from(stdin()) } else { read_properties(path) };
    let file = file.map_err(|why| Failure::Usage(format!("--file: {why}")))?;
    let entry = |name: &str| (name.to_owned(), file.get(name).unwrap_or_default().to_owned());
    let settings = Vec::from_iter(file.names().map(entry));
    if settings.is_empty() {
        return Err(Failure::Usage("--file: it has no setting; write KEY=VALUE lines".to_owned()));
    }
    Ok(settings)
}

impl fmt::Display for Altered<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let done = if self.dry_run { "would alter" } else { "altered" };
        write!(f, "{done} {}", self.resource)?;
        self.changes.set.iter().try_for_each(|setting| write!(f, "\n{setting}"))?;
        self.changes.unset.iter().try_for_each(|name| write!(f, "\n{name} is not set"))?;
        self.loss.iter().try_for_each(|loss| write!(f, "\n\n{loss}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_in_a_brokers_config_is_refused_and_a_strange_name_is_noted() {
        for (name, expected) in [
            ("autopilot", Ok(0)),
            ("drained.nodes", Ok(0)),
            ("listener.name.internal.max.connections", Ok(0)),
            ("follower.replication.throttled.rate", Ok(0)),
            ("acme.reporter.colour", Ok(1)),
            ("autopilt", Err("`autopilot`")),
            ("autopilot.intervall.ms", Err("`autopilot.interval.ms`")),
            ("min.insync.replica", Err("`min.insync.replicas`")),
        ] {
            match (unknown_names([name].into_iter()), expected) {
                (Ok(unknown), Ok(count)) => assert_eq!(unknown.len(), count, "{name}"),
                (Err(why), Err(meant)) => assert!(why.contains(meant), "{why}"),
                (found, _) => panic!("{name}: {found:?}"),
            }
        }
    }
}
