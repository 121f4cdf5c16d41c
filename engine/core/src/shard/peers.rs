//! Routes the responses of other brokers and controllers to the machines that wait for them.

use crate::id::EffectId;
use crate::io::context::Context;
use crate::io::followers::FollowerFacts;
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::shard::Shard;

impl Shard {
    /// Facts about its followers. The cost does not depend on their number.
    #[must_use]
    pub fn followers(&self) -> FollowerFacts {
        self.lanes.facts()
    }

    pub(super) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        if self.lanes.awaits_peer(id) {
            self.lanes.on_peer(id, result, &mut self.partitions, cx);
        } else if self.high_watermarks.awaits_peer(id) {
            self.high_watermarks.on_peer(id, result, cx);
        } else if self.dead_letters.awaits_peer(id) {
            self.dead_letters.on_peer(id, result, cx);
        } else if self.awaits_controller(id) {
            self.on_controller_peer(id, result, cx);
        } else if let Some(lifecycle) = self.lifecycle.as_mut().filter(|one| one.awaits_peer(id)) {
            lifecycle.on_peer(result, cx.now.instant);
        } else if let Some(lifecycle) = self.lifecycle.as_mut().filter(|one| one.links().awaits(id))
        {
            lifecycle.links_mut().on_probed(id, result, cx);
        } else if let Some(lifecycle) = self.lifecycle.as_mut().filter(|one| one.pings().awaits(id))
        {
            lifecycle.pings_mut().on_response(id, &result, cx.now.instant);
        } else {
            self.on_coordinator_peer(id, result, cx);
        }
    }
}
