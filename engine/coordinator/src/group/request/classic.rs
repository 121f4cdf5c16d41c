//! The requests of the classic protocol's members, and their replies.

use std::sync::Arc;

use bytes::Bytes;

use crate::group::name::{Generation, GroupId, InstanceId, MemberId};
use crate::group::record::Protocol;
use crate::group::request::GroupError;

/// See [`Request::Join`](super::Request::Join).
#[derive(Clone, Debug)]
pub struct JoinRequest {
    /// The group.
    pub group: GroupId,
    /// The member's id; empty if it has none yet.
    pub member: MemberId,
    /// The name of a static member.
    pub instance: Option<InstanceId>,
    /// Who it says it is.
    pub client_id: Arc<str>,
    /// Where it connects from, as Java spells addresses.
    pub client_host: Arc<str>,
    /// What it is and in which version (KIP-511); empty if it does not say.
    pub client_software: Arc<str>,
    /// Milliseconds after which its silence means that it is gone.
    pub session_ms: i32,
    /// Milliseconds that it has to join a rebalance.
    pub rebalance_ms: i32,
    /// What kind of group it is.
    pub protocol_type: Arc<str>,
    /// What the member can do, what it likes best first.
    pub protocols: Vec<Protocol>,
    /// Something random, for an id that none has.
    pub fresh: [u8; 16],
    /// What this version of the API knows of.
    pub knows: JoinKnows,
}

/// What a JoinGroup's version brings with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinKnows {
    /// From version 4: members without an id are given one and asked to come again.
    pub member_id_required: bool,
    /// From version 9: a leader may be told to leave assignments as they are.
    pub skip_assignment: bool,
}

/// A member of a rebalance that has come to an end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    /// Its id.
    pub member: MemberId,
    /// Which rebalance.
    pub generation: Generation,
    /// What kind of group it is.
    pub protocol_type: Option<Arc<str>>,
    /// How work is divided.
    pub protocol: Option<Arc<str>>,
    /// Who does it.
    pub leader: MemberId,
    /// Whether the leader should leave assignments as they are.
    pub skip_assignment: bool,
    /// All members, for the leader.
    pub members: Vec<JoinedMember>,
}

/// A member as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    /// Its id.
    pub member: MemberId,
    /// The name of a static member.
    pub instance: Option<InstanceId>,
    /// What it said in the protocol that was chosen.
    pub metadata: Bytes,
}

/// Why a member did not join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRefused {
    /// Why.
    pub error: GroupError,
    /// The id that the answer names: the member's, a new one, or none.
    pub member: MemberId,
}

/// See [`Request::Sync`](super::Request::Sync).
#[derive(Clone, Debug)]
pub struct SyncRequest {
    /// The group.
    pub group: GroupId,
    /// Who asks.
    pub member: MemberId,
    /// The name of a static member.
    pub instance: Option<InstanceId>,
    /// Of which rebalance.
    pub generation: Generation,
    /// What kind of group the member takes it for, from version 5.
    pub protocol_type: Option<Arc<str>>,
    /// How it believes work is divided, from version 5.
    pub protocol: Option<Arc<str>>,
    /// From the leader: who gets what.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// What a member is to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    /// What kind of group it is.
    pub protocol_type: Option<Arc<str>>,
    /// How work is divided.
    pub protocol: Option<Arc<str>>,
    /// The member's part of it.
    pub assignment: Bytes,
}

/// See [`Request::Heartbeat`](super::Request::Heartbeat).
#[derive(Clone, Debug)]
pub struct HeartbeatRequest {
    /// The group.
    pub group: GroupId,
    /// Who is alive.
    pub member: MemberId,
    /// The name of a static member.
    pub instance: Option<InstanceId>,
    /// In which rebalance.
    pub generation: Generation,
}

/// See [`Request::Leave`](super::Request::Leave).
#[derive(Clone, Debug)]
pub struct LeaveRequest {
    /// The group.
    pub group: GroupId,
    /// Who leaves: by id, or static members by their names, whoever asks.
    pub members: Vec<(MemberId, Option<InstanceId>)>,
}
