//! A read-only view of a loaded quorum directory, without openraft's types.

use std::sync::Arc;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::quorum::forming::QuorumId;
use corelog_core::quorum::voters::VoterId;
use openraft::EntryPayload;

use super::load::Contents;
use crate::types::{Entry, Membership, batch_of};

/// The contents of a quorum directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The voter's identity.
    pub id: VoterId,
    /// Its cluster's id, if it has stored one.
    pub cluster_id: Option<Arc<str>>,
    /// Its quorum, if it has joined one.
    pub quorum: Option<QuorumId>,
    /// Its highest term, and its candidate in that term.
    pub vote: Option<(u64, VoterId)>,
    /// Its snapshot, with the index of the last entry in it.
    pub snapshot: Option<(SnapshotId, u64)>,
    /// The term and the index of each entry, and its batch if it has one.
    pub entries: Vec<((u64, u64), Option<Bytes>)>,
    /// The membership of the snapshot, and those of later entries.
    pub memberships: Vec<Members>,
}

/// One membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    /// The voters; two sets during a joint change.
    pub voters: Vec<Vec<VoterId>>,
    /// The members that do not vote.
    pub learners: Vec<VoterId>,
}

fn members(membership: &Membership) -> Members {
    let sets = membership.get_joint_config().iter();
    Members {
        voters: sets.map(|set| set.iter().map(|id| id.0).collect()).collect(),
        learners: membership.non_write_voter_ids().map(|id| id.0).collect(),
    }
}

impl Contents {
    /// The quorum, and the term and the index of the last entry.
    pub(crate) fn position(&self) -> (Option<QuorumId>, (u64, u64)) {
        let in_snapshot = self.snapshot.as_ref().and_then(|snapshot| snapshot.meta.last_log_id);
        let ids = self.log.entries.iter().map(|(_, entry)| entry.log_id).chain(in_snapshot);
        let last = ids.map(|id| (id.leader_id.term, id.index)).max();
        (self.state.standing.quorum, last.unwrap_or_default())
    }

    /// The vote, the entries and the memberships.
    #[must_use]
    pub fn summary(&self) -> Summary {
        let meta = self.snapshot.as_ref().map(|snapshot| &snapshot.meta);
        let last = meta.and_then(|meta| meta.last_log_id);
        let entries = || self.log.entries.iter().map(|(_, entry)| entry);
        let later = entries().filter_map(|entry| match &entry.payload {
            EntryPayload::Membership(membership) if Some(entry.log_id) > last => Some(membership),
            _ => None,
        });
        let memberships = meta.map(|meta| meta.last_membership.membership()).into_iter();
        let entry =
            |it: &Entry| ((it.log_id.leader_id.term, it.log_id.index), batch_of(it).cloned());
        Summary {
            id: self.id(),
            cluster_id: self.state.standing.cluster_id.clone(),
            quorum: self.state.standing.quorum,
            vote: self.state.vote.map(|vote| (vote.leader_id.term, vote.leader_id.voted_for.0)),
            snapshot: self.state.snapshot.map(|mark| (mark.snapshot, mark.index)),
            entries: entries().map(entry).collect(),
            memberships: memberships.chain(later).map(members).collect(),
        }
    }
}
