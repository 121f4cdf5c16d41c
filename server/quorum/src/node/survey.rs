//! Drives the core's [`Forming`] whenever this node knows no leader.

use std::sync::Arc;

use corelog_core::metadata::image::Address;
use corelog_core::quorum::forming::{Action, Caller, Forming, NodeStatus, Step, rivalry};
use corelog_core::quorum::request::Leader;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::AsyncRuntime;

use super::input::Input;
use super::shared::{Shared, log, millis};
use super::{changes, member, moves, rejoin, restart};
use crate::error::QuorumError;
use crate::options::Options;
use crate::platform::Platform;
use crate::types::NodeId;

/// The time between two attempts to found a quorum on a full disk.
const FULL_DISK_MS: u64 = 5_000;

/// The time between two looks of a leader at the configured controllers.
const RIVALS_MS: u64 = 60_000;

pub(super) async fn run<P: Platform>(shared: Arc<Shared<P>>) {
    loop {
        if let Err(error) = survey(&shared).await {
            return shared.fail(error);
        }
        set_hint(&shared, None);
        rejoin::on_leader(&shared);
        shared.volatile().restart.reset_wait();
        while shared.view().leader.is_some() {
            shared.survey.notified().await;
        }
    }
}

/// The other controllers of the settings.
pub(super) fn configured(options: &Options) -> Vec<Address> {
    let others = options.voters.iter().filter(|(id, _)| *id != options.node);
    others.map(|(_, address)| address).chain(&options.bootstrap).cloned().collect()
}

/// Logs a second quorum, which no survey finds while each of the two has a leader.
pub(super) async fn report_rivals<P: Platform>(shared: Arc<Shared<P>>) {
    loop {
        P::Runtime::sleep(millis(RIVALS_MS)).await;
        for address in configured(&shared.options) {
            if shared.leading_term().is_some()
                && let Ok(other) = shared.ask(&address).await
            {
                let notices = rivalry(&shared.status(), &address, &other);
                notices.iter().for_each(|notice| log(notice.severity(), notice));
            }
        }
    }
}

/// Contacts each voter that the settings omit once, so that a follower has resolved the other
/// followers' names before an election needs them. The name server may be down by then.
pub(super) async fn resolve_new_voters<P: Platform>(shared: Arc<Shared<P>>) {
    let mut known = configured(&shared.options);
    loop {
        P::Runtime::sleep(millis(shared.timing.lease_ms)).await;
        let others = changes::voter_ids(&shared).into_iter().filter(|id| *id != shared.own.id);
        let current = Vec::from_iter(others.filter_map(|id| shared.address_of(NodeId(id))));
        for address in &current {
            if !known.contains(address) {
                drop(shared.ask(address).await);
            }
        }
        known = current;
    }
}

fn set_hint<P: Platform>(shared: &Shared<P>, hint: Option<Leader>) {
    if std::mem::replace(&mut shared.volatile().hint, hint.clone()) != hint {
        shared.client.send(Input::Wake);
    }
}

async fn ask<P: Platform>(
    shared: &Arc<Shared<P>>,
    at: Address,
) -> (Address, Result<NodeStatus, String>) {
    let status = shared.introduce(&at).await;
    if status.is_err()
        && let Some(moved) = moves::successor(shared, &at)
    {
        // The request tells a leader the address of this node, which may be new.
        restart::responded(shared, &moved, shared.introduce(&moved).await.as_ref().ok());
    }
    if let Ok(status) = &status
        && status.voter.id != shared.own.id
    {
        // Another node's name that leads here may be stale, and is no address to record.
        let is_own = shared.node_at(&at).is_none_or(|node| node == status.voter.id.node);
        let reached = status.voter_at(shared.listener(), &at);
        moves::consider(shared, if is_own { reached } else { status.voter.clone() });
    }
    restart::responded(shared, &at, status.as_ref().ok());
    (at, status.map_err(|error| error.to_string()))
}

/// Returns when the node has a leader.
async fn survey<P: Platform>(shared: &Arc<Shared<P>>) -> Result<(), QuorumError> {
    let listen_ms = shared.timing.listen_ms();
    let mut forming = Forming::new(shared.instant(), configured(&shared.options), listen_ms);
    let mut requests = FuturesUnordered::new();
    while shared.view().leader.is_none() {
        if std::mem::take(&mut shared.volatile().was_asked) {
            forming.retry_failed(shared.instant());
        }
        if let Some(caller) = shared.volatile().caller.take() {
            forming.called_from(caller);
        }
        let (now, own) = (shared.instant(), shared.status());
        let member = shared.volatile().calling_member.take().map(Caller::Controller);
        for caller in member.into_iter().chain(shared.client.take_follower().map(Caller::Broker)) {
            forming.called_by(now, caller, &own);
        }
        let Step { ask: addresses, mut verdict, deadline } = forming.step(now, &own);
        for address in addresses {
            requests.push(ask(shared, address));
        }
        rejoin::consider(shared, &mut verdict);
        restart::advance(shared).await;
        verdict.notices.iter().for_each(|notice| log(notice.severity(), notice));
        if let Some(cluster_id) = verdict.cluster_id {
            shared.client.learn_cluster_id(cluster_id);
        }
        set_hint(shared, verdict.leader);
        if let Some(action) = verdict.action {
            perform(shared, action).await?;
        }
        tokio::select! {
            biased;
            Some((address, status)) = requests.next() => {
                forming.responded(shared.instant(), address, status);
            }
            () = shared.survey.notified() => {}
            () = P::Runtime::sleep(shared.until(deadline)) => {}
        }
    }
    Ok(())
}

async fn perform<P: Platform>(shared: &Arc<Shared<P>>, action: Action) -> Result<(), QuorumError> {
    match action {
        Action::MarkLost => member::mark_lost(shared).await?,
        Action::Found(cluster_id, voters) => {
            if let Err(error) = member::found(shared, cluster_id, voters).await? {
                tracing::warn!(
                    "cannot form the controller quorum until the disk has room: {error}"
                );
                P::Runtime::sleep(millis(FULL_DISK_MS)).await;
            }
        }
        Action::Campaign if !shared.volatile().restart.may_campaign() => {}
        Action::Campaign => {
            let raft = shared.raft.get().expect("a node with voters runs openraft");
            // The watcher reports why openraft has stopped.
            drop(raft.trigger().elect(true).await);
        }
    }
    Ok(())
}
