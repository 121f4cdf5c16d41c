//! Fetch lanes: the followers of a shard, by leader.

#![allow(unused_variables, dead_code)]

use crate::id::{CallId, EffectId, Instant, TopicPartition};
use crate::io::context::Context;
use crate::io::message::Answer;
use crate::io::peer::{PeerFailure, PeerResponse};
use crate::io::setup::ShardSetup;
use crate::partition::Partitions;

#[derive(Debug)]
pub(crate) struct Lanes {}

impl Lanes {
    pub(crate) fn new(setup: &ShardSetup) -> Lanes {
        Lanes {}
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        None
    }

    pub(crate) fn awaits_peer(&self, id: EffectId) -> bool {
        false
    }

    pub(crate) fn on_role(
        &mut self,
        partition: TopicPartition,
        partitions: &mut Partitions,
        cx: &mut Context<'_>,
    ) {
    }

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

    pub(crate) fn end_of_turn(&mut self, partitions: &mut Partitions, cx: &mut Context<'_>) {}

    pub(crate) fn stop(&mut self) {}
}
