//! Checks that a node's frames promise nothing that a power cut would take back.

use corelog_core::quorum::voters::VoterId;
use corelog_quorum::inspect::{Kind, Outcome, RaftRequest};

use crate::counters::Path;
use crate::world::{Host, World, check};

impl World {
    /// A request leaves its sender.
    pub(crate) fn audit_request(&mut self, request: &RaftRequest) {
        let RaftRequest { quorum, from, term, kind, .. } = *request;
        if matches!(kind, Kind::Vote | Kind::PreVote) {
            return;
        }
        let node = from.node.0;
        if let Some(leader) = &self.machines[&(node as Host)].node {
            let voters = leader.effective_voters();
            if voters.iter().flatten().all(|voter| *voter != from) {
                self.check_member(from, term);
            }
            self.audit.effective.insert((quorum, term), voters);
        }
        match self.audit.senders.insert((quorum, term), from) {
            Some(earlier) => {
                check!(earlier == from, "node {node} is a second leader of term {term}")
            }
            None => self.check_vote(from, request),
        }
    }

    /// A response leaves the node `own`.
    pub(crate) fn audit_response(&mut self, own: VoterId, request: &RaftRequest, outcome: Outcome) {
        if outcome == Outcome::Refused {
            return self.count(Path::RequestRefused);
        }
        let node = own.node.0;
        check!(own == request.to, "node {node} responds in the name of its former identity");
        match (request.kind, outcome) {
            (Kind::Vote, Outcome::Accepted) => self.check_vote(own, request),
            (Kind::Append(Some(last)) | Kind::Piece(Some(last)), Outcome::Accepted) => {
                self.check_entry(own, request, last);
            }
            (Kind::Append(_), _) => self.count(Path::AppendRejected),
            (Kind::Transfer, _) => self.count(Path::Transfer),
            _ => {}
        }
    }

    /// A removed leader stays a learner, since its followers take its address from the membership.
    fn check_member(&mut self, leader: VoterId, term: u64) {
        let node = leader.node.0;
        let stored = self.stored(node as Host).filter(|it| it.vote == Some((term, leader)));
        let Some(members) = stored.as_ref().and_then(|it| it.memberships.last()) else { return };
        let mut all = members.voters.iter().flatten().chain(&members.learners);
        check!(all.any(|id| *id == leader), "node {node} leads term {term}, and is no member");
    }

    /// `voter` has voted for the sender of a request.
    fn check_vote(&mut self, voter: VoterId, request: &RaftRequest) {
        let (node, RaftRequest { quorum, from, term, .. }) = (voter.node.0, *request);
        let Some(stored) = self.stored(node as Host).filter(|it| it.id == voter) else { return };
        // The winner of the same term may have replaced the vote since.
        let is_durable = stored.quorum == Some(quorum)
            && stored.vote.is_some_and(|(durable, candidate)| {
                let has_won = self.audit.senders.get(&(quorum, term)) == Some(&candidate);
                durable > term || durable == term && (candidate == from || has_won)
            });
        check!(is_durable, "node {node}'s vote in term {term} is not durable: {:?}", stored.vote);
        let earlier = self.audit.votes.insert((quorum, term, voter), from);
        // A follower grants a repeated request of its leader, whom it may not have elected.
        let is_leader = self.audit.senders.get(&(quorum, term)) == Some(&from);
        let is_first = earlier.is_none_or(|earlier| earlier == from) || is_leader;
        check!(is_first, "node {node} votes twice in term {term}");
    }

    /// A follower has acknowledged its log up to an entry.
    fn check_entry(&mut self, follower: VoterId, request: &RaftRequest, last: (u64, u64)) {
        let node = follower.node.0;
        let Some(stored) = self.stored(node as Host).filter(|it| it.id == follower) else { return };
        let term = stored.vote.map_or(0, |(term, _)| term);
        check!(term >= request.term, "node {node} acknowledges entries before the leader's term");
        // The leader of a later term may have truncated the entry since.
        let is_durable = term > request.term
            || stored.snapshot.is_some_and(|(_, index)| index >= last.1)
            || stored.entries.iter().rev().any(|(id, _)| *id == last);
        check!(is_durable, "node {node} acknowledges the entry {last:?} before it is durable");
    }
}
