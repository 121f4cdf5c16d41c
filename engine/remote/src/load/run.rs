//! Gathers the batches of one append, which must continue the log without a gap.

use std::ops::Range;

use bytes::Bytes;
use corelog_base::id::{LeaderEpoch, Offset, Timestamp};
use corelog_base::record::BatchHeader;
use corelog_base::record::batch::stamp;
use corelog_base::record::copied::filler_header;
use corelog_base::record::retain::put_empty;

use crate::object::Outcome;

/// Several parts are joined by a copy, and so only up to this size.
const JOINED_BYTES: usize = 1 << 20;

/// An unfinished append. Each method returns whether all has fitted.
pub(super) struct Run {
    parts: Vec<Bytes>,
    len: usize,
    most: usize,
    end: Offset,
}

impl Run {
    /// For a log that ends at `end`.
    pub(super) fn new(end: Offset, most: usize) -> Run {
        Run { parts: Vec::new(), len: 0, most, end }
    }

    /// The bytes that a further part may have. The first part takes one batch of any size.
    fn room(&self) -> usize {
        let most = if self.parts.is_empty() { self.most } else { self.most.min(JOINED_BYTES) };
        most.saturating_sub(self.len)
    }

    fn push(&mut self, part: Bytes, end: Offset) -> bool {
        let fits = self.parts.is_empty() || part.len() <= self.room();
        if fits {
            (self.len, self.end) = (self.len + part.len(), end);
            self.parts.push(part);
        }
        fits
    }

    /// Adds empty batches up to an offset.
    pub(super) fn fill(&mut self, until: Offset, time: Timestamp) -> bool {
        while self.end < until {
            let (header, mut bytes) = (filler_header(self.end..until, time), Vec::new());
            put_empty(&header, &mut bytes);
            if !self.push(bytes.into(), header.next_offset()) {
                return false;
            }
        }
        true
    }

    /// Gives each of these transactions one of these offsets, as far as those go, and adds the
    /// markers that the log lacks.
    pub(super) fn markers(
        &mut self,
        open: &[Outcome],
        offsets: Range<Offset>,
        time: Timestamp,
    ) -> bool {
        for (one, offset) in open.iter().zip((offsets.start.0..offsets.end.0).map(Offset)) {
            if offset == self.end {
                let mut bytes = one.marker.batch(one.producer, one.epoch, time).1.to_vec();
                stamp(&mut bytes, offset, LeaderEpoch(-1));
                if !self.push(bytes.into(), offset.plus(1)) {
                    return false;
                }
            }
        }
        true
    }

    /// Adds checked batches, and fills the gap before each. A filler is older than its batch, or
    /// has `time`, so that it affects neither retention nor searches by time.
    pub(super) fn batches(&mut self, bytes: &Bytes, time: Timestamp) -> bool {
        let header_at = |at: usize| BatchHeader::parse(&bytes[at..]).ok();
        let mut from = 0;
        while let Some(first) = header_at(from) {
            let known = Some(first.max_timestamp).filter(|known| known.0 >= 0);
            let time = known.map_or(time, |known| Timestamp(known.0 - 1));
            if first.base_offset < self.end || !self.fill(first.base_offset, time) {
                return false;
            }
            let (mut to, mut end) = (from + first.total_len(), first.next_offset());
            while let Some(next) = header_at(to).filter(|next| next.base_offset == end) {
                if to - from + next.total_len() > self.room() {
                    break;
                }
                (to, end) = (to + next.total_len(), next.next_offset());
            }
            if !self.push(bytes.slice(from..to), end) {
                return false;
            }
            from = to;
        }
        true
    }

    /// The batches and their end, if there are any.
    pub(super) fn finish(mut self) -> Option<(Bytes, Offset)> {
        let batches =
            if self.parts.len() > 1 { self.parts.concat().into() } else { self.parts.pop()? };
        Some((batches, self.end))
    }
}
