//! The task of one channel: keeps its connection, and takes its requests to their results.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::Instant;
use corelog_core::io::peer::{Channel, PeerFailure, PeerResponse, SendToPeer};
use corelog_core::metadata::image::Address;
use futures_lite::future;

use crate::clock::Clock;
use crate::peer::link::{LinkContext, PeerLink};
use crate::peer::protocol::{PeerProtocol, PeerSession};
use crate::peer::resolver::Resolver;
use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::runtime::notify::Notify;
use crate::runtime::timers::Timers;

/// The parts of a shard that its channels share.
#[derive(Clone)]
pub(super) struct ChannelContext {
    pub(super) links: Rc<LinkContext>,
    pub(super) protocol: Option<Rc<dyn PeerProtocol>>,
    pub(super) timers: Rc<Timers>,
    pub(super) clock: Clock,
    pub(super) mailbox: Arc<Mailbox>,
    pub(super) resolver: Arc<Resolver>,
    pub(super) idle_ms: u64,
    pub(super) patience_ms: u64,
}

/// Hands a channel's task its next request.
#[derive(Default)]
pub(super) struct Inbox {
    request: RefCell<Option<SendToPeer>>,
    is_busy: Cell<bool>,
    arrived: Notify,
}

impl Inbox {
    /// # Panics
    /// When the previous request has no result yet.
    pub(super) fn put(&self, request: SendToPeer) {
        assert!(!self.is_busy.replace(true), "two requests in flight on {:?}", request.channel);
        self.request.replace(Some(request));
        self.arrived.notify();
    }

    fn has_request(&self) -> impl Future<Output = ()> {
        self.arrived.wait_until(|| self.request.borrow().is_some())
    }
}

struct Connection {
    address: Address,
    link: PeerLink,
    session: Box<dyn PeerSession>,
}

pub(super) struct ChannelTask {
    channel: Channel,
    context: ChannelContext,
    connection: Option<Connection>,
}

impl ChannelTask {
    pub(super) fn new(channel: Channel, context: ChannelContext) -> ChannelTask {
        ChannelTask { channel, context, connection: None }
    }

    /// Runs until it is dropped.
    pub(super) async fn run(mut self, inbox: Rc<Inbox>) {
        loop {
            self.watch_idle_connection(&inbox).await;
            inbox.has_request().await;
            let request = inbox.request.take().expect("a request has arrived");
            let id = request.id;
            let result = self.send(request).await;
            inbox.is_busy.set(false);
            // Unlike clients' requests, messages reach the core while the broker is fenced.
            self.context.mailbox.send(MailboxMessage::PeerDone(id, result));
            // A broker has one such channel, and uses it at a steady pace.
            if let (Channel::Heartbeat, Some(protocol)) = (self.channel, &self.context.protocol) {
                self.context.resolver.refresh(protocol.hosts(), self.context.clock.instant());
            }
        }
    }

    /// Waits for a request, or drops a connection that is closed or idle for too long.
    async fn watch_idle_connection(&mut self, inbox: &Inbox) {
        let Some(connection) = &mut self.connection else { return };
        let closed = async {
            connection.link.closed().await;
            false
        };
        let request = async {
            inbox.has_request().await;
            true
        };
        // A close counts first, so that no request is sent into a connection known to be closed.
        let is_open =
            within(&self.context.timers, self.context.idle_ms, future::or(closed, request));
        if is_open.await != Some(true) {
            self.connection = None;
        }
    }

    async fn send(&mut self, send: SendToPeer) -> Result<PeerResponse, PeerFailure> {
        let SendToPeer { address, timeout_ms, request, .. } = send;
        let (timers, clock) = (self.context.timers.clone(), self.context.clock);
        let deadline = clock.instant().plus_ms(timeout_ms);
        let mut connection = match self.connection.take().filter(|open| open.address == address) {
            Some(open) => open,
            None => Box::pin(self.connect(&address, deadline)).await?,
        };
        self.context.links.tasks.set_label("a request to a peer");
        let call = connection.session.call(request, &mut connection.link);
        let result = within(&timers, deadline.ms_since(clock.instant()), call).await;
        let result = result.unwrap_or(Err(PeerFailure::TimedOut));
        if matches!(result, Ok(_) | Err(PeerFailure::Refused(_)))
            && !connection.session.is_misrouted()
        {
            self.connection = Some(connection);
        }
        result
    }

    /// Resolves the name and connects. While the lookup fails or is slow, its last result is used.
    async fn connect(
        &self,
        address: &Address,
        deadline: Instant,
    ) -> Result<Connection, PeerFailure> {
        let ChannelContext { timers, clock, resolver, patience_ms, .. } = &self.context;
        let mut lookup = resolver.resolve(&address.host, clock.instant());
        let known = lookup.known.take();
        let until = if known.is_some() { lookup.started.plus_ms(*patience_ms) } else { deadline };
        let wait_ms = until.min(deadline).ms_since(clock.instant());
        let found = within(timers, wait_ms, lookup.result()).await;
        let candidates = match (found, known) {
            (Some(Ok(all)), _) | (Some(Err(_)), Some(all)) => all,
            (None, Some(known)) => {
                // An outdated address may be silent, and must not use up the request's time.
                let moved = async {
                    match lookup.result().await {
                        Ok(all) if known.iter().any(|old| !all.contains(old)) => Err(all),
                        _ => future::pending().await,
                    }
                };
                let attempt = async { Ok(self.connect_to(address, &known, deadline).await) };
                match future::or(moved, attempt).await {
                    Ok(result) => return result,
                    Err(all) => all,
                }
            }
            (Some(Err(why)), None) => return Err(unresolved(&why)),
            (None, None) => return Err(unresolved("timed out")),
        };
        self.connect_to(address, &candidates, deadline).await
    }

    /// Tries the host's addresses in order, each with an equal share of the remaining time. A
    /// failed handshake moves on too: the address may be another node's by now.
    async fn connect_to(
        &self,
        address: &Address,
        candidates: &[SocketAddr],
        deadline: Instant,
    ) -> Result<Connection, PeerFailure> {
        let ChannelContext { timers, clock, links, .. } = &self.context;
        let remaining_ms = || deadline.ms_since(clock.instant());
        let (mut errors, mut of_handshake) = (Vec::new(), None);
        for (tried, mut candidate) in candidates.iter().copied().enumerate() {
            candidate.set_port(address.port);
            let share_ms = remaining_ms() / (candidates.len() - tried) as u64;
            let link = PeerLink::connect(candidate, address.host.clone(), links.clone());
            let link = within(timers, share_ms, link).await;
            match link.unwrap_or_else(|| Err(ErrorKind::TimedOut.into())) {
                Ok(link) => match self.open(address.clone(), link, remaining_ms()).await {
                    Ok(connection) => return Ok(connection),
                    Err(failure) => of_handshake = of_handshake.or(Some(failure)),
                },
                Err(error) if candidates.len() == 1 => errors.push(error.to_string()),
                Err(error) => errors.push(format!("{candidate}: {error}")),
            }
        }
        Err(of_handshake.unwrap_or_else(|| unreachable(errors.join("; "))))
    }

    /// Performs the handshake. The request is not sent yet, so a lost connection is `Unreachable`.
    async fn open(
        &self,
        address: Address,
        mut link: PeerLink,
        timeout_ms: u64,
    ) -> Result<Connection, PeerFailure> {
        let protocol = self.context.protocol.as_ref();
        let protocol = protocol.expect("the service of a cluster's broker has a peer protocol");
        match within(&self.context.timers, timeout_ms, protocol.open(self.channel, &mut link)).await
        {
            Some(Ok(session)) => Ok(Connection { address, link, session }),
            Some(Err(PeerFailure::Disconnected(why))) => {
                Err(unreachable(format!("the handshake failed: {why}")))
            }
            Some(Err(failure)) => Err(failure),
            None => Err(unreachable("the handshake timed out".into())),
        }
    }
}

/// The result of `work`, or `None` after `ms` milliseconds.
async fn within<T>(timers: &Rc<Timers>, ms: u64, work: impl Future<Output = T>) -> Option<T> {
    let timeout = timers.sleep_ms(ms);
    let timeout = async {
        timeout.await;
        None
    };
    future::or(async { Some(work.await) }, timeout).await
}

fn unreachable(why: String) -> PeerFailure {
    PeerFailure::Unreachable(why.into())
}

fn unresolved(why: &str) -> PeerFailure {
    unreachable(format!("the host name does not resolve: {why}"))
}
