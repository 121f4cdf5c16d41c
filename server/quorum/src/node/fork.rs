//! Stops a sole voter for good once the core's [`SoleVoter`] finds that it has forked the cluster.

use std::sync::Arc;

use corelog_core::metadata::record::BrokerId;
use corelog_core::quorum::forming::{QuorumId, SoleVoter};
use corelog_core::quorum::voters::Voter;
use openraft::ServerState;

use super::restart::position;
use super::shared::Shared;
use crate::error::QuorumError;
use crate::message::{Envelope, Rpc};
use crate::platform::Platform;
use crate::store::Standing;

/// The error of the run that finds the fork, and of every later start.
pub(super) fn error() -> QuorumError {
    let error = QuorumError::new(
        "this node's disk is an old copy, from when the node was the only voter. It has led alone \
         since, while the cluster has a later history on other voters; the two cannot be merged",
        "move its data directories away, since they may have records that clients wrote meanwhile. \
         Then list the other controllers in its settings, and start it with empty directories. To \
         keep this node's history instead, stop the other nodes, run `corelog cluster recover` \
         here, and start them with empty directories",
    );
    QuorumError { is_copy: true, ..error }
}

/// All fields are from one moment of openraft's state.
fn sole_voter<P: Platform>(shared: &Shared<P>) -> Option<SoleVoter> {
    let quorum = shared.store.standing().quorum?;
    shared.metrics(|metrics| {
        let stored = &metrics.membership_config;
        stored.membership().voter_ids().eq([shared.id()]).then(|| SoleVoter {
            id: shared.own.id,
            quorum,
            members: stored.membership().nodes().map(|(id, _)| id.0).collect(),
            since: position(*stored.log_id()),
            applied: position(metrics.last_applied),
            leads: metrics.state == ServerState::Leader,
        })
    })?
}

/// Refuses a request that proves a fork, before openraft could splice the two logs.
pub(super) fn check<P: Platform>(
    shared: &Arc<Shared<P>>,
    envelope: &Envelope,
    rpc: &Rpc,
) -> Result<(), &'static str> {
    let reached = match rpc {
        Rpc::Vote(_, last, _) | Rpc::PreVote(_, last) => position(*last),
        _ => (rpc.vote().leader_id.term, 0),
    };
    let own = sole_voter(shared).filter(|_| envelope.to == shared.id());
    if !own.is_some_and(|own| own.is_refuted_by(envelope.from.0, envelope.quorum, reached)) {
        return Ok(());
    }
    shared.spawn(stop(shared.clone(), envelope.from.0.node));
    Err("its disk is an old copy, and it has led alone")
}

/// Looks at a controller that has asked. A voter that restarts after the fork takes itself for
/// removed, and sends no other request.
pub(super) fn ask_back<P: Platform>(shared: &Arc<Shared<P>>, asker: &Voter, quorum: QuorumId) {
    if !sole_voter(shared).is_some_and(|own| own.doubts(asker.id, quorum)) {
        return;
    }
    let (task, address) = (shared.clone(), asker.address_on(shared.listener()).clone());
    shared.spawn(async move {
        if let Ok(other) = task.ask(&address).await
            && sole_voter(&task).is_some_and(|own| own.is_refuted_by_status(&other))
        {
            stop(task.clone(), other.voter.id.node).await;
        }
    });
}

/// Without the mark, the next start would follow the others with a log that contradicts theirs.
async fn stop<P: Platform>(shared: Arc<Shared<P>>, witness: BrokerId) {
    tracing::error!("the voter {} has a history of this cluster that this node lacks", witness.0);
    let standing = Standing { is_lost: true, ..shared.store.standing() };
    if let Err(error) = shared.store.save_standing(standing).await {
        tracing::error!("{}", QuorumError::io(error));
    }
    shared.fail(error());
}
