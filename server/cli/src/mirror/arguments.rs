//! The flags that several mirror commands share.

use std::fmt::Display;
use std::process::ExitCode;
use std::str::FromStr;

use clap::Args;
use corelog_config::mirror::{Selection, check_name};
use serde::Serialize;

use crate::client::{ClientArguments, Cluster, connect};
use crate::cluster::moves::rate;
use crate::cluster::print_verdict;
use crate::failure::Failure;
use crate::output::OutputFormat;

#[derive(Debug, Args)]
pub(super) struct Common {
    /// The same as `-o json`
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: ClientArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The mirror's name
    #[arg(value_parser = name)]
    pub(super) name: String,
    /// Check the change and show it, but do not make it
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
pub(crate) struct Sealing {
    /// Only the topics whose whole names match; the others go on following the source
    #[arg(long, value_name = "REGEX", value_parser = pattern)]
    topics: Option<String>,
    #[command(flatten)]
    pub(super) target: Target,
}

/// Bytes per second, or no limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit(pub(super) Option<i64>);

/// The topics of a mirror that a command is about.
#[derive(Debug, Default)]
pub(super) struct Scope(pub(super) Option<Selection>);

pub(super) fn name(text: &str) -> Result<String, String> {
    check_name(text).map(|()| text.to_owned())
}

/// An unset shell variable must not stand for all topics.
pub(super) fn pattern(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("the expression is empty") } else { Ok(text.to_owned()) }
}

pub(super) fn selection(pattern: Option<&str>) -> Result<Selection, Failure> {
    Selection::new(pattern).map_err(|why| {
        Failure::Usage(format!("--topics takes an expression such as 'orders|logs-.*': {why}"))
    })
}

impl Common {
    pub(super) fn connect(&self) -> Result<Cluster, Failure> {
        Ok(connect(&self.client.bootstrap)?)
    }

    /// Prints a result. A closed pipe does not change its exit code.
    pub(super) fn print(
        &self,
        result: &(impl Display + Serialize),
        is_good: bool,
    ) -> Result<ExitCode, Failure> {
        let format = if self.json { OutputFormat::Json } else { self.client.output };
        print_verdict(format, result, is_good)
    }
}

impl Sealing {
    pub(super) fn scope(&self) -> Result<Scope, Failure> {
        self.topics.as_deref().map(|pattern| selection(Some(pattern))).transpose().map(Scope)
    }
}

impl Scope {
    pub(super) fn is_whole(&self) -> bool {
        self.0.is_none()
    }

    pub(super) fn has(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|selection| selection.has(topic))
    }
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Limit, String> {
        let limit = (text != "none").then(|| rate(text)).transpose();
        limit.map(Limit).map_err(|why| format!("{why}, nor `none`"))
    }
}
