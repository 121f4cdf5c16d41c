//! Connections to other controllers, with TLS and SASL.
//!
//! A login or a [challenge](super::challenge) may take longer than the heartbeat that needs it. So
//! it completes even if its caller gives up, and so does a request on a connection that has cost
//! one. Such a connection then waits a while for the next request.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use corelog_core::metadata::image::Address;
use corelog_security::endpoint::ClientSecurity;
use corelog_security::session::{Login, LoginStep};
use corelog_security::tls::{RevocationWatch, server_name};
use futures_util::FutureExt;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};
use tokio_rustls::{TlsConnector, TlsStream};

use super::attempts::Attempts;
use super::challenge::{CHALLENGE_TIMEOUT, Challenger, Proven};
use super::sockets::{Resolver, other};
use super::stream::{SAME_PROTOCOL, Stream, call, denied, tls_failure};
use crate::message::{Envelope, Reply};
use crate::platform::{Boxed, Connection, Exchange, NetworkError, lock};

/// The logins in progress at one address, its challenges, and its idle connections.
const PER_ADDRESS: usize = 8;

/// The time for which an idle connection is kept, and one whose response nobody awaits.
const IDLE: Duration = Duration::from_secs(if cfg!(test) { 60 } else { 2 });

/// Requests at this interval keep a connection from being idle for [`IDLE`].
pub(super) const KEEP_ALIVE_MS: u64 = IDLE.as_secs() * 1000 / 4;

/// The time for which a login or a challenge is taken over before another begins beside it.
const PATIENCE: Duration = Duration::from_secs(if cfg!(test) { 60 } else { 2 });

/// The addresses from which on those without a connection are forgotten.
const MAX_TARGETS: usize = 1024;

/// The least time between two warnings about one address.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

const CLIENT_ID: &str = "corelog-quorum";

/// The settings of secured connections, and the runtime for their cryptography.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) security: ClientSecurity,
    pub(super) timeout: Duration,
    pub(super) runtime: Handle,
}

/// Opens connections to controllers.
pub(super) struct Connector {
    pub(super) resolver: Resolver,
    /// `None` for PLAINTEXT.
    identity: Option<Identity>,
    /// `None` without an authorizer.
    pub(super) challenger: Option<Arc<Challenger>>,
    targets: Mutex<BTreeMap<Address, Arc<Target>>>,
}

/// One address of a controller.
struct Target {
    address: Address,
    identity: Option<Identity>,
    /// Looks after the connections that nobody holds. `None` if new ones cost nothing.
    keeper: Option<Handle>,
    logins: Attempts<Opened>,
    /// Apart from the logins, which this node needs to answer the challenges of the same peer.
    challenges: Attempts<Opened>,
    /// The oldest first.
    idle: Mutex<VecDeque<(Instant, Session)>>,
    warned: Mutex<Option<Instant>>,
}

/// An authenticated connection without a request in flight.
struct Session {
    stream: Stream,
    watch: RevocationWatch,
    /// When it must authenticate again (KIP-368).
    renewal: Option<Instant>,
    /// Its peer, once that has passed a challenge.
    proven: Option<Proven>,
}

/// A connection that this node has opened.
pub(super) struct Outbound {
    target: Arc<Target>,
    /// `None` during an exchange, and after one that has failed or was cancelled.
    session: Option<Session>,
    /// Stays after a cancellation. The mutex only makes it `Sync`.
    in_flight: Mutex<Option<InFlight>>,
}

type InFlight = Boxed<io::Result<(Session, Bytes)>>;

type Opened = Result<Outbound, NetworkError>;

impl Connector {
    pub(super) fn new(identity: Option<Identity>, challenger: Option<Challenger>) -> Connector {
        let challenger = challenger.map(Arc::new);
        Connector { resolver: Resolver::default(), identity, challenger, targets: Mutex::default() }
    }

    fn target(&self, address: &Address) -> Arc<Target> {
        let mut targets = lock(&self.targets);
        if targets.len() >= MAX_TARGETS {
            targets.retain(|_, target| Arc::strong_count(target) > 1);
        }
        let new = || Target {
            address: address.clone(),
            identity: self.identity.clone(),
            keeper: match &self.identity {
                Some(identity) => Some(identity.runtime.clone()),
                None => self.challenger.is_some().then(Handle::current),
            },
            logins: Attempts::new(PER_ADDRESS, PATIENCE),
            challenges: Attempts::new(PER_ADDRESS, PATIENCE),
            idle: Mutex::default(),
            warned: Mutex::default(),
        };
        targets.entry(address.clone()).or_insert_with(|| Arc::new(new())).clone()
    }

    /// A connection whose peer is authorized, if this node has an authorizer.
    pub(super) async fn connect(&self, address: &Address) -> Result<Outbound, NetworkError> {
        let Some(challenger) = self.challenger.clone() else { return self.open(address).await };
        let target = self.target(address);
        if let Some(session) = target.take_idle(true) {
            return Ok(Outbound::new(target, session));
        }
        if let Some(challenge) = target.challenges.take_over() {
            return challenge.await.map_err(other)?;
        }
        let mut outbound = self.open(address).await?;
        if outbound.session.as_ref().is_some_and(|session| session.proven.is_some()) {
            return Ok(outbound);
        }
        let turn = target.challenges.turn().await;
        let challenge = target.challenges.begin(turn, &Handle::current(), async move {
            let passed = outbound.challenge(&challenger).await;
            match passed {
                Ok(()) => Ok(outbound),
                Err(error) => Err(outbound.target.explain(&error)),
            }
        });
        challenge.await.map_err(other)?
    }

    /// A connection whose peer may have no right.
    pub(super) async fn open(&self, address: &Address) -> Result<Outbound, NetworkError> {
        let target = self.target(address);
        // A proven connection is worth more to a request that needs one.
        if let Some(session) = target.take_idle(false).or_else(|| target.take_idle(true)) {
            return Ok(Outbound::new(target, session));
        }
        let Some(identity) = self.identity.clone() else {
            let stream: Stream = Box::new(self.resolver.connect(address).await?);
            let watch = RevocationWatch::default();
            let session = Session { stream, watch, renewal: None, proven: None };
            return Ok(Outbound::new(target, session));
        };
        if let Some(login) = target.logins.take_over() {
            return login.await.map_err(other)?;
        }
        let turn = target.logins.turn().await;
        let socket = self.resolver.connect(address).await?;
        let (runtime, to) = (identity.runtime.clone(), target.clone());
        let login = target.logins.begin(turn, &runtime, async move {
            let opened = timeout(identity.timeout, identity.open(socket, &to.address.host)).await;
            match opened.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())) {
                Ok(session) => Ok(Outbound::new(to, session)),
                Err(error) => Err(to.explain(&error)),
            }
        });
        login.await.map_err(other)?
    }
}

impl Identity {
    async fn open(&self, socket: TcpStream, host: &str) -> io::Result<Session> {
        let mut watch = RevocationWatch::default();
        let mut stream: Stream = match &self.security.tls {
            None => Box::new(socket),
            Some(tls) => {
                let name = server_name(host).map_err(denied)?;
                let stream = TlsConnector::from(tls.config()).connect(name, socket).await?;
                watch = tls.watch(stream.get_ref().1.peer_certificates());
                Box::new(TlsStream::from(stream))
            }
        };
        let renewal = self.log_in(&mut stream, host).await?;
        Ok(Session { stream, watch, renewal, proven: None })
    }

    /// Returns the time of the next login, if the session has an end.
    async fn log_in(&self, stream: &mut Stream, host: &str) -> io::Result<Option<Instant>> {
        let Some(sasl) = &self.security.sasl else { return Ok(None) };
        let (mut login, mut response) = (Login::new(sasl, host, CLIENT_ID), None);
        loop {
            let stepped = self.runtime.spawn_blocking(move || (login.step(response), login));
            let (step, returned) = stepped.await.map_err(io::Error::other)?;
            login = returned;
            let step = step.map_err(|error| {
                denied(format!(
                    "the login has failed: {error}; check sasl.mechanism.controller.protocol and \
                     the controller listener's sasl.jaas.config on both nodes"
                ))
            })?;
            match step {
                LoginStep::Send(frame) => response = Some(call(stream, frame).await?),
                LoginStep::Done { renew_after } => {
                    return Ok(renew_after.and_then(|after| Instant::now().checked_add(after)));
                }
            }
        }
    }
}

impl Target {
    /// The latest idle connection of this kind that its peer has not closed.
    fn take_idle(&self, is_proven: bool) -> Option<Session> {
        let mut idle = lock(&self.idle);
        while let Some(at) =
            idle.iter().rposition(|(_, session)| session.proven.is_some() == is_proven)
        {
            let (_, mut session) = idle.remove(at).expect("it was just found");
            if session.stream.read(&mut [0]).now_or_never().is_none() {
                return Some(session);
            }
        }
        None
    }

    /// Keeps a connection for the next request, if it has cost a login or a challenge.
    fn keep(self: &Arc<Self>, session: Session) {
        let is_costly = self.identity.is_some() || session.proven.is_some();
        let Some(keeper) = self.keeper.as_ref().filter(|_| is_costly) else { return };
        let mut idle = lock(&self.idle);
        if idle.len() == PER_ADDRESS {
            idle.pop_front();
        }
        idle.push_back((Instant::now(), session));
        drop(idle);
        let target = self.clone();
        keeper.spawn(async move {
            sleep(IDLE).await;
            lock(&target.idle).retain(|(since, _)| since.elapsed() < IDLE);
        });
    }

    async fn call(
        self: Arc<Self>,
        mut session: Session,
        frame: Bytes,
    ) -> io::Result<(Session, Bytes)> {
        session.watch.check().map_err(denied)?;
        if let Some(identity) = &self.identity
            && session.renewal.is_some_and(|at| at <= Instant::now())
        {
            session.renewal = identity.log_in(&mut session.stream, &self.address.host).await?;
        }
        if let Some(peer) = &session.proven {
            peer.check(Envelope::peek(frame.clone()).map(|envelope| envelope.to.0.node))?;
        }
        let response = call(&mut session.stream, frame).await?;
        if let Some(peer) = &session.proven {
            peer.check(Reply::sender(&response))?;
        }
        match Reply::denial(&response) {
            Some(why) => Err(denied(why)),
            None => Ok((session, response)),
        }
    }

    /// The error for the caller. A refusal is logged here, since the caller may have given up.
    fn explain(&self, error: &io::Error) -> NetworkError {
        let is_denied = error.kind() == ErrorKind::PermissionDenied;
        let Some(why) = tls_failure(error).or_else(|| is_denied.then(|| error.to_string())) else {
            return match error.kind() {
                ErrorKind::UnexpectedEof => other(format!(
                    "it closed the connection, so it has stopped or is no Corelog controller; if \
                     it runs, {SAME_PROTOCOL}"
                )),
                _ => other(error),
            };
        };
        let mut warned = lock(&self.warned);
        if warned.is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            *warned = Some(Instant::now());
            tracing::warn!("cannot use the controller at {}: {why}", self.address);
        }
        NetworkError::Other(why)
    }
}

impl Outbound {
    fn new(target: Arc<Target>, session: Session) -> Outbound {
        Outbound { target, session: Some(session), in_flight: Mutex::new(None) }
    }

    async fn challenge(&mut self, challenger: &Challenger) -> io::Result<()> {
        let pending = challenger.begin();
        let response = timeout(CHALLENGE_TIMEOUT, self.call(pending.frame())).await;
        let late = || format!("no response to a challenge in {} s", CHALLENGE_TIMEOUT.as_secs());
        let proven = pending.check(response.map_err(|_| io::Error::other(late()))??)?;
        self.session.as_mut().expect("a call that succeeds keeps its session").proven =
            Some(proven);
        Ok(())
    }

    async fn call(&mut self, frame: Bytes) -> io::Result<Bytes> {
        let session = self.session.take().ok_or(ErrorKind::NotConnected)?;
        let request: InFlight = Box::pin(self.target.clone().call(session, frame));
        let in_flight = self.in_flight.get_mut().unwrap_or_else(PoisonError::into_inner);
        let outcome = in_flight.insert(request).await;
        *in_flight = None;
        let (session, response) = outcome?;
        self.session = Some(session);
        Ok(response)
    }
}

impl Connection for Outbound {
    fn exchange(&mut self, frame: Bytes) -> Exchange<'_> {
        Box::pin(async move {
            let response = self.call(frame).await;
            response.map_err(|error| self.target.explain(&error))
        })
    }

    fn close(mut self: Box<Self>) {
        self.session = None;
    }
}

impl Drop for Outbound {
    fn drop(&mut self) {
        if let Some(session) = self.session.take() {
            self.target.keep(session);
        }
        let request = lock(&self.in_flight).take();
        // A request that has panicked cannot be polled again.
        if let (Some(request), Some(keeper)) = (request, &self.target.keeper)
            && !std::thread::panicking()
        {
            let target = self.target.clone();
            keeper.spawn(async move {
                if let Ok(Ok((session, _))) = timeout(IDLE, request).await {
                    target.keep(session);
                }
            });
        }
    }
}
