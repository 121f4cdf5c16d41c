//! How far segments are synced, by the manifests of their data directory. Behind that a healthy
//! file may have anything: half a batch, holes between large runs, batches of an earlier use.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use corelog_core::file::SegmentId;
use corelog_core::manifest::record::{Record, decode};

/// Bytes of whole batches, by the paths of segments.
type Lengths = BTreeMap<PathBuf, u64>;

/// What was found in each data directory so far.
#[derive(Debug, Default)]
pub(super) struct SyncedLengths(BTreeMap<PathBuf, Option<Lengths>>);

impl SyncedLengths {
    /// `None` for other files, outside of a data directory, or if a manifest is missing or broken.
    pub(super) fn of(&mut self, segment: &Path) -> Option<u64> {
        segment.extension().filter(|extension| *extension == "log")?;
        let segment = fs::canonicalize(segment).ok()?;
        let root = segment.ancestors().nth(3).filter(|path| path.ends_with("topics"))?.parent()?;
        let lengths = self.0.entry(root.to_owned()).or_insert_with(|| read(root)).as_ref()?;
        Some(lengths.get(&segment).copied().unwrap_or(0))
    }
}

fn read(root: &Path) -> Option<Lengths> {
    let (mut lengths, mut headers) = (Lengths::new(), Vec::new());
    for entry in fs::read_dir(root.join("manifest")).ok()? {
        let path = entry.ok()?.path();
        if path.extension().is_none_or(|extension| extension != "manifest") {
            continue;
        }
        for record in decode(&fs::read(path).ok()?).ok()? {
            if let Record::Header(header) = record {
                headers.push(header);
            } else if let Some((segment, bytes)) = length(&record) {
                lengths.insert(root.join(segment.to_string()), bytes);
            }
        }
    }
    let first = headers.first()?;
    let are_one_set = headers.len() == usize::from(first.shards)
        && headers.iter().all(|header| header.start == first.start);
    are_one_set.then_some(lengths)
}

fn length(record: &Record) -> Option<(SegmentId, u64)> {
    match record {
        Record::Closed { segment, end, .. } => Some((*segment, end.bytes)),
        Record::Synced(synced) if synced.boundary.position.segment == synced.position.segment => {
            let (partition, base) = (synced.partition, synced.position.segment);
            let segment = SegmentId { partition, base, generation: synced.generation };
            Some((segment, synced.boundary.position.at))
        }
        _ => None,
    }
}
