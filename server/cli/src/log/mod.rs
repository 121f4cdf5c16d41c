//! `corelog log dump`: what the files of a data directory hold. It needs no broker, takes no lock
//! and writes nothing.
//!
//! There is a file for each format, which reads with [`reader`] and prints with [`report`].

mod index;
mod journal;
mod manifest;
pub(super) mod metadata;
mod reader;
pub(super) mod report;
mod segment;
mod synced;

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use corelog_core::id::TopicId;
use serde::Serialize;

use super::failure::Failure;
use super::output::{self, OutputFormat};
use reader::Reader;
use report::{Line, Report};
use segment::{Detail, Segment};
use synced::SyncedLengths;

#[derive(Debug, Subcommand)]
pub(super) enum LogCommand {
    /// Print segments, indexes, journals, manifests and metadata, and say where they are damaged.
    Dump(DumpArguments),
}

#[derive(Debug, Args)]
pub(super) struct DumpArguments {
    /// Files, or directories to look for them in
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    /// Print the records of segments too, not only their batches
    #[arg(short, long)]
    records: bool,
    /// What the named files are [default: what their paths say]
    #[arg(long = "as", value_enum)]
    kind: Option<Kind>,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Segment,
    Metadata,
    Index,
    Journal,
    Rescue,
    Manifest,
}

impl Kind {
    fn of(path: &Path) -> Option<Kind> {
        let whole = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let is_in = |folder: &str| whole.iter().any(|part| part == folder);
        let is_metadata = is_in(&TopicId::METADATA.to_string()) || is_in("__cluster_metadata-0");
        Some(match path.extension()?.to_str()? {
            "log" | "checkpoint" if is_metadata => Kind::Metadata,
            "log" => Kind::Segment,
            "index" => Kind::Index,
            "journal" => Kind::Journal,
            "rescue" => Kind::Rescue,
            "manifest" => Kind::Manifest,
            _ => return None,
        })
    }
}

pub(super) fn run(LogCommand::Dump(arguments): &LogCommand) -> Result<(), Failure> {
    let mut files = Vec::new();
    for path in &arguments.paths {
        let before = files.len();
        match fs::metadata(path).map_err(Failure::reading(path))?.is_dir() {
            true => find(path, &mut files)?,
            false => {
                let kind = arguments.kind.or_else(|| Kind::of(path));
                files.extend(kind.map(|kind| (path.clone(), kind)));
            }
        }
        if files.len() == before {
            return Err(Failure::NothingToDump(path.clone()));
        }
    }
    let mut out = output::stream();
    let mut report = Report::new(&mut out, arguments.output);
    let mut lengths = SyncedLengths::default();
    let detail = if arguments.records { Detail::Records } else { Detail::Batches };
    for (path, kind) in &files {
        let segment = Segment { base: segment::base_of(path), synced: lengths.of(path), detail };
        dump(path, *kind, segment, &mut report)?;
    }
    let verdict = report.finish();
    out.flush()?;
    verdict
}

/// Adds the files below a directory, in order of their names.
fn find(directory: &Path, files: &mut Vec<(PathBuf, Kind)>) -> Result<(), Failure> {
    let entries = fs::read_dir(directory)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>());
    let mut paths = entries.map_err(Failure::reading(directory))?;
    paths.sort();
    for path in paths {
        if !path.is_dir() {
            files.extend(Kind::of(&path).map(|kind| (path, kind)));
        } else if !path.ends_with("removed") && !path.ends_with("lost+found") && !is_store(&path) {
            find(&path, files)?;
        }
    }
    Ok(())
}

/// The `.log` files of an object store are no segments.
fn is_store(directory: &Path) -> bool {
    directory.join(".corelog").is_dir()
}

fn dump(path: &Path, kind: Kind, segment: Segment, report: &mut Report<'_>) -> Result<(), Failure> {
    let file = &mut match Reader::open(path) {
        // A broker that runs has removed it since the files were listed.
        Err(_) if matches!(path.try_exists(), Ok(false)) => return Ok(()),
        opened => opened?,
    };
    let name = path.display().to_string();
    let line = Line::new("file").with("path", &name).with("kind", kind).with("bytes", file.len());
    report.begin(name);
    report.print(&line)?;
    match kind {
        Kind::Segment => segment.dump(file, report),
        Kind::Metadata => Segment { detail: Detail::Metadata, ..segment }.dump(file, report),
        Kind::Index => index::dump(file, report),
        Kind::Journal | Kind::Rescue => journal::dump(file, kind, report),
        Kind::Manifest => manifest::dump(file, report),
    }
}

#[cfg(test)]
mod tests;
