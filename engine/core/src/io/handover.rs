//! The messages with which a log passes between two shards of one directory
//! (docs/design/placement.md).

use std::sync::Arc;

use crate::id::{LeaderEpoch, ShardId, TopicPartition};
use crate::log::{Life, SettledLog};

/// Milliseconds after which an order lapses if its handover has not begun.
pub const ORDER_MS: u64 = 5_000;

/// A message about handovers.
#[derive(Clone, Debug)]
pub enum HandoverMessage {
    /// To the owner: move a log to another shard. It replaces an earlier order. A shard ignores it
    /// unless it has the log, and the placement [allows](crate::placement::Placement::allows) it.
    Order {
        /// The partition.
        partition: TopicPartition,
        /// Its next owner.
        to: ShardId,
    },
    /// To every shard: the sender has these logs, and is not their default owner.
    Claim(Arc<[TopicPartition]>),
    /// To every shard: it no longer has them.
    Release(Arc<[TopicPartition]>),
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
    Log(Box<SettledLog>, LeaderEpoch, Receipt, Origin),
    /// To the previous owner: its manifest no longer needs the log.
    Recorded(Receipt),
    /// To the default owner: the log and its files are removed, so it may create another.
    Removed(Option<Life>),
}

/// Whose a log is that passes between shards, and why it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The receiver no longer knows this one if the topic is deleted meanwhile.
    pub(crate) default_owner: ShardId,
    /// Whether an order sends it, and not the pins.
    pub(crate) is_ordered: bool,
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
