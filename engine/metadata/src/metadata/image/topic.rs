//! A topic of the image, with the states of its partitions.

use std::collections::BTreeMap;
use std::iter::{once, repeat};
use std::sync::Arc;

use crate::id::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use crate::metadata::name;
use crate::metadata::record::{
    BrokerId, ConfigRecord, ConfigResource, DirectoryId, LeaderRecovery, PartitionChange,
    PartitionRecord, Record,
};

/// Configs by name.
pub type Configs = Arc<BTreeMap<String, String>>;

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: Arc<str>,
    /// How many partitions it has: 0, 1, 2, … below this.
    pub partitions: u32,
    /// Replicas of its first partition.
    pub replication_factor: u16,
    /// The configs it was given; the defaults of others are not here.
    pub configs: Configs,
    /// Those of its partitions, in order.
    epochs: Vec<PartitionEpochs>,
    /// Of their first replicas.
    directories: Vec<Option<DirectoryId>>,
    /// Their states without number, epochs and that directory, so that neighbours share one.
    states: Vec<Arc<PartitionRecord>>,
    /// Partitions whose records have come before those of lower ones, by number. Kafka writes them
    /// in the order of a hash table.
    pub(super) early: BTreeMap<u32, PartitionRecord>,
}

/// What rises when a partition changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionEpochs {
    /// With each new leader.
    pub leader: LeaderEpoch,
    /// With each change of the partition's state.
    pub partition: i32,
}

/// The leader and replicas of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionState<'a> {
    /// The leader, or [`BrokerId::NONE`].
    pub leader: BrokerId,
    /// The leader epoch and the partition epoch.
    pub epochs: PartitionEpochs,
    /// The replicas, the preferred leader first.
    pub replicas: &'a [BrokerId],
    /// The in-sync replicas.
    pub isr: &'a [BrokerId],
    /// Replicas that a reassignment adds.
    pub adding: &'a [BrokerId],
    /// Replicas that a reassignment removes.
    pub removing: &'a [BrokerId],
    /// The eligible leader replicas (KIP-966).
    pub eligible_leaders: &'a [BrokerId],
    /// The last known eligible leader replicas.
    pub last_eligible_leaders: &'a [BrokerId],
    /// Whether the leader may lack acknowledged records.
    pub recovery: LeaderRecovery,
}

impl Topic {
    /// The leader and replicas of a partition.
    #[must_use]
    pub fn partition(&self, index: PartitionIndex) -> Option<PartitionState<'_>> {
        let state = self.states.get(index.0 as usize)?;
        Some(PartitionState {
            leader: state.leader,
            epochs: self.epochs(index),
            replicas: &state.replicas,
            isr: &state.isr,
            adding: &state.adding,
            removing: &state.removing,
            eligible_leaders: state.eligible_leaders.as_deref().unwrap_or_default(),
            last_eligible_leaders: state.last_eligible_leaders.as_deref().unwrap_or_default(),
            recovery: state.recovery,
        })
    }

    /// Whether coordinators write it, not clients.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        name::is_internal(&self.name)
    }

    /// The epochs of a partition; those of a new one if there is no such partition.
    #[must_use]
    pub fn epochs(&self, index: PartitionIndex) -> PartitionEpochs {
        let first = PartitionEpochs { leader: LeaderEpoch(0), partition: 0 };
        self.epochs.get(index.0 as usize).copied().unwrap_or(first)
    }

    /// The directory of a partition's first replica, if there is such a partition and its records
    /// name one.
    #[must_use]
    pub fn directory(&self, index: PartitionIndex) -> Option<DirectoryId> {
        self.directories.get(index.0 as usize).copied().flatten()
    }

    /// The replicas of a partition, each with its directory if the records name one.
    pub fn replicas(
        &self,
        index: PartitionIndex,
    ) -> impl Iterator<Item = (BrokerId, Option<DirectoryId>)> {
        self.states.get(index.0 as usize).into_iter().flat_map(move |state| {
            let others = state.directories.iter().copied().map(Some);
            let directories = once(self.directory(index)).chain(others).chain(repeat(None));
            state.replicas.iter().copied().zip(directories)
        })
    }

    /// Its partitions, from the one numbered `first` on.
    pub fn partitions_from(&self, first: u32) -> impl Iterator<Item = TopicPartition> + use<> {
        let topic = self.id;
        (first..self.partitions)
            .map(move |index| TopicPartition { topic, index: PartitionIndex(index) })
    }

    pub(super) fn new(id: TopicId, name: Arc<str>) -> Topic {
        let (configs, epochs, directories, states) = Default::default();
        Topic {
            id,
            name,
            partitions: 0,
            replication_factor: 0,
            configs,
            epochs,
            directories,
            states,
            early: BTreeMap::new(),
        }
    }

    /// The records that make it.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let topic = Record::Topic { name: self.name.clone(), id: self.id };
        let states = self.partitions_from(0).map(|one| Record::Partition(self.state(one.index)));
        let states = states.chain(self.early.values().cloned().map(Record::Partition));
        let configs = self.configs.iter().map(|(name, value)| ConfigRecord {
            resource: ConfigResource::Topic,
            resource_name: self.name.to_string(),
            name: name.clone(),
            value: Some(value.clone()),
        });
        [topic].into_iter().chain(states).chain(configs.map(Record::Config))
    }

    pub(in crate::metadata) fn state(&self, index: PartitionIndex) -> PartitionRecord {
        let PartitionEpochs { leader: leader_epoch, partition: partition_epoch } =
            self.epochs(index);
        let mut state = PartitionRecord::clone(&self.states[index.0 as usize]);
        state.directories.splice(..0, self.directory(index));
        PartitionRecord { index, leader_epoch, partition_epoch, ..state }
    }

    /// Sets the state of a partition that exists, or of the next.
    pub(super) fn set_state(&mut self, mut state: PartitionRecord) {
        let at = state.index.0 as usize;
        let epochs =
            PartitionEpochs { leader: state.leader_epoch, partition: state.partition_epoch };
        let directory = (!state.directories.is_empty()).then(|| state.directories.remove(0));
        (state.index, state.leader_epoch, state.partition_epoch) =
            (PartitionIndex(0), LeaderEpoch(0), 0);
        state.eligible_leaders.take_if(|brokers| brokers.is_empty());
        state.last_eligible_leaders.take_if(|brokers| brokers.is_empty());
        if at == 0 {
            self.replication_factor = state.replicas.len() as u16;
        }
        let shared = self.states.get(at.saturating_sub(1)).filter(|other| ***other == state);
        let state = shared.cloned().unwrap_or_else(|| Arc::new(state));
        if at < self.states.len() {
            (self.epochs[at], self.directories[at], self.states[at]) = (epochs, directory, state);
        } else {
            self.partitions += 1;
            self.epochs.push(epochs);
            self.directories.push(directory);
            self.states.push(state);
        }
    }

    /// Changes a partition that exists.
    pub(super) fn change(&mut self, change: &PartitionChange) {
        let at = change.index.0 as usize;
        let (epochs, before) = (&mut self.epochs[at], self.states[at].leader);
        epochs.partition = epochs.partition.saturating_add(1);
        if change.leader.is_some() {
            epochs.leader = epochs.leader.next();
        }
        let leader = change.leader.unwrap_or(before);
        // Each start has such a change for every partition.
        if leader == before && change.directories.is_none() && change.replicas.is_none() {
            return;
        }
        let (old, new) = (self.state(change.index), change.replicas.clone().unwrap_or_default());
        let [isr, replicas, removing, adding, eligible, last_eligible] = new.lists;
        self.set_state(PartitionRecord {
            leader,
            isr: isr.unwrap_or(old.isr),
            replicas: replicas.unwrap_or(old.replicas),
            removing: removing.unwrap_or(old.removing),
            adding: adding.unwrap_or(old.adding),
            recovery: new.recovery.unwrap_or(old.recovery),
            directories: change.directories.clone().unwrap_or(old.directories),
            eligible_leaders: eligible.or(old.eligible_leaders),
            last_eligible_leaders: last_eligible.or(old.last_eligible_leaders),
            ..old
        });
    }

    /// As in Kafka, that is a change of those partitions that have any.
    pub(super) fn clear_eligible_leaders(&mut self) {
        for partition in self.partitions_from(0) {
            let mut state = self.state(partition.index);
            if state.eligible_leaders.take().or(state.last_eligible_leaders.take()).is_some() {
                state.partition_epoch = state.partition_epoch.saturating_add(1);
                self.set_state(state);
            }
        }
    }
}
