//! Times the responses of a few peers, so that the controller can find a slow broker.
//!
//! A ping is an empty fetch on a connection of its own. Unlike the fetches of followers, it does
//! not depend on traffic, long polls, or on what the peer leads.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::autopilot::settings::{Mode, Settings};
use crate::autopilot::slow::{Recent, WATCHED};
use crate::id::{BrokerEpoch, EffectId, Instant};
use crate::io::context::Context;
use crate::io::peer::{Channel, PeerFailure, PeerResponse};
use crate::lifecycle::links::probe;
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::settings::cluster::{ClusterSettings, has_corelog_controllers};

/// The times between rounds, as percentages of the heartbeat interval. They vary so that the pings
/// do not keep step with a peer that pauses regularly.
const GAPS: [u64; 7] = [100, 67, 131, 83, 119, 73, 127];

/// The peers that this broker has timed in this run.
#[derive(Debug)]
pub(crate) struct Pings {
    settings: Arc<ClusterSettings>,
    peers: BTreeMap<BrokerId, Peer>,
    /// The receiver of each ping in flight, and when it was sent.
    in_flight: BTreeMap<EffectId, (BrokerId, Instant)>,
    rounds: usize,
    due: Option<Instant>,
}

#[derive(Debug)]
struct Peer {
    /// Its address and its rack. At another place it has another distance.
    place: (Address, Option<Arc<str>>),
    /// The shortest round trip in microseconds, which is its distance.
    shortest_us: u32,
    /// Of the process with this epoch.
    recent: Recent,
    epoch: BrokerEpoch,
    is_watched: bool,
}

/// Only Corelog's controllers judge brokers.
fn is_wanted(image: &Image) -> bool {
    has_corelog_controllers(image) && Settings::of(image).mode != Mode::Off
}

impl Pings {
    pub(super) fn new(settings: &Arc<ClusterSettings>) -> Pings {
        let (peers, in_flight) = Default::default();
        Pings { settings: settings.clone(), peers, in_flight, rounds: 0, due: None }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn awaits(&self, id: EffectId) -> bool {
        self.in_flight.contains_key(&id)
    }

    /// Begins the rounds unless they run. Returns whether the controllers want measurements.
    pub(super) fn start(&mut self, cx: &Context<'_>) -> bool {
        let is_wanted = is_wanted(cx.placement.image());
        self.due = self.due.or(is_wanted.then_some(cx.now.instant));
        is_wanted
    }

    /// Pings the active brokers that follow this one in the ring of their ids, if a round is due.
    pub(super) fn advance(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.instant;
        if self.due.take_if(|due| *due <= now).is_none() {
            return;
        }
        let (image, own) = (cx.placement.image().clone(), cx.placement.broker());
        let runs = is_wanted(&image) && image.broker(own).is_some_and(|it| it.is_active());
        let (pace, listener) = (self.settings.pace(&image), &self.settings.inter_broker_listener);
        let active = || image.brokers().filter(|it| runs && it.is_active());
        let ring = active().filter(|it| it.id > own).chain(active().filter(|it| it.id < own));
        let watched = Vec::from_iter(ring.take(WATCHED));
        self.peers.retain(|id, _| image.broker(*id).is_some());
        self.peers.values_mut().for_each(|peer| peer.is_watched = false);
        for broker in &watched {
            let Some(address) = broker.address(listener) else { continue };
            let (place, epoch) = ((address.clone(), broker.rack.clone()), broker.epoch);
            let known = self.peers.remove(&broker.id).filter(|peer| peer.place == place);
            let shortest_us = known.as_ref().map_or(u32::MAX, |peer| peer.shortest_us);
            let recent =
                known.filter(|it| it.epoch == epoch).map(|it| it.recent).unwrap_or_default();
            self.peers
                .insert(broker.id, Peer { place, shortest_us, recent, epoch, is_watched: true });
            if self.in_flight.values().all(|(to, _)| *to != broker.id) {
                let (channel, request) = (Channel::Ping(broker.id), probe(0, cx));
                let id = cx.send_to_peer(channel, address.clone(), pace.session_ms, request);
                self.in_flight.insert(id, (broker.id, now));
            }
        }
        self.rounds = (self.rounds + 1) % GAPS.len();
        let gap_ms = (pace.heartbeat_ms * GAPS[self.rounds] / 100).max(1);
        self.due = (!watched.is_empty()).then(|| now.plus_ms(gap_ms));
    }

    /// A peer that does not respond at all is a matter for its session, or for the link's probes.
    pub(crate) fn on_response(
        &mut self,
        id: EffectId,
        result: &Result<PeerResponse, PeerFailure>,
        now: Instant,
    ) {
        let (to, sent) = self.in_flight.remove(&id).expect("the ping is awaited");
        if let Some(peer) = self.peers.get_mut(&to).filter(|_| result.is_ok()) {
            let us = now.0.saturating_sub(sent.0);
            peer.shortest_us = peer.shortest_us.min(u32::try_from(us).unwrap_or(u32::MAX));
            peer.recent.add(us);
        }
    }

    /// By how much the round trips to each watched peer exceed its distance.
    pub(super) fn delays(&self) -> Vec<(BrokerId, u32)> {
        let delay = |peer: &Peer| Some(peer.recent.median()?.saturating_sub(peer.shortest_us));
        let watched = self.peers.iter().filter(|(_, peer)| peer.is_watched);
        watched.filter_map(|(id, peer)| Some((*id, delay(peer)?))).collect()
    }
}
