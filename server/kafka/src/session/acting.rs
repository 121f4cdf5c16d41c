//! Gives a connection the identity of an [`Actor`].
//!
//! The connection gets a new [`Client`], so no grant, quota or fetch session of the earlier
//! identity remains.

use std::rc::Rc;
use std::sync::Arc;

use corelog_drive::{ConnectionContext, Payer};
use corelog_metrics::shard::{ConnectionMeter, ShardCounters};
use corelog_wire::api::{ApiKey, Message};
use corelog_wire::messages::api_versions::ApiVersionsRequest;
use corelog_wire::reader::Reader;

use super::ClientConnection;
use crate::acting::Actor;
use crate::authorization::{audit_denial, is_broker};
use crate::broker::Broker;
use crate::client::Client;
use crate::quotas::buckets::Buckets;
use crate::quotas::throttle::Throttle;

/// Bytes of a request that names an actor. It is decoded on the shard's thread.
const MAX_REQUEST_BYTES: usize = 32 << 10;

/// What a connection needs to make a new client.
pub(super) struct Parts {
    pub(super) context: ConnectionContext,
    pub(super) buckets: Arc<Buckets>,
    pub(super) counters: Rc<ShardCounters>,
}

impl Parts {
    /// The client of a connection that acts for `actor`.
    pub(super) fn client(&self, broker: &Broker, actor: Actor) -> Client {
        let peer = actor.peer(self.context.peer);
        let context = &ConnectionContext { peer, ..self.context.clone() };
        let (config, index) = (&broker.config, context.listener.index);
        let throttle = Throttle::new(broker, self.buckets.clone(), context, Some(&actor));
        let meter = ConnectionMeter::new(&self.counters, &config.listeners[index].name);
        let (protocol, shards) = (broker.security.listeners[index].protocol, broker.shard.shards());
        Client::new(config, context, protocol, throttle, meter, shards).acting_for(actor, config)
    }
}

impl ClientConnection {
    /// Takes the identity that an ApiVersions request names, if the client may. The handler then
    /// tells the client the outcome.
    pub(super) fn begin_acting(&mut self, version: i16, mut body: Reader) {
        let Some(parts) = self.parts.as_deref() else { return };
        if !self.authentication.is_authenticated() || body.remaining() > MAX_REQUEST_BYTES {
            return;
        }
        let Ok(request) = ApiVersionsRequest::decode(&mut body, version) else { return };
        let Some(actor) = Actor::of_request(&request) else { return };
        let (principal, peer) = (self.client.principal(), self.client.peer);
        let allowed = actor.map_err(str::to_owned).and_then(|actor| {
            if !is_broker(&self.broker, &self.client) {
                return Err("acting for a caller needs ClusterAction on the cluster".to_owned());
            }
            self.broker.config.security.nodes.check(&principal, request.acting_node_id)?;
            Ok(actor)
        });
        match allowed {
            Ok(actor) => {
                tracing::debug!(%peer, ?actor, "a connection acts for a caller");
                self.client = Rc::new(parts.client(&self.broker, actor));
                (self.parts, self.for_peers, self.payer) = (None, None, Payer::Clients);
            }
            Err(why) => audit_denial((&principal, peer.ip()), ApiKey::ApiVersions, &why),
        }
    }
}
