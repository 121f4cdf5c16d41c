//! Verifies a window before a fetch, a search or a truncation believes its headers. The last batch
//! usually ends after the window, and its rest is read only for its CRC.

use bytes::Bytes;

use crate::id::Offset;
use crate::log::{BatchCheck, Cause, Expected, Log, Window};
use crate::position::Point;
use crate::record::batch::HEADER_LEN;

/// The most bytes of one further read.
const READ_BYTES: u64 = 512 << 10;

/// The verification of one window.
#[derive(Debug)]
pub(crate) struct WindowCheck {
    check: BatchCheck,
    bytes: Bytes,
    /// The offset that a fetch looks for.
    wanted: Option<Offset>,
    has_failed: bool,
}

impl WindowCheck {
    /// The index points of a window, for the case that the index is evicted during the read.
    pub(crate) fn points(log: &Log, Window { position, len, .. }: Window) -> Vec<Point> {
        let loaded = log.segment(position.segment).and_then(|segment| segment.index.loaded());
        let end = position.at + u64::from(len);
        loaded.map_or(Vec::new(), |points| points.between(position.at, end).to_vec())
    }

    /// Starts with the readable bytes of a window.
    pub(crate) fn new(
        log: &Log,
        (window, points): (Window, &[Point]),
        bytes: Bytes,
        wanted: Option<Offset>,
    ) -> Self {
        let from = window.position;
        let index = &log.segment(from.segment).expect("the window is current").index;
        let point = index.first_from(from.at + u64::from(window.len));
        let end = log.next_damage(from).unwrap_or(log.end_of_segment(from)).at;
        let end = point.map_or(end, |point| point.at.min(end)).max(from.at);
        let bytes = bytes.slice(..bytes.len().min((end - from.at) as usize));
        let mut expected = Expected::of(log, from, end);
        if index.loaded().is_none() {
            expected.points.splice(..0, points.iter().copied().filter(|point| point.at < end));
        }
        let mut check = BatchCheck::new(expected);
        let has_failed = check.feed(&bytes).is_err();
        WindowCheck { check, bytes, wanted, has_failed }
    }

    /// The next read, until a batch is verified, or for a fetch every header of the window.
    pub(crate) fn next(&self, log: &Log) -> Option<Window> {
        let (sound, position) = (self.sound_len(), self.check.position());
        let has_all = sound > 0 && (self.wanted.is_none() || sound + HEADER_LEN > self.bytes.len());
        let pending = self.check.pending().map(|point| point.last_covered());
        let is_enough = pending.is_none() && (has_all || self.is_enough_for_fetch());
        if self.has_failed || self.check.is_complete() || is_enough {
            return None;
        }
        let batch = self.check.current().map_or(0, |header| header.total_len());
        let end = position.at.max(self.check.sound().position.at + batch as u64);
        let end =
            self.check.expected().bytes.end.min(end.max(pending.unwrap_or(0)) + HEADER_LEN as u64);
        Some(Window::unmixed(log, position, READ_BYTES.min(end - position.at)))
    }

    /// Takes the result of that read.
    pub(crate) fn take(&mut self, log: &Log, window: Window, read: &[u8]) {
        let fed: Result<(), Cause> =
            window.bytes(log, Ok(read)).and_then(|bytes| self.check.feed(&bytes));
        self.has_failed = fed.is_err();
    }

    /// The bytes that may be used, and after a failure the offset from which damage is suspected.
    pub(crate) fn finish(mut self) -> (Bytes, Option<Offset>) {
        if self.has_failed {
            self.check.settle(&mut |_, _| {});
        }
        if self.has_failed || self.wanted.is_none() {
            self.bytes.truncate(self.sound_len());
        }
        (self.bytes, self.has_failed.then_some(self.check.sound().offset))
    }

    fn sound_len(&self) -> usize {
        (self.check.sound().position.at - self.check.expected().bytes.start) as usize
    }

    /// A fetch does not skip the last batch, whose CRC is thus compared before it is sent. Only
    /// its base offset must be certain.
    fn is_enough_for_fetch(&self) -> bool {
        let (Some(wanted), Some(last)) = (self.wanted, self.check.current()) else { return false };
        let sound = self.check.sound();
        let (limit, _) = self.check.expected().limit_after(sound.position.at);
        let ends_at_limit = sound.position.at + last.total_len() as u64 == limit;
        last.next_offset() > wanted && (last.base_offset == sound.offset || ends_at_limit)
    }
}
