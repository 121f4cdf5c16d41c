//! Connects the broker's lifecycle in a cluster to the rest of a shard.

#![allow(unused_variables)]

use crate::id::{EffectId, ShardId, Ticket};
use crate::io::context::Context;
use crate::io::lifecycle::LifecycleMessage;
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::io::request::Reply;
use crate::shard::Shard;

impl Shard {
    pub(super) fn on_lifecycle_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
    }

    pub(super) fn on_lifecycle_message(
        &mut self,
        from: ShardId,
        message: LifecycleMessage,
        cx: &mut Context<'_>,
    ) {
    }

    /// Runs at the end of every turn, also of one that a deadline has caused.
    pub(super) fn advance_lifecycle(&mut self, cx: &mut Context<'_>) {}

    pub(super) fn on_leave(&mut self, ticket: Ticket, cx: &mut Context<'_>) {
        cx.reply(ticket, Reply::Stopped);
    }
}
