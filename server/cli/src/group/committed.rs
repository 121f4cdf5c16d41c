//! The committed offsets of a group.

use std::collections::BTreeMap;

use corelog_core::id::Timestamp;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponse, OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
};
use corelog_wire::text::Str;
use corelog_wire::uuid::Uuid;

use crate::bulk::for_each_name;
use crate::client::{Cluster, Connection, Topic};
use crate::failure::{Failure, check};

/// The first version that asks for several groups.
const SEVERAL_FROM: i16 = 8;

/// The offset of the next record to read, by topic and partition.
pub(crate) type Committed = BTreeMap<(String, i32), i64>;

/// The names of topics by their ids.
pub(crate) struct TopicNames<'a>(BTreeMap<[u8; 16], &'a str>);

impl TopicNames<'_> {
    pub(crate) fn new(topics: &[Topic]) -> TopicNames<'_> {
        TopicNames(topics.iter().map(|topic| (topic.id.0, &*topic.name)).collect())
    }
}

/// The lag in records. A log may have lost its end.
pub(super) fn records_behind(committed: i64, latest: i64) -> i64 {
    latest.saturating_sub(committed).max(0)
}

/// The lag in seconds, from the time of the oldest unread record. A producer's clock may be ahead.
pub(super) fn seconds_behind(since: Timestamp, now: Timestamp) -> i64 {
    now.0.saturating_sub(since.0).max(0) / 1000
}

/// All that a group has committed, nothing of a group that is not there. Topics that the answer
/// names by their ids are only in it if they are in `topics`.
pub(super) fn find(
    cluster: &mut Cluster,
    group: &str,
    topics: &[Topic],
) -> Result<Committed, Failure> {
    let (request, names) = (|version| request(group, version), TopicNames::new(topics));
    cluster.ask_coordinator(group, request, |response| committed(group, &names, response))
}

/// The offsets in one topic with their metadata, by partition.
pub(super) fn with_metadata(
    cluster: &mut Cluster,
    group: &str,
    topic: &Topic,
) -> Result<BTreeMap<i32, (i64, String)>, Failure> {
    let names = TopicNames::new(std::slice::from_ref(topic));
    let entry =
        |offset, metadata: Option<Str>| (offset, metadata.map(String::from).unwrap_or_default());
    let take = |response| entries(group, &names, response, entry);
    let all = cluster.ask_coordinator(group, |version| request(group, version), take)?;
    let own = all.into_iter().filter(|((name, _), _)| *name == topic.name);
    Ok(own.map(|((_, partition), entry)| (partition, entry)).collect())
}

/// As [`find`] for each of these groups, from their coordinator, in one request if it can.
pub(crate) fn find_all(
    broker: &mut Connection,
    groups: &[&str],
    names: &TopicNames<'_>,
) -> Result<Vec<Result<Committed, Failure>>, Failure> {
    let version = broker.version::<OffsetFetchRequest>()?;
    if version < SEVERAL_FROM {
        let one = |group: &&str| -> Result<_, Failure> {
            Ok(committed(group, names, broker.call(&request(group, version))?))
        };
        return groups.iter().map(one).collect();
    }
    let wanted = groups.iter().flat_map(|group| request(group, version).groups).collect();
    let response = broker.call(&OffsetFetchRequest { groups: wanted, ..Default::default() })?;
    let name_of = |entry: &OffsetFetchResponseGroup| entry.group_id.to_string();
    Ok(for_each_name(groups, response.groups, name_of, |group, entry| {
        let entry = entry.ok_or_else(|| Failure::NoAnswer { what: "a group".to_owned() })?;
        committed(group, names, OffsetFetchResponse { groups: vec![entry], ..Default::default() })
    }))
}

/// Without topics, all are meant.
fn request(group: &str, version: i16) -> OffsetFetchRequest {
    let group_id = Str::from(group);
    match version {
        SEVERAL_FROM.. => {
            let group = OffsetFetchRequestGroup { group_id, topics: None, ..Default::default() };
            OffsetFetchRequest { groups: vec![group], ..Default::default() }
        }
        _ => OffsetFetchRequest { group_id, topics: None, ..Default::default() },
    }
}

fn committed(
    group: &str,
    names: &TopicNames<'_>,
    response: OffsetFetchResponse,
) -> Result<Committed, Failure> {
    entries(group, names, response, |offset, _| offset)
}

fn entries<T>(
    group: &str,
    names: &TopicNames<'_>,
    response: OffsetFetchResponse,
    entry: impl Fn(i64, Option<Str>) -> T,
) -> Result<BTreeMap<(String, i32), T>, Failure> {
    let mut found = BTreeMap::new();
    let code = response.groups.first().map_or(response.error_code, |group| group.error_code);
    if code == ErrorCode::GroupIdNotFound {
        return Ok(found);
    }
    check(code, None, || format!("offsets of group `{group}`"))?;
    let newer = response.groups.into_iter().flat_map(|group| group.topics);
    let newer = newer.map(|topic| (topic.name, topic.topic_id, topic.partitions));
    let older = response.topics.into_iter().map(|topic| (topic.name, Uuid::ZERO, topic.partitions));
    for (topic, id, partitions) in older.chain(newer) {
        let Some(topic) = name(topic, id, &names.0) else { continue };
        for OffsetFetchResponsePartition {
            partition_index,
            committed_offset,
            metadata,
            error_code,
            ..
        } in partitions
        {
            check(error_code, None, || {
                format!("offset of group `{group}` in partition {partition_index} of `{topic}`")
            })?;
            if committed_offset >= 0 {
                found.insert((topic.clone(), partition_index), entry(committed_offset, metadata));
            }
        }
    }
    Ok(found)
}

fn name(topic: Str, id: Uuid, names: &BTreeMap<[u8; 16], &str>) -> Option<String> {
    match id.is_zero() {
        true => Some(String::from(topic)),
        false => names.get(&id.0).map(|name| (*name).to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use corelog_wire::header::encode_request;
    use corelog_wire::messages::offset_fetch::{
        OffsetFetchResponseTopic, OffsetFetchResponseTopics,
    };

    fn partitions() -> Vec<OffsetFetchResponsePartition> {
        let partition = |partition_index, committed_offset| OffsetFetchResponsePartition {
            partition_index,
            committed_offset,
            ..Default::default()
        };
        vec![partition(0, 7), partition(1, -1), partition(2, 0)]
    }

    fn found(response: OffsetFetchResponse) -> Result<Committed, Failure> {
        let topic = |name: &str, id| Topic {
            name: name.to_owned(),
            id: Uuid([id; 16]),
            internal: false,
            partitions: Vec::new(),
        };
        committed("g", &TopicNames::new(&[topic("other", 1), topic("t", 2)]), response)
    }

    fn group(group: OffsetFetchResponseGroup) -> OffsetFetchResponse {
        OffsetFetchResponse { groups: vec![group], ..Default::default() }
    }

    fn topic(name: &str, id: u8) -> OffsetFetchResponseTopics {
        let (name, topic_id) = (name.into(), Uuid([id; 16]));
        OffsetFetchResponseTopics { name, topic_id, partitions: partitions() }
    }

    #[test]
    fn every_version_but_the_first_can_ask_for_everything() {
        for version in 2..=10 {
            let frame = encode_request(version, 0, None, &request("name", version));
            let bytes = frame.expect("encodes").into_bytes().expect("no holes");
            assert!(bytes.windows(4).any(|bytes| bytes == b"name"), "version {version}");
        }
    }

    #[test]
    fn topics_are_named_or_have_ids() {
        let old = OffsetFetchResponseTopic { name: "t".into(), partitions: partitions() };
        let old = OffsetFetchResponse { topics: vec![old], ..Default::default() };
        let named = OffsetFetchResponseGroup { topics: vec![topic("t", 0)], ..Default::default() };
        // One of them has been deleted since.
        let topics = vec![topic("", 9), topic("", 2)];
        let by_id = OffsetFetchResponseGroup { topics, ..Default::default() };
        let expected = Committed::from([(("t".to_owned(), 0), 7), (("t".to_owned(), 2), 0)]);
        for response in [old, group(named), group(by_id)] {
            assert_eq!(found(response).expect("committed"), expected);
        }
    }

    #[test]
    fn a_group_that_is_not_there_has_committed_nothing() {
        let answer = |error_code| {
            found(group(OffsetFetchResponseGroup { error_code, ..Default::default() }))
        };
        assert_eq!(answer(ErrorCode::GroupIdNotFound).expect("nothing"), Committed::new());
        let text = answer(ErrorCode::GroupAuthorizationFailed).expect_err("refused").to_string();
        assert!(text.starts_with("offsets of group `g`: "), "{text}");
        let mut topic = topic("t", 0);
        topic.partitions[1].error_code = ErrorCode::UnstableOffsetCommit;
        let one = OffsetFetchResponseGroup { topics: vec![topic], ..Default::default() };
        let text = found(group(one)).expect_err("refused").to_string();
        assert!(text.starts_with("offset of group `g` in partition 1 of `t`: "), "{text}");
    }
}
