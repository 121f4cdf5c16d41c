//! A large batch as whole blocks of its segment, copied by whoever has time for it: a shard that
//! copies ten megabytes serves nobody meanwhile.

use bytes::Bytes;
use corelog_mem::{BLOCK, SlabSlice, SlabWriter};

use crate::position::Position;
use crate::record::batch::{BatchHeader, HEADER_LEN, crc_matches};

/// A batch to be copied.
#[derive(Debug)]
pub struct CopyBatch {
    batch: Bytes,
    from: usize,
    /// Bytes of each slab: whole blocks.
    slab: usize,
    checks_crc: bool,
}

/// The slabs that a batch fills, all but its two ends.
#[derive(Clone, Debug)]
pub struct CopiedBatch {
    batch: Bytes,
    from: usize,
    slabs: Vec<SlabSlice>,
    crc_matches: Option<bool>,
}

/// Bytes from the start of a batch at `position` to the first block without a part of its header.
fn first_block_after_header(position: Position) -> usize {
    let begun = (position.at % BLOCK as u64) as usize;
    (begun + HEADER_LEN).next_multiple_of(BLOCK) - begun
}

impl CopyBatch {
    /// That of a batch that is expected there, into slabs of so many bytes, whole blocks. The
    /// header, which is yet to be stamped, is left out.
    #[must_use]
    pub fn new(batch: Bytes, expected: Position, slab: usize) -> CopyBatch {
        CopyBatch { batch, from: first_block_after_header(expected), slab, checks_crc: false }
    }

    /// The same, and the batch's CRC is checked too.
    #[must_use]
    pub fn checked(self) -> CopyBatch {
        CopyBatch { checks_crc: true, ..self }
    }

    /// Copies it.
    #[must_use]
    pub fn run(self) -> CopiedBatch {
        let CopyBatch { batch, from, slab: size, checks_crc } = self;
        let is_intact = || BatchHeader::parse(&batch).is_ok_and(|one| crc_matches(&one, &batch));
        let crc_matches = checks_crc.then(is_intact);
        let slabs = batch.get(from..).unwrap_or_default().chunks_exact(size).map(|bytes| {
            let mut slab = SlabWriter::new(size);
            slab.append_cold(bytes);
            slab.slice(0..size)
        });
        CopiedBatch { slabs: slabs.collect(), batch, from, crc_matches }
    }
}

impl CopiedBatch {
    /// Whether the CRC matches, if this is the batch and it was checked.
    #[must_use]
    pub fn crc_matches(&self, batch: &[u8]) -> Option<bool> {
        self.crc_matches.filter(|_| std::ptr::eq(&raw const self.batch[..], &raw const *batch))
    }

    /// The slabs, and where they start and end in the batch, if this is it and it comes there.
    pub(super) fn of(
        &self,
        batch: &[u8],
        position: Position,
    ) -> Option<(usize, usize, &[SlabSlice])> {
        let is_same = std::ptr::eq(&raw const self.batch[..], &raw const *batch);
        let is_aligned = (position.at + self.from as u64).is_multiple_of(BLOCK as u64);
        let bytes: usize = self.slabs.iter().map(|slab| slab.len()).sum();
        (is_same && is_aligned && !self.slabs.is_empty()).then_some((
            self.from,
            self.from + bytes,
            &self.slabs,
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::id::{LeaderEpoch, Now, Offset, PartitionIndex, TopicId, TopicPartition};
    use crate::log::{Log, LogConfig, LogImage, ManifestEntry, Offsets, PreparedAppend};
    use crate::position::LogVersion;
    use crate::record::compress::Codec;
    use crate::record::{BatchBuilder, BatchHeader, NewRecord};

    fn batch(bytes: usize) -> (Bytes, BatchHeader) {
        let value: Vec<u8> = (0..bytes).map(|at| (at % 251) as u8).collect();
        let mut batch = BatchBuilder::new(Codec::None);
        batch.append(NewRecord { value: Some(&value), ..NewRecord::default() });
        let bytes = batch.build().expect("small");
        let header = BatchHeader::parse(&bytes).expect("a batch");
        (bytes, header)
    }

    /// A log with two batches, of which the second is copied before when somewhere is expected.
    fn log(first: usize, second: &(Bytes, BatchHeader), expected: Option<u64>) -> (Log, u32) {
        let partition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(0) };
        let (config, epoch) = (Arc::new(LogConfig::default()), LeaderEpoch(1));
        let image = LogImage::empty(LogVersion::default());
        let mut log = Log::new(partition, image, config, epoch, ManifestEntry::Missing);
        let position = |at| Position { segment: Offset::ZERO, at };
        let copied =
            expected.map(|at| CopyBatch::new(second.0.clone(), position(at), 2 * BLOCK).run());
        for ((bytes, header), copied) in [(&batch(first), None), (second, copied.as_ref())] {
            let batch = PreparedAppend { bytes, header: *header, offsets: Offsets::Assigned };
            log.append_copied(Now::default(), &batch, copied);
        }
        let checksum = log.checksum(position(0), log.watermarks().end().position);
        (log, checksum)
    }

    /// A flipped bit shows whether the checksum comes from the batch's CRC or from its bytes.
    #[test]
    fn a_large_batch_is_not_read_for_a_checksum_until_it_is_journaled() {
        for (len, is_derived) in [(5_000, false), (10_000, true), (50_000, true)] {
            let intact = batch(len);
            let mut flipped = intact.0.to_vec();
            flipped[len / 2] ^= 1;
            let expected = log(10, &intact, None).1;
            let (mut log, checksum) = log(10, &(flipped.into(), intact.1), None);
            assert_eq!(checksum == expected, is_derived, "{len}");
            let end = log.watermarks().end();
            log.journaled(crate::journal::commit::Seq(1), end);
            assert_ne!(log.checksum(Position { at: 0, ..end.position }, end.position), expected);
        }
    }

    #[test]
    fn a_copied_batch_is_in_the_log_as_any_other() {
        let second = batch(50_000);
        for first in [10, 3_900, 4_000, 8_000] {
            let (plain, checksum) = log(first, &second, None);
            let end = plain.watermarks().end().position;
            let begun = end.at - second.0.len() as u64;
            let bytes = |log: &Log| log.tail.bytes(Position { at: 0, ..end }, end).concat();
            assert_eq!(crc32c::crc32c(&bytes(&plain)), checksum);
            // Where it was expected, and somewhere else.
            for expected in [begun, begun + 1] {
                let (copied, same) = log(first, &second, Some(expected));
                assert!(bytes(&copied) == bytes(&plain) && same == checksum, "{first}");
                let slabs = copied.tail.slices(Position { at: 0, ..end }, end).len();
                assert_eq!(slabs > 5, expected == begun, "{first}: {slabs} slabs");
            }
        }
    }
}
