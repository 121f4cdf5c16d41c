//! One partition's part in a merge: its unread offsets, and the records that await their turn.

use std::collections::VecDeque;
use std::ops::Range;

/// Windows grow by this factor,
const GROWTH: u64 = 4;
/// until one has so many bytes. The fetch that passes a window's end is then a small part.
const WIDE_BYTES: usize = 16 << 20;
/// After a window without a match they grow faster towards so many bytes: each small window
/// costs whole batches. Many partitions aim lower, at this multiple of their room.
const SCAN_BYTES: usize = 2 << 20;
const SCAN_ROOMS: usize = 32;
const SCAN_GROWTH: u64 = 64;
/// What a record costs besides its key and value, or its line.
const OVERHEAD: usize = 48;

/// Which records come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::consume) enum Order {
    Newest,
    Oldest,
}

impl Order {
    /// Smaller for a timestamp that comes first.
    pub(super) fn rank(self, timestamp: i64) -> i64 {
        if self == Order::Newest { !timestamp } else { timestamp }
    }
}

/// What to do when a record's turn has come.
#[derive(Debug)]
pub(super) enum Output {
    Line(Vec<u8>),
    /// Report the reason.
    Undecodable(String),
    /// Fetch the record again: its line was too long to keep.
    Large,
}

/// A record that meets the filters.
#[derive(Debug)]
pub(super) struct Found {
    /// The largest rank of the records from the partition's first in the order up to this one.
    rank: i64,
    pub(super) offset: i64,
    pub(super) output: Output,
}

impl Found {
    fn cost(&self) -> usize {
        match &self.output {
            Output::Line(line) => OVERHEAD + line.len(),
            Output::Undecodable(why) => OVERHEAD + why.len(),
            Output::Large => OVERHEAD,
        }
    }
}

/// What a partition may keep of a window.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    pub(super) records: u64,
    pub(super) bytes: usize,
}

/// Offsets of a partition that are read in one pass, from low to high.
#[derive(Debug)]
pub(super) struct Window {
    order: Order,
    /// Shrinks to what there was room for.
    pub(super) range: Range<i64>,
    room: Room,
    /// By offset. A rank covers only the records up to the next one found.
    found: VecDeque<Found>,
    kept_bytes: usize,
    read_bytes: usize,
    /// The largest rank of all records.
    rank: i64,
    has_overflowed: bool,
}

impl Window {
    /// Whether further records would be ignored.
    pub(super) fn is_full(&self) -> bool {
        self.has_overflowed && self.order == Order::Oldest
    }

    /// Notes the next record, which has `len` bytes, and an `output` if it meets the filters.
    pub(super) fn add(&mut self, offset: i64, timestamp: i64, len: usize, output: Option<Output>) {
        let rank = self.order.rank(timestamp);
        self.read_bytes = self.read_bytes.saturating_add(OVERHEAD + len);
        self.rank = self.rank.max(rank);
        let Some(output) = output else {
            if let (Order::Newest, Some(last)) = (self.order, self.found.back_mut()) {
                last.rank = last.rank.max(rank);
            }
            return;
        };
        let rank = if self.order == Order::Oldest { self.rank } else { rank };
        let found = Found { rank, offset, output };
        self.kept_bytes += found.cost();
        self.found.push_back(found);
        if self.order == Order::Oldest {
            if self.found.len() as u64 >= self.room.records || self.kept_bytes > self.room.bytes {
                (self.range.end, self.has_overflowed) = (offset.saturating_add(1), true);
            }
            return;
        }
        while self.found.len() > 1
            && (self.found.len() as u64 > self.room.records || self.kept_bytes > self.room.bytes)
        {
            self.kept_bytes -= self.found.pop_front().map_or(0, |dropped| dropped.cost());
            (self.range.start, self.has_overflowed) = (self.found[0].offset, true);
        }
    }
}

/// A partition in a merge.
#[derive(Debug)]
pub(super) struct Lane {
    pub(super) partition: i32,
    order: Order,
    unread: Range<i64>,
    /// Offsets in the next window.
    width: u64,
    /// No unread record comes before this rank.
    rank: i64,
    /// In the order of printing.
    found: VecDeque<Found>,
    /// Whether the last window had a record that meets the filters.
    pub(super) has_matched: bool,
}

impl Lane {
    pub(super) fn new(partition: i32, order: Order, unread: Range<i64>, width: u64) -> Lane {
        assert!(unread.start <= unread.end && width > 0, "{unread:?} by {width}");
        let found = VecDeque::new();
        Lane { partition, order, unread, width, rank: i64::MIN, found, has_matched: false }
    }

    /// The rank of the next record, or a bound for that rank. `None` at the end.
    pub(super) fn rank(&self) -> Option<i64> {
        let bound = (!self.unread.is_empty()).then_some(self.rank);
        self.found.front().map(|found| found.rank).or(bound)
    }

    /// Whether no record is left, and a further one could have come before `rank`.
    pub(super) fn ends_before(&self, rank: i64) -> bool {
        self.rank().is_none() && self.rank < rank
    }

    /// Whether the next record is at hand.
    pub(super) fn is_ready(&self) -> bool {
        !self.found.is_empty()
    }

    pub(super) fn take(&mut self) -> Option<Found> {
        self.found.pop_front()
    }

    pub(super) fn unread_len(&self) -> u64 {
        self.unread.end.abs_diff(self.unread.start)
    }

    /// The offsets that are neither printed nor ruled out.
    pub(super) fn rest(&self) -> Range<i64> {
        match (self.found.front(), self.order) {
            (None, _) => self.unread.clone(),
            (Some(next), Order::Newest) => self.unread.start..next.offset.saturating_add(1),
            (Some(next), Order::Oldest) => next.offset..self.unread.end,
        }
    }

    /// The records before `start` have been deleted meanwhile.
    pub(super) fn trim(&mut self, start: i64) {
        self.unread.start = start.clamp(self.unread.start, self.unread.end);
    }

    /// The offsets to read next.
    pub(super) fn window(&self, room: Room) -> Window {
        let Range { start, end } = self.unread;
        let range = match self.order {
            Order::Newest => end.saturating_sub_unsigned(self.width).max(start)..end,
            Order::Oldest => start..start.saturating_add_unsigned(self.width).min(end),
        };
        Window {
            order: self.order,
            range,
            room,
            found: VecDeque::new(),
            kept_bytes: 0,
            read_bytes: 0,
            rank: i64::MIN,
            has_overflowed: false,
        }
    }

    /// Takes over a window that has been read.
    pub(super) fn absorb(&mut self, window: Window) {
        assert!(self.found.is_empty(), "a window follows the last record found");
        let Window { range, room, mut found, read_bytes, rank, has_overflowed, .. } = window;
        match self.order {
            Order::Newest => {
                found.make_contiguous().reverse();
                self.unread.end = range.start;
            }
            Order::Oldest => self.unread.start = range.end,
        }
        for one in &mut found {
            self.rank = self.rank.max(one.rank);
            one.rank = self.rank;
        }
        (self.has_matched, self.found) = (!found.is_empty(), found);
        if has_overflowed {
            self.width = range.end.abs_diff(range.start).max(1);
            return;
        }
        self.rank = self.rank.max(rank);
        if read_bytes < WIDE_BYTES {
            let aim = room.bytes.saturating_mul(SCAN_ROOMS).min(SCAN_BYTES);
            let growth = aim.checked_div(read_bytes).filter(|_| self.found.is_empty()).unwrap_or(0);
            self.width = self.width.saturating_mul((growth as u64).clamp(GROWTH, SCAN_GROWTH));
        }
    }
}
