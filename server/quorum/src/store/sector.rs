//! Sectors, the unit that a disk writes atomically, and the commits that consist of them.
//!
//! | Bytes | Field |
//! |---|---|
//! | 4 | CRC-32C of the voter's directory id, the sector's position in the log, and the rest |
//! | 4 | The sector's number within its commit |
//! | 4 | The sectors of the commit; 0 in a blank sector |
//! | 500 | A part of the commit: its length in 4 bytes, its records, and zeros |
//!
//! A segment is created full of blank sectors, which have a checksum too, and a commit begins in a
//! new sector. So a torn write leaves blank sectors within the last commit, while damage, also to
//! that commit, leaves a sector whose checksum does not match.

use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_core::metadata::record::DirectoryId;

use crate::codec::{Codec, Decoded, require, take};

pub(super) const SECTOR: usize = 512;
const HEADER: usize = 12;
const PAYLOAD: usize = SECTOR - HEADER;

/// The sectors of a commit whose records have so many bytes.
pub(super) fn sectors_for(bytes: usize) -> u64 {
    (bytes + 4).div_ceil(PAYLOAD) as u64
}

/// One sector whose checksum matches.
pub(super) struct Sector {
    pub(super) part: u32,
    pub(super) parts: u32,
    pub(super) payload: Bytes,
}

/// Writes and checks the sectors of one voter.
#[derive(Clone, Copy)]
pub(super) struct Sealer(u32);

impl Sealer {
    pub(super) fn new(directory: DirectoryId) -> Sealer {
        Sealer(crc32c::crc32c(&directory.0))
    }

    fn checksum(self, position: u64, sector: &[u8]) -> u32 {
        crc32c::crc32c_append(crc32c::crc32c_append(self.0, &position.to_be_bytes()), &sector[4..])
    }

    fn put(self, position: u64, part: u32, parts: u32, payload: &[u8], out: &mut BytesMut) {
        let start = out.len();
        (0u32, (part, parts)).put(out);
        out.put_slice(payload);
        out.resize(start + SECTOR, 0);
        let checksum = self.checksum(position, &out[start..]);
        out[start..start + 4].copy_from_slice(&checksum.to_be_bytes());
    }

    pub(super) fn blank(self, positions: Range<u64>) -> Bytes {
        let mut out = BytesMut::with_capacity((positions.end - positions.start) as usize * SECTOR);
        positions.for_each(|position| self.put(position, 0, 0, &[], &mut out));
        out.freeze()
    }

    /// The sectors of a commit at `start`.
    pub(super) fn commit(self, start: u64, records: &Bytes) -> Bytes {
        let mut payload = BytesMut::with_capacity(records.len() + 4);
        Codec::put(records, &mut payload);
        let parts = sectors_for(records.len()) as u32;
        let mut out = BytesMut::with_capacity(parts as usize * SECTOR);
        for (part, chunk) in (0..).zip(payload.chunks(PAYLOAD)) {
            self.put(start + u64::from(part), part, parts, chunk, &mut out);
        }
        out.freeze()
    }

    pub(super) fn check(self, position: u64, mut sector: Bytes) -> Decoded<Sector> {
        require(sector.len() == SECTOR, "it has the wrong length")?;
        let expected = self.checksum(position, &sector);
        let (found, (part, parts)): (u32, _) = take(&mut sector)?;
        require(found == expected, "its checksum does not match")?;
        Ok(Sector { part, parts, payload: sector })
    }
}
