//! The records that hold and release the leader of a tiered partition. A held leader may lack
//! records that the store has. The mark is the partition's [`LeaderRecovery`].

use crate::id::{LeaderEpoch, TopicPartition};
use crate::metadata::image::{Image, Topic, tiered};
use crate::metadata::record::{
    BrokerId, HoldReason, LeaderRecovery, PartitionChange, PartitionRecord, Record,
};

/// Makes a change hold the leader, if the partition is tiered.
pub fn mark(image: &Image, change: &mut PartitionChange, recovery: LeaderRecovery) {
    if tiered::has_remote_log(image, change.topic) {
        change.replicas.get_or_insert_default().recovery = Some(recovery);
    }
}

/// Holds the leader of `epoch` in a new epoch of at least `least`. `None` if that epoch is over,
/// or if the partition is not tiered.
pub(super) fn hold(
    image: &Image,
    partition: TopicPartition,
    epoch: LeaderEpoch,
    least: LeaderEpoch,
) -> Option<Record> {
    let mut state = next_epoch(image, partition, epoch)?;
    state.leader_epoch = state.leader_epoch.max(least);
    if least == LeaderEpoch(0) {
        state.recovery = LeaderRecovery::Held(HoldReason::Reclaimed);
    } else if !state.recovery.is_recovering() {
        state.recovery = LeaderRecovery::Held(HoldReason::LostFiles);
    }
    tiered::has_remote_log(image, partition.topic).then_some(Record::Partition(state))
}

/// Releases the held leader of `epoch`, in a new epoch that starts at the recovered log's end.
#[must_use]
pub fn release(image: &Image, partition: TopicPartition, epoch: LeaderEpoch) -> Option<Record> {
    let mut state = next_epoch(image, partition, epoch)?;
    state.recovery = released(&state.replicas);
    tiered::is_held(image, partition).then_some(Record::Partition(state))
}

fn released(replicas: &[BrokerId]) -> LeaderRecovery {
    if replicas.len() > 1 { LeaderRecovery::Released } else { LeaderRecovery::Recovered }
}

/// No other replica stays eligible, since only the leader's log is compared with the store.
fn next_epoch(
    image: &Image,
    partition: TopicPartition,
    epoch: LeaderEpoch,
) -> Option<PartitionRecord> {
    let topic = image.topic_by_id(partition.topic).filter(|_| image.has(partition))?;
    let state = topic.state(partition.index);
    if state.leader == BrokerId::NONE || state.leader_epoch != epoch {
        return None;
    }
    Some(PartitionRecord {
        isr: vec![state.leader],
        eligible_leaders: None,
        leader_epoch: epoch.next(),
        partition_epoch: state.partition_epoch.saturating_add(1),
        ..state
    })
}

/// For a topic whose tiering is turned on or off. Earlier unclean elections then hold no leader,
/// and a hold ends with a new epoch.
pub(super) fn clear_marks(topic: &Topic) -> impl Iterator<Item = Record> {
    topic.partitions_from(0).filter_map(|partition| {
        let state = topic.partition(partition.index).filter(|it| it.recovery.is_recovering())?;
        let mut change = PartitionChange::of(topic.id, partition.index);
        change.replicas.get_or_insert_default().recovery = Some(released(state.replicas));
        change.leader = tiered::is_tiered(topic).then_some(state.leader);
        Some(Record::PartitionChange(change))
    })
}
