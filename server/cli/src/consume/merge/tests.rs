//! Merges of logs in memory, compared with a merge that knows all records.

use corelog_core::id::Timestamp;
use corelog_core::record::NewRecord;

use super::*;
use crate::consume::fixture::with_record;
use crate::consume::printer::{Renderer, Style, TextStyle};

#[derive(Clone, Debug)]
struct Stored {
    offset: i64,
    timestamp: i64,
    value: String,
}

#[derive(Clone, Debug, Default)]
struct Logs {
    partitions: Vec<Vec<Stored>>,
    /// Retention has deleted the offsets before this one.
    start: i64,
}

impl Source for Logs {
    fn read(&mut self, ranges: &Ranges, _: Extent, to: &mut impl Print) -> Result<(), Failure> {
        assert!(!ranges.is_empty() && !ranges.values().any(Range::is_empty), "{ranges:?}");
        for (&partition, range) in ranges {
            if range.start < self.start {
                let (topic, offset, earliest) = (String::new(), range.start, self.start);
                return Err(Failure::NoOffset { topic, partition, offset, earliest, latest: 0 });
            }
            let log = self.partitions[partition as usize].iter();
            for Stored { offset, timestamp, value } in log.filter(|it| range.contains(&it.offset)) {
                let (timestamp, value) = (Timestamp(*timestamp), Some(value.as_bytes()));
                let record = NewRecord { timestamp, value, ..Default::default() };
                with_record(*offset, record, |record| to.record(partition, record))?;
            }
        }
        Ok(())
    }
}

impl Logs {
    /// With gaps, an empty partition, equal and unordered timestamps, and some long values.
    fn random(mut seed: u64) -> Logs {
        let mut below = |bound: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            ((seed >> 33) % bound) as i64
        };
        let mut partitions = Vec::new();
        for len in [40, 0, 7, 25] {
            let (mut offset, mut time, mut log) = (0, 100, Vec::new());
            for _ in 0..len {
                offset += if below(10) == 0 { 1 << 30 } else { 1 + below(2) };
                time += below(5);
                let letter = if below(4) == 0 { "y" } else { "n" };
                let value = letter.repeat(if below(8) == 0 { 300 } else { 1 });
                log.push(Stored { offset, timestamp: time - below(8), value });
            }
            partitions.push(log);
        }
        Logs { partitions, start: 0 }
    }

    /// Each ends with an offset that has no record, as a transaction's marker.
    fn ranges(&self) -> Ranges {
        let range = |log: &Vec<Stored>| 0..log.last().map_or(0, |last| last.offset + 2);
        (0..).zip(self.partitions.iter().map(range)).collect()
    }

    fn expected(&self, order: Order, pattern: &str) -> Vec<String> {
        let mut logs = self.partitions.clone();
        if order == Order::Oldest {
            logs.iter_mut().for_each(|log| log.reverse());
        }
        let mut lines = Vec::new();
        loop {
            let heads = logs.iter().enumerate();
            let heads = heads.filter_map(|(at, log)| Some((order.rank(log.last()?.timestamp), at)));
            let Some((_, at)) = heads.min() else { return lines };
            let Stored { offset, value, .. } = logs[at].pop().expect("it has a head");
            lines.extend(value.contains(pattern).then(|| format!("{at}:{offset} {value}")));
        }
    }

    /// The lines, the offsets that remain, and how many records were read.
    fn page(
        &mut self,
        ranges: &Ranges,
        (order, count): (Order, u64),
        pattern: &str,
        bytes: usize,
    ) -> (Vec<String>, Ranges, usize) {
        let format = r"%p:%o %v\n".parse().expect("a format");
        let style = Style::Text(TextStyle { format, topic: String::new(), null: String::new() });
        let filter = format!("value~{pattern}").parse().expect("a filter");
        let mut printer = Printer::new(Vec::new(), Renderer::new(style, &[filter], None));
        let mut merge = Merge { bytes, ..Merge::new(self, &mut printer, ranges, order, count) };
        let rest = merge.run().expect("memory takes all");
        let lines = String::from_utf8_lossy(&printer.out).lines().map(str::to_owned).collect();
        (lines, rest, printer.read)
    }
}

#[test]
fn pages_add_up_to_the_whole_merge_however_little_is_kept() {
    for (seed, order) in (0..20).flat_map(|seed| [(seed, Order::Newest), (seed, Order::Oldest)]) {
        let mut logs = Logs::random(seed);
        for (pattern, count, bytes) in
            [("", 1, 200), ("", 7, 200), ("", u64::MAX, 1), ("y", 3, 200), ("y", 99, 1 << 20)]
        {
            let (mut ranges, mut all) = (logs.ranges(), Vec::new());
            let mut expected = logs.expected(order, pattern);
            while len(&ranges) > 0 {
                let (lines, rest, _) = logs.page(&ranges, (order, count), pattern, bytes);
                assert!(lines.len() as u64 == count || len(&rest) == 0, "a short page");
                assert!(!all.is_empty() || expected.starts_with(&lines), "{seed} {order:?}");
                all.extend(lines);
                ranges = rest;
            }
            // A later page no longer sees the timestamps of records that the filter has ruled out.
            if !pattern.is_empty() {
                all.sort();
                expected.sort();
            }
            assert_eq!(all, expected, "{seed} {order:?} `{pattern}` {count} {bytes}");
        }
    }
}

fn steady(len: i64, first_time: i64, value: &str) -> Vec<Stored> {
    let stored = |offset| Stored { offset, timestamp: first_time + offset, value: value.into() };
    (0..len).map(stored).collect()
}

#[test]
fn a_partition_without_matches_is_read_only_as_far_as_it_could_matter() {
    let partitions = vec![steady(5000, 0, "n"), steady(5000, 0, "y")];
    let mut logs = Logs { partitions, start: 0 };
    let (lines, _, read) = logs.page(&logs.ranges(), (Order::Newest, 2), "y", 1 << 20);
    assert_eq!(lines, ["1:4999 y", "1:4998 y"]);
    assert!(read < 500, "{read}");
}

#[test]
fn records_that_retention_deletes_during_the_scan_are_left_out() {
    for (order, expected) in
        [(Order::Newest, ["0:99 y", "0:98 y"]), (Order::Oldest, ["0:98 y", "0:99 y"])]
    {
        let mut logs = Logs { partitions: vec![steady(100, 0, "y")], start: 98 };
        let (lines, rest, _) = logs.page(&logs.ranges(), (order, 10), "y", 1 << 20);
        assert_eq!(lines, expected);
        assert_eq!(len(&rest), 0);
    }
}
