//! The fetch session of a follower's connection, and its parked partitions.
//!
//! A follower fetches thousands of partitions, of which few change. Idle ones are *parked* in
//! groups: each group has one engine fetch that stands across the follower's requests, and a
//! request reads only the other partitions. A group is unparked when its fetch finds a change, so a
//! request costs time in proportion to the partitions that are written.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use corelog_core::id::{Instant, Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Fetched, Reader, Reply, Request};
use corelog_core::log::{Isolation, ReadError};
use corelog_drive::{PendingReply, ShardHandle};

use crate::broker::{AT_ONCE, Broker};
use crate::fetch::fetch_portions::part;
use crate::fetch_sessions::{FetchSession, Idle, Place, SharedSession};

/// Partitions of a group, at least and at most.
const GROUP: (usize, usize) = (16, 256);

/// Milliseconds between two sweeps for idle partitions.
const SWEEP_MS: u64 = 1_000;

/// A standing fetch is renewed so many times within `replica.lag.time.max.ms`, which tells the
/// leader that the follower is still caught up.
const RENEWALS: u64 = 6;

/// Ends the session when it is dropped.
pub(crate) struct FollowerSession {
    broker: Rc<Broker>,
    session: Weak<RefCell<FetchSession>>,
    /// By ascending group.
    standing: Vec<StandingFetch>,
    /// The image's `topics_version` when the groups were parked.
    topics_version: u64,
    next_sweep: Instant,
}

/// The broker that serves a connection's request, and the connection's session.
#[derive(Clone, Copy)]
pub(crate) struct Connection<'a> {
    pub(crate) broker: &'a Rc<Broker>,
    pub(crate) session: &'a RefCell<Option<FollowerSession>>,
}

/// The engine fetch of a parked group.
struct StandingFetch {
    group: Place,
    fetch: Fetch,
    /// The leader's log start offsets that the follower knows.
    log_starts: Vec<Offset>,
    wait_ms: u64,
    reply: PendingReply,
}

/// Ties a new session to the connection.
pub(crate) fn begin(connection: Connection<'_>, id: i32) {
    let session = connection.broker.fetch_sessions.borrow().find(id);
    connection.session.replace(session.map(|one| FollowerSession::new(connection, &one)));
}

/// Unparks the groups that have no standing fetch, and cancels the fetches of unparked groups.
/// After a change of partitions all are unparked, since the follower may have left an ISR.
pub(crate) async fn resume(connection: Connection<'_>, session: &SharedSession) {
    let mut parked = session.borrow().parked();
    {
        let mut own = connection.session.borrow_mut();
        own.take_if(|own| !own.session.ptr_eq(&Rc::downgrade(session)));
        let own = own.get_or_insert_with(|| FollowerSession::new(connection, session));
        let version = connection.broker.image().topics_version();
        let is_current = std::mem::replace(&mut own.topics_version, version) == version;
        own.standing.retain(|one| is_current && parked.binary_search(&one.group).is_ok());
        parked.retain(|group| own.standing.binary_search_by_key(group, |one| one.group).is_err());
    }
    for group in parked {
        connection.broker.shard.yield_if_needed().await;
        session.borrow_mut().unpark(group);
    }
}

/// Awaits `read`; `None` if a parked partition changes first.
pub(crate) async fn unless_woken<T>(
    connection: Connection<'_>,
    read: impl Future<Output = T>,
) -> Option<T> {
    let mut read = pin!(read);
    poll_fn(|cx| {
        if connection.broker.serves_followers
            && let Some(own) = &mut *connection.session.borrow_mut()
        {
            let before = own.standing.len();
            own.standing.retain_mut(|one| one.stands(&connection.broker.shard, cx));
            if own.standing.len() < before {
                return Poll::Ready(None);
            }
        }
        read.as_mut().poll(cx).map(Some)
    })
    .await
}

/// Parks the idle partitions of which the follower is an in-sync replica, if a sweep is due.
pub(crate) async fn park_idle(
    connection: Connection<'_>,
    session: &SharedSession,
    reader: &Reader,
) {
    let (shard, image) = (&connection.broker.shard, connection.broker.image());
    let (Reader::Follower { id, .. }, Some(cluster)) = (reader, &connection.broker.config.cluster)
    else {
        return;
    };
    let (now, wait_ms) = (shard.instant(), cluster.replication.lag_time_ms / RENEWALS);
    match &mut *connection.session.borrow_mut() {
        Some(own) if own.next_sweep <= now && wait_ms >= SWEEP_MS => {
            own.next_sweep = now.plus_ms(SWEEP_MS);
        }
        _ => return,
    }
    let is_in_sync =
        |one: &Idle| image.partition(partition_of(one)).is_some_and(|state| state.isr.contains(id));
    let (mut idle, mut from) = (Vec::new(), Some(0));
    while let Some(place) = from {
        shard.yield_if_needed().await;
        let mut some = Vec::new();
        from = session.borrow_mut().sweep(place, AT_ONCE, &mut some);
        idle.extend(some.into_iter().filter(is_in_sync));
    }
    for some in idle.chunks(GROUP.1).filter(|some| some.len() >= GROUP.0) {
        shard.yield_if_needed().await;
        let group = session.borrow_mut().park(some);
        // Groups that expire together would be one long turn.
        let wait_ms = wait_ms - group.wrapping_mul(37) % (wait_ms / 4);
        let standing = StandingFetch::submit(shard, group, some, reader, wait_ms);
        if let Some(own) = &mut *connection.session.borrow_mut() {
            own.standing.push(standing);
        }
    }
}

fn partition_of(idle: &Idle) -> TopicPartition {
    let index = PartitionIndex(idle.wanted.partition.cast_unsigned());
    TopicPartition { topic: TopicId(idle.topic.0), index }
}

impl FollowerSession {
    fn new(connection: Connection<'_>, session: &SharedSession) -> FollowerSession {
        FollowerSession {
            broker: connection.broker.clone(),
            session: Rc::downgrade(session),
            standing: Vec::new(),
            topics_version: connection.broker.image().topics_version(),
            next_sweep: connection.broker.shard.instant(),
        }
    }
}

impl Drop for FollowerSession {
    fn drop(&mut self) {
        if let Some(session) = self.session.upgrade() {
            self.broker.fetch_sessions.borrow_mut().remove(session.borrow().id);
        }
    }
}

impl StandingFetch {
    fn submit(
        shard: &ShardHandle,
        group: Place,
        idle: &[Idle],
        reader: &Reader,
        wait_ms: u64,
    ) -> StandingFetch {
        let fetch = Fetch {
            max_bytes: 1,
            min_bytes: 1,
            deadline: shard.instant().plus_ms(wait_ms),
            isolation: Isolation::ReadUncommitted,
            parts: idle.iter().map(|one| part(partition_of(one), &one.wanted)).collect(),
            reader: reader.clone(),
        };
        let log_starts = idle.iter().map(|one| Offset(one.log_start)).collect();
        let reply = shard.submit(Request::Fetch(fetch.clone()));
        StandingFetch { group, fetch, log_starts, wait_ms, reply }
    }

    /// Whether the group is still idle. A fetch that has expired is renewed; this happens only
    /// during a request, so the partitions of a silent follower are not reported as fetched.
    fn stands(&mut self, shard: &ShardHandle, cx: &mut Context<'_>) -> bool {
        while let Poll::Ready(reply) = Pin::new(&mut self.reply).poll(cx) {
            let Reply::Fetch(results) = reply else { return false };
            let mut parts = self.fetch.parts.iter().zip(&self.log_starts).zip(&results);
            let is_idle = parts.all(|((part, start), result)| is_unchanged(part, *start, result));
            if !is_idle || shard.instant() < self.fetch.deadline {
                return false;
            }
            self.fetch.deadline = shard.instant().plus_ms(self.wait_ms);
            self.reply = shard.submit(Request::Fetch(self.fetch.clone()));
        }
        true
    }
}

/// Whether a follower at the high watermark, which knows this log start offset, lacks nothing.
fn is_unchanged(part: &FetchPart, start: Offset, result: &Result<Fetched, ReadError>) -> bool {
    result.as_ref().is_ok_and(|fetched| {
        (fetched.high_watermark, fetched.log_start) == (part.offset, start)
            && fetched.diverging.is_none()
            && fetched.is_empty()
    })
}
