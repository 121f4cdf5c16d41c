//! The state of one identity. Nothing in it is shared with another, whose rights may differ.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use corelog_base::id::{ProducerEpoch, ProducerId};
use corelog_wire::api::ApiKey;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::connector::{Broker, Identity};
use super::view::View;
use crate::produce::Batches;

/// Requests of one identity and one kind of traffic that a broker has at a time.
pub(super) const REQUESTS_PER_ROUTE: usize = 32;
/// Dedicated connections of one identity.
pub(super) const DEDICATED_PER_IDENTITY: usize = 2048;
/// Calls of `produce` of one identity at a time, and so its producer ids.
pub(super) const PRODUCERS_PER_IDENTITY: usize = 128;

/// No code that holds one of these locks leaves its value half changed.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Each kind has its own quota and connections, so that a throttled producer delays no commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Traffic {
    Produce,
    Fetch,
    Other,
}

impl Traffic {
    pub(super) fn of(api: ApiKey) -> Traffic {
        match api {
            ApiKey::Produce => Traffic::Produce,
            ApiKey::Fetch => Traffic::Fetch,
            _ => Traffic::Other,
        }
    }
}

/// A broker, where `None` is this node, and a kind of traffic.
pub(super) type Destination = (Option<Arc<Broker>>, Traffic);

/// The way of one identity to one destination. A connection stays with its route for good.
#[derive(Debug)]
pub(super) struct Route {
    pub(super) broker: Option<Arc<Broker>>,
    pub(super) requests: Arc<Semaphore>,
    /// A broker mutes only one connection, so the route makes the others wait too.
    throttled_until: Mutex<Option<Instant>>,
}

impl Route {
    pub(super) fn throttle(&self, until: Option<Instant>) {
        let mut latest = lock(&self.throttled_until);
        *latest = until.max(*latest);
    }

    pub(super) fn throttled_until(&self, now: Instant) -> Option<Instant> {
        lock(&self.throttled_until).filter(|until| *until > now)
    }
}

/// A producer id with the next sequences in each topic. One call of `produce` has it at a time.
#[derive(Debug)]
pub(super) struct ProducerState {
    /// `None` if the brokers give this identity no id.
    pub(super) id: Option<(ProducerId, ProducerEpoch)>,
    /// By name, so that no sequence is used twice even if a topic is created again.
    pub(super) topics: HashMap<String, Batches>,
}

#[derive(Debug)]
pub(super) struct Session {
    pub(super) identity: Identity,
    pub(super) view: Mutex<View>,
    pub(super) dedicated: Arc<Semaphore>,
    pub(super) producing: Arc<Semaphore>,
    pub(super) idle_producers: Mutex<Vec<ProducerState>>,
    /// Chooses the partition for the next records without a key.
    pub(super) turn: AtomicU64,
    requests_per_route: usize,
    routes: Mutex<HashMap<Destination, Arc<Route>>>,
}

impl Session {
    pub(super) fn new(identity: Identity, requests_per_route: usize) -> Session {
        Session {
            identity,
            view: Mutex::default(),
            dedicated: Arc::new(Semaphore::new(DEDICATED_PER_IDENTITY)),
            producing: Arc::new(Semaphore::new(PRODUCERS_PER_IDENTITY)),
            idle_producers: Mutex::default(),
            turn: AtomicU64::new(RandomState::new().hash_one(())),
            requests_per_route,
            routes: Mutex::default(),
        }
    }

    pub(super) fn route(&self, destination: Destination) -> Arc<Route> {
        let new = |(broker, _): &Destination| {
            let requests = Arc::new(Semaphore::new(self.requests_per_route));
            Arc::new(Route { broker: broker.clone(), requests, throttled_until: Mutex::default() })
        };
        lock(&self.routes).entry(destination).or_insert_with_key(new).clone()
    }

    /// Drops old metadata, and the routes that have no connection.
    pub(super) fn expire(&self, now: Instant) {
        lock(&self.view).expire(now);
        lock(&self.routes).retain(|_, route| {
            Arc::strong_count(route) > 1 || route.throttled_until(now).is_some()
        });
    }
}
