//! A log that is copied to another directory, file by file, while it changes. Bytes of a segment's
//! file never do: so all that has to be remembered is how much the copy has of each.

use std::collections::BTreeMap;

use corelog_mem::BLOCK;

use crate::file::SegmentId;
use crate::id::Offset;
use crate::log::{FileLease, Log, LogImage, Segment};
use crate::position::Layout;

/// What has been copied of a log's files.
#[derive(Debug, Default)]
pub struct Copies {
    files: BTreeMap<SegmentId, Copied>,
    /// While the log has this layout, segments before this one need no further look.
    checked: Option<(Layout, Offset)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Copied {
    bytes: u64,
    /// Whether the file ends there, and not with the block.
    is_exact: bool,
    /// How far its index file went when that was copied.
    indexed: u64,
}

/// Something that a copy has otherwise than its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// It lacks so many bytes of a segment, from the start of a block on.
    Bytes(SegmentId, u64, u32),
    /// A closed segment has this length.
    Length(SegmentId, u64),
    /// It lacks a segment's index file, which goes so far.
    Index(SegmentId, u64),
    /// It has a segment that the log has no more.
    Gone(SegmentId),
}

impl Copies {
    /// Bytes of all of them.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.files.values().map(|copied| copied.bytes).sum()
    }

    /// A difference is being mended.
    pub fn mend(&mut self, difference: Difference) {
        match difference {
            Difference::Bytes(file, at, len) => self.of(file).bytes = at + u64::from(len),
            Difference::Length(file, bytes) => {
                let copied = self.of(file);
                (copied.bytes, copied.is_exact) = (bytes, true);
            }
            Difference::Index(file, until) => self.of(file).indexed = until,
            Difference::Gone(file) => _ = self.files.remove(&file),
        }
    }

    fn of(&mut self, file: SegmentId) -> &mut Copied {
        self.files.entry(file).or_default()
    }
}

impl Log {
    /// The first thing that a copy has otherwise than the files of this log, in pieces of so many
    /// bytes. Unless `is_last`, the end of the segment that is being written is left for later.
    #[must_use]
    pub fn difference(&self, copies: &mut Copies, piece: u32, is_last: bool) -> Option<Difference> {
        let checked = copies.checked.filter(|(layout, _)| *layout == self.layout && !is_last);
        if checked.is_none()
            && let Some(file) = copies.files.keys().find(|file| !self.has_bytes(**file, 0))
        {
            return Some(Difference::Gone(*file));
        }
        let flushed = self.watermarks.flushed();
        let from =
            checked.map_or(0, |(_, base)| self.segments.partition_point(|one| one.base < base));
        let mut written =
            self.segments[from..].iter().take_while(|one| one.base <= flushed.segment);
        written.find_map(|segment| {
            copies.checked =
                Some((self.layout, segment.base.min(self.watermarks.synced().segment)));
            let file = segment.id(self.partition);
            let copied = copies.files.get(&file).copied().unwrap_or_default();
            let end = segment.end.filter(|_| segment.base < flushed.segment).map(|end| end.bytes);
            let (bytes, is_final) = (end.unwrap_or(flushed.at), end.is_some() || is_last);
            let at = copied.bytes - copied.bytes % BLOCK as u64;
            let len = bytes.saturating_sub(at).min(piece.into()) as u32;
            let is_exact = copied.is_exact && copied.bytes == bytes;
            let indexed = segment.index.stored();
            if copied.bytes < bytes {
                (is_final || len == piece).then_some(Difference::Bytes(file, at, len))
            } else if end.is_some() && copied.bytes > 0 && !is_exact {
                Some(Difference::Length(file, bytes))
            } else {
                (is_final && copied.indexed != indexed).then_some(Difference::Index(file, indexed))
            }
        })
    }

    /// Whether this file is still one of the log's, and not cut before so many bytes.
    #[must_use]
    pub fn has_bytes(&self, file: SegmentId, bytes: u64) -> bool {
        let own = self.segment(file.base).filter(|own| own.generation == file.generation);
        own.is_some_and(|own| own.end.is_none_or(|end| end.bytes >= bytes))
    }

    /// What a settled log is, for whoever has a copy of its files.
    #[must_use]
    pub fn image(&self) -> LogImage {
        self.check(self.is_settled(), || format!("it is handed over, but not settled: {self:?}"));
        let copy = |segment: &Segment| {
            let mut segment = Segment { lease: FileLease::default(), ..segment.clone() };
            segment.index.unload();
            segment
        };
        LogImage {
            version: self.version,
            log_start: self.watermarks.log_start(),
            tiered_start: self.tiered_start,
            cleaned: self.cleaning.cleaned,
            purged: self.cleaning.purged,
            segments: self.segments.iter().map(copy).collect(),
            end: self.watermarks.end(),
            synced: self.watermarks.synced(),
            epochs: self.epochs.clone(),
            aborted: self.aborted.clone(),
            producers: self.producers.clone(),
            committed: self.committed_offsets(),
        }
    }

    /// Whether a piece of one of its files is on its way to a client.
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.segments.iter().any(|segment| segment.lease.is_shared())
    }

    /// What keeps its files for readers.
    #[must_use]
    pub fn into_leases(self) -> Vec<FileLease> {
        self.segments.into_iter().map(|segment| segment.lease).collect()
    }
}
