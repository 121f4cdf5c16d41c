//! One accepted connection: its login, and its frames.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use corelog_security::endpoint::ListenerSecurity;
use corelog_security::session::{Authenticator, Route};
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{sleep, timeout};

use super::{
    Cause, End, FRAME_TIMEOUT, IDLE_TIMEOUT, PAUSE, SMALL_FRAME_BYTES, SMALL_LOGIN_BYTES, Server,
    over_limit, too_slow, unauthenticated,
};
use crate::host::admission::Eviction;
use crate::host::front::Peer;
use crate::host::stream::{SAME_PROTOCOL, Stream, TLS_HANDSHAKE, write_frame};
use crate::host::system::wall;
use crate::message::{API_KEY, Challenge, MAX_REQUEST_BYTES, Message, Reply};

impl Server {
    /// Whether a request with these first bytes gets its connection a voter's slot. A challenge
    /// does, since the requests that it precedes need the same connection.
    fn is_from_voter(&self, prefix: Bytes) -> bool {
        Challenge::begins(prefix.clone()) || self.node.is_addressed(prefix)
    }

    pub(super) async fn authenticate(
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
pub(super) struct Inbound<'a> {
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
    pub(super) async fn run(mut self) -> Result<(), End> {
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
            let request = Bytes::copy_from_slice(&self.buffer[..prefix]);
            return Err(self.deny(request, why).await);
        }
        if is_private
            && !self.is_voter
            && self.server.is_from_voter(Bytes::copy_from_slice(&self.buffer[..prefix]))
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
        let session = self.session.as_mut().expect("no SASL step is in progress");
        if let Some(why) = session.revocation(&*self.server.service.credentials()) {
            return Err(unauthenticated(why.to_owned()));
        }
        let response = match session.route(&frame, wall().0) {
            Route::Close(why) => return Err(unauthenticated(why)),
            Route::Authenticate => return self.sasl_step(frame).await,
            Route::Serve if head.is_private => {
                let (server, peer) = (self.server, self.peer.clone());
                if let Some(node) = Message::sender(&frame)
                    && let Err(why) = server.service.authorize_node(&peer, node)
                {
                    return Err(self.deny(frame, why).await);
                }
                tokio::select! {
                    biased;
                    response = server.respond(&peer, frame) => response,
                    () = self.closed() => None,
                }
            }
            Route::Serve => self.call_service(frame).await?,
        };
        self.send(response.ok_or(End::Closed)?).await
    }

    /// Tells the sender of a request of the quorum why its connection ends.
    async fn deny(&mut self, request: Bytes, why: String) -> End {
        drop(self.send(Reply::deny(request, &why)).await);
        End::Refused(Cause::Authorization, why)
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
        let (open, closed) = oneshot::channel::<()>();
        let closed = Box::pin(async { closed.await.unwrap_or(()) });
        let responding = async { service.respond(peer, frame, closed).await };
        let mut task = self.server.controller.spawn(responding);
        let response = tokio::select! {
            biased;
            response = &mut task => response.ok(),
            () = self.closed() => {
                // The machine must get no request of this connection after its end.
                drop(open);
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
