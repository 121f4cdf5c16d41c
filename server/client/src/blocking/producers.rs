//! Which producers partitions remember.

use std::collections::BTreeMap;

use corelog_wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, ProducerState, TopicRequest,
};

use super::cluster::Cluster;
use crate::connection::Connection;
use crate::failure::{Failure, Fault, check};
use crate::topic::Topic;

/// By partition.
pub type Producers = BTreeMap<i32, Vec<ProducerState>>;

impl<E: Fault> Cluster<E> {
    /// Who has written to these partitions, and may have a transaction open there.
    pub fn producers(&mut self, topic: &Topic, partitions: &[i32]) -> Result<Producers, E> {
        let mut found = Producers::new();
        self.ask_leaders(topic, partitions, |broker, partitions| {
            found.extend(producers_at(broker, topic, partitions)?);
            Ok(())
        })?;
        Ok(found)
    }
}

/// The same from one leader, without a retry.
pub fn producers_at(
    leader: &mut Connection,
    topic: &Topic,
    partitions: &[i32],
) -> Result<Producers, Failure> {
    let topics =
        vec![TopicRequest { name: topic.wire_name(), partition_indexes: partitions.to_vec() }];
    let mut found = Producers::new();
    take(topic, leader.call(&DescribeProducersRequest { topics })?, &mut found)?;
    Ok(found)
}

fn take(
    topic: &Topic,
    response: DescribeProducersResponse,
    found: &mut Producers,
) -> Result<(), Failure> {
    for partition in response.topics.into_iter().flat_map(|topic| topic.partitions) {
        let index = partition.partition_index;
        check(partition.error_code, partition.error_message, || {
            format!("producers of partition {index} of `{}`", topic.name)
        })?;
        found.insert(index, partition.active_producers);
    }
    Ok(())
}
