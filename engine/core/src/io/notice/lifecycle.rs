//! Notices about the broker's registration.

use crate::id::{BrokerEpoch, ShardId, TopicPartition};
use crate::io::peer::PeerFailure;
use crate::metadata::image::Address;
use crate::metadata::record::DirectoryId;

/// A notice about the broker's registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LifecycleNotice {
    /// The controller has accepted the registration.
    Registered(BrokerEpoch, Return),
    /// The controller has a session of another incarnation, which advertises this address.
    SessionTaken(Option<Address>),
    /// The controller no longer knows the broker's epoch.
    Unregistered,
    /// The broker asks to be fenced.
    AsksForFencing(FenceReason),
    /// The controller has fenced the broker without being asked to.
    Fenced,
    /// The broker is no longer fenced.
    Unfenced,
    /// No controller has answered for so many milliseconds. The last error, if a request was sent.
    LostContact(u64, Option<PeerFailure>),
    /// A controller answers again.
    RegainedContact,
    /// The broker stops, and all its leaderships have moved.
    HandedOver,
    /// The broker stops, and no controller has confirmed that its leaderships have moved.
    NotHandedOver,
    /// So many replicas were in directories that the broker no longer has, and start empty.
    Replacing(usize),
    /// So many such replicas stay offline since their partitions have no leader. The first of them,
    /// and the directory that it was in.
    AwaitingLeaders(usize, TopicPartition, DirectoryId),
    /// The controller has not recorded the directories of replicas, for this reason.
    NotAssigned(String),
}

/// How a broker has returned to its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Return {
    /// In its previous epoch: a repeated registration, or the restart of an earlier release.
    Resumed,
    /// In a new epoch, with the claim that it has lost no record.
    Clean,
    /// In a new epoch, without that claim.
    Unclean,
}

/// Why a broker asks to be fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceReason {
    /// A write of this shard does not complete.
    HungDisk(ShardId),
    /// This shard does not answer.
    SilentShard(ShardId),
    /// A directory has failed, and the controller cannot take its replicas offline separately.
    FailedDisk,
    /// A disk is full, and every partition has enough other in-sync replicas.
    FullDisk,
}
