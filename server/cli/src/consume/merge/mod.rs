//! Prints the newest or the oldest records of several partitions as one sequence.
//!
//! Each partition keeps the order of its offsets. Among the partitions' next records, the timestamp
//! decides. So what is printed of a partition is one range of offsets, and the next page can begin
//! exactly where this one ends.
//!
//! A log can only be read forwards, so each partition is read in windows that grow. A record is
//! printed as soon as no unread record can come before it.
//!
//! - `lane`: one partition and its windows
//! - `pages`: the ranges to merge, `--cursors` and `--follow`

mod lane;
mod pages;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::io::{self, Write};
use std::ops::Range;

use corelog_core::record::Record;

use super::budget;
use super::printer::{Counts, Outcome, Print, Printer, show_progress};
use super::reader::Extent;
use crate::failure::Failure;
use crate::progress;
pub(super) use lane::Order;
use lane::{Lane, Output, Room, Window};
pub(super) use pages::Page;

/// Of lines in each partition, however many partitions there are.
const LEAST_KEPT_BYTES: usize = 256;
/// Bounds for the offsets in a partition's first window.
const FIRST_WIDTH: Range<u64> = 2..4096;

/// Offsets by partition.
type Ranges = BTreeMap<i32, Range<i64>>;

/// Where records come from.
trait Source {
    /// Shows the records in these ranges to `to`, those of a partition by offset.
    fn read(&mut self, ranges: &Ranges, extent: Extent, to: &mut impl Print)
    -> Result<(), Failure>;
}

struct Merge<'a, S, W> {
    source: &'a mut S,
    printer: &'a mut Printer<W>,
    lanes: Vec<Lane>,
    /// Records still to print.
    left: u64,
    /// What a partition may keep.
    bytes: usize,
    /// Offsets in all ranges.
    total: u64,
    /// The rank of the last record whose turn has come.
    reached: i64,
}

impl<'a, S: Source, W: Write> Merge<'a, S, W> {
    fn new(
        source: &'a mut S,
        printer: &'a mut Printer<W>,
        ranges: &Ranges,
        order: Order,
        count: u64,
    ) -> Self {
        let used = ranges.values().filter(|range| !range.is_empty()).count().max(1);
        let width =
            (count.saturating_mul(2) / used as u64).clamp(FIRST_WIDTH.start, FIRST_WIDTH.end);
        let lanes: Vec<Lane> =
            ranges.iter().map(|(at, range)| Lane::new(*at, order, range.clone(), width)).collect();
        let bytes = (budget::kept_bytes() / used).max(LEAST_KEPT_BYTES);
        Merge {
            source,
            printer,
            total: unread(&lanes),
            lanes,
            left: count,
            bytes,
            reached: i64::MIN,
        }
    }

    /// Prints the records, and returns the offsets that remain.
    fn run(&mut self) -> Result<Ranges, Failure> {
        while self.left > 0 && self.lanes.iter().any(|lane| lane.rank().is_some()) {
            self.read_windows()?;
            self.print_ready()?;
            self.printer.flush()?;
            let percent =
                progress::percent(self.total.saturating_sub(unread(&self.lanes)), self.total);
            show_progress(Some(percent), self.printer.counts());
        }
        Ok(self.lanes.iter().map(|lane| (lane.partition, lane.rest())).collect())
    }

    /// The partitions that have run out of records before the rank that was reached, with that
    /// rank. For the oldest records a rank is a timestamp.
    fn passed(&self) -> BTreeMap<i32, i64> {
        let lanes = self.lanes.iter().filter(|lane| lane.ends_before(self.reached));
        lanes.map(|lane| (lane.partition, self.reached)).collect()
    }

    /// Reads on in each partition that may have a record before the next one of a partition that
    /// has just matched. Without such a partition, all are read on.
    fn read_windows(&mut self) -> Result<(), Failure> {
        let matching = self.lanes.iter().filter(|lane| lane.has_matched);
        let first = matching.filter_map(Lane::rank).min().unwrap_or(i64::MAX);
        let is_due = |lane: &&Lane| !lane.is_ready() && lane.rank().is_some_and(|it| it <= first);
        let room = Room { records: self.left, bytes: self.bytes };
        let due = self.lanes.iter().filter(is_due);
        let windows: Vec<_> = due.map(|lane| (lane.partition, lane.window(room))).collect();
        let ranges: Ranges = windows.iter().map(|(at, it)| (*at, it.range.clone())).collect();
        let elsewhere = unread(&self.lanes).saturating_sub(len(&ranges));
        let line = Capped { bytes: Vec::new(), most: self.bytes, is_cut: false };
        let mut collector = Collector { printer: &mut *self.printer, windows, current: 0, line };
        let read =
            self.source.read(&ranges, Extent { total: self.total, elsewhere }, &mut collector);
        let mut windows = BTreeMap::from_iter(collector.windows);
        if let Err(failure) = read {
            return self.survive(failure);
        }
        for lane in &mut self.lanes {
            if let Some(window) = windows.remove(&lane.partition) {
                lane.absorb(window);
            }
        }
        Ok(())
    }

    /// Prints until a partition has to be read further.
    fn print_ready(&mut self) -> Result<(), Failure> {
        let entry = |index: usize, lane: &Lane| Some(Reverse((lane.rank()?, index)));
        let mut heap: BinaryHeap<_> =
            self.lanes.iter().enumerate().filter_map(|(index, lane)| entry(index, lane)).collect();
        while self.left > 0
            && let Some(Reverse((rank, index))) = heap.pop()
            && let Some(found) = self.lanes[index].take()
        {
            self.reached = rank;
            let (partition, before) = (self.lanes[index].partition, self.printer.printed);
            match found.output {
                Output::Line(line) => self.printer.line(&line)?,
                Output::Undecodable(why) => self.printer.skip(partition, found.offset, &why)?,
                Output::Large => self.print_large(partition, found.offset)?,
            }
            self.left -= u64::from(self.printer.printed > before);
            heap.extend(entry(index, &self.lanes[index]));
        }
        Ok(())
    }

    fn print_large(&mut self, partition: i32, offset: i64) -> Result<(), Failure> {
        let ranges = Ranges::from([(partition, offset..offset.saturating_add(1))]);
        let extent = Extent { total: self.total, elsewhere: unread(&self.lanes) };
        let counted = self.printer.read;
        let read = self.source.read(&ranges, extent, &mut *self.printer);
        self.printer.read = counted;
        read.or_else(|failure| self.survive(failure))
    }

    /// Retention may delete the oldest records during a scan. Any other failure stays one.
    fn survive(&mut self, failure: Failure) -> Result<(), Failure> {
        match failure {
            Failure::NoOffset { partition, offset, earliest, .. } if offset < earliest => {
                let lanes = self.lanes.iter_mut().filter(|lane| lane.partition == partition);
                lanes.for_each(|lane| lane.trim(earliest));
                Ok(())
            }
            other => Err(other),
        }
    }
}

fn unread(lanes: &[Lane]) -> u64 {
    lanes.iter().map(Lane::unread_len).fold(0, u64::saturating_add)
}

fn len(ranges: &Ranges) -> u64 {
    ranges.values().map(|range| range.end.abs_diff(range.start)).fold(0, u64::saturating_add)
}

/// Puts records into windows instead of printing them.
struct Collector<'a, W> {
    printer: &'a mut Printer<W>,
    /// Sorted by partition.
    windows: Vec<(i32, Window)>,
    /// The index of the last record's window, which is mostly that of the next record.
    current: usize,
    line: Capped,
}

impl<W> Collector<'_, W> {
    /// The index of the partition's window, unless that window is full.
    fn index(&self, partition: i32) -> Option<usize> {
        let index = match self.windows.get(self.current) {
            Some((current, _)) if *current == partition => self.current,
            _ => self.windows.binary_search_by_key(&partition, |(at, _)| *at).ok()?,
        };
        (!self.windows[index].1.is_full()).then_some(index)
    }
}

impl<W: Write> Print for Collector<'_, W> {
    fn record(&mut self, partition: i32, record: &Record<'_>) -> Result<bool, Failure> {
        let Some(index) = self.index(partition) else { return Ok(false) };
        self.current = index;
        self.printer.read += 1;
        self.line.bytes.clear();
        self.line.is_cut = false;
        let output = match self.printer.renderer.write(&mut self.line, partition, record) {
            Err(_) if self.line.is_cut => Some(Output::Large),
            Err(failure) => return Err(failure),
            Ok(Outcome::Written) => Some(Output::Line(self.line.bytes.clone())),
            Ok(Outcome::Undecodable(why)) => Some(Output::Undecodable(why)),
            Ok(Outcome::Filtered) => None,
        };
        let len = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
        self.windows[index].1.add(record.offset.0, record.timestamp.0, len, output);
        Ok(false)
    }

    fn wants(&self, partition: i32) -> bool {
        self.index(partition).is_some()
    }

    fn counts(&self) -> Option<Counts> {
        self.printer.counts()
    }
}

/// A buffer that fails instead of growing beyond `most` bytes.
struct Capped {
    bytes: Vec<u8>,
    most: usize,
    is_cut: bool,
}

impl Write for Capped {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() + bytes.len() > self.most {
            self.is_cut = true;
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
