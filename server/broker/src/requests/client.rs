//! The client of a connection.

use std::cell::RefCell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use crate::config::broker::Config;
use crate::config::listener::{Address, Listener};
use crate::metrics::shard::{ConnectionMeter, ShardCounters};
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
        counters: &Rc<ShardCounters>,
    ) -> Client {
        let listener = listener(&config.listeners, local);
        Client {
            advertised: advertised(listener, local),
            host: format!("/{}", peer.ip()).into(),
            peer,
            meter: ConnectionMeter::new(counters, listener.map_or("", |one| &one.name)),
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

/// The listener of a client that has connected to `local`. One for IPv4 and one for IPv6 may share
/// a port.
fn listener(listeners: &[Listener], local: SocketAddr) -> Option<&Listener> {
    listeners.iter().min_by_key(|Listener { bind, .. }| {
        let is_other_family =
            bind.host.parse().is_ok_and(|ip: IpAddr| ip.is_ipv4() != local.is_ipv4());
        (bind.port != local.port(), bind.port != 0, is_other_family)
    })
}

/// The address to advertise to it.
fn advertised(listener: Option<&Listener>, local: SocketAddr) -> Address {
    let advertised = listener.map_or_else(
        || Address { host: local.ip().to_string(), port: local.port() },
        |listener| listener.advertised.clone(),
    );
    let port = if advertised.port == 0 { local.port() } else { advertised.port };
    Address { port, ..advertised }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_is_told_by_its_port_and_then_by_its_family() {
        let listeners = [("0.0.0.0", 1), ("::", 1), ("", 0), ("host", 2)].map(|(host, port)| {
            let bind = Address { host: host.to_owned(), port };
            Listener { name: String::new(), advertised: bind.clone(), bind }
        });
        for (local, expected) in [("10.0.0.1:1", 0), ("[::1]:1", 1), ("[::1]:7", 2), ("[::1]:2", 3)]
        {
            let found = listener(&listeners, local.parse().expect("an address"));
            assert_eq!(found, Some(&listeners[expected]), "{local}");
        }
    }
}
