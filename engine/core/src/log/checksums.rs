//! Checksums of the whole blocks inside large batches, derived from the batches' own CRCs. The
//! checksum of a run then reads only the blocks in which batches meet.

use std::collections::VecDeque;
use std::ops::Range;

use corelog_mem::BLOCK;

use crate::log::Log;
use crate::log::copied::first_block_after_header;
use crate::position::Position;
use crate::record::BatchHeader;
use crate::record::batch::crc_of_part;

/// Deriving a checksum reads up to two blocks itself, so fewer bytes than this are read again.
const MIN_BYTES: usize = 4 * BLOCK;

#[derive(Debug)]
struct Interior {
    from: Position,
    len: usize,
    checksum: u32,
}

/// Those of a log's batches that are in no commit yet, ascending.
#[derive(Debug, Default)]
pub(super) struct Checksums(VecDeque<Interior>);

/// The bytes of a batch that fill whole blocks after its header, if there are enough of them.
fn interior(position: Position, batch_len: usize) -> Option<Range<usize>> {
    let from = first_block_after_header(position);
    let len = batch_len.saturating_sub(from) / BLOCK * BLOCK;
    (len >= MIN_BYTES).then_some(from..from + len)
}

impl Checksums {
    /// Notes a batch at `position`. Its CRC must be correct.
    pub(super) fn add(&mut self, position: Position, header: &BatchHeader, batch: &[u8]) {
        if let Some(part) = interior(position, batch.len()) {
            let (from, len) = (position.plus(part.start as u64), part.len());
            self.0.push_back(Interior { from, len, checksum: crc_of_part(header, batch, part) });
        }
    }

    /// Forgets the batches before a boundary.
    pub(super) fn forget_before(&mut self, boundary: Position) {
        while self.0.pop_front_if(|interior| interior.from < boundary).is_some() {}
    }
}

impl Log {
    /// CRC-32C of `from..to`, which is in memory and in one segment.
    pub(super) fn checksum(&self, from: Position, to: Position) -> u32 {
        let (mut sum, mut next) = (0, from);
        for interior in self.checksums.0.iter().skip_while(|interior| interior.from < from) {
            let end = interior.from.plus(interior.len as u64);
            if end > to {
                break;
            }
            sum = self.tail.append_checksum(sum, next, interior.from);
            sum = crc32c::crc32c_combine(sum, interior.checksum, interior.len);
            next = end;
        }
        self.tail.append_checksum(sum, next, to)
    }
}
