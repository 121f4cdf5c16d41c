//! The clients of one shard: all that have a connection, and a bounded number of others.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Bound::{Excluded, Unbounded};
use std::rc::Rc;
use std::sync::Arc;

use corelog_core::id::{Instant, TopicId};
use corelog_core::metadata::Image;
use corelog_wire::messages::clients::ClientQuery;

use super::entry::{Entry, REMEMBERED_MS, Seen, TIDY_MS};
use super::key::{ClientKey, ClientKind};
use super::recent::Recent;
use super::uses::Room;
use crate::label::shortened;

/// Clients without a connection.
pub(super) const MOST_DEPARTED: usize = 2_000;

/// So many are forgotten at once. As many of the latest are spared, since they have not had the
/// time to show how busy they are.
const FORGOTTEN_AT_ONCE: usize = MOST_DEPARTED / 8;

/// Topics and groups of all clients, beyond the first few of each.
pub(super) const TOPICS: usize = 50_000;
const GROUPS: usize = 10_000;

/// The cost of a page, at which it ends. A topic or a group costs 1.
const PAGE: usize = 8_000;
const CLIENT_COST: usize = 8;

type Shared = Rc<RefCell<Entry>>;

pub struct Roster {
    all: BTreeMap<Arc<ClientKey>, Shared>,
    /// Those without a connection, and some that have come back; the latest last.
    departed: Vec<Shared>,
    tidied: Instant,
    forgotten: Recent<u64, { REMEMBERED_MS / 1_000 }>,
    topic_room: Room,
    group_room: Room,
}

/// Which clients are wanted.
#[derive(Default)]
pub struct Filter {
    /// No client can match. Pages still tell what the shard has left out.
    is_void: bool,
    includes_nodes: bool,
    principal: Option<Box<str>>,
    client_id: Option<Box<str>>,
    address: Option<IpAddr>,
    /// Restricts each client's topics. The report drops the clients that have none on any shard.
    pub(super) topic: Option<TopicId>,
}

/// Some clients of a shard.
#[derive(Default)]
pub struct Page {
    pub(super) clients: Vec<Seen>,
    /// The next page begins behind this client.
    pub(crate) last: Option<Arc<ClientKey>>,
    pub(super) forgotten: u64,
    pub(super) incomplete: Vec<Arc<ClientKey>>,
}

impl Page {
    /// Bytes of memory for it, and for its part of a report.
    pub(crate) fn memory(&self) -> u64 {
        self.clients.iter().map(Seen::memory).sum()
    }
}

impl Default for Roster {
    fn default() -> Roster {
        Roster {
            all: BTreeMap::new(),
            departed: Vec::new(),
            tidied: Instant::default(),
            forgotten: Recent::default(),
            topic_room: Rc::new(Cell::new(TOPICS)),
            group_room: Rc::new(Cell::new(GROUPS)),
        }
    }
}

impl Roster {
    /// The entry of a client that has one more connection.
    pub(super) fn join(&mut self, key: Arc<ClientKey>, now: Instant) -> Shared {
        let new = |key: &Arc<ClientKey>| {
            Rc::new(Entry::new(key.clone(), now, &self.topic_room, &self.group_room).into())
        };
        let entry = self.all.entry(key).or_insert_with_key(new).clone();
        entry.borrow_mut().open_connections += 1;
        entry
    }

    /// A client has one connection less.
    pub(super) fn leave(&mut self, shared: Shared, now: Instant) {
        let mut entry = shared.borrow_mut();
        entry.open_connections -= 1;
        let departs = entry.open_connections == 0 && !entry.has_departed;
        entry.has_departed |= departs;
        drop(entry);
        if departs {
            self.departed.push(shared);
        }
        if self.departed.len() > MOST_DEPARTED || now.ms_since(self.tidied) >= TIDY_MS {
            self.tidy(now);
        }
    }

    /// Forgets the expired, and the least busy if there are too many.
    fn tidy(&mut self, now: Instant) {
        let was_full = self.departed.len() > MOST_DEPARTED;
        self.tidied = now;
        self.departed.retain(|entry| {
            let mut entry = entry.borrow_mut();
            entry.prune(now);
            if entry.is_expired(now) {
                self.all.remove(&entry.key);
            }
            entry.has_departed = entry.open_connections == 0 && !entry.is_expired(now);
            entry.has_departed
        });
        if !was_full || self.departed.len() <= MOST_DEPARTED - FORGOTTEN_AT_ONCE {
            return;
        }
        let older = self.departed.len() - FORGOTTEN_AT_ONCE;
        self.departed[..older].sort_by_cached_key(|entry| {
            let entry = entry.borrow();
            (entry.weight(now), entry.last_seen)
        });
        for entry in self.departed.drain(..FORGOTTEN_AT_ONCE) {
            self.all.remove(&entry.borrow().key);
        }
        *self.forgotten.at(now) += FORGOTTEN_AT_ONCE as u64;
    }

    /// The clients behind `last` that match, as many as one short step can copy.
    pub(crate) fn page(&self, filter: &Filter, last: Option<&ClientKey>, now: Instant) -> Page {
        let (mut page, mut cost) = (Page::default(), 0);
        if last.is_none() {
            page.forgotten = self.forgotten.parts(now).sum();
        }
        let rest = self.all.range::<ClientKey, _>((last.map_or(Unbounded, Excluded), Unbounded));
        for (key, entry) in rest {
            let mut entry = entry.borrow_mut();
            cost += CLIENT_COST + entry.uses();
            entry.prune(now);
            if entry.is_incomplete(now) {
                page.incomplete.push(key.clone());
            }
            if filter.matches(key) && !entry.is_expired(now) {
                page.clients.push(entry.copy(now, filter.topic));
            }
            if cost >= PAGE {
                page.last = Some(key.clone());
                break;
            }
        }
        page
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }
}

impl Filter {
    /// Unless the caller `may_see` the query's topic, nothing matches, as if it did not exist.
    pub fn new(query: &ClientQuery, image: &Image, may_see: bool) -> Filter {
        let cut = |name: &str| Box::from(shortened(name));
        let topic = query.topic.as_deref().map(|name| image.topic(name).map(|topic| topic.id));
        let address = query.address.as_deref().map(|text| text.parse::<IpAddr>().ok());
        Filter {
            is_void: !may_see || topic == Some(None) || address == Some(None),
            includes_nodes: query.include_nodes,
            principal: query.principal.as_deref().map(cut),
            client_id: query.client_id.as_deref().map(cut),
            address: address.flatten().map(|address| address.to_canonical()),
            topic: topic.flatten(),
        }
    }

    fn matches(&self, key: &ClientKey) -> bool {
        !self.is_void
            && (self.includes_nodes || key.kind != ClientKind::Node)
            && self.principal.as_ref().is_none_or(|wanted| *wanted == key.principal)
            && self.client_id.as_ref().is_none_or(|wanted| *wanted == key.client_id)
            && self.address.is_none_or(|wanted| wanted == key.address)
    }
}
