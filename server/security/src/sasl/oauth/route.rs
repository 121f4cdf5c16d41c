//! Gives `ureq` its connections: through a proxy, and with our TLS client, which reads Java's
//! keystores.

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;

use rustls::{ClientConnection, StreamOwned};
use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport, TransportAdapter,
};

use super::proxy::{Proxy, host};
use crate::tls::{self, TlsClient};

/// The way to the host of a URL.
#[derive(Clone, Debug)]
pub(super) struct Route {
    pub(super) proxy: Option<Proxy>,
    /// `None` for `http:`.
    pub(super) tls: Option<Arc<TlsClient>>,
}

impl Resolver for Route {
    fn resolve(
        &self,
        url: &Uri,
        config: &Config,
        timeout: NextTimeout,
    ) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let next = self.proxy.as_ref().map_or(url, |proxy| &proxy.address);
        DefaultResolver::default().resolve(next, config, timeout)
    }
}

impl<T: Transport> Connector<T> for Route {
    type Out = Box<dyn Transport>;

    fn connect(
        &self,
        details: &ConnectionDetails,
        socket: Option<T>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        let socket: Box<dyn Transport> = Box::new(socket.ok_or(ureq::Error::ConnectionFailed)?);
        let mut socket = TransportAdapter::new(socket, details.current_time.clone());
        socket.set_timeout(details.timeout);
        match &self.proxy {
            Some(proxy) if proxy.is_socks || self.tls.is_some() => {
                proxy.tunnel(&mut socket, details.uri)?;
            }
            Some(_) => {
                let origin = details.uri.authority().map(|authority| format!("http://{authority}"));
                return Ok(Some(Box::new(Forwarded { socket: socket.into_inner(), origin })));
            }
            None => {}
        }
        let Some(client) = &self.tls else { return Ok(Some(socket.into_inner())) };
        let name = tls::server_name(host(details.uri)).map_err(ureq::Error::BadUri)?;
        let connection = ClientConnection::new(client.config(), name).map_err(io::Error::other)?;
        let config = details.config;
        let buffers = LazyBuffers::new(config.input_buffer_size(), config.output_buffer_size());
        Ok(Some(Box::new(TlsTransport { stream: StreamOwned::new(connection, socket), buffers })))
    }
}

/// Puts the whole URL into the request line (RFC 9112, 3.2.2). `ureq` would ask for a tunnel,
/// which proxies commonly allow only to port 443.
#[derive(Debug)]
struct Forwarded {
    socket: Box<dyn Transport>,
    /// `None` once the request line has left.
    origin: Option<String>,
}

impl Transport for Forwarded {
    fn buffers(&mut self) -> &mut dyn Buffers {
        self.socket.buffers()
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        let Some(origin) = self.origin.take() else {
            return self.socket.transmit_output(amount, timeout);
        };
        let mut output = self.socket.buffers().output();
        let head = String::from_utf8_lossy(&output[..amount]);
        let head = head.replacen(' ', &format!(" {origin}"), 1);
        output.write_all(head.as_bytes())?;
        self.socket.transmit_output(head.len(), timeout)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.socket.await_input(timeout)
    }

    fn is_open(&mut self) -> bool {
        self.socket.is_open()
    }
}

/// The first write performs the handshake.
struct TlsTransport {
    stream: StreamOwned<ClientConnection, TransportAdapter>,
    buffers: LazyBuffers,
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        self.stream.write_all(&self.buffers.output()[..amount])?;
        Ok(self.stream.flush()?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        let amount = match self.stream.read(self.buffers.input_append_buf()) {
            // Many servers omit close_notify. A truncated document fails as JSON.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => 0,
            other => other?,
        };
        self.buffers.input_appended(amount);
        Ok(amount > 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

impl fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsTransport")
    }
}
