//! Removes the redundant partition copies that interrupted moves leave in `orphans/`.
//!
//! Recovery moves every whole log there that the metadata place in another directory. Such a log
//! is redundant if it is a prefix of the log that is served: its last batches are in the served
//! log too, with the same offsets, leader epochs and checksums. Any other may be the only copy of
//! its records, as that of a directory that was given up is, and stays.

use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::Path;

use corelog_core::boot::Recovered;
use corelog_core::file::{PADDING, SegmentId};
use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::event::Health;
use corelog_core::record::BatchHeader;
use corelog_core::record::batch::HEADER_LEN;
use corelog_os::file;

use crate::storage::directory::DataDirectory;
use crate::storage::file_system::sync_directory;
use crate::storage::layout::{Layout, parse_orphan, parse_segment};
use crate::storage::start_marker;

/// An empty file that keeps its orphan, as any unknown file does.
const KEEP_MARKER: &str = "keep";

/// A partition that is online.
struct ServedLog<'a> {
    partition: TopicPartition,
    layout: &'a Layout,
    end: Offset,
}

/// Runs after all directories are recovered. Returns how many partitions stay in `orphans/`.
pub(super) fn remove_copies(directories: &[DataDirectory], recovered: &Recovered) -> usize {
    let mut kept = 0;
    for DataDirectory { layout, sweeper, .. } in directories {
        let names = file::names(&layout.orphans()).unwrap_or_else(|error| {
            tracing::warn!(path = %layout.orphans().display(), %error, "cannot list orphans");
            Vec::new()
        });
        for name in names {
            let Some(partition) = name.to_str().and_then(parse_orphan) else { continue };
            let path = layout.orphans().join(name);
            let removed = match served_log(directories, recovered, partition) {
                // A log that was rebuilt without its manifest may have lost segments unnoticed.
                // Later starts do not know that it was rebuilt.
                _ if recovered.report.rescanned > 0 => mark_to_keep(&path).map(|()| false),
                Some(served) => is_prefix(&path, &served).and_then(|is_prefix| match is_prefix {
                    true => sweeper.discard(&path).map(|()| true),
                    false => Ok(false),
                }),
                None => Ok(false),
            };
            let path = path.display();
            match &removed {
                Ok(true) => tracing::info!(%path, "removed a redundant copy of a partition"),
                Ok(false) => {}
                Err(error) => tracing::warn!(%path, %error, "cannot check a copy of a partition"),
            }
            kept += usize::from(!removed.unwrap_or(false));
        }
    }
    kept
}

fn mark_to_keep(orphan: &Path) -> io::Result<()> {
    File::create(orphan.join(KEEP_MARKER)).and_then(|_| sync_directory(orphan))
}

fn served_log<'a>(
    directories: &'a [DataDirectory],
    recovered: &Recovered,
    partition: TopicPartition,
) -> Option<ServedLog<'a>> {
    recovered.shards.iter().find_map(|shard| {
        let found = shard.partitions.iter().find(|one| one.partition == partition)?;
        let layout = &directories[usize::from(shard.directory().0)].layout;
        let end = found.log.end.offset;
        (found.health == Health::Online).then_some(ServedLog { partition, layout, end })
    })
}

/// Compares the last segment of an orphan that has batches with the served segment of that name.
/// Earlier records are then the served log's too, or were deleted or compacted from it.
fn is_prefix(orphan: &Path, served: &ServedLog<'_>) -> io::Result<bool> {
    let mut segments = Vec::new();
    for name in file::names(orphan)? {
        let path = orphan.join(&name);
        match name.to_str().and_then(|name| parse_segment(served.partition, name)) {
            Some(segment) if is_same_file(&served.layout.segment(segment), &path) => {
                return Ok(false);
            }
            Some(segment) => segments.push((segment, path)),
            None if path.extension().is_some_and(|extension| extension == "index") => {}
            None if name.to_string_lossy().ends_with(start_marker::SUFFIX) => {}
            // The file `keep`, or an operator's file.
            None => return Ok(false),
        }
    }
    segments.sort_unstable();
    for (segment, path) in segments.iter().rev() {
        let mut batches = Batches::open(path, *segment)?;
        let Some(first) = batches.next_header()? else {
            match batches.is_unreadable {
                true => return Ok(false),
                false => continue,
            }
        };
        let mut others = match Batches::open(&served.layout.segment(*segment), *segment) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            opened => opened?,
        };
        let mut header = Some(first);
        while header.is_some() {
            if others.next_header()? != header {
                return Ok(false);
            }
            header = batches.next_header()?;
        }
        return Ok(!batches.is_unreadable && others.next_offset <= served.end);
    }
    Ok(true)
}

/// Whether symbolic links lead both paths to one file.
fn is_same_file(one: &Path, other: &Path) -> bool {
    matches!([one, other].map(fs::canonicalize), [Ok(one), Ok(other)] if one == other)
}

/// The batch headers of a segment's file.
struct Batches {
    file: BufReader<File>,
    next_offset: Offset,
    /// Whether reading has stopped at damage, which may hide more batches.
    is_unreadable: bool,
}

impl Batches {
    fn open(path: &Path, segment: SegmentId) -> io::Result<Batches> {
        let file = BufReader::new(File::open(path)?);
        Ok(Batches { file, next_offset: segment.base, is_unreadable: false })
    }

    /// `None` at the end of the file, at padding, and at the old batches of a recycled file.
    fn next_header(&mut self) -> io::Result<Option<BatchHeader>> {
        let mut bytes = [0; HEADER_LEN];
        match self.file.read_exact(&mut bytes) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        if bytes[0] == PADDING {
            return Ok(None);
        }
        let Ok(header) = BatchHeader::parse(&bytes) else {
            // Earlier releases padded with zeros.
            let rest = bytes.as_slice().chain(&mut self.file);
            let other = rest.bytes().find(|byte| !matches!(byte, Ok(0)));
            self.is_unreadable = other.transpose()?.is_some();
            return Ok(None);
        };
        if header.base_offset < self.next_offset {
            return Ok(None);
        }
        let offsets = i64::from(header.last_offset_delta) + 1;
        self.next_offset = Offset(header.base_offset.0.saturating_add(offsets));
        self.file.seek_relative((header.total_len() - HEADER_LEN) as i64)?;
        Ok(Some(header))
    }
}
