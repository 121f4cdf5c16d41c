//! Questions for the ends of other brokers' logs.

use crate::id::LeaderEpoch;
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

/// An end of a log.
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
}
