//! The empty file in a partition's directory whose name repeats the log start offset, for a
//! recovery without a manifest.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use corelog_core::boot::Recovered;
use corelog_core::file::SegmentId;
use corelog_core::id::{Offset, TopicPartition};
use corelog_core::io::event::Health;
use corelog_os::file;

use crate::storage::directory::DataDirectory;
use crate::storage::layout::{Layout, parse_segment};

/// Ends a marker's name, which otherwise is like a segment's.
pub(super) const SUFFIX: &str = ".start";

fn path(layout: &Layout, marker: SegmentId) -> PathBuf {
    layout.partition(marker.partition).join(marker.name() + SUFFIX)
}

pub(super) fn list(layout: &Layout, partition: TopicPartition) -> io::Result<Vec<SegmentId>> {
    let names = match file::names(&layout.partition(partition)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        names => names?,
    };
    let stems = names.iter().filter_map(|name| name.to_str()?.strip_suffix(SUFFIX));
    Ok(stems.filter_map(|stem| parse_segment(partition, &format!("{stem}.log"))).collect())
}

/// Leaves a log with this marker alone, or with none if the log starts at offset 0.
pub(crate) fn replace(layout: &Layout, marker: SegmentId) -> io::Result<()> {
    let mut others = list(layout, marker.partition)?;
    others.retain(|other| *other != marker);
    if marker.base > Offset::ZERO {
        // A rename also works on a full disk, where records are likely to be deleted.
        if let Some(old) = others.pop() {
            fs::rename(path(layout, old), path(layout, marker))?;
        } else {
            fs::create_dir_all(layout.partition(marker.partition))?;
            File::create(path(layout, marker))?;
        }
    }
    others.into_iter().try_for_each(|other| fs::remove_file(path(layout, other)))
}

/// Runs after recovery. Makes the markers that a crash, a failure or an earlier release left out.
pub(super) fn complete(directories: &[DataDirectory], recovered: &Recovered) {
    for shard in &recovered.shards {
        let layout = &directories[usize::from(shard.directory().0)].layout;
        for one in &shard.partitions {
            let marker = one.log.start_marker(one.partition);
            if one.health == Health::Online
                && one.partition != TopicPartition::METADATA
                // An empty log may have the directory of a replica whose removal was interrupted.
                && (marker.base > Offset::ZERO || one.log.end.offset == Offset::ZERO)
                && !path(layout, marker).exists()
                && let Err(error) = replace(layout, marker)
            {
                tracing::warn!(%error, "cannot update {}", path(layout, marker).display());
            }
        }
    }
}
