//! Postpones the departure of restarted brokers until the other unfenced brokers are heard from.
//!
//! After a power loss of all machines the metadata show every broker in sync. If those that return
//! intact left their ISRs first, a broker that stays away or has lost records would be the last
//! member, and the only eligible leader. So the silent brokers leave first, which takes at most one
//! session. After an ordinary failover the wait is at most one heartbeat interval.

use super::{Leadership, Queued};
use crate::io::peer::PeerError;
use crate::metadata::image::RegisteredBroker;
use crate::quorum::io::ConnectionId;
use crate::quorum::machine::node::Context;
use crate::quorum::machine::registration::{registered, succeeds};
use crate::quorum::machine::sessions::timeout_ms;
use crate::quorum::partitions::{Departure, has_elr, remove_brokers};
use crate::quorum::request::Request;

impl Leadership {
    /// The unfenced broker that this request takes out of its ISRs with all its records.
    fn departing(&self, request: &Request) -> Option<RegisteredBroker> {
        let image = self.pipeline.image();
        let broker = match request {
            Request::Heartbeat(id, heartbeat) if heartbeat.wants_fence => {
                registered(image, *id, heartbeat.epoch).ok()?
            }
            Request::Register(new) => image
                .broker(new.id)
                .filter(|old| old.incarnation != new.incarnation && succeeds(new, old))?,
            _ => return None,
        };
        (!broker.is_fenced).then(|| broker.clone())
    }

    /// Returns the request unless it must wait.
    pub(super) fn hold(&mut self, queued: Queued, cx: &mut Context<'_>) -> Option<Queued> {
        let Some(broker) = self.departing(&queued.request) else { return Some(queued) };
        self.sessions.of(&broker).is_heard = true;
        if let Some(earlier) = self.held.remove(&broker.id) {
            cx.respond(earlier.call, Err(PeerError::RequestTimedOut.into()));
        }
        if self.held.is_empty() && self.sessions.has_heard_all(self.pipeline.image()) {
            return Some(queued);
        }
        // Only while it waits: a registration that is refused must not keep the old one unfenced.
        let expires = cx.now.instant.plus_ms(timeout_ms(&broker, cx.settings));
        self.sessions.of(&broker).expires = Some(expires);
        self.held.insert(broker.id, queued);
        None
    }

    /// Runs after every event.
    pub(in crate::quorum::machine) fn release_held(&mut self, cx: &mut Context<'_>) {
        if !self.held.is_empty() && self.sessions.has_heard_all(self.pipeline.image()) {
            // Together, so that all stay eligible, and the logs of any two can be compared.
            let brokers = self.held.values().filter_map(|queued| self.departing(&queued.request));
            let ids = Vec::from_iter(brokers.map(|broker| broker.id));
            if ids.len() > 1 && has_elr(self.pipeline.image()) {
                self.write(cx, |draft| remove_brokers(draft, &ids, Departure::Clean));
            }
            for queued in std::mem::take(&mut self.held).into_values() {
                self.execute(queued, cx);
            }
        }
    }

    pub(super) fn drop_held(&mut self, connection: ConnectionId, cx: &mut Context<'_>) {
        for (_, queued) in self.held.extract_if(.., |_, queued| queued.connection == connection) {
            cx.respond(queued.call, Err(PeerError::RequestTimedOut.into()));
        }
    }
}
