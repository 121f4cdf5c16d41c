//! What all subscriptions together want of one client.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;

use corelog_core::id::Instant;
use corelog_core::metadata::image::Configs;
use corelog_wire::uuid::Uuid;

use crate::label::shortened;
use corelog_config::client_metrics::{DEFAULT_INTERVAL_MS, Subscription};

const ALL: &str = "*";

/// Who asks, and when.
pub struct Caller {
    pub instance: Uuid,
    pub client_id: Arc<str>,
    /// Name and version, with a blank between them.
    pub software: Arc<str>,
    pub peer: SocketAddr,
    pub now: Instant,
    /// The subscriptions, as its shard knows them.
    pub configs: Arc<BTreeMap<String, Configs>>,
}

/// What a client is to push.
pub struct Wanted {
    /// Changes with the other two, and not with a restart.
    pub id: i32,
    /// Beginnings of names.
    pub metrics: BTreeSet<String>,
    pub interval_ms: i32,
}

impl Wanted {
    pub(super) fn has(&self, name: &str) -> bool {
        let mut beginnings = (1..=name.len()).filter_map(|end| name.get(..end));
        self.metrics.contains(ALL) || beginnings.any(|begun| self.metrics.contains(begun))
    }
}

/// The subscriptions, parsed once for each change.
#[derive(Default)]
pub(super) struct Subscriptions {
    configs: Arc<BTreeMap<String, Configs>>,
    parsed: BTreeMap<String, Subscription>,
}

impl Subscriptions {
    /// Parses only new and changed subscriptions: each may take milliseconds.
    fn update(&mut self, configs: Arc<BTreeMap<String, Configs>>) {
        let old = mem::replace(&mut self.configs, configs);
        self.parsed.retain(|name, _| old.get(name) == self.configs.get(name));
        for (name, configs) in self.configs.iter() {
            if !self.parsed.contains_key(name)
                && let Ok(subscription) = Subscription::parse(configs)
            {
                self.parsed.insert(name.clone(), subscription);
            }
        }
    }

    pub(super) fn wanted_of(&mut self, caller: &Caller) -> Wanted {
        if self.configs != caller.configs {
            self.update(caller.configs.clone());
        }
        let (name, version) = caller.software.split_once(' ').unwrap_or(("unknown", "unknown"));
        let client: [&str; _] = [
            &caller.instance.to_string(),
            &shortened(&caller.client_id),
            &shortened(name),
            &shortened(version),
            &caller.peer.ip().to_canonical().to_string(),
            &caller.peer.port().to_string(),
        ];
        let (mut metrics, mut interval_ms) = (BTreeSet::new(), DEFAULT_INTERVAL_MS);
        for subscription in self.parsed.values().filter(|one| one.matches(&client)) {
            metrics.extend(subscription.metrics.iter().cloned());
            interval_ms = interval_ms.min(subscription.interval_ms);
        }
        if metrics.contains(ALL) {
            metrics.retain(|name| name == ALL);
        }
        let mut hasher = DefaultHasher::new();
        (caller.instance, &metrics, interval_ms).hash(&mut hasher);
        Wanted { id: hasher.finish() as i32, metrics, interval_ms }
    }
}
