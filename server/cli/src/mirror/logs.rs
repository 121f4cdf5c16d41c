//! The ends and open transactions of local logs, from their leaders. No copier takes part.

use std::collections::BTreeMap;

use corelog_console::FailureKind;
use corelog_wire::error_code::ErrorCode;
use serde::Serialize;

use super::ask;
use super::topics::{Marks, marks_at};
use crate::bulk::offsets::{End, Offsets, request};
use crate::bulk::{PARTITIONS_PER_REQUEST, PartitionKey, all_partitions, by_topic, position};
use crate::client::{Cluster, Connection, Topic, producers_at, topics_at};
use crate::cluster::nodes::BULK;
use crate::failure::Failure;

/// An open transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Open {
    pub(super) topic: String,
    pub(super) partition: i32,
    pub(super) start_offset: i64,
    /// Null without the right to read the topic. Only the oldest transaction is known then.
    pub(super) producer_id: Option<i64>,
}

/// A topic, as the brokers that respond see it.
#[derive(Clone, Debug, Default)]
pub(super) struct TopicLogs {
    /// From each broker that knows the topic.
    pub(super) marks: Vec<Marks>,
    /// Each partition's high watermark, if a leader has reported one.
    pub(super) ends: Vec<Option<i64>>,
    pub(super) open: Vec<Open>,
}

/// By the topic's name.
pub(super) type Logs = BTreeMap<String, TopicLogs>;

pub(super) fn read(
    cluster: &mut Cluster,
    is_wanted: impl Fn(&str, &Marks) -> bool + Sync,
) -> Result<Logs, Failure> {
    let parts = ask::each(cluster, BULK, |node, broker| read_at(node, broker, &is_wanted))?;
    let mut logs = Logs::new();
    for (name, part) in parts.into_values().flatten().flatten() {
        let topic = logs.entry(name).or_default();
        topic.ends.resize(topic.ends.len().max(part.ends.len()), None);
        topic.ends.iter_mut().zip(part.ends).for_each(|(end, other)| *end = other.max(*end));
        topic.marks.extend(part.marks);
        topic.open.extend(part.open);
    }
    Ok(logs)
}

/// The marks come first, so the ends are from a time when the broker had applied those marks.
fn read_at(
    node: i32,
    broker: &mut Connection,
    is_wanted: &impl Fn(&str, &Marks) -> bool,
) -> Result<Logs, Failure> {
    let mut topics = topics_at(broker, None)?;
    let marked = marks_at(broker, &topics)?;
    topics.retain(|one| marked.get(&one.name).is_some_and(|marks| is_wanted(&one.name, marks)));
    let mut led = Vec::from_iter(all_partitions(&topics));
    led.retain(|(at, index)| topics[*at].leader(*index).is_ok_and(|leader| leader == node));
    let ends = offsets(broker, &topics, &led, End::Latest)?;
    let stable = offsets(broker, &topics, &led, End::Stable)?;
    let mut logs = Logs::new();
    for (at, topic) in topics.iter().enumerate() {
        let ends = topic.partitions.iter().map(|one| ends.get(&(at, one.index)).copied()).collect();
        let marks = vec![marked[&topic.name].clone()];
        logs.insert(topic.name.clone(), TopicLogs { marks, ends, open: Vec::new() });
    }
    led.retain(|key| stable.get(key).zip(ends.get(key)).is_some_and(|(stable, end)| stable < end));
    for (topic, indexes) in by_topic(&topics, &led) {
        let at = position(&topics, &topic.name).expect("the topic is from this list");
        let open = open_at(broker, topic, &indexes, |index| stable[&(at, index)])?;
        logs.entry(topic.name.clone()).or_default().open = open;
    }
    Ok(logs)
}

fn offsets(
    broker: &mut Connection,
    topics: &[Topic],
    led: &[PartitionKey],
    end: End,
) -> Result<Offsets, Failure> {
    let mut found = Offsets::new();
    for some in led.chunks(PARTITIONS_PER_REQUEST) {
        for topic in broker.call(&request(topics, some, end))?.topics {
            let Some(at) = position(topics, &topic.name) else { continue };
            let known = topic.partitions.iter().filter(|one| one.error_code == ErrorCode::None);
            found.extend(known.map(|one| ((at, one.partition_index), one.offset)));
        }
    }
    Ok(found)
}

fn open_at(
    broker: &mut Connection,
    topic: &Topic,
    indexes: &[i32],
    stable: impl Fn(i32) -> i64,
) -> Result<Vec<Open>, Failure> {
    let open = |partition, start_offset, producer_id| Open {
        topic: topic.name.clone(),
        partition,
        start_offset,
        producer_id,
    };
    let producers = match producers_at(broker, topic, indexes).map_err(Failure::from) {
        Err(denial) if denial.kind() == FailureKind::Denied => {
            return Ok(indexes.iter().map(|index| open(*index, stable(*index), None)).collect());
        }
        producers => producers?,
    };
    let mut found = Vec::new();
    for (index, producers) in producers {
        for one in producers.iter().filter(|one| one.current_txn_start_offset >= 0) {
            found.push(open(index, one.current_txn_start_offset, Some(one.producer_id)));
        }
    }
    Ok(found)
}
