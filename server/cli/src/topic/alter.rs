//! `corelog topic alter`

use std::fmt;

use clap::{ArgGroup, Args};
use corelog_core::schedule::TARGET;
use serde::Serialize;

use crate::client::{Changes, ClientArguments, Resource, connect};
use crate::cluster::moves::{self, Outcome};
use crate::failure::Failure;
use crate::holding;
use crate::output::print;
use crate::separator::pair;
use crate::stakes::{self, Stakes};

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("changes").required(true).multiple(true))]
pub(crate) struct AlterArguments {
    /// The topic's name
    name: String,
    /// A setting that the topic is to have, such as retention.ms=7d or segment.bytes=1GiB; may be
    /// repeated
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = pair, group = "changes")]
    configs: Vec<(String, String)>,
    /// A setting that the topic is to have no longer: the broker's counts; may be repeated
    #[arg(long = "unset", value_name = "KEY", group = "changes")]
    unset: Vec<String>,
    /// How many brokers are to have a copy; waits until they do, and resumes if run again
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u16).range(1..),
        group = "changes"
    )]
    replication_factor: Option<u16>,
    /// The most bytes a second that each broker sends or receives for new copies, such as 50MiB
    #[arg(long, value_name = "RATE", value_parser = moves::rate, requires = "replication_factor")]
    throttle: Option<i64>,
    /// Have the broker check the settings, show which records they would delete, and change nothing
    #[arg(long, conflicts_with = "replication_factor")]
    dry_run: bool,
    /// Do not ask on a terminal before settings that delete or send records
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct AlteredTopic {
    name: String,
    #[serde(flatten)]
    changes: Changes,
    #[serde(skip_serializing_if = "Option::is_none")]
    replication_factor: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reassignment: Option<Outcome>,
}

#[derive(Debug, Serialize)]
struct Preview<'a> {
    name: &'a str,
    #[serde(flatten)]
    changes: Changes,
    dry_run: bool,
    /// Null if the settings keep all records.
    loss: Option<Stakes>,
}

pub(super) fn run(arguments: &AlterArguments) -> Result<(), Failure> {
    let AlterArguments { name, configs, unset, replication_factor, throttle, client, .. } =
        arguments;
    let changes = Changes::new(configs, unset)?;
    let (mut cluster, topic) = (connect(&client.bootstrap)?, Resource::topic(name));
    let has_configs = !configs.is_empty() || !unset.is_empty();
    if arguments.dry_run {
        let loss = stakes::of_change(&mut cluster, &topic, &changes)?;
        holding::warn_of_idle_configs(&mut cluster, name, &changes);
        return print(client.output, &Preview { name, changes, dry_run: true, loss });
    } else if has_configs && !arguments.yes {
        stakes::ask_before_change(&mut cluster, &topic, &changes, client.output)?;
    }
    let mut reassignment = None;
    // The replicas come first: a higher min.insync.replicas would refuse writes during the copy.
    if let Some(factor) = *replication_factor {
        if has_configs {
            cluster.alter_configs(&topic, &changes, true)?;
        }
        reassignment = Some(moves::set_factor(&mut cluster, name, factor.into(), *throttle)?);
    }
    if has_configs {
        cluster.alter_configs(&topic, &changes, false)?;
        holding::warn_of_missing_target(&mut cluster, &changes);
        holding::warn_of_idle_configs(&mut cluster, name, &changes);
    }
    let (name, replication_factor) = (name.clone(), *replication_factor);
    print(client.output, &AlteredTopic { name, changes, replication_factor, reassignment })
}

impl fmt::Display for Preview<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "would alter `{}`", self.name)?;
        list(f, &self.changes, "would stop")?;
        self.loss.iter().try_for_each(|loss| write!(f, "\n\n{loss}"))
    }
}

fn list(f: &mut fmt::Formatter<'_>, changes: &Changes, stops: &str) -> fmt::Result {
    changes.set.iter().try_for_each(|setting| write!(f, "\n{setting}"))?;
    changes.unset.iter().try_for_each(|name| match name.as_str() {
        TARGET => write!(f, "\n{name} is not set: scheduled delivery {stops}"),
        _ if name.starts_with("delivery.") => write!(f, "\n{name} has its default"),
        _ => write!(f, "\n{name} is the broker's"),
    })
}

impl fmt::Display for AlteredTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "altered `{}`", self.name)?;
        if let Some((factor, outcome)) = self.replication_factor.zip(self.reassignment.as_ref()) {
            write!(f, "\nreplication factor {factor}: {}", outcome.summary())?;
        }
        list(f, &self.changes, "has stopped")
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct CommandLine {
        #[command(flatten)]
        arguments: AlterArguments,
    }

    fn arguments(words: &str) -> Option<AlterArguments> {
        let words = format!("corelog t {words}");
        let line = CommandLine::try_parse_from(words.split_whitespace());
        line.ok().map(|line| line.arguments)
    }

    #[test]
    fn something_is_to_change() {
        for (words, valid) in [
            ("", false),
            ("--config a", false),
            ("--config a=1", true),
            ("--unset a", true),
            ("--replication-factor 3 --throttle 50MiB", true),
            ("--replication-factor 0", false),
            ("--replication-factor 3 --dry-run", false),
            ("--replication-factor 3 --throttle 0", false),
            ("--unset a --throttle 50MiB", false),
            ("--config a=1 --unset b --unset c", true),
        ] {
            assert_eq!(arguments(words).is_some(), valid, "{words}");
        }
    }

    #[test]
    fn what_has_changed_is_told() {
        let arguments = arguments("--config a=1 --unset b").expect("valid");
        let changes = Changes::new(&arguments.configs, &arguments.unset).expect("valid");
        let done = AlteredTopic {
            name: arguments.name,
            changes,
            replication_factor: None,
            reassignment: None,
        };
        assert_eq!(done.to_string(), "altered `t`\na = 1\nb is the broker's");
        let json = serde_json::to_string(&done).expect("serializes");
        assert_eq!(json, r#"{"name":"t","set":[{"name":"a","value":"1"}],"unset":["b"]}"#);
    }
}
