//! What a connection is doing, and since when. The listener enforces all deadlines from this
//! record, so a request sets no timer.

use std::collections::HashMap;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use corelog_security::tls::RevocationWatch;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::cut::OpenBody;
use crate::tenant::Tenant;

/// The time for a TLS handshake and a request's head.
const HEAD_TIME: Duration = Duration::from_secs(30);
/// The time between two requests.
const IDLE_TIME: Duration = Duration::from_secs(120);
/// How long a client may leave a response unread.
const STALL_TIME: Duration = Duration::from_secs(30);
/// How long a request or a stream may last without a byte in either direction.
const QUIET_TIME: Duration = Duration::from_secs(15 * 60);

/// How long a connection is safe from eviction, without and with a request in progress.
const GRACE: Duration = Duration::from_millis(300);
const BUSY_GRACE: Duration = Duration::from_secs(1);
/// After this time without a request, a connection goes before any user's request in progress.
const UNUSED: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Between two requests.
    Idle,
    /// A request has begun, and its caller is not known yet.
    Head,
    /// A router has the request, or its response has not ended.
    Busy,
}

#[derive(Clone, Debug)]
pub(crate) struct State {
    /// The tenant of the latest request; before the first, the address.
    tenant: Tenant,
    opened: Instant,
    phase: Phase,
    /// The start of a head; in the other phases the latest transfer.
    since: Instant,
    /// Since when the socket has taken no bytes.
    stalled: Option<Instant>,
}

impl State {
    /// The deadline that has passed, in words.
    pub(crate) fn overdue(&self, now: Instant) -> Option<&'static str> {
        let (limit, why) = match self.phase {
            Phase::Idle => (IDLE_TIME, "it was idle"),
            Phase::Head => (HEAD_TIME, "its request head took too long"),
            Phase::Busy => (QUIET_TIME, "its request transferred nothing for too long"),
        };
        match self.stalled {
            Some(since) if now - since >= STALL_TIME => Some("it did not read its response"),
            _ => (now - self.since >= limit).then_some(why),
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.phase == Phase::Idle && self.stalled.is_none()
    }
}

/// The connection that makes room for a new one: the longest quiet, and one with a request in
/// progress only if all have one. `None` while that connection is within its grace.
///
/// A tenant with more than half of the connections loses one of its own. Its grace counts from the
/// connection's start, so steady traffic keeps nobody out. A gateway may be such a tenant, so no
/// request is cut while another connection is unused.
pub(crate) fn victim(states: &[State], now: Instant) -> Option<usize> {
    let mut counts = HashMap::<&Tenant, usize>::new();
    states.iter().for_each(|one| *counts.entry(&one.tenant).or_default() += 1);
    let greedy = counts.into_iter().find(|(_, count)| 2 * count > states.len());
    let is_busy = |one: &State| one.phase == Phase::Busy && one.stalled.is_none();
    let grace = |one: &State| if is_busy(one) { BUSY_GRACE } else { GRACE };
    let is_spared = |one: &State| greedy.is_some_and(|(tenant, _)| one.tenant != *tenant);
    let is_unused = |one: &State| one.phase != Phase::Busy && now - one.since >= UNUSED;
    let candidates = states.iter().enumerate().filter(|(_, one)| !is_spared(one) || is_unused(one));
    let (index, one) =
        candidates.min_by_key(|(_, one)| (is_busy(one), is_spared(one), one.since))?;
    let start = if greedy.is_some() { one.opened } else { one.since };
    (now - start >= grace(one)).then_some(index)
}

/// Shared by a connection's task and its listener.
pub(crate) struct Activity {
    state: Mutex<State>,
    revocation: Mutex<RevocationWatch>,
    pub(crate) body: OpenBody,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Activity {
    pub(crate) fn new(tenant: Tenant) -> Arc<Activity> {
        let now = Instant::now();
        let state = State { tenant, opened: now, phase: Phase::Idle, since: now, stalled: None };
        Arc::new(Activity {
            state: state.into(),
            revocation: Mutex::default(),
            body: OpenBody::default(),
        })
    }

    pub(crate) fn state(&self) -> State {
        lock(&self.state).clone()
    }

    /// The connection's task has found the caller of a request.
    pub(crate) fn admit(&self, tenant: Tenant) {
        lock(&self.state).tenant = tenant.clone();
        tenant.enter();
        self.enter(Phase::Busy);
    }

    pub(crate) fn enter(&self, phase: Phase) {
        let mut state = lock(&self.state);
        (state.phase, state.since) = (phase, Instant::now());
    }

    pub(crate) fn watch(&self, revocation: RevocationWatch) {
        *lock(&self.revocation) = revocation;
    }

    /// Fails if a reloaded list has revoked the client's certificate.
    pub(crate) fn check_certificate(&self) -> Result<(), String> {
        lock(&self.revocation).check()
    }

    fn has_read(&self) {
        let mut state = lock(&self.state);
        match state.phase {
            Phase::Idle => (state.phase, state.since) = (Phase::Head, Instant::now()),
            Phase::Head => {}
            Phase::Busy => state.since = Instant::now(),
        }
    }

    fn has_written<T>(&self, result: Poll<T>) -> Poll<T> {
        let mut state = lock(&self.state);
        match (&result, state.phase) {
            (Poll::Pending, _) => _ = state.stalled.get_or_insert_with(Instant::now),
            (Poll::Ready(_), Phase::Head) => state.stalled = None,
            (Poll::Ready(_), _) => (state.stalled, state.since) = (None, Instant::now()),
        }
        result
    }
}

/// A socket that records its transfers.
pub(crate) struct Recorded {
    pub(crate) socket: TcpStream,
    pub(crate) activity: Arc<Activity>,
}

impl AsyncRead for Recorded {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let result = Pin::new(&mut self.socket).poll_read(context, buffer);
        if buffer.filled().len() > before {
            self.activity.has_read();
        }
        result
    }
}

impl AsyncWrite for Recorded {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.activity.body.before_write(&self.socket)?;
        let result = Pin::new(&mut self.socket).poll_write(context, bytes);
        self.activity.has_written(result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.activity.body.before_write(&self.socket)?;
        let result = Pin::new(&mut self.socket).poll_write_vectored(context, pieces);
        self.activity.has_written(result)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.activity.body.before_shutdown(&self.socket)?;
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::Phase::{Busy, Head, Idle};
    use super::*;

    /// A phase, the milliseconds since its latest progress, and whether the socket is full.
    type Row = (Phase, u64, bool);

    fn state((phase, ms, is_stalled): Row, now: Instant) -> State {
        let since = now - Duration::from_millis(ms);
        let tenant = Tenant::Principal(ms.to_string().into());
        State { tenant, opened: since, phase, since, stalled: is_stalled.then_some(since) }
    }

    #[test]
    fn each_phase_has_its_deadline() {
        let now = Instant::now() + 2 * QUIET_TIME;
        for (phase, is_stalled, seconds) in
            [(Idle, false, 120), (Head, false, 30), (Busy, false, 900), (Busy, true, 30)]
        {
            let is_overdue = |ms| state((phase, ms, is_stalled), now).overdue(now).is_some();
            assert_eq!([seconds * 1000 - 1, seconds * 1000].map(is_overdue), [false, true]);
        }
    }

    #[test]
    fn a_working_connection_is_evicted_last() {
        let now = Instant::now() + QUIET_TIME;
        let table: [(&[Row], Option<usize>); 5] = [
            (&[(Busy, 9000, false), (Idle, 400, false), (Head, 500, false)], Some(2)),
            (&[(Busy, 9000, false), (Busy, 400, true)], Some(1)),
            (&[(Busy, 9000, false), (Idle, 10, false)], None),
            (&[(Busy, 2000, false), (Busy, 9000, false)], Some(1)),
            (&[(Busy, 900, false)], None),
        ];
        for (rows, expected) in table {
            let states = Vec::from_iter(rows.iter().map(|row| state(*row, now)));
            assert_eq!(victim(&states, now), expected, "{rows:?}");
        }
    }

    #[test]
    fn a_user_with_most_connections_loses_its_own() {
        let now = Instant::now() + QUIET_TIME;
        for (idle_ms, count, age, expected) in [
            (900, 1, BUSY_GRACE, Some(0)),
            (900, 2, BUSY_GRACE, Some(1)),
            (900, 2, GRACE, None),
            (9000, 2, BUSY_GRACE, Some(0)),
        ] {
            let busy = State { opened: now - age, ..state((Busy, 5, false), now) };
            let states = [vec![state((Idle, idle_ms, false), now)], vec![busy; count]].concat();
            assert_eq!(victim(&states, now), expected, "{idle_ms} {count} {age:?}");
        }
    }
}
