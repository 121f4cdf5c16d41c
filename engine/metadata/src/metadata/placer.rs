//! Chooses the brokers of new partitions: the interface, and the single node's implementation.

use crate::id::{LeaderEpoch, PartitionIndex, TopicId};
use crate::metadata::image::Topic;
use crate::metadata::record::{Broker, BrokerId, LeaderRecovery, PartitionRecord};
use crate::metadata::refusal::{CreateRefusal, PlacementFault};

/// The replicas of consecutive partitions, each with its preferred leader first.
pub type Replicas = Vec<Vec<BrokerId>>;

/// The brokers, as the creation of topics and partitions sees them during one command.
pub trait Placer {
    /// How many brokers can take new replicas.
    fn brokers(&self) -> u16;

    /// The refusal of a new topic whose replication factor is above that number.
    fn too_few_brokers(&self, factor: u16) -> CreateRefusal;

    /// The replication factor of a topic's further partitions.
    fn replication_factor(&self, topic: &Topic) -> u16;

    /// The state of a broker that a manual assignment names; `None` if it is not registered.
    fn state(&self, broker: BrokerId) -> Option<BrokerState>;

    /// Chooses the replicas of a topic's next partitions.
    fn place(
        &mut self,
        topic: TopicId,
        count: u32,
        factor: u16,
    ) -> Result<Replicas, PlacementFault>;

    /// Reserves the brokers' memory for new partitions: for all of them or for none.
    fn reserve(&mut self, partitions: &[Vec<BrokerId>]) -> Result<(), PlacementFault>;

    /// The record of a new partition. At least one of its replicas is active.
    fn record(
        &self,
        topic: TopicId,
        index: PartitionIndex,
        replicas: Vec<BrokerId>,
    ) -> PartitionRecord;
}

/// Whether a registered broker can have a new replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerState {
    /// It can, and starts in the ISR.
    Active,
    /// It can, but is fenced or shuts down.
    Inactive,
    /// It cannot: all its directories are cordoned.
    Cordoned,
}

/// A single node has the only replica of every partition.
impl Placer for Broker {
    fn brokers(&self) -> u16 {
        1
    }

    fn too_few_brokers(&self, factor: u16) -> CreateRefusal {
        CreateRefusal::TooFewBrokers { factor, brokers: 1 }
    }

    fn replication_factor(&self, _: &Topic) -> u16 {
        1
    }

    fn state(&self, broker: BrokerId) -> Option<BrokerState> {
        (broker == self.id).then_some(BrokerState::Active)
    }

    fn place(&mut self, _: TopicId, count: u32, _: u16) -> Result<Replicas, PlacementFault> {
        Ok(vec![vec![self.id]; count as usize])
    }

    fn reserve(&mut self, _: &[Vec<BrokerId>]) -> Result<(), PlacementFault> {
        Ok(())
    }

    fn record(&self, topic: TopicId, index: PartitionIndex, _: Vec<BrokerId>) -> PartitionRecord {
        first_state(*self, topic, index)
    }
}

/// A new partition: led by its only replica.
pub fn first_state(broker: Broker, topic: TopicId, index: PartitionIndex) -> PartitionRecord {
    PartitionRecord {
        topic,
        index,
        replicas: vec![broker.id],
        isr: vec![broker.id],
        removing: Vec::new(),
        adding: Vec::new(),
        leader: broker.id,
        recovery: LeaderRecovery::Recovered,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 0,
        directories: vec![broker.directory],
        eligible_leaders: None,
        last_eligible_leaders: None,
    }
}
