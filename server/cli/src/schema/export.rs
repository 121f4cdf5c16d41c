//! `corelog schema export`

use std::collections::BTreeSet;
use std::fmt;
use std::io::{self, Write};
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use super::arguments::{RegistryArguments, subject};
use super::file::is_standard;
use super::snapshot::Snapshot;
use crate::failure::Failure;
use crate::output::{self, counted, print};
use crate::tune::replace;

#[derive(Debug, Args)]
pub(crate) struct ExportArguments {
    /// The file to write, or - for standard output
    file: PathBuf,
    /// Replace an existing file, and keep that as FILE.bak
    #[arg(long)]
    force: bool,
    /// Also export the config and mode of this subject or context, which has no schema and so is
    /// in no list; may be repeated
    #[arg(long, value_name = "SUBJECT", value_parser = subject)]
    also: Vec<String>,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Exported {
    subjects: usize,
    versions: usize,
    configs: usize,
    modes: usize,
}

pub(super) fn run(arguments: &ExportArguments) -> Result<(), Failure> {
    let ExportArguments { file, force, also, registry } = arguments;
    if !is_standard(file) && !force && file.exists() {
        return Err(Failure::Declined(format!("{} exists; --force replaces it", file.display())));
    }
    let snapshot = Snapshot::read(&mut registry.open()?, BTreeSet::from_iter(also.clone()))?;
    let text = serde_json::to_string_pretty(&snapshot).map_err(io::Error::from)? + "\n";
    if is_standard(file) {
        let mut out = output::stream();
        return Ok(out.write_all(text.as_bytes()).and_then(|()| out.flush())?);
    }
    replace::write(file, &text, *force, None)?;
    let exported = Exported {
        subjects: snapshot.subjects().len(),
        versions: snapshot.versions.len(),
        configs: snapshot.configs.len(),
        modes: snapshot.modes.len(),
    };
    print(registry.output, &exported)
}

impl fmt::Display for Exported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (versions, subjects) =
            (counted(self.versions, "version"), counted(self.subjects, "subject"));
        let (configs, modes) = (counted(self.configs, "config"), counted(self.modes, "mode"));
        write!(f, "exported {versions} of {subjects}, {configs} and {modes}")
    }
}
