//! The broker's membership in its cluster: the facts that it starts from, the messages between
//! shards about it, and the errors that end it.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::autopilot::slow::Effort;
use crate::id::{DirectoryIndex, LeaderEpoch, TopicPartition};
use crate::io::disk::Health;
use crate::io::failure::Failure;
use crate::io::log_end::LogEnd;
use crate::io::notice::observer::ObserverFailure;
use crate::io::peer::{PeerError, PeerFailure};
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::registration::{Registration, StoredRegistration};

/// The start of a broker in a cluster, after recovery.
#[derive(Clone, Debug)]
pub struct MembershipSetup {
    /// The advertised listeners and the rack.
    pub registration: Registration,
    /// The state to store before anything is sent to a controller.
    pub stored: StoredRegistration,
    /// The host and the id of a new incarnation, if the stored one is only kept for its epoch.
    pub successor: Option<(Option<u128>, [u8; 16])>,
    /// The paths of the directories in use, by their indexes.
    pub paths: Vec<String>,
    /// The static `cordoned.log.dirs`.
    pub cordoned: Vec<DirectoryId>,
    /// Whether a configured directory is missing or has failed. Unknown directory ids may be its.
    pub has_unusable_directories: bool,
    /// The partitions that recovery has left offline.
    pub offline: Vec<TopicPartition>,
    /// The partitions that have an old log in the quarantine.
    pub quarantined: Vec<TopicPartition>,
}

/// One message.
#[derive(Clone, Debug)]
pub enum LifecycleMessage {
    /// Shard 0 asks for a `Report` and an `Effort`.
    Probe,
    /// The state of the sender's disk, after a probe or a change (to shard 0).
    Report(DiskState),
    /// The sender's traffic and the speed of its disk, after a probe (to shard 0).
    Effort(Effort),
    /// A partition of the sender has gone offline, or an offline one is removed (to shard 0).
    Partition(TopicPartition, Health),
    /// A replica that the broker does not have yet is wanted in this directory (to shard 0).
    Prefer(TopicPartition, DirectoryIndex),
    /// Shard 0 asks for the `LogEnds` of partitions that have no leader in these epochs.
    FindLogEnds(Arc<[(TopicPartition, LeaderEpoch)]>),
    /// The requested logs that the sender has online (to shard 0).
    LogEnds(Vec<LogEnd>),
    /// The controller has unfenced the broker for the first time: serve clients (from shard 0).
    Unfenced,
}

/// How a shard's disk is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskState {
    /// It completes writes.
    #[default]
    Working,
    /// It has no room for produced records.
    Full,
    /// A write has been in flight for longer than `disk.hang.timeout.ms`.
    Hung,
}

/// Why a broker cannot join its cluster, or must leave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterFailure {
    /// The metadata log cannot be followed.
    Observer(ObserverFailure),
    /// The local metadata log is offline after an I/O error.
    MetadataOffline,
    /// No controller has accepted the registration in time.
    NoController {
        /// The configured controllers.
        controllers: Vec<Address>,
        /// `initial.broker.registration.timeout.ms`
        waited_ms: u64,
        /// The last error of a registration, if one was sent.
        last: Option<PeerFailure>,
    },
    /// Another process has kept a session with this id for the whole registration timeout. It
    /// advertises this address.
    IdInUse(BrokerId, Option<Address>),
    /// Another process has registered with this id. It advertises this address.
    TakenOver(BrokerId, Option<Address>),
    /// The controllers belong to another cluster.
    WrongCluster(Address),
    /// Another broker has registered one of the directories.
    DirectoryInUse {
        /// The directory.
        path: String,
        /// The other broker.
        broker: BrokerId,
    },
    /// The cluster has finalized features at unsupported levels.
    Features(Address, Vec<UnsupportedFeature>),
    /// The controller has refused the registration for another reason.
    Refused(Address, PeerError),
    /// The cluster has ACLs, which this broker would not enforce.
    Acls(Address),
    /// The registration file cannot be written into this directory.
    Unstored(String, Failure),
    /// A disk has failed, and no controller could be told for so many milliseconds.
    UnreportedFailure(u64),
}

/// A finalized feature level that the broker does not support.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsupportedFeature {
    /// The feature.
    pub name: String,
    /// Its level in the cluster.
    pub level: i16,
    /// The supported levels.
    pub supported: RangeInclusive<i16>,
}

impl fmt::Display for ClusterFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = |address: &Option<Address>| {
            address.as_ref().map_or_else(String::new, |address| format!(" at {address}"))
        };
        match self {
            ClusterFailure::Observer(failure) => failure.fmt(f),
            ClusterFailure::MetadataOffline => {
                f.write_str("the local copy of the metadata log is offline after an I/O error")
            }
            ClusterFailure::NoController { controllers, waited_ms, last } => {
                let all: Vec<_> = controllers.iter().map(ToString::to_string).collect();
                let all = all.join(", ");
                write!(f, "no controller of {all} has registered this broker in {waited_ms} ms")?;
                last.iter().try_for_each(|last| write!(f, " ({last})"))
            }
            ClusterFailure::IdInUse(id, address) => {
                write!(f, "node id {} is in use by a running broker{}", id.0, at(address))
            }
            ClusterFailure::TakenOver(id, address) => {
                write!(f, "another broker{} has registered with node id {}", at(address), id.0)
            }
            ClusterFailure::WrongCluster(controller) => {
                write!(f, "the controller at {controller} belongs to another cluster")
            }
            ClusterFailure::DirectoryInUse { path, broker } => {
                write!(f, "broker {} has registered the directory.id of {path}", broker.0)
            }
            ClusterFailure::Features(_, features) => {
                let all: Vec<_> = features.iter().map(ToString::to_string).collect();
                write!(f, "the cluster has unsupported features: {}", all.join(", "))
            }
            ClusterFailure::Refused(controller, error) => {
                let error = PeerFailure::Refused(*error);
                write!(f, "the controller at {controller} refuses the registration with {error}")
            }
            ClusterFailure::Acls(_) => {
                f.write_str("the cluster has ACLs, and this broker has no authorizer")
            }
            ClusterFailure::Unstored(path, failure) => {
                write!(f, "cannot write {path}/{}: ", StoredRegistration::FILE)?;
                match failure {
                    Failure::Full => f.write_str("no space left on the device"),
                    Failure::Io(code) => write!(f, "os error {code}"),
                    other => write!(f, "{other:?}"),
                }
            }
            ClusterFailure::UnreportedFailure(ms) => {
                write!(f, "a data directory has failed, and no controller has answered in {ms} ms")
            }
        }
    }
}

impl fmt::Display for UnsupportedFeature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, level) = (self.name.escape_debug(), self.level);
        match (self.supported.start(), self.supported.end()) {
            (0, 0) => write!(f, "{name}={level} (supported: 0)"),
            (least, most) => write!(f, "{name}={level} (supported: {least} to {most})"),
        }
    }
}
