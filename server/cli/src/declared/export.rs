//! `corelog export`

use std::collections::BTreeSet;
use std::process::ExitCode;

use clap::Args;

use super::model::Kind;
use super::read::{Interest, read};
use super::report::some_of;
use super::scope::Scope;
use super::write::Document;
use super::{NEGATIVE, unseen};
use crate::client::{ClientArguments, connect};
use crate::failure::Failure;
use crate::output::{print, print_warning};

#[derive(Debug, Args)]
pub(crate) struct ExportArguments {
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    client: ClientArguments,
}

pub(crate) fn run(
    ExportArguments { scope, client }: &ExportArguments,
) -> Result<ExitCode, Failure> {
    let mut cluster = connect(&client.bootstrap)?;
    let interest = Interest { named: BTreeSet::new(), scope: Some(scope) };
    let actual = cluster.retrying(|cluster| read(cluster.any()?, &interest))?;
    let mut document = Document::new(&actual, scope);
    if scope.has_kind(Kind::Topics) {
        document.incomplete.extend(cluster.retrying(|at| unseen::topics(at.any()?, scope))?);
    }
    if !document.hidden.is_empty() {
        let hidden = some_of(&document.hidden);
        print_warning(format_args!("left out, since the broker hides their values: {hidden}"));
    }
    for reason in &document.incomplete {
        print_warning(format_args!("the export is incomplete; {reason}"));
    }
    print(client.output, &document)?;
    Ok(if document.incomplete.is_empty() { ExitCode::SUCCESS } else { NEGATIVE.into() })
}
