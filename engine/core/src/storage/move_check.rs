//! Verifies the bytes that a move copies, so that a wrong read does not replace a sound file.

use crate::file::SegmentId;
use crate::log::{BatchCheck, Damage, Expected, Log};
use crate::position::Position;

/// The check of the file that is being copied. Files are copied one after the other.
#[derive(Debug, Default)]
pub(super) struct MoveCheck(Option<BatchCheck>);

impl MoveCheck {
    /// Whether these bytes of a file may be copied. Recorded damage moves with its record.
    pub(super) fn passes(&mut self, log: &Log, file: SegmentId, at: u64, bytes: &[u8]) -> bool {
        if !log.has_bytes(file, 0) || !Damage::in_segment(log, file.base).is_empty() {
            return true;
        }
        let start = Position::start_of(file.base);
        if at == 0 {
            self.0 = Some(BatchCheck::new(Expected::rest(log, start)));
        }
        let continues =
            |check: &&mut BatchCheck| check.expected().segment == file && check.position().at >= at;
        // Otherwise earlier bytes were copied while the file had damage.
        let Some(check) = self.0.as_mut().filter(continues) else { return false };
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
