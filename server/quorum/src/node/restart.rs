//! Enforces the core's [`RestartCheck`] on requests and campaigns. The survey feeds the check.

use std::sync::Arc;

use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::forming::{Checked, Floor, NodeStatus, RestartCheck};
use corelog_core::quorum::voters::{ANY_DIRECTORY, Voter, VoterId};
use openraft::AsyncRuntime;
use openraft::raft::VoteRequest;

use super::shared::{Shared, millis};
use super::startup::Restart;
use crate::error::QuorumError;
use crate::message::Rpc;
use crate::platform::Platform;
use crate::types::{LogId, NodeId, Vote, term_of};

/// The time between two looks of a request that is held up.
const POLL_MS: u64 = 2;

/// The time after the start from which on a wait is logged.
const QUIET_MS: u64 = 2_000;

pub(super) fn position(last: Option<LogId>) -> (u64, u64) {
    last.map_or((0, 0), |last| (last.leader_id.term, last.index))
}

/// A vote for nobody, unless the node has voted in this term or a later one. With it the node
/// rejects the term's candidates and all earlier leaders, and follows the term's winner.
pub(super) fn abstention<P: Platform>(shared: &Shared<P>, term: u64) -> Option<Vote> {
    let nobody = NodeId(VoterId { directory: ANY_DIRECTORY, ..shared.own.id });
    let voted = shared.store.vote().map_or(0, |vote| vote.leader_id.term);
    (voted < term).then(|| Vote::new(term, nobody))
}

pub(super) fn begin<P: Platform>(shared: &Shared<P>, configured: Vec<Address>) {
    let expiry = shared.instant().plus_ms(shared.timing.listen_ms());
    let wait_ms = shared.options.restart_wait_ms;
    let has_bootstrap = !shared.options.bootstrap.is_empty();
    let check = RestartCheck::new(&shared.status(), configured, has_bootstrap, expiry, wait_ms);
    shared.volatile().restart.check = Some(check);
}

pub(super) fn responded<P: Platform>(
    shared: &Shared<P>,
    at: &Address,
    status: Option<&NodeStatus>,
) {
    if let Some(check) = &mut shared.volatile().restart.check {
        check.responded(shared.instant(), at, status);
    }
}

/// A leader names itself to the members that do not follow it. One that has restarted may know none
/// of the voters' current addresses.
pub(super) async fn call_absentees<P: Platform>(shared: Arc<Shared<P>>) {
    loop {
        P::Runtime::sleep(millis(shared.timing.lease_ms)).await;
        for member in shared.replication() {
            if let Some(address) = shared.address_of(member.id).filter(|_| !member.is_live) {
                drop(shared.introduce(&address).await);
            }
        }
    }
}

/// Takes the status of a controller that has named an unknown address, while the check needs it.
pub(super) fn ask_back<P: Platform>(shared: &Arc<Shared<P>>, asker: &Voter) {
    let (task, address) = (shared.clone(), asker.address_on(shared.listener()).clone());
    let is_waiting = shared.raft.get().is_some() && !shared.volatile().restart.takes_part();
    if is_waiting && shared.node_at(&address).is_none() {
        shared.spawn(async move {
            let status = task.ask(&address).await;
            responded(&task, &address, status.as_ref().ok());
            task.survey.notify_one();
        });
    }
}

/// Lifts the restrictions as far as the responses so far allow.
pub(super) async fn advance<P: Platform>(shared: &Shared<P>) {
    let Some(raft) = shared.raft.get() else { return };
    let Some(floor) = step(shared) else { return };
    let takes_part = shared.volatile().restart.takes_part();
    if let Some(vote) = abstention(shared, term_of(floor.epoch)).filter(|_| !takes_part) {
        // The watcher reports why openraft has stopped.
        let Ok(voted) = raft.vote(VoteRequest::new(vote, shared.store.last())).await else {
            return;
        };
        assert!(voted.vote_granted, "a node without a leader has refused {vote}: {voted}");
    }
    let mut volatile = shared.volatile();
    let lowest = volatile.restart.floor.get_or_insert(floor.last_entry);
    *lowest = floor.last_entry.min(*lowest);
    drop(volatile);
    finish_if_caught_up(shared);
}

/// Once the node's own log has reached the floor, Raft's rules suffice.
pub(super) fn finish_if_caught_up<P: Platform>(shared: &Shared<P>) {
    let (last, mut volatile) = (position(shared.store.last()), shared.volatile());
    let Restart { check, floor, .. } = &mut volatile.restart;
    if check.take_if(|_| floor.is_some_and(|floor| floor <= last)).is_some() {
        *floor = Some((0, 0));
        let raft = shared.raft.get().expect("a node with a floor runs openraft");
        raft.runtime_config().elect(!volatile.is_stopping);
    }
}

fn step<P: Platform>(shared: &Shared<P>) -> Option<Floor> {
    let (own, now, wait_ms) = (shared.status(), shared.instant(), shared.options.restart_wait_ms);
    let ids = |ids: Vec<BrokerId>| Vec::from_iter(ids.iter().map(|id| id.0));
    let restart = &mut shared.volatile().restart;
    match restart.check.as_mut()?.step(now, &own) {
        Checked::Passed(floor) => Some(floor),
        Checked::Waiting(voters) => {
            let is_due = !voters.is_empty() && now.0 / 1_000 >= QUIET_MS;
            if is_due && !std::mem::replace(&mut restart.has_logged_wait, true) {
                tracing::info!(
                    "waiting for the voters {:?} to confirm that this node's disk has lost no \
                     vote and no entry; a majority goes on without them after {wait_ms} ms \
                     (controller.quorum.restart.wait.ms)",
                    ids(voters)
                );
            }
            None
        }
        Checked::Alone(silent) => {
            let is_due = !silent.is_empty() && now.0 / 1_000 >= QUIET_MS;
            if is_due && !std::mem::replace(&mut restart.has_logged_wait, true) {
                let silent = Vec::from_iter(silent.iter().map(Address::to_string)).join(", ");
                tracing::warn!(
                    "this node is the only voter by its own disk, and waits for the controllers \
                     at {silent} to confirm that the disk is no old copy. Start them; if they are \
                     gone for good, remove them from controller.quorum.voters and \
                     controller.quorum.bootstrap.servers, and restart this node. If one of them is \
                     this node, list its advertised address instead"
                );
            }
            None
        }
        Checked::TimedOut(floor, voters) => {
            if !std::mem::replace(&mut restart.has_logged_timeout, true) {
                tracing::warn!(
                    "the voters {:?} have not responded, or have the longest log but were not \
                     elected (check their disks and connections), within {wait_ms} ms \
                     (controller.quorum.restart.wait.ms), so this node trusts its own disk. If \
                     that disk was rolled back, metadata that only those voters have may be lost",
                    ids(voters)
                );
            }
            Some(floor)
        }
    }
}

/// Refuses a request that could break a forgotten promise. The check usually takes one round trip,
/// so the request first waits for it.
pub(super) async fn admit<P: Platform>(shared: &Shared<P>, rpc: &Rpc) -> Result<(), &'static str> {
    let obstacle = || match (shared.volatile().restart.floor, rpc) {
        (None, _) => Some("it has restarted, and waits to hear from all other voters"),
        (Some(floor), Rpc::Vote(_, last, _) | Rpc::PreVote(_, last)) if position(*last) < floor => {
            Some("it has restarted, and another voter has a longer log than the candidate")
        }
        _ => None,
    };
    let since = shared.instant();
    if obstacle().is_some() {
        let mut volatile = shared.volatile();
        volatile.restart.check.iter_mut().for_each(|check| check.needed(since));
        volatile.was_asked = true;
        shared.survey.notify_one();
    }
    while let Some(why) = obstacle() {
        if shared.instant().ms_since(since) >= shared.timing.heartbeat_ms {
            return Err(why);
        }
        P::Runtime::sleep(millis(POLL_MS)).await;
    }
    Ok(())
}

/// Stops a controller that runs on a copy of a running voter's disk. No leader contacts such a
/// node, and another process responds at its recorded address with its identity. The copy of a
/// sole voter elects itself, and is checked once.
pub(super) async fn refuse_clone<P: Platform>(shared: Arc<Shared<P>>) {
    loop {
        P::Runtime::sleep(millis(shared.timing.lease_ms)).await;
        let leader = shared.view().leader;
        if leader.is_some() && shared.status().member().is_none_or(|it| it.voters.len() != 1) {
            return;
        }
        let before = shared.volatile().statuses;
        if let Some(address) = shared.address_of(shared.id())
            && shared.ask(&address).await.is_ok_and(|status| status.voter.id == shared.own.id)
            && shared.volatile().statuses == before
        {
            let error = QuorumError::new(
                format!("this is a copy of the voter {}, which runs at {address}", shared.id()),
                "give this node its own node.id and empty directories, or stop the original first",
            );
            return shared.fail(QuorumError { is_copy: true, ..error });
        }
        if leader.is_some() {
            return;
        }
    }
}
