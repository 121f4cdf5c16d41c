//! The events that a controller takes from its driver, and the effects that it asks for.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use crate::autopilot::planner::Planner;
use crate::autopilot::round::{Decision, Situation};
use crate::file::SnapshotId;
use crate::id::{CallId, LeaderEpoch};
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::quorum::foundation::QuorumSnapshot;
use crate::quorum::notice::ControllerNotice;
use crate::quorum::request::{Leader, Refused, ReplicaProgress, Request, Response, VoterChange};
use crate::quorum::voters::{Voter, VoterId, VoterSet};

/// A connection to a controller listener. Ids are not reused within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// An input of the machine.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "most events are requests")]
pub enum Event {
    /// Replaces the committed state: at a start, or with a snapshot from the leader. The image is
    /// that of the file. Never while this node leads.
    Installed(SnapshotId, Bytes, Arc<Image>),
    /// The next committed entry is this batch. It is void unless it starts at the log end offset.
    Committed(Bytes),
    /// The committed voters, in order with the batches: after [`Event::Installed`] and at each
    /// change. During a joint change, the earlier voters.
    Voters(VoterSet),
    /// This node leads in this epoch with a live lease, and every entry that was proposed before is
    /// committed and delivered, or never will be. It can recur in one epoch, after a `Following`.
    Leading(LeaderEpoch),
    /// This node does not lead, or its lease has lapsed, or a proposal was refused.
    Following(Leader),
    /// The progress of the voters, and of controllers that wait to become one. It precedes each
    /// [`Request::DescribeQuorum`] on the leader.
    Progress(Vec<ReplicaProgress>),
    /// A request, which gets exactly one [`Effect::Respond`].
    Request(CallId, ConnectionId, Request),
    /// A connection has ended.
    Disconnected(ConnectionId),
    /// The result of [`Effect::Probe`].
    Probed(BrokerId, Address, Reachability),
    /// The result of [`Effect::Snapshot`]: the durable file, or why there is none.
    Snapshotted(SnapshotId, Result<Bytes, String>),
    /// The result of [`Effect::ChangeVoters`]. On success it follows the new [`Event::Voters`].
    VotersChanged(Result<(), Refused>),
    /// The result of [`Effect::Plan`].
    Planned(Box<Planned>),
    /// The result of [`Effect::CallRoll`].
    Roll(Roll),
    /// The machine's deadline may have passed.
    Timer,
}

/// An output of the machine. The driver performs effects in their order.
#[derive(Debug)]
pub enum Effect {
    /// Appends a finished batch in this epoch. A refusal results in [`Event::Following`].
    Propose(LeaderEpoch, Bytes),
    /// Responds to a request.
    Respond(CallId, Result<Response, Refused>),
    /// Opens a connection to a broker and closes it again. Results in one [`Event::Probed`].
    Probe(BrokerId, Address),
    /// Encodes and stores a snapshot of all that is committed and delivered at this step. Results
    /// in one [`Event::Snapshotted`].
    Snapshot(QuorumSnapshot),
    /// Changes the voters within so many milliseconds. Results in one [`Event::VotersChanged`].
    ChangeVoters(VoterChange, u64),
    /// Hands the leadership to the most advanced of these voters, if one has caught up.
    TransferLeadership(Vec<VoterId>),
    /// Runs a round of the autopilot on another thread. Results in one [`Event::Planned`].
    Plan(Box<Round>),
    /// Finds out which controllers run. Results in one [`Event::Roll`].
    CallRoll,
    /// Logs a line.
    Notice(ControllerNotice),
    /// A committed batch cannot be replayed, for this reason. The controller must stop.
    Fail(String),
}

/// A round of the autopilot. The planner travels with it, so no state is shared.
pub struct Round {
    /// Counts the rounds of this process.
    pub(super) number: u64,
    pub(super) planner: Planner,
    pub(super) situation: Situation,
}

/// A finished round.
pub struct Planned {
    pub(super) number: u64,
    pub(super) planner: Planner,
    pub(super) decision: Decision,
}

impl Round {
    /// Decides, in a time that grows with the cluster.
    #[must_use]
    pub fn run(mut self) -> Event {
        let decision = self.planner.decide(&self.situation);
        Event::Planned(Box::new(Planned { number: self.number, planner: self.planner, decision }))
    }
}

impl fmt::Debug for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "round {}", self.number)
    }
}

impl fmt::Debug for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "round {}: {:?}", self.number, self.decision)
    }
}

/// The other controllers, as the leader sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roll {
    /// The voters that have not responded within a lease, each with the milliseconds since it last
    /// did; `u64::MAX` if it never has in this epoch.
    pub silent: Vec<(VoterId, u64)>,
    /// The controllers that are no voters, and offer to take the place of one.
    pub spares: Vec<Voter>,
}

/// The outcome of an attempt to connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reachability {
    /// The port accepts connections.
    Open,
    /// Every address of the host refuses them.
    Refused,
    /// The name does not resolve, or the attempt has timed out.
    Unknown,
}
