//! Finds the ranges that a merge reads, and says where the pages before and after it begin.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::thread;
use std::time::{Duration, Instant};

use corelog_wire::error_code::ErrorCode;
use serde::Serialize;

use super::{Merge, Order, Ranges, Source, len};
use crate::client::{Retries, Topic};
use crate::consume::bound::{Bound, Offsets};
use crate::consume::budget;
use crate::consume::positions::{Positions, Selection, Span, spans, warn_of_deleted};
use crate::consume::printer::{Print, Printer};
use crate::consume::reader::{Extent, PARTITION_MAX_BYTES, Reader};
use crate::consume::transactions::Reach;
use crate::failure::Failure;
use crate::progress;

/// From the start of one round of `--follow` to the next.
const ROUND: Duration = Duration::from_millis(500);
/// How soon a pause between rounds notices a cancellation.
const NAP: Duration = Duration::from_millis(50);
/// A guess, for the size of a window's first fetch.
const RECORD_BYTES: u64 = 512;
const LEAST_FETCH_BYTES: u64 = 64 << 10;

/// What `--newest` or `--oldest` asks for.
#[derive(Clone, Copy, Debug)]
pub(in crate::consume) struct Page {
    pub(in crate::consume) order: Order,
    pub(in crate::consume) count: u64,
    pub(in crate::consume) has_cursors: bool,
}

/// The line of `--cursors`.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Cursors {
    /// For `--newest N --to`.
    older: String,
    has_older: bool,
    /// For `--oldest N --from`.
    newer: String,
    has_newer: bool,
    /// Offsets between `--from` and `--to` that the page has not reached.
    remaining: u64,
    /// Records so far.
    read: usize,
}

impl Page {
    /// Prints the page. With `--follow`, each round prints a page of the records that are new.
    pub(in crate::consume) fn print(
        self,
        reader: &mut Reader<'_>,
        selection: &Selection,
        printer: &mut Printer<impl Write>,
    ) -> Result<Reach, Failure> {
        let first = Selection { follow: false, ..selection.clone() };
        let mut round = first.clone();
        // A partition that is added later is not among these, and is read from its start.
        let mut unseen = BTreeSet::from_iter(reader.topic.partitions.iter().map(|it| it.index));
        let mut ends = match &selection.from {
            Bound::Each(Offsets(offsets)) => offsets.clone(),
            _ => BTreeMap::new(),
        };
        let mut is_first = true;
        loop {
            let began = Instant::now();
            let spans = match is_first {
                true => spans(reader.cluster, &reader.topic, &first)?,
                false => later_spans(reader, &round, &first, &unseen)?,
            };
            warn_of_deleted(&round.from, &spans);
            let ranges: Ranges = spans.iter().map(|it| (it.partition, self.range(it))).collect();
            unseen.retain(|partition| !ranges.contains_key(partition));
            let mut merge =
                Merge::new(&mut *reader, &mut *printer, &ranges, self.order, self.count);
            let (rest, passed) = (merge.run()?, merge.passed());
            if self.has_cursors && (is_first || len(&ranges) > 0) {
                let cursors = self.cursors(&spans, &rest, &ends, printer.read);
                write_cursors(printer, &cursors, &reader.topic)?;
            } else if !is_first && len(&rest) > 0 {
                progress::note(format_args!("skipped {} offsets to keep up", len(&rest)));
            }
            printer.flush()?;
            if !selection.follow {
                let ends = spans.iter().map(|it| (it.partition, it.to)).collect();
                return Ok(Reach { ends, passed });
            }
            ends.extend(ranges.iter().map(|(partition, range)| (*partition, range.end)));
            (round.from, is_first) = (Bound::Each(Offsets(ends.clone())), false);
            budget::check_cancelled()?;
            while began.elapsed() < ROUND {
                thread::sleep(NAP);
                budget::check_cancelled()?;
            }
            reader.check_topic()?;
        }
    }

    /// A range that ends before it begins is empty, at the place where the page begins.
    fn range(self, span: &Span) -> std::ops::Range<i64> {
        match self.order {
            Order::Newest => span.from.min(span.to)..span.to,
            Order::Oldest => span.from..span.to.max(span.from),
        }
    }

    /// A partition without a span is offline, and keeps its offset in `ends`.
    fn cursors(
        self,
        spans: &[Span],
        rest: &Ranges,
        ends: &BTreeMap<i32, i64>,
        read: usize,
    ) -> Cursors {
        let (mut older, mut newer, mut has_newer) = (BTreeMap::new(), ends.clone(), false);
        newer.retain(|partition, _| !rest.contains_key(partition));
        for span in spans {
            let (all, rest) = (self.range(span), &rest[&span.partition]);
            let (first, next) = match self.order {
                Order::Newest => (rest.end, all.end),
                Order::Oldest => (all.start, rest.start),
            };
            // A partition that is not named is at its start.
            older.extend((first > span.earliest).then_some((span.partition, first)));
            newer.extend((next > span.earliest).then_some((span.partition, next)));
            has_newer |= next < span.latest;
        }
        Cursors {
            has_older: !older.is_empty(),
            older: Offsets(older).to_string(),
            newer: Offsets(newer).to_string(),
            has_newer,
            remaining: len(rest),
            read,
        }
    }
}

/// The spans of a round of `--follow`, through changes of leaders.
fn later_spans(
    reader: &mut Reader<'_>,
    round: &Selection,
    first: &Selection,
    unseen: &BTreeSet<i32>,
) -> Result<Vec<Span>, Failure> {
    let mut retries = Retries::of_records(reader.cluster);
    loop {
        let found = spans(reader.cluster, &reader.topic, round).and_then(|found| {
            with_unseen(found, unseen, || spans(reader.cluster, &reader.topic, first))
        });
        match found {
            // The next lookup tells what has become of an unknown topic.
            Err(failure)
                if reader.cluster.is_transient(&failure)
                    || failure.has_code(ErrorCode::UnknownTopicOrPartition) =>
            {
                reader.refresh(&mut retries, failure)?;
            }
            other => return other,
        }
    }
}

/// A partition that has been offline so far gets its span by the `original` flags.
fn with_unseen(
    mut found: Vec<Span>,
    unseen: &BTreeSet<i32>,
    original: impl FnOnce() -> Result<Vec<Span>, Failure>,
) -> Result<Vec<Span>, Failure> {
    let is_unseen = |span: &Span| unseen.contains(&span.partition);
    if found.iter().any(is_unseen) {
        found.retain(|span| !is_unseen(span));
        found.extend(original()?.into_iter().filter(is_unseen));
    }
    Ok(found)
}

fn write_cursors(
    printer: &mut Printer<impl Write>,
    cursors: &Cursors,
    topic: &Topic,
) -> io::Result<()> {
    #[derive(Serialize)]
    struct InTopic<'a> {
        #[serde(flatten)]
        cursors: &'a Cursors,
        /// For `--topic-id`.
        topic_id: String,
    }
    if printer.renderer.is_json() {
        let line = InTopic { cursors, topic_id: topic.id.to_string() };
        serde_json::to_writer(&mut printer.out, &BTreeMap::from([("cursors", line)]))?;
        return printer.out.write_all(b"\n");
    }
    printer.flush()?;
    if cursors.has_older {
        progress::note(format_args!("older records: --newest N --to {}", cursors.older));
    }
    progress::note(format_args!("newer records: --oldest N --from {}", cursors.newer));
    Ok(())
}

impl Source for Reader<'_> {
    fn read(
        &mut self,
        ranges: &Ranges,
        extent: Extent,
        to: &mut impl Print,
    ) -> Result<(), Failure> {
        let width = len(ranges) / ranges.len().max(1) as u64;
        let bytes = width.saturating_mul(RECORD_BYTES).max(LEAST_FETCH_BYTES);
        let bytes = i32::try_from(bytes).unwrap_or(i32::MAX).min(PARTITION_MAX_BYTES);
        Reader::read(self, Positions::within(ranges), Some(extent), bytes, to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_that_comes_online_begins_at_the_original_bound() {
        let both = |from| {
            let span = |partition| Span { partition, earliest: 10, latest: 50, from, to: 50 };
            vec![span(0), span(1)]
        };
        for (unseen, expected) in [(1, [10, 45]), (2, [10, 10])] {
            let found = with_unseen(both(10), &BTreeSet::from([unseen]), || Ok(both(45)));
            let starts = Vec::from_iter(found.expect("spans").iter().map(|span| span.from));
            assert_eq!(starts, expected);
        }
    }

    #[test]
    fn cursors_enclose_what_the_page_has_covered() {
        let span = |partition| Span { partition, earliest: 10, latest: 50, from: 10, to: 50 };
        for (order, rest, older, newer, has_newer, remaining) in [
            (Order::Newest, [10..40, 10..10], "0:40", "0:50,1:50", false, 30),
            (Order::Newest, [10..10, 10..10], "start", "0:50,1:50", false, 0),
            (Order::Oldest, [10..50, 20..50], "start", "1:20", true, 70),
        ] {
            let page = Page { order, count: 1, has_cursors: true };
            let found =
                page.cursors(&[span(0), span(1)], &(0..).zip(rest).collect(), &BTreeMap::new(), 0);
            let (has_older, older, newer) = (older != "start", older.into(), newer.into());
            assert_eq!(found, Cursors { older, has_older, newer, has_newer, remaining, read: 0 });
        }
    }

    #[test]
    fn an_offline_partition_keeps_its_cursor() {
        let page = Page { order: Order::Newest, count: 1, has_cursors: true };
        assert_eq!(page.cursors(&[], &Ranges::new(), &[(3, 7)].into(), 0).newer, "3:7");
    }
}
