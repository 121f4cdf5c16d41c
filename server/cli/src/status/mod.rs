//! `corelog status`

mod activity;
mod advice;
pub(super) mod hot_cores;
mod page;
mod replication;

use std::process::ExitCode;

use super::failure::Failure;
use super::http_client::WatchArguments;
use super::output::print;
use corelog_metrics::report::Status;
use page::Page;

/// The exit code if a check fails.
pub(super) const UNHEALTHY: u8 = 10;

pub(super) fn run(watch: &WatchArguments) -> Result<ExitCode, Failure> {
    let status: Status = watch.get("/status")?;
    let code = if status.health.healthy { ExitCode::SUCCESS } else { UNHEALTHY.into() };
    let traffic = status.broker.is_some().then(|| watch.measure(&mut None)).transpose()?;
    match print(watch.output, &Page::new(status, traffic.as_ref())) {
        Err(failure) if !failure.is_closed_pipe() => Err(failure),
        _ => Ok(code),
    }
}
