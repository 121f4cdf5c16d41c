//! `corelog topic alter`

use std::fmt;

use clap::{ArgGroup, Args};
use serde::Serialize;

use crate::client::{Changes, ClientArguments, Cluster, Resource};
use crate::failure::Failure;
use crate::output::print;
use crate::separator::pair;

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
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct AlteredTopic {
    name: String,
    #[serde(flatten)]
    changes: Changes,
}

pub(super) fn run(arguments: &AlterArguments) -> Result<(), Failure> {
    let AlterArguments { name, configs, unset, client } = arguments;
    let changes = Changes::new(configs, unset)?;
    Cluster::connect(&client.bootstrap)?.alter_configs(&Resource::topic(name), &changes, false)?;
    print(client.output, &AlteredTopic { name: name.clone(), changes })
}

impl fmt::Display for AlteredTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "altered `{}`", self.name)?;
        self.changes.set.iter().try_for_each(|setting| write!(f, "\n{setting}"))?;
        self.changes.unset.iter().try_for_each(|name| write!(f, "\n{name} is the broker's"))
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
            ("--config a=1 --unset b --unset c", true),
        ] {
            assert_eq!(arguments(words).is_some(), valid, "{words}");
        }
    }

    #[test]
    fn what_has_changed_is_told() {
        let arguments = arguments("--config a=1 --unset b").expect("valid");
        let changes = Changes::new(&arguments.configs, &arguments.unset).expect("valid");
        let done = AlteredTopic { name: arguments.name, changes };
        assert_eq!(done.to_string(), "altered `t`\na = 1\nb is the broker's");
        let json = serde_json::to_string(&done).expect("serializes");
        assert_eq!(json, r#"{"name":"t","set":[{"name":"a","value":"1"}],"unset":["b"]}"#);
    }
}
