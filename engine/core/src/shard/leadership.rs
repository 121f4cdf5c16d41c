//! Starts and stops the coordinators of a partition whose role has changed.

#![allow(unused_variables)]

use crate::id::{EffectId, TopicPartition};
use crate::io::context::Context;
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::shard::Shard;

impl Shard {
    pub(super) fn follow_leadership(&mut self, partition: TopicPartition, cx: &mut Context<'_>) {}

    /// Takes a response that no other machine waits for.
    pub(super) fn on_coordinator_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
        panic!("no machine of shard {:?} waits for peer request {id:?}: {result:?}", cx.shard);
    }
}
