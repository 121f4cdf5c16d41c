//! Fetches records from the leaders of partitions.

use std::collections::BTreeMap;

use corelog_wire::messages::fetch::{FetchRequest, PartitionData};

use super::cluster::Cluster;
use crate::connection::Connection;
use crate::failure::{Failure, Fault, check};
use crate::fetch::{Start, wanted};
use crate::isolation::Isolation::ReadCommitted;
use crate::topic::Topic;

/// How long a broker without records may wait for some.
const MAX_WAIT_MS: i32 = 500;
const MAX_BYTES: i32 = 32 << 20;
/// The first version in which a broker reports that its log diverges.
const DIVERGENCE_FROM: i16 = 12;

/// The results of one fetch from each leader.
pub struct Fetched<E> {
    /// The response of each partition.
    pub partitions: Vec<(i32, PartitionData)>,
    /// Why some partitions are missing until their leaders are looked up again.
    pub outage: Option<E>,
}

impl<E: Fault> Cluster<E> {
    /// One request to each leader, all at once; the answers by partition. More than `most` bytes of
    /// a partition are only in an answer that would have no whole batch else. The same holds
    /// for more than `total` bytes of all leaders.
    pub fn fetch(
        &mut self,
        topic: &Topic,
        starts: Vec<Start>,
        most: i32,
        total: i32,
        waits: bool,
    ) -> Result<Fetched<E>, E> {
        self.fetch_as(topic, starts, (most, total), waits, false)
    }

    /// A [`fetch`](Self::fetch) that waits, and that Corelog does not count as a use of the topic.
    pub fn probe(&mut self, topic: &Topic, starts: Vec<Start>, most: i32) -> Result<Fetched<E>, E> {
        self.fetch_as(topic, starts, (most, i32::MAX), true, true)
    }

    fn fetch_as(
        &mut self,
        topic: &Topic,
        starts: Vec<Start>,
        (most, total): (i32, i32),
        waits: bool,
        is_probe: bool,
    ) -> Result<Fetched<E>, E> {
        let mut failures: Vec<Failure> = Vec::new();
        let mut leaders: BTreeMap<i32, Vec<Start>> = BTreeMap::new();
        for start in starts {
            match topic.leader(start.partition) {
                Ok(leader) => leaders.entry(leader).or_default().push(start),
                Err(failure) => failures.push(failure),
            }
        }
        let (mut sent, may_diverge) = (Vec::new(), self.has_several_brokers());
        let max_bytes = MAX_BYTES.min(total / i32::try_from(leaders.len()).unwrap_or(1).max(1));
        let isolation_level = self.isolation as i8;
        for (leader, starts) in leaders {
            let pending = self.broker(leader).and_then(|broker| {
                let has_epochs =
                    may_diverge && broker.version::<FetchRequest>()? >= DIVERGENCE_FROM;
                let max_wait_ms = if waits { MAX_WAIT_MS } else { 0 };
                broker.send(&FetchRequest {
                    max_wait_ms,
                    max_bytes,
                    isolation_level,
                    is_probe,
                    ..request(topic, &starts, most, has_epochs)
                })
            });
            match pending {
                Ok(pending) => sent.push((leader, pending)),
                Err(error) => failures.push(error.into()),
            }
        }
        let mut fetched = Fetched { partitions: Vec::new(), outage: None };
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
        for failure in failures.into_iter().map(E::from) {
            if !self.is_transient(&failure) {
                return Err(failure);
            }
            fetched.outage = Some(failure);
        }
        Ok(fetched)
    }
}

/// Committed batches of a broker's replica, leader or not (KIP-392).
pub fn committed_at(
    broker: &mut Connection,
    topic: &Topic,
    partition: i32,
    offset: i64,
) -> Result<PartitionData, Failure> {
    let request = request(topic, &[Start { partition, offset, last_epoch: None }], 4 << 20, false);
    let response = broker.call(&FetchRequest {
        isolation_level: ReadCommitted as i8,
        is_probe: true,
        ..request
    })?;
    let what = || format!("fetch from `{}`", topic.name);
    check(response.error_code, None, what)?;
    let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    data.ok_or_else(|| Failure::NoAnswer { what: what() })
}

fn request(topic: &Topic, starts: &[Start], most: i32, has_epochs: bool) -> FetchRequest {
    FetchRequest {
        min_bytes: 1,
        max_bytes: MAX_BYTES,
        topics: vec![wanted(topic, starts, most, has_epochs)],
        ..Default::default()
    }
}
