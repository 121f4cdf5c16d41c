//! The messages with which a log passes between two shards of one directory
//! (docs/design/placement.md).

use std::any::Any;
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

/// A message about the gates at which calls wait for handovers.
#[derive(Clone, Debug)]
pub enum GateMessage {
    /// To every shard, from the one that has these logs, with a number that grows.
    Close(Arc<[TopicPartition]>, Closure, u64),
    /// The reply, with that number. No call that the gates would hold follows it.
    Closed(u64),
    /// To every shard: the handovers for which this shard has closed these gates are over.
    Open(Arc<[TopicPartition]>, ShardId),
}

/// The calls that a gate holds. It holds no read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Closure {
    /// Clients' writes to transactions. The earlier ones may need markers before they can end.
    Transactions,
    /// All.
    All,
}

/// A step of one partition's handover.
#[derive(Clone, Debug)]
pub enum HandoverStep {
    /// To the next owner: serve this log.
    Log(Box<SettledLog>, LeaderEpoch, Receipt, Origin, Baggage),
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

/// The state that a log's leader and coordinator take to the next shard. Its type belongs to
/// higher layers.
#[derive(Clone, Debug)]
pub struct Baggage(Arc<dyn Any + Send + Sync>);

impl Baggage {
    pub(crate) fn pack<T: Any + Send + Sync>(contents: T) -> Baggage {
        Baggage(Arc::new(contents))
    }

    pub(crate) fn unpack<T: Any + Send + Sync>(self) -> T {
        let contents = self.0.downcast().expect("it was packed with this type");
        Arc::into_inner(contents).expect("a log is in one message")
    }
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
    /// Requests, a flush, an ISR change, transaction markers or a compaction have not ended.
    Busy,
}
