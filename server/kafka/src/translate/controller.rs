//! Maps the errors of a cluster's controller to Kafka's.

use corelog_core::io::peer::PeerError;
use corelog_core::quorum::request::{ControllerError, Refused};
use corelog_wire::error_code::ErrorCode;

use crate::translate::ApiError;

/// The error with the controller's message, or else with the meaning of its code.
pub(crate) fn refused(refused: &Refused) -> ApiError {
    match refused.message.is_empty() {
        true => code(refused.error).into(),
        false => ApiError::new(code(refused.error), refused.message.as_str()),
    }
}

fn code(error: ControllerError) -> ErrorCode {
    match error {
        ControllerError::Peer(error) => peer_code(error),
        ControllerError::ControllerIdNotRegistered => ErrorCode::ControllerIdNotRegistered,
        ControllerError::DuplicateVoter => ErrorCode::DuplicateVoter,
        ControllerError::ElectionNotNeeded => ErrorCode::ElectionNotNeeded,
        ControllerError::EligibleLeadersNotAvailable => ErrorCode::EligibleLeadersNotAvailable,
        ControllerError::InvalidReplicaAssignment => ErrorCode::InvalidReplicaAssignment,
        ControllerError::InvalidReplicationFactor => ErrorCode::InvalidReplicationFactor,
        ControllerError::NoReassignmentInProgress => ErrorCode::NoReassignmentInProgress,
        ControllerError::PolicyViolation => ErrorCode::PolicyViolation,
        ControllerError::PreferredLeaderNotAvailable => ErrorCode::PreferredLeaderNotAvailable,
        ControllerError::VoterNotFound => ErrorCode::VoterNotFound,
    }
}

/// The code of an error that a broker gets.
pub(crate) fn peer_code(error: PeerError) -> ErrorCode {
    match error {
        PeerError::BrokerIdNotRegistered => ErrorCode::BrokerIdNotRegistered,
        PeerError::BrokerNotAvailable => ErrorCode::BrokerNotAvailable,
        PeerError::ClusterAuthorizationFailed => ErrorCode::ClusterAuthorizationFailed,
        PeerError::ConcurrentTransactions => ErrorCode::ConcurrentTransactions,
        PeerError::CoordinatorLoadInProgress => ErrorCode::CoordinatorLoadInProgress,
        PeerError::CoordinatorNotAvailable => ErrorCode::CoordinatorNotAvailable,
        PeerError::DuplicateBrokerRegistration => ErrorCode::DuplicateBrokerRegistration,
        PeerError::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        PeerError::FetchSessionIdNotFound => ErrorCode::FetchSessionIdNotFound,
        PeerError::FetchSessionTopicIdError => ErrorCode::FetchSessionTopicIdError,
        PeerError::InconsistentClusterId => ErrorCode::InconsistentClusterId,
        PeerError::InconsistentTopicId => ErrorCode::InconsistentTopicId,
        PeerError::IneligibleReplica => ErrorCode::IneligibleReplica,
        PeerError::InvalidFetchSessionEpoch => ErrorCode::InvalidFetchSessionEpoch,
        PeerError::InvalidProducerEpoch => ErrorCode::InvalidProducerEpoch,
        PeerError::InvalidProducerIdMapping => ErrorCode::InvalidProducerIdMapping,
        PeerError::InvalidRegistration => ErrorCode::InvalidRegistration,
        PeerError::InvalidRequest => ErrorCode::InvalidRequest,
        PeerError::InvalidTxnState => ErrorCode::InvalidTxnState,
        PeerError::InvalidUpdateVersion => ErrorCode::InvalidUpdateVersion,
        PeerError::KafkaStorageError => ErrorCode::KafkaStorageError,
        PeerError::NewLeaderElected => ErrorCode::NewLeaderElected,
        PeerError::NotController => ErrorCode::NotController,
        PeerError::NotCoordinator => ErrorCode::NotCoordinator,
        PeerError::NotEnoughReplicas => ErrorCode::NotEnoughReplicas,
        PeerError::NotEnoughReplicasAfterAppend => ErrorCode::NotEnoughReplicasAfterAppend,
        PeerError::NotLeaderOrFollower => ErrorCode::NotLeaderOrFollower,
        PeerError::OffsetMovedToTieredStorage => ErrorCode::OffsetMovedToTieredStorage,
        PeerError::OffsetNotAvailable => ErrorCode::OffsetNotAvailable,
        PeerError::OffsetOutOfRange => ErrorCode::OffsetOutOfRange,
        PeerError::OperationNotAttempted => ErrorCode::OperationNotAttempted,
        PeerError::PositionOutOfRange => ErrorCode::PositionOutOfRange,
        PeerError::ProducerFenced => ErrorCode::ProducerFenced,
        PeerError::RequestTimedOut => ErrorCode::RequestTimedOut,
        PeerError::SnapshotNotFound => ErrorCode::SnapshotNotFound,
        PeerError::StaleBrokerEpoch => ErrorCode::StaleBrokerEpoch,
        PeerError::TransactionAbortable => ErrorCode::TransactionAbortable,
        PeerError::TransactionCoordinatorFenced => ErrorCode::TransactionCoordinatorFenced,
        PeerError::UnknownLeaderEpoch => ErrorCode::UnknownLeaderEpoch,
        PeerError::UnknownServerError => ErrorCode::UnknownServerError,
        PeerError::UnknownTopicId => ErrorCode::UnknownTopicId,
        PeerError::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
        PeerError::UnsupportedVersion => ErrorCode::UnsupportedVersion,
        PeerError::Other(name) => {
            let known = ErrorCode::ALL.iter().find(|code| code.name() == name);
            known.copied().unwrap_or(ErrorCode::UnknownServerError)
        }
    }
}
