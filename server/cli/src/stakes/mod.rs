//! What a deletion or a change of configs would cost: how many records go, whether a backup has
//! them, and the command that brings them back. A person is told that first, and is asked.
//!
//! - `count`: the records that go, and those of them that are saved
//! - `backup`: what becomes of saved records
//! - `configs`: what a change of configs no longer keeps
//! - `delivery`: what follows when a topic begins or ceases to be a holding topic
//! - `letters`: the share groups whose dead letters a topic has
//! - `words`: the sentences

mod backup;
mod configs;
mod count;
mod delivery;
mod letters;
mod words;

use std::fmt;
use std::io::{self, IsTerminal, Write};

use corelog_config::keeping::Loss;
use corelog_config::shell;
use corelog_core::metadata::protection::{PROTECTION, SCHEMAS};
use corelog_wire::error_code::ErrorCode;
use serde::Serialize;

use crate::client::{Cluster, Config, Found, Topic};
use crate::confirm::confirm;
use crate::embedded::is_stdin_terminal;
use crate::failure::Failure;
use crate::holding::{self, Targets};
use crate::output::OutputFormat;
use crate::{clock, escape, orders, progress};
use backup::Backup;
pub(crate) use configs::{ask_before_change, of_change};
use count::Count;

/// The records that a command would delete, send or no longer send.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Stakes {
    effect: Effect,
    #[serde(flatten)]
    count: Count,
    backup: Backup,
    /// The same in sentences.
    summary: Vec<String>,
    /// The command that brings the saved records back.
    undo: Option<String>,
}

/// What happens to the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Effect {
    Delete,
    /// The scheduler sends them to a target.
    Send,
    /// It no longer does, and retention may delete them.
    Stop,
}

/// Which records of a topic go.
#[derive(Clone, Copy)]
pub(crate) enum Cut<'a> {
    /// All, with the topic.
    Topic,
    /// Those before these offsets, or before the end where there is none.
    Before(&'a Found),
    /// Those that new configs do not keep.
    Losses(&'a [Loss]),
}

/// Whether a person could see a question and answer it. Scripts are not asked.
pub(crate) fn is_attended(format: OutputFormat) -> bool {
    format == OutputFormat::Text && is_stdin_terminal() && io::stderr().is_terminal()
}

/// Refuses as a broker would, if the topic sets its protection. `what` cannot be done then.
pub(crate) fn check_protection(
    name: &str,
    configs: &[Config],
    code: ErrorCode,
    what: String,
) -> Result<(), Failure> {
    let is_on = |one: &Config| one.name == PROTECTION && one.is_own() && one.text() == Some("true");
    if !configs.iter().any(is_on) {
        return Ok(());
    }
    let lift = shell::command("topic alter", name, &format!("--config {PROTECTION}=false"));
    let why = format!("the topic is protected; first lift that with `{lift}`");
    Err(Failure::Refused { what, code, message: Some(why.into()) })
}

impl Stakes {
    /// Of deleting a topic, which may be one of the `targets`.
    pub(crate) fn of_deletion(
        cluster: &mut Cluster,
        topic: &Topic,
        configs: &[Config],
        targets: &Targets,
    ) -> Stakes {
        let mut stakes = Stakes::of(cluster, topic, configs, Cut::Topic);
        let senders = targets.iter().filter(|(_, target)| **target == topic.name);
        stakes.summary.extend(words::senders(&Vec::from_iter(senders.map(|(name, _)| &**name))));
        let groups = letters::writers(cluster, &topic.name, configs);
        stakes.summary.extend(words::letters(&groups, words::WITHOUT_LETTERS));
        stakes
    }

    /// `configs` are empty if the user may not see them.
    pub(crate) fn of(
        cluster: &mut Cluster,
        topic: &Topic,
        configs: &[Config],
        cut: Cut<'_>,
    ) -> Stakes {
        let (name, count) = (topic.name.as_str(), Count::of(cluster, topic, configs, cut));
        let mut summary = words::loss(&format!("`{name}`"), cut, &count);
        if name == SCHEMAS && matches!(cut, Cut::Topic) {
            summary.push(words::SCHEMAS.to_owned());
        }
        summary.extend(holding::target(configs).filter(|_| !count.is_nothing()).map(words::unsent));
        let undo = match cut {
            Cut::Topic => shell::command("topic restore", name, &format!("--id={}", topic.id)),
            _ => restore_beside(name),
        };
        Stakes::new(cluster, count, summary, undo)
    }

    fn new(cluster: &mut Cluster, count: Count, mut summary: Vec<String>, undo: String) -> Stakes {
        let backup = Backup::of(cluster, &count);
        summary.extend(words::backup(backup, &count));
        let undo = matches!(backup, Backup::Kept { .. }).then_some(undo);
        Stakes { effect: Effect::Delete, count, backup, summary, undo }
    }

    /// Whether it is certain that no record goes.
    pub(crate) fn is_nothing(&self) -> bool {
        self.count.is_nothing()
    }

    /// Whether the records are deleted, rather than sent or held back.
    pub(crate) fn deletes(&self) -> bool {
        self.effect == Effect::Delete
    }

    /// Tells a person, who must agree to what happens to `object`.
    pub(crate) fn ask(&self, object: &str) -> Result<(), Failure> {
        progress::stop();
        writeln!(io::stderr(), "{}", escape::lines(&self.to_string()))?;
        match self.effect {
            Effect::Delete => confirm(OutputFormat::Text, "delete", object)?,
            Effect::Send => confirm(OutputFormat::Text, "send", object)?,
            Effect::Stop => confirm(OutputFormat::Text, "stop", &format!("sending {object}"))?,
        }
        progress::start();
        Ok(())
    }
}

/// The command that restores a live topic as it is now, under another name.
fn restore_beside(name: &str) -> String {
    let now = orders::time(Some(clock::now().0));
    shell::command("topic restore", name, &format!("--as-of {now} --as={name}-restored"))
}

impl fmt::Display for Stakes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary.join("\n"))?;
        self.undo.iter().try_for_each(|command| write!(f, "\nTo get them back: {command}"))
    }
}
