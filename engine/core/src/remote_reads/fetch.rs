//! Cuts a response out of cached batches, and reads ahead of it.

use std::ops::Range;

use crate::id::Offset;
use crate::io::download::Download;
use crate::io::notice::remote::Stall;
use crate::log::{Found, Isolation, Oversize, Piece, Want};
use crate::remote::keys;
use crate::remote::manifest::RemoteLog;
use crate::remote_reads::cache::Item;
use crate::remote_reads::objects::{ANY_TIME, Chunk, Miss, Objects};

/// Objects that one response, or its read-ahead, reaches into.
const OBJECTS: usize = 32;

/// An object is read ahead with one request if the window has room for so many like it.
const WHOLE_OBJECTS: u64 = 4;

/// A read below the local start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RemoteWant {
    pub(crate) want: Want,
    /// No batch begins here or later.
    pub(crate) local_start: Offset,
    /// No batch ends after this offset.
    pub(crate) readable: Offset,
}

/// A response, as far as it has come.
pub(super) struct Reading {
    wanted: RemoteWant,
    request_bytes: u64,
    pub(super) found: Found,
    pub(super) bytes: u64,
    pub(super) next: Offset,
}

impl Reading {
    pub(super) fn new(wanted: RemoteWant, request_bytes: u64) -> Reading {
        let (found, next) = (Found::default(), wanted.want.offset);
        Reading { wanted, request_bytes, found, bytes: 0, next }
    }

    /// Takes the batches that are cached. Only the lack of the first one starts a download.
    pub(super) fn fill(&mut self, log: &RemoteLog, from: &mut Objects<'_, '_>) -> Result<(), Miss> {
        let mut object = from.object_at(log, self.next)?;
        'objects: for _ in 0..OBJECTS {
            let index = from.index(object)?;
            while let Some(first) = index.locate(self.next) {
                let span = from.span((object, &index), first, self.request_bytes);
                let key = (from.partition, Item::Batches(object.name, span.start));
                if self.bytes > 0 && from.cache.peek(key).is_none() {
                    break 'objects;
                }
                let chunk = from.chunk((object, &index), span)?;
                if !self.take(&chunk, first, from)? {
                    break 'objects;
                }
            }
            let Some((next, _)) = from.cache.peek_index(from.partition, log, self.next) else {
                break;
            };
            object = next;
        }
        self.found.aborted.sort_by_key(|(producer, first)| (*first, *producer));
        self.found.aborted.dedup();
        Ok(())
    }

    /// Adds the batches of a chunk that fit. Returns whether the response goes on behind it.
    fn take(
        &mut self,
        chunk: &Chunk,
        first: usize,
        from: &mut Objects<'_, '_>,
    ) -> Result<bool, Miss> {
        let (offset, object) = (self.next, chunk.object);
        let Some(range) = self.cut(chunk, first) else {
            let key = keys::object(from.partition, object.name);
            let stall = Stall::Object(key, "its index does not match its batches".to_owned());
            return Err(Miss::Failed(stall, offset..object.end));
        };
        if range.is_empty() {
            return Ok(false);
        }
        if self.wanted.want.isolation == Isolation::ReadCommitted {
            let aborted = chunk.index.aborted(offset..self.next);
            self.found.aborted.extend(aborted.map(|one| (one.producer, one.first)));
        }
        self.bytes += range.len() as u64;
        self.found.pieces.push(Piece::Memory(from.take(chunk, range)));
        Ok(self.next == chunk.index.intervals()[chunk.span.end - 1].end)
    }

    /// The bytes of those batches; `None` if the chunk lacks the offset.
    fn cut(&mut self, chunk: &Chunk, first: usize) -> Option<Range<usize>> {
        let RemoteWant { want, local_start, readable } = self.wanted;
        let mut batches = chunk.batches(chunk.bytes_of(first).start);
        let start = batches.find(|(header, _)| header.next_offset() > self.next)?.1.start;
        let limit = start + u64::from(want.max_bytes).saturating_sub(self.bytes) as usize;
        let mut end = start;
        for at in first..chunk.span.end {
            let (bytes, next) = (chunk.bytes_of(at), chunk.index.intervals()[at].end);
            if bytes.end > limit || next > readable.min(local_start) {
                break;
            }
            (end, self.next) = (bytes.end, next);
        }
        for (header, bytes) in chunk.batches(end) {
            let is_first = self.bytes == 0 && end == start;
            let fits = bytes.end <= limit || (is_first && want.oversize == Oversize::Whole);
            // A gap may reach to the local start, and the reader must get past it.
            let is_local = header.base_offset >= local_start && !is_first;
            if !fits || is_local || header.next_offset() > readable {
                break;
            }
            (end, self.next) = (bytes.end, header.next_offset());
        }
        Some(start..end)
    }

    /// Requests and reserves the next `window` bytes, and the indexes of twice as many. An object
    /// that is read whole needs no request for its index.
    pub(super) fn read_ahead(&self, window: u64, log: &RemoteLog, from: &mut Objects<'_, '_>) {
        from.ticket = None;
        let (mut offset, until, mut ahead) = (self.next, self.wanted.local_start, 0);
        for _ in 0..OBJECTS {
            let Ok(Some(object)) = from.locate(log, ANY_TIME, offset..until) else { return };
            let mut rest = u64::from(object.bytes);
            let is_whole = offset <= object.name.base
                && rest <= (window / WHOLE_OBJECTS).min(from.cache.rate.burst());
            let request_bytes = if is_whole { rest } else { self.request_bytes };
            if is_whole && !from.cache.has((from.partition, Item::Index(object.name))) {
                let offsets = object.name.base..object.end;
                if ahead + rest > window
                    || matches!(
                        from.poll(Download::Indexed(object), offsets),
                        Err(Miss::Failed(..))
                    )
                {
                    return;
                }
            } else if let Ok(index) = from.index(object)
                && let Some(mut at) = index.locate(offset)
            {
                let base = u64::from(index.intervals()[at].position);
                rest -= base;
                while index.intervals().get(at).is_some_and(|one| one.offset < until) {
                    let span = from.span((object, &index), at, request_bytes);
                    let bytes = index.range(span.clone());
                    if ahead + bytes.end - base > window && ahead + bytes.start > base {
                        break;
                    }
                    at = span.end;
                    if let Err(Miss::Failed(..)) = from.chunk((object, &index), span) {
                        return;
                    }
                }
            }
            (offset, ahead) = (object.end, ahead + rest);
            if ahead >= 2 * window {
                return;
            }
        }
    }
}
