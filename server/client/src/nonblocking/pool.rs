//! The connections of all identities, and their limits.

use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, Once, Weak};
use std::time::Duration;

use corelog_wire::error_code::ErrorCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::connection::Connection;
use super::connector::{Connector, Identity};
use super::error::Error;
use super::session::{
    DEDICATED_PER_IDENTITY, Destination, REQUESTS_PER_ROUTE, Route, Session, lock,
};
use super::wait::Wait;

/// For a pool of many callers, none of whom may crowd out the others.
const SHARED: Limits = Limits { requests_per_route: REQUESTS_PER_ROUTE, requests: 1024, idle: 512 };
/// For a pool of one caller.
pub(super) const SOLE: Limits = Limits { requests_per_route: 256, requests: 4096, idle: 4096 };
/// Dedicated connections.
const DEDICATED_MAX: usize = 4096;
/// Well below a broker's `connections.max.idle.ms`.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// Identities whose metadata and producer ids are kept while no client has them, and how long.
const SESSIONS_MAX: usize = 4096;
const SESSION_TIMEOUT: Duration = Duration::from_secs(600);
const SWEEP_INTERVAL: Duration = Duration::from_secs(15);
/// For a connection with its handshake and login.
const OPEN_TIMEOUT: Duration = Duration::from_secs(15);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

type Permits = [OwnedSemaphorePermit; 2];

/// The most connections with a request of bounded duration, and the most unused ones.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) requests_per_route: usize,
    requests: usize,
    idle: usize,
}

/// How long a connection is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    /// For one request that a broker answers soon. At a limit the request waits.
    Request,
    /// For any time. A limit refuses at once.
    Dedicated,
}

/// Connections by identity and broker.
pub struct Pool {
    connector: Arc<dyn Connector>,
    limits: Limits,
    requests: Arc<Semaphore>,
    dedicated: Arc<Semaphore>,
    /// The longest unused first.
    idle: Mutex<VecDeque<Idle>>,
    /// Each with the time of its last use.
    sessions: Mutex<HashMap<Identity, (Arc<Session>, Instant)>>,
    sweeper: Once,
    warned_at: Mutex<Option<Instant>>,
}

struct Idle {
    route: Arc<Route>,
    connection: Connection,
    since: Instant,
}

/// A connection that only its holder uses. When it is dropped it returns to the pool, unless a
/// call has failed or was cancelled.
#[derive(Debug)]
pub struct Dedicated {
    /// `None` only during the drop.
    connection: Option<Connection>,
    route: Arc<Route>,
    pool: Arc<Pool>,
    /// Whether the connection was idle, so that the broker may just have closed it.
    pub(super) is_reused: bool,
    _permits: Permits,
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").finish_non_exhaustive()
    }
}

impl Pool {
    /// An empty pool. It needs a runtime only from its first connection on.
    #[must_use]
    pub fn new(connector: Arc<dyn Connector>) -> Arc<Pool> {
        Pool::with_limits(connector, SHARED)
    }

    /// An empty pool for one identity with up to a thousand readers and transactional producers.
    /// A broker gets more of its requests at a time, and more connections stay open.
    #[must_use]
    pub fn for_one_caller(connector: Arc<dyn Connector>) -> Arc<Pool> {
        Pool::with_limits(connector, SOLE)
    }

    fn with_limits(connector: Arc<dyn Connector>, limits: Limits) -> Arc<Pool> {
        Arc::new(Pool {
            connector,
            limits,
            requests: Arc::new(Semaphore::new(limits.requests)),
            dedicated: Arc::new(Semaphore::new(DEDICATED_MAX)),
            idle: Mutex::default(),
            sessions: Mutex::default(),
            sweeper: Once::new(),
            warned_at: Mutex::default(),
        })
    }

    pub(super) fn session(&self, identity: Identity) -> Arc<Session> {
        let (mut sessions, now) = (lock(&self.sessions), Instant::now());
        if let Some((session, used)) = sessions.get_mut(&identity) {
            *used = now;
            return session.clone();
        }
        if sessions.len() >= SESSIONS_MAX {
            sessions.retain(|_, (session, _)| Arc::strong_count(session) > 1);
        }
        let session = Arc::new(Session::new(identity.clone(), self.limits.requests_per_route));
        sessions.insert(identity, (session.clone(), now));
        session
    }

    /// An idle connection of this session, or a new one, once the limits and quotas allow it.
    pub(super) async fn lease(
        self: &Arc<Self>,
        session: &Arc<Session>,
        destination: Destination,
        usage: Usage,
        wait: Wait,
    ) -> Result<Dedicated, Error> {
        let route = session.route(destination);
        let permits = self.admit(session, &route, usage, wait.deadline).await?;
        let mut lease = match self.take_idle(&route) {
            Some(connection) => self.lend(connection, route, permits, true),
            None => self.open(session, route, permits, wait.limit()).await?,
        };
        lease.set_timeout(wait.limit());
        Ok(lease)
    }

    async fn admit(
        &self,
        session: &Session,
        route: &Route,
        usage: Usage,
        deadline: Instant,
    ) -> Result<Permits, Error> {
        if usage == Usage::Dedicated {
            let take = |permits: &Arc<Semaphore>, most, whose| {
                permits.clone().try_acquire_owned().map_err(|_| self.busy(most, whose))
            };
            let own = take(&session.dedicated, DEDICATED_PER_IDENTITY, "readers of one caller")?;
            await_quota(route, &*self.connector, deadline).await?;
            return Ok([own, take(&self.dedicated, DEDICATED_MAX, "readers of all callers")?]);
        }
        let Limits { requests_per_route, requests, .. } = self.limits;
        let what = "requests of one caller to one broker";
        let own = self.acquire(&route.requests, deadline, requests_per_route, what).await?;
        await_quota(route, &*self.connector, deadline).await?;
        let what = "requests of all callers";
        Ok([own, self.acquire(&self.requests, deadline, requests, what).await?])
    }

    /// One of `most` permits for `what`.
    pub(super) async fn acquire(
        &self,
        permits: &Arc<Semaphore>,
        deadline: Instant,
        most: usize,
        what: &str,
    ) -> Result<OwnedSemaphorePermit, Error> {
        let acquired = timeout_at(deadline, permits.clone().acquire_owned()).await;
        acquired.ok().and_then(Result::ok).ok_or_else(|| self.busy(most, what))
    }

    fn busy(&self, most: usize, what: &str) -> Error {
        let text = format!("the limit of {most} concurrent {what} is reached; try again later");
        let (mut warned_at, now) = (lock(&self.warned_at), Instant::now());
        if warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL) {
            *warned_at = Some(now);
            tracing::warn!("{text}");
        }
        Error::Busy(text)
    }

    fn take_idle(&self, route: &Arc<Route>) -> Option<Connection> {
        let now = Instant::now();
        loop {
            let mut idle = lock(&self.idle);
            let is_free = |one: &Idle| one.connection.throttled_until().is_none_or(|at| at <= now);
            let at = idle.iter().rposition(|one| Arc::ptr_eq(&one.route, route) && is_free(one))?;
            let mut connection = idle.remove(at)?.connection;
            drop(idle);
            if !connection.is_closed() {
                return Some(connection);
            }
        }
    }

    /// Connects in a task: a login that outlasts this caller's patience serves the next caller.
    async fn open(
        self: &Arc<Self>,
        session: &Arc<Session>,
        route: Arc<Route>,
        permits: Permits,
        limit: Duration,
    ) -> Result<Dedicated, Error> {
        self.sweeper.call_once(|| drop(tokio::spawn(sweep(Arc::downgrade(self)))));
        let name = name(&route, &*self.connector);
        let (pool, session) = (self.clone(), session.clone());
        let task = tokio::spawn(async move {
            let connecting = pool.connector.connect(route.broker.as_deref(), &session.identity);
            let opened = timeout(OPEN_TIMEOUT, connecting).await.ok()?;
            Some(opened.map(|connection| pool.lend(connection, route, permits, false)))
        });
        match timeout(limit, task).await {
            Ok(Ok(Some(opened))) => Ok(opened?),
            _ => Err(Error::Timeout(format!("{name} did not accept a connection in time"))),
        }
    }

    fn lend(
        self: &Arc<Self>,
        connection: Connection,
        route: Arc<Route>,
        permits: Permits,
        is_reused: bool,
    ) -> Dedicated {
        let (connection, pool) = (Some(connection), self.clone());
        Dedicated { connection, route, pool, is_reused, _permits: permits }
    }

    /// Closes and forgets what has been unused for too long.
    pub(super) fn expire(&self, now: Instant) {
        lock(&self.idle).retain(|idle| now < idle.since + IDLE_TIMEOUT);
        lock(&self.sessions).retain(|_, (session, used)| {
            session.expire(now);
            Arc::strong_count(session) > 1 || now < *used + SESSION_TIMEOUT
        });
    }
}

async fn sweep(pool: Weak<Pool>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(pool) = pool.upgrade() else { return };
        pool.expire(Instant::now());
    }
}

async fn await_quota(
    route: &Route,
    connector: &dyn Connector,
    deadline: Instant,
) -> Result<(), Error> {
    while let Some(until) = route.throttled_until(Instant::now()) {
        sleep_until(until.min(deadline)).await;
        if until >= deadline {
            let name = name(route, connector);
            let text = format!("{name} throttles this caller, who is above a quota");
            return Err(Error::kafka(ErrorCode::ThrottlingQuotaExceeded, text));
        }
    }
    Ok(())
}

fn name(route: &Route, connector: &dyn Connector) -> String {
    match &route.broker {
        Some(broker) => format!("broker {} at {}", broker.id, broker.address()),
        None => connector.default_peer(),
    }
}

impl Deref for Dedicated {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.connection.as_ref().expect("only the drop takes the connection")
    }
}

impl DerefMut for Dedicated {
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("only the drop takes the connection")
    }
}

impl Drop for Dedicated {
    fn drop(&mut self) {
        let Some(connection) = self.connection.take().filter(|one| !one.is_broken()) else {
            return;
        };
        self.route.throttle(connection.throttled_until());
        let mut idle = lock(&self.pool.idle);
        idle.push_back(Idle { route: self.route.clone(), connection, since: Instant::now() });
        if idle.len() > self.pool.limits.idle {
            idle.pop_front();
        }
    }
}
