//! The counters of one client on one shard.

use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::clients::ClientCounts;

use super::key::ClientKey;
use super::recent::{LastMinute, Recent};
use super::uses::{Room, Uses};
use crate::label::is_shortened;
use crate::traffic::work;

/// For how long a client, and its use of a topic or a group, are remembered.
pub(super) const REMEMBERED_MS: u64 = 900_000;

/// How often what is older is looked for.
pub(super) const TIDY_MS: u64 = 60_000;

/// Requests that cost a broker about as much as a new connection.
const REQUESTS_PER_CONNECTION: i64 = 10;

/// Adds each count of `more` to `sum`.
pub fn add_counts(sum: &mut ClientCounts, more: &ClientCounts) {
    macro_rules! add {
        ($($field:ident)*) => {
            *sum = ClientCounts { $($field: sum.$field.saturating_add(more.$field)),* }
        };
    }
    add!(
        requests connections bytes_in bytes_out records_in batches_in commits errors throttled_ms
        brief_connections tiny_batches small_commits
    );
}

/// An estimate of the work that a client has caused, by which the busiest are chosen.
pub fn weight(counts: &ClientCounts) -> u64 {
    let connections = counts.connections.saturating_mul(REQUESTS_PER_CONNECTION);
    let requests = counts.requests.saturating_add(connections);
    let bytes = counts.bytes_in.saturating_add(counts.bytes_out);
    work(requests.unsigned_abs(), bytes.unsigned_abs()) as u64
}

/// The records that a client has written to a topic, and read from it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Flow {
    pub(super) bytes_in: i64,
    pub(super) bytes_out: i64,
    pub(super) records_in: i64,
}

impl Flow {
    pub(super) fn add(&mut self, more: &Flow) {
        self.bytes_in += more.bytes_in;
        self.bytes_out += more.bytes_out;
        self.records_in += more.records_in;
    }
}

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Write,
    Read,
    /// Ties what a group's coordinator counts of a client to the topic.
    Commit,
}

/// A client's use of a topic. `T` is a [`Flow`], or those of several periods.
#[derive(Debug, Default)]
pub(super) struct TopicUse<T> {
    pub(super) flow: T,
    pub(super) written: Option<Instant>,
    pub(super) read: Option<Instant>,
    committed: Option<Instant>,
}

pub(super) struct Entry {
    pub(super) key: Arc<ClientKey>,
    pub(super) open_connections: u32,
    /// Whether it is in the roster's list of those that may be forgotten.
    pub(super) has_departed: bool,
    first_seen: Instant,
    pub(super) last_seen: Instant,
    pruned: Instant,
    current: LastMinute<ClientCounts>,
    recent: Recent<ClientCounts, 300>,
    last_error: Option<(Instant, ErrorCode)>,
    topics: Uses<TopicId, TopicUse<LastMinute<Flow>>>,
    groups: Uses<Arc<str>, Instant>,
    /// When there was last no room for a topic or a group.
    overflowed: Option<Instant>,
}

/// A copy of an entry, which can leave its shard.
pub(super) struct Seen {
    pub(super) key: Arc<ClientKey>,
    pub(super) open_connections: u32,
    /// The start of the time that `current` and the topics cover.
    pub(super) since: Instant,
    pub(super) last_seen: Instant,
    pub(super) current: ClientCounts,
    pub(super) recent: ClientCounts,
    pub(super) last_error: Option<(Instant, ErrorCode)>,
    pub(super) topics: Vec<(TopicId, TopicUse<Flow>)>,
    pub(super) groups: Vec<Arc<str>>,
}

impl Entry {
    pub(super) fn new(key: Arc<ClientKey>, now: Instant, topics: &Room, groups: &Room) -> Entry {
        Entry {
            key,
            open_connections: 0,
            has_departed: false,
            first_seen: now,
            last_seen: now,
            pruned: now,
            current: Recent::default(),
            recent: Recent::default(),
            last_error: None,
            topics: Uses::new(topics),
            groups: Uses::new(groups),
            overflowed: None,
        }
    }

    pub(super) fn count(&mut self, now: Instant, add: impl Fn(&mut ClientCounts)) {
        add(self.current.at(now));
        add(self.recent.at(now));
    }

    pub(super) fn request(&mut self, now: Instant) {
        self.last_seen = now;
        self.count(now, |counts| counts.requests += 1);
        if now >= self.pruned.plus_ms(TIDY_MS) {
            self.prune(now);
        }
    }

    pub(super) fn fail(&mut self, now: Instant, error: ErrorCode) {
        self.count(now, |counts| counts.errors += 1);
        self.last_error = Some((now, error));
    }

    pub(super) fn use_topic(&mut self, now: Instant, topic: TopicId, way: Direction, more: Flow) {
        let Some(used) = self.topics.of(&topic, |topic| *topic) else {
            self.overflowed = Some(now);
            return;
        };
        used.flow.at(now).add(&more);
        let last = match way {
            Direction::Write => &mut used.written,
            Direction::Read => &mut used.read,
            Direction::Commit => &mut used.committed,
        };
        *last = Some(now).max(*last);
    }

    /// A name that is too long is left out: ACLs could not decide on a part of it.
    pub(super) fn use_group(&mut self, now: Instant, group: &str) {
        let last = if is_shortened(group) { None } else { self.groups.of(group, |it| it.into()) };
        match last {
            Some(last) => *last = now,
            None => self.overflowed = Some(now),
        }
    }

    pub(super) fn weight(&self, now: Instant) -> u64 {
        self.recent.parts(now).map(weight).sum()
    }

    pub(super) fn is_expired(&self, now: Instant) -> bool {
        self.open_connections == 0 && !is_remembered(Some(self.last_seen), now)
    }

    pub(super) fn is_incomplete(&self, now: Instant) -> bool {
        is_remembered(self.overflowed, now)
    }

    /// The number of its topics and groups.
    pub(super) fn uses(&self) -> usize {
        self.topics.all().len() + self.groups.all().len()
    }

    /// Forgets the topics and groups that it has not used for long.
    pub(super) fn prune(&mut self, now: Instant) {
        self.pruned = now;
        self.topics
            .retain(|used| is_remembered(used.written.max(used.read).max(used.committed), now));
        self.groups.retain(|last| is_remembered(Some(*last), now));
    }

    /// With a topic, the copy has no other.
    pub(super) fn copy(&self, now: Instant, only: Option<TopicId>) -> Seen {
        let (mut current, mut recent) = Default::default();
        self.current.parts(now).for_each(|part| add_counts(&mut current, part));
        self.recent.parts(now).for_each(|part| add_counts(&mut recent, part));
        let topics = self.topics.all().iter().filter(|(id, _)| only.is_none_or(|only| only == *id));
        let topics = topics.map(|(id, TopicUse { flow: periods, written, read, .. })| {
            let mut flow = Flow::default();
            periods.parts(now).for_each(|part| flow.add(part));
            let [written, read] = [*written, *read].map(|at| at.filter(|_| is_remembered(at, now)));
            (*id, TopicUse { flow, written, read, committed: None })
        });
        Seen {
            key: self.key.clone(),
            open_connections: self.open_connections,
            since: self.first_seen.max(LastMinute::<Flow>::start(now)),
            last_seen: self.last_seen,
            current,
            recent,
            last_error: self.last_error.filter(|(at, _)| is_remembered(Some(*at), now)),
            topics: topics.collect(),
            groups: self.groups.all().iter().map(|(name, _)| name.clone()).collect(),
        }
    }
}

impl Seen {
    /// Adds what another shard has seen of the same client. A topic may then be listed twice.
    pub(super) fn merge(&mut self, other: Seen) {
        self.open_connections += other.open_connections;
        self.since = self.since.min(other.since);
        self.last_seen = self.last_seen.max(other.last_seen);
        add_counts(&mut self.current, &other.current);
        add_counts(&mut self.recent, &other.recent);
        self.last_error = self.last_error.max(other.last_error);
        self.topics.extend(other.topics);
        self.groups.extend(other.groups);
    }

    /// Bytes of memory for this, its row in a report, and the row's encoding.
    pub(super) fn memory(&self) -> u64 {
        let ClientKey { client_id, principal, software, .. } = &*self.key;
        let names = client_id.len() + principal.len() + software.len();
        (1_536 + 2 * names + 768 * (self.topics.len() + self.groups.len())) as u64
    }
}

fn is_remembered(then: Option<Instant>, now: Instant) -> bool {
    then.is_some_and(|then| now.ms_since(then) < REMEMBERED_MS)
}
