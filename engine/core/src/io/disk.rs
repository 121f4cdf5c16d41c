//! Facts about the disk that shards and the operator are told.

use crate::id::TopicId;

/// Whether a shard accepts what producers send, as far as the disk is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intake {
    /// It does.
    Open,
    /// There is no room.
    Refused(Shortage),
}

/// What a shard has found short.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// Bytes that were free when last looked at, less what has gone to segments since.
    pub free: u64,
    /// Bytes that are kept back.
    pub kept_back: u64,
    /// How it was found.
    pub evidence: Evidence,
}

/// How it was found that there is no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// Less is free than is kept back.
    Measured,
    /// A write was refused: the disk, or a quota, is full, whatever is said to be free.
    ByWrite,
}

/// What is known of a full disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskFull {
    /// What the first shard without room has found.
    pub shortage: Shortage,
    /// The largest topics with their bytes, on all shards; the largest first.
    pub largest: Vec<(TopicId, u64)>,
}

/// Whether a partition, or a directory, can be written and read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// Yes.
    Online,
    /// No, after an I/O error or because recovery could not tell what it holds.
    Offline,
}
