//! Requests to the active controller, with their retries.

#![allow(unused_variables, dead_code)]

use crate::id::{EffectId, Instant, ShardId};
use crate::io::context::Context;
use crate::io::message::OwnerCall;
use crate::io::peer::{Envelope, IsrChange};
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::io::setup::ShardSetup;
use crate::metadata::Command;
use crate::metadata::image::Address;

#[derive(Debug)]
pub(crate) struct ControllerChannel {}

impl ControllerChannel {
    /// `None` on a single node, and on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<ControllerChannel> {
        None
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        None
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        false
    }

    pub(crate) fn on_command(&mut self, call: OwnerCall, command: Command, cx: &mut Context<'_>) {}

    pub(crate) fn on_forward(&mut self, call: OwnerCall, envelope: Envelope, cx: &mut Context<'_>) {
    }

    pub(crate) fn on_alter_isr(&mut self, from: ShardId, changes: Vec<IsrChange>) {}

    pub(crate) fn on_cancel(&mut self, call: OwnerCall, cx: &mut Context<'_>) {}

    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        cx: &mut Context<'_>,
    ) {
    }

    pub(crate) fn end_of_turn(&mut self, controller: Option<Address>, cx: &mut Context<'_>) {}

    pub(crate) fn stop(&mut self) {}
}
