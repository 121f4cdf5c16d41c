//! A controller's description of itself, for other controllers.

use std::sync::Arc;

use crate::id::LeaderEpoch;
use crate::metadata::image::Address;
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::quorum::voters::{Voter, VoterId, position_of};

/// The random id of a quorum. A cluster gets a new one when it is recovered from a survivor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuorumId(pub [u8; 16]);

impl QuorumId {
    /// The id of a cluster's first quorum. It ends like the directory id of its founder, which
    /// tells it from the id of a recovered quorum.
    #[must_use]
    pub fn founded_by(founder: VoterId, mut random: [u8; 16]) -> QuorumId {
        random[8..].copy_from_slice(&founder.directory.0[8..]);
        QuorumId(random)
    }

    pub(super) fn is_founded_by(self, voter: VoterId) -> bool {
        self == QuorumId::founded_by(voter, self.0)
    }
}

/// The status of one controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Its identity and advertised listeners.
    pub voter: Voter,
    /// The `directory.id` of its `meta.properties`, if it had one at its start.
    pub data_directory: Option<DirectoryId>,
    /// Its cluster's id, if it knows one.
    pub cluster_id: Option<Arc<str>>,
    /// Whether it has a quorum.
    pub stage: Stage,
}

/// Whether a controller has a quorum, and how it can get one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It forms a quorum with these nodes, itself among them, if none of them has one.
    Unformed {
        /// The nodes.
        voters: Vec<(BrokerId, Address)>,
        /// Whether it has the metadata of a single node.
        has_foundation: bool,
    },
    /// It waits to be added to an existing quorum.
    Joining,
    /// The same, because its cluster has had a quorum before.
    Lost,
    /// It has joined a quorum. It may have been removed since.
    Member(Member),
}

/// A member's view of its quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The quorum.
    pub quorum: QuorumId,
    /// The latest voters in its log; empty until it has a snapshot.
    pub voters: Vec<Voter>,
    /// Its highest epoch.
    pub epoch: LeaderEpoch,
    /// The leader, if it has heard from it within a lease; itself, if its own lease is live.
    pub leader: Option<Voter>,
    /// The term and the index of its last entry.
    pub last_entry: (u64, u64),
    /// Whether it would start an election.
    pub can_campaign: bool,
    /// Whether it has started one within a lease.
    pub is_campaigning: bool,
}

impl NodeStatus {
    /// Its view of its quorum, if it has one.
    #[must_use]
    pub fn member(&self) -> Option<&Member> {
        match &self.stage {
            Stage::Member(member) => Some(member),
            Stage::Unformed { .. } | Stage::Joining | Stage::Lost => None,
        }
    }

    /// The listener on which it connects to other controllers.
    #[must_use]
    pub fn listener(&self) -> &str {
        &self.voter.endpoints[0].0
    }

    /// The node with the `address` at which a controller has reached it on `listener`.
    #[must_use]
    pub fn voter_at(&self, listener: &str, address: &Address) -> Voter {
        let mut voter = self.voter.clone();
        voter.endpoints[position_of(&self.voter.endpoints, listener)].1 = address.clone();
        voter
    }
}
