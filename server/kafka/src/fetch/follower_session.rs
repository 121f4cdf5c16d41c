//! The fetch session of a follower's connection, and its parked partitions.
//!
//! A follower fetches thousands of partitions, of which few change. Idle ones are *parked* in
//! groups: each group has one engine fetch that stands across the follower's requests, and a
//! request reads only the other partitions. A group is unparked when its fetch finds a change, so a
//! request costs time in proportion to the partitions that are written.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::task::Poll;

use corelog_core::id::{Instant, Offset, PartitionIndex, TopicId, TopicPartition};
use corelog_core::io::request::{Fetch, FetchPart, Reader, Request};
use corelog_core::log::Isolation;
use corelog_core::metadata::record::BrokerId;
use corelog_drive::PendingReply;

use crate::broker::{AT_ONCE, Broker};
use crate::fetch::fetch_portions::part;
use crate::fetch::pending_set::PendingSet;
use crate::fetch_sessions::{FetchSession, Idle, Place, SharedSession};

/// Partitions of a group. A change of one has all of them read; a smaller session parks none.
const GROUP: usize = 16;

/// Each request is one sweep for idle partitions, and so is a pause of so many milliseconds.
const SWEEP_MS: u64 = 32;

/// Milliseconds after which idle partitions are parked although they do not fill a group.
const REMAINDER_MS: u64 = 1_000;

/// A standing fetch ends after one to two times so many milliseconds.
const STANDING_MS: u64 = 3_600_000;

/// Ends the session when it is dropped.
pub(crate) struct FollowerSession {
    broker: Rc<Broker>,
    session: Weak<RefCell<FetchSession>>,
    /// The engine fetch of each parked group.
    standing: PendingSet<PendingReply>,
    /// The follower for which the groups were parked, with its broker epoch.
    reader: Reader,
    /// The only group that may not be full.
    remainder: Option<Place>,
    remainder_due: Instant,
    swept_at: Instant,
}

/// The broker that serves a connection's request, and the connection's session.
#[derive(Clone, Copy)]
pub(crate) struct Connection<'a> {
    pub(crate) broker: &'a Rc<Broker>,
    pub(crate) session: &'a RefCell<Option<FollowerSession>>,
}

/// Ties a new session to the connection.
pub(crate) fn begin(connection: Connection<'_>, id: i32) {
    let session = connection.broker.fetch_sessions.borrow().find(id);
    connection.session.replace(session.map(|one| FollowerSession::new(connection, &one)));
}

/// Unparks the groups that have changed, and cancels the fetches of unparked groups.
pub(crate) async fn resume(connection: Connection<'_>, session: &SharedSession) {
    {
        let mut own = connection.session.borrow_mut();
        own.take_if(|own| !own.session.ptr_eq(&Rc::downgrade(session)));
        let own = own.get_or_insert_with(|| FollowerSession::new(connection, session));
        session.borrow_mut().take_named().into_iter().for_each(|group| own.standing.remove(group));
    }
    while connection.with(|own| own.unpark_next(&mut session.borrow_mut())) == Some(true) {
        connection.broker.shard.yield_if_needed().await;
    }
}

/// Awaits `read`; `None` if it `may_restart` and a parked partition changes first.
pub(crate) async fn unless_woken<T>(
    connection: Connection<'_>,
    may_restart: bool,
    read: impl Future<Output = T>,
) -> Option<T> {
    let mut read = pin!(read);
    poll_fn(|cx| {
        if may_restart && connection.with(|own| own.standing.has_ready(cx)) == Some(true) {
            return Poll::Ready(None);
        }
        read.as_mut().poll(cx).map(Some)
    })
    .await
}

/// Parks the idle partitions of which the follower is an in-sync replica, or all if it is
/// sidelined. The leader unparks those whose ISR needs it.
pub(crate) async fn park_idle(
    connection: Connection<'_>,
    session: &SharedSession,
    reader: &Reader,
) {
    let (shard, image) = (&connection.broker.shard, connection.broker.image());
    let Reader::Follower { id, .. } = reader else { return };
    let begun = connection.with(|own| own.begin_sweep(&mut session.borrow_mut(), reader));
    let Some((sweeps, least)) = begun.flatten() else { return };
    let is_in_sync =
        |one: &Idle| image.partition(partition_of(one)).is_some_and(|state| state.isr.contains(id));
    let (mut idle, mut from) = (Vec::new(), Some(0));
    while let Some(place) = from {
        shard.yield_if_needed().await;
        from = session.borrow_mut().sweep(place, AT_ONCE, sweeps, &mut idle);
        let least = if from.is_some() { GROUP } else { least };
        if idle.len() >= least && image.sidelined() != Some(*id) {
            idle.retain(is_in_sync);
        }
        let count = idle.len() - idle.len() % least;
        for some in idle[..count].chunks(GROUP) {
            let group = session.borrow_mut().park(some);
            connection.with(|own| own.watch(group, some, *id));
        }
        idle.drain(..count);
    }
}

fn partition_of(idle: &Idle) -> TopicPartition {
    let index = PartitionIndex(idle.wanted.partition.cast_unsigned());
    TopicPartition { topic: TopicId(idle.topic.0), index }
}

impl Connection<'_> {
    fn with<T>(self, act: impl FnOnce(&mut FollowerSession) -> T) -> Option<T> {
        self.session.borrow_mut().as_mut().map(act)
    }
}

impl FollowerSession {
    fn new(connection: Connection<'_>, session: &SharedSession) -> FollowerSession {
        FollowerSession {
            broker: connection.broker.clone(),
            session: Rc::downgrade(session),
            standing: PendingSet::new(),
            reader: Reader::default(),
            remainder: None,
            remainder_due: Instant::default(),
            swept_at: connection.broker.shard.instant(),
        }
    }

    /// Unparks a group that has changed or has no standing fetch. Returns whether there was one.
    /// Groups without a fetch, such as those parked on another shard, are the oldest.
    fn unpark_next(&mut self, session: &mut FetchSession) -> bool {
        let unwatched = session.first_parked().filter(|group| !self.standing.contains(*group));
        let Some(group) = unwatched.or_else(|| self.standing.pop_ready()) else { return false };
        session.unpark(group);
        true
    }

    /// Returns how many sweeps a request counts for, and the size of the smallest group to park.
    fn begin_sweep(&mut self, session: &mut FetchSession, reader: &Reader) -> Option<(u8, usize)> {
        if self.reader != *reader {
            // The leaders must learn a new broker epoch, so the next request reads all partitions.
            (self.reader, self.standing) = (reader.clone(), PendingSet::new());
            self.remainder = None;
        }
        let now = self.broker.shard.instant();
        let pause_ms = now.ms_since(std::mem::replace(&mut self.swept_at, now));
        if session.len() < GROUP || session.unparked_len() == 0 {
            return None;
        }
        let sweeps = u8::try_from(1 + pause_ms / SWEEP_MS).unwrap_or(u8::MAX);
        if now < self.remainder_due {
            return Some((sweeps, GROUP));
        }
        self.remainder_due = now.plus_ms(REMAINDER_MS);
        if let Some(group) = self.remainder.take() {
            self.standing.remove(group);
            session.unpark(group);
        }
        Some((sweeps, 1))
    }

    /// Submits the standing fetch of a group.
    fn watch(&mut self, group: Place, idle: &[Idle], follower: BrokerId) {
        let known = |one: &Idle| FetchPart {
            log_start: Offset(one.log_start),
            ..part(partition_of(one), &one.wanted)
        };
        // Groups that expire together would be one long turn.
        let wait_ms = STANDING_MS + group.wrapping_mul(1_009) % STANDING_MS;
        let fetch = Fetch {
            max_bytes: 1,
            min_bytes: 1,
            deadline: self.broker.shard.instant().plus_ms(wait_ms),
            isolation: Isolation::ReadUncommitted,
            parts: idle.iter().map(known).collect(),
            reader: Reader::Parked(follower),
        };
        self.standing.insert(group, self.broker.shard.submit(Request::Fetch(fetch)));
        if idle.len() < GROUP {
            self.remainder = Some(group);
        }
    }
}

impl Drop for FollowerSession {
    fn drop(&mut self) {
        let Some(session) = self.session.upgrade() else { return };
        let (id, is_large) = (session.borrow().id, session.borrow().len() > AT_ONCE);
        drop(session);
        let mut cache = self.broker.fetch_sessions.borrow_mut();
        match is_large.then(|| cache.release(id)).flatten() {
            // It takes milliseconds to free. The work thread drops it, run or not.
            Some(session) => drop(self.broker.shard.offload(move || drop(session))),
            None => drop(cache.remove(id)),
        }
    }
}
