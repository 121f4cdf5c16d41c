//! `corelog migrate check`: lists what would stop a cluster's migration to Corelog, or differ.
//!
//! `read` gathers the `facts`. `cluster`, `settings` and `listeners` judge them, and `template`
//! turns them into a new broker's file.

mod cluster;
mod facts;
mod listeners;
mod properties;
mod read;
mod report;
mod settings;
mod template;
#[cfg(test)]
mod tests;

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;

use crate::client::ClientArguments;
use crate::failure::Failure;
use crate::output;
use crate::status::UNHEALTHY;
use facts::Facts;
use report::Report;

#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// Write a starting server.properties for a new Corelog broker; the file must not exist
    #[arg(long, value_name = "FILE")]
    write_config: Option<PathBuf>,
    /// Do not connect to the controllers, whose listener may be private or need another login
    #[arg(long)]
    skip_controllers: bool,
    #[command(flatten)]
    client: ClientArguments,
}

pub(super) fn run(arguments: &CheckArguments) -> Result<ExitCode, Failure> {
    let facts = read::cluster(&arguments.client.bootstrap, arguments.skip_controllers)?;
    let mut report = judge(&facts);
    let written = arguments.write_config.as_deref().map(|path| write(path, &facts)).transpose();
    report.config = written.as_ref().ok().cloned().flatten();
    match output::print(arguments.client.output, &report) {
        Err(failure) if !failure.is_closed_pipe() => return Err(failure),
        _ => {}
    }
    written?;
    Ok(if report.ready { ExitCode::SUCCESS } else { UNHEALTHY.into() })
}

fn judge(facts: &Facts) -> Report {
    Report::new(facts, [cluster::judge(facts), settings::judge(facts)].concat())
}

/// Returns the path for the report.
fn write(path: &Path, facts: &Facts) -> Result<String, Failure> {
    let declined = |why| Failure::Declined(format!("{} is not written: {why}", path.display()));
    let text = template::broker(facts).map_err(declined)?;
    let failed = |error: io::Error| match error.kind() {
        io::ErrorKind::AlreadyExists if path.is_dir() => declined("it is a directory; name a file"),
        io::ErrorKind::AlreadyExists => declined("it exists; remove it, or name another file"),
        _ => Failure::Write { path: path.to_owned(), error },
    };
    // The operator will add secrets.
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let written = file.map_err(failed)?.write_all(text.as_bytes());
    written.inspect_err(|_| drop(fs::remove_file(path))).map_err(failed)?;
    Ok(path.display().to_string())
}
