//! What one identity knows of brokers, leaders and coordinators, and whom it asks next.
//!
//! This node is asked first. If it is cut off from the controllers it keeps naming old leaders,
//! so other brokers are asked when its metadata do not explain a failure.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use corelog_wire::messages::metadata::MetadataResponse;
use tokio::time::Instant;

use super::connector::Broker;
use crate::failure::Failure;
use crate::lookup::{Key, named};
use crate::topic::Topic;

/// How long metadata are used without asking again.
pub(super) const MAX_AGE: Duration = Duration::from_secs(2);
/// The least time between two rounds of asking other brokers about a topic: after a failure, and
/// for a reader that sees none.
const CROSS_CHECK_IN_DOUBT: Duration = Duration::from_millis(250);
const CROSS_CHECK: Duration = Duration::from_secs(10);
/// How many brokers are asked in one round.
const WITNESSES: usize = 3;
/// Topics, groups and transactional ids that are remembered, of each kind.
const ENTRIES_MAX: usize = 1024;
/// An entry that nobody has refreshed for so long is dropped.
const UNUSED: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct View {
    /// Every broker that was ever named: a fenced one is not listed, but may still lead.
    brokers: BTreeMap<i32, Arc<Broker>>,
    listed: Vec<i32>,
    listed_at: Option<Instant>,
    /// Where in `listed` the next round begins.
    turn: usize,
    topics: HashMap<String, Known>,
    groups: HashMap<String, Coordinated>,
    transactional_ids: HashMap<String, Coordinated>,
}

#[derive(Debug)]
struct Known {
    topic: Arc<Topic>,
    at: Instant,
    cross_checked_at: Instant,
    is_doubted: bool,
    is_refreshing: bool,
}

#[derive(Debug)]
struct Coordinated {
    coordinator: Arc<Broker>,
    /// The broker that has named the coordinator; `None` is this node.
    source: Option<Arc<Broker>>,
    at: Instant,
    is_doubted: bool,
}

impl View {
    pub(super) fn broker(&self, id: i32) -> Option<Arc<Broker>> {
        self.brokers.get(&id).cloned()
    }

    /// The broker, if recent metadata list it.
    pub(super) fn listed_broker(&self, id: i32, now: Instant) -> Option<Arc<Broker>> {
        let is_recent = self.listed_at.is_some_and(|at| now < at + MAX_AGE);
        self.broker(id).filter(|_| is_recent && self.listed.contains(&id))
    }

    /// Takes the brokers from a response of this node.
    pub(super) fn learn_brokers(&mut self, response: &MetadataResponse, now: Instant) {
        self.listed.clear();
        self.listed_at = Some(now);
        for broker in brokers(response) {
            self.listed.push(broker.id);
            if self.brokers.get(&broker.id).is_none_or(|known| **known != broker) {
                self.brokers.insert(broker.id, Arc::new(broker));
            }
        }
    }

    /// The topic, unless the caller is to ask for it. While one caller refreshes a topic that has
    /// just expired, the others still get the old one.
    pub(super) fn cached(&mut self, name: &str, now: Instant) -> Option<Arc<Topic>> {
        let known = self.topics.get_mut(name).filter(|known| !known.is_doubted)?;
        let is_usable = now < known.at + MAX_AGE
            || now < known.at + 2 * MAX_AGE && std::mem::replace(&mut known.is_refreshing, true);
        is_usable.then(|| known.topic.clone())
    }

    /// The topic's leaders may have changed.
    pub(super) fn doubt(&mut self, name: &str) {
        if let Some(known) = self.topics.get_mut(name) {
            known.is_doubted = true;
        }
    }

    /// Takes this node's response about a topic. Returns the topic, in which no leader epoch goes
    /// back, and the brokers to ask as well. `cross_checks` is for a reader, to whom a deposed
    /// leader returns empty fetches and no error.
    pub(super) fn learn(
        &mut self,
        name: &str,
        response: MetadataResponse,
        cross_checks: bool,
        now: Instant,
    ) -> Result<(Arc<Topic>, Vec<Arc<Broker>>), Failure> {
        self.learn_brokers(&response, now);
        let old = self.topics.remove(name);
        let mut topic = named(name, response)?.ok_or_else(|| Failure::NoTopic(name.to_owned()))?;
        let (mut cross_checked_at, mut is_doubted, mut witnesses) = (now, false, Vec::new());
        if let Some(old) = old {
            topic.keep_later(&old.topic);
            cross_checked_at = old.cross_checked_at;
            let since = now - cross_checked_at;
            let is_unexplained = old.is_doubted && has_same_leaders(&topic, &old.topic);
            if is_unexplained && since >= CROSS_CHECK_IN_DOUBT
                || cross_checks && since >= CROSS_CHECK
            {
                witnesses = self.next_brokers(WITNESSES);
                // Until the others have responded, no caller is to wait for the old leader again.
                is_doubted = is_unexplained && !witnesses.is_empty();
            }
        }
        if self.topics.len() >= ENTRIES_MAX {
            self.topics.clear();
        }
        let (topic, is_refreshing) = (Arc::new(topic), false);
        let known =
            Known { topic: topic.clone(), at: now, cross_checked_at, is_doubted, is_refreshing };
        self.topics.insert(name.to_owned(), known);
        Ok((topic, witnesses))
    }

    /// Takes the later leader epochs from another broker's response. Returns whether it has any.
    pub(super) fn merge(&mut self, name: &str, response: MetadataResponse) -> bool {
        for broker in brokers(&response) {
            self.brokers.entry(broker.id).or_insert_with(|| Arc::new(broker));
        }
        let (Some(known), Ok(Some(other))) = (self.topics.get_mut(name), named(name, response))
        else {
            return false;
        };
        Arc::make_mut(&mut known.topic).keep_later(&other)
    }

    /// Ends a round of asking other brokers, and returns the topic as it is known now.
    pub(super) fn cross_checked(&mut self, name: &str, now: Instant) -> Option<Arc<Topic>> {
        let known = self.topics.get_mut(name)?;
        (known.cross_checked_at, known.is_doubted) = (now, false);
        Some(known.topic.clone())
    }

    /// The coordinators of the key's kind, and its name among them.
    fn coordinators<'a>(&mut self, key: Key<'a>) -> (&mut HashMap<String, Coordinated>, &'a str) {
        match key {
            Key::Group(name) => (&mut self.groups, name),
            Key::TransactionalId(name) => (&mut self.transactional_ids, name),
        }
    }

    pub(super) fn coordinator(&mut self, key: Key<'_>, now: Instant) -> Option<Arc<Broker>> {
        let (all, name) = self.coordinators(key);
        let known = all.get(name).filter(|known| !known.is_doubted)?;
        (now < known.at + MAX_AGE).then(|| known.coordinator.clone())
    }

    /// Whom to ask for the coordinator: the same broker as before, and another after a failure.
    pub(super) fn coordinator_source(&mut self, key: Key<'_>) -> Option<Arc<Broker>> {
        let (all, name) = self.coordinators(key);
        let known = all.get(name)?;
        if known.is_doubted { self.next_brokers(1).pop() } else { known.source.clone() }
    }

    pub(super) fn learn_coordinator(
        &mut self,
        key: Key<'_>,
        found: Broker,
        source: Option<Arc<Broker>>,
        now: Instant,
    ) -> Arc<Broker> {
        // FindCoordinator names no rack.
        let known = self.broker(found.id);
        let same = known.filter(|known| known.host == found.host && known.port == found.port);
        let coordinator = same.unwrap_or_else(|| Arc::new(found));
        let (all, name) = self.coordinators(key);
        if all.len() >= ENTRIES_MAX {
            all.clear();
        }
        let entry =
            Coordinated { coordinator: coordinator.clone(), source, at: now, is_doubted: false };
        all.insert(name.to_owned(), entry);
        coordinator
    }

    /// The coordinator may have changed.
    pub(super) fn doubt_coordinator(&mut self, key: Key<'_>) {
        let (all, name) = self.coordinators(key);
        if let Some(known) = all.get_mut(name) {
            known.is_doubted = true;
        }
    }

    /// Drops the topics and coordinators that are no longer used.
    pub(super) fn expire(&mut self, now: Instant) {
        self.topics.retain(|_, known| now < known.at + UNUSED);
        self.groups.retain(|_, known| now < known.at + UNUSED);
        self.transactional_ids.retain(|_, known| now < known.at + UNUSED);
    }

    /// Brokers in turn; none on a single node.
    fn next_brokers(&mut self, most: usize) -> Vec<Arc<Broker>> {
        let count = self.listed.len();
        if count < 2 {
            return Vec::new();
        }
        let first = self.turn;
        self.turn = (first + most) % count;
        let ids = self.listed.iter().cycle().skip(first).take(most.min(count));
        ids.filter_map(|id| self.broker(*id)).collect()
    }
}

fn brokers(response: &MetadataResponse) -> impl Iterator<Item = Broker> {
    response.brokers.iter().filter_map(|broker| {
        Some(Broker {
            id: broker.node_id,
            host: broker.host.to_string(),
            port: u16::try_from(broker.port).ok()?,
            rack: broker.rack.as_ref().map(ToString::to_string),
        })
    })
}

fn has_same_leaders(one: &Topic, other: &Topic) -> bool {
    let leaders = |topic: &Topic| {
        Vec::from_iter(topic.partitions.iter().map(|one| (one.leader, one.leader_epoch)))
    };
    one.id == other.id && leaders(one) == leaders(other)
}
