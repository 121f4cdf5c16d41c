//! Watches the leadership: openraft's state, the disk, and the connections of a leader that may
//! have died.

use std::pin::pin;
use std::sync::Arc;

use openraft::AsyncRuntime;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;

use super::input::Input;
use super::shared::{Contact, Raft, Shared, millis};
use super::{changes, moves, restart};
use crate::error::QuorumError;
use crate::platform::{NetworkError, Platform, within};

/// The time for which a leader is asked after its connection has ended. A dead process's port can
/// stay open for some milliseconds.
const SUSPICION_MS: u64 = 1_000;

/// The election timeouts after which an unfinished write counts as stalled.
const STALL_TIMEOUTS: u32 = 10;

/// Tells the driver and the survey of each change of the leader, and does a leader's upkeep.
pub(super) async fn leadership<P: Platform>(shared: Arc<Shared<P>>, raft: Raft<P>) {
    let (mut metrics, mut last) = (raft.metrics(), None);
    loop {
        if let Some(Err(fatal)) = shared.metrics(|metrics| metrics.running_state.clone()) {
            return shared.fail(QuorumError::bug(format!("the consensus has stopped: {fatal}")));
        }
        restart::finish_if_caught_up(&shared);
        // Dates a campaign that has just begun.
        shared.is_campaigning();
        let view = shared.view();
        let leader = Some((view, view.leader.and_then(|id| shared.member(id))));
        let leads = view.leader == Some(shared.id());
        if last != leader {
            last = leader;
            shared.client.send(Input::Wake);
            shared.survey.notify_one();
            if leads {
                moves::consider(&shared, shared.own.clone());
            }
        }
        if leads {
            upkeep(&shared);
        }
        // A lease also lapses while openraft waits for the disk.
        let changed =
            within::<P::Runtime, _>(millis(shared.timing.heartbeat_ms), metrics.changed());
        if let Some(Err(_)) = changed.await {
            return shared.fail(QuorumError::bug("the consensus has stopped"));
        }
    }
}

fn upkeep<P: Platform>(shared: &Arc<Shared<P>>) {
    let members = shared.replication();
    let caught_up = members.iter().filter(|member| member.has_committed);
    let mut volatile = shared.volatile();
    volatile.caught_up.retain(|id, _| members.iter().any(|member| member.id == *id));
    volatile.caught_up.extend(caught_up.filter_map(|it| Some((it.id, it.acknowledged?))));
    drop(volatile);
    let membership = shared.metrics(|metrics| metrics.membership_config.clone());
    if membership.is_some_and(|it| changes::next_repair(shared, it.membership()).is_some())
        && let Ok(alone) = shared.changing.clone().try_lock_owned()
    {
        let task = shared.clone();
        shared.spawn(async move {
            if changes::repair(&task).await.is_err() {
                P::Runtime::sleep(millis(task.timing.heartbeat_ms)).await;
            }
            drop(alone);
        });
    }
}

/// Hands the leadership over while the disk stalls. Heartbeats need no disk, so the lease would
/// stay live although nothing can be proposed once the preallocated segments are used up.
pub(super) async fn disk<P: Platform>(shared: Arc<Shared<P>>) {
    let interval = millis(shared.timing.election_ms);
    loop {
        P::Runtime::sleep(interval).await;
        let (mut settled, limit) = (pin!(shared.store.settle()), STALL_TIMEOUTS * interval);
        if within::<P::Runtime, _>(limit, &mut settled).await.is_some() {
            continue;
        }
        tracing::warn!(
            "a write of the quorum directory has taken more than {} ms. This controller leaves \
             the leadership to others until it completes. Check the disk",
            limit.as_millis()
        );
        shared.volatile().is_disk_stalled = true;
        loop {
            changes::transfer(&shared, &changes::voter_ids(&shared)).await;
            if within::<P::Runtime, _>(interval, &mut settled).await.is_some() {
                break;
            }
        }
        shared.volatile().is_disk_stalled = false;
        tracing::info!("the stalled write of the quorum directory has completed");
    }
}

/// Gives up a leader whose connection has ended and whose port refuses, or which has restarted.
///
/// That only ends this node's lease, so that it grants votes and the survey may campaign. An
/// election still needs the pre-votes of a majority, so false evidence on a minority has no effect.
pub(super) async fn suspicion<P: Platform>(shared: Arc<Shared<P>>, raft: Raft<P>) {
    loop {
        shared.suspicion.notified().await;
        let Some(Contact { vote, .. }) = gone_leader(&shared).await else { continue };
        let leader = vote.leader_id.voted_for;
        tracing::info!("controller {}, the leader of the quorum, has stopped", leader.0.node.0);
        // A transfer to another node ends the lease here and does nothing else.
        let request = TransferLeaderRequest::new(vote, leader, None);
        if raft.handle_transfer_leader(request).await.is_err() {
            return;
        }
    }
}

/// Asks the leader until it responds or is found gone. Then its contact is removed and returned.
async fn gone_leader<P: Platform>(shared: &Shared<P>) -> Option<Contact> {
    let (since, mut pause_ms) = (shared.instant(), 1);
    while shared.instant().ms_since(since) < SUSPICION_MS {
        let leader = shared.view().leader.filter(|leader| *leader != shared.id())?;
        let (address, asked) = (shared.address_of(leader)?, shared.instant());
        let is_gone = match shared.ask(&address).await {
            Ok(status) => match status.member().filter(|_| status.voter.id == leader.0) {
                Some(member) if member.leader.is_some() || member.is_campaigning => return None,
                _ => true,
            },
            Err(error) => error == NetworkError::Refused,
        };
        let is_stale = |it: &mut Contact| it.at <= asked && it.vote.leader_id.voted_for == leader;
        let contact = shared.volatile().contact.take_if(|it| is_gone && is_stale(it));
        if contact.is_some() {
            return contact;
        }
        P::Runtime::sleep(millis(pause_ms)).await;
        pause_ms *= 2;
    }
    None
}
