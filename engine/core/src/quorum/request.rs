//! Requests to a controller and their responses: Kafka's APIs without their versions.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::autopilot::history::Line;
use crate::autopilot::settings::Settings;
use crate::finding::Findings;
use crate::id::{BrokerEpoch, LeaderEpoch, Offset, ProducerId, Timestamp, TopicPartition};
use crate::io::peer::{
    CommittedIsr, Heartbeat, HeartbeatReply, IsrChange, MetadataFetch, MetadataFetched, PeerError,
    SnapshotFetch, SnapshotPiece,
};
use crate::metadata::changes::{Change, Signature};
use crate::metadata::image::{Features, Reason};
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::registration::Endpoint;
use crate::metadata::{Command, Image, Outcome, Refusal};
use crate::quorum::voters::{Voter, VoterId, VoterSet};

/// One request. [`Response`] has a variant of the same name for each.
#[derive(Clone, Debug)]
pub enum Request {
    /// Fetch of `__cluster_metadata` by this observer.
    Fetch(BrokerId, MetadataFetch),
    /// FetchSnapshot.
    FetchSnapshot(SnapshotFetch),
    /// BrokerRegistration, whose cluster id has been checked.
    Register(Box<BrokerRegistration>),
    /// BrokerHeartbeat.
    Heartbeat(BrokerId, Heartbeat),
    /// AlterPartition.
    AlterPartition(BrokerId, BrokerEpoch, Vec<IsrChange>),
    /// AllocateProducerIds.
    AllocateProducerIds(BrokerId, BrokerEpoch),
    /// AssignReplicasToDirs.
    AssignDirectories(BrokerId, BrokerEpoch, Vec<(TopicPartition, DirectoryId)>),
    /// A change of topics, configs, quotas or features.
    Admin(Command),
    /// The same, with the features that other controllers have just reported. A higher level needs
    /// a report from every voter.
    AdminWithFeatures(Command, Vec<(BrokerId, Features)>),
    /// ElectLeaders, for these partitions or for all.
    ElectLeaders(Election, Option<Vec<TopicPartition>>),
    /// AlterPartitionReassignments.
    Reassign(Reassignments),
    /// The same without partitions: a rate, or none, for the operators' reassignments in progress.
    ThrottleMoves(Option<u64>),
    /// UnregisterBroker.
    Unregister(BrokerId),
    /// UnregisterController.
    UnregisterController(BrokerId),
    /// The active controller's newest image, once that is committed.
    Image,
    /// DescribeQuorum.
    DescribeQuorum,
    /// AddRaftVoter or RemoveRaftVoter, with the milliseconds that it may take.
    ChangeVoters(VoterChange, u64),
    /// This node's own view. Every controller answers it at once.
    Status,
    /// A client's request [that changes the metadata](Request::is_admin_change). Its changes go
    /// into the list of changes.
    By(Arc<Signature>, Box<Request>),
}

impl Request {
    /// Whether it is an administrator's change of the metadata.
    #[must_use]
    pub fn is_admin_change(&self) -> bool {
        match self {
            Request::Admin(command) | Request::AdminWithFeatures(command, _) => {
                !matches!(command, Command::Tiering(_))
            }
            Request::ElectLeaders(..)
            | Request::Reassign(_)
            | Request::ThrottleMoves(_)
            | Request::Unregister(_)
            | Request::UnregisterController(_) => true,
            _ => false,
        }
    }

    /// The request without its author, and that author.
    #[must_use]
    pub fn split(self) -> (Request, Option<Arc<Signature>>) {
        match self {
            Request::By(author, request) => (*request, Some(author)),
            request => (request, None),
        }
    }

    /// The inverse of [`split`](Self::split).
    #[must_use]
    pub fn by(self, author: Option<Arc<Signature>>) -> Request {
        match author {
            Some(author) => Request::By(author, Box::new(self)),
            None => self,
        }
    }
}

/// A response without a top-level error.
#[derive(Clone, Debug)]
pub enum Response {
    /// The leader as far as this node knows it, and the result.
    Fetch(Leader, Result<MetadataFetched, PeerError>),
    /// The same.
    FetchSnapshot(Leader, Result<SnapshotPiece, PeerError>),
    /// The broker's epoch.
    Register(BrokerEpoch),
    /// The controller's view of the broker.
    Heartbeat(HeartbeatReply),
    /// In the order of the request.
    AlterPartition(Vec<Result<CommittedIsr, PeerError>>),
    /// The first id of the block, and its length.
    AllocateProducerIds(ProducerId, u32),
    /// In the order of the request.
    AssignDirectories(Vec<Result<(), PeerError>>),
    /// The command's outcome.
    Admin(Result<Outcome, Refusal>),
    /// The named partitions in their order; or of all partitions, those that needed an election.
    ElectLeaders(Vec<(TopicPartition, Result<(), Refused>)>),
    /// In the order of the request.
    Reassign(Vec<Result<(), Refused>>),
    /// The rate is committed.
    ThrottleMoves,
    /// The broker is not registered any more.
    Unregister,
    /// The controller is not registered any more.
    UnregisterController,
    /// The image.
    Image(Arc<Image>),
    /// The leader's view.
    DescribeQuorum(Box<QuorumDescription>),
    /// The change is committed.
    ChangeVoters,
    /// The node's view.
    Status(Box<ControllerStatus>),
    /// The response to the request in it, and what that has changed.
    By(Box<Response>, Vec<Change>),
}

/// An error with its explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The error.
    pub error: ControllerError,
    /// The cause and the remedy; empty if the error says it all.
    pub message: String,
}

impl Refused {
    /// An error with a message.
    #[must_use]
    pub fn new(error: ControllerError, message: impl Into<String>) -> Refused {
        Refused { error, message: message.into() }
    }
}

impl From<PeerError> for Refused {
    fn from(error: PeerError) -> Refused {
        Refused::new(ControllerError::Peer(error), "")
    }
}

/// An error of a controller, by Kafka's name.
#[expect(missing_docs, reason = "Kafka's protocol guide defines them")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControllerError {
    /// One that brokers get too.
    Peer(PeerError),
    ControllerIdNotRegistered,
    DuplicateVoter,
    ElectionNotNeeded,
    EligibleLeadersNotAvailable,
    InvalidReplicaAssignment,
    InvalidReplicationFactor,
    NoReassignmentInProgress,
    PolicyViolation,
    PreferredLeaderNotAvailable,
    VoterNotFound,
}

/// See [`Request::Register`].
#[derive(Clone, Debug)]
pub struct BrokerRegistration {
    /// Its `node.id`.
    pub id: BrokerId,
    /// The incarnation id.
    pub incarnation: [u8; 16],
    /// Its listeners, each with Kafka's number of its security protocol.
    pub endpoints: Vec<(Endpoint, i16)>,
    /// Its `broker.rack`.
    pub rack: Option<String>,
    /// The supported features with their levels.
    pub features: Vec<(String, RangeInclusive<i16>)>,
    /// The online directories.
    pub directories: Vec<DirectoryId>,
    /// The previous epoch, if the broker has lost no record since then.
    pub previous_epoch: Option<BrokerEpoch>,
    /// Whether the directory's lock proves that the process of that epoch has ended.
    pub has_previous_ended: bool,
}

/// The kind of an election that an operator asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The first replica, if it is in sync.
    Preferred,
    /// Any live replica of a partition without a leader.
    Unclean,
}

/// See [`Request::Reassign`].
#[derive(Clone, Debug)]
pub struct Reassignments {
    /// The new replicas of each partition; `None` cancels its reassignment.
    pub targets: Vec<(TopicPartition, Option<Vec<BrokerId>>)>,
    /// Whether a target may have another number of replicas (KIP-860).
    pub may_change_factor: bool,
    /// The bytes per second that a broker may send, or receive, for the new replicas.
    pub rate: Option<u64>,
}

/// See [`Request::ChangeVoters`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// Adds a voter. Its directory id may also be that of its `meta.properties`, or all zeros for
    /// the id that the node at this address reports.
    Add(Voter),
    /// Removes a voter.
    Remove(VoterId),
}

/// The leader of the quorum, as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The highest epoch that the node knows to have had a leader.
    pub epoch: LeaderEpoch,
    /// The leader of that epoch. A node names itself only while it is the active controller.
    pub voter: Option<Voter>,
}

/// How far a voter or an observer has replicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaProgress {
    /// The replica.
    pub id: VoterId,
    /// Its log end offset; -1 if it is unknown.
    pub end: Offset,
    /// Its last fetch or acknowledgement.
    pub last_contact: Timestamp,
    /// When it last had the leader's whole log.
    pub last_caught_up: Timestamp,
}

/// The result of [`Request::DescribeQuorum`].
#[derive(Clone, Debug)]
pub struct QuorumDescription {
    /// The active controller.
    pub leader: BrokerId,
    /// Its epoch.
    pub epoch: LeaderEpoch,
    /// The end of the committed log.
    pub high_watermark: Offset,
    /// The voters.
    pub voters: Vec<(Voter, ReplicaProgress)>,
    /// Brokers that are no voters, and controllers that wait to become one.
    pub observers: Vec<ReplicaProgress>,
    /// The findings of the active controller.
    pub findings: Findings,
    /// The autopilot's settings, and its lines.
    pub autopilot: (Settings, Vec<Line>),
}

/// The result of [`Request::Status`].
#[derive(Clone, Debug)]
pub struct ControllerStatus {
    /// This node.
    pub id: VoterId,
    /// Whether it is the active controller.
    pub is_active: bool,
    /// The leader that it knows.
    pub leader: Leader,
    /// For how many milliseconds it has known no leader; 0 while it knows one.
    pub leaderless_ms: u64,
    /// The committed voters; empty until this node has joined a quorum.
    pub voters: VoterSet,
    /// The committed metadata; empty until then.
    pub image: Arc<Image>,
    /// The brokers that it has named as slow, or that are sidelined; 0 unless it leads.
    pub slow_brokers: usize,
    /// How many more voters may fail; `None` unless it leads, and has looked.
    pub tolerated_failures: Option<usize>,
    /// Events since the start of this process.
    pub counters: ControllerCounters,
}

/// Events that a controller counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ControllerCounters {
    /// New leaders of the quorum that this node has seen.
    pub leader_changes: u64,
    /// Brokers that it has fenced because their session expired.
    pub expired_sessions: u64,
    /// Brokers that it has fenced because their port refused connections.
    pub dead_brokers: u64,
    /// Unclean elections that it has decided.
    pub unclean_elections: u64,
    /// Restarted replicas that it has elected without all the logs that it needed to compare.
    pub unconfirmed_elections: u64,
    /// The autopilot's moves that it has begun, in the order of [`Reason::ALL`].
    pub moves: [u64; Reason::ALL.len()],
}
