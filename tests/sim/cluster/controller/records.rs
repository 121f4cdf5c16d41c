//! The bytes of metadata records, batches and snapshots, as Kafka 4.3 writes them.

use bytes::{BufMut, Bytes, BytesMut};
use corelog_core::file::SnapshotId;
use corelog_core::id::{BrokerEpoch, LeaderEpoch, Offset, ProducerId, Timestamp, TopicPartition};
use corelog_core::metadata::Record;
use corelog_core::metadata::record::{
    BrokerId, ConfigRecord, ConfigResource, DirectoryId, PartitionChange, PartitionRecord,
    ReplicaChange,
};
use corelog_core::record::{BatchBuilder, Codec, NewRecord};

use super::state::{Partition, Registration, State};

/// Records without fields: frame version, API key, version, no tagged fields.
pub(super) const NO_OP: Bytes = Bytes::from_static(&[1, 20, 0, 0]);
pub(super) const BEGIN_TRANSACTION: Bytes = Bytes::from_static(&[1, 23, 0, 0]);
pub(super) const END_TRANSACTION: Bytes = Bytes::from_static(&[1, 24, 0, 0]);

/// Types of control records.
const LEADER_CHANGE: u8 = 2;
const SNAPSHOT_HEADER: u8 = 3;
const SNAPSHOT_FOOTER: u8 = 4;

/// Records in one batch of a snapshot.
const SNAPSHOT_BATCH: usize = 7;

/// The position and time of a batch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp {
    pub(super) base: Offset,
    pub(super) epoch: LeaderEpoch,
    pub(super) timestamp: Timestamp,
}

/// A change of a broker's registration.
#[derive(Clone, Copy, Debug)]
pub(super) enum BrokerChange<'a> {
    Fenced(bool),
    ShuttingDown,
    Online(&'a [DirectoryId]),
    Cordoned(&'a [DirectoryId]),
}

impl Stamp {
    pub(super) fn batch(self, values: &[Bytes]) -> Bytes {
        self.build(BatchBuilder::new(Codec::None), None, values)
    }

    pub(super) fn leader_change(self, leader: BrokerId) -> Bytes {
        let value = [&[0, 0][..], &leader.0.to_be_bytes(), &[1, 1, 0]].concat();
        self.control(LEADER_CHANGE, value)
    }

    fn control(self, kind: u8, value: Vec<u8>) -> Bytes {
        let builder = BatchBuilder::new(Codec::None).control();
        self.build(builder, Some(&[0, 0, 0, kind]), &[value.into()])
    }

    fn build(self, builder: BatchBuilder, key: Option<&[u8]>, values: &[Bytes]) -> Bytes {
        let mut builder = builder.base_offset(self.base).leader_epoch(self.epoch);
        for value in values {
            let (timestamp, value) = (self.timestamp, Some(&value[..]));
            builder.append(NewRecord { timestamp, key, value, headers: &[] });
        }
        builder.build().expect("a small batch")
    }
}

/// The file of a snapshot (KIP-630).
pub(super) fn snapshot(id: SnapshotId, state: &State, timestamp: Timestamp) -> Bytes {
    let mut records = Vec::from_iter(state.features.iter().map(|one| feature(*one)));
    records.extend(state.brokers.iter().map(|(id, one)| registration(*id, one)));
    for (id, topic) in &state.topics {
        records.push(Record::Topic { name: topic.name.into(), id: *id }.encode());
        let partitions = state.partitions.iter().filter(|(one, _)| one.topic == *id);
        records.extend(partitions.map(|(id, state)| partition(*id, state)));
    }
    for topic in state.topics.values() {
        let configs = topic.configs.iter();
        records.extend(configs.map(|(name, value)| config(Some(topic.name), name, Some(value))));
    }
    records.extend(state.configs.iter().map(|(name, value)| config(None, name, Some(value))));
    if state.next_producer_id > 0 {
        records.push(producer_ids(BrokerId::NONE, BrokerEpoch::NONE, state.next_producer_id));
    }
    let at = |offset: usize| Stamp { base: Offset(offset as i64), epoch: id.epoch, timestamp };
    let header = [&[0, 0][..], &timestamp.0.to_be_bytes(), &[0]].concat();
    let mut file = BytesMut::from(at(0).control(SNAPSHOT_HEADER, header));
    for (number, values) in records.chunks(SNAPSHOT_BATCH).enumerate() {
        file.put(at(1 + number * SNAPSHOT_BATCH).batch(values));
    }
    file.put(at(1 + records.len()).control(SNAPSHOT_FOOTER, vec![0, 0, 0]));
    file.freeze()
}

pub(super) fn feature((name, level): (&str, i16)) -> Bytes {
    Record::FeatureLevel { name: name.to_owned(), level }.encode()
}

/// A config of a topic, or else of all brokers.
pub(super) fn config(topic: Option<&str>, name: &str, value: Option<&String>) -> Bytes {
    let resource = if topic.is_some() { ConfigResource::Topic } else { ConfigResource::Broker };
    let (resource_name, name) = (topic.unwrap_or_default().to_owned(), name.to_owned());
    Record::Config(ConfigRecord { resource, resource_name, name, value: value.cloned() }).encode()
}

pub(super) fn producer_ids(broker: BrokerId, epoch: BrokerEpoch, next: i64) -> Bytes {
    Record::ProducerIds { broker, broker_epoch: epoch.0, next: ProducerId(next) }.encode()
}

pub(super) fn partition(id: TopicPartition, state: &Partition) -> Bytes {
    let record = PartitionRecord {
        topic: id.topic,
        index: id.index,
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        removing: state.removing.clone(),
        adding: state.adding.clone(),
        leader: state.leader,
        recovery: state.recovery,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.epoch,
        directories: state.directories.clone(),
        eligible_leaders: Some(state.eligible.clone()).filter(|list| !list.is_empty()),
        last_eligible_leaders: state.last_leader.map(|id| vec![id]),
    };
    Record::Partition(record).encode()
}

pub(super) fn partition_change(id: TopicPartition, old: &Partition, new: &Partition) -> Bytes {
    fn changed<T: Clone + PartialEq>(old: &T, new: &T) -> Option<T> {
        (old != new).then(|| new.clone())
    }
    let lists = [
        changed(&old.isr, &new.isr),
        changed(&old.replicas, &new.replicas),
        changed(&old.removing, &new.removing),
        changed(&old.adding, &new.adding),
        changed(&old.eligible, &new.eligible),
        changed(&old.last_leader, &new.last_leader).map(Vec::from_iter),
    ];
    let recovery = changed(&old.recovery, &new.recovery);
    let change = PartitionChange {
        leader: (old.leader_epoch != new.leader_epoch).then_some(new.leader),
        directories: changed(&old.directories, &new.directories),
        replicas: Some(Box::new(ReplicaChange { lists, recovery })),
        ..PartitionChange::of(id.topic, id.index)
    };
    Record::PartitionChange(change).encode()
}

/// A `RegisterBrokerRecord` of version 4.
pub(super) fn registration(id: BrokerId, broker: &Registration) -> Bytes {
    let (mut out, request) = (vec![1, 0, 4], &broker.request);
    out.put_i32(id.0);
    out.put_u8(0);
    out.put_slice(&request.incarnation);
    out.put_i64(broker.epoch.0);
    put_length(&mut out, request.registration.endpoints.len() + 1);
    for endpoint in &request.registration.endpoints {
        put_string(&mut out, &endpoint.name);
        put_string(&mut out, &endpoint.host);
        out.put_u16(endpoint.port);
        out.put_slice(&[0, 0, 0]);
    }
    put_length(&mut out, request.features.len() + 1);
    for (name, levels) in &request.features {
        put_string(&mut out, name);
        out.put_i16(*levels.start());
        out.put_i16(*levels.end());
        out.put_u8(0);
    }
    match &request.registration.rack {
        Some(rack) => put_string(&mut out, rack),
        None => out.put_u8(0),
    }
    out.put_slice(&[broker.is_fenced.into(), broker.is_shutting_down.into()]);
    put_tagged(&mut out, 0, &directories(&request.directories));
    out.into()
}

/// A `BrokerRegistrationChangeRecord` in the lowest version that has the field.
pub(super) fn broker_change(id: BrokerId, epoch: BrokerEpoch, change: BrokerChange<'_>) -> Bytes {
    let (tag, field) = match change {
        BrokerChange::Fenced(is_fenced) => (0, vec![if is_fenced { 1 } else { 0xff }]),
        BrokerChange::ShuttingDown => (1, vec![1]),
        BrokerChange::Online(ids) => (2, directories(ids)),
        BrokerChange::Cordoned(ids) => (3, directories(ids)),
    };
    let mut out = vec![1, 17, tag];
    out.put_i32(id.0);
    out.put_i64(epoch.0);
    match change {
        // An empty list is the default, which is not written.
        BrokerChange::Online([]) => out.put_u8(0),
        _ => put_tagged(&mut out, tag, &field),
    }
    out.into()
}

fn directories(ids: &[DirectoryId]) -> Vec<u8> {
    let mut out = Vec::new();
    put_length(&mut out, ids.len() + 1);
    ids.iter().for_each(|id| out.put_slice(&id.0));
    out
}

fn put_tagged(out: &mut Vec<u8>, tag: u8, field: &[u8]) {
    out.put_slice(&[1, tag]);
    put_length(out, field.len());
    out.put_slice(field);
}

fn put_string(out: &mut Vec<u8>, text: &str) {
    put_length(out, text.len() + 1);
    out.put_slice(text.as_bytes());
}

fn put_length(out: &mut Vec<u8>, length: usize) {
    assert!(length < 0x80, "a length of {length} needs a longer varint");
    out.put_u8(length as u8);
}
