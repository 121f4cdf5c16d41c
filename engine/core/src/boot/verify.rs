//! Checks a manifest's state of a log against the last segments, when commits are lost that would
//! have rewritten the log's last block, or when files may be older copies.

use crate::boot::effect::BootEffect;
use crate::file::SegmentId;
use crate::id::TopicPartition;
use crate::log::LogImage;
use crate::position::{Boundary, Position};
use crate::record::BatchHeader;
use crate::record::batch::{HEADER_LEN, crc_matches};

/// Bytes that are read in one go, unless a batch is larger.
const READ_AT_ONCE: u32 = 4 << 20;

/// The check of one log.
#[derive(Debug)]
pub(super) struct Verify {
    pub(super) partition: TopicPartition,
    pub(super) state: LogImage,
    /// The log's files with their lengths, ascending.
    pub(super) files: Vec<(SegmentId, u64)>,
    /// The bytes of the last block before `next`.
    pub(super) partial: Vec<u8>,
    next: Boundary,
    asked: u32,
}

/// The next step of the check.
#[derive(Debug)]
pub(super) enum Verified {
    Read(BootEffect),
    /// The segments have all batches of the state.
    Holds,
    /// They have other bytes, or the log was truncated since.
    Differs,
    /// A file of the state is missing. Segments alone would not show that.
    LacksFile,
}

impl Verify {
    pub(super) fn new(partition: TopicPartition, state: LogImage) -> Verify {
        let (files, partial, next) = Default::default();
        Verify { partition, state, files, partial, next, asked: READ_AT_ONCE }
    }

    pub(super) fn len_of(&self, file: SegmentId) -> Option<u64> {
        self.files.binary_search_by_key(&file, |(id, _)| *id).ok().map(|at| self.files[at].1)
    }

    /// The segment that is being read; `None` before the files are listed.
    pub(super) fn file(&self) -> Option<SegmentId> {
        let base = self.next.position.segment;
        (!self.files.is_empty()).then(|| self.state.segment_id(self.partition, base))
    }

    /// Begins at the first closed segment with a wrong length, or else at the active one.
    pub(super) fn list(&mut self, files: Vec<(SegmentId, u64)>) -> Verified {
        self.files = files;
        let mut first = None;
        for segment in &self.state.segments {
            let len = self.len_of(segment.id(self.partition));
            let needed = segment.end.map_or(self.state.end.position.at, |end| end.bytes);
            if len.is_none() && needed > 0 {
                return Verified::LacksFile;
            } else if segment.end.is_none() || len.unwrap_or(0) != needed {
                first.get_or_insert(segment.base);
            }
        }
        let active = self.state.segments.last().expect("a log has an active segment");
        if self.files.iter().any(|(file, _)| file.generation.cut > active.generation.cut) {
            return Verified::Differs;
        }
        let offset = first.unwrap_or(active.base);
        self.next = Boundary { offset, position: Position::start_of(offset) };
        self.read_on()
    }

    /// The end of the segment that is being read.
    fn end(&self) -> Boundary {
        let (segments, segment) = (&self.state.segments, self.next.position.segment);
        let closed = segments[segments.partition_point(|one| one.base < segment)].end;
        closed.map_or(self.state.end, |end| Boundary {
            offset: end.next_offset,
            position: Position { segment, at: end.bytes },
        })
    }

    fn read_on(&mut self) -> Verified {
        while self.next.position == self.end().position {
            if self.next.position == self.state.end.position {
                return if self.next == self.state.end {
                    Verified::Holds
                } else {
                    Verified::Differs
                };
            }
            let offset = self.end().offset;
            self.next = Boundary { offset, position: Position::start_of(offset) };
            self.partial.clear();
        }
        let Position { segment, at } = self.next.position;
        let len = (self.end().position.at - at).min(self.asked.into()) as u32;
        let file = self.state.segment_id(self.partition, segment);
        Verified::Read(BootEffect::ReadSegment(file, at, len))
    }

    pub(super) fn parse(&mut self, bytes: &[u8]) -> Verified {
        let (mut rest, asked, end) = (bytes, self.asked, self.end().position);
        while rest.len() >= HEADER_LEN {
            let Ok(header) = BatchHeader::parse(rest) else { return Verified::Differs };
            let position = self.next.position.plus(header.total_len() as u64);
            if header.base_offset < self.next.offset || position > end {
                return Verified::Differs;
            }
            let Some((batch, after)) = rest.split_at_checked(header.total_len()) else {
                self.asked = asked.max(header.total_len() as u32);
                break;
            };
            if !crc_matches(&header, batch) {
                return Verified::Differs;
            }
            (self.next, rest) = (Boundary { offset: header.next_offset(), position }, after);
        }
        if rest.len() == bytes.len() && self.asked == asked {
            return Verified::Differs;
        }
        let in_block = (self.next.position.at - self.next.position.block_start().at) as usize;
        self.partial.extend_from_slice(&bytes[..bytes.len() - rest.len()]);
        self.partial.drain(..self.partial.len() - in_block);
        self.read_on()
    }
}
