//! The conclusions that a controller draws from the statuses of others.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::notice::FormingNotice;
use super::status::{Member, NodeStatus, Stage};
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::quorum::request::Leader;
use crate::quorum::voters::Voter;

/// The latest status at each address, or the reason why there is none.
pub(super) type Responses = BTreeMap<Address, Result<NodeStatus, String>>;

/// The conclusions of one moment.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The node's next action.
    pub action: Option<Action>,
    /// The cluster id of the members of an existing quorum.
    pub cluster_id: Option<Arc<str>>,
    /// A leader to which observers can be redirected.
    pub leader: Option<Leader>,
    /// Set if this node is not among that leader's voters.
    pub vacancy: Option<Vacancy>,
    /// Lines for the log.
    pub notices: Vec<FormingNotice>,
}

/// The way in which a node could become a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vacancy {
    /// In place of the voter with its node id and another directory.
    Replacement,
    /// As a further voter.
    Addition,
}

/// An action of a controller without a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Founds a quorum of these voters, with this cluster id or else a random one.
    Found(Option<Arc<str>>, Vec<Voter>),
    /// Records durably that the cluster has a quorum, so that this node never forms another.
    MarkLost,
    /// Starts a pre-vote without waiting for the election timeout.
    Campaign,
}

/// A node that has responded, with the address at which it did.
type Peer<'a> = (&'a Address, &'a NodeStatus);

/// Decides for the node `own`, which asks all of `addresses`.
pub(super) fn verdict(own: &NodeStatus, addresses: &[Address], responses: &Responses) -> Verdict {
    let mut verdict = Verdict::default();
    let responded = responses.iter().filter_map(|(at, status)| Some((at, status.as_ref().ok()?)));
    let others = responded.filter(|(_, status)| status.voter.id != own.voter.id);
    let peers = without_foreigners(own, others.collect(), &mut verdict.notices);
    let members = peers.iter().filter(|(_, status)| status.member().is_some());
    let members = Vec::from_iter(members.map(|(at, it)| (it.voter.id.node, (*at).clone())));
    match &own.stage {
        Stage::Member(member) => as_member(own, member, &peers, &mut verdict),
        // Joining would drop the foundation, and with it the node's topics.
        Stage::Unformed { has_foundation: true, .. } if !members.is_empty() => {
            verdict.notices.extend(members.into_iter().map(FormingNotice::UnusedFoundation));
        }
        _ if !members.is_empty() => as_outsider(own, &peers, &mut verdict),
        Stage::Lost => verdict.notices.push(FormingNotice::Lost),
        Stage::Joining => verdict.notices.push(FormingNotice::NoQuorum(addresses.to_vec())),
        Stage::Unformed { voters, .. } => {
            let found = found(own, voters, responses, &mut verdict.notices);
            // A bootstrap server may yet report a quorum.
            verdict.action = found.filter(|_| addresses.iter().all(|a| responses.contains_key(a)));
        }
    }
    verdict.notices.sort();
    verdict.notices.dedup();
    verdict
}

/// The notices of a node that has a leader about another one: that it is in another quorum, or in
/// another cluster.
#[must_use]
pub fn rivalry(own: &NodeStatus, at: &Address, other: &NodeStatus) -> Vec<FormingNotice> {
    let mut notices = Vec::new();
    without_foreigners(own, vec![(at, other)], &mut notices);
    notices
}

/// Leaves out the nodes of other clusters and quorums. Without a cluster id of its own, a node
/// trusts the members only if they agree.
fn without_foreigners<'a>(
    own: &NodeStatus,
    mut peers: Vec<Peer<'a>>,
    notices: &mut Vec<FormingNotice>,
) -> Vec<Peer<'a>> {
    let first_member = peers.iter().map(|peer| peer.1).find(|status| status.member().is_some());
    let ours = own.cluster_id.as_ref().or(first_member.and_then(|s| s.cluster_id.as_ref()));
    let mut is_ambiguous = false;
    peers.retain(|(address, status)| {
        let asked = (status.voter.id.node, (*address).clone());
        if let (Some(ours), Some(theirs)) = (ours, &status.cluster_id)
            && ours != theirs
        {
            is_ambiguous |= own.cluster_id.is_none() && status.member().is_some();
            notices.push(FormingNotice::OtherCluster(asked, theirs.clone(), ours.clone()));
            return false;
        }
        let is_foreign =
            own.member().zip(status.member()).is_some_and(|(a, b)| a.quorum != b.quorum);
        if is_foreign {
            notices.push(FormingNotice::OtherQuorum(asked));
        }
        !is_foreign
    });
    if is_ambiguous { Vec::new() } else { peers }
}

/// The member that leads in the highest epoch, by its own word.
fn leader<'a>(peers: &[Peer<'a>]) -> Option<(&'a Member, &'a Voter)> {
    let leaders = peers.iter().filter_map(|(_, status)| {
        let member = status.member()?;
        Some((member, member.leader.as_ref().filter(|leader| leader.id == status.voter.id)?))
    });
    leaders.max_by_key(|(member, _)| member.epoch)
}

fn has_voter(member: &Member, status: &NodeStatus) -> bool {
    member.voters.iter().any(|voter| voter.id == status.voter.id)
}

/// Redirects observers to a leader, and reports if this node is not among its voters.
fn follow(own: &NodeStatus, (member, leader): (&Member, &Voter), verdict: &mut Verdict) {
    verdict.leader = Some(Leader { epoch: member.epoch, voter: Some(leader.clone()) });
    if !has_voter(member, own) {
        let has_former = member.voters.iter().any(|voter| voter.id.node == own.voter.id.node);
        verdict.vacancy = Some(if has_former { Vacancy::Replacement } else { Vacancy::Addition });
        let asked = (own.voter.id.node, own.voter.endpoints[0].1.clone());
        let leader = leader.address_on(own.listener()).clone();
        verdict.notices.push(FormingNotice::NotVoter(asked, leader));
    }
}

/// A node without a quorum has found one. If it is a voter, the quorum's next message admits it.
fn as_outsider(own: &NodeStatus, peers: &[Peer<'_>], verdict: &mut Verdict) {
    let members = peers.iter().filter_map(|(_, status)| Some((*status, status.member()?)));
    let (status, latest) =
        members.max_by_key(|(_, member)| member.last_entry).expect("a peer is a member");
    verdict.cluster_id.clone_from(&status.cluster_id);
    let is_stranger = !latest.voters.is_empty() && !has_voter(latest, own);
    if is_stranger && own.stage != Stage::Lost && own.stage != Stage::Joining {
        verdict.action = Some(Action::MarkLost);
    }
    match leader(peers) {
        Some(leader) => follow(own, leader, verdict),
        None if is_stranger => verdict.notices.push(FormingNotice::NotVoterWithoutLeader),
        None => {}
    }
}

/// If a majority is reachable and nobody knows a leader, the voter with the longest log campaigns.
fn as_member(own: &NodeStatus, member: &Member, peers: &[Peer<'_>], verdict: &mut Verdict) {
    // A removed voter may have campaigned, and no leader will ever hear of that epoch.
    let is_current = |leader: &Member| leader.epoch >= member.epoch || !has_voter(leader, own);
    if let Some(leader) = leader(peers).filter(|(leader, _)| is_current(leader)) {
        return follow(own, leader, verdict);
    }
    let mut statuses: Vec<&NodeStatus> = peers.iter().map(|peer| peer.1).collect();
    statuses.push(own);
    let members = statuses.iter().filter_map(|status| Some((*status, status.member()?)));
    // A removed voter hears no more of its last leader, and names that leader until its lease ends.
    let is_removed = |status: &NodeStatus, it: &Member| {
        has_voter(member, own) && !has_voter(member, status) && it.last_entry <= member.last_entry
    };
    let mut informed = members.clone().filter(|(status, it)| !is_removed(status, it));
    if informed.any(|(_, it)| it.leader.is_some() || it.is_campaigning) {
        return;
    }
    if !has_voter(member, own) {
        if !member.voters.is_empty() {
            verdict.notices.push(FormingNotice::NotVoterWithoutLeader);
        } else if members.clone().all(|(_, member)| member.voters.is_empty()) {
            verdict.notices.push(FormingNotice::NoMetadata);
        }
        return;
    }
    let missing = member.voters.iter().filter(|v| statuses.iter().all(|s| s.voter.id != v.id));
    let missing: Vec<_> =
        missing.map(|v| (v.id.node, v.address_on(own.listener()).clone())).collect();
    if missing.len() * 2 >= member.voters.len() {
        return verdict.notices.push(FormingNotice::NoMajority(member.voters.len(), missing));
    }
    let candidates = members.filter(|(status, it)| it.can_campaign && has_voter(member, status));
    let best = candidates.max_by_key(|(status, it)| (it.last_entry, Reverse(status.voter.id)));
    if best.is_some_and(|(status, _)| status.voter.id == own.voter.id) {
        verdict.action = Some(Action::Campaign);
    }
}

fn sorted_ids(voters: &[(BrokerId, Address)]) -> Vec<BrokerId> {
    let mut ids: Vec<BrokerId> = voters.iter().map(|(id, _)| *id).collect();
    ids.sort();
    ids
}

/// The status of each other listed voter, if all of them are ready to form this quorum.
fn agreeing<'a>(
    own: &NodeStatus,
    listed: &'a [(BrokerId, Address)],
    responses: &'a Responses,
    notices: &mut Vec<FormingNotice>,
) -> Option<Vec<Peer<'a>>> {
    let (mut peers, ours) = (Vec::new(), sorted_ids(listed));
    for asked in listed.iter().filter(|(id, _)| *id != own.voter.id.node) {
        let status = match responses.get(&asked.1) {
            None => continue,
            Some(Err(why)) => {
                notices.push(FormingNotice::WaitingForVoter(asked.clone(), why.clone()));
                continue;
            }
            Some(Ok(status)) => status,
        };
        match &status.stage {
            _ if status.voter.id.node != asked.0 => {
                notices.push(FormingNotice::WrongNode(asked.clone(), status.voter.id.node));
            }
            Stage::Unformed { voters, .. } if sorted_ids(voters) == ours => {
                peers.push((&asked.1, status));
            }
            Stage::Unformed { voters, .. } => {
                let theirs = sorted_ids(voters);
                notices.push(FormingNotice::OtherVoters(asked.clone(), theirs, ours.clone()));
            }
            Stage::Joining => notices.push(FormingNotice::OnlyJoins(asked.clone())),
            Stage::Lost => notices.push(FormingNotice::VoterLost(asked.clone())),
            // Of another cluster, which is reported already.
            Stage::Member(_) => {}
        }
    }
    (peers.len() + 1 == listed.len()).then_some(peers)
}

/// The new quorum, if all listed voters agree and this node is their founder.
fn found(
    own: &NodeStatus,
    listed: &[(BrokerId, Address)],
    responses: &Responses,
    notices: &mut Vec<FormingNotice>,
) -> Option<Action> {
    let peers = agreeing(own, listed, responses, notices)?;
    let mut cluster_id = own.cluster_id.as_ref();
    for (address, status) in &peers {
        if let Some(theirs) = &status.cluster_id {
            let ours = *cluster_id.get_or_insert(theirs);
            if ours != theirs {
                let asked = (status.voter.id.node, (*address).clone());
                notices.push(FormingNotice::OtherCluster(asked, theirs.clone(), ours.clone()));
                return None;
            }
        }
    }
    let all = peers.iter().map(|peer| peer.1).chain([own]);
    let founders =
        all.filter(|status| matches!(status.stage, Stage::Unformed { has_foundation: true, .. }));
    let mut foundations: Vec<BrokerId> = founders.map(|status| status.voter.id.node).collect();
    foundations.sort();
    if foundations.len() > 1 {
        notices.push(FormingNotice::SeveralFoundations(foundations));
        return None;
    }
    let founder = foundations.first().copied().unwrap_or_else(|| sorted_ids(listed)[0]);
    if founder != own.voter.id.node {
        notices.push(FormingNotice::WaitingForFounder(founder));
        return None;
    }
    // Each voter gets the address at which another one has reached it.
    let own_address = peers.iter().find_map(|(_, status)| match &status.stage {
        Stage::Unformed { voters, .. } => voters.iter().find(|(id, _)| *id == founder),
        _ => None,
    });
    let listener = own.listener();
    let mut voters = Vec::from_iter(peers.iter().map(|(at, it)| it.voter_at(listener, at)));
    voters
        .push(own_address.map_or_else(|| own.voter.clone(), |(_, at)| own.voter_at(listener, at)));
    voters.sort_by_key(|voter| voter.id);
    Some(Action::Found(cluster_id.cloned(), voters))
}
