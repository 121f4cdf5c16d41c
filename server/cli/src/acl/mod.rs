//! `corelog acl`: lists, adds and removes ACLs, and explains a decision.

pub(crate) mod binding;
pub(crate) mod change;
mod explain;
mod selection;
pub(crate) mod suspect;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use corelog_wire::error_code::ErrorCode;

use crate::client::{ClientArguments, Cluster, connect};
use crate::failure::Failure;
use crate::output::print;
pub(crate) use binding::principal;
use binding::{Listing, describe};
use selection::Selection;

#[derive(Debug, Subcommand)]
pub(super) enum AclCommand {
    /// List ACLs. For a resource these include the prefixes and wildcards that cover it.
    List(AclArguments),
    /// Add an ACL for each principal, host, resource and operation.
    Add(AclArguments),
    /// Remove the ACLs that `add` makes from the same flags.
    ///
    /// Without a principal, a resource or an operation it removes all ACLs that match the other
    /// flags, after a confirmation.
    Remove {
        #[command(flatten)]
        arguments: AclArguments,
        /// Do not ask for a confirmation
        #[arg(long)]
        yes: bool,
        /// List the ACLs, and remove none
        #[arg(long)]
        dry_run: bool,
    },
    /// Name the rule that allows or denies an operation; exit code 10 if it is denied.
    Explain(explain::ExplainArguments),
}

#[derive(Debug, Args)]
pub(super) struct AclArguments {
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    client: ClientArguments,
}

pub(super) fn run(command: AclCommand) -> Result<ExitCode, Failure> {
    let done = match command {
        AclCommand::List(arguments) => list(arguments),
        AclCommand::Add(arguments) => change::add(arguments.selection, &arguments.client),
        AclCommand::Remove { arguments, yes, dry_run } => {
            change::remove(arguments.selection, &arguments.client, yes, dry_run)
        }
        AclCommand::Explain(arguments) => return explain::run(&arguments),
    };
    done.map(|()| ExitCode::SUCCESS)
}

fn list(AclArguments { mut selection, client }: AclArguments) -> Result<(), Failure> {
    let mut acls = connect(&client.bootstrap)?.retrying(|at| describe(at.any()?))?;
    selection.trim(&acls);
    let matcher = selection.matcher();
    acls.retain(|acl| matcher.lists(acl));
    print(client.output, &Listing::new(None, &acls))?;
    suspect::warn(&acls);
    Ok(())
}

/// Whether the brokers check rights.
pub(crate) fn has_authorizer(cluster: &mut Cluster) -> Result<bool, Failure> {
    match cluster.retrying(|cluster| describe(cluster.any()?)) {
        Err(failure) if failure.has_code(ErrorCode::SecurityDisabled) => Ok(false),
        Err(failure @ Failure::Client(_)) => Err(failure),
        _ => Ok(true),
    }
}
