//! Parses a command line with the definition of its own command alone, since defining the flags of
//! all commands takes a large part of a short run.

use std::ffi::OsString;

use clap::{ArgMatches, Args, Command, CommandFactory, Subcommand};

use super::{
    Cli, acl, cluster, config, consume, feature, format_storage, group, http_client, log, metadata,
    mirror, produce, quota, schema, start, topic, transaction, user,
};

/// The definition that has accepted the line, and what it has found. Ends the process for wrong
/// flags, `--help` and `--version`, whose texts come from the whole definition.
pub(super) fn parse(line: &[OsString]) -> (Command, ArgMatches) {
    if let Some(command) = line.get(1).and_then(|word| only(word.to_str()?)) {
        let mut root = Command::new("corelog").subcommand(command);
        if let Ok(matches) = root.try_get_matches_from_mut(line) {
            return (root, matches);
        }
    }
    let mut root = Cli::command();
    let matches = root.try_get_matches_from_mut(line).unwrap_or_else(|error| error.exit());
    (root, matches)
}

/// The definition of a command that scripts and probes run often.
fn only(name: &str) -> Option<Command> {
    Some(match name {
        "start" => with_flags::<start::StartArguments>("start"),
        "format" => with_flags::<format_storage::FormatArguments>("format"),
        "status" => with_flags::<http_client::WatchArguments>("status"),
        "produce" => with_flags::<produce::ProduceArguments>("produce"),
        "consume" => with_flags::<consume::ConsumeArguments>("consume"),
        "config" => with_commands::<config::ConfigCommand>("config"),
        "cluster" => with_commands::<cluster::ClusterCommand>("cluster"),
        "feature" => with_commands::<feature::FeatureCommand>("feature"),
        "mirror" => with_commands::<mirror::MirrorCommand>("mirror"),
        "topic" => with_commands::<topic::TopicCommand>("topic"),
        "group" => with_commands::<group::GroupCommand>("group"),
        "transaction" => with_commands::<transaction::TransactionCommand>("transaction"),
        "acl" => with_commands::<acl::AclCommand>("acl"),
        "user" => with_commands::<user::UserCommand>("user"),
        "quota" => with_commands::<quota::QuotaCommand>("quota"),
        "schema" => with_commands::<schema::SchemaCommand>("schema"),
        "log" => with_commands::<log::LogCommand>("log"),
        "metadata" => with_commands::<metadata::MetadataCommand>("metadata"),
        _ => return None,
    })
}

fn with_flags<T: Args>(name: &'static str) -> Command {
    T::augment_args(Command::new(name))
}

fn with_commands<T: Subcommand>(name: &'static str) -> Command {
    let command = Command::new(name).subcommand_required(true).arg_required_else_help(true);
    T::augment_subcommands(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_alone_is_defined_as_among_all() {
        let shown = |command: Command| {
            let none = None::<&'static str>;
            format!("{:?}", command.about(none).long_about(none).display_order(0))
        };
        let root = Cli::command();
        let pairs = root.get_subcommands().filter_map(|one| Some((only(one.get_name())?, one)));
        let pairs = Vec::from_iter(pairs);
        assert!(!pairs.is_empty());
        for (alone, among_all) in pairs {
            assert!(shown(alone) == shown(among_all.clone()), "`{among_all}` differs");
        }
    }
}
