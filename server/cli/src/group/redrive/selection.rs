//! The progress of `--letters`, which is stored inside the position of the plain redrive.

use std::collections::{BTreeMap, BTreeSet};

use super::Span;
use super::position::{Position, Selected};
use super::report::LetterRange;
use crate::failure::Failure;

pub(super) struct Selection<'a> {
    ranges: &'a [LetterRange],
    /// Identifies the command. The ranges themselves may not fit into an offset's metadata.
    digest: u64,
    /// By partition, the position of the plain redrive, which every commit must keep.
    plain: BTreeMap<i32, Position>,
}

impl<'a> Selection<'a> {
    /// `None` for a plain redrive.
    pub(super) fn new(ranges: &'a [LetterRange], trusts: bool) -> Option<Selection<'a>> {
        let sorted: BTreeSet<[i64; 3]> =
            ranges.iter().map(|it| [i64::from(it.partition), it.first, it.last]).collect();
        // Trust changes which records make the batch in doubt.
        let numbers = sorted.into_iter().flatten().chain([i64::from(trusts)]);
        let digest = fnv1a(numbers.flat_map(i64::to_be_bytes));
        (!ranges.is_empty()).then_some(Selection { ranges, digest, plain: BTreeMap::new() })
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
            let position = match self.earlier(&plain) {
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
        self.plain.values().any(|plain| self.earlier(plain).is_some())
    }

    /// What to commit for the position of a narrowed span.
    pub(super) fn wrap(&self, partition: i32, position: &Position) -> Position {
        let (digest, offset) = (self.digest, position.offset);
        let mut plain = self.plain[&partition].clone();
        plain.selected = Some(Box::new(Selected { digest, offset, position: position.clone() }));
        plain
    }

    /// The same command's progress. A run that sent nothing starts over, to retry refused letters.
    fn earlier<'p>(&self, plain: &'p Position) -> Option<&'p Selected> {
        let own = plain.selected.as_deref().filter(|it| it.digest == self.digest);
        own.filter(|it| it.position.has_sent || it.position.batch.is_some())
    }

    /// A letter that still waits would be sent again by the next plain redrive.
    fn check_passed(&self, spans: &[Span], range: LetterRange) -> Result<(), Failure> {
        let has_passed = |span: &Span| {
            span.partition == range.partition
                && range.last < span.position.offset
                // Retention must not keep an interrupted run from its remaining letters.
                && (span.offsets.start <= range.first || self.earlier(&span.position).is_some())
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
