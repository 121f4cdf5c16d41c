//! Fetches records from the leaders of partitions.

use std::collections::BTreeMap;

use bytes::Bytes;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};

use super::cluster::{Cluster, Topic};
use super::connection::Connection;
use super::offsets::COMMITTED;
use crate::failure::{Failure, check};

/// How long a broker without records may wait for some.
const MAX_WAIT_MS: i32 = 500;
const MAX_BYTES: i32 = 32 << 20;
/// The first version in which a broker reports that its log diverges.
const DIVERGENCE_FROM: i16 = 12;

/// From where to read in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Start {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    /// The leader epoch of the record before it, for the detection of a truncation.
    pub(crate) last_epoch: Option<i32>,
}

/// The results of one fetch from each leader.
#[derive(Default)]
pub(crate) struct Fetched {
    pub(crate) partitions: Vec<(i32, PartitionData)>,
    /// Why some partitions are missing until their leaders are looked up again.
    pub(crate) outage: Option<Failure>,
}

/// Why there are no records.
pub(crate) enum Refusal {
    /// The log does not have the offset.
    OutOfRange,
    /// The log was truncated: its records of this leader epoch end at this offset.
    Diverged { epoch: i32, end: i64 },
    /// Another broker, or this one a little later, has them.
    ForNow(Failure),
    /// Nobody does.
    ForGood(Failure),
}

impl Cluster {
    /// One request to each leader, all at once; the answers by partition. More than `most` bytes of
    /// a partition are only in an answer that would have no whole batch else.
    pub(crate) fn fetch(
        &mut self,
        topic: &Topic,
        starts: Vec<Start>,
        most: i32,
        waits: bool,
    ) -> Result<Fetched, Failure> {
        let mut failures = Vec::new();
        let mut leaders: BTreeMap<i32, Vec<Start>> = BTreeMap::new();
        for start in starts {
            match topic.leader(start.partition) {
                Ok(leader) => leaders.entry(leader).or_default().push(start),
                Err(failure) => failures.push(failure),
            }
        }
        let (mut sent, may_diverge) = (Vec::new(), self.has_several_brokers());
        for (leader, starts) in leaders {
            let pending = self.broker(leader).and_then(|broker| {
                let has_epochs =
                    may_diverge && broker.version::<FetchRequest>()? >= DIVERGENCE_FROM;
                let max_wait_ms = if waits { MAX_WAIT_MS } else { 0 };
                broker.send(&FetchRequest {
                    max_wait_ms,
                    ..request(topic, &starts, most, has_epochs)
                })
            });
            match pending {
                Ok(pending) => sent.push((leader, pending)),
                Err(error) => failures.push(error.into()),
            }
        }
        let mut fetched = Fetched::default();
        for (leader, pending) in sent {
            match self.broker(leader)?.receive(pending) {
                Ok(response) => {
                    let what = || format!("fetch from `{}`", topic.name);
                    failures.extend(check(response.error_code, None, what).err());
                    let all = response.responses.into_iter().flat_map(|topic| topic.partitions);
                    fetched.partitions.extend(all.map(|data| (data.partition_index, data)));
                }
                Err(error) => failures.push(error.into()),
            }
        }
        for failure in failures {
            if !self.is_transient(&failure) {
                return Err(failure);
            }
            fetched.outage = Some(failure);
        }
        Ok(fetched)
    }
}

/// Committed batches of a broker's replica, leader or not (KIP-392).
pub(crate) fn committed_at(
    broker: &mut Connection,
    topic: &Topic,
    partition: i32,
    offset: i64,
) -> Result<PartitionData, Failure> {
    let request = request(topic, &[Start { partition, offset, last_epoch: None }], 4 << 20, false);
    let response = broker.call(&FetchRequest { isolation_level: COMMITTED, ..request })?;
    let what = || format!("fetch from `{}`", topic.name);
    check(response.error_code, None, what)?;
    let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    data.ok_or_else(|| Failure::NoAnswer { what: what() })
}

fn request(topic: &Topic, starts: &[Start], most: i32, has_epochs: bool) -> FetchRequest {
    let epoch = |epoch: Option<i32>| epoch.filter(|_| has_epochs).unwrap_or(-1);
    let partition = |start: &Start| FetchPartition {
        partition: start.partition,
        current_leader_epoch: epoch(
            topic.partition(start.partition).ok().and_then(|one| one.leader_epoch),
        ),
        fetch_offset: start.offset,
        last_fetched_epoch: epoch(start.last_epoch),
        partition_max_bytes: most,
        ..Default::default()
    };
    FetchRequest {
        min_bytes: 1,
        max_bytes: MAX_BYTES,
        topics: vec![FetchTopic {
            topic: topic.wire_name(),
            topic_id: topic.id,
            partitions: starts.iter().map(partition).collect(),
        }],
        ..Default::default()
    }
}

/// The batches in an answer.
pub(crate) fn records(
    topic: &Topic,
    partition: i32,
    answer: PartitionData,
) -> Result<Bytes, Refusal> {
    let what = || format!("partition {partition} of `{}`", topic.name);
    let PartitionData { error_code, records, diverging_epoch: diverging, .. } = answer;
    match (error_code, check(error_code, None, what)) {
        (ErrorCode::OffsetOutOfRange, _) => Err(Refusal::OutOfRange),
        (code, Err(failure)) if code.retriable() => Err(Refusal::ForNow(failure)),
        (_, Err(failure)) => Err(Refusal::ForGood(failure)),
        _ if diverging.end_offset >= 0 => {
            Err(Refusal::Diverged { epoch: diverging.epoch, end: diverging.end_offset })
        }
        (_, Ok(())) => {
            let bytes = records.as_ref().and_then(|records| records.as_bytes());
            Ok(bytes.cloned().unwrap_or_default())
        }
    }
}
