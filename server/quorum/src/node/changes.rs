//! A leader's changes of the voters, and its hand-over of the leadership.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use corelog_core::io::peer::PeerError;
use corelog_core::quorum::forming::{NodeStatus, Stage};
use corelog_core::quorum::request::{ControllerError, Refused, VoterChange};
use corelog_core::quorum::voters::{ANY_DIRECTORY, Voter, VoterId, position_of};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{AsyncRuntime, ChangeMembers};

use super::input::Input;
use super::shared::{Raft, Shared, millis};
use crate::platform::{Platform, within};
use crate::types::{Endpoints, Membership, NodeId};

/// The time between two looks at a learner's progress.
const POLL_MS: u64 = 5;

/// The longest time that a change may take.
const MAX_CHANGE_MS: u64 = 86_400_000;

/// The election timeouts for which a node that has asked to join may hold up other changes.
const JOIN_TIMEOUTS: u64 = 40;

type Change = ChangeMembers<NodeId, Endpoints>;

fn refused(error: PeerError, message: impl Into<String>) -> Refused {
    Refused::new(ControllerError::Peer(error), message)
}

fn in_progress() -> Refused {
    refused(PeerError::RequestTimedOut, "An earlier change of the voters is not committed yet.")
}

fn leading<P: Platform>(shared: &Shared<P>) -> Result<&Raft<P>, Refused> {
    let raft = shared.raft.get().filter(|_| shared.leading_term().is_some());
    raft.ok_or_else(|| PeerError::NotController.into())
}

/// The membership, if it is committed.
async fn committed<P: Platform>(shared: &Shared<P>) -> Result<Membership, Refused> {
    let state = leading(shared)?.with_raft_state(|state| state.membership_state.clone()).await;
    let state = state.map_err(|_| PeerError::NotController)?;
    let is_committed = state.committed().log_id() == state.effective().log_id();
    is_committed.then(|| state.effective().membership().clone()).ok_or_else(in_progress)
}

/// Commits a change, through a joint membership if it replaces a voter. A removed voter stays as
/// a learner.
async fn commit<P: Platform>(shared: &Shared<P>, change: Change) -> Result<(), Refused> {
    match leading(shared)?.change_membership(change, true).await {
        Ok(_) => Ok(()),
        Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(_))) => Err(in_progress()),
        Err(_) => Err(PeerError::NotController.into()),
    }
}

/// The next change that a membership needs while no request is changing it: the end of a joint
/// change, the removal of abandoned learners, or the listeners of voters that have moved.
pub(super) fn next_repair<P: Platform>(shared: &Shared<P>, of: &Membership) -> Option<Change> {
    if of.get_joint_config().len() > 1 {
        return Some(Change::AddVoterIds(BTreeSet::new()));
    }
    let learners: BTreeSet<NodeId> = of.non_write_voter_ids().collect();
    if !learners.is_empty() {
        return Some(Change::RemoveNodes(learners));
    }
    let moved = of.nodes().filter_map(|(id, known)| {
        Some((*id, shared.peers.moved(*id).filter(|endpoints| endpoints != known)?))
    });
    let mut moved: BTreeMap<NodeId, Endpoints> = moved.collect();
    moved.retain(|id, _| is_live(shared, *id));
    (!moved.is_empty()).then_some(Change::SetNodes(moved))
}

/// Commits all repairs, and returns the voters. The caller holds [`Shared::changing`].
pub(super) async fn repair<P: Platform>(shared: &Shared<P>) -> Result<BTreeSet<NodeId>, Refused> {
    loop {
        let membership = committed(shared).await?;
        if membership.voter_ids().all(|id| id != shared.id()) {
            // This node was elected during its own removal, and has completed it.
            transfer(shared, &voter_ids(shared)).await;
            return Err(PeerError::NotController.into());
        }
        match next_repair(shared, &membership) {
            Some(change) => commit(shared, change).await?,
            None => return Ok(membership.voter_ids().collect()),
        }
    }
}

/// Adds or removes a voter within so many milliseconds.
pub(super) async fn change_voters<P: Platform>(
    shared: &Shared<P>,
    change: VoterChange,
    ms: u64,
) -> Result<(), Refused> {
    let is_addition = matches!(change, VoterChange::Add(_));
    let changed = async {
        let _alone = shared.changing.lock().await;
        let voters = repair(shared).await?;
        match change {
            VoterChange::Add(voter) => add(shared, voters, voter).await,
            VoterChange::Remove(id) => remove(shared, voters, NodeId(id)).await,
        }
    };
    within::<P::Runtime, _>(millis(ms.min(MAX_CHANGE_MS)), changed).await.unwrap_or_else(|| {
        let cause = if is_addition { " The new voter may still be catching up." } else { "" };
        let message = format!("The change was not committed within {ms} ms.{cause} Try again.");
        Err(refused(PeerError::RequestTimedOut, message))
    })
}

/// Asks the node at a new voter's address for its identity, and checks that it can join.
async fn identify<P: Platform>(shared: &Shared<P>, asked: &Voter) -> Result<Voter, Refused> {
    let (node, Some((_, address))) = (asked.id.node.0, asked.endpoints.first()) else {
        return Err(refused(PeerError::InvalidRequest, "The new voter has no listener."));
    };
    let status = shared.ask(address).await.map_err(|error| {
        let message = format!("Node {node} does not respond at {address}: {error}.");
        refused(PeerError::RequestTimedOut, message)
    })?;
    let NodeStatus { voter: Voter { id, .. }, data_directory, cluster_id, .. } = &status;
    let invalid = |fault: String| Err(refused(PeerError::InvalidRequest, fault));
    if id.node != asked.id.node {
        return invalid(format!("{address} is node {}, not node {node}.", id.node.0));
    }
    if cluster_id.is_some() && *cluster_id != shared.client.cluster_id() {
        let message = format!("Node {node} at {address} belongs to another cluster.");
        return Err(refused(PeerError::InconsistentClusterId, message));
    }
    if matches!(status.stage, Stage::Unformed { has_foundation: true, .. }) {
        return invalid(format!(
            "Node {node} has the data of a single node, which cannot join an existing quorum."
        ));
    }
    let accepted = [Some(ANY_DIRECTORY), Some(id.directory), *data_directory];
    if !accepted.contains(&Some(asked.id.directory)) {
        return invalid(format!("{address} is {}, not {}.", NodeId(*id), NodeId(asked.id)));
    }
    if status.member().is_some_and(|it| Some(it.quorum) != shared.store.standing().quorum) {
        return invalid(format!(
            "Node {node} is in another quorum of this cluster. Stop it, delete its quorum \
             directory, and start it again."
        ));
    }
    // Voters connect on one of the node's listeners, at the address that the request has for it.
    let (used, _) =
        &status.voter.endpoints[position_of(&status.voter.endpoints, shared.listener())];
    Ok(status.voter_at(used, asked.address_on(used)))
}

/// Refuses voters of which no majority responds: they could not even undo the change.
fn check_majority<P: Platform>(
    shared: &Shared<P>,
    voters: &BTreeSet<NodeId>,
) -> Result<(), Refused> {
    let silent: Vec<String> = voters
        .iter()
        .filter(|id| !is_live(shared, **id))
        .map(|id| id.0.node.0.to_string())
        .collect();
    if silent.len() * 2 < voters.len() {
        return Ok(());
    }
    let message = format!(
        "The quorum would have no majority: of its {} voters, these do not respond: {}. Start or \
         remove them first.",
        voters.len(),
        silent.join(", ")
    );
    Err(refused(PeerError::InvalidRequest, message))
}

async fn add<P: Platform>(
    shared: &Shared<P>,
    mut voters: BTreeSet<NodeId>,
    asked: Voter,
) -> Result<(), Refused> {
    let Voter { id, endpoints } = identify(shared, &asked).await?;
    let id = NodeId(id);
    if let Some(existing) = voters.iter().find(|voter| voter.0.node == id.0.node) {
        if *existing == id && asked.id.directory == ANY_DIRECTORY {
            return Ok(());
        }
        let message = format!("The quorum already has {existing} as a voter.");
        return Err(Refused::new(ControllerError::DuplicateVoter, message));
    }
    catch_up(shared, id, endpoints).await?;
    voters.insert(id);
    check_majority(shared, &voters)?;
    commit(shared, Change::AddVoterIds(BTreeSet::from([id]))).await
}

/// Makes a node a voter at its own request: in place of its former identity, or else if `may_add`.
pub(super) async fn join<P: Platform>(
    shared: &Shared<P>,
    asked: Voter,
    may_add: bool,
) -> Result<(), String> {
    let joined = async {
        let _alone = shared.changing.try_lock().map_err(|_| in_progress())?;
        let mut voters = repair(shared).await?;
        let Voter { id, endpoints } = identify(shared, &asked).await?;
        let (id, former) = (NodeId(id), voters.iter().copied().find(|it| it.0.node == id.node));
        match former {
            Some(former) if former == id => return Ok(()),
            Some(former) => check_gone(shared, former).await?,
            None if may_add => {}
            None => return Err(refused(PeerError::InvalidRequest, "The voter was removed.")),
        }
        tokio::select! {
            biased;
            caught_up = catch_up(shared, id, endpoints) => caught_up?,
            () = silence(shared, id) => {
                return Err(refused(PeerError::RequestTimedOut, "The new voter does not respond."));
            }
        }
        voters.retain(|voter| Some(*voter) != former);
        voters.insert(id);
        check_majority(shared, &voters)?;
        commit(shared, Change::ReplaceAllVoters(voters)).await?;
        let place = former.map(|former| format!(" in place of {former}")).unwrap_or_default();
        tracing::info!("{id} has caught up, and is a voter{place}");
        Ok(())
    };
    let limit = millis(JOIN_TIMEOUTS * shared.timing.election_ms);
    let joined = within::<P::Runtime, _>(limit, joined).await.ok_or("this node is catching up")?;
    joined.map_err(|it: Refused| match it.message.trim_end_matches('.') {
        "" => "it does not lead".to_owned(),
        message => message.to_owned(),
    })
}

fn is_live<P: Platform>(shared: &Shared<P>, id: NodeId) -> bool {
    shared.replication().iter().any(|it| it.id == id && it.is_live)
}

/// Completes when a member has not responded for a lease.
async fn silence<P: Platform>(shared: &Shared<P>, id: NodeId) {
    loop {
        P::Runtime::sleep(millis(4 * shared.timing.election_ms)).await;
        if !is_live(shared, id) {
            return;
        }
    }
}

/// A second node with the id of a running voter does not take its place.
async fn check_gone<P: Platform>(shared: &Shared<P>, former: NodeId) -> Result<(), Refused> {
    let address = shared.address_of(former).ok_or(PeerError::NotController)?;
    let is_running = match shared.ask(&address).await {
        Ok(status) if status.voter.id.node == former.0.node => status.voter.id == former.0,
        _ => is_live(shared, former),
    };
    let message = format!("The voter {former} runs at {address}. Give each node its own node.id.");
    if is_running { Err(Refused::new(ControllerError::DuplicateVoter, message)) } else { Ok(()) }
}

/// Adds a learner, and waits until it has the log.
async fn catch_up<P: Platform>(
    shared: &Shared<P>,
    id: NodeId,
    endpoints: Endpoints,
) -> Result<(), Refused> {
    shared.peers.set_moved(id, endpoints.clone());
    commit(shared, Change::AddNodes(BTreeMap::from([(id, endpoints)]))).await?;
    // A busy log is always ahead, so the learner must reach the entry that was last a moment ago.
    let last = || shared.store.last().map(|last| last.index);
    let (mut goal, mut goal_set) = (last(), shared.instant());
    loop {
        leading(shared)?;
        if shared.replication().iter().any(|it| it.id == id && it.is_live && it.matched >= goal) {
            if shared.instant().ms_since(goal_set) <= shared.timing.lease_ms {
                return Ok(());
            }
            (goal, goal_set) = (last(), shared.instant());
        }
        P::Runtime::sleep(millis(POLL_MS)).await;
    }
}

async fn remove<P: Platform>(
    shared: &Shared<P>,
    mut voters: BTreeSet<NodeId>,
    id: NodeId,
) -> Result<(), Refused> {
    if !voters.remove(&id) || voters.is_empty() {
        let message = format!("Cannot remove {id}: it is not a voter, or it is the last one.");
        return Err(Refused::new(ControllerError::VoterNotFound, message));
    }
    check_majority(shared, &voters)?;
    if id == shared.id() {
        let others: Vec<VoterId> = voters.iter().map(|voter| voter.0).collect();
        return Err(match transfer(shared, &others).await {
            true => PeerError::NotController.into(),
            false => refused(PeerError::RequestTimedOut, "No other voter can take the leadership."),
        });
    }
    commit(shared, Change::RemoveVoters(BTreeSet::from([id]))).await?;
    // The next repair drops the learner. Until then it can hear that its removal is committed.
    P::Runtime::sleep(millis(POLL_MS)).await;
    Ok(())
}

/// The latest voters.
pub(super) fn voter_ids<P: Platform>(shared: &Shared<P>) -> Vec<VoterId> {
    let ids =
        shared.metrics(|metrics| metrics.membership_config.voter_ids().map(|id| id.0).collect());
    ids.unwrap_or_default()
}

pub(super) fn live_followers<P: Platform>(shared: &Shared<P>) -> Vec<NodeId> {
    let voters = voter_ids(shared);
    let live = shared.replication().into_iter().filter(|it| it.is_live).map(|it| it.id);
    live.filter(|id| *id != shared.id() && voters.contains(&id.0)).collect()
}

/// Hands the leadership to the most advanced of these voters that has caught up and is able to
/// lead. Returns whether there was one.
pub(super) async fn transfer<P: Platform>(shared: &Shared<P>, candidates: &[VoterId]) -> bool {
    let _spares = shared.spare_connections.read().await;
    let (Some(term), Some(raft)) = (shared.leading_term(), shared.raft.get()) else { return false };
    let (mut members, voters) = (shared.replication(), voter_ids(shared));
    members.retain(|it| it.id != shared.id() && it.is_live && it.has_committed);
    members.retain(|it| candidates.contains(&it.id.0) && voters.contains(&it.id.0));
    members.sort_by_key(|it| Reverse((it.matched, it.acknowledged)));
    for to in members.into_iter().map(|it| it.id) {
        // openraft cannot take a transfer back, so one to a stopping node would cost an election.
        let Some(address) = shared.address_of(to) else { continue };
        let status = shared.ask(&address).await.ok().filter(|status| status.voter.id == to.0);
        if shared.leading_term() != Some(term) {
            break;
        }
        if status.as_ref().and_then(NodeStatus::member).is_some_and(|member| member.can_campaign) {
            tracing::info!("handing the leadership of the quorum to controller {}", to.0.node.0);
            shared.volatile().resigned = Some(term);
            shared.client.send(Input::Wake);
            return raft.trigger().transfer_leader(to).await.is_ok();
        }
    }
    false
}
