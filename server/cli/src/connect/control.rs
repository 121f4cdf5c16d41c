//! `corelog connect pause`, `stop`, `resume`, `restart`, `reset-offsets` and `delete`

use std::fmt;
use std::thread::sleep;
use std::time::Duration;

use clap::Args;
use hyper::Method;
use serde::Serialize;
use serde::de::IgnoredAny;

use super::plugins::Passwords;
use super::status::{Info, Status};
use super::workers::{Workers, since, unless};
use super::{Target, connector_path};
use crate::confirm::confirm;
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{counted, print};
use crate::{embedded, progress};

/// Workers accept a request first, and follow it later. A command waits for 10 s.
const POLL: Duration = Duration::from_millis(200);
const POLLS: usize = 50;

#[derive(Debug, Args)]
pub(crate) struct RestartArguments {
    /// Only what has failed: the connector, or tasks
    #[arg(long)]
    failed: bool,
    /// Only this task
    #[arg(long, value_name = "ID", conflicts_with = "failed")]
    task: Option<u32>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// Do not ask for a confirmation
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Serialize)]
struct Done<'a> {
    #[serde(skip)]
    verb: &'static str,
    name: &'a str,
    /// The states afterwards. A deleted connector has none.
    #[serde(flatten)]
    states: Option<States>,
}

#[derive(Serialize)]
struct States {
    state: String,
    failed_tasks: usize,
}

pub(super) fn pause(target: &Target) -> Result<(), Failure> {
    let mut workers = open(target, "pause")?;
    workers.call::<IgnoredAny>(&Method::PUT, &connector_path(&target.name, "/pause"), None)?;
    settle(&mut workers, target, "paused", &["RUNNING", "STOPPED"])
}

pub(super) fn stop(target: &Target) -> Result<(), Failure> {
    let (mut workers, path) = (open(target, "stop")?, connector_path(&target.name, "/stop"));
    since("3.5", workers.call::<IgnoredAny>(&Method::PUT, &path, None))?;
    let earlier = ["RUNNING", "PAUSED", "FAILED", "RESTARTING", "UNASSIGNED"];
    settle(&mut workers, target, "stopped", &earlier)
}

pub(super) fn resume(target: &Target) -> Result<(), Failure> {
    let mut workers = open(target, "resume")?;
    workers.call::<IgnoredAny>(&Method::PUT, &connector_path(&target.name, "/resume"), None)?;
    settle(&mut workers, target, "resumed", &["PAUSED", "STOPPED"])
}

pub(super) fn restart(arguments: &RestartArguments) -> Result<(), Failure> {
    let RestartArguments { failed, task, target } = arguments;
    let mut workers = open(target, "restart")?;
    let (resource, verb) = match task {
        Some(id) => (format!("/tasks/{id}/restart"), "restarted a task of"),
        None => (
            format!("/restart?includeTasks=true&onlyFailed={failed}"),
            if *failed { "restarted what had failed of" } else { "restarted" },
        ),
    };
    workers.call::<IgnoredAny>(&Method::POST, &connector_path(&target.name, &resource), None)?;
    // Until then the status is still that from before the restart.
    sleep(2 * POLL);
    settle(&mut workers, target, verb, &["RESTARTING", "UNASSIGNED"])
}

pub(super) fn reset_offsets(arguments: &DeleteArguments) -> Result<(), Failure> {
    let (DeleteArguments { yes, target }, verb) = (arguments, "reset the offsets of");
    let (mut workers, name) = (open(target, verb)?, target.name.as_str());
    let state = Status::read(&mut workers, name)?.connector.state;
    if matches!(state.as_str(), "RUNNING" | "PAUSED") {
        return Err(Failure::Declined(format!(
            "`{name}` is {state}; to reset its offsets, stop it with `corelog connect stop`"
        )));
    }
    if !yes {
        progress::stop();
        let object = format!("the offsets of connector `{}`", Escaped(name));
        confirm(target.workers.output, "reset", &object)?;
    }
    let path = connector_path(name, "/offsets");
    since("3.6", workers.call::<IgnoredAny>(&Method::DELETE, &path, None))?;
    settle(&mut workers, target, verb, &[])
}

pub(super) fn delete(DeleteArguments { yes, target }: &DeleteArguments) -> Result<(), Failure> {
    let (mut workers, name) = (open(target, "delete")?, target.name.as_str());
    if !yes {
        progress::stop();
        confirm(target.workers.output, "delete", &format!("connector `{}`", Escaped(name)))?;
    }
    // A request that is repeated after a lost response finds nothing.
    unless(&[404], workers.call::<IgnoredAny>(&Method::DELETE, &connector_path(name, ""), None))?;
    print(target.workers.output, &Done { verb: "deleted", name, states: None })
}

/// Checks that the connector exists, and learns the secrets that a refusal could quote.
fn open(target: &Target, verb: &str) -> Result<Workers, Failure> {
    let mut workers = target.workers.open(Some(&format!("{verb} connector {}", target.name)))?;
    let config = Info::read(&mut workers, &target.name)?.config;
    Passwords::default().learn(&mut workers, &config)?;
    Ok(workers)
}

/// Waits until neither the connector nor a task has one of the `earlier` states, and prints.
fn settle(
    workers: &mut Workers,
    target: &Target,
    verb: &'static str,
    earlier: &[&str],
) -> Result<(), Failure> {
    let name = target.name.as_str();
    let is_settled = |it: &Status| it.instances().all(|it| !earlier.contains(&it.state.as_str()));
    let mut status = Status::read(workers, name)?;
    for _ in 0..POLLS {
        if is_settled(&status) || embedded::is_cancelled() {
            break;
        }
        progress::set("waiting for the workers");
        sleep(POLL);
        status = Status::read(workers, name)?;
    }
    if !is_settled(&status) {
        progress::note("the workers have accepted the request, but have not finished it yet");
    }
    let failed_tasks = status.tasks.iter().filter(|task| task.state == "FAILED").count();
    let states = Some(States { state: status.connector.state, failed_tasks });
    print(target.workers.output, &Done { verb, name, states })
}

impl fmt::Display for Done<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} `{}`", self.verb, Escaped(self.name))?;
        let Some(States { state, failed_tasks }) = &self.states else { return Ok(()) };
        write!(f, "; it is {}", Escaped(state))?;
        if *failed_tasks > 0 {
            write!(f, ", with {}", counted(*failed_tasks, "failed task"))?;
        }
        Ok(())
    }
}
