//! When an append is acknowledged, and who retries it.

/// The `acks` of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// 0: as [`Acks::Leader`], but the producer cannot retry, so the batch's home does. All batches
    /// of a request have this or none, and none is part of a transaction.
    None {
        /// Set by the home: whether an earlier such batch of the partition is unanswered.
        is_pipelined: bool,
    },
    /// 1: the batch is durable on the leader.
    Leader,
    /// -1: the batch is below the high watermark.
    All,
}
