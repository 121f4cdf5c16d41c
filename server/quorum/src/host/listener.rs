//! Accepts connections on the controller listeners, and serves their frames one at a time.
//!
//! Voters have their own connection slots and their own memory for frames. A connection beyond the
//! limit is still accepted, in a spare slot, for as long as its first frame may be a controller's.
//! A connection that has yet to authenticate has neither: its slot and its memory are separate.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use corelog_core::quorum::io::ConnectionId;
use corelog_security::endpoint::ListenerSecurity;
use corelog_security::principal::Principal;
use corelog_security::protocol::SecurityProtocol;
use corelog_security::session::{Authenticator, Route};
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::admission::{Eviction, Handshakes, TemporarySlots};
use super::front::{Peer, Service};
use super::security::Security;
use super::sockets::configure;
use super::stream::{SAME_PROTOCOL, Stream, TLS_HANDSHAKE, tls_failure, write_frame};
use super::system::{System, wall};
use crate::error::QuorumError;
use crate::message::{API_KEY, MAX_REQUEST_BYTES, Reply};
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
        [controller, handshakes]: [Handle; 2],
        max_frame_bytes: usize,
        security: Security,
    ) -> Server {
        let max_frame_bytes = max_frame_bytes.min(i32::MAX as usize);
        let semaphore = |permits| Arc::new(Semaphore::new(permits));
        Server {
            node,
            service,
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
                Ok((stream, address)) => {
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

    async fn authenticate(
        &self,
        socket: TcpStream,
        peer: Peer,
        security: &ListenerSecurity,
    ) -> Result<Inbound<'_>, End> {
        let (stream, session): (Stream, _) = match &security.tls {
            None => (Box::new(socket), Authenticator::new(security, None)),
            Some(tls) => {
                let stream = self.handshakes.accept(tls, socket).await?;
                let session = Authenticator::new(security, stream.get_ref().1.peer_certificates());
                (Box::new(stream), session)
            }
        };
        let mut inbound = Inbound {
            server: self,
            stream,
            peer,
            session: None,
            is_authenticated: false,
            buffer: BytesMut::new(),
            slot: None,
            is_voter: false,
        };
        inbound.keep(session.map_err(unauthenticated)?);
        while !inbound.is_authenticated {
            let head = inbound.head().await?;
            inbound.exchange(head).await?;
        }
        Ok(inbound)
    }
}

/// One accepted connection.
struct Inbound<'a> {
    server: &'a Server,
    stream: Stream,
    peer: Peer,
    /// `None` during a SASL step.
    session: Option<Authenticator>,
    is_authenticated: bool,
    buffer: BytesMut,
    /// `None` in a temporary slot.
    slot: Option<OwnedSemaphorePermit>,
    is_voter: bool,
}

/// The beginning of a frame.
struct Head {
    length: usize,
    is_private: bool,
}

impl Inbound<'_> {
    /// Serves an authenticated connection.
    async fn run(mut self) -> Result<(), End> {
        self.slot = self.server.client_slots.clone().try_acquire_owned().ok();
        if self.slot.is_none() {
            let mut eviction: Eviction = self.server.spare_slots.take(self.peer.address.ip());
            let head = tokio::select! {
                biased;
                head = self.head() => head?,
                _ = &mut eviction => return Err(over_limit()),
            };
            self.exchange(head).await?;
        }
        while self.slot.is_some() {
            let head = self.head().await?;
            self.exchange(head).await?;
        }
        Ok(())
    }

    fn keep(&mut self, session: Authenticator) {
        if let Some(principal) = session.principal() {
            (self.peer.principal, self.is_authenticated) = (principal.clone(), true);
        }
        self.session = Some(session);
    }

    /// Reads until the buffer has so many bytes.
    async fn fill(&mut self, bytes: usize) -> Result<(), End> {
        while self.buffer.len() < bytes {
            let room = (bytes - self.buffer.len()).max(512);
            self.buffer.reserve(room);
            if self.stream.read_buf(&mut (&mut self.buffer).limit(room)).await? == 0 {
                return Err(End::Closed);
            }
        }
        Ok(())
    }

    /// Reads the length and as much of a frame as needs no memory, and picks the connection's slot.
    async fn head(&mut self) -> Result<Head, End> {
        let idle = if self.slot.is_some() { IDLE_TIMEOUT } else { FRAME_TIMEOUT };
        timeout(idle, self.fill(1)).await.map_err(|_| End::Closed)??;
        timeout(FRAME_TIMEOUT, self.fill(4)).await.map_err(too_slow)??;
        let claimed = self.buffer.get_i32();
        let length = usize::try_from(claimed).unwrap_or(usize::MAX);
        let (setting, max_frame_bytes) = match self.is_authenticated {
            true => ("socket.request.max.bytes", self.server.max_frame_bytes),
            false => {
                ("sasl.server.max.receive.size", self.server.security.max_unauthenticated_bytes)
            }
        };
        let too_large = || {
            let why = match claimed.cast_unsigned() >> 16 {
                TLS_HANDSHAKE => format!("it uses TLS, and the listener does not; {SAME_PROTOCOL}"),
                _ => format!("a request has {claimed} bytes, and {setting} is {max_frame_bytes}"),
            };
            End::Refused(Cause::FrameSize, why)
        };
        if !self.is_authenticated {
            let head = Head { length, is_private: false };
            return if length > max_frame_bytes { Err(too_large()) } else { Ok(head) };
        }
        if length > max_frame_bytes.max(MAX_REQUEST_BYTES) {
            return Err(too_large());
        }
        let prefix = length.min(SMALL_FRAME_BYTES);
        timeout(FRAME_TIMEOUT, self.fill(prefix)).await.map_err(too_slow)??;
        let is_private = self.buffer[..prefix].starts_with(&API_KEY.to_be_bytes());
        if is_private && let Err(why) = self.server.service.authorize_voter(&self.peer) {
            let denial = Reply::deny(Bytes::copy_from_slice(&self.buffer[..prefix]), &why);
            drop(timeout(FRAME_TIMEOUT, write_frame(&mut self.stream, denial)).await);
            return Err(End::Refused(Cause::Authorization, why));
        }
        if is_private
            && !self.is_voter
            && self.server.node.is_addressed(Bytes::copy_from_slice(&self.buffer[..prefix]))
            && let Ok(slot) = self.server.voter_slots.clone().try_acquire_owned()
        {
            (self.slot, self.is_voter) = (Some(slot), true);
        }
        if self.slot.is_none() && (!is_private || length > SMALL_FRAME_BYTES) {
            return Err(over_limit());
        }
        let limit = match (is_private, self.is_voter) {
            (true, true) => MAX_REQUEST_BYTES,
            (true, false) => max_frame_bytes.max(SMALL_FRAME_BYTES),
            (false, _) => max_frame_bytes,
        };
        if length > limit { Err(too_large()) } else { Ok(Head { length, is_private }) }
    }

    /// Waits for the memory of a large frame, which is held until its response has left.
    async fn reserve(&mut self, head: &Head) -> Result<Option<OwnedSemaphorePermit>, End> {
        let (memory, small) = match (self.is_authenticated, head.is_private && self.is_voter) {
            (false, _) => (&self.server.login_memory, SMALL_LOGIN_BYTES),
            (true, false) => (&self.server.client_memory, SMALL_FRAME_BYTES),
            (true, true) => (&self.server.voter_memory, SMALL_FRAME_BYTES),
        };
        if head.length <= small {
            return Ok(None);
        }
        let reserved =
            timeout(FRAME_TIMEOUT, memory.clone().acquire_many_owned(head.length as u32));
        reserved.await.ok().and_then(Result::ok).map(Some).ok_or_else(|| {
            let why = format!("other requests leave no memory for one of {} bytes", head.length);
            End::Refused(Cause::Memory, why)
        })
    }

    async fn exchange(&mut self, head: Head) -> Result<(), End> {
        let _memory = self.reserve(&head).await?;
        timeout(FRAME_TIMEOUT, self.fill(head.length)).await.map_err(too_slow)??;
        // The frame takes the allocation, so that no large buffer stays with the connection.
        let rest = BytesMut::from(&self.buffer[head.length..]);
        let frame = std::mem::replace(&mut self.buffer, rest).freeze().slice(..head.length);
        let (server, connection) = (self.server, self.peer.connection);
        let session = self.session.as_mut().expect("no SASL step is in progress");
        let response = match session.route(&frame, wall().0) {
            Route::Close(why) => return Err(unauthenticated(why)),
            Route::Authenticate => return self.sasl_step(frame).await,
            Route::Serve if head.is_private => tokio::select! {
                biased;
                response = server.node.receive(connection, frame) => response,
                () = self.closed() => None,
            },
            Route::Serve => self.call_service(frame).await?,
        };
        self.send(response.ok_or(End::Closed)?).await
    }

    async fn send(&mut self, frame: Bytes) -> Result<(), End> {
        let written = write_frame(&mut self.stream, frame);
        Ok(timeout(FRAME_TIMEOUT, written).await.map_err(too_slow)??)
    }

    async fn sasl_step(&mut self, frame: Bytes) -> Result<(), End> {
        let (bytes, max) = (frame.len(), self.server.security.max_unauthenticated_bytes);
        if bytes > max {
            let why = format!(
                "a SASL frame has {bytes} bytes, and sasl.server.max.receive.size is {max}"
            );
            return Err(End::Refused(Cause::FrameSize, why));
        }
        let mut session = self.session.take().expect("no SASL step is in progress");
        let service = self.server.service.clone();
        let step = move || (session.step(frame, &*service.credentials(), wall().0), session);
        let (reply, session) = self.server.handshakes.step(step).await?;
        match reply.failure {
            None => self.keep(session),
            Some(_) => sleep(self.server.security.failure_delay).await,
        }
        let sent = match reply.frame {
            Some(frame) => self.send(frame).await,
            None => Ok(()),
        };
        reply.failure.map_or(sent, |why| Err(unauthenticated(format!("its login failed: {why}"))))
    }

    async fn call_service(&mut self, frame: Bytes) -> Result<Option<Bytes>, End> {
        let (service, peer) = (self.server.service.clone(), self.peer.clone());
        let mut task = self.server.controller.spawn(async { service.respond(peer, frame).await });
        let response = tokio::select! {
            biased;
            response = &mut task => response.ok(),
            () = self.closed() => {
                // The machine must get no request of this connection after its end.
                task.abort();
                drop(task.await);
                None
            }
        };
        response.transpose().map_err(|why| End::Refused(Cause::Request, why))
    }

    /// Completes when the peer has closed the connection. Keeps any requests that it sends ahead.
    async fn closed(&mut self) {
        while self.buffer.len() < SMALL_FRAME_BYTES {
            if self.fill(self.buffer.len() + 1).await.is_err() {
                return;
            }
        }
        while self
            .stream
            .socket()
            .ready(Interest::READABLE)
            .await
            .is_ok_and(|it| !it.is_read_closed())
        {
            sleep(PAUSE).await;
        }
    }
}
