//! The states of a connector and its tasks.

use corelog_console::shortened;
use serde::{Deserialize, Serialize};

use super::plugins::Passwords;
use super::workers::{Workers, unless};
use super::{Config, connector_path};
use crate::failure::Failure;

/// The most characters of a trace, and of its summary.
const LONGEST_TRACE: usize = 64 << 10;
const LONGEST_ERROR: usize = 500;

#[derive(Default, Deserialize)]
pub(super) struct Status {
    pub(super) connector: Instance,
    #[serde(default)]
    pub(super) tasks: Vec<Instance>,
}

/// A connector or a task on its worker.
#[derive(Deserialize, Serialize)]
pub(super) struct Instance {
    /// Of a task.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<u32>,
    pub(super) state: String,
    pub(super) worker_id: Option<String>,
    /// The innermost cause in the trace.
    #[serde(skip_deserializing)]
    pub(super) error: Option<String>,
    pub(super) trace: Option<String>,
}

/// A connector has no status until a worker has started it.
impl Default for Instance {
    fn default() -> Instance {
        let state = "UNASSIGNED".to_owned();
        Instance { id: None, state, worker_id: None, error: None, trace: None }
    }
}

/// A connector or a task as it is configured.
#[derive(Default, Deserialize)]
pub(super) struct Info {
    pub(super) config: Config,
    #[serde(rename = "type")]
    pub(super) kind: Option<String>,
}

impl Info {
    pub(super) fn read(workers: &mut Workers, name: &str) -> Result<Info, Failure> {
        match workers.get(&connector_path(name, "")) {
            Err(Failure::Connect { status: Some(404), why }) => Err(Failure::Declined(format!(
                "{why}; `corelog connect list` shows the connectors"
            ))),
            other => other,
        }
    }
}

impl Status {
    pub(super) fn read(workers: &mut Workers, name: &str) -> Result<Status, Failure> {
        Ok(unless(&[404], workers.get(&connector_path(name, "/status")))?.unwrap_or_default())
    }

    pub(super) fn instances(&self) -> impl Iterator<Item = &Instance> {
        std::iter::once(&self.connector).chain(&self.tasks)
    }

    /// Makes the traces fit to be shown. It learns the secrets of `config` if there is a trace.
    pub(super) fn hide_secrets(
        &mut self,
        workers: &mut Workers,
        passwords: &mut Passwords,
        name: &str,
        config: &Config,
    ) -> Result<(), Failure> {
        if self.instances().all(|instance| instance.trace.is_none()) {
            return Ok(());
        }
        let mut types = passwords.types(workers, config)?;
        workers.secrets.learn(config, &types);
        // A task may still have the password from before a change. Its other settings would be
        // hidden needlessly if the plugin is unknown.
        types.unknown.clear();
        let tasks = unless::<Vec<Info>>(&[404], workers.get(&connector_path(name, "/tasks")))?;
        tasks.iter().flatten().for_each(|task| workers.secrets.learn(&task.config, &types));
        for instance in std::iter::once(&mut self.connector).chain(&mut self.tasks) {
            let Some(trace) = &mut instance.trace else { continue };
            let hidden = workers.secrets.hide(trace);
            instance.error = Some(shortened(cause(&hidden), LONGEST_ERROR));
            *trace = shortened(&hidden, LONGEST_TRACE);
        }
        Ok(())
    }
}

fn cause(trace: &str) -> &str {
    let innermost = trace.lines().rev().find_map(|line| line.strip_prefix("Caused by: "));
    innermost.or_else(|| trace.lines().next()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trace_is_summed_up_by_its_innermost_cause() {
        for (trace, error) in [
            ("", ""),
            ("A: a\n\tat x", "A: a"),
            ("A: a\nCaused by: B: b\n\tat x\nCaused by: C: c\n\t... 1 more", "C: c"),
            ("\u{e4}\u{e4}\u{e4}\u{e4}\u{e4}", "\u{e4}\u{e4}\u{2026}"),
        ] {
            assert_eq!(shortened(cause(trace), 4), error);
        }
    }
}
