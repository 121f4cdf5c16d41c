//! Messages about the resources of compaction and moves that belong to the whole broker: the key
//! buffer, free disk space and the I/O rates. The lender on shard 0 hands them out.

/// From a shard to the lender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToLender {
    /// Requests a loan for one compaction. A shard has at most one request or loan.
    Borrow(LoanRequest),
    /// All keys are known, and the loan shrinks to so many bytes.
    Shrink(u64),
    /// The compaction has ended, and its keys are freed.
    Return,
    /// The shard has partitions to move to another directory.
    MovesStarted,
    /// It has no more.
    MovesEnded,
}

/// From the lender to a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FromLender {
    /// The response to [`ToLender::Borrow`].
    Grant(Grant, Concurrency),
    /// Other compactions have started or ended. It may cross a [`ToLender::Return`].
    Update(Concurrency),
    /// The buffer has shrunk: the compaction must end. It may cross a [`ToLender::Return`].
    Recall,
    /// So many shards share the rate of moves.
    Movers(u16),
}

/// The needs of one compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoanRequest {
    /// An estimate of its keys; 0 if there is none.
    pub expected_keys: u64,
    /// An upper bound of its keys: the offsets that are not compacted.
    pub max_keys: u64,
    /// An upper bound of the largest file that it writes.
    pub copy_bytes: u64,
    /// Whether it waits until no other compaction runs in its directory.
    pub needs_idle_directory: bool,
}

/// A part of the key buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Its size.
    pub key_bytes: u64,
    /// Whether the buffer has no room for a larger table.
    pub is_largest: bool,
}

/// The compactions that run beside a shard's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Concurrency {
    /// All of the broker, the shard's own included. They share the rate.
    pub compactions: u16,
    /// Disk space for those in the shard's directory that started before its own.
    pub earlier_copy_bytes: u64,
}

/// The state of the key buffer, for tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BufferUsage {
    /// Its size.
    pub buffer_bytes: u64,
    /// Bytes that are lent.
    pub lent_bytes: u64,
    /// Requests that wait.
    pub waiting: usize,
}
