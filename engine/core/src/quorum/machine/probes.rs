//! Evidence that a broker's process has ended: its port, which was open, refuses connections.
//!
//! Every voter finds out which addresses it can reach, so that it knows them when it becomes the
//! leader. A firewall that rejects every connection thus never fences a broker.

use std::collections::BTreeMap;

use crate::id::{BrokerEpoch, Instant};
use crate::metadata::Image;
use crate::metadata::image::Address;
use crate::metadata::record::BrokerId;
use crate::quorum::io::{Effect, Reachability};

/// Milliseconds before the second probe. The backoff doubles from there.
const FIRST_BACKOFF_MS: u64 = 5;

/// The longest backoff while an address has not been seen open.
const DISCOVERY_BACKOFF_MS: u64 = 60_000;

/// The longest backoff while a broker is suspected.
const SUSPICION_BACKOFF_MS: u64 = 100;

/// Milliseconds for which a suspected broker is probed. The kernel can keep the port of a dead
/// process open for a moment.
const SUSPICION_MS: u64 = 1_000;

/// The first listener of one registration. A new one starts over, since a Java broker opens its
/// port only after it is unfenced.
#[derive(Debug)]
struct Watch {
    epoch: BrokerEpoch,
    address: Address,
    was_open: bool,
    suspected_until: Option<Instant>,
    next: Option<Instant>,
    backoff_ms: u64,
}

/// A probe in flight.
#[derive(Debug)]
struct Probe {
    epoch: BrokerEpoch,
    /// Whether a refusal fences the broker.
    is_evidence: bool,
}

/// The probes of all brokers, of which each has at most one in flight.
#[derive(Debug, Default)]
pub(super) struct Probes {
    watches: BTreeMap<BrokerId, Watch>,
    in_flight: BTreeMap<BrokerId, Probe>,
}

impl Probes {
    /// Follows the registrations in the committed metadata.
    pub(super) fn follow(&mut self, image: &Image, now: Instant) {
        self.watches.retain(|id, watch| {
            image.broker(*id).is_some_and(|broker| {
                let address = broker.endpoints.first().map(|(_, address)| address);
                let is_same = broker.epoch == watch.epoch && address == Some(&watch.address);
                is_same && (watch.was_open || !broker.is_fenced)
            })
        });
        for broker in image.brokers().filter(|broker| !broker.is_fenced) {
            let Some((_, address)) = broker.endpoints.first() else { continue };
            self.watches.entry(broker.id).or_insert_with(|| Watch {
                epoch: broker.epoch,
                address: address.clone(),
                was_open: false,
                suspected_until: None,
                next: Some(now),
                backoff_ms: FIRST_BACKOFF_MS,
            });
        }
    }

    /// The broker's heartbeats may have stopped.
    pub(super) fn suspect(&mut self, broker: BrokerId, now: Instant) {
        if let Some(watch) = self.watches.get_mut(&broker) {
            watch.suspected_until = Some(now.plus_ms(SUSPICION_MS));
            (watch.next, watch.backoff_ms) = (Some(now), FIRST_BACKOFF_MS);
        }
    }

    /// The broker has sent a request, so earlier probes say nothing about it.
    pub(super) fn clear(&mut self, broker: BrokerId) {
        if let Some(watch) = self.watches.get_mut(&broker) {
            watch.suspected_until = None;
            watch.next.take_if(|_| watch.was_open);
        }
        if let Some(probe) = self.in_flight.get_mut(&broker) {
            probe.is_evidence = false;
        }
    }

    pub(super) fn clear_all(&mut self) {
        Vec::from_iter(self.watches.keys().copied()).into_iter().for_each(|id| self.clear(id));
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let idle = |(id, watch): (&BrokerId, &Watch)| {
            watch.next.filter(|_| !self.in_flight.contains_key(id))
        };
        self.watches.iter().filter_map(idle).min()
    }

    /// Issues the probes that are due.
    pub(super) fn issue(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        for (id, watch) in &mut self.watches {
            if !self.in_flight.contains_key(id) && watch.next.take_if(|at| *at <= now).is_some() {
                let is_evidence = watch.was_open && watch.suspected_until.is_some();
                self.in_flight.insert(*id, Probe { epoch: watch.epoch, is_evidence });
                effects.push(Effect::Probe(*id, watch.address.clone()));
            }
        }
    }

    /// Returns the broker's epoch if the result is evidence of its death.
    pub(super) fn on_probed(
        &mut self,
        broker: BrokerId,
        address: &Address,
        result: Reachability,
        now: Instant,
    ) -> Option<BrokerEpoch> {
        let probe = self.in_flight.remove(&broker).expect("a probe is in flight");
        let watch = self.watches.get_mut(&broker);
        let watch = watch.filter(|one| one.epoch == probe.epoch && one.address == *address)?;
        let is_dead = probe.is_evidence && result == Reachability::Refused;
        watch.was_open |= result == Reachability::Open;
        watch.suspected_until.take_if(|until| is_dead || *until <= now);
        let longest_ms = match watch.suspected_until {
            Some(_) => Some(SUSPICION_BACKOFF_MS),
            None => (!watch.was_open).then_some(DISCOVERY_BACKOFF_MS),
        };
        watch.next = longest_ms.map(|_| watch.next.unwrap_or(now.plus_ms(watch.backoff_ms)));
        watch.backoff_ms = longest_ms.map_or(FIRST_BACKOFF_MS, |ms| ms.min(2 * watch.backoff_ms));
        is_dead.then_some(watch.epoch)
    }
}
