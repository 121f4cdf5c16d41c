//! Events of a controller that an operator should know of.

mod partitions;

use std::fmt;

use crate::autopilot::history::{Line, Stance};
use crate::file::SnapshotId;
use crate::id::{BrokerEpoch, LeaderEpoch, TopicId};
use crate::io::notice::lifecycle::Return;
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};

pub use partitions::{ChangeCause, PartitionNotice};

const REMOVED_THROTTLE: &str =
    "removed the throttle of an interrupted command, since nothing moves";

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControllerNotice {
    /// This node has become the active controller.
    Active(LeaderEpoch),
    /// It is not the active controller any more.
    Resigned(LeaderEpoch),
    /// It has taken no event for so many milliseconds.
    Stalled(u64),
    /// It hands the quorum's leadership over, because it is drained or sidelined.
    HandingOver,
    /// No other node's broker has reached the controller for so many milliseconds.
    Unreachable(u64),
    /// The node ids of the voters, after a change.
    Voters(Vec<BrokerId>),
    /// It has taken over the metadata of this single node.
    Grown(BrokerId),
    /// A sentence about a slow broker, or about its return.
    Slowness(Severity, String),
    /// A broker's state has changed.
    Broker(BrokerId, BrokerNotice),
    /// Partitions have changed.
    Partitions(PartitionNotice),
    /// The autopilot has acted, or has a new reason not to.
    Autopilot(Line),
    /// It has removed the throttle of a command, since no reassignment is left.
    ThrottleRemoved,
    /// It refuses requests, because so many are waiting.
    Overloaded(usize),
    /// It has dropped a decision that would take a batch of so many bytes. The limit.
    BatchTooLarge(usize, usize),
    /// It has dropped a decision that contradicts the metadata in this way.
    Contradiction(String),
    /// A snapshot of so many bytes is durable.
    Snapshot(SnapshotId, usize),
    /// A snapshot could not be written, for this reason.
    NoSnapshot(SnapshotId, String),
}

/// A change of a broker's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BrokerNotice {
    /// It has registered for the first time.
    Joined(BrokerEpoch),
    /// It has registered again.
    Returned(BrokerEpoch, Return),
    /// Its registration was refused, for this reason.
    Refused(String),
    /// It is unfenced.
    Unfenced,
    /// It is fenced at its own request.
    Fenced,
    /// It is fenced, since it has sent no heartbeat in a session of so many milliseconds.
    Expired(u64),
    /// It is fenced, since this address refuses connections.
    Dead(Address),
    /// Its controlled shutdown has begun.
    ShuttingDown,
    /// These directories have failed.
    DirectoriesFailed(Vec<DirectoryId>),
    /// An operator has unregistered it.
    Unregistered,
}

/// How serious a notice is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// Part of normal operation.
    Info,
    /// The cluster is degraded, or a request was refused.
    Warning,
    /// Records may be lost, or this program has a bug.
    Error,
}

impl ControllerNotice {
    /// How serious it is.
    #[must_use]
    pub fn severity(&self) -> Severity {
        match self {
            Self::Broker(_, notice) => notice.severity(),
            Self::Partitions(notice) => notice.severity(),
            Self::Slowness(severity, _) => *severity,
            Self::Active(_)
            | Self::Resigned(_)
            | Self::HandingOver
            | Self::Voters(_)
            | Self::Grown(_)
            | Self::Autopilot(_)
            | Self::ThrottleRemoved
            | Self::Snapshot(..) => Severity::Info,
            Self::Stalled(_)
            | Self::Unreachable(_)
            | Self::Overloaded(_)
            | Self::BatchTooLarge(..)
            | Self::NoSnapshot(..) => Severity::Warning,
            Self::Contradiction(_) => Severity::Error,
        }
    }
}

impl BrokerNotice {
    fn severity(&self) -> Severity {
        match self {
            Self::Joined(_)
            | Self::Returned(_, Return::Resumed | Return::Clean)
            | Self::Unfenced
            | Self::Fenced
            | Self::ShuttingDown
            | Self::Unregistered => Severity::Info,
            Self::Returned(_, Return::Unclean)
            | Self::Refused(_)
            | Self::Expired(_)
            | Self::Dead(_)
            | Self::DirectoriesFailed(_) => Severity::Warning,
        }
    }
}

fn speaker(stance: Stance) -> &'static str {
    match stance {
        Stance::Does | Stance::Did => "autopilot",
        Stance::Advises => "autopilot advises",
        Stance::Declines => "autopilot declines",
    }
}

impl fmt::Display for ControllerNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Active(epoch) => {
                write!(f, "this node is the active controller in epoch {}", epoch.0)
            }
            Self::Resigned(epoch) => {
                write!(f, "this node is no longer the active controller of epoch {}", epoch.0)
            }
            Self::Stalled(ms) => write!(
                f,
                "the controller was paused or busy for {ms} ms; broker sessions are extended by \
                 that time"
            ),
            Self::HandingOver => f.write_str(
                "this node is drained or sidelined, and hands the quorum's leadership over",
            ),
            Self::Unreachable(ms) => write!(
                f,
                "no broker of another node has reached this controller for {ms} ms, so it tries \
                 to hand over; if the brokers run, check the network to this controller's listener"
            ),
            Self::Voters(nodes) => {
                let nodes = Vec::from_iter(nodes.iter().map(|node| node.0.to_string()));
                write!(f, "the voters are now {}", nodes.join(", "))
            }
            Self::Grown(node) => {
                write!(f, "the cluster continues the metadata of single node {}", node.0)
            }
            Self::Broker(id, notice) => write!(f, "broker {} {notice}", id.0),
            Self::Partitions(notice) => notice.fmt(f),
            Self::Slowness(_, text) => f.write_str(text),
            Self::Autopilot(line) => write!(f, "{}: {}", speaker(line.stance), line.text),
            Self::ThrottleRemoved => f.write_str(REMOVED_THROTTLE),
            Self::Overloaded(limit) => write!(
                f,
                "the controller refuses requests, because {limit} are waiting; check the voters' \
                 disks, and look for a client that floods it"
            ),
            Self::BatchTooLarge(bytes, limit) => write!(
                f,
                "refused a change whose records take {bytes} bytes; the limit is {limit}, so split \
                 the request"
            ),
            Self::Contradiction(why) => write!(
                f,
                "dropped a decision that contradicts the metadata: {why}; this is a bug, please \
                 report it"
            ),
            Self::Snapshot(id, bytes) => {
                write!(f, "wrote the quorum's snapshot {} of {bytes} bytes", id.name())
            }
            Self::NoSnapshot(id, why) => write!(
                f,
                "cannot write the quorum's snapshot {}: {why}; its log grows until a retry works",
                id.name()
            ),
        }
    }
}

/// The sentence without its subject.
impl fmt::Display for BrokerNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joined(epoch) => write!(f, "has registered with epoch {}", epoch.0),
            Self::Returned(epoch, Return::Resumed) => write!(f, "has resumed epoch {}", epoch.0),
            Self::Returned(epoch, Return::Clean) => {
                write!(f, "has registered with epoch {}, and knows of no lost records", epoch.0)
            }
            Self::Returned(epoch, Return::Unclean) => write!(
                f,
                "has registered with epoch {} after an unclean shutdown, and may have lost records",
                epoch.0
            ),
            Self::Refused(why) => write!(f, "cannot register: {why}"),
            Self::Unfenced => f.write_str("is unfenced"),
            Self::Fenced => f.write_str("is fenced at its own request"),
            Self::Expired(ms) => {
                write!(f, "is fenced: its session of {ms} ms has expired without a heartbeat")
            }
            Self::Dead(Address { host, port }) => write!(
                f,
                "is fenced: its heartbeats have stopped, and {}:{port} refuses connections",
                host.escape_debug()
            ),
            Self::ShuttingDown => f.write_str("has begun a controlled shutdown"),
            Self::DirectoriesFailed(ids) => {
                let ids = Vec::from_iter(ids.iter().map(|id| TopicId(id.0).to_string()));
                write!(f, "reports failed directories: {}; see its log", ids.join(", "))
            }
            Self::Unregistered => f.write_str("is unregistered"),
        }
    }
}
