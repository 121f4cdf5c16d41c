//! The controller's metadata. It shares no code with the broker's image, so each checks the other.

use std::collections::BTreeMap;

use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, TopicId, TopicPartition};
use corelog_core::io::peer::Register;
use corelog_core::metadata::record::{BrokerId, DirectoryId, LeaderRecovery};
use corelog_core::settings::controller::DRAINED_NODES;

use crate::sim::cluster::plan::TopicPlan;

/// The feature of eligible leader replicas (KIP-966).
pub(super) const ELR_VERSION: &str = "eligible.leader.replicas.version";

/// The directory of a replica on a broker with several, until that broker assigns one.
const UNASSIGNED: DirectoryId = DirectoryId(1u128.to_be_bytes());

/// The metadata at one offset of the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    pub(crate) features: Vec<(&'static str, i16)>,
    pub(crate) brokers: BTreeMap<BrokerId, Registration>,
    pub(crate) topics: BTreeMap<TopicId, TopicPlan>,
    pub(crate) partitions: BTreeMap<TopicPartition, Partition>,
    /// The dynamic configs of all brokers.
    pub(crate) configs: BTreeMap<String, String>,
    pub(crate) next_producer_id: i64,
}

/// A registered broker.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub(crate) request: Register,
    pub(crate) epoch: BrokerEpoch,
    /// The offset of its last registration record.
    pub(crate) offset: Offset,
    pub(crate) is_fenced: bool,
    pub(crate) is_shutting_down: bool,
}

/// The state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) replicas: Vec<BrokerId>,
    /// In the order of `replicas`.
    pub(crate) directories: Vec<DirectoryId>,
    pub(crate) isr: Vec<BrokerId>,
    pub(crate) adding: Vec<BrokerId>,
    pub(crate) removing: Vec<BrokerId>,
    pub(crate) eligible: Vec<BrokerId>,
    /// The last leader, while there is none.
    pub(crate) last_leader: Option<BrokerId>,
    pub(crate) leader: BrokerId,
    pub(crate) source: Source,
    pub(crate) recovery: LeaderRecovery,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) epoch: i32,
}

/// The set from which a leader was elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Isr,
    Eligible,
    LastLeader,
    AnyReplica,
}

impl State {
    pub(super) fn has_elr(&self) -> bool {
        self.features.contains(&(ELR_VERSION, 1))
    }

    pub(crate) fn topic_id(&self, name: &str) -> Option<TopicId> {
        self.topics.iter().find(|(_, topic)| topic.name == name).map(|(id, _)| *id)
    }

    /// The nodes that the operator has drained, which only Corelog's controllers heed.
    pub(crate) fn drained(&self) -> Vec<BrokerId> {
        let ids = self.configs.get(DRAINED_NODES).into_iter().flat_map(|list| list.split(','));
        ids.map(|id| BrokerId(id.parse().expect("a node id"))).collect()
    }

    pub(crate) fn is_active(&self, broker: BrokerId) -> bool {
        self.brokers.get(&broker).is_some_and(|one| !one.is_fenced && !one.is_shutting_down)
    }

    pub(crate) fn is_online(&self, broker: BrokerId, directory: DirectoryId) -> bool {
        let has = |one: &Registration| one.request.directories.contains(&directory);
        u128::from_be_bytes(directory.0) <= 1 || self.brokers.get(&broker).is_some_and(has)
    }

    pub(super) fn default_directory(&self, broker: BrokerId) -> DirectoryId {
        match self.brokers.get(&broker).map(|one| &one.request.directories[..]) {
            Some([only]) => *only,
            _ => UNASSIGNED,
        }
    }

    /// The partitions whose state matches.
    pub(super) fn select(&self, matches: impl Fn(&Partition) -> bool) -> Vec<TopicPartition> {
        self.partitions.iter().filter(|(_, state)| matches(state)).map(|(id, _)| *id).collect()
    }
}

impl Partition {
    pub(crate) fn directory(&self, broker: BrokerId) -> Option<DirectoryId> {
        self.replicas.iter().position(|id| *id == broker).map(|at| self.directories[at])
    }

    pub(crate) fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}

pub(super) fn without(brokers: &[BrokerId], gone: &[BrokerId]) -> Vec<BrokerId> {
    brokers.iter().copied().filter(|id| !gone.contains(id)).collect()
}
