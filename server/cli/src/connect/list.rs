//! `corelog connect list`

use std::collections::BTreeMap;
use std::fmt;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::plugins::Passwords;
use super::secrets::Secrets;
use super::status::{Info, Status};
use super::workers::{WorkerArguments, Workers};
use super::{CLASS, value};
use crate::failure::Failure;
use crate::output::{Table, print};

/// A worker leaves a part out while the connector is created or deleted.
#[derive(Deserialize)]
struct Expanded {
    #[serde(default)]
    status: Status,
    #[serde(default)]
    info: Info,
}

#[derive(Serialize)]
struct Listing {
    /// The one that has answered.
    worker: String,
    connectors: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    name: String,
    #[serde(rename = "type")]
    kind: Option<String>,
    class: Option<String>,
    state: String,
    tasks: usize,
    running_tasks: usize,
    failed_tasks: usize,
    /// Of the connector, or else of the first task that has one.
    error: Option<String>,
}

fn read(workers: &mut Workers) -> Result<BTreeMap<String, Expanded>, Failure> {
    let path = "/connectors?expand=status&expand=info";
    let all: BTreeMap<String, Expanded> = workers.get(path)?;
    if !all.is_empty() {
        return Ok(all);
    }
    // A worker lists nothing until it has read its topics. Until then this route has 503.
    match workers.get::<IgnoredAny>("/health") {
        Err(failure @ Failure::Connect { status: Some(503), .. }) => Err(failure),
        _ => workers.get(path),
    }
}

pub(super) fn run(arguments: &WorkerArguments) -> Result<(), Failure> {
    let mut workers = arguments.open(None)?;
    let all = read(&mut workers)?;
    let (mut passwords, mut connectors) = (Passwords::default(), Vec::new());
    for (name, Expanded { mut status, info }) in all {
        workers.secrets = Secrets::default();
        // One connector must not fail the list. Without its secrets its error is not shown.
        let hidden = status.hide_secrets(&mut workers, &mut passwords, &name, &info.config);
        let error = match hidden {
            Ok(()) if info.config.is_empty() => None,
            Ok(()) => status.instances().find_map(|instance| instance.error.clone()),
            Err(failure @ Failure::Connect { status: None, .. }) => return Err(failure),
            Err(_) => None,
        };
        let count = |state: &str| status.tasks.iter().filter(|task| task.state == state).count();
        connectors.push(Row {
            name,
            class: value(&info.config, CLASS).map(str::to_owned),
            kind: info.kind,
            tasks: status.tasks.len(),
            running_tasks: count("RUNNING"),
            failed_tasks: count("FAILED"),
            state: status.connector.state,
            error,
        });
    }
    print(arguments.output, &Listing { worker: workers.url(), connectors })
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.connectors.is_empty() {
            return f.write_str("no connectors");
        }
        let head = ["connector", "type", "plugin", "state", "tasks", "running", "failed", "error"];
        let mut rows = vec![head.map(str::to_owned).to_vec()];
        for row in &self.connectors {
            let plugin = row.class.as_deref().and_then(|class| class.rsplit('.').next());
            let (name, state) = (Some(row.name.as_str()), Some(row.state.as_str()));
            let words = [name, row.kind.as_deref(), plugin, state];
            let words = words.into_iter().map(|cell| cell.unwrap_or("-").to_owned());
            let counts = [row.tasks, row.running_tasks, row.failed_tasks].map(|it| it.to_string());
            rows.push(words.chain(counts).chain(row.error.clone()).collect());
        }
        Table(rows).fmt(f)
    }
}
