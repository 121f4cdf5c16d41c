//! Follows the metadata log of the controllers.

#![allow(unused_variables, dead_code)]

use crate::id::{CallId, EffectId, Instant, Offset};
use crate::io::context::Context;
use crate::io::message::Answer;
use crate::io::notice::observer::ObserverFailure;
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::io::setup::ShardSetup;
use crate::metadata::image::Address;
use crate::partition::Partitions;

#[derive(Debug)]
pub(crate) struct Observer {}

impl Observer {
    /// `None` on a single node, and on other shards than 0.
    pub(crate) fn new(setup: &ShardSetup) -> Option<Observer> {
        None
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        None
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        false
    }

    pub(crate) fn active_controller(&self) -> Option<Address> {
        None
    }

    /// Another channel has lost its connection to this controller, or got NOT_CONTROLLER.
    pub(crate) fn suspect(&mut self, controller: &Address) {}

    /// Whether this start has reached the quorum's high watermark once.
    pub(crate) fn is_caught_up(&self) -> bool {
        false
    }

    /// The offset of the last record that every shard has applied; -1 if there is none.
    pub(crate) fn metadata_offset(&self) -> Offset {
        Offset(-1)
    }

    /// The error that has stopped the observer.
    pub(crate) fn failure(&self) -> Option<&ObserverFailure> {
        None
    }

    pub(crate) fn start(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {}

    pub(crate) fn on_peer(
        &mut self,
        id: EffectId,
        result: Result<PeerResponse, PeerFailure>,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
    }

    pub(crate) fn awaits(&self, call: CallId) -> bool {
        false
    }

    pub(crate) fn on_answer(
        &mut self,
        call: CallId,
        answer: Answer,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
    }

    pub(crate) fn on_tick(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {}

    pub(crate) fn stop(&mut self) {}
}
