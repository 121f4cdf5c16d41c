//! Tells all shards that a follower is fetching. Its requests do not reach the owners of parked
//! partitions.

use crate::io::context::Context;
use crate::io::message::Message;
use crate::io::request::{Reader, Request};
use crate::metadata::record::BrokerId;
use crate::partition::Partitions;

impl Partitions {
    /// A request has arrived on one of this shard's connections.
    pub(crate) fn note_presence(&mut self, request: &Request, cx: &mut Context<'_>) {
        let Request::Fetch(fetch) = request else { return };
        let Reader::Follower { id, .. } = fetch.reader else { return };
        let is_probe = fetch.parts.is_empty() && fetch.max_bytes == 0;
        if !is_probe
            && self.replication.presence.is_outdated(id, cx.now.instant)
            && cx.placement.image().broker(id).is_some()
        {
            cx.placement.shards().for_each(|shard| cx.send(shard, Message::FollowerPresent(id)));
        }
    }

    /// A fetch of this follower has arrived on any shard.
    pub(crate) fn on_follower_present(&mut self, id: BrokerId, cx: &Context<'_>) {
        self.replication.presence.record(id, cx.now.instant);
    }
}
