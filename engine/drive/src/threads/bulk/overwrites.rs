//! Recognises the segment writes that change no metadata. A flush of the device makes such a write
//! durable, whichever file the flush is for (docs/design/effects.md).

use std::collections::HashMap;
use std::ops::Range;

use corelog_core::file::SegmentId;
use corelog_core::id::{EffectId, TopicPartition};
use corelog_os::SharedFd;
use corelog_os::extents::{Device, Extent, written_extent};

use crate::removed::Removed;

/// Written blocks ahead of a log's end.
struct Ahead {
    segment: SegmentId,
    /// The write whose sync has yet to make their mapping durable.
    awaited: Option<EffectId>,
    file_size: u64,
    at: u64,
    extent: Extent,
}

/// The written blocks ahead of each log.
#[derive(Default)]
pub(super) struct Overwrites(HashMap<TopicPartition, Ahead>);

/// A write over known blocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Overwrite {
    at: u64,
    extent: Extent,
}

impl Overwrite {
    /// Asked after the write: a defragmentation may have moved the blocks.
    pub(super) fn is_in_place(self, file: &SharedFd) -> bool {
        written_extent(file, self.at, self.extent.len) == Some(self.extent)
    }
}

impl Overwrites {
    /// Classifies a write before it starts. After `None` the write needs a sync of its own.
    pub(super) fn classify(
        &mut self,
        (write, segment): (EffectId, SegmentId),
        (file, file_size): (&SharedFd, u64),
        Range { start, end }: Range<u64>,
        device: Device,
    ) -> Option<Overwrite> {
        if let Some(ahead) = self.0.get(&segment.partition)
            && (ahead.segment, ahead.file_size) == (segment, file_size)
            && ahead.at <= start
            && end <= ahead.at + ahead.extent.len
        {
            let physical = ahead.extent.physical + (start - ahead.at);
            let extent = Extent { physical, len: end - start };
            return ahead.awaited.is_none().then_some(Overwrite { at: start, extent });
        }
        self.0.remove(&segment.partition);
        if let Some(extent) = written_extent(file, end, file_size.saturating_sub(end))
            && Device::of_direct_writes(file) == Some(device)
        {
            let ahead = Ahead { segment, awaited: Some(write), file_size, at: end, extent };
            self.0.insert(segment.partition, ahead);
        }
        None
    }

    /// Whether this write has found blocks ahead, and so must sync the whole file.
    pub(super) fn awaits(&self, write: EffectId, segment: SegmentId) -> bool {
        self.0.get(&segment.partition).is_some_and(|ahead| ahead.awaited == Some(write))
    }

    /// The file was synced after this write.
    pub(super) fn synced(&mut self, write: EffectId, segment: SegmentId) {
        if let Some(ahead) = self.0.get_mut(&segment.partition) {
            ahead.awaited.take_if(|awaited| *awaited == write);
        }
    }

    pub(super) fn forget(&mut self, removed: Removed) {
        let (Removed::Partition(partition) | Removed::Segment(SegmentId { partition, .. })) =
            removed;
        if self.0.get(&partition).is_some_and(|ahead| removed.covers(ahead.segment)) {
            self.0.remove(&partition);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use corelog_core::id::Offset;
    use corelog_os::file::{self, Access, Existence};

    use super::*;
    use crate::testdir::TestDir;

    const SEGMENT: SegmentId = SegmentId::new(TopicPartition::METADATA, Offset(0));
    const BLOCK: u64 = 4096;

    #[test]
    fn only_blocks_that_were_written_before_a_sync_are_overwritten() {
        let other = SegmentId { base: Offset(1), ..SEGMENT };
        // A file has three written blocks, and a preallocated one. Two writes, by their blocks.
        for (name, first, segment, size, second, expected) in [
            ("the next block", 0..1, SEGMENT, 4, 1..2, true),
            ("an earlier block", 1..2, SEGMENT, 4, 0..1, false),
            ("preallocated", 2..3, SEGMENT, 4, 3..4, false),
            ("partly preallocated", 1..2, SEGMENT, 4, 2..4, false),
            ("past the end", 3..4, SEGMENT, 4, 4..5, false),
            ("another size", 0..1, SEGMENT, 5, 1..2, false),
            ("another segment", 0..1, other, 4, 1..2, false),
        ] {
            let dir = TestDir::new();
            let file = file::open(&dir.path().join("log"), Access::WriteDirect, Existence::Either);
            let file = Arc::new(file.expect("created"));
            let Some(device) = Device::of_direct_writes(&file) else {
                return eprintln!("skipped: the directory for tests is not on ext4");
            };
            file::zero_fill(&file, 3 * BLOCK, Duration::ZERO).expect("written");
            file::allocate_extending(&file, 3 * BLOCK, 4 * BLOCK).expect("preallocated");
            let mut overwrites = Overwrites::default();
            let classify = |overwrites: &mut Overwrites, id, segment, size, blocks: Range<u64>| {
                let range = blocks.start * BLOCK..blocks.end * BLOCK;
                overwrites.classify((EffectId(id), segment), (&file, size * BLOCK), range, device)
            };
            assert!(classify(&mut overwrites, 1, SEGMENT, 4, first).is_none(), "{name}");
            if expected {
                let unsynced = classify(&mut overwrites, 2, segment, size, second.clone());
                assert!(unsynced.is_none(), "{name}");
            }
            overwrites.synced(EffectId(1), SEGMENT);
            let second = classify(&mut overwrites, 3, segment, size, second);
            assert_eq!(second.map(|it| it.is_in_place(&file)), expected.then_some(true), "{name}");
            file::truncate(&file, 0).expect("truncated");
            assert!(!second.is_some_and(|it| it.is_in_place(&file)), "{name}");
        }
    }
}
