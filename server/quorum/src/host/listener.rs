//! Accepts connections on the controller listeners, and serves their frames one at a time.
//!
//! Voters have their own connection slots and their own memory for frames. A connection beyond the
//! limit is still accepted, in a spare slot, for as long as its first frame may be a controller's.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use corelog_core::quorum::io::ConnectionId;
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout};

use super::sockets::{configure, write_frame};
use super::system::System;
use crate::error::QuorumError;
use crate::message::{API_KEY, MAX_REQUEST_BYTES};
use crate::node::Node;
use crate::platform::{Boxed, lock};

/// The connections of brokers and clients, of voters, and of not yet identified peers.
const CLIENT_SLOTS: usize = if cfg!(test) { 32 } else { 4096 };
const VOTER_SLOTS: usize = 256;
const SPARE_SLOTS: usize = 256;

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

/// Answers a Kafka request on a controller listener; neither frame has its length. An error closes
/// the connection, and says why. The futures run on the controller's thread.
pub type Service = Arc<dyn Fn(Peer, Bytes) -> Boxed<Result<Bytes, String>> + Send + Sync>;

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    /// Its connection.
    pub connection: ConnectionId,
    /// Its address.
    pub address: SocketAddr,
    /// The position of the listener in [`Listeners::addresses`].
    pub listener: usize,
}

/// The controller listeners.
#[derive(Clone, Debug)]
pub struct Listeners {
    /// The addresses to bind.
    pub addresses: Vec<SocketAddr>,
    /// `socket.request.max.bytes`
    pub max_frame_bytes: usize,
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
    max_frame_bytes: usize,
    client_slots: Arc<Semaphore>,
    voter_slots: Arc<Semaphore>,
    /// Dropping one closes its connection. The oldest first.
    spare_slots: Mutex<VecDeque<oneshot::Sender<()>>>,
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
}

/// Why a connection ends.
enum End {
    /// The peer has closed it, or it was idle.
    Closed,
    Refused(Cause, String),
}

impl From<io::Error> for End {
    fn from(_: io::Error) -> End {
        End::Closed
    }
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
        controller: Handle,
        max_frame_bytes: usize,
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
            spare_slots: Mutex::default(),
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
                    let peer = Peer { connection, address, listener };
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

    async fn serve(self: Arc<Self>, stream: TcpStream, peer: Peer) {
        let slot = self.client_slots.clone().try_acquire_owned().ok();
        let (spare, evicted) = oneshot::channel();
        let spare = match slot {
            Some(_) => Some(spare),
            None => {
                let mut spares = lock(&self.spare_slots);
                spares.retain(|spare| !spare.is_closed());
                spares.push_front(spare);
                spares.truncate(SPARE_SLOTS);
                None
            }
        };
        let buffer = BytesMut::new();
        let mut inbound = Inbound { server: &self, stream, peer, buffer, slot, is_voter: false };
        let end = tokio::select! {
            biased;
            () = self.node.halted() => End::Closed,
            end = inbound.run(evicted) => end,
        };
        drop((inbound, spare));
        if let End::Refused(cause, why) = end {
            let from = peer.address;
            self.warn(cause, &format!("closed the controller's connection from {from}: {why}"));
        }
        self.node.disconnected(peer.connection);
    }
}

/// One accepted connection.
struct Inbound<'a> {
    server: &'a Server,
    stream: TcpStream,
    peer: Peer,
    buffer: BytesMut,
    /// `None` in a spare slot.
    slot: Option<OwnedSemaphorePermit>,
    is_voter: bool,
}

/// The beginning of a frame.
struct Head {
    length: usize,
    is_private: bool,
}

impl Inbound<'_> {
    async fn run(&mut self, mut evicted: oneshot::Receiver<()>) -> End {
        if configure(&self.stream).is_err() {
            return End::Closed;
        }
        loop {
            let is_spare = self.slot.is_none();
            let head = tokio::select! {
                biased;
                head = self.head() => head,
                _ = &mut evicted, if is_spare => Err(over_limit()),
            };
            let served = match head {
                Ok(head) => self.exchange(head).await,
                Err(end) => Err(end),
            };
            match served {
                Err(end) => return end,
                Ok(()) if self.slot.is_none() => return End::Closed,
                Ok(()) => {}
            }
        }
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
        let max_frame_bytes = self.server.max_frame_bytes;
        let too_large = || {
            let why = format!(
                "a request has {claimed} bytes, and socket.request.max.bytes is {max_frame_bytes}"
            );
            End::Refused(Cause::FrameSize, why)
        };
        if length > max_frame_bytes.max(MAX_REQUEST_BYTES) {
            return Err(too_large());
        }
        let prefix = length.min(SMALL_FRAME_BYTES);
        timeout(FRAME_TIMEOUT, self.fill(prefix)).await.map_err(too_slow)??;
        let is_private = self.buffer[..prefix].starts_with(&API_KEY.to_be_bytes());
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
    async fn reserve(&self, head: &Head) -> Result<Option<OwnedSemaphorePermit>, End> {
        if head.length <= SMALL_FRAME_BYTES {
            return Ok(None);
        }
        let Server { voter_memory, client_memory, .. } = self.server;
        let memory = if head.is_private && self.is_voter { voter_memory } else { client_memory };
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
        let (server, peer) = (self.server, self.peer);
        let response = if head.is_private {
            tokio::select! {
                biased;
                response = server.node.receive(peer.connection, frame) => response,
                () = self.closed() => None,
            }
        } else {
            self.call_service(frame).await?
        };
        let written = write_frame(&mut self.stream, response.ok_or(End::Closed)?);
        Ok(timeout(FRAME_TIMEOUT, written).await.map_err(too_slow)??)
    }

    async fn call_service(&mut self, frame: Bytes) -> Result<Option<Bytes>, End> {
        let (service, peer) = (self.server.service.clone(), self.peer);
        let mut task = self.server.controller.spawn(async move { service(peer, frame).await });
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
        while self.stream.ready(Interest::READABLE).await.is_ok_and(|it| !it.is_read_closed()) {
            sleep(PAUSE).await;
        }
    }
}
