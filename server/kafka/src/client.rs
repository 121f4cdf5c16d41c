//! The client of a connection.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::metadata::image::Address;
use corelog_drive::{ConnectionContext, Liveness};

use crate::follower_session::FollowerSession;
use crate::pipelined_refusals::PipelinedRefusals;
use crate::quotas::throttle::Throttle;
use corelog_config::broker::Config;
use corelog_config::listener::Listener;
use corelog_metrics::shard::{ConnectionMeter, ShardCounters};

/// Who the client is, and the address that it is to connect to.
pub(crate) struct Client {
    /// The host and port to advertise: those of the listener that the client has come in by.
    pub(crate) advertised: Address,
    /// The name of that listener.
    pub(crate) listener: Arc<str>,
    /// The client's address as Java prints it (`/127.0.0.1`), for descriptions of groups.
    pub(crate) host: Arc<str>,
    pub(crate) peer: SocketAddr,
    pub(crate) liveness: Liveness,
    pub(crate) refusals: RefCell<PipelinedRefusals>,
    /// Its quotas.
    pub(crate) throttle: Throttle,
    pub(crate) meter: ConnectionMeter,
    /// The fetch session of a follower, which ends with the connection.
    pub(crate) follower_session: RefCell<Option<FollowerSession>>,
    /// The `client.id` of its last request.
    id: RefCell<Arc<str>>,
    /// Name and version of its library, from ApiVersions (KIP-511); empty until then.
    software: RefCell<Arc<str>>,
}

impl Client {
    pub(crate) fn new(
        config: &Config,
        context: &ConnectionContext,
        throttle: Throttle,
        counters: &Rc<ShardCounters>,
    ) -> Client {
        let ConnectionContext { peer, local, .. } = *context;
        let listener = &config.listeners[context.listener.index];
        Client {
            advertised: advertised(listener, local),
            listener: listener.name.as_str().into(),
            follower_session: RefCell::default(),
            host: format!("/{}", peer.ip()).into(),
            peer,
            liveness: context.liveness.clone(),
            refusals: RefCell::default(),
            meter: ConnectionMeter::new(counters, &listener.name),
            throttle,
            id: RefCell::default(),
            software: RefCell::default(),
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
    }
}

/// The address to advertise to a client that has connected to `local`.
fn advertised(listener: &Listener, local: SocketAddr) -> Address {
    let Address { host, port } = listener.advertised.clone();
    Address { host, port: if port == 0 { local.port() } else { port } }
}
