//! Holds a group's offsets back until the copy has what the group wrote before it committed them.
//!
//! Nobody knows which topics those are. So a reading of the source's offsets waits until every
//! copy's last stable offset has reached the end that its original had after that reading. The
//! stable offset counts because a transaction's offsets can be visible before its other markers.

use std::collections::BTreeMap;
use std::time::Instant;

use corelog_metadata::schedule;

use super::baselines::Place;
use super::offsets::Position;
use crate::report::Problem;
use crate::sync::problems::{quoted, some_of};

/// The source's offsets, by group.
pub(crate) type Reading = BTreeMap<String, BTreeMap<Place, Position>>;

/// An offset of each partition, by topic and index, if its leader has told it.
pub(crate) type Bounds = BTreeMap<(String, i32), Option<i64>>;

#[derive(Debug, Default)]
pub(crate) struct Readings {
    released: Reading,
    released_at: Option<Instant>,
    /// The oldest reading, which a copy that always lags passes in the end, and the newest.
    waiting: Vec<Waiting>,
    /// The copies' last stable offsets at the last look.
    copied: Bounds,
}

#[derive(Debug)]
struct Waiting {
    reading: Reading,
    at: Instant,
    ends: Bounds,
}

impl Waiting {
    /// The partitions that it waits for, each with the copy's offset and the source's.
    fn behind<'a>(
        &'a self,
        copied: &'a Bounds,
    ) -> impl Iterator<Item = (&'a (String, i32), Option<i64>, Option<i64>)> {
        let all =
            self.ends.iter().map(|(key, end)| (key, copied.get(key).copied().flatten(), *end));
        all.filter(|(_, copy, end)| end.is_none_or(|end| copy.unwrap_or(0) < end))
    }
}

impl Readings {
    /// Takes a reading that began `at`. Returns whether it has offsets that have to wait.
    pub(crate) fn read(&mut self, reading: &Reading, at: Instant) -> bool {
        // After a rewind the group writes its output again. A scheduler's lower offset may come
        // with a later progress, which has to wait.
        let waiting = self.waiting.iter_mut().map(|one| &mut one.reading);
        for earlier in waiting.chain([&mut self.released]) {
            for (group, positions) in reading.iter().filter(|(id, _)| *id != schedule::GROUP) {
                let Some(known) = earlier.get_mut(group) else { continue };
                for (place, position) in positions {
                    if let Some(known) =
                        known.get_mut(place).filter(|it| it.offset > position.offset)
                    {
                        known.clone_from(position);
                    }
                }
            }
        }
        let is_released = reading.iter().all(|(group, positions)| {
            positions.iter().all(|(place, position)| self.released(group, *place) == Some(position))
        });
        if is_released {
            self.released_at = Some(at);
        }
        !is_released
    }

    /// That reading waits for `ends`, which the source had afterwards.
    pub(crate) fn hold(&mut self, reading: Reading, at: Instant, ends: Bounds) {
        self.waiting.truncate(1);
        if let Some(oldest) = self.waiting.first_mut() {
            // No copy reaches an end that the source has lost, or that of a topic that is gone.
            oldest.ends.retain(|key, end| {
                let Some(now) = ends.get(key) else { return false };
                *end = end.iter().chain(now).min().copied();
                true
            });
        }
        self.waiting.push(Waiting { reading, at, ends });
    }

    /// Takes the copies' last stable offsets. Returns whether no reading waits any more.
    pub(crate) fn release(&mut self, copied: Bounds) -> bool {
        let passed = self.waiting.iter().rposition(|one| one.behind(&copied).next().is_none());
        if let Some(newest) = passed.and_then(|last| self.waiting.drain(..=last).next_back()) {
            (self.released, self.released_at) = (newest.reading, Some(newest.at));
        }
        self.copied = copied;
        self.waiting.is_empty()
    }

    /// The latest offset of a group whose output the copies have.
    pub(crate) fn released(&self, group: &str, place: Place) -> Option<&Position> {
        self.released.get(group)?.get(&place)
    }

    /// When the released offsets were read.
    pub(crate) fn released_at(&self) -> Option<Instant> {
        self.released_at
    }

    /// When the released offsets were read, or else those that have waited longest.
    pub(crate) fn since(&self) -> Option<Instant> {
        self.released_at.or(self.waiting.first().map(|one| one.at))
    }

    /// Names the partitions that the oldest reading waits for.
    pub(crate) fn note(&self, is_mirrored: impl Fn(&str) -> bool) -> Option<Problem> {
        let behind =
            self.waiting.first()?.behind(&self.copied).map(|((topic, index), copy, end)| {
                let why = match (copy, end) {
                    _ if !is_mirrored(topic) => {
                        "selected, but not copied by this mirror".to_owned()
                    }
                    (_, None) => "the source does not tell its end".to_owned(),
                    (None, _) => "no leader has a copy".to_owned(),
                    (Some(copy), Some(end)) => format!("committed up to offset {copy} of {end}"),
                };
                format!("partition {index} of {} ({why})", quoted(topic))
            });
        let text = format!(
            "groups keep earlier offsets, since their output may be missing from {}",
            some_of(behind, ", ")
        );
        let remedy = "wait for those copies and their open transactions; if a topic has a fault or \
                      is not copied, see its remedy, or leave it out with --topics";
        Some(Problem::note("group_held", text, remedy))
    }
}

/// The offset of a group whose offset at the `source` is not released yet. It is at least the
/// log's `start`: without a valid offset, a consumer may begin at the end.
pub(crate) fn held(
    source: &Position,
    released: Option<&Position>,
    local: Option<&Position>,
    start: Option<i64>,
) -> Option<Position> {
    let start = start.map(|offset| Position { offset, metadata: String::new() });
    // Of equal offsets, the last one counts.
    let safe =
        [start.as_ref(), local, released].into_iter().flatten().max_by_key(|it| it.offset)?;
    Some(if safe.offset < source.offset { safe } else { source }.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Place = Place { topic: [1; 16], partition: 0, adopted: 0 };

    fn at(offset: i64) -> Position {
        Position { offset, metadata: String::new() }
    }

    /// -1 stands for an unknown offset, and -2 for a topic that is not there.
    fn output(offset: i64) -> Bounds {
        let known = (offset >= 0).then_some(offset);
        Bounds::from_iter((offset > -2).then(|| (("out".to_owned(), 0), known)))
    }

    #[test]
    fn an_offset_is_released_once_the_copy_has_its_output() {
        // Each round has the group's offset, the output's end at the source and in the copy, and
        // the released offset afterwards.
        for rounds in [
            [(1, 10, 10, 1), (2, 20, 19, 1), (2, 20, 20, 2)],
            [(1, 0, -2, 1), (2, 20, -2, 1), (2, 20, -1, 1)],
            // The copy is always one round behind, or stands still.
            [(1, 10, 0, -1), (2, 20, 10, 1), (3, 30, 20, 2)],
            [(1, 10, 0, -1), (2, 20, 0, -1), (3, 30, 10, 1)],
            // The source tells no end, loses records, or deletes the topic.
            [(1, -1, 9, -1), (2, 20, 9, -1), (3, 30, 20, 1)],
            [(1, 10, 0, -1), (2, -1, 10, 1), (3, 30, 20, 1)],
            [(1, 90, 0, -1), (2, 5, 4, -1), (3, 9, 5, 1)],
            [(1, 10, 0, -1), (2, 20, 0, -1), (3, -2, 0, 3)],
            // The group is rewound, and reads on.
            [(8, 10, 10, 8), (2, 10, 10, 2), (5, 20, 10, 2)],
            [(8, 10, 0, -1), (2, 10, 0, -1), (5, 20, 10, 2)],
        ] {
            let (mut readings, now) = (Readings::default(), Instant::now());
            for (offset, end, copied, expected) in rounds {
                let reading = Reading::from([("g".to_owned(), [(AT, at(offset))].into())]);
                if readings.read(&reading, now) {
                    readings.hold(reading, now, output(end));
                    readings.release(output(copied));
                }
                let released = readings.released("g", AT).map_or(-1, |it| it.offset);
                assert_eq!(released, expected, "{rounds:?}");
                let is_named =
                    readings.note(|_| true).is_some_and(|it| it.problem.contains("0 of `out`"));
                assert_eq!(is_named, released != offset, "{rounds:?}");
            }
        }
    }

    #[test]
    fn a_schedulers_progress_waits_also_if_its_offset_does_not_rise() {
        for offset in [5, 2] {
            let (mut readings, now) = (Readings::default(), Instant::now());
            let new = Position { offset, metadata: "new".to_owned() };
            for (position, end) in [(at(5), 10), (new, 20)] {
                let reading = Reading::from([(schedule::GROUP.into(), [(AT, position)].into())]);
                assert!(readings.read(&reading, now));
                readings.hold(reading, now, output(end));
                readings.release(output(10));
            }
            assert_eq!(readings.released(schedule::GROUP, AT), Some(&at(5)));
        }
    }

    #[test]
    fn a_topic_that_is_not_copied_differs_from_a_copy_without_a_leader() {
        for (is_mirrored, copied, why) in [(false, -2, "not copied"), (true, -1, "no leader")] {
            let mut readings = Readings::default();
            readings.hold(Reading::new(), Instant::now(), output(1));
            readings.release(output(copied));
            let note = readings.note(|_| is_mirrored).expect("the reading waits");
            assert!(note.problem.contains(why), "{note:?}");
        }
    }

    #[test]
    fn a_held_offset_is_valid_and_neither_passes_the_source_nor_rewinds_the_group() {
        for (released, local, start, expected) in [
            (Some(4), Some(2), Some(0), Some(4)),
            (Some(4), Some(6), Some(0), Some(6)),
            (Some(4), Some(9), Some(0), Some(8)),
            (Some(4), Some(4), Some(5), Some(5)),
            (None, None, Some(3), Some(3)),
            (None, None, Some(9), Some(8)),
            (None, None, None, None),
        ] {
            let found = held(&at(8), released.map(at).as_ref(), local.map(at).as_ref(), start);
            assert_eq!(found, expected.map(at), "{released:?} {local:?} {start:?}");
        }
    }
}
