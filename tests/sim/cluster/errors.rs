//! The errors of the core as a peer gets them.

use corelog_core::io::peer::PeerError;
use corelog_core::io::request::{AppendError, MirrorRefusal};
use corelog_core::log::ReadError;
use corelog_core::transaction::request::TransactionError;

pub(super) fn read_error(error: ReadError) -> PeerError {
    match error {
        ReadError::UnknownPartition => PeerError::UnknownTopicId,
        ReadError::Moved | ReadError::Immovable | ReadError::NotLeader => {
            PeerError::NotLeaderOrFollower
        }
        ReadError::OutOfRange { .. } => PeerError::OffsetOutOfRange,
        ReadError::FencedEpoch => PeerError::FencedLeaderEpoch,
        ReadError::UnknownEpoch => PeerError::UnknownLeaderEpoch,
        ReadError::OffsetNotAvailable | ReadError::Remote => PeerError::OffsetNotAvailable,
        ReadError::MovedToRemote => PeerError::OffsetMovedToTieredStorage,
        ReadError::Offline => PeerError::KafkaStorageError,
        ReadError::Damaged => PeerError::Other("CORRUPT_MESSAGE"),
    }
}

pub(super) fn append_error(error: &AppendError) -> PeerError {
    match error {
        AppendError::UnknownPartition => PeerError::UnknownTopicOrPartition,
        AppendError::Moved | AppendError::NotLeader => PeerError::NotLeaderOrFollower,
        AppendError::Fenced { .. } => PeerError::InvalidProducerEpoch,
        AppendError::CoordinatorFenced => PeerError::TransactionCoordinatorFenced,
        AppendError::Mirror(MirrorRefusal::ReadOnly) => PeerError::Other("POLICY_VIOLATION"),
        AppendError::Busy | AppendError::NotEnoughReplicas => PeerError::NotEnoughReplicas,
        AppendError::NotEnoughReplicasAfterAppend => PeerError::NotEnoughReplicasAfterAppend,
        AppendError::DiskFull | AppendError::Offline => PeerError::KafkaStorageError,
        _ => PeerError::UnknownServerError,
    }
}

pub(super) fn transaction_error(error: TransactionError) -> PeerError {
    match error {
        TransactionError::NotCoordinator => PeerError::NotCoordinator,
        TransactionError::LoadInProgress => PeerError::CoordinatorLoadInProgress,
        TransactionError::NotAvailable => PeerError::CoordinatorNotAvailable,
        TransactionError::InvalidProducerIdMapping => PeerError::InvalidProducerIdMapping,
        TransactionError::ProducerFenced => PeerError::ProducerFenced,
        TransactionError::Concurrent => PeerError::ConcurrentTransactions,
        TransactionError::InvalidState => PeerError::InvalidTxnState,
        _ => PeerError::UnknownServerError,
    }
}
