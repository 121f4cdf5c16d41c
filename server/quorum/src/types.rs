//! The types with which openraft is instantiated.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{LeaderEpoch, TopicId};
use corelog_core::metadata::Image;
use corelog_core::metadata::image::Address;
use corelog_core::quorum::voters::{Voter, VoterId, VoterSet};
use openraft::raft::responder::Responder;
use openraft::vote::leader_id_std;
use openraft::{AsyncRuntime, EntryPayload, OptionalSend, RaftTypeConfig};

/// A log id has only the term: the default would allow two leaders in one epoch.
type Term = leader_id_std::CommittedLeaderId<u64>;
type LeaderId = leader_id_std::LeaderId<u64, NodeId>;

pub(crate) type Endpoints = Vec<(Arc<str>, Address)>;
pub(crate) type LogId = openraft::LogId<Term>;
pub(crate) type Vote = openraft::Vote<LeaderId>;
pub(crate) type Payload = EntryPayload<Batch, Membership>;
pub(crate) type Entry = openraft::Entry<Term, Payload>;
pub(crate) type Membership = openraft::Membership<NodeId, Endpoints>;
pub(crate) type StoredMembership = openraft::StoredMembership<Term, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<Term, Membership>;
pub(crate) type Snapshot = openraft::Snapshot<Term, Membership, SnapshotFile>;

/// A voter's identity, with a text form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NodeId(pub(crate) VoterId);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} (directory id {})", self.0.node.0, TopicId(self.0.directory.0))
    }
}

/// One Kafka batch. An empty one is a barrier, which the machine does not see.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Batch(pub(crate) Bytes);

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A KIP-630 file, with its image while it is being installed.
#[derive(Clone)]
pub(crate) struct SnapshotFile {
    pub(crate) id: SnapshotId,
    pub(crate) bytes: Bytes,
    pub(crate) image: Option<Arc<Image>>,
}

/// Takes the outcome of a proposal, in order with the applied entries.
pub(crate) struct Callback<T>(pub(crate) Box<dyn FnOnce(T) + Send>);

impl<C: RaftTypeConfig, T: 'static> Responder<C, T> for Callback<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}

/// openraft's type configuration on the runtime `R`.
pub(crate) struct Types<R>(PhantomData<fn() -> R>);

impl<R: AsyncRuntime> RaftTypeConfig for Types<R> {
    type D = Batch;
    type R = ();
    type NodeId = NodeId;
    type Node = Endpoints;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = Vote;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<NodeId, Endpoints>;
    type Payload = Payload;
    type Entry = Entry;
    type AsyncRuntime = R;
    type Responder<T>
        = Callback<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

// Derived implementations would demand these traits of the runtime.
impl<R> Copy for Types<R> {}
impl<R> Eq for Types<R> {}

impl<R> Clone for Types<R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Default for Types<R> {
    fn default() -> Self {
        Types(PhantomData)
    }
}

impl<R> fmt::Debug for Types<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Types")
    }
}

impl<R> PartialEq for Types<R> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<R> PartialOrd for Types<R> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<R> Ord for Types<R> {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

/// The epoch that a term is.
pub(crate) fn epoch_of(term: u64) -> LeaderEpoch {
    LeaderEpoch(i32::try_from(term).expect("decoding bounds terms"))
}

pub(crate) fn term_of(epoch: LeaderEpoch) -> u64 {
    u64::try_from(epoch.0).expect("a quorum's epoch is not negative")
}

/// The batch of an entry, unless it is a blank, a barrier or a membership.
pub(crate) fn batch_of(entry: &Entry) -> Option<&Bytes> {
    match &entry.payload {
        EntryPayload::Normal(Batch(batch)) if !batch.is_empty() => Some(batch),
        _ => None,
    }
}

pub(crate) fn member(membership: &Membership, id: NodeId) -> Option<Voter> {
    Some(Voter { id: id.0, endpoints: membership.get_node(&id)?.clone() })
}

/// The voters; during a joint change, the earlier ones.
pub(crate) fn voters_of(membership: &Membership) -> VoterSet {
    let ids = membership.get_joint_config().first().into_iter().flatten();
    ids.filter_map(|id| member(membership, *id)).collect()
}
