//! Protects file pages that were spliced to a socket and that the peer has not read yet.
//!
//! A socket references page-cache pages instead of copying them, also after the send has returned.
//! Unlinking a file leaves those pages intact. Truncating it zeroes the rest of the folio that
//! contains the new end, and a buffered write changes them in place (O_DIRECT writes are buffered
//! on some file systems). Referenced pages survive an eviction, which is how they are found.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;

use corelog_core::file::SegmentId;
use corelog_os::pagecache;

use crate::removed::Removed;
use crate::storage::layout::Layout;
use crate::storage::segment_file;

/// Whether a path is on a tmpfs, which evicts no page.
pub(super) fn is_tmpfs(path: &Path) -> bool {
    const TMPFS: u32 = 0x0102_1994;
    rustix::fs::statfs(path).is_ok_and(|found| found.f_type as u32 == TMPFS)
}

/// Opens a file and evicts all of its pages that nothing references.
pub(super) fn open_evicted(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).write(true).open(path)?;
    pagecache::evict(&file).map(|()| file)
}

/// Truncates an evicted file, unless a cached folio may span the new end. Returns whether it did.
pub(super) fn try_truncate(file: &File, len: u64) -> io::Result<bool> {
    if len > 0 && pagecache::holds_any(file, len..len + 1)? {
        return Ok(false);
    }
    file.set_len(len).map(|()| true)
}

/// Whether no socket references a page of a file that is no longer being sent.
pub(super) fn can_overwrite(path: &Path) -> io::Result<bool> {
    let file = open_evicted(path)?;
    Ok(!pagecache::holds_any(&file, 0..file.metadata()?.len())?)
}

/// Segments of truncated logs whose files still have the removed records. Readers stop at the
/// segment's recorded end, and the next start truncates the files that are still listed here.
#[derive(Debug, Default)]
pub(crate) struct PendingTruncations(BTreeMap<SegmentId, u64>);

impl PendingTruncations {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Schedules a truncation for the next [`run`](Self::run).
    pub(crate) fn add(&mut self, segment: SegmentId, len: u64) {
        let pending = self.0.entry(segment).or_insert(len);
        *pending = len.min(*pending);
    }

    /// Cancels the truncations of removed files, whose names may be used again.
    pub(crate) fn forget(&mut self, removed: Removed) {
        self.0.retain(|segment, _| !removed.covers(*segment));
    }

    /// Truncates the files for which that is safe now.
    pub(crate) fn run(&mut self, layout: &Layout) {
        self.0.retain(|segment, len| {
            let path = layout.segment(*segment);
            let truncated = truncate_if_unread(&path, *len);
            if let Err(error) = &truncated {
                tracing::warn!(path = %path.display(), %error, "cannot truncate a segment");
            }
            matches!(truncated, Ok(false))
        });
    }
}

/// Returns whether nothing remains to be done. A truncation is delayed, so the file's partition may
/// have been deleted or reassigned meanwhile.
fn truncate_if_unread(path: &Path, len: u64) -> io::Result<bool> {
    let file = match open_evicted(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        opened => opened?,
    };
    segment_file::reaches(&file, len)?;
    try_truncate(&file, len)
}

#[cfg(test)]
pub(super) mod tests {
    use std::fs;

    use corelog_core::id::{Offset, TopicPartition};
    use corelog_os::splice::{self, PipePair};

    use super::*;
    use crate::testdir::TestDir;

    const BYTE: u8 = 7;
    const SPLICED: usize = 60_000;

    /// Pages of a file in a pipe, which references them as a socket does.
    pub(crate) struct Unread(PipePair);

    impl Unread {
        /// Writes a file, reads it as `cat` does to get large folios, and splices a range of it.
        pub(crate) fn of_new_file(path: &Path, len: usize, at: u64) -> Unread {
            fs::write(path, vec![BYTE; len]).expect("written");
            let file = File::open(path).expect("opened");
            file.sync_all().and_then(|()| pagecache::evict(&file)).expect("evicted");
            fs::read(path).expect("read");
            let pipe = PipePair::new(2 * SPLICED).expect("a pipe");
            assert_eq!(splice::fill(&file, at, &pipe, SPLICED).expect("spliced"), SPLICED);
            Unread(pipe)
        }

        /// Reads the pipe, and counts the bytes that differ from those that were spliced.
        pub(crate) fn changed_bytes(self) -> usize {
            let mut bytes = vec![0; SPLICED];
            assert_eq!(rustix::io::read(self.0.read_end(), &mut bytes[..]), Ok(SPLICED));
            bytes.iter().filter(|byte| **byte != BYTE).count()
        }
    }

    #[test]
    fn a_truncation_waits_until_the_spliced_pages_are_read() {
        const SEGMENT: SegmentId = SegmentId::new(TopicPartition::METADATA, Offset(0));
        const LEN: u64 = 1 << 20;
        for (is_removed, expected) in [(false, 10_000), (true, LEN)] {
            let dir = TestDir::new();
            let layout = Layout::new(dir.path());
            fs::create_dir_all(layout.partition(SEGMENT.partition)).expect("made");
            let path = layout.segment(SEGMENT);
            let unread = Unread::of_new_file(&path, LEN as usize, 0);
            let mut pending = PendingTruncations::default();
            for len in [10_000, 20_000] {
                pending.add(SEGMENT, len);
                pending.run(&layout);
            }
            assert_eq!(unread.changed_bytes(), 0);
            if is_removed {
                pending.forget(Removed::Partition(SEGMENT.partition));
            }
            pending.run(&layout);
            assert_eq!(fs::metadata(&path).expect("there").len(), expected);
            assert!(pending.is_empty());
        }
    }

    #[test]
    fn the_truncation_of_a_removed_file_is_no_error() {
        let dir = TestDir::new();
        assert!(matches!(truncate_if_unread(&dir.path().join("removed.log"), 1), Ok(true)));
    }
}
