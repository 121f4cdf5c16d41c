//! A partition's name in one cluster, and the requests that both clusters get.

use std::collections::HashMap;

use bytes::Bytes;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use corelog_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

/// The last version of Fetch that has topic names.
pub(super) const FETCH_BY_NAME: i16 = 12;
/// Stands for the error of a partition that a response lacks.
pub(super) const UNANSWERED: ErrorCode = ErrorCode::UnknownServerError;

/// A partition for as long as this node leads it. No number is used twice.
pub(super) type Id = u64;

/// A partition, and its leader's epoch or -1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) topic: Str,
    pub(super) topic_id: Uuid,
    pub(super) index: i32,
    pub(super) epoch: i32,
}

impl Place {
    pub(super) fn key(&self) -> (Str, i32) {
        (self.topic.clone(), self.index)
    }
}

/// Makes a request's topic of each run of partitions.
pub(super) fn by_topic<'a, P, T>(
    partitions: impl IntoIterator<Item = (&'a Place, P)>,
    topic: impl Fn(Str, Uuid, Vec<P>) -> T,
) -> Vec<T> {
    let mut runs: Vec<(&Place, Vec<P>)> = Vec::new();
    for (place, partition) in partitions {
        match runs.last_mut() {
            Some((last, run)) if last.topic == place.topic && last.topic_id == place.topic_id => {
                run.push(partition);
            }
            _ => runs.push((place, vec![partition])),
        }
    }
    runs.into_iter().map(|(place, run)| topic(place.topic.clone(), place.topic_id, run)).collect()
}

/// Asks for so many bytes from each offset on.
pub(super) fn fetch_topics<'a>(
    wanted: impl IntoIterator<Item = (&'a Place, i64, usize)>,
) -> Vec<FetchTopic> {
    let partitions = wanted.into_iter().map(|(place, fetch_offset, bytes)| {
        let partition = FetchPartition {
            partition: place.index,
            current_leader_epoch: place.epoch,
            fetch_offset,
            partition_max_bytes: i32::try_from(bytes).unwrap_or(i32::MAX),
            ..Default::default()
        };
        (place, partition)
    });
    by_topic(partitions, |topic, topic_id, partitions| FetchTopic { topic, topic_id, partitions })
}

pub(super) fn records(answer: &PartitionData) -> Bytes {
    answer.records.as_ref().and_then(|records| records.as_bytes()).cloned().unwrap_or_default()
}

pub(super) fn offsets_request(places: &[Place], timestamp: i64) -> ListOffsetsRequest {
    let partitions = places.iter().map(|place| {
        let (partition_index, current_leader_epoch) = (place.index, place.epoch);
        (place, ListOffsetsPartition { partition_index, current_leader_epoch, timestamp })
    });
    let topics = by_topic(partitions, |name, _, partitions| ListOffsetsTopic { name, partitions });
    ListOffsetsRequest { replica_id: -1, topics, timeout_ms: 5_000, ..Default::default() }
}

/// Each place's start and end, from the responses for the earliest and the latest offsets.
pub(super) fn bounds(
    places: &[Place],
    responses: [ListOffsetsResponse; 2],
) -> Vec<Result<(i64, i64), ErrorCode>> {
    let [starts, ends] = responses.map(|response| {
        let mut listed = HashMap::new();
        for topic in response.topics {
            for one in topic.partitions {
                listed.insert(
                    (topic.name.clone(), one.partition_index),
                    (one.error_code, one.offset),
                );
            }
        }
        move |place: &Place| match listed.get(&place.key()) {
            Some(&(ErrorCode::None, offset @ 0..)) => Ok(offset),
            Some((ErrorCode::None, _)) | None => Err(UNANSWERED),
            Some(&(code, _)) => Err(code),
        }
    });
    places.iter().map(|place| Ok((starts(place)?, ends(place)?))).collect()
}

/// Whether fetched bytes of any format begin with a whole batch.
pub(super) fn has_batch(records: &[u8]) -> bool {
    let length = records.get(8..).and_then(|rest| rest.first_chunk());
    length.is_some_and(|length| records.len() - 12 >= u32::from_be_bytes(*length) as usize)
}
