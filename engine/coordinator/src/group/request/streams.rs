//! The requests of streams groups (KIP-1071), and their replies.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::group::name::{Epoch, InstanceId, MemberId};
use crate::group::record::streams::{CurrentTasks, StreamsMetadata, UserEndpoint};
use crate::group::request::GroupState;
use crate::group::tasks::{InternalTopic, Pairs, TaskOffsets, Tasks, Topology};

/// A request to a streams group.
#[derive(Clone, Debug)]
pub enum StreamsRequest {
    /// A member joins, stays or leaves; [checked](StreamsHeartbeat::check) before.
    Heartbeat(Box<StreamsHeartbeat>),
    /// Describes the group.
    Describe,
    /// Keeps the processor graph of the topology with this epoch.
    Graph {
        /// The sender.
        member: MemberId,
        /// The epoch of the described topology.
        topology_epoch: i32,
        /// The graph, encoded by the caller; `None` if the graph is too large to keep.
        graph: Option<Bytes>,
    },
}

/// The reply to a [`StreamsRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamsReply {
    /// To a heartbeat.
    Standing(Box<StreamsStanding>),
    /// To [`StreamsRequest::Describe`].
    Description(Box<StreamsDescription>),
    /// To [`StreamsRequest::Graph`].
    Done,
}

/// A member's heartbeat; `None` says that a field is unchanged.
#[derive(Clone, Debug, Default)]
pub struct StreamsHeartbeat {
    /// The id that the member has chosen.
    pub member: MemberId,
    /// The member's epoch, or whether it joins or leaves.
    pub epoch: Epoch,
    /// The epoch of the endpoints that the member knows.
    pub endpoint_epoch: i32,
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// Its rack.
    pub rack: Option<Arc<str>>,
    /// Milliseconds that it needs to revoke tasks.
    pub rebalance_ms: Option<i32>,
    /// The topology of a joining member.
    pub topology: Option<Arc<Topology>>,
    /// The tasks that it runs.
    pub owned: Option<Tasks>,
    /// For each role, the number of entries in the request's list; `None` for a null list.
    pub owned_lists: [Option<usize>; 3],
    /// Its process.
    pub process: Option<Arc<str>>,
    /// Where it serves interactive queries.
    pub endpoint: Option<UserEndpoint>,
    /// Its client tags.
    pub tags: Option<Pairs>,
    /// How far its local state is.
    pub offsets: Option<Arc<TaskOffsets>>,
    /// The ends of the changelogs of that state.
    pub end_offsets: Option<Arc<TaskOffsets>>,
    /// Whether all members are to shut down.
    pub shutdown: bool,
    /// Its client id.
    pub client_id: Arc<str>,
    /// Where it connects from, as Java spells addresses.
    pub client_host: Arc<str>,
    /// Its software and version (KIP-511).
    pub client_software: Arc<str>,
    /// Whether it understands missing tags and a request for its graph (from version 1).
    pub knows_graphs: bool,
    /// About how many bytes of memory the heartbeat takes.
    pub weight: usize,
}

/// What keeps a member from its tasks without being an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The member's topology is older than the group's.
    StaleTopology,
    /// An input topic does not exist.
    MissingSources,
    /// Partition counts disagree.
    WrongPartitioning,
    /// The topology has more tasks than a group may have.
    TooManyTasks,
    /// Internal topics have yet to be created.
    MissingInternalTopics,
    /// A member has asked all members to shut down.
    Shutdown,
    /// The next assignment is not due yet.
    Delayed,
    /// The member lacks a tag that the placement of standby tasks uses.
    MissingTags,
}

/// An obstacle, and its explanation for the application's log.
pub type Status = (Obstacle, String);

/// The reply to a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsStanding {
    /// The member's epoch.
    pub epoch: Epoch,
    /// Milliseconds until the next heartbeat.
    pub interval_ms: i32,
    /// Milliseconds between two reports of task offsets.
    pub offset_interval_ms: i32,
    /// The lag at which a warm-up task has caught up; `None` for a leaving member.
    pub recovery_lag: Option<i64>,
    /// The obstacles.
    pub statuses: Vec<Status>,
    /// The member's assignment, unless the member knows it.
    pub assignment: Option<Arc<CurrentTasks>>,
    /// Whether the member is to send its processor graph.
    pub wants_graph: bool,
    /// The epoch of the group's endpoints.
    pub endpoint_epoch: i32,
    /// The endpoints, unless the member knows them.
    pub endpoints: Option<Endpoints>,
    /// The internal topics that the caller is to create with the client's rights.
    pub to_create: Arc<[InternalTopic]>,
}

/// Which member serves queries for which tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    /// The topology, which has the tasks' topics.
    pub topology: Arc<Topology>,
    /// Each member that has an endpoint.
    pub members: Vec<(UserEndpoint, Arc<CurrentTasks>)>,
}

/// A streams group, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsDescription {
    /// Its state.
    pub state: GroupState,
    /// The group epoch.
    pub epoch: Epoch,
    /// The epoch of the target assignment.
    pub assignment_epoch: Epoch,
    /// Its topology.
    pub topology: Option<Arc<Topology>>,
    /// The partition counts of the internal topics; empty unless the topology is ready.
    pub partitions: Arc<BTreeMap<Arc<str>, i32>>,
    /// The processor graph that a member has sent to this coordinator.
    pub graph: Option<Bytes>,
    /// Its members with their target assignments.
    pub members: Vec<(MemberId, StreamsMember, Arc<Tasks>)>,
}

/// A member of a streams group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsMember {
    /// What the member has said of itself.
    pub metadata: Arc<StreamsMetadata>,
    /// Its current assignment.
    pub current: Arc<CurrentTasks>,
    /// How far its local state is. This field and the next two are in no record.
    pub offsets: Arc<TaskOffsets>,
    /// The ends of the changelogs of that state.
    pub end_offsets: Arc<TaskOffsets>,
    /// Its software and version.
    pub software: Arc<str>,
}

impl StreamsRequest {
    /// About how many bytes of memory the request holds.
    pub(super) fn weight(&self) -> usize {
        match self {
            StreamsRequest::Heartbeat(beat) => size_of::<StreamsHeartbeat>() + beat.weight,
            StreamsRequest::Describe => 0,
            StreamsRequest::Graph { member, graph, .. } => {
                member.as_str().len() + graph.as_ref().map_or(0, Bytes::len)
            }
        }
    }
}
