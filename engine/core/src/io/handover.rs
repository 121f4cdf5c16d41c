//! The messages with which a log passes between two shards of one directory
//! (docs/design/placement.md).

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::id::{LeaderEpoch, ShardId, TopicPartition};
use crate::log::{Life, SettledLog};

/// A message about handovers.
#[derive(Clone, Debug)]
pub enum HandoverMessage {
    /// To every shard: the sender serves these partitions although it does not own them.
    Detour(Arc<[TopicPartition]>),
    /// To every shard: it no longer does.
    EndDetour(Arc<[TopicPartition]>),
    /// A step of one partition's handover.
    Step {
        /// The partition.
        partition: TopicPartition,
        /// The metadata version that the receiver must have applied first.
        version: u64,
        /// The step.
        step: HandoverStep,
    },
}

/// A step of one partition's handover.
#[derive(Clone, Debug)]
pub enum HandoverStep {
    /// To the next owner: serve this log.
    Log(Box<SettledLog>, LeaderEpoch, Receipt),
    /// To the previous owner: its manifest no longer needs the log.
    Recorded(Receipt),
    /// To the default owner: the log and its files are removed, so it may create another.
    Removed(Option<Life>),
}

/// Identifies one handover among those of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Receipt(pub(crate) u64);

/// A pin that does not have its full effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PinNotice {
    /// No shard of the sender's directory runs on a core of this topic.
    NoShard(Arc<str>),
    /// All shards of the sender's directory run on pinned cores.
    NoFreeShard,
    /// This partition stays on the sender for now.
    Delayed(TopicPartition, Delay),
}

/// The reason why a log is not handed over yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delay {
    /// A write has failed for lack of space.
    DiskFull,
    /// The partition, or a shard of its directory, is offline.
    Offline,
    /// It is being moved to another directory.
    Moving,
    /// Acknowledgements, an ISR change, transaction markers or a compaction have not ended.
    Busy,
}

/// The partitions that are served by another shard than their owner, with that shard.
#[derive(Debug, Default)]
pub(crate) struct Detours(BTreeSet<(TopicPartition, ShardId)>);

impl Detours {
    /// Two shards may claim a partition until the end of one's detour has arrived.
    pub(crate) fn shard_of(&self, partition: TopicPartition) -> Option<ShardId> {
        if self.0.is_empty() {
            return None;
        }
        let claims = (partition, ShardId(0))..=(partition, ShardId(u16::MAX));
        self.0.range(claims).next().map(|(_, shard)| *shard)
    }

    pub(crate) fn add(&mut self, shard: ShardId, partitions: &[TopicPartition]) {
        self.0.extend(partitions.iter().map(|partition| (*partition, shard)));
    }

    pub(crate) fn remove(&mut self, shard: ShardId, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.0.remove(&(*partition, shard));
        }
    }
}
