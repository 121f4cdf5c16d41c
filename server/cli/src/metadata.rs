//! `corelog metadata dump`: what a snapshot or a metadata log adds up to, be it Corelog's or
//! Apache Kafka's. It needs no broker and writes nothing.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::io::Write;
use std::path::{self, Path, PathBuf};

use clap::{Args, Subcommand};
use corelog_core::file::{SnapshotId, is_padding};
use corelog_core::id::{Offset, TopicId};
use corelog_core::metadata::{Image, Record, batch, snapshot};

use super::failure::Failure;
use super::log::metadata::line;
use super::log::report::{Line, Report};
use super::output::{self, OutputFormat};

#[derive(Debug, Subcommand)]
pub(super) enum MetadataCommand {
    /// Print the brokers, topics, configs and all else that a snapshot or a log adds up to.
    Dump(DumpArguments),
}

#[derive(Debug, Args)]
pub(super) struct DumpArguments {
    /// A snapshot (.checkpoint), a segment (.log), or a data directory, of Corelog or of Kafka
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text)]
    output: OutputFormat,
}

pub(super) fn run(MetadataCommand::Dump(arguments): &MetadataCommand) -> Result<(), Failure> {
    let path = &path::absolute(&arguments.path).map_err(Failure::reading(&arguments.path))?;
    let image = read(path)?;
    let (image, mut out) = (image.committed(), output::stream());
    let mut report = Report::new(&mut out, arguments.output);
    report.print(&Line::new("image").with("next_offset", image.version()))?;
    for record in
        image.records().filter(|one| !matches!(one, Record::FeatureLevel { level: 0, .. }))
    {
        report.print(&line(None, &record.encode()).map_err(|why| unreadable(path, why))?)?;
    }
    Ok(out.flush()?)
}

fn read(path: &Path) -> Result<Image, Failure> {
    if path.extension().is_some_and(|extension| extension == "checkpoint") {
        return read_snapshot(path);
    }
    let image = if path.is_dir() {
        let places = [format!("topics/{}/0", TopicId::METADATA), "__cluster_metadata-0".to_owned()];
        let log = places.iter().map(|place| path.join(place)).find(|place| place.is_dir());
        read_before(log.as_deref().unwrap_or(path), Offset(i64::MAX))?
    } else {
        let before = path.parent().zip(base(path)).map(|(log, base)| read_before(log, base));
        read_segment(before.transpose()?.unwrap_or_default(), path)?
    };
    if image.version() == 0 { Err(unreadable(path, "it has no records")) } else { Ok(image) }
}

/// The newest snapshot up to an offset, and the segments behind it that begin before that offset.
fn read_before(log: &Path, end: Offset) -> Result<Image, Failure> {
    let (mut snapshots, mut segments) = (BTreeMap::new(), BTreeMap::new());
    for entry in fs::read_dir(log).map_err(Failure::reading(log))? {
        let path = entry.map_err(Failure::reading(log))?.path();
        // Kafka's at offset 0 has what the log is to begin with.
        let id = snapshot_id(&path).filter(|id| Offset::ZERO < id.end && id.end <= end);
        snapshots.extend(id.map(|id| (id.end, path.clone())));
        segments.extend(base(&path).filter(|base| *base < end).map(|base| (base, path)));
    }
    let (from, image) = match snapshots.pop_last() {
        Some((end, path)) => (end, read_snapshot(&path)?),
        None => (Offset::ZERO, Image::default()),
    };
    let first = segments.range(..=from).next_back().map_or(from, |(base, _)| *base);
    segments.range(first..).try_fold(image, |image, (_, path)| read_segment(image, path))
}

fn read_snapshot(path: &Path) -> Result<Image, Failure> {
    let file = fs::read(path).map_err(Failure::reading(path))?;
    snapshot::decode(snapshot_id(path), &file).map_err(|why| unreadable(path, why))
}

fn read_segment(mut image: Image, path: &Path) -> Result<Image, Failure> {
    let (file, mut at) = (fs::read(path).map_err(Failure::reading(path))?, 0);
    while !file[at..].iter().copied().all(is_padding) {
        let damaged = |why| unreadable(path, format_args!("byte {at}: {why}"));
        let (header, batch) = batch::first(&file[at..]).map_err(damaged)?;
        batch::load_unless_known(&mut image, &header, batch).map_err(damaged)?;
        at += batch.len();
    }
    Ok(image)
}

fn snapshot_id(path: &Path) -> Option<SnapshotId> {
    SnapshotId::parse(path.file_name()?.to_str()?)
}

/// The first offset of a segment, by its name. After a snapshot's installation it has a generation.
fn base(path: &Path) -> Option<Offset> {
    let name = path.file_name()?.to_str()?.strip_suffix(".log")?;
    name.split('.').next()?.parse().ok().map(Offset)
}

fn unreadable(path: &Path, why: impl Display) -> Failure {
    Failure::NoMetadata { path: path.to_owned(), why: why.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_of_every_generation_are_found() {
        let rows = [("0085.log", Some(85)), ("0085.1.log", Some(85)), ("0085.1.index", None)];
        for (name, expected) in rows {
            assert_eq!(base(Path::new(name)), expected.map(Offset), "{name}");
        }
    }
}
