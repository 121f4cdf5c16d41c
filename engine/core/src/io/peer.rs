//! Requests that a shard sends to other brokers and to controllers, and their responses: Kafka's
//! APIs without their versions. Retries and backoffs are the sender's, so the simulator runs them.

mod offsets;
mod transactions;

use core::net::IpAddr;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;

use crate::autopilot::report::Report;
use crate::autopilot::slow::Timings;
use crate::file::SnapshotId;
use crate::id::{BrokerEpoch, EffectId, LeaderEpoch, Offset, ProducerId, TopicPartition};
use crate::io::dead_letters::RemoteAppend;
use crate::io::fitness::Fitness;
use crate::io::log_end::LogEnd;
use crate::io::share_state::StateResult;
use crate::log::EpochEnd;
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};
use crate::metadata::registration::Registration;
use crate::metadata::tiering::TieringCommand;
use crate::share::state;

pub use offsets::{LogBound, OffsetQuestion};
pub use transactions::{RemoteAdd, RemoteMarker};

/// Sends one request. Answered with exactly one [`Event::Peer`](crate::io::event::Event::Peer).
#[derive(Debug)]
pub struct SendToPeer {
    /// Reported back.
    pub id: EffectId,
    /// The connection. At most one request is in flight on it.
    pub channel: Channel,
    /// The driver connects if the channel has no connection to this address.
    pub address: Address,
    /// Milliseconds, connecting included, after which the driver closes the connection.
    pub timeout_ms: u64,
    /// The request.
    pub request: PeerRequest,
}

/// An outbound connection of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Channel {
    /// Fetches of the metadata log and its snapshots.
    Observer,
    /// Registration and heartbeats.
    Heartbeat,
    /// ISR changes, producer id blocks and commands for tiered storage.
    Controller,
    /// Directory assignments.
    Directories,
    /// Admin requests of clients.
    Forwarding,
    /// Fetches from a leader.
    Lane(BrokerId, LaneClass),
    /// Tests of the link to a broker that has left fetches without a response.
    Probe(BrokerId),
    /// Empty fetches that time the responses of a broker.
    Ping(BrokerId),
    /// Transaction markers for a leader.
    Markers(BrokerId),
    /// Questions for high watermarks, for the lag of share groups.
    Lag(BrokerId),
    /// Dead letters for a leader.
    DeadLetters(BrokerId),
    /// Fetches for the repair of a damaged log.
    Repair(BrokerId),
    /// Questions to a transaction coordinator.
    Verification(BrokerId),
    /// Requests to a broker's share coordinators, on one of several connections.
    ShareState(BrokerId, u8),
}

impl Channel {
    /// The broker at the other end; `None` for the active controller.
    #[must_use]
    pub fn broker(self) -> Option<BrokerId> {
        use Channel::{Controller, Directories, Forwarding, Heartbeat, Observer};
        match self {
            Observer | Heartbeat | Controller | Directories | Forwarding => None,
            Channel::Lane(id, _)
            | Channel::Probe(id)
            | Channel::Ping(id)
            | Channel::Markers(id)
            | Channel::Lag(id)
            | Channel::DeadLetters(id)
            | Channel::Repair(id)
            | Channel::ShareState(id, _)
            | Channel::Verification(id) => Some(id),
        }
    }
}

/// The replicas that a fetch lane serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LaneClass {
    /// Replicas that are in the ISR, or close to the leader's log end.
    InSync,
    /// The same, until the long poll of the in-sync lane returns.
    Joining,
    /// Replicas that are outside the ISR and below the leader's high watermark.
    CatchUp,
    /// The same, if `follower.replication.throttled.replicas` names them, or an operator's
    /// throttled move adds them.
    Throttled,
    /// The same, if the autopilot adds them.
    Paced,
}

/// One request. [`PeerResponse`] has a variant of the same name for each.
#[derive(Clone, Debug)]
pub enum PeerRequest {
    /// Fetch of `__cluster_metadata` as an observer.
    FetchMetadata(MetadataFetch),
    /// FetchSnapshot.
    FetchSnapshot(SnapshotFetch),
    /// BrokerRegistration.
    Register(Box<Register>),
    /// BrokerHeartbeat.
    Heartbeat(Heartbeat),
    /// AlterPartition.
    AlterPartition(BrokerEpoch, Vec<IsrChange>),
    /// AlterPartition with a command in Corelog's tagged field.
    Tiering(BrokerEpoch, TieringCommand),
    /// AllocateProducerIds.
    AllocateProducerIds(BrokerEpoch),
    /// AssignReplicasToDirs.
    AssignDirectories(BrokerEpoch, Vec<(TopicPartition, DirectoryId)>),
    /// Envelope.
    Envelope(Envelope),
    /// Fetch as a follower.
    Fetch(ReplicaFetch),
    /// Fetch from any replica, up to its log end; answered [`PeerResponse::Fetch`].
    FetchForRepair(ReplicaFetch),
    /// ListOffsets as a follower, or for high watermarks.
    ListOffsets(Vec<OffsetQuestion>),
    /// WriteTxnMarkers.
    WriteMarkers(Vec<RemoteMarker>),
    /// AddPartitionsToTxn as a partition leader.
    AddPartitions(Vec<RemoteAdd>),
    /// Produce with `acks=all`, to different partitions.
    Produce(Vec<RemoteAppend>),
    /// One of the APIs 83 to 87: requests of one kind and one group, each for another partition.
    ShareState(Vec<Arc<state::Request>>),
}

/// A response without a top-level error.
#[derive(Clone, Debug)]
pub enum PeerResponse {
    /// The quorum's leader, as far as the controller knows it, and the result.
    FetchMetadata(QuorumLeader, Result<MetadataFetched, PeerError>),
    /// The same.
    FetchSnapshot(QuorumLeader, Result<SnapshotPiece, PeerError>),
    /// The broker's epoch.
    Register(BrokerEpoch),
    /// The controller's view of the broker.
    Heartbeat(HeartbeatReply),
    /// The committed state of each partition.
    AlterPartition(Vec<(TopicPartition, Result<CommittedIsr, PeerError>)>),
    /// The reason of a refusal.
    Tiering(Result<(), String>),
    /// The first id of the block, and its length.
    AllocateProducerIds(ProducerId, u32),
    /// The result of each partition.
    AssignDirectories(Vec<(TopicPartition, Result<(), PeerError>)>),
    /// The response for the client, with its header and without the frame's length.
    Envelope(Bytes),
    /// The session id, 0 for none, and the partitions. An incremental response omits some.
    Fetch(i32, Vec<(TopicPartition, Result<ReplicaFetched, PeerError>)>),
    /// In the order of the request.
    ListOffsets(Vec<Result<Offset, PeerError>>),
    /// By marker and partition, in the order of the request.
    WriteMarkers(Vec<Vec<Result<(), PeerError>>>),
    /// By transaction and partition, in the order of the request.
    AddPartitions(Vec<Vec<Result<(), PeerError>>>),
    /// In the order of the request. `InvalidRequest` stands for any fault of the batch itself.
    Produce(Vec<Result<(), PeerError>>),
    /// In the order of the request.
    ShareState(Vec<StateResult>),
}

/// Why a request has no [`PeerResponse`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerFailure {
    /// The request was not sent: the name does not resolve, or no connection was made.
    Unreachable(Arc<str>),
    /// The connection ended. The peer may have executed the request, or may still do so.
    Disconnected(Arc<str>),
    /// No response came in time. The peer may have executed the request, or may still do so.
    TimedOut,
    /// The peer serves no version of the API that we send, or its response is malformed.
    Incompatible(Arc<str>),
    /// The response has a top-level error.
    Refused(PeerError),
}

/// An error in a response, by Kafka's name.
#[expect(missing_docs, reason = "Kafka's protocol guide defines them")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerError {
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
    /// Any other, with its name.
    Other(&'static str),
}

/// See [`PeerRequest::FetchMetadata`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataFetch {
    /// The latest quorum epoch that the observer knows.
    pub epoch: LeaderEpoch,
    /// The observer's log end offset.
    pub offset: Offset,
    /// The epoch of the batch before it; 0 in an empty log.
    pub last_epoch: LeaderEpoch,
    /// The high watermark that the observer knows (KIP-1166).
    pub high_watermark: Option<Offset>,
    /// The observer's metadata directory.
    pub directory: DirectoryId,
    /// Milliseconds that the controller may wait for records.
    pub max_wait_ms: u32,
    /// Bytes of batches.
    pub max_bytes: u32,
}

/// The leader of the controller quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumLeader {
    /// [`BrokerId::NONE`] if it is unknown.
    pub id: BrokerId,
    /// -1 if it is unknown.
    pub epoch: LeaderEpoch,
    /// Its endpoint, if the response has it.
    pub address: Option<Address>,
}

/// The result of a [`MetadataFetch`].
#[derive(Clone, Debug)]
pub enum MetadataFetched {
    /// The high watermark, -1 if it is unknown, and batches. The last may be incomplete.
    Records(Offset, Bytes),
    /// The observer's log diverges from the leader's.
    Diverging(EpochEnd),
    /// The observer must fetch this snapshot.
    Snapshot(SnapshotId),
}

/// See [`PeerRequest::FetchSnapshot`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotFetch {
    /// The latest quorum epoch that the observer knows.
    pub epoch: LeaderEpoch,
    /// The snapshot.
    pub snapshot: SnapshotId,
    /// The first byte.
    pub position: u64,
    /// The observer's metadata directory.
    pub directory: DirectoryId,
    /// Bytes of the piece.
    pub max_bytes: u32,
}

impl SnapshotFetch {
    /// Names one batch of the log in place of a snapshot, by a negative epoch. Apache's controllers
    /// and earlier releases find no such snapshot.
    pub(crate) fn batch_after(last: EpochEnd) -> SnapshotId {
        SnapshotId { end: last.end, epoch: LeaderEpoch(!last.epoch.0) }
    }

    /// The end of the observer's log, if the request is for the next batch.
    pub(crate) fn log_end(&self) -> Option<EpochEnd> {
        let SnapshotId { end, epoch } = self.snapshot;
        (epoch.0 < 0).then_some(EpochEnd { epoch: LeaderEpoch(!epoch.0), end })
    }
}

/// The result of a [`SnapshotFetch`].
#[derive(Clone, Debug)]
pub struct SnapshotPiece {
    /// Bytes of the whole snapshot.
    pub size: u64,
    /// The position of the piece.
    pub position: u64,
    /// The piece.
    pub bytes: Bytes,
}

/// See [`PeerRequest::Register`].
#[derive(Clone, Debug)]
pub struct Register {
    /// Listeners and rack.
    pub registration: Registration,
    /// The incarnation id.
    pub incarnation: [u8; 16],
    /// The supported features with their levels.
    pub features: Vec<(&'static str, RangeInclusive<i16>)>,
    /// The online directories.
    pub directories: Vec<DirectoryId>,
    /// The previous epoch, if no record that the broker has reported since then is lost.
    pub previous_epoch: Option<BrokerEpoch>,
    /// Whether the directory's lock proves that the process of that epoch has ended.
    pub has_previous_ended: bool,
}

/// See [`PeerRequest::Heartbeat`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The broker's epoch.
    pub epoch: BrokerEpoch,
    /// The offset of the last metadata record that every shard has applied.
    pub metadata_offset: Offset,
    /// Whether the broker asks to be fenced, or to stay so.
    pub wants_fence: bool,
    /// Whether it asks for a controlled shutdown.
    pub wants_shutdown: bool,
    /// Its replicas of partitions without a leader, each reported once to a controller.
    pub log_ends: Vec<LogEnd>,
    /// The leaderships that it declines, and the brokers that it cannot reach.
    pub fitness: Fitness,
    /// Its latest report, unless this controller has that already.
    pub report: Option<Arc<Report>>,
    /// The speed of its peers and of its disks.
    pub timings: Timings,
    /// Its failed directories.
    pub offline_directories: Vec<DirectoryId>,
    /// Its cordoned directories; `None` until it has caught up.
    pub cordoned_directories: Option<Vec<DirectoryId>>,
}

/// The result of a [`Heartbeat`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// Whether the broker has applied its registration record.
    pub is_caught_up: bool,
    /// Whether it is fenced.
    pub is_fenced: bool,
    /// Whether its controlled shutdown is complete.
    pub should_shut_down: bool,
    /// Identifies the controller's activation. A new one knows none of the reported log ends.
    pub activation: Option<Offset>,
}

/// A leader's proposal for the ISR of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The partition.
    pub partition: TopicPartition,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch of the state that it changes.
    pub partition_epoch: i32,
    /// The new ISR, with [`BrokerEpoch::NONE`] for a member that has not fetched yet.
    pub isr: Vec<(BrokerId, BrokerEpoch)>,
    /// The new recovery state.
    pub recovery: LeaderRecovery,
}

/// The state of a partition after an [`IsrChange`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedIsr {
    /// The leader.
    pub leader: BrokerId,
    /// Its epoch.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch.
    pub partition_epoch: i32,
    /// The ISR.
    pub isr: Vec<BrokerId>,
    /// The recovery state.
    pub recovery: LeaderRecovery,
}

/// A client's request, forwarded to the active controller.
#[derive(Clone, Debug)]
pub struct Envelope {
    /// The request with its header, without the frame's length.
    pub request: Bytes,
    /// The client's principal, serialized.
    pub principal: Bytes,
    /// The client's address.
    pub client: IpAddr,
}

/// See [`PeerRequest::Fetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaFetch {
    /// The follower's broker epoch.
    pub broker_epoch: BrokerEpoch,
    /// Milliseconds that the leader may wait for `min_bytes`.
    pub max_wait_ms: u32,
    /// Bytes worth a response.
    pub min_bytes: u32,
    /// Bytes of all batches.
    pub max_bytes: u32,
    /// The session (KIP-227); 0 for none.
    pub session_id: i32,
    /// 0 opens a session, -1 closes it or fetches without one, and later requests count from 1.
    pub session_epoch: i32,
    /// All partitions, or in an incremental request the new and changed ones.
    pub parts: Vec<ReplicaFetchPart>,
    /// Partitions that leave the session.
    pub forgotten: Vec<TopicPartition>,
}

/// One partition of a [`ReplicaFetch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaFetchPart {
    /// The partition.
    pub partition: TopicPartition,
    /// The current leader epoch.
    pub epoch: LeaderEpoch,
    /// The follower's durable log end offset.
    pub offset: Offset,
    /// The epoch of the last batch below it.
    pub last_epoch: Option<LeaderEpoch>,
    /// The follower's log start offset.
    pub log_start: Offset,
    /// Bytes of batches.
    pub max_bytes: u32,
}

/// The result of a [`ReplicaFetchPart`].
#[derive(Clone, Debug)]
pub struct ReplicaFetched {
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start: Offset,
    /// Its [purged offset](crate::log::purge); 0 from a broker that does not report one.
    pub purged: Offset,
    /// Where the follower's log diverges from the leader's.
    pub diverging: Option<EpochEnd>,
    /// Batches, unchecked. The last may be incomplete.
    pub records: Bytes,
}

impl fmt::Display for PeerFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PeerFailure::Unreachable(why) => write!(f, "cannot connect: {why}"),
            PeerFailure::Disconnected(why) => write!(f, "the connection ended: {why}"),
            PeerFailure::TimedOut => f.write_str("the request timed out"),
            PeerFailure::Incompatible(why) => write!(f, "the peer is incompatible: {why}"),
            PeerFailure::Refused(PeerError::Other(name)) => write!(f, "error {name}"),
            PeerFailure::Refused(error) => write!(f, "error {error:?}"),
        }
    }
}
