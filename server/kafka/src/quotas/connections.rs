//! Counts the open connections of the whole broker, of each listener, and of each address.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use corelog_config::broker::Connections;

/// Shared by all shards. It counts without limits, too: one may be set at any time.
#[derive(Default)]
pub(super) struct OpenConnections(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    all: u32,
    by_listener: BTreeMap<usize, u32>,
    by_address: BTreeMap<IpAddr, u32>,
}

/// A listener's own limits.
#[derive(Clone, Copy)]
pub(super) struct ListenerLimits {
    pub(super) index: usize,
    pub(super) max: Option<u32>,
    pub(super) per_second: Option<u32>,
}

/// A connection counts until this is dropped.
pub(super) struct Counted(Arc<Mutex<Counts>>, IpAddr, usize);

impl OpenConnections {
    /// Counts one more, or says why there is no room for it.
    pub(super) fn add(
        &self,
        address: IpAddr,
        limits: &Connections,
        listener: ListenerLimits,
    ) -> Result<Counted, &'static str> {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let own = counts.by_address.get(&address).copied().unwrap_or(0);
        let most = limits.overrides.get(&address).copied().unwrap_or(limits.per_address);
        // A dynamic limit outlasts a restart: the operator must be able to take it back.
        if own >= most.max(address.is_loopback().into()) {
            return Err("its address has as many as max.connections.per.ip allows");
        }
        if counts.all >= limits.max {
            return Err("there are as many as max.connections allows");
        }
        let open = counts.by_listener.entry(listener.index).or_default();
        if listener.max.is_some_and(|max| *open >= max.max(address.is_loopback().into())) {
            return Err("its listener has as many as its own max.connections allows");
        }
        *open += 1;
        counts.all += 1;
        counts.by_address.insert(address, own + 1);
        Ok(Counted(self.0.clone(), address, listener.index))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counts.all -= 1;
        *counts.by_listener.get_mut(&self.2).expect("the connection was counted") -= 1;
        if let Some(own @ 2..) = counts.by_address.remove(&self.1) {
            counts.by_address.insert(self.1, own - 1);
        }
    }
}
