//! Ends a leadership whose heartbeats reach the other voters while its entries do not.
//!
//! A path that drops large packets keeps the lease live, although nothing commits. Slow disks look
//! the same and must cause no election, so the leader probes with large requests that need no disk.
//!
//! A transfer would need a successor that has all entries. The leader stops sending for a while
//! instead, which the consensus cannot tell from a cut. If no other voter is elected, it continues.

use std::sync::Arc;

use futures_util::future::join_all;
use openraft::AsyncRuntime;

use super::changes::{live_followers, voter_ids};
use super::shared::{Shared, millis};
use crate::network::drops_large_requests;
use crate::platform::Platform;
use crate::types::NodeId;

/// The election timeouts that a probe may take.
const PROBE_TIMEOUTS: u64 = 3;

/// The leases for which the leader is silent: its own, and time for an election.
const SILENT_LEASES: u64 = 4;

/// The election timeouts before this node yields again. All paths may drop large packets.
const PAUSE_TIMEOUTS: u64 = 40;

pub(super) async fn watch<P: Platform>(shared: Arc<Shared<P>>) {
    let timing = shared.timing;
    loop {
        let pending = first_uncommitted(&shared);
        P::Runtime::sleep(millis(timing.election_ms)).await;
        let is_stuck = || first_uncommitted(&shared) == pending;
        let Some((term, _)) = pending.filter(|_| is_stuck()) else { continue };
        let probes = live_followers(&shared).into_iter().map(|id| probe(&shared, id));
        let mut cut_off = Vec::from_iter(join_all(probes).await.into_iter().flatten());
        let (live, majority) = (live_followers(&shared), voter_ids(&shared).len() / 2 + 1);
        cut_off.retain(|id| live.contains(id));
        let reached = 1 + live.len() - cut_off.len();
        if !is_stuck() || reached >= majority || live.len() < majority {
            continue;
        }
        let nodes = Vec::from_iter(cut_off.iter().map(|id| id.0.node.0.to_string())).join(", ");
        tracing::warn!(
            "the quorum cannot commit: the controllers {nodes} get this leader's heartbeats, but \
             no large request. This controller leaves the leadership to others. Check the MTU \
             and the firewall between the nodes"
        );
        shared.peers.set_silent_term(Some(term));
        P::Runtime::sleep(millis(SILENT_LEASES * timing.lease_ms)).await;
        shared.peers.set_silent_term(None);
        P::Runtime::sleep(millis(PAUSE_TIMEOUTS * timing.election_ms)).await;
    }
}

/// The term in which this node leads, and the index of an entry that awaits its commit.
fn first_uncommitted<P: Platform>(shared: &Shared<P>) -> Option<(u64, u64)> {
    let (committed, last) = shared.metrics(|it| (it.local_committed, it.last_log_index))?;
    let next = committed.map_or(0, |id| id.index + 1);
    shared.leading_term().zip((next <= last?).then_some(next))
}

/// Returns the voter if the probe is lost.
async fn probe<P: Platform>(shared: &Shared<P>, id: NodeId) -> Option<NodeId> {
    let limit = millis(PROBE_TIMEOUTS * shared.timing.election_ms);
    drops_large_requests(&*shared.platform, &shared.address_of(id)?, limit).await.then_some(id)
}
