//! The committed log, replayed into the audit's own metadata. Only the decoder of single records is
//! shared with the controllers and the brokers, so their images are checked against it.

use std::rc::Rc;

use bytes::Bytes;
use corelog_core::file::SnapshotId;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, TopicId, TopicPartition};
use corelog_core::io::peer::Register;
use corelog_core::metadata::Record;
use corelog_core::metadata::record::{
    AnyRecord, BrokerId, ConfigRecord, ConfigResource, DirectoryId, LeaderRecovery,
    PartitionChange, PartitionRecord, Value,
};
use corelog_core::quorum::admin::controller_features;
use corelog_core::record::{BatchHeader, Records, split};
use corelog_core::settings::cluster::CORELOG_VERSION;

use crate::sim::cluster::controller::{Batch, Partition, Registration, Source, State};
use crate::sim::cluster::plan::TopicPlan;

/// The key of the control record that lists the voters.
const VOTERS: &[u8] = &[0, 0, 0, 6];

/// The metadata after each committed batch.
#[derive(Debug)]
pub(crate) struct History {
    topics: Vec<TopicPlan>,
    batches: Vec<Batch>,
    /// Whether the voters have changed since their last control record.
    pub(super) lacks_voters: bool,
}

impl History {
    pub(super) fn new(topics: Vec<TopicPlan>) -> History {
        History { topics, batches: Vec::new(), lacks_voters: false }
    }

    pub(crate) fn batches(&self) -> &[Batch] {
        &self.batches
    }

    fn last(&self) -> &Batch {
        self.batches.last().expect("a quorum begins with a foundation")
    }

    pub(super) fn state(&self) -> &State {
        &self.last().state
    }

    pub(super) fn end(&self) -> Offset {
        self.last().end
    }

    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.last().epoch
    }

    pub(super) fn has_had_topic(&self, id: TopicId) -> bool {
        self.batches.iter().any(|batch| batch.state.topics.contains_key(&id))
    }

    /// Begins again with a snapshot.
    pub(super) fn begin_with(&mut self, id: SnapshotId, file: &Bytes) -> Result<(), String> {
        let mut state = Rc::new(State::default());
        for batch in split(file) {
            let (header, bytes) = batch.map_err(|error| error.to_string())?;
            self.replay(&mut state, &header, &bytes)?;
        }
        self.batches.push(Batch { end: id.end, epoch: id.epoch, bytes: file.clone(), state });
        Ok(())
    }

    /// Returns whether the batch counts, that is, starts at the log end offset.
    pub(super) fn commit(&mut self, bytes: &Bytes) -> Result<bool, String> {
        let header = BatchHeader::parse(bytes).map_err(|error| error.to_string())?;
        if header.base_offset != self.end() {
            return Ok(false);
        }
        let (epoch, mut state) = (header.leader_epoch, self.last().state.clone());
        if epoch < self.epoch() || (epoch > self.epoch() && !header.is_control()) {
            return Err(format!("{header:?} follows a batch of {:?}", self.epoch()));
        }
        self.replay(&mut state, &header, bytes).map_err(|why| format!("{why} in {header:?}"))?;
        self.batches.push(Batch { end: header.next_offset(), epoch, bytes: bytes.clone(), state });
        Ok(true)
    }

    fn replay(
        &mut self,
        state: &mut Rc<State>,
        header: &BatchHeader,
        bytes: &[u8],
    ) -> Result<(), String> {
        let records = Records::open(header, bytes, 1 << 20).map_err(|error| error.to_string())?;
        for record in records.iter() {
            let record = record.map_err(|error| error.to_string())?;
            if record.timestamp != header.max_timestamp {
                return Err("a Java broker refuses timestamps that differ".to_owned());
            } else if header.is_control() {
                self.lacks_voters &= record.key != Some(VOTERS);
                continue;
            }
            match Record::decode(record.value.unwrap_or_default()).map_err(|it| it.to_string())? {
                Record::Other(other) if matches!(other.name(), "no_op" | "register_controller") => {
                }
                known => {
                    let applied = self.apply(Rc::make_mut(state), &known, record.offset);
                    applied.ok_or_else(|| format!("{known:?} does not fit"))?;
                }
            }
        }
        Ok(())
    }

    /// `None` if the record contradicts the state.
    fn apply(&self, state: &mut State, record: &Record, offset: Offset) -> Option<()> {
        match record {
            Record::Topic { name, id } => {
                let plan = self.topics.iter().find(|plan| *plan.name == **name)?;
                state.topic_id(name).is_none().then_some(())?;
                state.topics.insert(*id, TopicPlan { configs: [].into(), ..plan.clone() });
            }
            Record::RemoveTopic(id) => {
                state.topics.remove(id)?;
                state.partitions.retain(|partition, _| partition.topic != *id);
            }
            Record::Partition(new) => {
                state.topics.get(&new.topic)?;
                let id = TopicPartition { topic: new.topic, index: new.index };
                state.partitions.insert(id, partition(new.clone()));
            }
            Record::PartitionChange(change) => {
                let id = TopicPartition { topic: change.topic, index: change.index };
                change_partition(state.partitions.get_mut(&id)?, change.clone());
            }
            Record::Config(config) => configure(state, config)?,
            Record::FeatureLevel { name, level } => {
                let mut known = controller_features().map(|it| it.0).chain([CORELOG_VERSION]);
                let name = known.find(|known| known == name)?;
                state.features.retain(|(other, _)| *other != name);
                state.features.extend((*level > 0).then_some((name, *level)));
            }
            Record::ProducerIds { next, .. } => {
                (std::mem::replace(&mut state.next_producer_id, next.0) < next.0).then_some(())?;
            }
            Record::Other(other) => change_broker(state, other, offset)?,
            Record::ClientQuota(_) => return None,
        }
        Some(())
    }
}

fn partition(record: PartitionRecord) -> Partition {
    Partition {
        replicas: record.replicas,
        directories: record.directories,
        isr: record.isr,
        adding: record.adding,
        removing: record.removing,
        eligible: record.eligible_leaders.unwrap_or_default(),
        last_leader: record.last_eligible_leaders.and_then(|all| all.first().copied()),
        leader: record.leader,
        source: Source::Isr,
        recovery: record.recovery,
        leader_epoch: record.leader_epoch,
        epoch: record.partition_epoch,
    }
}

fn change_partition(state: &mut Partition, change: PartitionChange) {
    let (old, replicas) = (state.clone(), change.replicas.unwrap_or_default());
    let [isr, all, removing, adding, eligible, last] = replicas.lists;
    for (list, new) in [
        (&mut state.isr, isr),
        (&mut state.replicas, all),
        (&mut state.removing, removing),
        (&mut state.adding, adding),
        (&mut state.eligible, eligible),
    ] {
        new.into_iter().for_each(|new| *list = new);
    }
    state.last_leader = last.map_or(old.last_leader, |all| all.first().copied());
    state.directories = change.directories.unwrap_or(old.directories);
    state.recovery = replicas.recovery.unwrap_or(old.recovery);
    state.epoch += 1;
    let Some(leader) = change.leader else { return };
    (state.leader, state.leader_epoch) = (leader, old.leader_epoch.next());
    // An election is clean, and must lose nothing, unless its own record marks it as unclean.
    state.source = match leader {
        _ if leader == old.leader => old.source,
        _ if old.isr.contains(&leader) || leader == BrokerId::NONE => Source::Isr,
        _ if old.eligible.contains(&leader) => Source::Eligible,
        _ if replicas.recovery != Some(LeaderRecovery::Recovering) => Source::Isr,
        _ if old.last_leader == Some(leader) && old.eligible.is_empty() => Source::LastLeader,
        _ => Source::AnyReplica,
    };
}

fn configure(state: &mut State, record: &ConfigRecord) -> Option<()> {
    let configs = match (record.resource, record.resource_name.as_str()) {
        (ConfigResource::Broker, "") => &mut state.configs,
        // Those of share groups never change, and the workers' checks depend on them.
        (ConfigResource::Group, _) => return Some(()),
        // The checks see only what a sidelining does to partitions.
        (ConfigResource::Other(0), "corelog.slow") => return Some(()),
        // The checks see only what a move does to its partition.
        (ConfigResource::Other(0), name) if name.starts_with("corelog.move.") => return Some(()),
        (ConfigResource::Topic, name) => {
            &mut state.topics.values_mut().find(|topic| topic.name == name)?.configs
        }
        _ => return None,
    };
    match &record.value {
        Some(value) => configs.insert(record.name.clone(), value.clone()),
        None => configs.remove(&record.name),
    };
    Some(())
}

fn change_broker(state: &mut State, record: &AnyRecord, offset: Offset) -> Option<()> {
    let field = |name| record.fields().iter().find(|(other, _)| *other == name).map(|(_, it)| it);
    let number = |name| match field(name)? {
        Value::Int(number) => Some(*number),
        Value::Bool(is_set) => Some(if *is_set { 1 } else { -1 }),
        _ => None,
    };
    let uuid = |value: &Value| if let Value::Uuid(bytes) = value { Some(*bytes) } else { None };
    let (id, epoch) = (BrokerId(number("broker_id")? as i32), BrokerEpoch(number("broker_epoch")?));
    if record.name() == "register_broker" {
        let incarnation = uuid(field("incarnation_id")?)?;
        let is_next = state.brokers.get(&id).is_none_or(|old| match old.request.incarnation {
            same if same == incarnation => old.epoch == epoch,
            _ => old.epoch < epoch,
        });
        let (registration, features, directories, previous_epoch) = Default::default();
        let request = Register {
            registration,
            incarnation,
            features,
            directories,
            previous_epoch,
            has_previous_ended: false,
        };
        let broker =
            Registration { request, epoch, offset, is_fenced: true, is_shutting_down: false };
        state.brokers.insert(id, is_next.then_some(broker)?);
    } else if record.name() != "broker_registration_change" {
        return None;
    }
    let broker = state.brokers.get_mut(&id).filter(|broker| broker.epoch == epoch)?;
    broker.is_fenced = number("fenced").map_or(broker.is_fenced, |sign| sign > 0);
    broker.is_shutting_down |= number("in_controlled_shutdown") == Some(1);
    if let Some(Value::List(ids)) = field("log_dirs") {
        broker.request.directories = ids.iter().filter_map(uuid).map(DirectoryId).collect();
    }
    Some(())
}
