//! Tells the stale bytes of a recycled segment file from its records, where no manifest says how
//! long the segment is. Stale batches have offsets below the segment's base, and [`FILLER`] follows
//! the last one.

use corelog_mem::{BLOCK, align_up};

use crate::file::PADDING;
use crate::id::{Offset, Timestamp};
use crate::record::batch::{BatchHeader, HEADER_LEN, crc_matches};

/// Ends a recycled file: at least a header's length of it, up to a whole block.
pub const FILLER: u8 = 0xa5;

/// A write may be torn at any multiple of this.
const SECTOR: u64 = 512;

/// Bytes of a header up to the end of its CRC, which covers only what follows.
const UNCHECKED: u64 = 21;

/// Bytes that are read in one go, unless a batch is larger.
const READ_BYTES: u32 = 4 << 20;

/// The least length of a recycled file with so many bytes of batches.
#[must_use]
pub fn filled_len(len: u64) -> u64 {
    align_up(len as usize + HEADER_LEN) as u64
}

/// The header that `bytes` begin with, if bits are clear that no batch has set and its counts
/// agree. A search cannot afford the checksum of all that merely parses.
#[must_use]
pub fn plausible_header(bytes: &[u8]) -> Option<BatchHeader> {
    BatchHeader::parse(bytes).ok().filter(|header| {
        (0..1 << 7).contains(&header.attributes.0)
            && (0..1 << 56).contains(&header.base_offset.0)
            && (0..=header.last_offset_delta.saturating_add(1)).contains(&header.record_count)
    })
}

/// The offset after the batch that ends exactly where `bytes` do.
#[must_use]
pub fn end_offset(bytes: &[u8]) -> Option<Offset> {
    (0..bytes.len()).map(|at| &bytes[at..]).find_map(|batch| {
        let header = plausible_header(batch).filter(|header| header.total_len() == batch.len())?;
        crc_matches(&header, batch).then(|| header.next_offset())
    })
}

fn is_filler(bytes: &[u8]) -> bool {
    bytes.starts_with(&[FILLER; HEADER_LEN])
}

fn to_sector_end(at: u64) -> u64 {
    at.next_multiple_of(SECTOR) - at
}

/// The bytes after a batch at this position that [`is_relabelled`] needs.
#[must_use]
pub fn lookahead(at: u64) -> usize {
    if (1..UNCHECKED).contains(&to_sector_end(at)) { HEADER_LEN } else { 0 }
}

/// Whether a batch with a good CRC is a stale one under a new offset. That happens if batches have
/// one size, and the last write has ended in the first bytes of a header. Stale bytes then follow
/// the batch in its last sector, where a write would have put padding or the next offset.
///
/// `base` is the segment's, and `latest` the greatest timestamp of its earlier batches.
#[must_use]
pub fn is_relabelled(
    (at, header): (u64, &BatchHeader),
    following: &[u8],
    base: Offset,
    latest: Timestamp,
) -> bool {
    if lookahead(at) == 0 {
        return false;
    }
    let older = plausible_header(following).filter(|next| next.base_offset < base);
    // Where the sector has no whole offset after the batch, only the batch's time tells.
    let shows_offset = to_sector_end(at + header.total_len() as u64) >= size_of::<i64>() as u64;
    let distance = |other: Timestamp| header.max_timestamp.0.abs_diff(other.0);
    let is_old = header.max_timestamp < latest
        && older.as_ref().is_none_or(|next| distance(next.max_timestamp) < distance(latest));
    (older.is_some() || is_filler(following)) && (shows_offset || is_old)
}

/// False headers may cost so many passes over a file; then its remainder counts as damage.
const MAX_PASSES: u64 = 8;

/// The search of a file after the last whole batch of its segment.
#[derive(Debug)]
pub struct Remainder {
    base: Offset,
    end: u64,
    len: u64,
    /// The next read.
    at: u64,
    wanted: u32,
    /// Whether a write has ended with the last batch.
    ends_cleanly: bool,
    /// Whether the blocks after that batch's have only zeros.
    is_blank: bool,
    /// Whether they have batches of the segment, or cannot be read.
    has_records: bool,
    stale_from: Option<u64>,
    /// Bytes of false headers' batches that were read and checked.
    wasted: u64,
}

impl Remainder {
    /// For a segment with this base offset, whose batches end at `end` of `len` bytes.
    #[must_use]
    pub fn new(base: Offset, end: u64, len: u64) -> Remainder {
        Remainder {
            base,
            end,
            len,
            at: end,
            wanted: READ_BYTES,
            ends_cleanly: false,
            is_blank: true,
            has_records: false,
            stale_from: None,
            wasted: 0,
        }
    }

    /// Position and length of the bytes for [`take`](Self::take); `None` when the search is over.
    #[must_use]
    pub fn next_read(&self) -> Option<(u64, u32)> {
        (self.at < self.len).then_some((self.at, self.wanted))
    }

    /// Takes the bytes that were read: none after an error.
    pub fn take(&mut self, bytes: &[u8]) {
        let left = self.len - self.at;
        let Some(bytes) = bytes.get(..left.min(self.wanted.into()) as usize) else {
            (self.is_blank, self.has_records, self.stale_from) = (false, true, None);
            self.at = self.len;
            return;
        };
        let in_last_block = align_up(self.end as usize).saturating_sub(self.at as usize);
        let (padding, blocks) = bytes.split_at(in_last_block.min(bytes.len()));
        if self.at == self.end {
            // Without padding, unknown bytes may be a batch with a damaged header.
            let is_marked = !padding.is_empty() || is_filler(bytes);
            self.ends_cleanly = padding.iter().all(|byte| *byte == PADDING)
                && plausible_header(bytes).map_or(is_marked, |next| next.base_offset < self.base);
        }
        self.is_blank &= blocks.iter().all(|byte| *byte == 0);
        self.wanted = READ_BYTES;
        self.at += if self.is_blank { bytes.len() } else { self.search(bytes) } as u64;
    }

    /// Returns how many of the bytes are done with.
    fn search(&mut self, bytes: &[u8]) -> usize {
        let mut done = 0;
        while bytes.len() - done >= HEADER_LEN {
            let (at, rest) = (self.at + done as u64, &bytes[done..]);
            if (at as usize + HEADER_LEN).is_multiple_of(BLOCK) && is_filler(rest) {
                self.stale_from.get_or_insert(at);
            }
            match plausible_header(rest).filter(|one| at + one.total_len() as u64 <= self.len) {
                Some(header) if header.total_len() > rest.len() => {
                    self.wanted = READ_BYTES.max(header.total_len() as u32);
                    return done;
                }
                Some(header) if crc_matches(&header, &rest[..header.total_len()]) => {
                    let is_stale = header.base_offset < self.base;
                    self.has_records |= !is_stale;
                    self.stale_from = is_stale.then_some(self.stale_from.unwrap_or(at));
                    done += header.total_len();
                }
                Some(header) => {
                    self.wasted += header.total_len() as u64;
                    done += 1;
                }
                None => done += 1,
            }
            if self.wasted / MAX_PASSES > self.len {
                (self.has_records, self.stale_from) = (true, None);
                return (self.len - self.at) as usize;
            }
        }
        if self.at + bytes.len() as u64 == self.len { bytes.len() } else { done }
    }

    /// Whether the segment never had those bytes: they are preallocated or stale.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.is_blank || (self.ends_cleanly && self.stale_from.is_some() && !self.has_records)
    }

    /// From here to its end, the file has only stale bytes.
    #[must_use]
    pub fn stale_from(&self) -> Option<u64> {
        self.stale_from
    }
}
