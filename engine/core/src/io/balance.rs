//! The messages of the balancer (docs/design/balancing.md). It moves logs with
//! [`HandoverMessage::Order`](crate::io::handover::HandoverMessage::Order).

use crate::id::ShardId;
use crate::placement::load::{ConnectionId, Report};

/// A message to or from the balancer, which is on shard 0.
#[derive(Clone, Debug)]
pub enum BalanceMessage {
    /// The sender's load in a round.
    Report(Box<Report>),
    /// Does nothing but wake the receiver, whose driver then finds that a round has begun.
    Wake,
    /// This connection of the receiver is to move to that shard.
    Handoff(ConnectionId, ShardId),
}
