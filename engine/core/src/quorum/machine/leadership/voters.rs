//! Changes of the voters (KIP-853), and the hand-over of the leadership.

use super::{Condition, Leadership};
use crate::id::{CallId, Instant};
use crate::io::peer::PeerError;
use crate::metadata::record::MAX_STRING;
use crate::quorum::control;
use crate::quorum::io::Effect;
use crate::quorum::machine::node::{Context, Node};
use crate::quorum::machine::sessions::silence_ms;
use crate::quorum::machine::tasks::{Task, drain_interval_ms};
use crate::quorum::notice::ControllerNotice;
use crate::quorum::partitions::{avoided_nodes, drained_nodes};
use crate::quorum::request::{ControllerError, Refused, Response, VoterChange};
use crate::quorum::voters::{ANY_DIRECTORY, Voter, VoterId};

/// The request for a change that is in progress.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) call: CallId,
    /// Set while this node hands over, so that the next leader can remove it.
    pub(super) deadline: Option<Instant>,
}

fn refused(error: PeerError, message: &str) -> Refused {
    Refused::new(ControllerError::Peer(error), message)
}

impl Leadership {
    pub(super) fn change_voters(
        &mut self,
        call: CallId,
        change: VoterChange,
        timeout_ms: u64,
        cx: &mut Context<'_>,
    ) {
        let checked = match &change {
            _ if self.voter_change.is_some() || cx.node.is_changing_voters => {
                Err(refused(PeerError::RequestTimedOut, "another change of the voters is running"))
            }
            VoterChange::Add(voter) => check_addition(voter, cx.node),
            VoterChange::Remove(id) => check_removal(*id, cx.node),
        };
        if let Err(refused) = checked {
            return cx.respond(call, Err(refused));
        }
        if change == VoterChange::Remove(cx.node.own.id) {
            let deadline = Some(cx.now.instant.plus_ms(timeout_ms));
            self.voter_change = Some(Change { call, deadline });
            self.hand_over(cx);
        } else {
            self.voter_change = Some(Change { call, deadline: None });
            cx.node.is_changing_voters = true;
            cx.effects.push(Effect::ChangeVoters(change, timeout_ms));
        }
    }

    /// Other voters are committed.
    pub(in crate::quorum::machine) fn on_voters(&mut self, cx: &mut Context<'_>) {
        self.pipeline.propose_control(&[control::voters(&cx.node.voters)], cx);
        let nodes = cx.node.voters.iter().map(|voter| voter.id.node).collect();
        cx.notice(ControllerNotice::Voters(nodes));
    }

    pub(in crate::quorum::machine) fn on_voters_changed(
        &mut self,
        result: Result<(), Refused>,
        cx: &mut Context<'_>,
    ) {
        // The request of an earlier leadership has had its response.
        if let Some(change) = self.voter_change.take_if(|change| change.deadline.is_none()) {
            self.pipeline.respond(change.call, result.map(|()| Response::ChangeVoters), cx);
        } else {
            self.on_spare_changed(result, cx);
        }
    }

    pub(super) fn expire_voter_change(&mut self, cx: &mut Context<'_>) {
        let is_late = |change: &mut Change| change.deadline.is_some_and(|at| at <= cx.now.instant);
        if let Some(change) = self.voter_change.take_if(is_late) {
            let why = "the voter leads the quorum, and no other has caught up to take over";
            cx.respond(change.call, Err(refused(PeerError::RequestTimedOut, why)));
        }
    }

    /// Begins the hand-over so many milliseconds after the drain of this node is committed.
    pub(super) fn watch_drain(&mut self, delay_ms: u64, cx: &Context<'_>) {
        if !self.tasks.is_scheduled(Task::HandOver)
            && avoided_nodes(&cx.node.image).contains(&cx.node.own.id.node)
        {
            self.tasks.schedule(Task::HandOver, cx.now.instant.plus_ms(delay_ms));
        }
    }

    /// Asks for a transfer, now and periodically, while this node is drained, sidelined or to be
    /// removed.
    pub(super) fn hand_over(&mut self, cx: &mut Context<'_>) {
        let (own, drained) = (cx.node.own.id, drained_nodes(&cx.node.image));
        let is_leaving = self.voter_change.as_ref().is_some_and(|change| change.deadline.is_some());
        let sidelined = cx.node.image.sidelined();
        if !is_leaving && !drained.contains(&own.node) && sidelined != Some(own.node) {
            return;
        }
        self.tasks.schedule(Task::HandOver, cx.now.instant.plus_ms(drain_interval_ms(cx.settings)));
        let others = cx.node.voters.iter().map(|voter| voter.id).filter(|id| *id != own);
        // A drained successor would hand over in turn, but first it can remove this node.
        let mut successors =
            Vec::from_iter(others.filter(|id| is_leaving || !drained.contains(&id.node)));
        if successors.len() > 1 {
            successors.retain(|id| sidelined != Some(id.node));
        }
        if !successors.is_empty() && !cx.node.is_changing_voters {
            cx.effects.push(Effect::TransferLeadership(successors));
            if !is_leaving {
                self.notice_rarely(Condition::Drained, ControllerNotice::HandingOver, cx);
            }
        }
    }

    /// Asks for one transfer, because no other node's broker reaches this leader. The leader opens
    /// the connections to its followers, so it would keep its lease and fence healthy brokers.
    pub(super) fn hand_over_unreachable(&self, cx: &mut Context<'_>) {
        let (own, brokers) = (cx.node.own.id, self.pipeline.image().brokers());
        let silent = brokers.filter(|broker| !broker.is_fenced && broker.id != own.node).count();
        let voters = cx.node.voters.iter().map(|voter| voter.id);
        let successors = Vec::from_iter(voters.filter(|id| *id != own));
        // A single silent broker has more likely failed itself.
        if silent > 1 && !successors.is_empty() && !cx.node.is_changing_voters {
            cx.notice(ControllerNotice::Unreachable(silence_ms(cx.settings)));
            cx.effects.push(Effect::TransferLeadership(successors));
        }
    }
}

fn check_addition(voter: &Voter, node: &Node) -> Result<(), Refused> {
    let names = voter.endpoints.iter().flat_map(|(name, address)| [name, &address.host]);
    if voter.id.node.0 < 0
        || voter.endpoints.is_empty()
        || names.clone().any(|name| name.is_empty())
        || names.map(|name| name.len()).sum::<usize>() > MAX_STRING
    {
        let why = "a voter needs a node id of at least 0, and listeners with a name and a host";
        return Err(refused(PeerError::InvalidRequest, why));
    }
    let is_taken = node.voters.iter().any(|other| other.id.node == voter.id.node);
    if is_taken && voter.id.directory != ANY_DIRECTORY {
        let why = format!("node {} is a voter already; remove it first", voter.id.node.0);
        return Err(Refused::new(ControllerError::DuplicateVoter, why));
    }
    Ok(())
}

fn check_removal(id: VoterId, node: &Node) -> Result<(), Refused> {
    let why = match node.voters.iter().find(|voter| voter.id.node == id.node) {
        None => "is no voter",
        Some(voter) if voter.id != id => "is a voter with another directory id",
        Some(_) if node.voters.len() == 1 => "is the only voter",
        Some(_) => return Ok(()),
    };
    Err(Refused::new(ControllerError::VoterNotFound, format!("node {} {why}", id.node.0)))
}
