//! `corelog tune apply` and `corelog tune undo`: the only commands that change kernel settings.

use std::fmt;
use std::fs::File;
use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use corelog_host::Host;
use serde::Serialize;

use super::undo_log::{self, Entry, UndoLog};
use crate::adjustment::{self, Change};
use crate::deployment::{DeploymentArguments, RootArgument};
use crate::failure::Failure;
use crate::output::{self, OutputFormat, Table, counted, print_error};
use crate::start::refuse;

#[derive(Debug, Args)]
pub(super) struct ApplyArguments {
    #[command(flatten)]
    deployment: DeploymentArguments,
    #[command(flatten)]
    mode: Mode,
}

#[derive(Debug, Args)]
pub(super) struct UndoArguments {
    #[command(flatten)]
    root: RootArgument,
    #[command(flatten)]
    mode: Mode,
}

#[derive(Debug, Args)]
struct Mode {
    /// Show the changes, and write nothing
    #[arg(long)]
    dry_run: bool,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Outcome {
    Planned,
    Changed,
    /// Another program has changed it since `tune apply`.
    Kept,
    Failed,
}

#[derive(Serialize)]
struct Step {
    file: String,
    from: String,
    to: String,
    outcome: Outcome,
    error: Option<String>,
}

#[derive(Default, Serialize)]
struct Report {
    changes: Vec<Step>,
    notes: Vec<String>,
}

pub(super) fn apply(arguments: &ApplyArguments) -> Result<ExitCode, Failure> {
    let deployment = match arguments.deployment.load() {
        Ok(deployment) => deployment,
        Err(rejected) => return Ok(refuse(&rejected)),
    };
    let (host, dry_run) = (&deployment.host, arguments.mode.dry_run);
    let _lock = (!dry_run).then(|| undo_log::lock(host)).transpose()?;
    let (mut report, mut changes) = (Report::default(), Vec::new());
    for adjustment in adjustment::all(&deployment) {
        let finding = &adjustment.finding;
        report.notes.push(match (adjustment.changes.is_empty(), &finding.remedy) {
            (true, Some(remedy)) => format!("not changed: {}; {remedy}", finding.message),
            _ => format!("reason: {}", finding.message),
        });
        changes.extend(adjustment.changes);
    }
    if !dry_run {
        let mut log = UndoLog::read(host)?;
        log.forget_earlier_boot(host);
        changes.iter().for_each(|change| log.add(change));
        log.save(host)?;
    }
    report.changes = changes.into_iter().map(|change| perform(host, change, dry_run)).collect();
    if !report.changes.is_empty() {
        let note =
            "none of these settings survives a reboot: run `corelog tune apply` at each boot";
        report.notes.push(note.to_owned());
        let log = undo_log::path(host);
        let note =
            format!("`corelog tune undo` restores the previous values from {}", log.display());
        report.notes.extend((!dry_run).then_some(note));
    }
    report.finish(arguments.mode.output)
}

pub(super) fn undo(arguments: &UndoArguments) -> Result<ExitCode, Failure> {
    let (host, mut report) = (&arguments.root.host, Report::default());
    let writes = !arguments.mode.dry_run && undo_log::path(host).exists();
    let _lock = writes.then(|| undo_log::lock(host)).transpose()?;
    let mut log = UndoLog::read(host)?;
    let forgotten = log.forget_earlier_boot(host);
    if forgotten > 0 {
        let settings = counted(forgotten, "setting");
        report.notes.push(format!("a reboot since `tune apply` has already reset {settings}"));
    }
    log.entries.retain(|entry| {
        let step = restore(host, entry, !writes);
        let has_failed = step.as_ref().is_some_and(|step| step.outcome == Outcome::Failed);
        report.changes.extend(step);
        has_failed
    });
    if writes {
        log.save(host)?;
    }
    report.finish(arguments.mode.output)
}

/// `None` if the file is gone or has its previous value.
fn restore(host: &Host, entry: &Entry, dry_run: bool) -> Option<Step> {
    if !host.path(&entry.file).exists() {
        return None;
    }
    let current = host.setting(&entry.file);
    if current.as_ref() == Some(&entry.previous) {
        return None;
    }
    let is_foreign = current.as_ref().is_some_and(|value| !entry.applied.contains(value));
    let (file, to) = (entry.file.clone(), entry.previous.clone());
    let change = Change { file, from: current.unwrap_or_default(), to };
    Some(match is_foreign {
        true => Step { outcome: Outcome::Kept, ..perform(host, change, true) },
        false => perform(host, change, dry_run),
    })
}

fn perform(host: &Host, change: Change, dry_run: bool) -> Step {
    let Change { file, from, to } = change;
    let (outcome, error) = if dry_run {
        (Outcome::Planned, None)
    } else {
        // The kernel takes a value in one write.
        let opened = File::options().write(true).truncate(true).open(host.path(&file));
        match opened.and_then(|mut file| file.write_all(format!("{to}\n").as_bytes())) {
            Ok(()) => (Outcome::Changed, None),
            Err(error) => (Outcome::Failed, Some(error.to_string())),
        }
    };
    Step { file: file.display().to_string(), from, to, outcome, error }
}

impl Report {
    fn finish(&self, format: OutputFormat) -> Result<ExitCode, Failure> {
        let printed = output::print(format, self);
        let failed = self.changes.iter().filter(|step| step.outcome == Outcome::Failed).count();
        if failed == 0 {
            return printed.map(|()| ExitCode::SUCCESS);
        }
        print_error(format_args!(
            "{} could not be written. In a container /sys and /proc are read-only, and some \
             drivers manage their interrupts themselves",
            counted(failed, "setting")
        ));
        Ok(ExitCode::FAILURE)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.changes.iter().map(|Step { file, from, to, outcome, error }| {
            let outcome = match outcome {
                Outcome::Planned => "would change",
                Outcome::Changed => "changed",
                Outcome::Kept => "kept, since another program has set it",
                Outcome::Failed => "failed: ",
            };
            let outcome = format!("{outcome}{}", error.as_deref().unwrap_or_default());
            vec![file.clone(), format!("{from} -> {to}"), outcome]
        });
        match self.changes.is_empty() {
            true => write!(f, "nothing to change")?,
            false => write!(f, "{}", Table(rows.collect()))?,
        }
        self.notes.iter().try_for_each(|note| write!(f, "\n{note}"))
    }
}
