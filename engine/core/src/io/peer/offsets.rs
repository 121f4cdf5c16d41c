//! Questions for the ends of other brokers' logs.

use crate::id::{LeaderEpoch, Timestamp};
use crate::transaction::state::PartitionName;

/// One partition of a ListOffsets request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetQuestion {
    /// The partition.
    pub partition: PartitionName,
    /// The current leader epoch.
    pub epoch: LeaderEpoch,
    /// The offset that is asked for.
    pub bound: LogBound,
}

/// An offset of a log. One request asks for offsets of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogBound {
    /// The log start offset.
    Start,
    /// The first offset on the leader's disk.
    LocalStart,
    /// The log end offset.
    End,
    /// The high watermark. A request that asks for one is sent as a consumer's.
    HighWatermark,
    /// The first record whose timestamp is this or later. Without one the offset is not available.
    At(Timestamp),
    /// The end of a leader epoch. The request is sent as OffsetForLeaderEpoch.
    EpochEnd(LeaderEpoch),
}
