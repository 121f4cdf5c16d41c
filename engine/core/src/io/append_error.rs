//! The errors of an append.

use crate::id::{Offset, ProducerEpoch};
use crate::producer::Unverified;
use crate::record::Sequence;

/// Why a batch was not appended, or may not be durable (`Offline`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppendError {
    /// No such partition (any more).
    UnknownPartition,
    /// It is just going over to another directory; try again.
    Moved,
    /// This broker does not lead the partition, or has lost the leadership before the batch was
    /// acknowledged.
    NotLeader,
    /// The ISR is smaller than `min.insync.replicas`. Nothing was appended.
    NotEnoughReplicas,
    /// The batch was replicated, but to fewer replicas than `min.insync.replicas`.
    NotEnoughReplicasAfterAppend,
    /// The request has timed out before the batch was acknowledged. It may still be committed.
    TimedOut,
    /// Batches of this idempotent producer are missing before this one.
    OutOfOrder {
        /// The sequence that must come next.
        expected: Sequence,
        /// The batch's first sequence.
        got: Sequence,
    },
    /// A later incarnation of the producer has written.
    Fenced {
        /// The epoch of that incarnation.
        current: ProducerEpoch,
    },
    /// A later coordinator than that of this marker has ended a transaction of its producer.
    CoordinatorFenced,
    /// The batch is part of no open transaction, or of none though its producer has one open.
    NotInTransaction,
    /// The coordinator of its transaction could not be asked; try again.
    Undecided,
    /// The coordinator of its transaction has refused.
    Unverified(Unverified),
    /// Its producer is unknown, and an earlier batch may have been refused before the log was
    /// here; try again, in order of sequence.
    Unconfirmed,
    /// Its producer is new, and the log could not remember it without forgetting one that may still
    /// retry; try again.
    TooManyProducers,
    /// A batch whose offsets are [kept](crate::log::Offsets::Kept) is damaged, or does not follow
    /// the log's end, or is of an earlier leader epoch than what it would follow.
    Misplaced {
        /// Where the log ends.
        end: Offset,
    },
    /// The log does not end at the base offset of a conditional batch. Nothing was appended.
    Conflict {
        /// Where the log ends.
        end: Offset,
    },
    /// A rule of mirroring has refused the batch.
    Mirror(MirrorRefusal),
    /// The batch's schema ids could not be checked; try again.
    Unchecked,
    /// The batch's request had no memory left to recompress it; try again.
    NotRecompressed,
    /// Too much is unwritten; try again.
    Busy,
    /// The disk is full; try again when there is space.
    DiskFull,
    /// The partition, its shard or the directory is offline after an I/O error.
    Offline,
    /// The batch does not fit into a commit; `max` bytes would.
    TooLarge {
        /// Bytes of the largest batch.
        max: u32,
    },
}

/// Why a topic that is mirrored, or was, refuses an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorRefusal {
    /// Only the mirror writes to the topic.
    ReadOnly,
    /// The batches are a mirror's, and the topic has no mirror.
    NotMirrored,
    /// The source's open transactions are not aborted yet, or a local marker waits for the seal.
    Sealing,
    /// The batch at this offset shows that its producer's open transaction has ended at the source,
    /// and the copy has no marker that says how.
    MissedMarker(Offset),
}
