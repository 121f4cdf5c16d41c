//! The client of a connection.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::config::broker::Config;
use crate::config::listener::Address;
use crate::metrics::shard::ConnectionMeter;
use crate::requests::quotas::throttle::Throttle;

/// Who the client is, and the address that it is to connect to.
pub(crate) struct Client {
    /// The host and port to advertise: those of the listener that the client has come in by.
    pub(crate) advertised: Address,
    /// The client's address as Java prints it (`/127.0.0.1`), for descriptions of groups.
    pub(crate) host: Arc<str>,
    pub(crate) peer: SocketAddr,
    /// Its quotas.
    pub(crate) throttle: Throttle,
    pub(crate) meter: ConnectionMeter,
    /// The `client.id` of its last request.
    id: RefCell<Arc<str>>,
    /// Name and version of its library, from ApiVersions (KIP-511); empty until then.
    software: RefCell<Arc<str>>,
}

impl Client {
    pub(crate) fn new(
        config: &Config,
        peer: SocketAddr,
        local: SocketAddr,
        throttle: Throttle,
        meter: ConnectionMeter,
    ) -> Client {
        Client {
            advertised: advertised(config, local),
            host: format!("/{}", peer.ip()).into(),
            peer,
            meter,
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
fn advertised(config: &Config, local: SocketAddr) -> Address {
    let exact = config.listeners.iter().find(|listener| listener.bind.port == local.port());
    let free = config.listeners.iter().find(|listener| listener.bind.port == 0);
    let listener = exact.or(free).or(config.listeners.first());
    let advertised = listener.map_or_else(
        || Address { host: local.ip().to_string(), port: local.port() },
        |listener| listener.advertised.clone(),
    );
    let port = if advertised.port == 0 { local.port() } else { advertised.port };
    Address { port, ..advertised }
}
