//! The operator, whose requests any broker forwards to the controller.

use std::net::Ipv4Addr;

use bytes::Bytes;
use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::io::peer::Envelope;
use corelog_core::io::request::{Reply, Request};
use corelog_core::metadata::image::PINNED_CORES;
use corelog_core::metadata::record::BrokerId;
use corelog_core::settings::controller::DRAINED_NODES;

use super::{Client, Context};
use crate::sim::cluster::controller::Admin;
use crate::sim::cluster::ensure;
use crate::sim::cluster::front::{Ask, Response};
use crate::sim::cluster::plan::TRANSIENT;
use crate::sim::rng::Rng;
use crate::sim::tiers::plan::draw_change;
use crate::sim::workload::pins::draw_pin;
use crate::sim::world::Step;

#[derive(Debug)]
pub(super) struct Operator {
    /// One step in so many changes something; 0 is none.
    odds: u64,
    /// The same for a change of a pin.
    pin_odds: u64,
    /// The request in flight, and its envelope's content.
    sent: Option<(Admin, Bytes)>,
}

fn some_brokers(count: usize, cx: &mut Context<'_>) -> Vec<BrokerId> {
    let mut brokers = cx.plan.brokers.clone();
    cx.rng.shuffle(&mut brokers);
    brokers.truncate(count);
    brokers
}

impl Operator {
    pub(super) fn new(rng: &mut Rng) -> Operator {
        Operator { odds: rng.pick(&[0, 3, 12]), pin_odds: rng.pick(&[0, 2, 8]), sent: None }
    }

    fn create_missing(cx: &mut Context<'_>) -> Option<Admin> {
        let (plan, state) = (cx.plan, cx.controller.state());
        let topic = plan.topics.iter().find(|topic| state.topic_id(topic.name).is_none())?;
        let replicas = (0..topic.partitions).map(|_| some_brokers(topic.replicas, cx)).collect();
        Some(Admin::Create(TopicId(cx.rng.id()), topic.clone(), replicas))
    }

    fn pin(cx: &mut Context<'_>) -> Option<Admin> {
        let all = Vec::from_iter(cx.controller.state().topics.keys().copied());
        let topic = (!all.is_empty()).then(|| cx.rng.pick(&all))?;
        Some(Admin::Configure(Some(topic), PINNED_CORES, draw_pin(cx.rng)))
    }

    /// Turns tiering or its uploads on or off, or deletes a topic.
    fn change_tiers(cx: &mut Context<'_>) -> Option<Admin> {
        let (id, topic) = cx.rng.pick(&Vec::from_iter(&cx.controller.state().topics));
        if topic.name == TRANSIENT && cx.rng.one_in(4) {
            return Some(Admin::Delete(*id));
        }
        let (name, value) = draw_change(&topic.configs, cx.rng)?;
        Some(Admin::Configure(Some(*id), name, Some(value.to_string())))
    }

    fn change(cx: &mut Context<'_>) -> Option<Admin> {
        let all = Vec::from_iter(cx.audit.ledgers.keys().copied());
        let id: TopicPartition = (!all.is_empty()).then(|| cx.rng.pick(&all))?;
        let ledger = &cx.audit.ledgers[&id];
        let (topic, is_reassigning) = (ledger.topic.clone(), ledger.state.is_reassigning());
        let side = cx.rng.below(2) as usize;
        let rates = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
        let lists =
            ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
        Some(match cx.rng.below(if cx.plan.quorum.is_some() { 12 } else { 10 }) {
            10.. => {
                let drained = some_brokers(cx.rng.pick(&[0, 1, 1, 2, 3]), cx);
                let list = Vec::from_iter(drained.iter().map(|id| id.0.to_string())).join(",");
                Admin::Configure(None, DRAINED_NODES, Some(list).filter(|list| !list.is_empty()))
            }
            0..4 if is_reassigning => Admin::CancelReassignment(id),
            0..4 => {
                let count = cx.rng.within(topic.min_isr as u64..=3).max(topic.replicas as u64 - 1);
                Admin::Reassign(id, some_brokers(count as usize, cx))
            }
            4..6 => Admin::ElectPreferred(id),
            6 if topic.allows_unclean_election() => Admin::ElectUnclean(id),
            6 => Admin::Delete(cx.controller.state().topic_id(TRANSIENT)?),
            7 => Admin::Configure(
                None,
                rates[side],
                cx.rng.pick(&[None, Some("20000")]).map(str::to_owned),
            ),
            _ => Admin::Configure(
                Some(id.topic),
                lists[side],
                cx.rng.one_in(2).then(|| "*".to_owned()),
            ),
        })
    }
}

impl Client for Operator {
    fn next(&mut self, cx: &mut Context<'_>) -> Option<(BrokerId, Ask)> {
        let request = match Operator::create_missing(cx) {
            Some(request) => request,
            None if cx.is_healed => Admin::Configure(None, "num.io.threads", None),
            None if cx.plan.has_tiers() && cx.rng.one_in(4) => Operator::change_tiers(cx)?,
            None if cx.rng.one_in(self.pin_odds) => Operator::pin(cx)?,
            None => cx.rng.one_in(self.odds).then(|| Operator::change(cx))??,
        };
        let sealed = cx.controller.seal(request.clone());
        self.sent = Some((request, sealed.clone()));
        let (principal, client) = (Bytes::new(), Ipv4Addr::LOCALHOST.into());
        let envelope = Envelope { request: sealed, principal, client };
        Some((cx.any_broker(), Ask::Core(Request::Forward(Box::new(envelope)))))
    }

    /// K12: the response is that of this request, and its records are committed.
    fn on_response(&mut self, response: Option<Response>, cx: &mut Context<'_>) -> Step<bool> {
        let (request, sealed) = self.sent.take().expect("a request is in flight");
        let Some(Response::Core(Reply::Forward(Ok(response)))) = response else { return Ok(false) };
        ensure!(response.starts_with(&sealed), "K12: {request:?} gets the response of another");
        let (is_done, log) = (response.ends_with(&[1]), cx.controller.committed());
        let is_committed = match &request {
            Admin::Create(id, ..) => log.iter().any(|batch| batch.state.topics.contains_key(id)),
            Admin::Delete(id) => !cx.controller.state().topics.contains_key(id),
            _ => true,
        };
        ensure!(is_committed || !is_done, "K12: {request:?} is done, but not committed");
        Ok(matches!(request, Admin::Configure(None, "num.io.threads", _)))
    }
}
