//! The progress of `--letters`, which is stored inside the position of the plain redrive.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Span;
use super::position::{Position, Selected};
use super::range::LetterRange;
use crate::failure::Failure;

pub(super) struct Selection<'a> {
    ranges: &'a [LetterRange],
    trusts: bool,
    /// `--abandon`
    abandons: bool,
    /// The partitions whose progress is of another, unfinished `--letters`.
    interrupted: Vec<i32>,
    /// By partition, the position of the plain redrive, which every commit must keep.
    plain: BTreeMap<i32, Position>,
}

impl<'a> Selection<'a> {
    /// `None` for a plain redrive.
    pub(super) fn new(ranges: &'a [LetterRange], trusts: bool, abandons: bool) -> Option<Self> {
        let (interrupted, plain) = Default::default();
        (!ranges.is_empty()).then_some(Selection { ranges, trusts, abandons, interrupted, plain })
    }

    /// From the first to the last selected letter of a partition.
    fn extent(&self, partition: i32) -> Option<Range<i64>> {
        let own = self.ranges.iter().filter(|range| range.partition == partition);
        let first = own.clone().map(|range| range.first).min()?;
        Some(first..own.map(|range| range.last).max()? + 1)
    }

    /// Identifies a partition's ranges, which themselves may not fit into an offset's metadata.
    fn digest(&self, partition: i32) -> u64 {
        let own = self.ranges.iter().filter(|range| range.partition == partition);
        let sorted: BTreeSet<[i64; 2]> = own.map(|range| [range.first, range.last]).collect();
        // Trust changes which records make the batch in doubt.
        let numbers = sorted.into_iter().flatten().chain([i64::from(self.trusts)]);
        fnv1a(numbers.flat_map(i64::to_be_bytes))
    }

    /// Turns the spans of a plain redrive into those from the first to the last selected letter.
    pub(super) fn narrow(&mut self, spans: Vec<Span>) -> Result<Vec<Span>, Failure> {
        self.ranges.iter().try_for_each(|range| self.check_passed(&spans, *range))?;
        self.interrupted = self.check_others(&spans)?;
        let mut narrowed = Vec::new();
        for Span { partition, offsets: log, position: plain } in spans {
            if let Some(Range { start, end }) = self.extent(partition) {
                let offsets = start.max(log.start)..end.max(log.start);
                let position = match self.earlier(partition, &plain) {
                    Some(earlier) => earlier.position.clone().resume(earlier.offset, &offsets),
                    None => Position::at(offsets.start),
                };
                narrowed.push(Span { partition, offsets, position });
            }
            self.plain.insert(partition, plain);
        }
        Ok(narrowed)
    }

    /// What to commit before anything is sent. A run in several partitions first marks them all,
    /// or it would look finished after a kill between two of them.
    pub(super) fn opening(&self, spans: &[Span]) -> Vec<(i32, Position)> {
        let abandoned = self.interrupted.iter().map(|partition| {
            let mut plain = self.plain[partition].clone();
            plain.selected = None;
            (*partition, plain)
        });
        let marked = spans.iter().filter(|_| spans.len() > 1);
        let marked = marked.map(|span| (span.partition, self.wrap(span.partition, &span.position)));
        abandoned.chain(marked).collect()
    }

    /// The partitions in which another `--letters` is unfinished. If that has sent anything, only
    /// its progress keeps it from sending those letters again.
    fn check_others(&self, spans: &[Span]) -> Result<Vec<i32>, Failure> {
        let stored = spans.iter().filter_map(|it| Some((it, it.position.selected.as_deref()?)));
        let has_sent = stored.clone().any(|(_, selected)| selected.may_have_sent());
        let left = Vec::from_iter(stored.filter_map(|(span, selected)| {
            let (partition, first) = (span.partition, selected.offset.max(span.offsets.start));
            let is_left = first < selected.end && selected.digest != self.digest(partition);
            is_left.then(|| LetterRange { partition, first, last: selected.end - 1 })
        }));
        if left.is_empty() || !has_sent || self.abandons {
            return Ok(left.iter().map(|range| range.partition).collect());
        }
        Err(Failure::Declined(format!(
            "an earlier redrive with other --letters or another --trust is unfinished within \
             letters {}; run that command again first, or add --abandon to forget which of its \
             letters it has sent",
            Vec::from_iter(left.iter().map(ToString::to_string)).join(",")
        )))
    }

    /// Whether this run continues an earlier one.
    pub(super) fn is_resumed(&self) -> bool {
        self.plain.iter().any(|(partition, plain)| self.earlier(*partition, plain).is_some())
    }

    /// What to commit for the position of a narrowed span.
    pub(super) fn wrap(&self, partition: i32, position: &Position) -> Position {
        let (digest, offset) = (self.digest(partition), position.offset);
        let end = self.extent(partition).expect("the span is narrowed").end;
        let (mut plain, position) = (self.plain[&partition].clone(), position.clone());
        plain.selected = Some(Box::new(Selected { digest, offset, end, position }));
        plain
    }

    /// The same command's progress. A run that sent nothing starts over, to retry refused letters.
    fn earlier<'p>(&self, partition: i32, plain: &'p Position) -> Option<&'p Selected> {
        let own = plain.selected.as_deref().filter(|it| it.digest == self.digest(partition));
        own.filter(|it| it.may_have_sent())
    }

    /// A letter that still waits would be sent again by the next plain redrive.
    fn check_passed(&self, spans: &[Span], range: LetterRange) -> Result<(), Failure> {
        let has_passed = |span: &Span| {
            // Retention must not keep an interrupted run from its remaining letters.
            let is_resumed = self.earlier(span.partition, &span.position).is_some();
            span.partition == range.partition
                && range.last < span.position.offset
                && (span.offsets.start <= range.first || is_resumed)
        };
        match spans.iter().any(has_passed) {
            true => Ok(()),
            false => Err(Failure::Declined(format!(
                "letters {range} are not all in the dead-letter topic and passed; a redrive \
                 without --letters sends those that wait"
            ))),
        }
    }
}

/// Unlike the standard library's hash, this one is the same in every build.
fn fnv1a(bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_keeps_its_progress_while_its_own_ranges_stay() {
        let digest = |text: &str, trusts| {
            let ranges = Vec::from_iter(text.split(',').map(|one| one.parse().expect("a range")));
            Selection::new(&ranges, trusts, false).expect("ranges").digest(0)
        };
        for (text, trusts, is_same) in
            [("0:5,0:1-2,1:7", false, true), ("0:1-2", false, false), ("0:1-2,0:5", true, false)]
        {
            assert_eq!(digest(text, trusts) == digest("0:1-2,0:5,1:3", false), is_same, "{text}");
        }
    }

    #[test]
    fn a_run_that_is_killed_between_two_partitions_is_not_replaced() {
        let parse = |text: &str| -> Vec<LetterRange> {
            text.split(',').map(|one| one.parse().expect("a range")).collect()
        };
        let spans = |stored: &BTreeMap<i32, Position>| {
            let span = |(partition, position): (&i32, &Position)| Span {
                partition: *partition,
                offsets: 0..9,
                position: position.clone(),
            };
            Vec::from_iter(stored.iter().map(span))
        };
        let mut stored = BTreeMap::from([(0, Position::at(9)), (1, Position::at(9))]);
        let ranges = parse("0:1,1:2");
        let mut killed = Selection::new(&ranges, false, false).expect("ranges");
        let narrowed = killed.narrow(spans(&stored)).expect("no other run");
        stored.extend(killed.opening(&narrowed));
        let mut finished = Position::at(2);
        finished.has_sent = true;
        stored.insert(0, killed.wrap(0, &finished));
        for (text, abandons, is_run) in [
            ("0:5", false, false),
            ("0:1,1:2", false, true),
            ("0:5", true, true),
            ("0:6", false, true),
        ] {
            let ranges = parse(text);
            let mut next = Selection::new(&ranges, false, abandons).expect("ranges");
            let narrowed = next.narrow(spans(&stored)).ok();
            assert_eq!(narrowed.is_some(), is_run, "{text}");
            stored.extend(narrowed.into_iter().flat_map(|spans| next.opening(&spans)));
        }
    }
}
