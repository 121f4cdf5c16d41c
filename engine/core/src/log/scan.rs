//! Reads a segment from a batch to its end, and tells sound batches from damaged ranges. After
//! damage it searches for the next sound batch, so that a range is as narrow as possible.

use std::borrow::Cow;

use corelog_mem::BLOCK;

use crate::file::SegmentId;
use crate::id::Offset;
use crate::log::offset_check::{locate, point_at};
use crate::log::{BatchCheck, Cause, Damage, Expected, Log, Window};
use crate::position::{Boundary, Layout, Position};
use crate::record::BatchHeader;
use crate::record::batch::HEADER_LEN;

/// Failed reads in a row after which a block counts as unreadable.
const TRIES: u32 = 4;

/// The most bytes that are skipped after an unreadable block. The distance doubles up to this.
const MAX_SKIP: u64 = 16 << 20;

/// What a scan finds, in the order of the file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scanned {
    Batch(Position, BatchHeader),
    Damage(Damage),
}

/// A scan in progress.
#[derive(Debug)]
pub(crate) struct Scan {
    layout: Layout,
    check: BatchCheck,
    /// The batches since an index point with a checksum. They are reported at the next point.
    held: Vec<(Position, BatchHeader)>,
    /// The start of a damaged range whose end is not known yet.
    damaged: Option<(Boundary, Cause)>,
    /// While a header is searched for: the next byte, and the last bytes before that one.
    search: Option<(u64, Vec<u8>)>,
    /// Where the search starts if the damaged batch does not end where its header says.
    fallback: Option<u64>,
    /// Up to here single blocks are read, since a longer read has failed.
    narrow_until: u64,
    failures: u32,
}

impl Window {
    /// Up to `len` bytes that are either all in the file or all unflushed.
    pub(super) fn unmixed(log: &Log, position: Position, len: u64) -> Window {
        let stored = log.flushed_end(position).saturating_sub(position.at).min(len) as u32;
        let len = if stored > 0 { stored } else { len as u32 };
        Window { layout: log.layout, position, len, stored }
    }

    /// The bytes of an unmixed window. They are empty if memory was evicted meanwhile.
    pub(super) fn bytes<'a>(
        self,
        log: &Log,
        read: Result<&'a [u8], Cause>,
    ) -> Result<Cow<'a, [u8]>, Cause> {
        match read {
            _ if self.stored == 0 => {
                Ok(log.in_memory(self.position, self.len).unwrap_or_default().into())
            }
            Ok([]) => Err(Cause::Truncated),
            read => read.map(Cow::Borrowed),
        }
    }
}

impl Log {
    /// How far the file of the segment of `position` has been written.
    fn flushed_end(&self, position: Position) -> u64 {
        let end = self.watermarks.flushed().min(self.end_of_segment(position));
        if end.segment == position.segment { end.at } else { 0 }
    }
}

impl Scan {
    pub(crate) fn new(log: &Log, from: Position) -> Scan {
        Scan {
            layout: log.layout,
            check: BatchCheck::new(Expected::rest(log, from)).without_offset_checksums(),
            held: Vec::new(),
            damaged: None,
            search: None,
            fallback: None,
            narrow_until: 0,
            failures: 0,
        }
    }

    pub(crate) fn segment(&self) -> SegmentId {
        self.check.expected().segment
    }

    /// Whether its positions still hold. No other method may be called if they do not.
    pub(crate) fn is_current(&self, log: &Log) -> bool {
        self.layout == log.layout && log.has_segment(self.segment().base)
    }

    /// Everything before this boundary has been reported.
    pub(crate) fn reported(&self) -> Boundary {
        if let Some(&(position, header)) = self.held.first() {
            return Boundary { offset: header.base_offset, position };
        }
        match (self.damaged, self.check.sound()) {
            (Some((start, _)), _) => start,
            (None, sound) if self.check.is_complete() => {
                Boundary { offset: self.check.expected().offsets.end, ..sound }
            }
            (None, sound) => sound,
        }
    }

    /// Whether it is looking for the end of a damaged range.
    pub(crate) fn is_in_damage(&self) -> bool {
        self.damaged.is_some()
    }

    /// The next read, of at most `max_bytes`; `None` at the end.
    pub(crate) fn next(&self, log: &Log, max_bytes: u64) -> Option<Window> {
        let at = self.search.as_ref().map_or(self.check.position().at, |(at, _)| *at);
        let len = if at < self.narrow_until { BLOCK as u64 - at % BLOCK as u64 } else { max_bytes };
        let len = len.min(self.check.expected().bytes.end.saturating_sub(at));
        (len > 0).then(|| Window::unmixed(log, Position { segment: self.segment().base, at }, len))
    }

    /// Takes the result of that read.
    pub(crate) fn take(
        &mut self,
        log: &Log,
        window: Window,
        read: Result<&[u8], Cause>,
    ) -> Vec<Scanned> {
        let mut found = Vec::new();
        let bytes = window.bytes(log, read);
        self.failures = if bytes.is_ok() { 0 } else { self.failures + 1 };
        match bytes {
            Ok(bytes) if self.search.is_some() => self.find_header(&bytes),
            Ok(bytes) => self.verify(&bytes, &mut found),
            Err(Cause::Unreadable) if self.failures < TRIES => {
                self.narrow_until =
                    self.narrow_until.max(window.position.at + u64::from(window.len));
            }
            Err(cause) => {
                self.begin_damage(cause, &mut found);
                let skip =
                    MAX_SKIP.min((BLOCK as u64) << self.failures.saturating_sub(TRIES).min(32));
                let mut next = log.flushed_end(window.position);
                if cause == Cause::Unreadable {
                    next = next.min(window.position.block_start().at + skip);
                    self.narrow_until = next + 1;
                }
                (self.search, self.fallback) = (Some((next, Vec::new())), None);
            }
        }
        if self.next(log, 1).is_none() {
            let Expected { bytes, offsets, .. } = self.check.expected();
            let (end, until) = (bytes.end, offsets.end);
            found.extend(self.end_damage(end, until));
            self.check.restart(end);
        }
        self.check_offsets(found)
    }

    /// Holds batches back until the checksum of their index point can be compared.
    fn check_offsets(&mut self, found: Vec<Scanned>) -> Vec<Scanned> {
        let (expected, mut checked) = (self.check.expected(), Vec::new());
        let has_checksum =
            |at| point_at(&expected.points, at).is_some_and(|point| point.last_covered() > at);
        for one in found {
            let (position, header) = match one {
                Scanned::Batch(at, header) if !self.held.is_empty() || has_checksum(at.at) => {
                    (at, header)
                }
                _ => {
                    checked.extend(self.held.drain(..).map(|(at, one)| Scanned::Batch(at, one)));
                    checked.push(one);
                    continue;
                }
            };
            self.held.push((position, header));
            if position.at + header.total_len() as u64 == expected.limit_after(position.at).0 {
                let damage = locate(expected, &self.held);
                checked.extend(self.held.drain(..).filter_map(|(position, header)| {
                    match damage.filter(|damage| (damage.at..damage.end).contains(&position.at)) {
                        Some(one) => (one.at == position.at).then_some(Scanned::Damage(one)),
                        None => Some(Scanned::Batch(position, header)),
                    }
                }));
            }
        }
        checked
    }

    fn verify(&mut self, bytes: &[u8], found: &mut Vec<Scanned>) {
        let fed = self.check.feed_each(bytes, &mut |at, one| found.push(Scanned::Batch(at, one)));
        if let Some(&Scanned::Batch(position, header)) = found.first() {
            found.splice(..0, self.end_damage(position.at, header.base_offset));
        }
        let Err(cause) = fed else { return };
        self.begin_damage(cause, found);
        // A record's value may look like a batch, so the search is the last resort.
        match (self.fallback.take(), self.check.failed_batch()) {
            (_, (at, Some(end))) => {
                self.fallback = Some(at + 1);
                self.check.restart(end);
            }
            (fallback, (at, None)) => self.search = Some((fallback.unwrap_or(at + 1), Vec::new())),
        }
    }

    fn find_header(&mut self, bytes: &[u8]) {
        let (next, mut seen) = self.search.take().expect("a search is in progress");
        let start = next - seen.len() as u64;
        seen.extend_from_slice(bytes);
        let fits = |(at, header): &(u64, &[u8])| {
            BatchHeader::parse(header).is_ok_and(|header| {
                header.base_offset > self.check.sound().offset
                    && self.check.expected().admit(&header, *at).is_ok()
            })
        };
        match (start..).zip(seen.windows(HEADER_LEN)).find(fits) {
            Some((at, _)) => self.check.restart(at),
            None => {
                let last = seen.split_off(seen.len().saturating_sub(HEADER_LEN - 1));
                self.search = Some((next + bytes.len() as u64, last));
            }
        }
    }

    fn begin_damage(&mut self, cause: Cause, found: &mut Vec<Scanned>) {
        if self.damaged.is_none() {
            let has_moved = self.check.settle(&mut |at, one| found.push(Scanned::Batch(at, one)));
            let cause = if has_moved && cause != Cause::Missing { Cause::Offset } else { cause };
            let base = self.segment().base;
            let whole = Boundary { offset: base, position: Position::start_of(base) };
            let start = if cause == Cause::Missing { whole } else { self.check.sound() };
            self.damaged = Some((start, cause));
        }
    }

    fn end_damage(&mut self, end: u64, until: Offset) -> Option<Scanned> {
        let (Boundary { offset: from, position }, cause) = self.damaged.take()?;
        self.fallback = None;
        let (segment, at) = (self.segment(), position.at);
        Some(Scanned::Damage(Damage { segment, at, end, from, until, cause }))
    }
}
