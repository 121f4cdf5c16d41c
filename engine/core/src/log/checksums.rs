//! The checksum of a run is derived from the CRCs of its large batches. It reads only the bytes
//! that no such CRC covers, and less than a block at each end of the run.

use std::collections::VecDeque;

use corelog_mem::BLOCK;

use crate::log::Log;
use crate::position::Position;
use crate::record::BatchHeader;
use crate::record::batch::ATTRIBUTES_AT;

/// Deriving a checksum may read two blocks itself, so a smaller batch is read again.
const MIN_BYTES: usize = 2 * BLOCK;

/// The bytes of a batch that its CRC covers.
#[derive(Debug)]
struct Covered {
    from: Position,
    to: Position,
    crc: u32,
}

/// Those of a log's batches that are in no commit yet, ascending.
#[derive(Debug, Default)]
pub(super) struct Checksums(VecDeque<Covered>);

impl Checksums {
    /// Notes a batch at `position`. Its CRC must be correct.
    pub(super) fn add(&mut self, position: Position, header: &BatchHeader) {
        if header.total_len() >= MIN_BYTES {
            let [from, to] = [ATTRIBUTES_AT, header.total_len()].map(|at| position.plus(at as u64));
            self.0.push_back(Covered { from, to, crc: header.crc });
        }
    }

    /// Forgets the batches before a boundary.
    pub(super) fn forget_before(&mut self, boundary: Position) {
        while self.0.pop_front_if(|batch| batch.from < boundary).is_some() {}
    }
}

impl Log {
    /// CRC-32C of `from..to`, which is in memory and in one segment.
    pub(super) fn checksum(&self, from: Position, to: Position) -> u32 {
        let (mut sum, mut next) = (0, from);
        let batches = self.checksums.0.iter().skip_while(|batch| batch.to <= from);
        for batch in batches.take_while(|batch| batch.from < to) {
            let (start, end) = (batch.from.max(from), batch.to.min(to));
            let prefix = self.tail.append_checksum(0, batch.from, start);
            let suffix = self.tail.append_checksum(0, end, batch.to);
            let crc = crc32c::crc32c_strip(batch.crc, suffix, (batch.to.at - end.at) as usize);
            sum = self.tail.append_checksum(sum, next, start);
            // `crc` has the prefix already, and combining the prefix a second time cancels it.
            sum = crc32c::crc32c_combine(sum ^ prefix, crc, (end.at - start.at) as usize);
            next = end;
        }
        self.tail.append_checksum(sum, next, to)
    }
}
