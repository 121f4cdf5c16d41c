//! `corelog cluster status`

mod brokers;
mod controllers;
mod page;
mod partitions;
mod reported;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::Args;
use serde::Serialize;

use super::print_verdict;
use super::survey::{Survey, first_to_respond};
use crate::client::ClientArguments;
use crate::failure::Failure;
use crate::output::OutputFormat;
use page::Page;

#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// Ask these controllers, separated by commas, in place of a broker; shows only the quorum
    #[arg(long, alias = "bootstrap-controller", value_name = "HOST:PORT")]
    controller: Option<String>,
    /// The same as `-o json`
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: ClientArguments,
}

/// A problem and its remedy.
#[derive(Debug, Serialize)]
struct Finding {
    /// A stable name, for programs.
    kind: String,
    /// Whether it makes the cluster unhealthy.
    is_fault: bool,
    problem: String,
    remedy: String,
}

impl Finding {
    fn fault(kind: &'static str, problem: String, remedy: impl Into<String>) -> Finding {
        Finding { kind: kind.to_owned(), is_fault: true, problem, remedy: remedy.into() }
    }

    fn note(kind: &'static str, problem: String, remedy: impl Into<String>) -> Finding {
        Finding { is_fault: false, ..Finding::fault(kind, problem, remedy) }
    }
}

pub(super) fn run(arguments: &StatusArguments) -> Result<ExitCode, Failure> {
    let StatusArguments { controller, json, client } = arguments;
    let survey = Survey::take(first_to_respond(controller.as_ref().unwrap_or(&client.bootstrap))?)?;
    let page = Page::new(&survey, findings(&survey));
    print_verdict(if *json { OutputFormat::Json } else { client.output }, &page, page.healthy)
}

/// Faults first, and causes before their effects.
fn findings(survey: &Survey) -> Vec<Finding> {
    let mut findings = controllers::findings(survey);
    findings.extend(brokers::findings(survey));
    findings.extend(reported::findings(survey));
    findings.extend(partitions::findings(survey));
    findings.sort_by_key(|finding| !finding.is_fault);
    findings
}
