//! The position of the consumer in each partition, and where it ends.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;

use bytes::Bytes;
use corelog_client::isolation::Aborted;
use corelog_core::record::Record;
use corelog_core::record::batch::{BatchHeader, FrameError, crc_matches, split};

use super::bound::{Bound, Offsets};
use super::budget;
use super::printer::Print;
use crate::client::{Cluster, EARLIEST, Found, LATEST, Start, Topic};
use crate::failure::Failure;
use crate::place::Place;
use crate::progress;

/// Partitions in one fetch, unless following. A response has a size limit, so naming all partitions
/// in each fetch would be quadratic in their number.
const PARTITIONS_PER_FETCH: usize = 4096;

/// The records to read, as the flags of `consume` say.
#[derive(Clone, Debug)]
pub(super) struct Selection {
    pub(super) from: Bound,
    pub(super) to: Bound,
    pub(super) partition: Option<i32>,
    pub(super) count: Option<u64>,
    pub(super) follow: bool,
    /// Partitions without a leader are left out.
    pub(super) skips_offline: bool,
}

/// The offsets that a selection means in one partition, and the ends of that partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) partition: i32,
    pub(super) earliest: i64,
    pub(super) latest: i64,
    pub(super) from: i64,
    pub(super) to: i64,
}

/// Finds the first and last offsets to read, by what the broker has now.
pub(super) fn spans(
    cluster: &mut Cluster,
    topic: &Topic,
    arguments: &Selection,
) -> Result<Vec<Span>, Failure> {
    let mut partitions: Vec<i32> = match arguments.partition {
        Some(index) => vec![topic.partition(index)?.index],
        None => topic.partitions.iter().map(|partition| partition.index).collect(),
    };
    partitions.retain(|index| !arguments.skips_offline || topic.leader(*index).is_ok());
    for bound in [&arguments.from, &arguments.to] {
        if let Bound::Each(offsets) = bound {
            offsets.0.keys().try_for_each(|index| topic.partition(*index).map(drop))?;
        }
    }
    // A new leader serves committed records before it reports an end (KIP-207).
    let latest = match arguments.follow && arguments.from == Bound::At(Place::Start) {
        true => Found::new(),
        false => cluster.offsets(topic, &partitions, LATEST)?,
    };
    let earliest = cluster.offsets(topic, &partitions, EARLIEST)?;
    if let Bound::At(Place::Offset(offset)) = arguments.from {
        // An offset behind an open transaction exists, though it cannot be read yet.
        let mut ends = cluster.known_ends(topic, &partitions)?;
        for (partition, end) in &mut ends {
            *end = latest[partition].max(*end);
        }
        check_offset(topic, offset, &earliest, &ends)?;
    }
    let mut search = |bound: &Bound| match *bound {
        Bound::At(Place::Time(time)) => cluster.offsets(topic, &partitions, time),
        _ => Ok(Found::new()),
    };
    let (from_time, to_time) = (search(&arguments.from)?, search(&arguments.to)?);
    let span = |&partition: &i32| {
        let (earliest, latest) = (offset(&earliest, partition, 0), offset(&latest, partition, 0));
        let place = |bound: &Bound, by_time: &Found| {
            bound.offset(partition, earliest, latest, offset(by_time, partition, latest))
        };
        let (from, to) = (place(&arguments.from, &from_time), place(&arguments.to, &to_time));
        Span { partition, earliest, latest, from, to }
    };
    Ok(partitions.iter().map(span).collect())
}

/// Warns of offsets that `from` names, and that retention or a user has deleted.
pub(super) fn warn_of_deleted(from: &Bound, spans: &[Span]) {
    let Bound::Each(Offsets(offsets)) = from else { return };
    for Span { partition, earliest, .. } in spans {
        if let Some(offset) = offsets.get(partition).filter(|offset| *offset < earliest) {
            let last = earliest - 1;
            progress::warn(format_args!(
                "offsets {offset} to {last} of partition {partition} have been deleted"
            ));
        }
    }
}

/// A partition being read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) partition: i32,
    /// The offset to read next.
    pub(super) next: i64,
    /// Where to stop, if anywhere.
    pub(super) end: Option<i64>,
    /// The leader epoch of the last batch that was read.
    last_epoch: Option<i32>,
}

impl Position {
    fn is_finished(&self) -> bool {
        self.end.is_some_and(|end| self.next >= end)
    }
}

/// All partitions being read.
#[derive(Debug)]
pub(super) struct Positions {
    /// Sorted by partition.
    positions: Vec<Position>,
    /// Records still to print; `None` for all.
    left: Option<u64>,
}

impl Positions {
    pub(super) fn find(
        cluster: &mut Cluster,
        topic: &Topic,
        arguments: &Selection,
    ) -> Result<Positions, Failure> {
        let position = |Span { partition, from, to, .. }: Span| Position {
            partition,
            next: from,
            end: (!arguments.follow).then_some(to),
            last_epoch: None,
        };
        let spans = spans(cluster, topic, arguments)?;
        warn_of_deleted(&arguments.from, &spans);
        Ok(Positions {
            positions: spans.into_iter().map(position).collect(),
            left: arguments.count,
        })
    }

    /// Follows a partition that was added to the topic, from its start.
    pub(super) fn add(&mut self, partition: i32) {
        if let Err(at) = self.positions.binary_search_by_key(&partition, |one| one.partition) {
            self.positions.insert(at, Position { partition, next: 0, end: None, last_epoch: None });
        }
    }

    /// At the starts of these ranges of offsets, by partition.
    pub(super) fn within(ranges: &BTreeMap<i32, Range<i64>>) -> Positions {
        let position = |(&partition, range): (&i32, &Range<i64>)| Position {
            partition,
            next: range.start,
            end: Some(range.end),
            last_epoch: None,
        };
        Positions { positions: ranges.iter().map(position).collect(), left: None }
    }

    pub(super) fn are_finished(&self) -> bool {
        self.left == Some(0) || self.positions.iter().all(Position::is_finished)
    }

    /// Where reading is to stop, by partition.
    pub(super) fn ends(&self) -> BTreeMap<i32, i64> {
        self.positions.iter().filter_map(|one| Some((one.partition, one.end?))).collect()
    }

    /// How many offsets are still to be read, if there is an end.
    pub(super) fn remaining(&self) -> Option<u64> {
        self.positions.iter().try_fold(0u64, |sum, Position { next, end, .. }| {
            Some(sum.saturating_add((*end)?.max(*next).abs_diff(*next)))
        })
    }

    /// The partitions to fetch next.
    pub(super) fn unfinished(&self) -> Vec<Start> {
        let unfinished = self.positions.iter().filter(|position| !position.is_finished());
        let start = |position: &Position| Start {
            partition: position.partition,
            offset: position.next,
            last_epoch: position.last_epoch,
        };
        let follows = self.positions.iter().any(|position| position.end.is_none());
        unfinished
            .take(if follows { usize::MAX } else { PARTITIONS_PER_FETCH })
            .map(start)
            .collect()
    }

    /// Prints the records of batches that were read from a partition, and moves on behind them.
    pub(super) fn take(
        &mut self,
        partition: i32,
        batches: &Bytes,
        mut aborted: Aborted,
        printer: &mut impl Print,
    ) -> Result<(), Failure> {
        let Positions { positions, left } = self;
        let Ok(at) = positions.binary_search_by_key(&partition, |one| one.partition) else {
            return Ok(());
        };
        let position = &mut positions[at];
        let before = position.next;
        for batch in split(batches) {
            budget::check_cancelled()?;
            if !printer.wants(partition) {
                position.end = Some(position.next);
            }
            if *left == Some(0) || position.is_finished() {
                return Ok(());
            }
            match batch {
                // A damaged batch is reported, since its header may only look aborted.
                Ok((header, batch))
                    if aborted.covers(&header, &batch) && crc_matches(&header, &batch) =>
                {
                    position.pass(&header);
                }
                Ok((header, batch)) => position.take(&header, &batch, left, printer)?,
                // A batch that is cut off at the end of a response is fetched again.
                Err(FrameError::Truncated { .. }) if position.next > before => return Ok(()),
                Err(error) => return Err(position.bad_batch(&error)),
            }
        }
        Ok(())
    }

    /// The log's records of `epoch` end at `end`: goes back there, and returns the loss.
    pub(super) fn rewind(
        &mut self,
        topic: &str,
        partition: i32,
        epoch: i32,
        end: i64,
    ) -> Option<Failure> {
        let at = self.positions.binary_search_by_key(&partition, |one| one.partition).ok()?;
        let position = &mut self.positions[at];
        let before = position.next;
        position.next = before.min(end);
        position.last_epoch = Some(epoch).filter(|epoch| *epoch >= 0);
        (end < before).then(|| Failure::Truncated {
            topic: topic.to_owned(),
            partition,
            end,
            before,
        })
    }

    /// A failure if the partition no longer reaches the offset at which reading is to end. A new
    /// leader's high watermark may be lower for a moment.
    pub(super) fn shortfall(
        &self,
        topic: &str,
        partition: i32,
        high_watermark: i64,
    ) -> Option<Failure> {
        let at = self.positions.binary_search_by_key(&partition, |one| one.partition).ok()?;
        let Position { next, end, .. } = self.positions[at];
        let before = end.filter(|end| (0..=next).contains(&high_watermark) && next < *end)?;
        Some(Failure::Truncated { topic: topic.to_owned(), partition, end: high_watermark, before })
    }

    /// In words: what the partition has in place of the offset that was asked for.
    pub(super) fn out_of_range(
        &self,
        cluster: &mut Cluster,
        topic: &Topic,
        partition: i32,
    ) -> Failure {
        let mut ends = || {
            let earliest = cluster.offsets(topic, &[partition], EARLIEST)?;
            Ok((earliest, cluster.offsets(topic, &[partition], LATEST)?))
        };
        let found = self.positions.iter().find(|one| one.partition == partition);
        match ends() {
            Err(failure) => failure,
            Ok((earliest, latest)) => Failure::NoOffset {
                topic: topic.name.clone(),
                partition,
                offset: found.map_or(0, |position| position.next),
                earliest: offset(&earliest, partition, 0),
                latest: offset(&latest, partition, 0),
            },
        }
    }
}

impl Position {
    fn take(
        &mut self,
        header: &BatchHeader,
        batch: &[u8],
        left: &mut Option<u64>,
        printer: &mut impl Print,
    ) -> Result<(), Failure> {
        let opened = budget::open(header, batch, self.next).map_err(|why| self.bad_batch(&why))?;
        printer.batch(header);
        if let Some(records) = &opened.records {
            for record in records.iter() {
                let record = record.map_err(|error| self.bad_batch(&error))?;
                if !self.wants(&record) {
                    continue;
                }
                let printed = printer.record(self.partition, &record)?;
                self.next = record.offset.0.saturating_add(1);
                *left = left.map(|left| left - u64::from(printed));
                if *left == Some(0) {
                    return Ok(());
                }
            }
        }
        self.pass(header);
        Ok(())
    }

    fn pass(&mut self, header: &BatchHeader) {
        self.next = self.next.max(header.next_offset().0);
        self.last_epoch = Some(header.leader_epoch.0).filter(|epoch| *epoch >= 0);
    }

    /// A batch may begin before the place to read from, and reach beyond the end.
    fn wants(&self, record: &Record<'_>) -> bool {
        record.offset.0 >= self.next && self.end.is_none_or(|end| record.offset.0 < end)
    }

    fn bad_batch(&self, why: &impl Display) -> Failure {
        let Position { partition, next, .. } = *self;
        Failure::BadBatch { partition, offset: next, why: why.to_string() }
    }
}

/// One offset means something in one partition.
fn check_offset(
    topic: &Topic,
    wanted: i64,
    earliest: &Found,
    latest: &Found,
) -> Result<(), Failure> {
    if earliest.len() > 1 {
        return Err(Failure::WhichPartition { topic: topic.name.clone(), count: earliest.len() });
    }
    for index in earliest.keys() {
        let (earliest, latest) = (offset(earliest, *index, 0), offset(latest, *index, 0));
        if !(earliest..=latest).contains(&wanted) {
            return Err(Failure::NoOffset {
                topic: topic.name.clone(),
                partition: *index,
                offset: wanted,
                earliest,
                latest,
            });
        }
    }
    Ok(())
}

fn offset(found: &Found, partition: i32, otherwise: i64) -> i64 {
    found.get(&partition).copied().flatten().unwrap_or(otherwise)
}

#[cfg(test)]
mod tests;
