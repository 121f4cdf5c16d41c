//! The client of a connection.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::sync::Arc;

use corelog_core::connection::late_requests::LateRequests;
use corelog_core::connection::pipelined_refusals::PipelinedRefusals;
use corelog_core::id::{ShardId, TopicPartition};
use corelog_core::metadata::image::Address;
use corelog_core::placement::affinity::Affinity;
use corelog_drive::{ConnectionContext, Liveness, ShardHandle};
use corelog_security::principal::Principal;
use corelog_security::protocol::SecurityProtocol;

use crate::acting::Actor;
use crate::fetch::follower_session::FollowerSession;
use crate::grants::Grants;
use crate::quotas::throttle::Throttle;
use crate::share_sessions::OwnedSessions;
use corelog_config::broker::Config;
use corelog_config::listener::Listener;
use corelog_metrics::clients::MovedLink;
use corelog_metrics::shard::ConnectionMeter;

/// Who the client is, and the address that it is to connect to.
pub(crate) struct Client {
    /// The host and port to advertise: those of the listener that the client has come in by.
    pub(crate) advertised: Address,
    /// The name of that listener.
    pub(crate) listener: Arc<str>,
    /// The protocol of that listener.
    pub(crate) protocol: SecurityProtocol,
    /// ANONYMOUS until it has authenticated. Only ApiVersions is served before that.
    principal: RefCell<Principal>,
    /// Whom the connection acts for. The principal and the address are then fixed.
    pub(crate) actor: Option<Box<Actor>>,
    /// The client's address as Java prints it (`/127.0.0.1`), for descriptions of groups.
    pub(crate) host: Arc<str>,
    pub(crate) peer: SocketAddr,
    pub(crate) liveness: Liveness,
    pub(crate) late_requests: RefCell<LateRequests>,
    pub(crate) refusals: RefCell<PipelinedRefusals>,
    /// Its quotas.
    pub(crate) throttle: Throttle,
    pub(crate) grants: Grants,
    pub(crate) meter: ConnectionMeter,
    /// The fetch session of a follower, which ends with the connection.
    pub(crate) follower_session: RefCell<Option<FollowerSession>>,
    /// The `client.id` of its last request.
    id: RefCell<Arc<str>>,
    /// Name and version of its library, from ApiVersions (KIP-511); empty until then.
    software: RefCell<Arc<str>>,
    /// The fetch session of its latest fetch.
    pub(crate) fetch_session: Cell<Option<FetchSessionKey>>,
    /// The share sessions that it has opened, which end with the connection.
    pub(crate) share_sessions: OwnedSessions,
    /// `None` if connections stay on their shard.
    affinity: RefCell<Option<Affinity>>,
    pub(crate) listener_index: usize,
}

/// Locates a fetch session on a shard.
#[derive(Clone, Copy)]
pub(crate) struct FetchSessionKey {
    pub(crate) id: i32,
    /// Whether it is in the cache for followers.
    pub(crate) is_follower: bool,
}

/// What a client has gathered since it connected, on its way to another shard.
pub(crate) struct MovedClient {
    principal: Principal,
    pub(crate) actor: Option<Box<Actor>>,
    late_requests: LateRequests,
    refusals: PipelinedRefusals,
    id: Arc<str>,
    software: Arc<str>,
    affinity: Option<Affinity>,
    link: MovedLink,
}

impl Client {
    pub(crate) fn new(
        config: &Config,
        context: &ConnectionContext,
        protocol: SecurityProtocol,
        throttle: Throttle,
        meter: ConnectionMeter,
        shards: u16,
    ) -> Client {
        let ConnectionContext { peer, local, .. } = *context;
        let listener = &config.listeners[context.listener.index];
        // The kernel gives a client's connections ports of one parity.
        let affinity =
            (config.connections.hands_off && shards > 1).then(|| Affinity::new(peer.port() / 2));
        Client {
            advertised: advertised(listener, local),
            listener: listener.name.as_str().into(),
            protocol,
            principal: Principal::anonymous().into(),
            actor: None,
            follower_session: RefCell::default(),
            host: format!("/{}", peer.ip()).into(),
            peer,
            liveness: context.liveness.clone(),
            late_requests: RefCell::default(),
            refusals: RefCell::default(),
            grants: Grants::default(),
            meter,
            throttle,
            id: RefCell::default(),
            software: RefCell::default(),
            fetch_session: Cell::new(None),
            share_sessions: OwnedSessions::default(),
            affinity: affinity.into(),
            listener_index: context.listener.index,
        }
    }

    pub(crate) fn principal(&self) -> Principal {
        self.principal.borrow().clone()
    }

    /// A new client as that of a connection that acts for `actor`.
    pub(crate) fn acting_for(self, actor: Actor, config: &Config) -> Client {
        self.set_principal(&actor.principal(config));
        Client { actor: Some(Box::new(actor)), ..self }
    }

    /// Whether the connection acts for a node's services.
    pub(crate) fn is_node(&self) -> bool {
        matches!(self.actor.as_deref(), Some(Actor::Node(_)))
    }

    /// The client has authenticated. A node that acts for a caller renews only its SASL session.
    pub(crate) fn set_principal(&self, principal: &Principal) {
        if self.actor.is_some() {
            return;
        }
        if self.principal.replace(principal.clone()).groups != principal.groups {
            self.grants.forget();
        }
        self.throttle.set_user(principal);
    }

    /// Counts the records written to or read from a partition, for the choice of its shard.
    pub(crate) fn count_traffic(&self, shard: &ShardHandle, partition: TopicPartition, bytes: u32) {
        if let Some(affinity) = &mut *self.affinity.borrow_mut() {
            affinity.count_traffic(shard.shard(), (partition, shard.owner_of(partition)), bytes);
        }
    }

    /// As [`corelog_drive::Session::destination`].
    pub(crate) fn destination(&self, shard: &ShardHandle) -> Option<ShardId> {
        shard.destination(self.affinity.borrow_mut().as_mut()?, self.listener_index)
    }

    /// Takes the state of a connection that leaves this shard.
    pub(crate) fn take_moved(&self) -> MovedClient {
        // No `..`, so that a new field has to be moved or named here.
        let Client {
            principal,
            actor,
            late_requests,
            refusals,
            id,
            software,
            affinity,
            meter,
            // These move by themselves.
            throttle: _,
            fetch_session: _,
            share_sessions: _,
            // The new shard derives these.
            grants: _,
            advertised: _,
            listener: _,
            protocol: _,
            listener_index: _,
            host: _,
            peer: _,
            liveness: _,
            follower_session: _,
        } = self;
        let (id, software) = (id.take(), software.take());
        let (refusals, late_requests) = (refusals.take(), late_requests.take());
        let (principal, affinity) = (principal.borrow().clone(), affinity.take());
        let (actor, link) = (actor.clone(), meter.take_moved());
        MovedClient { principal, actor, late_requests, refusals, id, software, affinity, link }
    }

    /// Continues with that state.
    pub(crate) fn with_moved(self, moved: MovedClient) -> Client {
        let MovedClient { principal, actor, late_requests, refusals, id, software, .. } = moved;
        self.meter.adopt(moved.link);
        let (id, software) = (id.into(), software.into());
        let (refusals, affinity) = (refusals.into(), moved.affinity.into());
        Client {
            principal: principal.into(),
            actor,
            late_requests: late_requests.into(),
            refusals,
            id,
            software,
            affinity,
            ..self
        }
    }

    /// A copy of a request's `client.id`, which does not keep the request's frame. Clients send the
    /// same one each time, so it is rarely made anew.
    pub(crate) fn id(&self, sent: &str) -> Arc<str> {
        let mut id = self.id.borrow_mut();
        if **id != *sent {
            *id = sent.into();
        }
        id.clone()
    }

    pub(crate) fn software(&self) -> Arc<str> {
        self.software.borrow().clone()
    }

    pub(crate) fn set_software(&self, name: &str, version: &str) {
        *self.software.borrow_mut() = format!("{name} {version}").into();
        self.meter.renamed();
    }
}

/// The address to advertise to a client that has connected to `local`.
fn advertised(listener: &Listener, local: SocketAddr) -> Address {
    let Address { host, port } = listener.advertised.clone();
    Address { host, port: if port == 0 { local.port() } else { port } }
}
