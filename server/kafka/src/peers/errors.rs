//! Translates the error codes of peers.

use std::fmt::Display;

use corelog_core::io::peer::{PeerError, PeerFailure};
use corelog_wire::error_code::ErrorCode;

/// The result of a partition that the response omits. The peer may have executed its part.
pub(super) const MISSING: PeerError = PeerError::UnknownServerError;

pub(super) fn malformed(why: impl Display) -> PeerFailure {
    PeerFailure::Incompatible(format!("its response is malformed: {why}").into())
}

/// The top-level error of a response.
pub(super) fn accepted(code: ErrorCode) -> Result<(), PeerFailure> {
    result_of(code).map_err(PeerFailure::Refused)
}

macro_rules! same_names {
    ($code:expr, $($name:ident,)*) => {
        match $code {
            ErrorCode::None => Ok(()),
            $(ErrorCode::$name => Err(PeerError::$name),)*
            other => Err(PeerError::Other(other.name())),
        }
    };
}

pub(super) fn result_of(code: ErrorCode) -> Result<(), PeerError> {
    same_names!(
        code,
        BrokerIdNotRegistered,
        BrokerNotAvailable,
        ClusterAuthorizationFailed,
        ConcurrentTransactions,
        CoordinatorLoadInProgress,
        CoordinatorNotAvailable,
        DuplicateBrokerRegistration,
        FencedLeaderEpoch,
        FetchSessionIdNotFound,
        FetchSessionTopicIdError,
        InconsistentClusterId,
        InconsistentTopicId,
        IneligibleReplica,
        InvalidFetchSessionEpoch,
        InvalidProducerEpoch,
        InvalidProducerIdMapping,
        InvalidRegistration,
        InvalidRequest,
        InvalidTxnState,
        InvalidUpdateVersion,
        KafkaStorageError,
        NewLeaderElected,
        NotController,
        NotCoordinator,
        NotEnoughReplicas,
        NotEnoughReplicasAfterAppend,
        NotLeaderOrFollower,
        OffsetMovedToTieredStorage,
        OffsetNotAvailable,
        OffsetOutOfRange,
        OperationNotAttempted,
        PositionOutOfRange,
        ProducerFenced,
        RequestTimedOut,
        SnapshotNotFound,
        StaleBrokerEpoch,
        TransactionAbortable,
        TransactionCoordinatorFenced,
        UnknownLeaderEpoch,
        UnknownServerError,
        UnknownTopicId,
        UnknownTopicOrPartition,
        UnsupportedVersion,
    )
}
