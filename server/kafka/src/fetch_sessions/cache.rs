//! The fetch sessions of a shard: which there are, and which one goes when there are too many
//! (Kafka's `FetchSessionCacheShard`).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use corelog_core::id::{Instant, ShardId};
use corelog_core::metadata::image::ReplicaLoad;

use super::count::{Counted, SessionCount};
use super::memory::SessionMemory;
use super::partitions::bytes_of;
use super::session::{DetachedSession, FetchSession, TopicNaming};

/// A session that is unused for longer is anybody's to replace, and one that is older may be
/// replaced by a larger one (Kafka's `MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`).
const EVICTION_MS: u64 = 120_000;

/// A session, shared by the cache and by requests that are being answered.
pub(crate) type SharedSession = Rc<RefCell<FetchSession>>;

/// Bounds of one shard.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionLimits {
    /// Sessions of all shards together.
    pub(crate) slots: usize,
    /// Partitions of one session.
    pub(crate) partitions: usize,
    /// Memory of all sessions.
    pub(crate) bytes: u64,
}

/// All sessions of a shard.
pub(crate) struct SessionCache {
    limits: SessionLimits,
    /// Sessions that this shard may have even if other shards hold all slots. It cannot evict
    /// theirs, which their clients may have abandoned.
    guaranteed: usize,
    count: SessionCount,
    memory: SessionMemory,
    ids: ShardIds,
    slots: BTreeMap<i32, Slot>,
    /// By when they were used last.
    by_use: BTreeSet<(Instant, i32)>,
    /// Those that a larger session may replace, by size.
    replaceable: BTreeSet<(usize, i32)>,
}

struct Slot {
    session: SharedSession,
    created: Instant,
    used: Instant,
    /// Partitions, when it was used last.
    size: usize,
    _counted: Counted,
}

/// A session on its way to another shard. It keeps its id and its slot.
pub(crate) struct MovedFetchSession {
    session: Box<DetachedSession>,
    created: Instant,
    size: usize,
    counted: Counted,
}

/// The ids that a shard may give: no other shard gives them.
struct ShardIds {
    first: i32,
    count: i32,
}

impl ShardIds {
    fn of(shard: ShardId, shards: u16) -> ShardIds {
        let count = i32::MAX / i32::from(shards.max(1));
        // 0 stands for no session.
        ShardIds { first: i32::from(shard.0) * count + 1, count }
    }

    /// An id for a random number: the first from there on that is not taken.
    fn choose(&self, random: u32, is_taken: impl Fn(i32) -> bool) -> i32 {
        let mut place = (random % self.count.unsigned_abs()).cast_signed();
        while is_taken(self.first + place) {
            place = (place + 1) % self.count;
        }
        self.first + place
    }
}

impl SessionCache {
    /// The cache of one of so many shards.
    pub(crate) fn new(limits: SessionLimits, shard: ShardId, shards: u16) -> SessionCache {
        SessionCache {
            limits,
            guaranteed: (limits.slots / usize::from(shards.max(1))).max(1).min(limits.slots),
            count: SessionCount::default(),
            memory: SessionMemory::new(limits.bytes),
            ids: ShardIds::of(shard, shards),
            slots: BTreeMap::new(),
            by_use: BTreeSet::new(),
            replaceable: BTreeSet::new(),
        }
    }

    /// Shares the slots of an empty cache with the other caches of this count.
    pub(crate) fn sharing(self, count: SessionCount) -> SessionCache {
        SessionCache { count, ..self }
    }

    /// Pools the memory of an empty cache with other shards: a follower may connect to any.
    pub(crate) fn pooling(self, memory: SessionMemory) -> SessionCache {
        SessionCache { memory: memory.raised_by(self.limits.bytes), ..self }
    }

    /// Makes room for the sessions of all followers that the broker's replicas may have.
    pub(crate) fn reserve(&self, load: ReplicaLoad) {
        self.memory.reserve(load.followers as usize);
    }

    fn has_slot(&self) -> bool {
        self.slots.len() < self.guaranteed || self.count.get() < self.limits.slots
    }

    /// Whether there are sessions at all.
    pub(crate) fn is_enabled(&self) -> bool {
        self.limits.slots > 0
    }

    pub(crate) fn find(&self, id: i32) -> Option<SharedSession> {
        self.slots.get(&id).map(|slot| slot.session.clone())
    }

    /// Makes an empty session for so many partitions of so many topics, if there is room. One that
    /// it replaces is in `evicted`, so that whoever asks can free it in pieces.
    pub(crate) fn create(
        &mut self,
        now: Instant,
        naming: TopicNaming,
        (partitions, topics): (usize, usize),
        random: u32,
        evicted: &mut Option<SharedSession>,
    ) -> Option<SharedSession> {
        let bytes = bytes_of(partitions, topics);
        if partitions > self.limits.partitions {
            return None;
        }
        if !self.has_slot() || !self.memory.has_room(bytes) {
            let replaced = self.replaceable_by(now, partitions)?;
            if !self.makes_room(replaced, bytes) {
                return None;
            }
            *evicted = self.remove(replaced);
        }
        let id = self.ids.choose(random, |id| self.slots.contains_key(&id));
        let session = FetchSession::new(id, naming, self.limits.partitions, self.memory.charge());
        let session = Rc::new(RefCell::new(session));
        let (size, _counted) = (partitions, self.count.add());
        let slot = Slot { session: session.clone(), created: now, used: now, size, _counted };
        self.slots.insert(id, slot);
        self.by_use.insert((now, id));
        Some(session)
    }

    /// The session that is worth least, if a new one of this size is worth more.
    fn replaceable_by(&self, now: Instant, size: usize) -> Option<i32> {
        let (used, oldest) = *self.by_use.first()?;
        if now.ms_since(used) > EVICTION_MS {
            return Some(oldest);
        }
        let (smallest, id) = *self.replaceable.first()?;
        (size > smallest).then_some(id)
    }

    /// Whether there is room for one of so many bytes without this one. What a request has is not
    /// free before that is answered.
    fn makes_room(&self, id: i32, bytes: u64) -> bool {
        let session = self.slots.get(&id).map(|slot| &slot.session);
        let free = session.filter(|session| Rc::strong_count(session) == 1);
        let freed = free.map_or(0, |session| session.borrow().bytes());
        self.memory.has_room(bytes.saturating_sub(freed))
    }

    /// Notes that a session is used, with as many partitions as it has now.
    pub(crate) fn touch(&mut self, now: Instant, session: &SharedSession) {
        let (id, size) = (session.borrow().id, session.borrow().len());
        let slot = self.slots.get_mut(&id).filter(|slot| Rc::ptr_eq(&slot.session, session));
        let Some(slot) = slot else { return };
        self.by_use.remove(&(slot.used, id));
        self.replaceable.remove(&(slot.size, id));
        (slot.used, slot.size) = (now, size);
        self.by_use.insert((now, id));
        if now.ms_since(slot.created) > EVICTION_MS {
            self.replaceable.insert((size, id));
        }
    }

    /// Takes a session out for another shard, unless a request is using it.
    pub(crate) fn release(&mut self, id: i32) -> Option<MovedFetchSession> {
        self.slots.get(&id).filter(|slot| Rc::strong_count(&slot.session) == 1)?;
        let Slot { session, created, size, _counted: counted, .. } = self.remove_slot(id)?;
        let session = Rc::into_inner(session).expect("only the cache has it").into_inner();
        Some(MovedFetchSession { session: Box::new(session.detach()), created, size, counted })
    }

    /// Takes over a session of another shard.
    ///
    /// # Errors
    /// The session, if there is no memory for it or its id is taken.
    pub(crate) fn adopt(
        &mut self,
        now: Instant,
        moved: MovedFetchSession,
    ) -> Result<(), MovedFetchSession> {
        let id = moved.session.id;
        let fits =
            moved.size <= self.limits.partitions && self.memory.has_room(moved.session.bytes);
        if !fits || self.slots.contains_key(&id) {
            return Err(moved);
        }
        let MovedFetchSession { session, created, size, counted } = moved;
        let session = FetchSession::attach(*session, self.limits.partitions, self.memory.charge());
        let session = Rc::new(RefCell::new(session));
        self.slots.insert(id, Slot { session, created, used: now, size, _counted: counted });
        self.by_use.insert((now, id));
        Ok(())
    }

    /// Ends a session. Requests that are being answered keep it until they are.
    pub(crate) fn remove(&mut self, id: i32) -> Option<SharedSession> {
        self.remove_slot(id).map(|slot| slot.session)
    }

    fn remove_slot(&mut self, id: i32) -> Option<Slot> {
        let slot = self.slots.remove(&id)?;
        self.by_use.remove(&(slot.used, id));
        self.replaceable.remove(&(slot.size, id));
        Some(slot)
    }
}
