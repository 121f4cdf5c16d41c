//! Follows a member whose listeners differ from those in the membership.
//!
//! The membership's address stays as long as the member responds there. Otherwise requests go to
//! the new address once the member has responded at it, and the leader writes it to the log. This
//! cannot mix up voters, because every request names the identity of its addressee.

use std::sync::Arc;

use corelog_core::metadata::image::Address;
use corelog_core::quorum::voters::{Voter, position_of};
use openraft::AsyncRuntime;

use super::shared::{Shared, millis};
use crate::platform::Platform;
use crate::types::{Endpoints, NodeId};

/// Verifies, in the background, the listeners that a member reports or was reached at.
pub(super) fn consider<P: Platform>(shared: &Arc<Shared<P>>, reported: Voter) {
    let id = NodeId(reported.id);
    let Some(member) = shared.member(id) else { return };
    let known = shared.peers.moved(id).unwrap_or(member.endpoints);
    if known != reported.endpoints && shared.volatile().verifying.insert(id) {
        let task = shared.clone();
        shared.spawn(async move {
            // Another member reports again, but nobody reports the leader to itself.
            while !verify(&task, id, known.clone(), reported.endpoints.clone()).await
                && id == task.id()
                && task.leading_term().is_some()
            {
                P::Runtime::sleep(millis(task.timing.lease_ms)).await;
            }
            task.volatile().verifying.remove(&id);
        });
    }
}

/// The verified address of a voter that the membership still has at `recorded`.
pub(super) fn successor<P: Platform>(shared: &Shared<P>, recorded: &Address) -> Option<Address> {
    let status = shared.status();
    let mut voters = status.member()?.voters.iter();
    let voter = voters.find(|it| it.address_on(shared.listener()) == recorded)?;
    shared.address_of(NodeId(voter.id)).filter(|address| address != recorded)
}

/// Tells the leader of this node's listeners until the membership has their names. The survey does
/// that at a start, unless the leader's first heartbeat ends it sooner.
pub(super) async fn report<P: Platform>(shared: Arc<Shared<P>>) {
    let names = |voter: &Voter| Vec::from_iter(voter.endpoints.iter().map(|it| it.0.clone()));
    loop {
        P::Runtime::sleep(millis(shared.timing.lease_ms)).await;
        let leader = shared.view().leader;
        if shared.member(shared.id()).is_none_or(|it| names(&it) == names(&shared.own)) {
            continue;
        }
        if leader == Some(shared.id()) {
            consider(&shared, shared.own.clone());
        } else if let Some(address) = leader.and_then(|leader| shared.address_of(leader)) {
            drop(shared.introduce(&address).await);
        }
    }
}

/// Returns whether the member has responded at either address.
async fn verify<P: Platform>(
    shared: &Shared<P>,
    id: NodeId,
    known: Endpoints,
    mut new: Endpoints,
) -> bool {
    let (node, at) = (id.0.node.0, position_of(&new, shared.listener()));
    let (old_name, old_address) = known[position_of(&known, shared.listener())].clone();
    let (new_name, new_address) = new[at].clone();
    // The address of another listener may have another security protocol.
    if old_name == new_name
        && shared.ask(&old_address).await.is_ok_and(|status| status.voter.id == id.0)
    {
        if old_address != new_address && shared.volatile().explained.insert(id) {
            tracing::info!(
                "controller {node} is configured as {new_address}; the quorum keeps its address \
                 {old_address} as long as it responds there"
            );
        }
        new[at].1 = old_address;
    } else if shared.ask(&new_address).await.is_ok_and(|status| status.voter.id == id.0) {
        if old_address != new_address {
            tracing::info!("controller {node} has moved from {old_address} to {new_address}");
        }
    } else {
        return false;
    }
    if new != known {
        shared.peers.set_moved(id, new);
    }
    true
}
