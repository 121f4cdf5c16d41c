//! What the parts of one round share.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Mutex;

use corelog_client::nonblocking::Broker;
use corelog_metadata::mirror::ADOPTED;
use corelog_metadata::schedule::{self, target_in};
use corelog_wire::messages::find_coordinator::FindCoordinatorRequest;
use corelog_wire::text::Str;

use super::peer::{Peer, lock};
use super::plan::baselines::Place;
use super::plan::configs::Described;
use super::plan::offsets::Key;
use super::plan::schedules;
use super::plan::topics::{Cluster, broker};
use super::problems::Problems;
use crate::assignment::Assignment;
use crate::report::Problem;

pub(super) const DEFAULT_REPLICAS: &str = "default.replication.factor";
pub(super) const OFFSETS_RETENTION: &str = "offsets.retention.minutes";

pub(super) struct Context<'a> {
    pub(super) work: &'a Assignment,
    pub(super) local: &'a Peer,
    pub(super) source: &'a Peer,
    pub(super) local_cluster: Cluster,
    pub(super) source_cluster: Cluster,
    /// This node's values of the two configs above.
    pub(super) settings: Described,
    /// The number of local brokers, with the fenced ones.
    pub(super) registered: usize,
    /// The configs that a local topic inherits on each of them.
    pub(super) defaults: BTreeMap<String, String>,
    /// The mirrored topics whose originals the source still has.
    pub(super) followed: BTreeSet<&'a str>,
    pub(super) promoted: BTreeSet<&'a str>,
    pub(super) problems: Mutex<Problems>,
}

impl Context<'_> {
    pub(super) fn promotes(&self) -> bool {
        !self.promoted.is_empty()
    }

    pub(super) fn report(&self, subject: &str, problem: Problem) {
        lock(&self.problems).add(subject, problem);
    }

    /// A topic's fault is no obstacle to the promotion of other topics.
    pub(super) fn report_topic(&self, topic: &str, mut problem: Problem) {
        problem.is_fault &= !self.promotes() || self.promoted.contains(topic);
        self.report(topic, problem);
    }

    /// The same for a fault of a group's offsets in a topic.
    pub(super) fn report_offsets(&self, group: &str, topic: &str, mut problem: Problem) {
        problem.is_fault &= !self.promotes() || self.promotes_offsets(group, topic);
        self.report(topic, problem);
    }

    /// Reports a failure, and lets the round go on.
    pub(super) fn tolerate<T>(&self, subject: &str, result: Result<T, Problem>) -> Option<T> {
        result.map_err(|problem| self.report(subject, problem)).ok()
    }

    /// The target of a mirrored holding topic.
    pub(super) fn target(&self, topic: &str) -> Option<&str> {
        target_in(&self.work.topics.get(topic)?.configs)
    }

    /// Whether the round promotes the topic or its target.
    pub(super) fn promotes_schedule(&self, topic: &str) -> bool {
        self.promotes_offsets(schedule::GROUP, topic)
    }

    /// Whether the round's promotion needs the group's exact offsets in the topic.
    pub(super) fn promotes_offsets(&self, group: &str, topic: &str) -> bool {
        schedules::is_final(group, topic, self.target(topic), &self.promoted)
    }

    pub(super) fn place(&self, key: Key<'_>) -> Place {
        let topic = &self.work.topics[key.0];
        let adopted = topic.configs.get(ADOPTED).and_then(|time| time.trim().parse().ok());
        Place { topic: topic.id, partition: key.1, adopted: adopted.unwrap_or(0) }
    }

    /// Local groups by their coordinators. A group without one is reported, and left out.
    pub(super) async fn coordinators(&self, groups: Vec<Str>) -> HashMap<Broker, Vec<Str>> {
        let (local, mut coordinators) = (self.local, HashMap::<_, Vec<_>>::new());
        if groups.is_empty() {
            return coordinators;
        }
        let request = FindCoordinatorRequest { coordinator_keys: groups, ..Default::default() };
        let response = self.tolerate("groups", local.call(None, &request).await);
        for found in response.into_iter().flat_map(|response| response.coordinators) {
            let result = local.check(found.error_code, None, "find the coordinator of a group");
            if self.tolerate("groups", result).is_some() {
                let broker = broker(found.node_id, &found.host, found.port);
                coordinators.entry(broker).or_default().push(found.key);
            }
        }
        coordinators
    }
}
