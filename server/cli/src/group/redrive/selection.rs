//! The progress of `--letters`, which is stored inside the position of the plain redrive.

use std::collections::{BTreeMap, BTreeSet};

use super::Span;
use super::position::{Position, Selected};
use super::range::LetterRange;
use crate::failure::Failure;

pub(super) struct Selection<'a> {
    ranges: &'a [LetterRange],
    trusts: bool,
    /// By partition, the position of the plain redrive, which every commit must keep.
    plain: BTreeMap<i32, Position>,
}

impl<'a> Selection<'a> {
    /// `None` for a plain redrive.
    pub(super) fn new(ranges: &'a [LetterRange], trusts: bool) -> Option<Selection<'a>> {
        (!ranges.is_empty()).then_some(Selection { ranges, trusts, plain: BTreeMap::new() })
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
        let mut narrowed = Vec::new();
        for Span { partition, offsets: log, position: plain } in spans {
            let own = self.ranges.iter().filter(|range| range.partition == partition);
            let first = own.clone().map(|range| range.first).min();
            let last = own.map(|range| range.last).max();
            let Some((first, last)) = first.zip(last) else { continue };
            let offsets = first.max(log.start)..(last + 1).max(log.start);
            let position = match self.earlier(partition, &plain) {
                Some(earlier) => earlier.position.clone().resume(earlier.offset, &offsets),
                None => Position::at(offsets.start),
            };
            self.plain.insert(partition, plain);
            narrowed.push(Span { partition, offsets, position });
        }
        Ok(narrowed)
    }

    /// Whether this run continues an earlier one.
    pub(super) fn is_resumed(&self) -> bool {
        self.plain.iter().any(|(partition, plain)| self.earlier(*partition, plain).is_some())
    }

    /// What to commit for the position of a narrowed span.
    pub(super) fn wrap(&self, partition: i32, position: &Position) -> Position {
        let (digest, offset) = (self.digest(partition), position.offset);
        let mut plain = self.plain[&partition].clone();
        plain.selected = Some(Box::new(Selected { digest, offset, position: position.clone() }));
        plain
    }

    /// The same command's progress. A run that sent nothing starts over, to retry refused letters.
    fn earlier<'p>(&self, partition: i32, plain: &'p Position) -> Option<&'p Selected> {
        let own = plain.selected.as_deref().filter(|it| it.digest == self.digest(partition));
        own.filter(|it| it.position.has_sent || it.position.batch.is_some())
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
            Selection::new(&ranges, trusts).expect("ranges").digest(0)
        };
        for (text, trusts, is_same) in
            [("0:5,0:1-2,1:7", false, true), ("0:1-2", false, false), ("0:1-2,0:5", true, false)]
        {
            assert_eq!(digest(text, trusts) == digest("0:1-2,0:5,1:3", false), is_same, "{text}");
        }
    }
}
