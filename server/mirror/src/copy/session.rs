//! A fetch session (KIP-227), in which a request and a response name only what has changed. No I/O.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchRequest, FetchResponse, ForgottenTopic};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use super::partition::{Marks, Want};
use super::place::{self, FETCH_BY_NAME, Id, Place};

/// A partition's part of a fetch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Wanted {
    pub(super) place: Place,
    pub(super) want: Want,
    pub(super) bytes: usize,
}

/// A partition's part of a response.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) id: Id,
    pub(super) wanted: Wanted,
    pub(super) result: Result<(Marks, Bytes), ErrorCode>,
}

#[derive(Debug, Default)]
struct Entry {
    wanted: Wanted,
    marks: Option<Marks>,
    /// When the partition last had records. Only the first in a request is sure to get a batch.
    turn: u64,
}

impl Entry {
    fn is_behind(&self) -> bool {
        self.marks.is_some_and(|marks| self.wanted.want.offset < marks.end)
    }
}

#[derive(Debug, Default)]
pub(super) struct Session {
    id: i32,
    /// 0 makes a full request, which replaces the session.
    epoch: i32,
    entries: BTreeMap<Id, Entry>,
    ids: HashMap<(Str, i32), Id>,
    names: HashMap<Uuid, Str>,
    changed: BTreeSet<Id>,
    forgotten: BTreeMap<(Str, i32), Entry>,
    uses_names: bool,
    turn: u64,
    /// For a source that exceeds a fetch's total size: the most partitions in one request. They
    /// take turns, without a session.
    width: Option<usize>,
    /// The partitions of the last such request.
    asked: Vec<Id>,
}

impl Session {
    pub(super) fn restart(&mut self) {
        self.epoch = 0;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether a partition awaits its first answer, which no long poll should delay.
    pub(super) fn has_newcomers(&self) -> bool {
        self.changed.iter().any(|id| self.entries[id].marks.is_none())
    }

    /// Whether the source has records that a partition wants.
    pub(super) fn has_backlog(&self) -> bool {
        self.entries.values().any(Entry::is_behind)
    }

    /// Whether the last response had nothing for such a partition.
    pub(super) fn is_starved(&self) -> bool {
        self.entries.values().any(|entry| entry.is_behind() && entry.turn < self.turn)
    }

    /// The last response was too large. Until the backlog is gone, requests have fewer partitions.
    pub(super) fn narrow(&mut self) {
        self.width = Some((self.width.unwrap_or(self.entries.len()) / 2).max(1));
    }

    /// Ends that if no partition may be behind.
    pub(super) fn widen(&mut self) {
        let is_busy = |entry: &Entry| entry.marks.is_none() || entry.is_behind();
        self.width.take_if(|_| !self.entries.values().any(is_busy));
    }

    /// Whether the last request has left out partitions, of which its response says nothing.
    pub(super) fn is_narrow(&self) -> bool {
        self.width.is_some()
    }

    pub(super) fn wanted(&self) -> Vec<(Id, Wanted)> {
        self.entries.iter().map(|(id, entry)| (*id, entry.wanted.clone())).collect()
    }

    pub(super) fn version(&self, newest: i16) -> i16 {
        if self.uses_names { newest.min(FETCH_BY_NAME) } else { newest }
    }

    pub(super) fn set(&mut self, id: Id, wanted: Option<Wanted>) {
        let Some(wanted) = wanted else { return self.remove(id) };
        if self.entries.get(&id).is_some_and(|entry| entry.wanted == wanted) {
            return;
        }
        let place = &wanted.place;
        let known = self.entries.remove(&id).or_else(|| {
            self.ids.insert(place.key(), id);
            self.forgotten.remove(&place.key())
        });
        let former_id = known.as_ref().map(|entry| entry.wanted.place.topic_id);
        if former_id != Some(place.topic_id) {
            let needs_names = place.topic_id.is_zero() && !self.uses_names;
            if needs_names || former_id.is_some() {
                self.restart();
            }
            self.uses_names |= needs_names;
            self.names.insert(place.topic_id, place.topic.clone());
        }
        let (marks, turn) = known.map_or((None, self.turn), |entry| (entry.marks, entry.turn));
        self.entries.insert(id, Entry { wanted, marks, turn });
        self.changed.insert(id);
    }

    fn remove(&mut self, id: Id) {
        if let Some(entry) = self.entries.remove(&id) {
            self.changed.remove(&id);
            self.ids.remove(&entry.wanted.place.key());
            self.forgotten.insert(entry.wanted.place.key(), entry);
        }
    }

    pub(super) fn request(&mut self, max_wait_ms: i32, bytes: usize) -> FetchRequest {
        let mut forgotten = std::mem::take(&mut self.forgotten);
        let mut entries = Vec::from_iter(self.changed.iter().map(|id| &self.entries[id]));
        if let Some(width) = self.width {
            let next = self.asked.last().map_or(0, |last| last + 1);
            let ids = self.entries.range(next..).chain(self.entries.range(..next));
            self.asked = ids.map(|(id, _)| *id).take(width).collect();
            (self.id, self.epoch) = (0, 0);
        }
        if self.epoch == 0 {
            forgotten.clear();
            entries = match self.width {
                Some(_) => self.asked.iter().map(|id| &self.entries[id]).collect(),
                None => self.entries.values().collect(),
            };
            entries.sort_by_key(|entry| entry.turn);
        }
        let wanted = entries.iter().map(|entry| &entry.wanted);
        FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            max_bytes: i32::try_from(bytes).unwrap_or(i32::MAX),
            session_id: self.id,
            session_epoch: if self.is_narrow() { -1 } else { self.epoch },
            topics: place::fetch_topics(wanted.map(|one| (&one.place, one.want.offset, one.bytes))),
            forgotten_topics_data: place::by_topic(
                forgotten.values().map(|one| (&one.wanted.place, one.wanted.place.index)),
                |topic, topic_id, partitions| ForgottenTopic { topic, topic_id, partitions },
            ),
            ..Default::default()
        }
    }

    /// The answers, also for changed partitions that the response omits since their offsets are
    /// the same. Nothing if the response says nothing about the partitions.
    pub(super) fn answers(
        &mut self,
        response: FetchResponse,
    ) -> Result<Option<Vec<Answer>>, ErrorCode> {
        let was_full = self.epoch == 0;
        if response.error_code != ErrorCode::None {
            self.restart();
            if was_full || response.error_code == ErrorCode::FetchSessionIdNotFound {
                self.id = 0;
            }
            return if was_full { Err(response.error_code) } else { Ok(None) };
        }
        let is_withheld =
            response.responses.is_empty() && (was_full || response.throttle_time_ms > 0);
        self.id = response.session_id;
        let is_open = self.id != 0 && !(was_full && is_withheld);
        self.epoch = if is_open { self.epoch.checked_add(1).unwrap_or(1) } else { 0 };
        if is_withheld {
            return Ok(None);
        }
        if self.is_narrow() {
            self.changed = self.asked.iter().copied().collect();
        } else if was_full {
            self.changed = self.entries.keys().copied().collect();
        }
        self.turn += 1;
        let mut answers = Vec::new();
        for topic in response.responses {
            let name = self.names.get(&topic.topic_id).filter(|_| topic.topic.is_empty());
            for data in topic.partitions {
                let key = (name.unwrap_or(&topic.topic).clone(), data.partition_index);
                let Some(&id) = self.ids.get(&key) else { continue };
                let entry = self.entries.get_mut(&id).expect("each id has an entry");
                let (start, stable) = (data.log_start_offset, data.last_stable_offset);
                let marks = Marks { start, stable, end: data.high_watermark };
                let result = match data.error_code {
                    ErrorCode::None if marks.end < 0 => Err(ErrorCode::OffsetNotAvailable),
                    ErrorCode::None => Ok((marks, place::records(&data))),
                    code => Err(code),
                };
                entry.marks = result.is_ok().then_some(marks);
                if result.as_ref().is_ok_and(|(_, records)| place::has_batch(records)) {
                    entry.turn = self.turn;
                }
                self.changed.remove(&id);
                answers.push(Answer { id, wanted: entry.wanted.clone(), result });
            }
        }
        answers.extend(std::mem::take(&mut self.changed).into_iter().map(|id| {
            let Entry { wanted, marks, .. } = &self.entries[&id];
            let result = marks.filter(|_| !was_full).map(|marks| (marks, Bytes::new()));
            Answer { id, wanted: wanted.clone(), result: result.ok_or(place::UNANSWERED) }
        }));
        Ok(Some(answers))
    }
}

#[cfg(test)]
mod tests {
    use corelog_wire::messages::fetch::{FetchableTopicResponse, PartitionData};

    use super::*;

    fn wanted(index: i32, offset: i64) -> Option<Wanted> {
        let place = Place { topic: "t".into(), index, ..Place::default() };
        Some(Wanted { place, want: Want { offset, ..Want::default() }, bytes: 1 })
    }

    fn response(session_id: i32, indexes: &[i32]) -> FetchResponse {
        let topic = |&partition_index: &i32| FetchableTopicResponse {
            topic: "t".into(),
            partitions: vec![PartitionData { partition_index, ..Default::default() }],
            ..Default::default()
        };
        FetchResponse {
            session_id,
            responses: indexes.iter().map(topic).collect(),
            ..Default::default()
        }
    }

    #[test]
    fn after_too_large_a_response_partitions_take_turns_until_none_is_behind() {
        let mut session = Session::default();
        (0..4).for_each(|index| session.set(index as Id, wanted(index, 0)));
        session.narrow();
        for expected in [&[0, 1][..], &[2, 3], &[0, 1, 2, 3]] {
            session.widen();
            let request = session.request(0, 1);
            let asked = request.topics.iter().flat_map(|topic| &topic.partitions);
            assert_eq!(Vec::from_iter(asked.map(|one| one.partition)), expected);
            let answers = session.answers(response(0, expected)).unwrap().unwrap();
            assert!(answers.len() == expected.len() && answers.iter().all(|it| it.result.is_ok()));
        }
    }

    #[test]
    fn only_changes_are_sent_while_the_source_keeps_the_session() {
        let evicted =
            FetchResponse { error_code: ErrorCode::FetchSessionIdNotFound, ..response(0, &[]) };
        let throttled = FetchResponse { throttle_time_ms: 5, ..response(9, &[]) };
        // The second response; the partitions that it answers; the third request.
        for (second, answered, third) in [
            (response(9, &[]), Some(vec![1]), (9, 2, 0)),
            (response(9, &[0, 77]), Some(vec![0, 1]), (9, 2, 0)),
            (response(0, &[1]), Some(vec![1]), (0, 0, 2)),
            (evicted, None, (0, 0, 2)),
            (throttled, None, (9, 2, 1)),
        ] {
            let shape = |request: &FetchRequest| {
                let count = request.topics.iter().flat_map(|topic| &topic.partitions).count();
                (request.session_id, request.session_epoch, count)
            };
            let mut session = Session::default();
            (0..3).for_each(|index| session.set(index as Id, wanted(index, 0)));
            assert_eq!((shape(&session.request(0, 1)), session.version(18)), ((0, 0, 3), 12));
            session.answers(response(9, &[0, 1, 2])).unwrap();
            for (id, wanted) in [(0, wanted(0, 0)), (1, wanted(1, 5)), (2, None)] {
                session.set(id, wanted);
            }
            let request = session.request(0, 1);
            assert_eq!(shape(&request), (9, 1, 1));
            assert_eq!(request.forgotten_topics_data[0].partitions, [2]);
            let answers = session.answers(second).unwrap();
            assert_eq!(answers.map(|all| Vec::from_iter(all.iter().map(|one| one.id))), answered);
            assert_eq!(shape(&session.request(0, 1)), third);
        }
    }
}
