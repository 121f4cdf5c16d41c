//! What may be asked of a coordinator, and what it answers: Kafka's group APIs without their
//! versions.

mod classic;
mod consumer;
mod offsets;
mod share;
pub mod streams;
mod weight;

use std::sync::Arc;

use bytes::Bytes;

pub use classic::{
    HeartbeatRequest, JoinKnows, JoinRefused, JoinRequest, Joined, JoinedMember, LeaveRequest,
    SyncRequest, Synced,
};
pub use consumer::{
    ConsumerDescription, ConsumerHeartbeat, ConsumerMember, ConsumerStanding, Refused,
};
pub use offsets::{
    CheckedOffset, CommitOffset, CommitRequest, DeleteOffsetsRequest, FetchRequest, TopicOffsets,
    Within,
};
pub use share::{ShareHeartbeat, ShareReply, ShareRequest};

use crate::group::history::Rebalance;
use crate::group::name::{GroupId, InstanceId, MemberId};
pub use crate::group::record::Protocol;
use crate::producer::Unverified;

/// Whom an answer is for; chosen by whoever asks, unique among what is not answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Asker(pub u64);

/// One request.
#[derive(Clone, Debug)]
pub enum Request {
    /// Be a member of a classic group's next rebalance; answered when that comes to an end.
    Join(Box<JoinRequest>),
    /// Give, or fetch, what the leader has assigned.
    Sync(SyncRequest),
    /// I am alive.
    Heartbeat(HeartbeatRequest),
    /// These members are gone.
    Leave(LeaveRequest),
    /// A member of a consumer group joins, is there, or goes; [checked](ConsumerHeartbeat::check)
    /// before.
    ConsumerHeartbeat(Box<ConsumerHeartbeat>),
    /// A request to a share group.
    Share(GroupId, ShareRequest),
    /// Remember where we are.
    Commit(CommitRequest),
    /// Where were we?
    Fetch(FetchRequest),
    /// These offsets were compared with their logs. Answered like a commit, with `NotFound` for an
    /// offset that has changed since.
    Checked(GroupId, Vec<CheckedOffset>),
    /// Forget where we were in some partitions.
    DeleteOffsets(DeleteOffsetsRequest),
    /// Forget a group that has no members.
    Delete(GroupId),
    /// What is there to be known of a classic group?
    Describe(GroupId),
    /// What is there to be known of a consumer group?
    DescribeConsumer(GroupId),
    /// A request to a streams group.
    Streams(GroupId, streams::StreamsRequest),
    /// Why has a group rebalanced lately?
    History(GroupId),
    /// Which groups are there, behind this one? See [`Request::list_on`].
    List(Option<GroupId>),
}

/// Groups in one answer to [`Request::List`].
pub(crate) const LISTED: usize = 250;

impl Request {
    /// The request for the groups behind those of an answer, unless there are no more.
    #[must_use]
    pub fn list_on(listed: &[Listing]) -> Option<Request> {
        listed.get(LISTED - 1).map(|last| Request::List(Some(last.group.clone())))
    }

    /// What it is, for whoever watches how long it takes.
    pub fn kind(&self) -> &'static str {
        match self {
            Request::Join(_) => "a JoinGroup",
            Request::Sync(_) => "a SyncGroup",
            Request::Heartbeat(_) => "a Heartbeat",
            Request::Leave(_) => "a LeaveGroup",
            Request::ConsumerHeartbeat(_) => "a ConsumerGroupHeartbeat",
            Request::Share(..) => "a request to a share group",
            Request::Commit(_) => "an OffsetCommit",
            Request::Fetch(_) => "an OffsetFetch",
            Request::Checked(..) => "a check of committed offsets",
            Request::DeleteOffsets(_) => "an OffsetDelete",
            Request::Delete(_) => "a DeleteGroups",
            Request::Describe(_) => "a DescribeGroups",
            Request::DescribeConsumer(_) => "a ConsumerGroupDescribe",
            Request::Streams(..) => "a request to a streams group",
            Request::History(_) => "a group's history",
            Request::List(_) => "a ListGroups",
        }
    }
}

/// One answer.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// To [`Request::Join`].
    Join(Result<Joined, JoinRefused>),
    /// To [`Request::Sync`].
    Sync(Result<Synced, GroupError>),
    /// To [`Request::Heartbeat`].
    Heartbeat(Result<(), GroupError>),
    /// To [`Request::Leave`], member by member.
    Leave(Result<Vec<Result<(), GroupError>>, GroupError>),
    /// To [`Request::ConsumerHeartbeat`].
    ConsumerHeartbeat(Result<ConsumerStanding, Refused>),
    /// To [`Request::Share`].
    Share(Result<ShareReply, Refused>),
    /// To [`Request::Commit`], partition by partition.
    Commit(Result<Vec<Result<(), GroupError>>, GroupError>),
    /// To [`Request::Fetch`].
    Fetch(Result<Vec<TopicOffsets>, GroupError>),
    /// To [`Request::DeleteOffsets`], topic by topic.
    DeleteOffsets(Result<Vec<Result<(), GroupError>>, GroupError>),
    /// To [`Request::Delete`].
    Delete(Result<(), GroupError>),
    /// To [`Request::Describe`].
    Describe(Result<Box<Description>, Refused>),
    /// To [`Request::DescribeConsumer`].
    DescribeConsumer(Result<Box<ConsumerDescription>, Refused>),
    /// To [`Request::Streams`].
    Streams(Result<streams::StreamsReply, Refused>),
    /// To [`Request::History`], the newest last.
    History(Vec<Rebalance>),
    /// To [`Request::List`].
    List(Vec<Listing>),
}

/// Why not. Named after Kafka's errors, which the front maps them to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupError {
    /// Not now; the client looks for the coordinator again.
    CoordinatorNotAvailable,
    /// Not here.
    NotCoordinator,
    /// The partition is being read.
    LoadInProgress,
    /// A group without a name.
    InvalidGroupId,
    /// No such member.
    UnknownMember,
    /// Another rebalance is the last.
    IllegalGeneration,
    /// Members could not agree on how to divide their work.
    InconsistentProtocol,
    /// Outside of what the operator allows.
    InvalidSessionTimeout,
    /// The member must join again.
    RebalanceInProgress,
    /// Ask again with the id in the answer (KIP-394).
    MemberIdRequired,
    /// No more members.
    MaxSizeReached,
    /// Another member has this static member's name now.
    FencedInstance,
    /// It has members.
    NonEmpty,
    /// No such group.
    NotFound,
    /// The group reads this topic.
    SubscribedToTopic,
    /// Words too long.
    MetadataTooLarge,
    /// What the protocol does not allow.
    InvalidRequest,
    /// This version of the API cannot say what it would have to.
    UnsupportedVersion,
    /// The member must give up what it has and join again.
    FencedMemberEpoch,
    /// The member is in another epoch.
    StaleMemberEpoch,
    /// The static member of that name is still there.
    UnreleasedInstance,
    /// No such assignor.
    UnsupportedAssignor,
    /// A pattern that is none.
    InvalidRegex,
    /// A topology that cannot run.
    InvalidTopology,
    /// The commit is part of a transaction whose producer was replaced.
    ProducerFenced,
    /// It is part of a transaction that has ended.
    NotInTransaction,
    /// The transaction's coordinator has refused.
    Unverified(Unverified),
    /// What cannot be.
    Unknown,
}

/// Whose protocol a group follows (`Group.GroupType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupType {
    /// Its members decide.
    Classic,
    /// The broker decides.
    Consumer,
    /// The broker assigns tasks.
    Streams,
    /// Its members share partitions.
    Share,
}

/// Where a group stands (`ClassicGroupState`, `ConsumerGroupState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupState {
    /// No members.
    Empty,
    /// Members are to join.
    PreparingRebalance,
    /// Everyone has joined; the leader is to assign.
    CompletingRebalance,
    /// Of a consumer group: what has changed is to be divided anew.
    Assigning,
    /// Of a consumer group: members are on the way to what they are to have.
    Reconciling,
    /// Of a streams group: topics are missing or have the wrong partition counts.
    NotReady,
    /// Everyone has its part.
    Stable,
}

/// A group, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// Where it stands.
    pub state: GroupState,
    /// What kind of group it is; empty if it never had members.
    pub protocol_type: Arc<str>,
    /// How work is divided; empty unless it is.
    pub protocol: Arc<str>,
    /// Its members.
    pub members: Vec<DescribedMember>,
}

/// A member, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// Its id.
    pub member: MemberId,
    /// The name of a static member.
    pub instance: Option<InstanceId>,
    /// Who it says it is.
    pub client_id: Arc<str>,
    /// Where it connects from.
    pub client_host: Arc<str>,
    /// What it said of itself; empty unless the group is stable.
    pub metadata: Bytes,
    /// Its part of the work.
    pub assignment: Bytes,
}

/// A group in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// Its id.
    pub group: GroupId,
    /// What kind of group it is.
    pub protocol_type: Arc<str>,
    /// Where it stands.
    pub state: GroupState,
    /// Its protocol.
    pub kind: GroupType,
    /// How many members it has.
    pub members: usize,
}
