//! Binds the services' ports. The broker keeps the sockets, so connections queue up while the child
//! restarts.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::time::Duration;
use std::{io, thread};

use corelog_config::broker::Config;
use corelog_config::security::ServiceListener;
use corelog_config::services::Service;
use corelog_security::endpoint::{ListenerSecurity, NodeSecurity};
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};

use crate::refusal::Refusal;
use crate::remedy::listen_remedy;
use crate::run_settings::{address, any_address};

/// Connections that wait to be accepted.
const BACKLOG: i32 = 4096;

/// The child of a killed broker keeps its port for a moment. A port of `--dev` is tried less often,
/// since another broker may have it for good.
const BIND_PAUSE: Duration = Duration::from_millis(20);
const TRIES: u32 = 100;
const OPTIONAL_TRIES: u32 = 3;

/// The listening socket of a service.
pub(super) struct Port {
    pub(super) listener: ServiceListener,
    pub(super) security: ListenerSecurity,
    pub(super) socket: TcpListener,
    /// With port 0 resolved.
    pub(super) address: SocketAddr,
    pub(super) url: String,
}

/// Binds the port of each service that is on, and logs its URL.
pub(super) fn bind(config: &Config, security: &NodeSecurity) -> Result<Vec<Port>, Refusal> {
    let mut ports = Vec::new();
    for (listener, security) in config.security.services.iter().zip(&security.services) {
        let is_optional = listener.service.is_optional(config.settings());
        match open(config, listener, is_optional) {
            Ok((socket, address)) => {
                let scheme = if security.tls.is_some() { "https" } else { "http" };
                let shown = match &*listener.address.host {
                    "" | "0.0.0.0" => format!("0.0.0.0:{}", address.port()),
                    // A certificate has the name, and seldom the address.
                    name if security.tls.is_some() && name.parse::<IpAddr>().is_err() => {
                        format!("{name}:{}", address.port())
                    }
                    _ => address.to_string(),
                };
                let url = format!("{scheme}://{shown}");
                tracing::info!("the {} is at {url}", listener.service.title);
                let (listener, security) = (listener.clone(), security.clone());
                ports.push(Port { listener, security, socket, address, url });
            }
            Err(refusal) if is_optional => tracing::warn!("{refusal}"),
            Err(refusal) => return Err(refusal),
        }
    }
    Ok(ports)
}

fn open(
    config: &Config,
    listener: &ServiceListener,
    is_optional: bool,
) -> Result<(TcpListener, SocketAddr), Refusal> {
    let Service { title, address_setting: setting, .. } = listener.service;
    let refusal = |why: String, remedy: String| {
        let what = format!("the {title} cannot be served on {}: {why}", listener.address);
        Refusal::new(what, format!("{remedy}; or set {setting} to off"))
    };
    if is_optional && is_set_elsewhere(config, listener.address.port) {
        let why = "another listener of this node has the port".to_owned();
        return Err(refusal(why, format!("choose another port with {setting}")));
    }
    let address = address(&listener.address, any_address(config)).map_err(|error| {
        refusal(error.to_string(), format!("write an address of this machine in {setting}"))
    })?;
    let mut tries = if is_optional { OPTIONAL_TRIES } else { TRIES };
    loop {
        match listen(address) {
            Ok(bound) => return Ok(bound),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && tries > 1 => tries -= 1,
            Err(error) => {
                return Err(refusal(error.to_string(), listen_remedy(address, &error, setting)));
            }
        }
        thread::sleep(BIND_PAUSE);
    }
}

/// Whether the operator has given this port to a listener.
fn is_set_elsewhere(config: &Config, port: u16) -> bool {
    let kafka = config.controller.iter().flat_map(|own| &own.listeners).chain(&config.listeners);
    let services = config.security.services.iter();
    let services = services.filter(|one| !one.service.is_optional(config.settings()));
    kafka.map(|one| &one.bind).chain(services.map(|one| &one.address)).any(|one| one.port == port)
}

fn listen(address: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(family, SocketType::STREAM, flags, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    if address.is_ipv6() {
        sockopt::set_ipv6_v6only(&socket, false)?;
    }
    net::bind(&socket, &address)?;
    net::listen(&socket, BACKLOG)?;
    let socket = TcpListener::from(socket);
    socket.local_addr().map(|address| (socket, address))
}
