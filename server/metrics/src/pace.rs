//! How fast the groups that this broker coordinates read, from the recorder's surveys of their lag.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_core::id::{Instant, Offset, TopicPartition};
use corelog_wire::messages::usage::TopicPace;

use crate::activity::signed;

/// Rates are measured over at least this time, once a group has been surveyed for so long.
const WINDOW_MS: u64 = 60_000;

/// A position that no survey has found for so long is forgotten: twice their longest pause.
const STALE_MS: u64 = 600_000;

/// Pairs of a group and a topic that are measured.
pub(crate) const MOST_PAIRS: usize = 50_000;

/// Sums over the partitions of a topic in which a group has an offset.
#[derive(Clone, Copy, Debug)]
struct Sample {
    /// The end of its survey, by the shards' clock. [`Paces::add`] sets it.
    at: Instant,
    /// A hash of those partitions.
    partitions: u64,
    /// The offsets that the group is done with.
    read: u64,
    written: u64,
}

/// A group's position in a topic, as one survey has found it.
pub(crate) struct Position {
    /// The names of the group and the topic.
    pair: (Arc<str>, Arc<str>),
    sample: Sample,
}

impl Position {
    /// From each partition with its end and the group's lag in it.
    pub(crate) fn new(
        pair: (Arc<str>, Arc<str>),
        partitions: impl Iterator<Item = (TopicPartition, Offset, u64)>,
    ) -> Position {
        let (mut hasher, mut read, mut written) = (DefaultHasher::new(), 0_u64, 0_u64);
        for (partition, end, lag) in partitions {
            partition.hash(&mut hasher);
            written = written.saturating_add(end.0.unsigned_abs());
            read = read.saturating_add(end.0.unsigned_abs().saturating_sub(lag));
        }
        let (at, partitions) = (Instant::default(), hasher.finish());
        Position { pair, sample: Sample { at, partitions, read, written } }
    }
}

/// The oldest sample first. None is empty.
type Series = BTreeMap<(Arc<str>, Arc<str>), VecDeque<Sample>>;

/// The recorder writes it, and requests read it on the work thread.
#[derive(Default)]
pub struct Paces(Mutex<Series>);

impl Paces {
    /// Adds a survey. A complete one has every group that this broker still coordinates.
    pub(crate) fn add(&self, positions: Vec<Position>, is_complete: bool, now: Instant) {
        let mut all = self.series();
        let mut earlier = std::mem::take(&mut *all);
        for Position { pair, sample } in positions {
            let mut samples = earlier.remove(&pair).unwrap_or_default();
            push(&mut samples, Sample { at: now, ..sample });
            all.insert(pair, samples);
        }
        if !is_complete {
            let room = MOST_PAIRS.saturating_sub(all.len());
            let is_fresh = |last: &Sample| now.ms_since(last.at) < STALE_MS;
            let kept = earlier.into_iter().filter(|(_, it)| it.back().is_some_and(is_fresh));
            all.extend(kept.take(room));
        }
    }

    /// The group's topics that have been surveyed twice.
    pub fn report(&self, group: &str, now: Instant) -> Vec<TopicPace> {
        let all = self.series();
        let from: (Arc<str>, Arc<str>) = (group.into(), "".into());
        let own = all.range(from..).take_while(|((name, _), _)| **name == *group);
        let pace = |((_, topic), samples): (&(Arc<str>, Arc<str>), &VecDeque<Sample>)| {
            let (first, last) = samples.front().zip(samples.back())?;
            let duration_ms = signed(last.at.ms_since(first.at));
            (duration_ms > 0 && now.ms_since(last.at) < STALE_MS).then(|| TopicPace {
                topic: (**topic).into(),
                duration_ms,
                read: signed(last.read - first.read),
                written: signed(last.written - first.written),
            })
        };
        own.filter_map(pace).collect()
    }

    fn series(&self) -> MutexGuard<'_, Series> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The measurement starts over after a rewind, a truncation, or a first offset in a partition.
fn push(samples: &mut VecDeque<Sample>, new: Sample) {
    let continues = |last: &Sample| {
        last.partitions == new.partitions && last.read <= new.read && last.written <= new.written
    };
    if !samples.back().is_some_and(continues) {
        samples.clear();
    }
    samples.push_back(new);
    while samples.get(1).is_some_and(|second| new.at.ms_since(second.at) >= WINDOW_MS) {
        samples.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::id::PartitionIndex;

    use super::*;

    #[test]
    fn a_pace_covers_the_last_minute_and_starts_over_after_a_jump() {
        let paces = Paces::default();
        // The second, and the partitions with the end and lag of each; seconds, read and written.
        for (name, second, found, is_complete, expected) in [
            ("one survey", 0, Some((1, 100, 90)), true, None),
            ("two", 30, Some((1, 130, 60)), true, Some((30, 60, 30))),
            ("three", 60, Some((1, 160, 30)), true, Some((60, 120, 60))),
            ("the first is dropped", 95, Some((1, 160, 30)), true, Some((65, 60, 30))),
            ("a rewind", 100, Some((1, 160, 160)), true, None),
            ("from there", 110, Some((1, 160, 150)), true, Some((10, 10, 0))),
            ("another partition", 120, Some((2, 160, 0)), true, None),
            ("slow surveys", 420, Some((2, 170, 0)), true, Some((300, 20, 20))),
            ("missed", 430, None, false, Some((300, 20, 20))),
            ("for long", 1_020, None, false, None),
            ("back", 1_030, Some((2, 170, 0)), true, None),
            ("idle", 1_040, Some((2, 170, 0)), true, Some((10, 0, 0))),
            ("gone", 1_050, None, true, None),
        ] {
            let now = Instant(second * 1_000_000);
            let position = |(count, end, lag): (u32, i64, u64)| {
                let at =
                    |index| TopicPartition { index: PartitionIndex(index), ..Default::default() };
                let partitions = (0..count).map(|index| (at(index), Offset(end), lag));
                Position::new(("g".into(), "t".into()), partitions)
            };
            paces.add(found.map(position).into_iter().collect(), is_complete, now);
            let found = paces.report("g", now).pop();
            let found = found.map(|it| (it.duration_ms / 1_000, it.read, it.written));
            assert_eq!(found, expected, "{name}");
            assert!(paces.report("", now).is_empty() && paces.report("h", now).is_empty());
        }
    }
}
