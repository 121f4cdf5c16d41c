//! Leader epochs of a start: each partition gets the next one, so that records of two lives of the
//! broker never share an epoch, and a reader learns when records that it has read are lost
//! (KIP-320). Where Kafka fences a broker that comes back, and unfences it, which raises all epochs
//! by two, one record for each partition is enough here.

use crate::id::{LeaderEpoch, TopicPartition};
use crate::metadata::image::{Image, tiered};
use crate::metadata::placer::first_state;
use crate::metadata::record::{Broker, PartitionChange, Record};

/// A record for each partition that exists.
pub(super) fn decide(
    broker: Broker,
    image: &Image,
    wanted: &[(TopicPartition, LeaderEpoch)],
) -> Vec<Record> {
    wanted.iter().filter_map(|(one, least)| next_epoch(broker, image, *one, *least)).collect()
}

/// The record that gives a partition its next epoch. It has the whole state if that epoch is below
/// `least`, or if the replica has a former `node.id` of the broker.
fn next_epoch(
    broker: Broker,
    image: &Image,
    partition: TopicPartition,
    least: LeaderEpoch,
) -> Option<Record> {
    let TopicPartition { topic: id, index } = partition;
    let topic = image.topic_by_id(id).filter(|topic| index.0 < topic.partitions)?;
    let epochs = topic.epochs(index);
    if least <= epochs.leader.next() && topic.replicas(index).any(|(id, _)| id == broker.id) {
        let leader = Some(broker.id);
        let change = PartitionChange { leader, ..PartitionChange::of(id, index) };
        return Some(Record::PartitionChange(change));
    }
    let directory = topic.directory(index).unwrap_or(broker.directory);
    let mut state = first_state(Broker { directory, ..broker }, id, index);
    state.leader_epoch = epochs.leader.next().max(least);
    state.partition_epoch = epochs.partition.saturating_add(1);
    if tiered::is_held(image, partition) {
        state.recovery = topic.state(index).recovery;
    }
    Some(Record::Partition(state))
}
