//! `corelog connect describe`

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::plugins::Passwords;
use super::status::{Info, Instance, Status};
use super::workers::unless;
use super::{CLASS, Config, Target, connector_path, value};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::{Table, print};

#[derive(Deserialize)]
struct ActiveTopics {
    topics: BTreeSet<String>,
}

#[derive(Serialize)]
struct Description<'a> {
    name: &'a str,
    #[serde(rename = "type")]
    kind: Option<String>,
    class: Option<&'a str>,
    #[serde(flatten)]
    connector: Instance,
    tasks: Vec<Instance>,
    /// Those that the connector has used.
    topics: BTreeSet<String>,
    config: Config,
}

pub(super) fn run(target: &Target) -> Result<(), Failure> {
    let (mut workers, name) = (target.workers.open(None)?, target.name.as_str());
    // The status first: a trace is then not newer than the secrets that are hidden in it.
    let mut status = Status::read(&mut workers, name)?;
    let Info { config, kind } = Info::read(&mut workers, name)?;
    let mut passwords = Passwords::default();
    passwords.learn(&mut workers, &config)?;
    status.hide_secrets(&mut workers, &mut passwords, name, &config)?;
    status.tasks.sort_by_key(|task| task.id);
    // 403: `topic.tracking.enable` is false.
    let active: Option<BTreeMap<String, ActiveTopics>> =
        unless(&[403, 404], workers.get(&connector_path(name, "/topics")))?;
    let description = Description {
        name,
        kind,
        class: value(&config, CLASS),
        connector: status.connector,
        tasks: status.tasks,
        topics: active.into_iter().flatten().flat_map(|(_, active)| active.topics).collect(),
        config: workers.secrets.hide_config(&config),
    };
    print(target.workers.output, &description)
}

impl fmt::Display for Description<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = Escaped(self.kind.as_deref().unwrap_or("unknown"));
        writeln!(f, "{kind} connector `{}`\n", Escaped(self.name))?;
        let instances = || std::iter::once(&self.connector).chain(&self.tasks);
        let label = |it: &Instance| it.id.map_or("connector".to_owned(), |id| format!("task {id}"));
        let mut rows = vec![["", "state", "worker"].map(str::to_owned).to_vec()];
        for instance in instances() {
            let worker = instance.worker_id.as_deref().unwrap_or("-").to_owned();
            rows.push(vec![label(instance), instance.state.clone(), worker]);
        }
        writeln!(f, "{}", Table(rows))?;
        if !self.topics.is_empty() {
            let topics = Vec::from_iter(self.topics.iter().map(String::as_str));
            write!(f, "\ntopics: {}\n", Escaped(topics.join(", ")))?;
        }
        for (name, value) in &self.config {
            write!(f, "\n{} = {}", Escaped(name), Escaped(value.as_deref().unwrap_or("null")))?;
        }
        for instance in instances() {
            let Some(trace) = &instance.trace else { continue };
            write!(f, "\n\n{} has failed:", label(instance))?;
            for line in trace.lines() {
                write!(f, "\n  {}", Escaped(line.replace('\t', "    ")))?;
            }
        }
        Ok(())
    }
}
