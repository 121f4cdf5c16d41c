//! Follows a member whose listeners differ from those in the membership.
//!
//! The membership's address stays as long as the member responds there. Otherwise requests go to
//! the new address once the member has responded at it, and the leader writes it to the log. This
//! cannot mix up voters, because every request names the identity of its addressee.

use std::sync::Arc;

use corelog_core::metadata::image::Address;
use corelog_core::quorum::voters::Voter;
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
    let voter = status.member()?.voters.iter().find(|it| it.endpoints[0].1 == *recorded)?;
    let (_, address) = shared.peers.moved(NodeId(voter.id))?.first()?.clone();
    (address != *recorded).then_some(address)
}

/// Returns whether the member has responded at either address.
async fn verify<P: Platform>(
    shared: &Shared<P>,
    id: NodeId,
    known: Endpoints,
    mut new: Endpoints,
) -> bool {
    let (node, old_address, new_address) = (id.0.node.0, known[0].1.clone(), new[0].1.clone());
    if shared.ask(&old_address).await.is_ok_and(|status| status.voter.id == id.0) {
        if old_address != new_address && shared.volatile().explained.insert(id) {
            tracing::info!(
                "controller {node} is configured as {new_address}; the quorum keeps its address \
                 {old_address} as long as it responds there"
            );
        }
        new[0].1 = old_address;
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
