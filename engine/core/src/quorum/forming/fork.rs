//! Recognizes that a sole voter was restored from an old copy, and has led on its own since.
//!
//! The [`RestartCheck`](super::RestartCheck) cannot prevent that if no other voter is heard at the
//! start. The two histories cannot be merged, so the node must stop at the first proof.

use super::status::{NodeStatus, QuorumId};
use crate::quorum::voters::VoterId;

/// A node whose log has no other voter. Positions are the term and the index of an entry.
#[derive(Clone, Debug)]
pub struct SoleVoter {
    /// Its identity.
    pub id: VoterId,
    /// Its quorum.
    pub quorum: QuorumId,
    /// The node and its learners.
    pub members: Vec<VoterId>,
    /// The entry that has these members.
    pub since: (u64, u64),
    /// Its last applied entry.
    pub applied: (u64, u64),
    /// Whether it is the leader.
    pub leads: bool,
}

impl SoleVoter {
    /// Whether a member of this quorum could prove a fork.
    #[must_use]
    pub fn doubts(&self, other: VoterId, quorum: QuorumId) -> bool {
        match quorum == self.quorum {
            true => !self.members.contains(&other),
            // The former voters of a recovered quorum still know the survivor.
            false => self.quorum.is_founded_by(self.id),
        }
    }

    /// Whether a fork is proved by a voter that addresses this very node as a member of `quorum`,
    /// and whose log has `reached` a position.
    #[must_use]
    pub fn is_refuted_by(&self, voter: VoterId, quorum: QuorumId, reached: (u64, u64)) -> bool {
        // A log beyond `since` has that entry, so only a later one can have added the voter. If
        // this node merely lacks those entries, it can still follow.
        let has_diverged = self.since < reached && (self.leads || reached <= self.applied);
        // No directory joins two quorums, unless it has forgotten one.
        self.doubts(voter, quorum) && (quorum != self.quorum || has_diverged)
    }

    /// Whether the status of another controller proves a fork.
    #[must_use]
    pub fn is_refuted_by_status(&self, other: &NodeStatus) -> bool {
        let Some(member) = other.member() else { return false };
        let votes = |id: VoterId| member.voters.iter().any(|voter| voter.id == id);
        // The voters of a node that is taking entries can be older than its log.
        let follows = member.leader.as_ref().is_some_and(|it| it.id == self.id);
        let is_witness = match member.quorum == self.quorum {
            true => votes(other.voter.id) && !follows,
            false => votes(self.id),
        };
        is_witness && self.is_refuted_by(other.voter.id, member.quorum, member.last_entry)
    }
}
