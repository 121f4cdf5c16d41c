//! The share sessions of all shards: their epochs, their partitions and their limits.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::io::share::{ShareCall, ShareRequest};
use corelog_metrics::shares::{SESSION_PARTITIONS, SESSIONS};

/// The epoch that opens a session, or replaces one.
pub(crate) const INITIAL_EPOCH: i32 = 0;

/// The epoch that closes a session.
pub(crate) const FINAL_EPOCH: i32 = -1;

/// Partitions in the sessions of one connection. One step of a shard releases them all.
pub(super) const MAX_CONNECTION_PARTITIONS: usize = 10_000;

/// Bytes for the names and partitions of all sessions.
const MAX_BYTES: usize = 64 << 20;

/// Bytes of a partition in a session.
const PARTITION_BYTES: usize = 48;

/// A partition as a client names it. It may not exist.
pub(crate) type PartitionKey = (TopicId, i32);

/// A group id and a member id.
pub(crate) type Name<'a> = (&'a str, &'a str);

/// The member whose session it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) group: Arc<str>,
    pub(crate) id: Arc<str>,
    /// The session's number. A later session has a higher one.
    pub(crate) session: u64,
}

impl Member {
    /// An engine request in the member's name.
    pub(crate) fn call(
        &self,
        partitions: Vec<TopicPartition>,
        request: ShareRequest,
    ) -> Box<ShareCall> {
        let (group, member) = (self.group.clone(), self.id.clone());
        Box::new(ShareCall { group, member, session: self.session, partitions, request })
    }
}

/// The partitions that a ShareFetch adds to its session, and those that it drops.
#[derive(Default)]
pub(crate) struct Changes {
    pub(crate) added: BTreeSet<PartitionKey>,
    pub(crate) forgotten: Vec<PartitionKey>,
}

/// A partition that a session fetches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) key: PartitionKey,
    /// Whether the next response lists the partition even without records or an error.
    pub(crate) is_due: bool,
}

/// Why a request has no session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionError {
    NotFound,
    InvalidEpoch,
    /// A limit is reached; the text says which.
    Full(String),
}

/// A session that has ended, with every partition in which its member may hold records.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Closed {
    pub(super) member: Member,
    pub(super) partitions: Vec<PartitionKey>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Slot {
    /// See [`Entry::is_due`].
    Fetched { is_due: bool },
    /// No longer fetched, but the member may still hold its records. The partition is dropped when
    /// room is short; the end of the session then leaves those locks to expire.
    Forgotten,
}

struct Session {
    member: Member,
    connection: u64,
    /// That of the next request.
    epoch: i32,
    partitions: BTreeMap<PartitionKey, Slot>,
}

impl Session {
    fn entries(&self) -> Vec<Entry> {
        let entry = |(key, slot): (&PartitionKey, &Slot)| match *slot {
            Slot::Fetched { is_due } => Some(Entry { key: *key, is_due }),
            Slot::Forgotten => None,
        };
        self.partitions.iter().filter_map(entry).collect()
    }

    fn missing(&self, keys: &BTreeSet<PartitionKey>) -> usize {
        keys.iter().filter(|key| !self.partitions.contains_key(key)).count()
    }

    /// The partitions that the session will not fetch after these changes, and need not keep.
    fn unfetched(&self, changes: &Changes) -> BTreeSet<PartitionKey> {
        let earlier = self.partitions.iter().filter(|(_, slot)| **slot == Slot::Forgotten);
        let now = changes.forgotten.iter().filter(|key| self.partitions.contains_key(key));
        let keys = earlier.map(|(key, _)| key).chain(now);
        keys.filter(|key| !changes.added.contains(key)).copied().collect()
    }

    fn advance(&mut self) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }
}

/// The sessions that one connection has opened.
#[derive(Default)]
struct Connection {
    /// By session number.
    members: BTreeMap<u64, Member>,
    partitions: usize,
}

#[derive(Default)]
struct Sessions {
    /// By group and member.
    groups: HashMap<Arc<str>, HashMap<Arc<str>, Session>>,
    connections: HashMap<u64, Connection>,
    count: usize,
    partitions: usize,
    name_bytes: usize,
    /// The last number given to a session or a connection.
    last_number: u64,
}

/// The broker's share sessions.
#[derive(Default)]
pub(crate) struct SessionTable(Mutex<Sessions>);

impl SessionTable {
    fn lock(&self) -> MutexGuard<'_, Sessions> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Numbers a connection that is about to open a session.
    pub(super) fn register(&self) -> u64 {
        self.lock().next_number()
    }

    /// Opens a session. One that it replaces passes on its partitions as forgotten ones, since the
    /// member keeps its locks.
    pub(super) fn open(
        &self,
        connection: u64,
        name: Name<'_>,
        keys: &BTreeSet<PartitionKey>,
        max_sessions: usize,
    ) -> Result<(Member, Vec<Entry>), SessionError> {
        let mut all = self.lock();
        let old =
            all.find(name).map(|old| (old.connection, old.partitions.len(), old.missing(keys)));
        let mut inherits = true;
        match old {
            Some((owner, kept, missing)) => {
                let counted = if owner == connection { kept } else { 0 };
                inherits = all.check_room(connection, kept + missing - counted, 0).is_ok();
                all.check_room(connection, keys.len().saturating_sub(counted), 0)?;
            }
            None if all.count >= max_sessions => {
                let remedy = "raise group.share.max.share.sessions";
                let why = format!("the broker has {max_sessions} share sessions; {remedy}");
                return Err(SessionError::Full(why));
            }
            None => all.check_room(connection, keys.len(), name.0.len() + name.1.len())?,
        }
        let replaced = all.remove(name).filter(|_| inherits);
        let mut partitions = replaced.map(|old| old.partitions).unwrap_or_default();
        partitions.values_mut().for_each(|slot| *slot = Slot::Forgotten);
        partitions.extend(keys.iter().map(|key| (*key, Slot::Fetched { is_due: false })));
        let member = Member { group: name.0.into(), id: name.1.into(), session: all.next_number() };
        let session = Session { member: member.clone(), connection, epoch: 1, partitions };
        let entries = session.entries();
        all.insert(session);
        Ok((member, entries))
    }

    /// Continues a session with a ShareFetch. Returns the partitions to fetch.
    pub(crate) fn fetch(
        &self,
        name: Name<'_>,
        epoch: i32,
        changes: &Changes,
    ) -> Result<(Member, Vec<Entry>), SessionError> {
        let mut all = self.lock();
        let session = all.expect(name, epoch)?;
        let (connection, missing) = (session.connection, session.missing(&changes.added));
        if missing > 0 {
            let mut dropped = BTreeSet::new();
            if all.check_room(connection, missing, 0).is_err() {
                dropped = all.expect(name, epoch)?.unfetched(changes);
                all.check_room(connection, missing.saturating_sub(dropped.len()), 0)?;
                all.expect(name, epoch)?.partitions.retain(|key, _| !dropped.contains(key));
            }
            let own = all.connections.entry(connection).or_default();
            own.partitions = own.partitions + missing - dropped.len();
            all.partitions = all.partitions + missing - dropped.len();
            all.publish();
        }
        let session = all.expect(name, epoch)?;
        for key in &changes.added {
            let slot = session.partitions.entry(*key).or_insert(Slot::Forgotten);
            if *slot == Slot::Forgotten {
                *slot = Slot::Fetched { is_due: true };
            }
        }
        for key in &changes.forgotten {
            session.partitions.entry(*key).and_modify(|slot| *slot = Slot::Forgotten);
        }
        session.advance();
        Ok((session.member.clone(), session.entries()))
    }

    /// Continues a session with a request that fetches nothing. The final epoch is always right.
    pub(crate) fn resume(&self, name: Name<'_>, epoch: i32) -> Result<Member, SessionError> {
        let mut all = self.lock();
        let session = match epoch {
            INITIAL_EPOCH => return Err(SessionError::InvalidEpoch),
            FINAL_EPOCH => all.find(name).ok_or(SessionError::NotFound)?,
            _ => {
                let session = all.expect(name, epoch)?;
                session.advance();
                session
            }
        };
        Ok(session.member.clone())
    }

    /// Notes for some partitions whether the next response must list them.
    pub(crate) fn mark(&self, member: &Member, entries: &[Entry]) {
        let mut all = self.lock();
        let Some(session) = all.current(member) else { return };
        for entry in entries {
            if let Some(Slot::Fetched { is_due }) = session.partitions.get_mut(&entry.key) {
                *is_due = entry.is_due;
            }
        }
    }

    /// Ends a session, unless it has ended or was replaced.
    pub(crate) fn close(&self, member: &Member) -> Option<Closed> {
        self.lock().close(member)
    }

    /// Ends the sessions that a connection has opened.
    pub(super) fn disconnect(&self, connection: u64) -> Vec<Closed> {
        let mut all = self.lock();
        let own = all.connections.get(&connection).map(|own| own.members.values().cloned());
        let members = Vec::from_iter(own.into_iter().flatten());
        members.iter().filter_map(|member| all.close(member)).collect()
    }
}

impl Sessions {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn find(&mut self, (group, member): Name<'_>) -> Option<&mut Session> {
        self.groups.get_mut(group)?.get_mut(member)
    }

    fn current(&mut self, member: &Member) -> Option<&mut Session> {
        let session = self.find((&member.group, &member.id))?;
        (session.member.session == member.session).then_some(session)
    }

    fn expect(&mut self, name: Name<'_>, epoch: i32) -> Result<&mut Session, SessionError> {
        let session = self.find(name).ok_or(SessionError::NotFound)?;
        if session.epoch == epoch { Ok(session) } else { Err(SessionError::InvalidEpoch) }
    }

    /// Checks that a connection may have so many more partitions and bytes of names.
    fn check_room(&self, connection: u64, more: usize, names: usize) -> Result<(), SessionError> {
        let own = self.connections.get(&connection).map_or(0, |own| own.partitions);
        if own + more > MAX_CONNECTION_PARTITIONS {
            return Err(SessionError::Full(format!(
                "the share sessions of a connection may have {MAX_CONNECTION_PARTITIONS} \
                 partitions; subscribe to fewer, or add members"
            )));
        }
        if self.name_bytes + names + (self.partitions + more) * PARTITION_BYTES > MAX_BYTES {
            let why = format!("share sessions take {MAX_BYTES} bytes; add brokers");
            return Err(SessionError::Full(why));
        }
        Ok(())
    }

    fn insert(&mut self, session: Session) {
        let (member, partitions) = (session.member.clone(), session.partitions.len());
        let connection = self.connections.entry(session.connection).or_default();
        connection.partitions += partitions;
        connection.members.insert(member.session, member.clone());
        self.count += 1;
        self.partitions += partitions;
        self.name_bytes += member.group.len() + member.id.len();
        let old = self.groups.entry(member.group).or_default().insert(member.id, session);
        assert!(old.is_none(), "a member has one share session");
        self.publish();
    }

    fn remove(&mut self, (group, member): Name<'_>) -> Option<Session> {
        let members = self.groups.get_mut(group)?;
        let session = members.remove(member)?;
        if members.is_empty() {
            self.groups.remove(group);
        }
        let connection = self.connections.get_mut(&session.connection).expect("it is registered");
        connection.partitions -= session.partitions.len();
        connection.members.remove(&session.member.session);
        if connection.members.is_empty() {
            self.connections.remove(&session.connection);
        }
        self.count -= 1;
        self.partitions -= session.partitions.len();
        self.name_bytes -= group.len() + member.len();
        self.publish();
        Some(session)
    }

    fn close(&mut self, member: &Member) -> Option<Closed> {
        self.current(member)?;
        let Session { member, partitions, .. } = self.remove((&member.group, &member.id))?;
        Some(Closed { member, partitions: partitions.into_keys().collect() })
    }

    fn publish(&self) {
        SESSIONS.store(self.count as u64, Ordering::Relaxed);
        SESSION_PARTITIONS.store(self.partitions as u64, Ordering::Relaxed);
    }
}
