//! What becomes of a request to create topics. The order of the checks is Kafka's
//! (`ControllerApis.createTopics`, `ReplicationControlManager.createTopics`): where a topic breaks
//! several rules, the client learns of the same one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{PartitionIndex, TopicId};
use crate::metadata::command::{
    Assignment, Clamp, Cordoned, CreateResult, CreateTopics, Created, NewTopic,
};
use crate::metadata::holding::{Roles, target_in};
use crate::metadata::image::{Configs, Image};
use crate::metadata::name::{self, CLUSTER_METADATA};
use crate::metadata::placer::{BrokerState, Placer, Replicas};
use crate::metadata::record::{ConfigRecord, ConfigResource, MAX_STRING, Record};
use crate::metadata::refusal::{AssignmentFault, CreateRefusal, Refusal};
use crate::metadata::replica_defaults::REPLICAS;

/// The most partitions of one request. Kafka's `MAX_PARTITIONS_PER_BATCH`.
pub(super) const MAX_PARTITIONS: u64 = if cfg!(test) { 20 } else { 10_000 };

/// Records that create the topics which can be, and what became of each.
pub fn decide(
    placer: &mut dyn Placer,
    image: &Image,
    command: &CreateTopics,
) -> Result<(Vec<Record>, Vec<CreateResult>), Refusal> {
    let mut named = BTreeMap::new();
    for topic in &command.topics {
        *named.entry(topic.name.as_ref()).or_insert(0) += 1;
    }
    let asked = |topic: &&NewTopic| {
        named[topic.name.as_ref()] == 1 && topic.name.as_ref() != CLUSTER_METADATA
    };
    check_total(command, command.topics.iter().filter(asked))?;

    let mut creation = Creation::new(placer, image, command);
    let mut results = Vec::new();
    for topic in command.topics.iter().filter(asked) {
        results.push(CreateResult { name: topic.name.clone(), result: creation.create(topic) });
    }
    results.extend(refused_by_name(&command.topics, &named));
    Ok((creation.records, results))
}

/// Bounds the partitions of a request before memory is spent on them.
fn check_total<'a>(
    command: &CreateTopics,
    topics: impl Iterator<Item = &'a NewTopic>,
) -> Result<(), Refusal> {
    let wanted = topics.map(|topic| match (topic.assignments.len(), topic.partitions) {
        (0, -1) => u64::from(command.defaults.partitions),
        (0, partitions) => u64::try_from(partitions).unwrap_or(0),
        (assigned, _) => assigned as u64,
    });
    if wanted.sum::<u64>() > MAX_PARTITIONS {
        return Err(Refusal::PartitionsPerRequest(MAX_PARTITIONS));
    }
    Ok(())
}

/// The refusals of names that come more than once, and of the one that nobody may create.
fn refused_by_name(topics: &[NewTopic], named: &BTreeMap<&str, u32>) -> Vec<CreateResult> {
    let mut results = Vec::new();
    let mut seen = BTreeSet::new();
    for topic in topics {
        if named[topic.name.as_ref()] > 1 && seen.insert(topic.name.as_ref()) {
            let result = Err(CreateRefusal::NamedTwice);
            results.push(CreateResult { name: topic.name.clone(), result });
        }
    }
    if named.get(CLUSTER_METADATA) == Some(&1) {
        let result = Err(CreateRefusal::Reserved);
        results.push(CreateResult { name: CLUSTER_METADATA.into(), result });
    }
    results
}

/// How many partitions and replicas a topic gets.
struct Layout {
    partitions: u32,
    replication_factor: u16,
    clamped_from: Option<u16>,
}

/// A request under way: what the topics so far make.
struct Creation<'a> {
    placer: &'a mut dyn Placer,
    image: &'a Image,
    command: &'a CreateTopics,
    records: Vec<Record>,
    ids: BTreeSet<TopicId>,
    roles: Roles<'a>,
    /// Partitions of the image and of the topics so far.
    partitions: u64,
}

impl<'a> Creation<'a> {
    fn new(
        placer: &'a mut dyn Placer,
        image: &'a Image,
        command: &'a CreateTopics,
    ) -> Creation<'a> {
        let ids = BTreeSet::from([TopicId::default(), TopicId::METADATA]);
        let (roles, partitions) = (Roles::of(image), image.partition_count());
        Creation { placer, image, command, records: Vec::new(), ids, roles, partitions }
    }

    fn create(&mut self, topic: &NewTopic) -> Result<Created, CreateRefusal> {
        self.check_name(&topic.name)?;
        let configs = check_configs(&topic.configs)?;
        if let Some(target) = target_in(&configs) {
            self.roles.admit(&topic.name, target).map_err(CreateRefusal::Target)?;
        }
        let layout = self.layout(topic)?;
        if self.command.limits.cordoned == Cordoned::All {
            return Err(match topic.assignments.is_empty() {
                true => CreateRefusal::Cordoned,
                false => CreateRefusal::Assignment(AssignmentFault::Cordoned),
            });
        }
        self.check_room(layout.partitions)?;
        if self.image.topic_by_id(topic.id).is_some() || !self.ids.insert(topic.id) {
            return Err(CreateRefusal::Id(topic.id));
        }
        let replicas = self.replicas(topic, &layout)?;
        // Groups and transactions must work on a full cluster too.
        if !name::is_internal(&topic.name) {
            self.placer.reserve(&replicas).map_err(CreateRefusal::Placement)?;
        }
        self.partitions += u64::from(layout.partitions);
        self.write(topic, &configs, replicas);
        Ok(Created {
            id: topic.id,
            partitions: layout.partitions,
            replication_factor: layout.replication_factor,
            clamped_from: layout.clamped_from,
            configs,
        })
    }

    /// Topics of the same request are not looked at: Kafka lets them collide with each other.
    fn check_name(&self, name: &str) -> Result<(), CreateRefusal> {
        name::check(name).map_err(CreateRefusal::Name)?;
        if self.image.topic(name).is_some() {
            return Err(CreateRefusal::Exists);
        }
        match self.image.colliding(name) {
            Some(other) => Err(CreateRefusal::Collision(other.clone())),
            None => Ok(()),
        }
    }

    fn layout(&self, topic: &NewTopic) -> Result<Layout, CreateRefusal> {
        if !topic.assignments.is_empty() {
            return self.assigned_layout(topic);
        }
        let brokers = self.placer.brokers();
        let asked = match topic.replication_factor {
            -1 => self.command.defaults.replication_factor.unwrap_or(brokers.clamp(1, REPLICAS)),
            factor @ 1.. => factor.unsigned_abs(),
            factor => return Err(CreateRefusal::ReplicationFactor(factor)),
        };
        let partitions = match topic.partitions {
            -1 => self.command.defaults.partitions,
            partitions @ 1.. => partitions.unsigned_abs(),
            partitions => return Err(CreateRefusal::Partitions(partitions)),
        };
        if asked <= brokers {
            return Ok(Layout { partitions, replication_factor: asked, clamped_from: None });
        }
        match self.command.clamp {
            Clamp::On if brokers > 0 => {
                Ok(Layout { partitions, replication_factor: brokers, clamped_from: Some(asked) })
            }
            Clamp::On | Clamp::Off => Err(self.placer.too_few_brokers(asked)),
        }
    }

    fn assigned_layout(&self, topic: &NewTopic) -> Result<Layout, CreateRefusal> {
        if topic.replication_factor != -1 {
            return Err(CreateRefusal::FactorBesideAssignments(topic.replication_factor));
        }
        if topic.partitions != -1 {
            return Err(CreateRefusal::PartitionsBesideAssignments(topic.partitions));
        }
        let partitions = topic.assignments.len() as u32;
        let replication_factor = topic.assignments[0].brokers.len() as u16;
        check_assignments(&*self.placer, &topic.assignments, replication_factor)
            .map_err(CreateRefusal::Assignment)?;
        Ok(Layout { partitions, replication_factor, clamped_from: None })
    }

    fn replicas(&mut self, topic: &NewTopic, layout: &Layout) -> Result<Replicas, CreateRefusal> {
        if topic.assignments.is_empty() {
            let placed = self.placer.place(topic.id, layout.partitions, layout.replication_factor);
            return placed.map_err(CreateRefusal::Placement);
        }
        let mut assignments = topic.assignments.clone();
        assignments.sort_unstable_by_key(|assignment| assignment.partition);
        Ok(assignments.into_iter().map(|assignment| assignment.brokers).collect())
    }

    fn check_room(&self, wanted: u32) -> Result<(), CreateRefusal> {
        let (present, limit) = (self.partitions, self.command.limits.partitions);
        if present + u64::from(wanted) > limit {
            return Err(CreateRefusal::NoRoom { wanted, present, limit });
        }
        Ok(())
    }

    /// The topic, then its configs, then its partitions: the order in which Kafka writes them.
    fn write(&mut self, topic: &NewTopic, configs: &Configs, replicas: Replicas) {
        self.records.push(Record::Topic { name: topic.name.clone(), id: topic.id });
        for (name, value) in configs.iter() {
            self.records.push(Record::Config(ConfigRecord {
                resource: ConfigResource::Topic,
                resource_name: topic.name.to_string(),
                name: name.clone(),
                value: Some(value.clone()),
            }));
        }
        for (index, replicas) in (0..).zip(replicas) {
            let state = self.placer.record(topic.id, PartitionIndex(index), replicas);
            self.records.push(Record::Partition(state));
        }
    }
}

fn check_configs(configs: &BTreeMap<String, Option<String>>) -> Result<Configs, CreateRefusal> {
    let missing: Vec<String> =
        configs.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.clone()).collect();
    if !missing.is_empty() {
        return Err(CreateRefusal::ConfigsWithoutValue(missing));
    }
    let mut checked = BTreeMap::new();
    for (name, value) in configs {
        let value = value.as_deref().unwrap_or_default();
        let length = name.len().max(value.len());
        if length > MAX_STRING {
            return Err(CreateRefusal::ConfigTooLong { length });
        }
        checked.insert(name.clone(), value.to_owned());
    }
    Ok(Arc::new(checked))
}

/// A valid assignment puts each partition on `factor` distinct brokers, one of them active.
pub(super) fn check_assignments(
    placer: &dyn Placer,
    assignments: &[Assignment],
    factor: u16,
) -> Result<(), AssignmentFault> {
    let mut assigned = BTreeSet::new();
    for assignment in assignments {
        let partition = assignment.partition;
        if !assigned.insert(partition) {
            return Err(AssignmentFault::PartitionTwice(partition));
        }
        let mut brokers = assignment.brokers.clone();
        brokers.sort_unstable();
        let (mut previous, mut has_leader) = (None, false);
        for broker in brokers {
            match placer.state(broker) {
                None => return Err(AssignmentFault::UnknownBroker { partition, broker }),
                Some(BrokerState::Cordoned) => {
                    return Err(AssignmentFault::CordonedBroker { partition, broker });
                }
                Some(state) => has_leader |= state == BrokerState::Active,
            }
            if previous == Some(broker) {
                return Err(AssignmentFault::BrokerTwice { partition, broker });
            }
            previous = Some(broker);
        }
        if previous.is_none() {
            return Err(AssignmentFault::NoBrokers { partition });
        }
        let replicas = assignment.brokers.len();
        if replicas != usize::from(factor) {
            return Err(AssignmentFault::ReplicaCount { partition, replicas, factor });
        }
        if !has_leader {
            return Err(AssignmentFault::NoActiveBroker { partition });
        }
    }
    match (0..).zip(&assigned).find(|(expected, partition)| expected != *partition) {
        Some((missing, _)) => Err(AssignmentFault::Gap(missing)),
        None => Ok(()),
    }
}
