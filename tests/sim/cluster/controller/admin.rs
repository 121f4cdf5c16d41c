//! Admin requests. A broker does not look into an envelope, so one holds only the number of its
//! request, and the response holds that number and the result.

use bytes::Bytes;
use corelog_core::id::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use corelog_core::metadata::Record;
use corelog_core::metadata::record::{BrokerId, LeaderRecovery};

use super::partitions::Election;
use super::state::{Partition, Source, without};
use super::{Controller, records};
use crate::sim::cluster::plan::TopicPlan;

/// One request.
#[derive(Clone, Debug)]
pub(crate) enum Admin {
    /// With the replicas of each partition.
    Create(TopicId, TopicPlan, Vec<Vec<BrokerId>>),
    Delete(TopicId),
    Reassign(TopicPartition, Vec<BrokerId>),
    CancelReassignment(TopicPartition),
    ElectPreferred(TopicPartition),
    ElectUnclean(TopicPartition),
    /// Sets or deletes a config of a topic, or else of all brokers.
    Configure(Option<TopicId>, &'static str, Option<String>),
}

impl Controller {
    /// The content of an envelope with this request.
    pub(crate) fn seal(&mut self, request: Admin) -> Bytes {
        self.sealed.push(request);
        Bytes::copy_from_slice(&(self.sealed.len() - 1).to_be_bytes())
    }

    /// Executes a request that no broker has forwarded.
    pub(crate) fn execute_directly(&mut self, now: u64, request: Admin) {
        if self.is_settled() {
            self.now = now;
            self.execute(request);
            self.flush();
            self.tick(now);
        }
    }

    pub(super) fn open(&mut self, envelope: &[u8]) -> Bytes {
        let number = usize::from_be_bytes(envelope.try_into().expect("an unchanged envelope"));
        let is_done = self.execute(self.sealed[number].clone()).is_some();
        [envelope, &[is_done.into()]].concat().into()
    }

    /// `None` if the request is refused.
    fn execute(&mut self, request: Admin) -> Option<()> {
        match request {
            Admin::Create(id, topic, replicas) => self.create(id, topic, replicas)?,
            Admin::Delete(id) => {
                self.state.topics.remove(&id)?;
                self.state.partitions.retain(|partition, _| partition.topic != id);
                self.write(Record::RemoveTopic(id).encode());
            }
            Admin::Reassign(id, target) => self.reassign(id, &target)?,
            Admin::CancelReassignment(id) => self.cancel_reassignment(id)?,
            Admin::ElectPreferred(id) => {
                self.state.partitions.get(&id)?;
                self.change(id, Election { prefers_first: true, ..Election::default() }, |_| {});
            }
            Admin::ElectUnclean(id) => {
                self.state.partitions.get(&id).filter(|state| state.leader == BrokerId::NONE)?;
                self.change(id, Election { may_be_unclean: true, ..Election::default() }, |_| {});
            }
            Admin::Configure(topic, name, value) => self.configure(topic, name, value)?,
        }
        Some(())
    }

    fn create(&mut self, id: TopicId, topic: TopicPlan, all: Vec<Vec<BrokerId>>) -> Option<()> {
        let is_valid = |replicas: &Vec<BrokerId>| {
            replicas.iter().all(|id| self.state.brokers.contains_key(id))
                && replicas.iter().any(|id| self.state.is_active(*id))
        };
        // A controller draws the id itself, so a late request cannot revive a deleted topic.
        let is_used = self.log.iter().any(|batch| batch.state.topics.contains_key(&id));
        if is_used || self.state.topic_id(topic.name).is_some() || !all.iter().all(is_valid) {
            return None;
        }
        self.write(Record::Topic { name: topic.name.into(), id }.encode());
        for (name, value) in &topic.configs {
            self.write(records::config(Some(topic.name), name, Some(value)));
        }
        self.state.topics.insert(id, topic);
        for (index, replicas) in (0..).map(PartitionIndex).zip(all) {
            let mut isr = replicas.clone();
            isr.retain(|id| self.state.is_active(*id));
            let state = Partition {
                directories: replicas.iter().map(|id| self.state.default_directory(*id)).collect(),
                leader: isr[0],
                replicas,
                isr,
                adding: Vec::new(),
                removing: Vec::new(),
                eligible: Vec::new(),
                last_leader: None,
                source: Source::Isr,
                recovery: LeaderRecovery::Recovered,
                leader_epoch: LeaderEpoch(0),
                epoch: 0,
            };
            let partition = TopicPartition { topic: id, index };
            self.write(records::partition(partition, &state));
            self.state.partitions.insert(partition, state);
        }
        Some(())
    }

    fn reassign(&mut self, id: TopicPartition, target: &[BrokerId]) -> Option<()> {
        self.state.partitions.get(&id).filter(|state| !state.is_reassigning())?;
        target.iter().all(|id| self.state.brokers.contains_key(id)).then_some(())?;
        self.change(id, Election::default(), |state| {
            state.adding = without(target, &state.replicas);
            state.removing = without(&state.replicas, target);
            state.replicas = [target, &state.removing].concat();
        });
        Some(())
    }

    fn cancel_reassignment(&mut self, id: TopicPartition) -> Option<()> {
        let state = self.state.partitions.get(&id).filter(|state| state.is_reassigning())?;
        let isr = Some(without(&state.isr, &state.adding)).filter(|isr| !isr.is_empty())?;
        self.change(id, self.election(id), |state| {
            (state.isr, state.replicas) = (isr, without(&state.replicas, &state.adding));
            (state.adding, state.removing) = (Vec::new(), Vec::new());
        });
        Some(())
    }

    fn configure(&mut self, id: Option<TopicId>, name: &str, value: Option<String>) -> Option<()> {
        let (topic, configs) = match id {
            Some(id) => self.state.topics.get_mut(&id).map(|t| (Some(t.name), &mut t.configs))?,
            None => (None, &mut self.state.configs),
        };
        let record = records::config(topic, name, value.as_ref());
        match value {
            Some(value) => configs.insert(name.to_owned(), value),
            None => configs.remove(name),
        };
        self.write(record);
        Some(())
    }
}
