//! Accepts connections on the controller listeners, and serves their frames one at a time.
//!
//! Voters have their own connection slots and their own memory for frames. A connection beyond the
//! limit is still accepted, in a spare slot, for as long as its first frame may be a controller's.
//! A connection that has yet to authenticate has neither: its slot and its memory are separate.

mod inbound;
mod private;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use corelog_core::quorum::io::ConnectionId;
use corelog_security::principal::Principal;
use corelog_security::protocol::SecurityProtocol;
use inbound::Inbound;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::admission::{Handshakes, TemporarySlots};
use super::front::{Peer, Service};
use super::outbound::Connector;
use super::security::Security;
use super::sockets::configure;
use super::stream::tls_failure;
use super::system::System;
use crate::error::QuorumError;
use crate::node::Node;
use crate::platform::lock;

/// The connections of brokers and clients, of voters, and of not yet identified peers.
const CLIENT_SLOTS: usize = if cfg!(test) { 32 } else { 4096 };
const VOTER_SLOTS: usize = 256;
const SPARE_SLOTS: usize = 256;

/// The connections that have yet to authenticate.
const LOGIN_SLOTS: usize = if cfg!(test) { 32 } else { 1024 };

/// Their frames of up to so many bytes, such as Kerberos tickets, wait for no memory.
const SMALL_LOGIN_BYTES: usize = 64 << 10;

/// The memory for their larger frames.
const LOGIN_MEMORY_BYTES: usize = 16 << 20;

/// A frame of up to so many bytes waits for no memory, so heartbeats pass large requests.
const SMALL_FRAME_BYTES: usize = 8 << 10;

/// The memory for larger frames, of clients and of voters each.
const FRAME_MEMORY_BYTES: usize = 128 << 20;

/// The time for the rest of a frame to arrive or to leave, and between two requests.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The least time between two log lines about one limit.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The pause after a failed accept, and between two looks at a connection with a full buffer.
const PAUSE: Duration = Duration::from_millis(20);

/// The controller listeners.
#[derive(Clone, Debug)]
pub struct Listeners {
    /// The addresses to bind.
    pub addresses: Vec<SocketAddr>,
    /// `socket.request.max.bytes`
    pub max_frame_bytes: usize,
    /// Their security, and that of connections to other controllers.
    pub security: Security,
}

pub(super) fn bind(address: SocketAddr) -> Result<TcpListener, QuorumError> {
    let listen = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.set_reuseaddr(true)?;
        if address.is_ipv6() {
            rustix::net::sockopt::set_ipv6_v6only(&socket, false)?;
        }
        socket.bind(address)?;
        socket.listen(1024)
    };
    listen().map_err(|error: io::Error| {
        let fault = format!("cannot listen on {address} for the controller: {error}");
        QuorumError::new(fault, "stop the process that uses this port, or correct `listeners`")
    })
}

/// The state that all connections share.
pub(super) struct Server {
    node: Node<System>,
    service: Service,
    connector: Arc<Connector>,
    controller: Handle,
    handshakes: Handshakes,
    security: Security,
    max_frame_bytes: usize,
    client_slots: Arc<Semaphore>,
    voter_slots: Arc<Semaphore>,
    spare_slots: TemporarySlots,
    login_slots: TemporarySlots,
    login_memory: Arc<Semaphore>,
    client_memory: Arc<Semaphore>,
    voter_memory: Arc<Semaphore>,
    connections: AtomicU64,
    logged: Mutex<BTreeMap<Cause, Instant>>,
}

/// The kinds of log lines, each with its own rate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Accept,
    Connections,
    FrameSize,
    Memory,
    Timeout,
    Request,
    Authentication,
    Authorization,
    Addresses,
}

/// Why a connection ends.
enum End {
    /// The peer has closed it, or it was idle.
    Closed,
    Refused(Cause, String),
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> End {
        tls_failure(&error).map_or(End::Closed, unauthenticated)
    }
}

fn unauthenticated(why: impl ToString) -> End {
    End::Refused(Cause::Authentication, why.to_string())
}

fn over_limit() -> End {
    End::Refused(Cause::Connections, format!("the controller has {CLIENT_SLOTS} connections"))
}

fn too_slow(_: tokio::time::error::Elapsed) -> End {
    let why = format!("a frame took more than {} s to arrive or to leave", FRAME_TIMEOUT.as_secs());
    End::Refused(Cause::Timeout, why)
}

impl Server {
    pub(super) fn new(
        node: Node<System>,
        service: Service,
        connector: Arc<Connector>,
        [controller, handshakes]: [Handle; 2],
        max_frame_bytes: usize,
        security: Security,
    ) -> Server {
        let max_frame_bytes = max_frame_bytes.min(i32::MAX as usize);
        let semaphore = |permits| Arc::new(Semaphore::new(permits));
        Server {
            node,
            service,
            connector,
            controller,
            max_frame_bytes,
            client_slots: semaphore(CLIENT_SLOTS),
            voter_slots: semaphore(VOTER_SLOTS),
            spare_slots: TemporarySlots::new(SPARE_SLOTS),
            login_slots: TemporarySlots::new(LOGIN_SLOTS),
            login_memory: semaphore(LOGIN_MEMORY_BYTES.max(security.max_unauthenticated_bytes)),
            handshakes: Handshakes::new(handshakes),
            security,
            client_memory: semaphore(FRAME_MEMORY_BYTES.max(max_frame_bytes)),
            voter_memory: semaphore(FRAME_MEMORY_BYTES),
            connections: AtomicU64::new(0),
            logged: Mutex::default(),
        }
    }

    fn warn(&self, cause: Cause, line: &str) {
        let mut logged = lock(&self.logged);
        if logged.get(&cause).is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            logged.insert(cause, Instant::now());
            tracing::warn!("{line}");
        }
    }

    /// Accepts connections until the controller stops. Then the port refuses, as after a crash.
    pub(super) async fn listen(self: Arc<Self>, socket: TcpListener, listener: usize) {
        let mut halted = self.node.halted();
        loop {
            let accepted = tokio::select! {
                biased;
                () = &mut halted => return,
                accepted = socket.accept() => accepted,
            };
            match accepted {
                Ok((stream, mut address)) => {
                    address.set_ip(address.ip().to_canonical());
                    let connection = ConnectionId(self.connections.fetch_add(1, Ordering::Relaxed));
                    let principal = Principal::anonymous();
                    let peer = Peer { connection, address, listener, principal };
                    tokio::spawn(self.clone().serve(stream, peer));
                }
                Err(error) => {
                    let line = format!("the controller cannot accept a connection: {error}");
                    self.warn(Cause::Accept, &line);
                    sleep(PAUSE).await;
                }
            }
        }
    }

    async fn serve(self: Arc<Self>, socket: TcpStream, peer: Peer) {
        let (connection, from) = (peer.connection, peer.address);
        let served = async { self.admit(socket, peer).await?.run().await };
        let served = tokio::select! {
            biased;
            () = self.node.halted() => Ok(()),
            served = served => served,
        };
        if let Err(End::Refused(cause, why)) = served {
            self.warn(cause, &format!("closed the controller's connection from {from}: {why}"));
        }
        self.node.disconnected(connection);
    }

    /// Authenticates a connection, in a slot for logins and before their deadline.
    async fn admit(&self, socket: TcpStream, peer: Peer) -> Result<Inbound<'_>, End> {
        configure(&socket)?;
        let security = self.security.listeners.get(peer.listener).cloned().unwrap_or_default();
        if security.protocol == SecurityProtocol::Plaintext {
            return self.authenticate(socket, peer, &security).await;
        }
        let eviction = self.login_slots.take(peer.address.ip());
        let limit = self.security.authentication_timeout;
        tokio::select! {
            biased;
            inbound = self.authenticate(socket, peer, &security) => inbound,
            _ = eviction => {
                let why = format!("{LOGIN_SLOTS} connections are waiting to authenticate");
                Err(End::Refused(Cause::Connections, why))
            }
            () = sleep(limit) => Err(End::Refused(Cause::Timeout, format!(
                "it has not authenticated within {} ms (connection.authentication.timeout.ms)",
                limit.as_millis()
            ))),
        }
    }
}
