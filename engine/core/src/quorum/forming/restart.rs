//! Keeps a restarted voter from breaking promises that its disk has forgotten.
//!
//! A restored copy, or a disk that has dropped confirmed writes, passes every checksum. But each
//! vote and each acknowledged entry has a witness: the candidate, or the leader. So a node first
//! asks all other voters. It then takes no part in an epoch before their highest, casts no new vote
//! in that one, and elects nobody whose log is shorter than their longest.
//!
//! A sole voter may be a copy from before the others were added, and its log names no witness. So
//! it waits to be called, and treats the controllers of its settings as if they were voters.

use std::collections::{BTreeMap, BTreeSet};

use super::status::{Member, NodeStatus, Stage};
use crate::id::{Instant, LeaderEpoch};
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::quorum::voters::VoterId;

/// The time beyond the wait in which the voter with the longest log must get elected.
const ELECTION_MS: u64 = 10_000;

/// An upper bound of the votes and the acknowledgements of this node's earlier runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Floor {
    /// The highest epoch.
    pub epoch: LeaderEpoch,
    /// The term and the index of the last entry.
    pub last_entry: (u64, u64),
}

impl Floor {
    fn of(status: &NodeStatus) -> Floor {
        let of_member = |it: &Member| Floor { epoch: it.epoch, last_entry: it.last_entry };
        status.member().map(of_member).unwrap_or_default()
    }
}

/// The responses of one other controller since this node's start.
#[derive(Debug)]
struct Witness {
    latest: NodeStatus,
    at: Instant,
    /// `None` after a request there has failed.
    address: Option<Address>,
    /// Every response is a valid bound, and the lowest is reached first.
    lowest: Floor,
}

/// The result of [`RestartCheck::step`].
#[derive(Debug, PartialEq, Eq)]
pub enum Checked {
    /// The node must not respond to leaders and candidates before these voters have responded.
    Waiting(Vec<BrokerId>),
    /// The same for a sole voter, which waits to be called, and for the controllers at these
    /// addresses.
    Alone(Vec<Address>),
    /// The node takes part, within this bound.
    Passed(Floor),
    /// The same, but the wait for these voters is over, and the bound leaves them out.
    TimedOut(Floor, Vec<BrokerId>),
}

/// The comparison of one run's first state with the other voters.
#[derive(Debug)]
pub struct RestartCheck {
    node: BrokerId,
    /// From this time on, no lease and no campaign rests on a response of an earlier run.
    expiry: Instant,
    wait_ms: u64,
    /// The initial voters, if the node has started without a quorum.
    listed: Vec<BrokerId>,
    /// The addresses of the settings that have neither responded nor failed.
    untried: Vec<Address>,
    /// The addresses of the settings, but this node's, and whether each has responded.
    configured: BTreeMap<Address, bool>,
    /// Whether the node has yet to find itself among its bootstrap servers, so that one of them may
    /// be its own address under a name that it cannot reach.
    may_have_alias: bool,
    /// The other nodes that have responded, and whether at an address of the settings.
    responders: BTreeMap<BrokerId, bool>,
    /// Whether the node has started with a quorum.
    was_member: bool,
    witnesses: BTreeMap<VoterId, Witness>,
    /// Since when a majority could have gone on without this check.
    blocks_since: Option<Instant>,
    /// The last time that the check has held up a leader or a candidate.
    needed: Option<Instant>,
    /// The last time that a witness has come up, or has known a leader.
    progressed: Instant,
}

impl RestartCheck {
    /// Begins the check of a node that starts with the status `own`. Some of the `configured`
    /// addresses may be bootstrap servers, which have no node ids.
    #[must_use]
    pub fn new(
        own: &NodeStatus,
        configured: Vec<Address>,
        has_bootstrap: bool,
        expiry: Instant,
        wait_ms: u64,
    ) -> Self {
        let listed = match &own.stage {
            Stage::Unformed { voters, .. } => voters.iter().map(|(id, _)| *id).collect(),
            Stage::Joining | Stage::Lost | Stage::Member(_) => Vec::new(),
        };
        let is_own = |address: &Address| own.voter.endpoints.iter().any(|(_, at)| at == address);
        let may_have_alias = has_bootstrap && !configured.iter().any(is_own);
        let others = configured.iter().filter(|address| !is_own(address));
        let others = others.map(|address| (address.clone(), false)).collect();
        let (untried, (witnesses, blocks_since, needed, progressed)) =
            (configured, Default::default());
        let node = own.voter.id.node;
        RestartCheck {
            node,
            expiry,
            wait_ms,
            listed,
            untried,
            configured: others,
            may_have_alias,
            responders: BTreeMap::new(),
            was_member: own.member().is_some(),
            witnesses,
            blocks_since,
            needed,
            progressed,
        }
    }

    /// Takes the status at an address, or its absence.
    pub fn responded(&mut self, now: Instant, at: &Address, status: Option<&NodeStatus>) {
        self.untried.retain(|address| address != at);
        if status.is_some_and(|it| it.voter.id.node == self.node) {
            self.configured.remove(at);
            self.may_have_alias = false;
        }
        if let Some(status) = status.filter(|it| it.voter.id.node != self.node) {
            let listed = self.configured.get_mut(at).map(|has_responded| *has_responded = true);
            *self.responders.entry(status.voter.id.node).or_default() |= listed.is_some();
            let was_up = self.of_node(status.voter.id.node).any(|it| it.address.is_some());
            if !was_up || status.member().is_some_and(|it| it.leader.is_some()) {
                self.progressed = now;
            }
        }
        for witness in self.witnesses.values_mut() {
            witness.address.take_if(|address| address == at);
        }
        let Some(status) = status else { return };
        let mut lowest = Floor::of(status);
        if let Some(earlier) = self.witnesses.get(&status.voter.id) {
            lowest.epoch = lowest.epoch.min(earlier.lowest.epoch);
            lowest.last_entry = lowest.last_entry.min(earlier.lowest.last_entry);
        }
        let (latest, address) = (status.clone(), Some(at.clone()));
        self.witnesses.insert(status.voter.id, Witness { latest, at: now, address, lowest });
    }

    /// The check has held up a request, perhaps from a node that this one cannot reach.
    pub fn needed(&mut self, now: Instant) {
        self.needed = Some(now);
    }

    /// The node has had a leader, so the next wait begins anew.
    pub fn reset_wait(&mut self) {
        (self.blocks_since, self.needed) = (None, None);
    }

    /// Decides for a node with this status.
    pub fn step(&mut self, now: Instant, own: &NodeStatus) -> Checked {
        let Some(member) = own.member() else { return Checked::Waiting(Vec::new()) };
        self.witnesses.retain(|id, Witness { latest, .. }| {
            let is_ours = latest.cluster_id.is_none() || latest.cluster_id == own.cluster_id;
            id.node != own.voter.id.node && is_ours
        });
        let mut others = self.voters(member);
        let is_known = !others.is_empty();
        others.remove(&own.voter.id.node);
        if is_known && others.is_empty() {
            return self.step_alone(now, own.voter.id, member);
        }
        let is_up = |node: &BrokerId| self.of_node(*node).any(|it| it.address.is_some());
        let mut down = Vec::from_iter(others.iter().copied().filter(|node| !is_up(node)));
        let has_majority = is_known && down.len() * 2 <= others.len();
        let is_needed = self.needed.is_some_and(|at| now.ms_since(at) <= self.wait_ms);
        self.blocks_since = (has_majority || is_needed).then(|| self.blocks_since.unwrap_or(now));
        let is_overdue = self.blocks_since.is_some_and(|at| now.ms_since(at) >= self.wait_ms);
        let can_spare_one = (down.len() + 1) * 2 <= others.len();
        let unelected = self.unelected(now, member, &others).filter(|_| can_spare_one);
        down.extend(unelected);

        let leader = self.independent_leader(own, member).map(|it| Floor::of(&it.latest));
        let mut floor = leader.unwrap_or_default();
        let peers = self.peers(member).map(|(witness, _)| witness);
        for witness in peers.filter(|it| others.contains(&it.latest.voter.id.node)) {
            floor.epoch = floor.epoch.max(witness.lowest.epoch);
            let is_unelected = unelected == Some(witness.latest.voter.id.node);
            let is_awaited = !is_overdue || (witness.address.is_some() && !is_unelected);
            if is_awaited && !self.is_replacement(witness, member) {
                floor.last_entry = floor.last_entry.max(witness.lowest.last_entry);
            }
        }
        let unheard = others.iter().copied().filter(|node| self.of_node(*node).next().is_none());
        let unheard = Vec::from_iter(unheard);
        let has_passed = leader.is_some() || (is_known && unheard.is_empty());
        match (has_passed, is_overdue) {
            (false, false) => Checked::Waiting(unheard),
            (_, true) if !down.is_empty() => Checked::TimedOut(floor, down),
            _ => Checked::Passed(floor),
        }
    }

    /// Decides while no known log has another voter.
    fn step_alone(&mut self, now: Instant, id: VoterId, own: &Member) -> Checked {
        let silent = self.configured.iter().filter(|(_, has_responded)| !**has_responded);
        let silent = Vec::from_iter(silent.map(|(address, _)| address.clone()));
        // A controller that has moved calls from its new address.
        let moved = self.responders.values().filter(|is_listed| !**is_listed).count();
        // A quorum without an entry was just founded or recovered, in the absence of the others.
        // If an earlier run has founded it, the disk may be a copy from that moment.
        let is_new = own.last_entry.1 == 0 && !(self.was_member && own.quorum.is_founded_by(id));
        let missing = if is_new { 0 } else { silent.len().saturating_sub(moved) };
        let aliases = usize::from(self.may_have_alias).min(missing);
        let has_majority = (missing - aliases) * 2 <= self.configured.len() - aliases;
        self.blocks_since = has_majority.then(|| self.blocks_since.unwrap_or(now));
        let is_overdue = self.blocks_since.is_some_and(|at| now.ms_since(at) >= self.wait_ms);
        // Only a voter sends the requests that the check holds up, and this node cannot reach it.
        let has_unknown_caller = self.witnesses.is_empty()
            && self.needed.is_some_and(|at| now.ms_since(at) <= self.wait_ms);
        let has_listened = !self.was_member || now >= self.expiry && !has_unknown_caller;
        match self.untried.is_empty() && has_listened && (missing == 0 || is_overdue) {
            true => Checked::Passed(Floor::default()),
            false if missing == 0 => Checked::Alone(Vec::new()),
            false => Checked::Alone(silent),
        }
    }

    /// The voter with the longest log, if it responds but has long failed to get elected. Its disk
    /// may hang, or it may be unable to connect.
    fn unelected(&self, now: Instant, own: &Member, of: &BTreeSet<BrokerId>) -> Option<BrokerId> {
        let since = self.blocks_since?.max(self.progressed);
        let up = self.peers(own).filter(|(it, _)| it.address.is_some());
        let up = up.filter(|(it, _)| !self.is_replacement(it, own));
        let logs = up.map(|(it, _)| (it.lowest.last_entry, it.latest.voter.id.node));
        let (last, node) = logs.filter(|(_, node)| of.contains(node)).max()?;
        let is_late = now.ms_since(since) >= self.wait_ms.saturating_add(ELECTION_MS);
        (is_late && last > own.last_entry).then_some(node)
    }

    /// Whether a witness has yet to take the place of the voter with its node id. No commit has
    /// counted on its log, and it cannot be elected, so a wait for it would save no entry.
    ///
    /// It is not enough that no log has the witness as a voter. One that is being removed may have
    /// the only copy of a committed entry, and can still be elected.
    fn is_replacement(&self, witness: &Witness, own: &Member) -> bool {
        let id = witness.latest.voter.id;
        let mut its_voters = witness.latest.member().into_iter().flat_map(|it| &it.voters);
        let logs = self.peers(own).map(|(_, member)| member).chain([own]);
        its_voters.any(|voter| voter.id.node == id.node)
            && logs.flat_map(|it| &it.voters).all(|voter| voter.id != id)
    }

    fn of_node(&self, node: BrokerId) -> impl Iterator<Item = &Witness> {
        self.witnesses.values().filter(move |it| it.latest.voter.id.node == node)
    }

    /// The witnesses in this node's quorum.
    fn peers(&self, own: &Member) -> impl Iterator<Item = (&Witness, &Member)> {
        let members = self.witnesses.values().filter_map(|it| Some((it, it.latest.member()?)));
        members.filter(|(_, member)| member.quorum == own.quorum)
    }

    /// The voters of this node's log, which may be old, and those of the longest log.
    fn voters(&self, own: &Member) -> BTreeSet<BrokerId> {
        let members = self.peers(own).map(|(_, member)| member).chain([own]);
        match members.filter(|it| !it.voters.is_empty()).max_by_key(|it| it.last_entry) {
            Some(longest) => {
                own.voters.iter().chain(&longest.voters).map(|it| it.id.node).collect()
            }
            None => self.listed.iter().copied().collect(),
        }
    }

    /// A leader that has a majority without this node, and so has every committed entry.
    fn independent_leader(&self, own: &NodeStatus, member: &Member) -> Option<&Witness> {
        let leaders = self.peers(member).filter(|(witness, it)| {
            let leads = it.leader.as_ref().is_some_and(|it| it.id == witness.latest.voter.id);
            let is_voter = it.voters.iter().any(|voter| voter.id == own.voter.id);
            leads && witness.address.is_some() && (witness.at >= self.expiry || !is_voter)
        });
        leaders.max_by_key(|(_, it)| it.epoch).map(|(witness, _)| witness)
    }
}
