//! Verifies the bytes that a move copies, so that a wrong read does not replace a sound file.

use bytes::Bytes;

use crate::file::SegmentId;
use crate::io::event::Outcome;
use crate::log::{BatchCheck, Expected, Log};
use crate::position::Position;

/// The check of the file that is being copied. Files are copied one after the other.
#[derive(Debug, Default)]
pub(super) struct MoveCheck {
    check: Option<BatchCheck>,
    /// The segment whose index file is being read.
    awaited: Option<SegmentId>,
    /// The index file for the next check; empty if the read has failed.
    index: Option<(SegmentId, Bytes)>,
}

impl MoveCheck {
    /// Prepares the check of a file. Returns whether its index file must be read first. An index
    /// in memory does not suffice, since that may be evicted before the first bytes arrive.
    pub(super) fn prepare(&mut self, log: &Log, file: SegmentId) -> bool {
        let segment = log.segment_of(file.base);
        let is_read = self.index.as_ref().is_some_and(|(read, _)| *read == file);
        let is_needed = !is_read && log.may_have_gaps(segment) && segment.index.stored() > 0;
        self.awaited = is_needed.then_some(file);
        is_needed
    }

    /// Takes the outcome of a read, and returns whether that was the read of this index file.
    pub(super) fn take_index(&mut self, outcome: &Outcome) -> bool {
        let Some(file) = self.awaited.take() else { return false };
        let bytes = if let Outcome::Read(bytes) = outcome { bytes.clone() } else { Bytes::new() };
        self.index = Some((file, bytes));
        true
    }

    /// Whether these bytes of a file may be copied. Recorded damage moves with its record.
    pub(super) fn passes(&mut self, log: &Log, file: SegmentId, at: u64, bytes: &[u8]) -> bool {
        if !log.has_bytes(file, 0) || !log.damage_in(file.base).is_empty() {
            return true;
        }
        let start = Position::start_of(file.base);
        if at == 0 {
            let index = self.index.take().filter(|(read, _)| *read == file);
            let index = index.map(|(_, index)| index).unwrap_or_default();
            self.check = Some(BatchCheck::new(Expected::whole(log, file.base, &index)));
        }
        let continues =
            |check: &&mut BatchCheck| check.expected().segment == file && check.position().at >= at;
        // Otherwise earlier bytes were copied while the file had damage.
        let Some(check) = self.check.as_mut().filter(continues) else { return false };
        let end = log.end_of_segment(start).at.clamp(at, at + bytes.len() as u64);
        while check.position().at < end {
            if check.is_complete() {
                // The segment has grown.
                *check = BatchCheck::new(Expected::rest(log, check.position()));
            }
            if check.feed_from(at, &bytes[..(end - at) as usize]).is_err() {
                return false;
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{LeaderEpoch, Now, Offset, TopicPartition};
    use crate::log::{LogImage, ManifestEntry, Offsets, PreparedAppend};
    use crate::record::{BatchBuilder, BatchHeader, Codec, NewRecord};

    #[test]
    fn a_growing_file_is_checked_in_overlapping_pieces() {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(NewRecord { value: Some(&[7; 100]), ..NewRecord::default() });
        let batch = builder.build().expect("a batch");
        let header = BatchHeader::parse(&batch).expect("a header");
        let append = PreparedAppend { bytes: &batch, header, offsets: Offsets::Assigned };
        for flipped in [None, Some(7), Some(15), Some(99)] {
            let (image, entry) = (LogImage::empty(Default::default()), ManifestEntry::Missing);
            let mut log = Log::new(
                TopicPartition::METADATA,
                image,
                Default::default(),
                LeaderEpoch(1),
                entry,
            );
            let (file, mut check) = (log.segment_id(Offset::ZERO), MoveCheck::default());
            log.append(Now::default(), &append);
            let first = log.in_memory(Position::default(), 120).expect("in memory");
            assert!(check.passes(&log, file, 0, &first));
            log.append(Now::default(), &append);
            let mut all = log.in_memory(Position::default(), 1_000).expect("in memory");
            flipped.into_iter().for_each(|at: usize| all[batch.len() + at] ^= 2);
            assert_eq!(check.passes(&log, file, 100, &all[100..]), flipped.is_none());
        }
    }
}
