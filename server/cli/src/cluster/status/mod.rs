//! `corelog cluster status`

mod absent;
mod autopilot;
mod brokers;
mod controllers;
mod disks;
mod groups;
mod page;
mod partitions;
mod reported;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::Args;
use corelog_client::{ClientError, ClientSettings};
use corelog_core::finding::DISK_FULL;
use serde::Serialize;

use super::nodes::is_broker;
use super::print_verdict;
use super::survey::{Survey, first_to_respond};
use crate::client::ClientArguments;
use crate::failure::Failure;
use crate::output::{OutputFormat, print_error};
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
    /// The node that the finding is about, if it is about one.
    node: Option<i32>,
}

impl Finding {
    fn fault(kind: &'static str, problem: String, remedy: impl Into<String>) -> Finding {
        Finding {
            kind: kind.to_owned(),
            is_fault: true,
            problem,
            remedy: remedy.into(),
            node: None,
        }
    }

    fn about(self, node: i32) -> Finding {
        Finding { node: Some(node), ..self }
    }

    fn note(kind: &'static str, problem: String, remedy: impl Into<String>) -> Finding {
        Finding { is_fault: false, ..Finding::fault(kind, problem, remedy) }
    }
}

pub(super) fn run(arguments: &StatusArguments) -> Result<ExitCode, Failure> {
    let StatusArguments { controller, json, client } = arguments;
    let survey = match first_to_respond(controller.as_ref().unwrap_or(&client.bootstrap)) {
        Err(error @ ClientError::Refused { .. }) if controller.is_none() => {
            leaderless_quorum(&client.bootstrap)
                .ok_or(error)
                .inspect_err(|_| suggest_controller())?
        }
        node => Survey::take(node?)?,
    };
    let page = page(&survey);
    print_verdict(if *json { OutputFormat::Json } else { client.output }, &page, page.healthy)
}

/// What the command prints.
pub(super) fn page(survey: &Survey) -> Page {
    let mut found = findings(survey);
    found.extend(groups::findings(survey));
    Page::new(survey, found)
}

/// A broker's port is closed until its quorum has a leader. A combined node's controller usually
/// has the next port, as 9093 follows 9092. That is a guess, so it gets no SASL credentials.
fn leaderless_quorum(brokers: &str) -> Option<Survey> {
    if ClientSettings::current().security.sasl.is_some() {
        return None;
    }
    let guesses = brokers.split(',').filter_map(|broker| {
        let (host, port) = broker.trim().rsplit_once(':')?;
        Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_add(1)?))
    });
    let node = first_to_respond(&Vec::from_iter(guesses).join(",")).ok();
    let survey = Survey::take(node.filter(|node| !is_broker(node))?).ok()?;
    survey.control.quorum.is_none().then_some(survey)
}

fn suggest_controller() {
    print_error(
        "a broker opens its port only when its quorum has a leader; `corelog cluster \
         status --controller HOST:PORT` names the missing voters",
    );
}

/// Whether a voter or a replica is absent or behind. A fenced broker without replicas has left.
pub(super) fn is_degraded(survey: &Survey) -> bool {
    let kinds = ["voter_", "broker_unreachable", "under_"];
    findings(survey).iter().any(|one| kinds.iter().any(|kind| one.kind.starts_with(kind)))
}

/// Faults first, and causes before their effects.
fn findings(survey: &Survey) -> Vec<Finding> {
    let mut findings = controllers::findings(survey);
    findings.extend(brokers::findings(survey));
    findings.extend(reported::findings(survey));
    findings.extend(disks::findings(survey));
    findings.extend(partitions::findings(survey));
    findings.extend(autopilot::finding(survey, &findings));
    findings.sort_by_key(|finding| (!finding.is_fault, finding.kind != DISK_FULL));
    findings
}
