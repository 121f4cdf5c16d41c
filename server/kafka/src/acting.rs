//! Connections that act for a caller of an HTTP service, or for a node's own services.
//!
//! On the caller's node such a connection is a socket pair. To another node the service logs in as
//! its node, and names the caller in Corelog's tagged fields of an ApiVersions request. Either way
//! the identity is fixed for the life of the connection.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use corelog_config::broker::Config;
use corelog_drive::{LocalAcceptor, LocalConnection, ShardHandle};
use corelog_security::groups::Groups;
use corelog_security::principal::Principal;
use corelog_wire::messages::api_versions::ApiVersionsRequest;

/// The type of a node's principal. No login yields it.
const NODE: &str = "Node";

/// Whom a connection acts for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Actor {
    /// The services of the node with this id. The authorizer denies them nothing.
    Node(i32),
    /// A caller, with its ACLs, quotas and connection limits.
    Caller(Principal, IpAddr),
}

impl Actor {
    /// The actor that a request names, if any.
    pub(crate) fn of_request(request: &ApiVersionsRequest) -> Option<Result<Actor, &'static str>> {
        if request.acting_node_id < 0 {
            return None;
        }
        let Some(principal) = &request.caller_principal else {
            return Some(Ok(Actor::Node(request.acting_node_id)));
        };
        let address = request.caller_address.as_ref().and_then(|text| text.parse().ok());
        let Ok(groups) = Groups::new(request.caller_groups.iter().map(|name| &**name)) else {
            return Some(Err("the caller has too many groups"));
        };
        let caller = Principal::parse(principal).map(|it| it.in_groups(groups)).zip(address);
        let actor = caller.map(|(principal, address)| Actor::Caller(principal, address));
        Some(actor.ok_or("the caller's principal or address is malformed"))
    }

    /// Like the owner of a delegation token, an actor has not logged in itself: it may neither
    /// create tokens nor act under a node id of `node.principals`.
    pub(crate) fn principal(&self, config: &Config) -> Principal {
        let mut principal = match self {
            Actor::Caller(principal, _) => principal.clone(),
            Actor::Node(_) if config.security.authorizer.is_none() => Principal::anonymous(),
            Actor::Node(id) => Principal::new(NODE, &id.to_string()),
        };
        principal.is_token_authenticated = true;
        principal
    }

    /// The address that counts for a connection from `peer`.
    pub(crate) fn peer(&self, peer: SocketAddr) -> SocketAddr {
        match self {
            Actor::Node(_) => peer,
            Actor::Caller(_, address) => SocketAddr::new(address.to_canonical(), peer.port()),
        }
    }
}

/// The principal in the envelopes of this node's copier.
pub(crate) fn forwarded_copier(node: &Principal) -> Principal {
    Principal::new(NODE, node.name())
}

/// Whether a principal is one of [`forwarded_copier`]. A delegation token's owner and a caller can
/// have any type, but both count as authenticated by a token.
pub(crate) fn is_forwarded_copier(principal: &Principal) -> bool {
    principal.kind() == NODE && !principal.is_token_authenticated
}

/// Hands socket pairs to the shards in turn.
pub struct LocalListener {
    /// In a cluster the inter-broker listener, whose addresses Metadata responses then have.
    listener: usize,
    shards: Mutex<Vec<LocalAcceptor>>,
    connections: AtomicUsize,
}

impl LocalListener {
    /// A listener without shards.
    #[must_use]
    pub fn new(config: &Config) -> Arc<LocalListener> {
        let name = config.cluster.as_ref().map(|cluster| &*cluster.inter_broker_listener);
        let listener = config.listeners.iter().position(|one| Some(one.name.as_str()) == name);
        let (shards, connections) = Default::default();
        Arc::new(LocalListener { listener: listener.unwrap_or(0), shards, connections })
    }

    /// Adds a starting shard, if it accepts the listener.
    pub fn register(&self, shard: &ShardHandle) {
        let own = &shard.identity().shards[usize::from(shard.shard().0)];
        if own.listeners.contains(&self.listener) {
            self.shards.lock().unwrap_or_else(PoisonError::into_inner).push(shard.local_acceptor());
        }
    }

    /// Serves a non-blocking socket as a connection that has authenticated as `actor`.
    ///
    /// # Panics
    /// The broker has not started.
    pub fn accept(&self, socket: OwnedFd, actor: Actor) {
        let number = self.connections.fetch_add(1, Ordering::Relaxed);
        // The port only tells connections apart.
        let peer = actor.peer((Ipv4Addr::LOCALHOST, (number as u16).wrapping_mul(2)).into());
        let shards = self.shards.lock().unwrap_or_else(PoisonError::into_inner);
        assert!(!shards.is_empty(), "each listener has a shard");
        let (listener, client) = (self.listener, Box::new(actor));
        shards[number % shards.len()].accept(LocalConnection { socket, listener, peer, client });
    }
}
