//! Requests to a share coordinator and their replies: Kafka's APIs 83 to 87 for one
//! share-partition, without their versions.

use crate::id::{LeaderEpoch, Offset};
use crate::share::key::ShareKey;
use crate::share::state::history::LogHistory;

/// The start offset of a share-partition whose leader has yet to apply `share.auto.offset.reset`.
pub const NO_START: Offset = Offset(-1);

/// The state of a record, with Kafka's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DeliveryState {
    /// A member may acquire the record.
    Available = 0,
    /// A member holds the record's lock.
    Acquired = 1,
    /// A member has accepted the record.
    Acknowledged = 2,
    /// The record is on its way to the dead-letter topic.
    Archiving = 3,
    /// The record is never delivered again.
    Archived = 4,
}

impl DeliveryState {
    /// The state with this number.
    #[must_use]
    pub fn of(number: i8) -> Option<DeliveryState> {
        use DeliveryState::{Acknowledged, Acquired, Archived, Archiving, Available};
        let all = [Available, Acquired, Acknowledged, Archiving, Archived];
        all.get(usize::try_from(number).ok()?).copied()
    }
}

/// Consecutive records with one state and one delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateBatch {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    /// The state of the records.
    pub state: DeliveryState,
    /// How often each record has been delivered.
    pub delivery_count: i16,
}

/// One request. Each may be repeated without harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Replaces the state by an empty one.
    Initialize {
        /// The share-partition.
        key: ShareKey,
        /// The group's epoch, which fences the writes of earlier states.
        state_epoch: i32,
        /// The start offset, or [`NO_START`].
        start: Offset,
    },
    /// Returns [`Reply::State`], and fences the leaders of earlier epochs.
    Read {
        /// The share-partition.
        key: ShareKey,
        /// The epoch of the partition's leader.
        leader_epoch: LeaderEpoch,
        /// The state first falls back to what this log still has. Kafka's brokers send none.
        log: Option<LogHistory>,
    },
    /// Adds to the state. Where batches overlap, the higher count wins, then the higher state.
    Write {
        /// The share-partition.
        key: ShareKey,
        /// The state epoch that the leader has read.
        state_epoch: i32,
        /// The epoch of the partition's leader.
        leader_epoch: LeaderEpoch,
        /// The start offset. A lower one than the stored one has no effect.
        start: Offset,
        /// The finished records at or above `start`; -1 if that is unknown.
        delivery_complete_count: i32,
        /// The ranges that have changed.
        batches: Vec<StateBatch>,
    },
    /// Deletes the state, if there is one.
    Delete {
        /// The share-partition.
        key: ShareKey,
    },
    /// Returns [`Reply::Summary`].
    Summary {
        /// The share-partition.
        key: ShareKey,
    },
}

impl Request {
    /// The share-partition.
    #[must_use]
    pub fn key(&self) -> &ShareKey {
        match self {
            Request::Initialize { key, .. }
            | Request::Read { key, .. }
            | Request::Write { key, .. }
            | Request::Delete { key }
            | Request::Summary { key } => key,
        }
    }

    /// Bytes that the request holds while it waits.
    #[must_use]
    pub fn weight(&self) -> usize {
        let batches = match self {
            Request::Write { batches, .. } => size_of_val(&batches[..]),
            Request::Read { log: Some(log), .. } => size_of_val(&log.starts[..]),
            _ => 0,
        };
        size_of::<Request>() + self.key().group.len() + batches
    }

    /// The request's name, for the stall detector.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Request::Initialize { .. } => "an InitializeShareGroupState",
            Request::Read { .. } => "a ReadShareGroupState",
            Request::Write { .. } => "a WriteShareGroupState",
            Request::Delete { .. } => "a DeleteShareGroupState",
            Request::Summary { .. } => "a ReadShareGroupStateSummary",
        }
    }
}

/// One reply. Everything that it reports or confirms is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// To Initialize, Write and Delete.
    Done,
    /// To Read.
    State {
        /// The epoch of the last Initialize.
        state_epoch: i32,
        /// The start offset, or [`NO_START`].
        start: Offset,
        /// In offset order, without overlaps, none below `start`.
        batches: Vec<StateBatch>,
    },
    /// To Summary. Without a state the epochs are 0, and the start and its count -1.
    Summary {
        /// The epoch of the last Initialize.
        state_epoch: i32,
        /// The epoch of the last Read; -1 before the first.
        leader_epoch: LeaderEpoch,
        /// The start offset, or [`NO_START`].
        start: Offset,
        /// The finished records at or above `start`; -1 if that is unknown.
        delivery_complete_count: i32,
        /// Whether a record waits for its dead letter. Kafka's coordinators do not tell.
        has_due_letters: bool,
        /// The unfinished records of which a delivery has failed. Locks are not stored, so a record
        /// also counts during its next delivery. Kafka's coordinators do not tell.
        waiting: Option<u32>,
    },
}

/// Why a request has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateError {
    /// The share-partition's coordinator is not here. The request may have taken effect.
    NotCoordinator,
    /// The coordinator is still reading its partition.
    LoadInProgress,
    /// No coordinator has responded in time. The request may have taken effect, or may still do so.
    /// The persister retries the two errors above, and reports this one at its deadline.
    NotAvailable,
    /// A leader with a later epoch has read the state.
    FencedLeaderEpoch,
    /// The state has been initialized with a later epoch, or for a Write with any other epoch.
    FencedStateEpoch,
    /// The coordinator's metadata lack the partition.
    UnknownPartition,
    /// A Read or Write of a share-partition without a state; Kafka's INVALID_REQUEST.
    Uninitialized,
    /// A malformed request, with the reason; Kafka's INVALID_REQUEST.
    Invalid(&'static str),
    /// Any other error, such as a record that is too large or a missing right of this broker.
    Unknown,
}

impl StateError {
    /// Whether the same request may succeed later, perhaps on another broker.
    #[must_use]
    pub fn is_retriable(self) -> bool {
        use StateError::{LoadInProgress, NotAvailable, NotCoordinator};
        matches!(self, NotCoordinator | LoadInProgress | NotAvailable)
    }
}
