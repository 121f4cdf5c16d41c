//! Maps engine errors to Kafka's error codes and messages. This is the only place that does.

pub(crate) mod controller;
pub(crate) mod mirror;
pub(crate) mod security;
pub(crate) mod share_state;

use corelog_core::group::request::{GroupError, GroupState, Refused};
use corelog_core::id::LeaderEpoch;
use corelog_core::io::peer::{PeerError, PeerFailure};
use corelog_core::io::request::{AppendError, MetadataError};
use corelog_core::log::{Isolation, ReadError};
use corelog_core::metadata::Refusal;
use corelog_core::metadata::refusal::{
    AlterRefusal, CreateRefusal, DeleteRefusal, FeatureRefusal, GrowRefusal, PlacementFault,
};
use corelog_core::producer::Unverified;
use corelog_core::record::Invalid;
use corelog_core::transaction::request::TransactionError;
use corelog_wire::error_code::ErrorCode;
use corelog_wire::text::Str;

pub(crate) use share_state::share_state;

use crate::remedy;

/// Bytes of a message before it is cut: it may repeat what a client sent, and strings in responses
/// have a maximum length.
const MESSAGE: usize = 2000;

/// An error as responses have it (Kafka's `ApiError`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) code: ErrorCode,
    pub(crate) message: Option<Str>,
}

impl ApiError {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> ApiError {
        let mut message: String = message.into();
        if message.len() > MESSAGE {
            message.truncate(message.floor_char_boundary(MESSAGE));
            message.push('…');
        }
        remedy::add(code, &mut message);
        ApiError { code, message: Some(Str::from(message)) }
    }

    /// Error code and message of a result.
    pub(crate) fn fields(error: Option<ApiError>) -> (ErrorCode, Option<Str>) {
        error.map_or((ErrorCode::None, None), |error| (error.code, error.message))
    }
}

/// With a message for codes that always have the same cause and remedy.
impl From<ErrorCode> for ApiError {
    fn from(code: ErrorCode) -> ApiError {
        match code {
            ErrorCode::UnknownTopicOrPartition => {
                let why = "There is no such topic or partition; create it or refresh the metadata.";
                ApiError::new(code, why)
            }
            ErrorCode::UnknownTopicId => {
                let why = "No topic has this id; it was deleted: refresh the metadata.";
                ApiError::new(code, why)
            }
            ErrorCode::InvalidRequiredAcks => ApiError::new(
                code,
                "acks must be 0, 1, or -1 for all; correct the producer's setting.",
            ),
            ErrorCode::InvalidTopicException => {
                ApiError::new(code, "The topic is the broker's own; write to one of yours.")
            }
            ErrorCode::None => ApiError { code, message: None },
            code => ApiError::new(code, code.message()),
        }
    }
}

/// A leader epoch, or `None` for -1 (Kafka's `NO_PARTITION_LEADER_EPOCH`). In Fetch every negative
/// number means none.
pub(crate) fn leader_epoch(epoch: i32) -> Option<LeaderEpoch> {
    (epoch != -1).then_some(LeaderEpoch(epoch))
}

/// Kafka's `IsolationLevel`; whatever is not 1 is the other one.
pub(crate) fn isolation(level: i8) -> Isolation {
    if level == 1 { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}

/// Errors of group coordinators.
pub(crate) fn group(error: GroupError) -> ErrorCode {
    match error {
        GroupError::CoordinatorNotAvailable => ErrorCode::CoordinatorNotAvailable,
        GroupError::NotCoordinator => ErrorCode::NotCoordinator,
        GroupError::LoadInProgress => ErrorCode::CoordinatorLoadInProgress,
        GroupError::InvalidGroupId => ErrorCode::InvalidGroupId,
        GroupError::UnknownMember => ErrorCode::UnknownMemberId,
        GroupError::IllegalGeneration => ErrorCode::IllegalGeneration,
        GroupError::InconsistentProtocol => ErrorCode::InconsistentGroupProtocol,
        GroupError::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        GroupError::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        GroupError::MemberIdRequired => ErrorCode::MemberIdRequired,
        GroupError::MaxSizeReached => ErrorCode::GroupMaxSizeReached,
        GroupError::FencedInstance => ErrorCode::FencedInstanceId,
        GroupError::NonEmpty => ErrorCode::NonEmptyGroup,
        GroupError::NotFound => ErrorCode::GroupIdNotFound,
        GroupError::SubscribedToTopic => ErrorCode::GroupSubscribedToTopic,
        GroupError::MetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        GroupError::InvalidRequest => ErrorCode::InvalidRequest,
        GroupError::UnsupportedVersion => ErrorCode::UnsupportedVersion,
        GroupError::FencedMemberEpoch => ErrorCode::FencedMemberEpoch,
        GroupError::StaleMemberEpoch => ErrorCode::StaleMemberEpoch,
        GroupError::UnreleasedInstance => ErrorCode::UnreleasedInstanceId,
        GroupError::UnsupportedAssignor => ErrorCode::UnsupportedAssignor,
        GroupError::InvalidTopology => ErrorCode::StreamsInvalidTopology,
        GroupError::InvalidRegex => ErrorCode::InvalidRegularExpression,
        GroupError::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        GroupError::NotInTransaction => ErrorCode::InvalidTxnState,
        GroupError::Unverified(why) => unverified(why).code,
        GroupError::Unknown => ErrorCode::UnknownServerError,
    }
}

/// What a coordinator has said about an error, or else what its code means.
pub(crate) fn group_message(refused: &Refused) -> Option<Str> {
    let code = group(refused.error);
    refused.why.as_deref().map_or_else(|| code.into(), |why| ApiError::new(code, why)).message
}

/// The error code of a coordinator's result.
pub(crate) fn group_result(result: Result<(), GroupError>) -> ErrorCode {
    result.map_or_else(group, |()| ErrorCode::None)
}

/// Why a coordinator of transactions refuses. `knows_fenced` says whether the version of the
/// request has [`ErrorCode::ProducerFenced`].
pub(crate) fn transaction(error: TransactionError, knows_fenced: bool) -> ErrorCode {
    match error {
        TransactionError::NotCoordinator => ErrorCode::NotCoordinator,
        TransactionError::LoadInProgress => ErrorCode::CoordinatorLoadInProgress,
        TransactionError::NotAvailable => ErrorCode::CoordinatorNotAvailable,
        TransactionError::InvalidProducerIdMapping => ErrorCode::InvalidProducerIdMapping,
        TransactionError::ProducerFenced if knows_fenced => ErrorCode::ProducerFenced,
        TransactionError::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        TransactionError::Concurrent => ErrorCode::ConcurrentTransactions,
        TransactionError::InvalidState => ErrorCode::InvalidTxnState,
        TransactionError::InvalidTimeout => ErrorCode::InvalidTransactionTimeout,
        TransactionError::NotFound => ErrorCode::TransactionalIdNotFound,
        TransactionError::Unknown => ErrorCode::UnknownServerError,
    }
}

/// Why a transaction's coordinator refuses a write, in the newest versions of requests.
fn unverified(why: Unverified) -> ApiError {
    match why {
        Unverified::NotAdded => ApiError::new(
            ErrorCode::TransactionAbortable,
            "The partition was not added to the transaction.",
        ),
        Unverified::Fenced => ErrorCode::InvalidProducerEpoch.into(),
        Unverified::UnknownProducer => ErrorCode::InvalidProducerIdMapping.into(),
        Unverified::Concurrent => ErrorCode::ConcurrentTransactions.into(),
        Unverified::Unknown => ErrorCode::UnknownServerError.into(),
    }
}

/// Kafka's name of a group's state.
pub(crate) fn group_state(state: GroupState) -> &'static str {
    match state {
        GroupState::Empty => "Empty",
        GroupState::PreparingRebalance => "PreparingRebalance",
        GroupState::CompletingRebalance => "CompletingRebalance",
        GroupState::Assigning => "Assigning",
        GroupState::Reconciling => "Reconciling",
        GroupState::NotReady => "NotReady",
        GroupState::Stable => "Stable",
    }
}

fn conflict(end: i64) -> ApiError {
    let why = format!("The log ends at offset {end}, not at the batch's base offset; read on.");
    ApiError::new(ErrorCode::OffsetOutOfRange, why)
}

fn unchecked() -> ApiError {
    let why = "The topic validates schema ids, and the broker has not caught up with the topic \
               _schemas; retry after a pause. If the error persists, see `corelog cluster status`.";
    ApiError::new(ErrorCode::NotEnoughReplicas, why)
}

fn not_recompressed() -> ApiError {
    let why = "The request's batches need more memory than a core has for requests when they are \
               compressed as their topics demand; retry, and send smaller requests.";
    ApiError::new(ErrorCode::NotEnoughReplicas, why)
}

fn too_many_producers() -> ApiError {
    let why = "The partition gets new idempotent producers faster than it can remember them; \
               retry after a pause, and reuse producers.";
    ApiError::new(ErrorCode::NotEnoughReplicas, why)
}

/// Why an append failed.
pub(crate) fn append(error: &AppendError) -> ApiError {
    match error {
        AppendError::UnknownPartition => ApiError::from(ErrorCode::UnknownTopicOrPartition),
        AppendError::TimedOut => unreplicated(),
        AppendError::OutOfOrder { expected, got } => out_of_order(expected.0, got.0),
        AppendError::Fenced { current } => fenced(current.0),
        AppendError::CoordinatorFenced => ApiError::from(ErrorCode::TransactionCoordinatorFenced),
        AppendError::NotInTransaction => ApiError::new(
            ErrorCode::InvalidTxnState,
            "The batch is part of no open transaction of its producer on this partition.",
        ),
        AppendError::Undecided => ApiError::new(
            ErrorCode::NotEnoughReplicas,
            "The transaction's coordinator cannot be asked now; retry after a pause.",
        ),
        AppendError::Unverified(why) => unverified(*why),
        AppendError::Unconfirmed => ApiError::new(
            ErrorCode::NotEnoughReplicas,
            "The partition does not know this producer; retry, starting with the lowest \
             unacknowledged sequence.",
        ),
        AppendError::TooManyProducers => too_many_producers(),
        // No client's: the offsets of its batches are not kept.
        AppendError::Misplaced { .. } => ApiError::from(ErrorCode::UnknownServerError),
        AppendError::Conflict { end } => conflict(end.0),
        AppendError::Mirror(refusal) => mirror::refusal(*refusal, None),
        AppendError::Unchecked => unchecked(),
        AppendError::NotRecompressed => not_recompressed(),
        AppendError::Busy => ApiError::new(
            // Every client retries a produce with this code, and knows that nothing was stored.
            ErrorCode::NotEnoughReplicas,
            "More is waiting for the disk than the core's budget allows; retry after a pause.",
        ),
        AppendError::Moved => ApiError::new(
            ErrorCode::NotLeaderOrFollower,
            "The partition is moving to another directory of this broker; retry.",
        ),
        AppendError::NotLeader => ApiError::from(ErrorCode::NotLeaderOrFollower),
        AppendError::NotEnoughReplicas => small_isr(ErrorCode::NotEnoughReplicas),
        AppendError::NotEnoughReplicasAfterAppend => {
            small_isr(ErrorCode::NotEnoughReplicasAfterAppend)
        }
        AppendError::DiskFull => ApiError::new(
            ErrorCode::KafkaStorageError,
            "The disk is full; records are accepted again once there is room.",
        ),
        AppendError::Offline => ApiError::new(
            ErrorCode::KafkaStorageError,
            "The partition is offline after an I/O error; see the broker's log.",
        ),
        AppendError::TooLarge { max } => ApiError::new(
            ErrorCode::MessageTooLarge,
            format!("The journal takes batches of at most {max} bytes (journal.file.bytes / 4)."),
        ),
    }
}

fn out_of_order(expected: i32, got: i32) -> ApiError {
    let why = format!(
        "The batch starts with sequence {got}, but {expected} comes next for this producer: a \
         batch before it is missing."
    );
    ApiError::new(ErrorCode::OutOfOrderSequenceNumber, why)
}

fn fenced(epoch: i16) -> ApiError {
    let why = format!("A later incarnation of this producer has written, with epoch {epoch}.");
    ApiError::new(ErrorCode::InvalidProducerEpoch, why)
}

fn small_isr(code: ErrorCode) -> ApiError {
    let why = "The partition has fewer in-sync replicas than min.insync.replicas; retry, and check \
               its brokers.";
    ApiError::new(code, why)
}

/// For a batch that the ISR has not acknowledged within the request's timeout.
fn unreplicated() -> ApiError {
    let why = "The in-sync replicas have not acknowledged the batch in time; it may still be \
               committed, so retry with idempotence.";
    ApiError::new(ErrorCode::RequestTimedOut, why)
}

/// Why a read failed.
pub(crate) fn read(error: ReadError) -> ErrorCode {
    match error {
        ReadError::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
        ReadError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        ReadError::FencedEpoch => ErrorCode::FencedLeaderEpoch,
        ReadError::UnknownEpoch => ErrorCode::UnknownLeaderEpoch,
        ReadError::Offline => ErrorCode::KafkaStorageError,
        ReadError::Moved | ReadError::NotLeader => ErrorCode::NotLeaderOrFollower,
        ReadError::Immovable => ErrorCode::PolicyViolation,
        ReadError::OffsetNotAvailable | ReadError::Remote => ErrorCode::OffsetNotAvailable,
        ReadError::MovedToRemote => ErrorCode::OffsetMovedToTieredStorage,
        ReadError::Damaged => ErrorCode::CorruptMessage,
    }
}

/// Why a forwarded request has no response. `None` if the controller lacks its version: as in
/// Kafka the connection is closed, and the client asks for the versions again.
pub(crate) fn forwarding(failure: &PeerFailure) -> Option<ApiError> {
    let (code, remedy) = match failure {
        PeerFailure::Refused(PeerError::UnsupportedVersion) => return None,
        PeerFailure::Unreachable(_) => (ErrorCode::RequestTimedOut, "check the controllers"),
        PeerFailure::Disconnected(_)
        | PeerFailure::TimedOut
        | PeerFailure::Refused(PeerError::NotController | PeerError::RequestTimedOut) => {
            (ErrorCode::RequestTimedOut, "it may still take effect, so check before a retry")
        }
        PeerFailure::Incompatible(_) | PeerFailure::Refused(_) => {
            (ErrorCode::UnknownServerError, "see the controller's log")
        }
    };
    let why = format!("Forwarding the request to the controller failed ({failure}); {remedy}.");
    Some(ApiError::new(code, why))
}

/// Why a metadata command failed as a whole.
pub(crate) fn metadata(error: &MetadataError) -> ApiError {
    match error {
        MetadataError::Refused(refusal) => command(refusal),
        MetadataError::Unwritten(AppendError::TooLarge { max }) => ApiError::new(
            ErrorCode::PolicyViolation,
            format!("This needs more than {max} bytes of metadata at once; ask in several steps."),
        ),
        MetadataError::Unwritten(error) => append(error),
        MetadataError::Contradiction(error) => ApiError::new(
            ErrorCode::UnknownServerError,
            format!("Nothing was changed, for this would contradict the metadata: {error}."),
        ),
    }
}

pub(crate) fn command(refusal: &Refusal) -> ApiError {
    let code = match refusal {
        Refusal::PartitionsPerRequest(_)
        | Refusal::RecordsPerCommand(_)
        | Refusal::BytesPerCommand(_)
        | Refusal::Level(..) => ErrorCode::PolicyViolation,
        Refusal::ProducerIdsExhausted(_) => ErrorCode::UnknownServerError,
    };
    ApiError::new(code, refusal.to_string())
}

/// Why one topic was not created.
pub(crate) fn create(refusal: &CreateRefusal) -> ApiError {
    let code = match refusal {
        CreateRefusal::NamedTwice
        | CreateRefusal::Reserved
        | CreateRefusal::FactorBesideAssignments(_)
        | CreateRefusal::PartitionsBesideAssignments(_) => ErrorCode::InvalidRequest,
        CreateRefusal::Name(_) | CreateRefusal::Collision(_) => ErrorCode::InvalidTopicException,
        CreateRefusal::Exists => ErrorCode::TopicAlreadyExists,
        CreateRefusal::ConfigsWithoutValue(_)
        | CreateRefusal::ConfigTooLong { .. }
        | CreateRefusal::Target(_) => ErrorCode::InvalidConfig,
        CreateRefusal::Assignment(_) => ErrorCode::InvalidReplicaAssignment,
        CreateRefusal::ReplicationFactor(_)
        | CreateRefusal::TooFewBrokers { .. }
        | CreateRefusal::Cordoned => ErrorCode::InvalidReplicationFactor,
        CreateRefusal::Placement(fault) => placement(fault),
        CreateRefusal::Partitions(_) => ErrorCode::InvalidPartitions,
        CreateRefusal::NoRoom { .. } => ErrorCode::PolicyViolation,
        CreateRefusal::Id(_) => ErrorCode::UnknownServerError,
    };
    ApiError::new(code, refusal.to_string())
}

fn placement(fault: &PlacementFault) -> ErrorCode {
    match fault {
        PlacementFault::TooFewBrokers { .. } | PlacementFault::NoActiveBroker => {
            ErrorCode::InvalidReplicationFactor
        }
        PlacementFault::TooManyReplicas(_) | PlacementFault::NoMemory { .. } => {
            ErrorCode::PolicyViolation
        }
    }
}

/// Why a topic did not get more partitions.
pub(crate) fn grow(refusal: &GrowRefusal) -> ApiError {
    let code = match refusal {
        GrowRefusal::UnknownTopic => ErrorCode::UnknownTopicOrPartition,
        GrowRefusal::Internal => ErrorCode::InvalidRequest,
        GrowRefusal::Cordoned => ErrorCode::InvalidReplicationFactor,
        GrowRefusal::Placement(fault) => placement(fault),
        GrowRefusal::NoIncrease { .. } => ErrorCode::InvalidPartitions,
        GrowRefusal::AssignmentCount { .. } | GrowRefusal::Assignment(_) => {
            ErrorCode::InvalidReplicaAssignment
        }
        GrowRefusal::TooMany(_) | GrowRefusal::NoRoom { .. } => ErrorCode::PolicyViolation,
    };
    ApiError::new(code, refusal.to_string())
}

/// Why a resource's configs were not altered.
pub(crate) fn alter(refusal: &AlterRefusal) -> ApiError {
    let code = match refusal {
        AlterRefusal::UnknownTopic(_) => ErrorCode::UnknownTopicOrPartition,
        AlterRefusal::TooLong { .. }
        | AlterRefusal::ClusterRule(..)
        | AlterRefusal::Target(_)
        | AlterRefusal::Offline(..) => ErrorCode::InvalidConfig,
        AlterRefusal::TooManyGroups(_)
        | AlterRefusal::TooManySubscriptions(_)
        | AlterRefusal::TooManyEntities(_) => ErrorCode::PolicyViolation,
    };
    ApiError::new(code, refusal.to_string())
}

/// A request that makes no sense.
pub(crate) fn invalid_request(why: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, why)
}

/// Why no feature was updated.
pub(crate) fn feature(refusal: &FeatureRefusal) -> ApiError {
    ApiError::new(ErrorCode::InvalidUpdateVersion, refusal.to_string())
}

/// Why one topic was not deleted.
pub(crate) fn delete(refusal: &DeleteRefusal) -> ApiError {
    let code = match refusal {
        DeleteRefusal::NamedTwice | DeleteRefusal::IdTwice | DeleteRefusal::NameAndId => {
            ErrorCode::InvalidRequest
        }
        DeleteRefusal::UnknownName => ErrorCode::UnknownTopicOrPartition,
        DeleteRefusal::UnknownId => ErrorCode::UnknownTopicId,
        DeleteRefusal::Protected => ErrorCode::TopicDeletionDisabled,
    };
    ApiError::new(code, refusal.to_string())
}

/// Why a client's batch is refused.
pub(crate) fn invalid(invalid: &Invalid) -> ApiError {
    let code = match invalid {
        Invalid::NoBatch
        | Invalid::OldFormat(_)
        | Invalid::SeveralBatches
        | Invalid::BaseOffset(_)
        | Invalid::Header(_)
        | Invalid::Records(_)
        | Invalid::RecordTooLarge { .. }
        | Invalid::Rejected(_) => ErrorCode::InvalidRecord,
        Invalid::Frame(_) | Invalid::Crc { .. } => ErrorCode::CorruptMessage,
        Invalid::ZstdNotAllowed | Invalid::UnknownCodec(_) => ErrorCode::UnsupportedCompressionType,
        Invalid::TooLarge { .. } => ErrorCode::MessageTooLarge,
        Invalid::RejectedTimestamp(_) => ErrorCode::InvalidTimestamp,
    };
    ApiError::new(code, invalid.to_string())
}
