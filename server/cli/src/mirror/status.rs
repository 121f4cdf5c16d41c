//! `corelog mirror status`

use std::fmt;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use corelog_config::mirror::{Mirror, State};
use serde::Serialize;

use super::arguments::{self, Common};
use super::ask;
use super::stored::{self, Stored};
use super::view::{View, copy_state_name};
use super::words::{self, number, time};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::size;

const PATIENCE: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// Only this mirror
    #[arg(value_parser = arguments::name)]
    name: Option<String>,
    /// Add a row for each partition; JSON always has them
    #[arg(long)]
    partitions: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Serialize)]
pub(super) struct Page {
    pub(super) mirrors: Vec<View>,
    #[serde(skip)]
    pub(super) has_partitions: bool,
}

pub(super) fn run(arguments: &StatusArguments) -> Result<ExitCode, Failure> {
    let (mut cluster, name) = (arguments.common.connect()?, arguments.name.as_deref());
    let mut all = Stored::read(&mut cluster)?.all();
    all.retain(|own, _| name.is_none_or(|name| name == own));
    let reports = ask::status(&mut cluster, name, PATIENCE)?;
    // The brokers also report a mirror whose settings are invalid or missing, with that fault.
    for reported in reports.values().flatten().flat_map(|mirrors| mirrors.keys()) {
        all.entry(reported.clone()).or_insert(Err(String::new()));
    }
    if let Some(name) = name.filter(|_| all.is_empty()) {
        return Err(stored::missing(name));
    }
    let views = all.into_iter().map(|(name, mirror)| {
        View::new(&mirror.unwrap_or_else(|_| Mirror { name, ..Mirror::default() }), &reports)
    });
    let page = Page { mirrors: views.collect(), has_partitions: arguments.partitions };
    arguments.common.print(&page, page.mirrors.iter().all(|view| view.is_healthy))
}

impl fmt::Display for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.mirrors.is_empty() {
            return f.write_str("no mirrors; see `corelog mirror create --help`");
        }
        for (position, view) in self.mirrors.iter().enumerate() {
            f.write_str(if position == 0 { "" } else { "\n\n" })?;
            summary(f, view)?;
            let topics = view.topics.iter().map(|one| {
                let (topic, state) = (one.topic.clone(), one.state.clone());
                let count = number(Some(one.partitions.len()).filter(|count| *count > 0));
                [topic, state, count, number(one.lag.records), time(one.lag.seconds)]
            });
            words::table(f, ["topic", "state", "partitions", "lag", "behind"], topics)?;
            if self.has_partitions {
                partitions(f, view)?;
            }
            words::problems(f, &view.problems)?;
        }
        Ok(())
    }
}

fn summary(f: &mut fmt::Formatter<'_>, view: &View) -> fmt::Result {
    let (name, from, state) = (Escaped(&view.name), Escaped(&view.from), view.state.name());
    let health = if view.is_healthy { "healthy" } else { "NOT HEALTHY" };
    write!(f, "mirror `{name}` from {from}: {state}, {health}")?;
    if view.state == State::Sealed {
        return Ok(());
    }
    if let Some(limit) = view.limit_bytes_per_second {
        write!(f, ", at most {}/s", size(i64::try_from(limit).unwrap_or(i64::MAX)))?;
    }
    write!(f, "\nlag: {}, behind: {}", number(view.lag.records), time(view.lag.seconds))?;
    if view.sync_age_seconds.is_some() {
        let (groups, acls) = (number(view.groups), number(view.acls));
        write!(f, ", groups: {groups}, ACLs: {acls}, synced {} ago", time(view.sync_age_seconds))?;
    }
    Ok(())
}

fn partitions(f: &mut fmt::Formatter<'_>, view: &View) -> fmt::Result {
    let head = ["partition", "node", "state", "end", "source end", "lag", "behind", "problem"];
    let rows = view.partitions().map(|(topic, one)| {
        [
            format!("{topic}-{}", one.partition),
            number(one.node),
            copy_state_name(one.state),
            number(one.end),
            number(one.source_end),
            number(one.lag.records),
            time(one.lag.seconds),
            number(one.problem.as_ref().map(words::line)),
        ]
    });
    words::table(f, head, rows)
}
