//! The cluster as the clients of one listener see it: brokers, leaders and replicas. Kafka's rules
//! are in `KRaftMetadataCache`.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::id::{PartitionIndex, TopicPartition};
use corelog_core::metadata::image::RegisteredBroker;
use corelog_core::metadata::record::{BrokerId, DirectoryId};
use corelog_core::metadata::{Image, Topic};
use corelog_wire::error_code::ErrorCode;
use corelog_wire::messages::shared::{LeaderIdAndEpoch, NodeEndpoint};
use corelog_wire::text::Str;

/// Kafka's `MIGRATING` and `UNASSIGNED` directories, which count as online.
const NO_DIRECTORY: [DirectoryId; 2] =
    [DirectoryId(0u128.to_be_bytes()), DirectoryId(1u128.to_be_bytes())];

/// A metadata image and the name of a listener.
#[derive(Clone)]
pub(crate) struct ClusterView {
    pub(crate) image: Arc<Image>,
    pub(crate) listener: Arc<str>,
}

/// A partition as Metadata and DescribeTopicPartitions report it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PartitionView {
    /// For Metadata 6 and later.
    pub(crate) error: ErrorCode,
    /// -1 if there is an error.
    pub(crate) leader: i32,
    pub(crate) leader_epoch: i32,
    pub(crate) replicas: Vec<i32>,
    pub(crate) isr: Vec<i32>,
    pub(crate) offline: Vec<i32>,
    pub(crate) eligible_leaders: Vec<i32>,
    pub(crate) last_eligible_leaders: Vec<i32>,
}

impl ClusterView {
    /// The brokers that have the listener, each with whether it is fenced.
    pub(crate) fn brokers(&self) -> impl Iterator<Item = (NodeEndpoint, bool)> {
        self.image.brokers().filter_map(|broker| Some((self.endpoint(broker)?, broker.is_fenced)))
    }

    /// The brokers of a Metadata response: the unfenced ones, or else all. For an empty list
    /// librdkafka drops all its connections, and may not bootstrap again.
    pub(crate) fn listed_brokers(&self) -> impl Iterator<Item = NodeEndpoint> {
        let all_fenced = self.brokers().all(|(_, is_fenced)| is_fenced);
        let listed = self.brokers().filter(move |(_, is_fenced)| all_fenced || !is_fenced);
        listed.map(|(endpoint, _)| endpoint)
    }

    /// The endpoint of a broker that is not fenced.
    pub(crate) fn live_endpoint(&self, id: BrokerId) -> Option<NodeEndpoint> {
        self.endpoint(self.live(id)?)
    }

    /// The broker that clients send admin requests to. Any live broker forwards them, and the one
    /// that answers is certainly reachable.
    pub(crate) fn controller_id(&self, own: i32) -> i32 {
        let active = self.image.brokers().filter(|broker| broker.is_active());
        let live = active.filter_map(|broker| Some(self.live(broker.id)?.id.0));
        live.min_by_key(|id| *id != own).unwrap_or(-1)
    }

    /// The endpoint of a partition's leader, if that is alive.
    pub(crate) fn leader_endpoint(&self, partition: TopicPartition) -> Option<NodeEndpoint> {
        self.live_endpoint(self.image.partition(partition)?.leader)
    }

    /// A partition that the topic has.
    pub(crate) fn partition(&self, topic: &Topic, index: PartitionIndex) -> PartitionView {
        let state = topic.partition(index).expect("the topic has the partition");
        let error = match self.image.broker(state.leader).map(|one| one.address(&self.listener)) {
            None => ErrorCode::LeaderNotAvailable,
            Some(None) => ErrorCode::ListenerNotFound,
            Some(Some(_)) => ErrorCode::None,
        };
        let offline = topic.replicas(index).filter(|&(id, at)| !self.is_online(id, at));
        PartitionView {
            error,
            leader: if error == ErrorCode::None { state.leader.0 } else { -1 },
            leader_epoch: state.epochs.leader.0,
            replicas: ids(state.replicas),
            isr: ids(state.isr),
            offline: offline.map(|(id, _)| id.0).collect(),
            eligible_leaders: ids(state.eligible_leaders),
            last_eligible_leaders: ids(state.last_eligible_leaders),
        }
    }

    /// Adapts a partition to an old version of Metadata. Version 0 lists live replicas only, and
    /// LISTENER_NOT_FOUND came with version 6.
    pub(crate) fn downgrade(&self, partition: &mut PartitionView, version: i16) {
        if version < 6 && partition.error == ErrorCode::ListenerNotFound {
            partition.error = ErrorCode::LeaderNotAvailable;
        }
        if version == 0 {
            let all = partition.replicas.len();
            partition.replicas.retain(|id| self.live(BrokerId(*id)).is_some());
            partition.isr.retain(|id| self.live(BrokerId(*id)).is_some());
            if partition.error == ErrorCode::None && partition.replicas.len() < all {
                partition.error = ErrorCode::ReplicaNotAvailable;
            }
        }
    }

    fn live(&self, id: BrokerId) -> Option<&RegisteredBroker> {
        let is_live = |one: &&RegisteredBroker| one.address(&self.listener).is_some();
        self.image.broker(id).filter(|broker| !broker.is_fenced).filter(is_live)
    }

    fn is_online(&self, id: BrokerId, directory: Option<DirectoryId>) -> bool {
        let directory = directory.filter(|directory| !NO_DIRECTORY.contains(directory));
        self.live(id).is_some_and(|broker| {
            broker.directories.is_empty()
                || directory.is_none_or(|directory| broker.directories.contains(&directory))
        })
    }

    fn endpoint(&self, broker: &RegisteredBroker) -> Option<NodeEndpoint> {
        let address = broker.address(&self.listener)?;
        Some(NodeEndpoint {
            node_id: broker.id.0,
            host: Str::from(&*address.host),
            port: address.port.into(),
            rack: broker.rack.as_deref().map(Str::from),
        })
    }
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.0).collect()
}

/// The current leaders that a response names, and their endpoints (KIP-951).
#[derive(Default)]
pub(crate) struct LeaderHints(BTreeMap<BrokerId, Option<NodeEndpoint>>);

impl LeaderHints {
    /// The leader of a partition. Its endpoint is noted for the response.
    pub(crate) fn of(&mut self, view: &ClusterView, partition: TopicPartition) -> LeaderIdAndEpoch {
        let Some(state) = view.image.partition(partition) else { return Default::default() };
        self.0.entry(state.leader).or_insert_with(|| view.live_endpoint(state.leader));
        LeaderIdAndEpoch { leader_id: state.leader.0, leader_epoch: state.epochs.leader.0 }
    }

    /// The endpoints of the named leaders that are alive.
    pub(crate) fn endpoints(self) -> Vec<NodeEndpoint> {
        self.0.into_values().flatten().collect()
    }
}

#[cfg(test)]
mod tests;
