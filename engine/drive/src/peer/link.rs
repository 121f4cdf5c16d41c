//! An outbound socket: connects, sends a request, and receives the frame of its response.

use std::cell::RefCell;
use std::future::Future;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::io::peer::PeerFailure;
use corelog_os::net::{self, Rest};
use corelog_os::ring::Readiness;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};

use crate::ring::ShardRing;
use crate::runtime::oneshot::Receiver;
use crate::runtime::tasks::Tasks;
use crate::transport::Transport;
use crate::transport::tls::{Handshake, TlsSettings, TlsStream};

/// Bytes in front of a frame that tell its size.
const HEADER_BYTES: usize = 4;

/// Bytes of the buffer that receives the start of a frame. The rest is received in place.
const BUFFER_BYTES: usize = 32 << 10;

/// Bytes of one send or receive, which take the kernel up to half a millisecond.
const CALL_BYTES: usize = 256 << 10;

/// The parts of a shard that its links share.
pub(crate) struct LinkContext {
    ring: Rc<RefCell<ShardRing>>,
    pub(super) tasks: Rc<Tasks>,
    /// Allocated at the first receive.
    buffer: RefCell<Vec<u8>>,
}

impl LinkContext {
    pub(super) fn new(ring: Rc<RefCell<ShardRing>>, tasks: Rc<Tasks>) -> LinkContext {
        LinkContext { ring, tasks, buffer: RefCell::default() }
    }
}

/// The cryptography of one step of a TLS handshake.
pub type HandshakeStep = Box<dyn FnOnce() -> io::Result<()> + Send>;

/// A connection to a peer, closed when dropped.
pub struct PeerLink {
    transport: Transport,
    host: Arc<str>,
    context: Rc<LinkContext>,
    /// The ring's poll for input. The one that watches an idle connection also serves the next
    /// response, so watching costs no system call.
    readable: Option<Receiver<io::Result<()>>>,
    /// Whether the last receive emptied the socket's buffer.
    is_emptied: bool,
}

impl PeerLink {
    pub(super) async fn connect(
        to: SocketAddr,
        host: Arc<str>,
        context: Rc<LinkContext>,
    ) -> io::Result<PeerLink> {
        let transport = Transport::plain(net::connect(to)?);
        let link = PeerLink { transport, host, context, readable: None, is_emptied: true };
        link.writable().await?;
        net::check_connected(link.transport.socket())?;
        Ok(link)
    }

    /// The peer's host, as it was named before it was resolved.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Performs a TLS handshake on a new link. `offload` runs its steps on another thread.
    ///
    /// # Errors
    /// The handshake has failed, so the peer is unreachable.
    pub async fn start_tls<F: Future<Output = io::Result<()>>>(
        &mut self,
        settings: TlsSettings<ClientConfig>,
        name: ServerName<'static>,
        offload: impl Fn(HandshakeStep) -> F,
    ) -> Result<(), PeerFailure> {
        let handshake = async {
            self.transport = self.transport.with_tls(TlsStream::client(settings, name)?);
            loop {
                match self.transport.handshake()? {
                    Handshake::Done => return io::Result::Ok(()),
                    Handshake::Send => self.writable().await?,
                    Handshake::Receive => {
                        self.readable().await?;
                        self.transport.receive_handshake()?;
                    }
                    Handshake::Compute => {
                        let transport = self.transport.clone();
                        offload(Box::new(move || transport.compute())).await?;
                    }
                }
            }
        };
        handshake.await.map_err(|error| {
            let why = match error.kind() {
                ErrorKind::InvalidData => format!("the TLS handshake failed: {error}"),
                _ => format!(
                    "the peer ended the TLS handshake ({error}); see its log, and check that its \
                     listener has TLS"
                ),
            };
            PeerFailure::Unreachable(why.into())
        })
    }

    /// The certificates that the peer has presented in the TLS handshake.
    #[must_use]
    pub fn peer_certificates(&self) -> Option<Vec<CertificateDer<'static>>> {
        self.transport.tls()?.peer_certificates().map(<[_]>::to_vec)
    }

    /// Sends the pieces of a request, and returns the response's frame without its header.
    /// `frame_bytes` reads the frame's size from the header, and may refuse it.
    ///
    /// # Errors
    /// The connection has ended, the size is refused, or bytes follow the frame.
    pub async fn round_trip(
        &mut self,
        request: Vec<Bytes>,
        frame_bytes: impl FnOnce([u8; HEADER_BYTES]) -> Result<usize, PeerFailure>,
    ) -> Result<Bytes, PeerFailure> {
        let mut pieces = request.into_iter().peekable();
        while let Some(piece) = pieces.next() {
            let rest = if pieces.peek().is_some() { Rest::Follows } else { Rest::None };
            self.send(&piece, rest).await.map_err(disconnected)?;
        }
        self.flush().await.map_err(disconnected)?;
        self.is_emptied = !self.transport.has_input();
        let (mut frame, size) = self.receive_start(frame_bytes).await?;
        while frame.len() < size {
            self.context.tasks.yield_if_late().await;
            self.readable().await.map_err(disconnected)?;
            let room = (size - frame.len()).min(CALL_BYTES);
            let received = self.transport.receive_append(&mut frame, room);
            self.count(received, room)?;
        }
        Ok(frame.into())
    }

    /// Resolves when the peer closes the idle connection, or sends bytes without a request.
    pub(super) async fn closed(&mut self) {
        loop {
            self.is_emptied = !self.transport.has_input();
            let received = self.readable().await.and_then(|()| self.transport.receive(&mut [0]));
            if !received.is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
                return;
            }
        }
    }

    async fn send(&self, mut bytes: &[u8], rest: Rest) -> io::Result<()> {
        while !bytes.is_empty() {
            let len = bytes.len().min(CALL_BYTES);
            let rest = if len < bytes.len() { Rest::Follows } else { rest };
            match self.transport.send(&bytes[..len], rest) {
                Ok(count) => bytes = &bytes[count..],
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable().await?,
                Err(error) => return Err(error),
            }
            if !bytes.is_empty() {
                self.context.tasks.yield_if_late().await;
            }
        }
        Ok(())
    }

    async fn flush(&self) -> io::Result<()> {
        loop {
            match self.transport.flush() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.writable().await?,
                flushed => return flushed,
            }
        }
    }

    /// Receives the header. Returns the start of the frame, with room for the rest, and its size.
    async fn receive_start(
        &mut self,
        frame_bytes: impl FnOnce([u8; HEADER_BYTES]) -> Result<usize, PeerFailure>,
    ) -> Result<(Vec<u8>, usize), PeerFailure> {
        let context = self.context.clone();
        let (mut header, mut len) = ([0; HEADER_BYTES], 0);
        while len < HEADER_BYTES {
            self.readable().await.map_err(disconnected)?;
            let mut buffer = context.buffer.borrow_mut();
            buffer.resize(BUFFER_BYTES, 0);
            // Other links use the buffer between the pieces of a header.
            buffer[..HEADER_BYTES].copy_from_slice(&header);
            let received = self.transport.receive(&mut buffer[len..]);
            len += self.count(received, BUFFER_BYTES - len)?;
            header.copy_from_slice(&buffer[..HEADER_BYTES]);
        }
        let size = frame_bytes(header)?;
        let start = &context.buffer.borrow()[HEADER_BYTES..len];
        if start.len() > size {
            return Err(PeerFailure::Incompatible("bytes follow its response".into()));
        }
        let mut frame = Vec::new();
        frame.try_reserve_exact(size).map_err(|_| {
            PeerFailure::Disconnected(format!("no memory for a response of {size} bytes").into())
        })?;
        frame.extend_from_slice(start);
        Ok((frame, size))
    }

    /// The bytes of a receive that had `room` for so many.
    fn count(&mut self, received: io::Result<usize>, room: usize) -> Result<usize, PeerFailure> {
        let count = match received {
            Ok(0) => return Err(PeerFailure::Disconnected("closed by the peer".into())),
            Ok(count) => count,
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            Err(error) => return Err(disconnected(error)),
        };
        self.is_emptied = count < room && !self.transport.may_have_more();
        Ok(count)
    }

    /// Resolves when a receive is worth its system call.
    async fn readable(&mut self) -> io::Result<()> {
        if !self.is_emptied {
            return Ok(());
        }
        let PeerLink { transport, context, readable, .. } = self;
        let poll =
            || context.ring.borrow_mut().ready(transport.socket().clone(), Readiness::Readable);
        let polled = readable.get_or_insert_with(poll).await;
        *readable = None;
        polled.unwrap_or_else(|_| Err(ErrorKind::ConnectionAborted.into()))
    }

    async fn writable(&self) -> io::Result<()> {
        let socket = self.transport.socket().clone();
        let poll = self.context.ring.borrow_mut().ready(socket, Readiness::Writable);
        poll.await.unwrap_or_else(|_| Err(ErrorKind::ConnectionAborted.into()))
    }
}

impl Drop for PeerLink {
    /// A poll in the ring holds the descriptor open; the shutdown completes it.
    fn drop(&mut self) {
        self.transport.shut_down();
    }
}

fn disconnected(error: io::Error) -> PeerFailure {
    PeerFailure::Disconnected(error.to_string().into())
}
