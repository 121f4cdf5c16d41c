//! The records of the metadata log, framed as Kafka frames them: frame version 1, API key, version
//! (three unsigned varints), then the body in a flexible format. Facts: Kafka's
//! `metadata/src/main/resources/common/metadata` and `AbstractApiMessageSerde`.
//!
//! Read are all types and versions up to `metadata.version` 33 (Kafka 4.4), written are the
//! versions of that level. `table` has them all; those that the broker goes by have types too.

mod any;
mod change;
mod hidden;
mod quota;
mod recovery;
pub(super) mod table;

use std::fmt;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::big_endian::{
    self, Reader, put_list, put_nullable_string, put_string, put_tagged, put_varint,
};
pub use crate::big_endian::{DecodeError, Fault};
use crate::id::{LeaderEpoch, PartitionIndex, ProducerId, TopicId};

pub use any::{AnyRecord, Fields, Value};
use any::{FRAME_VERSION, read_header};
pub use change::{PartitionChange, ReplicaChange};
pub use hidden::{HIDDEN, Hidden, is_secret_config};
pub use quota::{ClientQuotaRecord, QuotaEntity, QuotaValue};
use recovery::TAG_DETAIL;
pub use recovery::{HoldReason, LeaderRecovery};

/// The epoch of a broker that has not registered.
pub const NO_BROKER_EPOCH: i64 = -1;

const TOPIC: u16 = 2;
const PARTITION: u16 = 3;
const CONFIG: u16 = 4;
const PARTITION_CHANGE: u16 = 5;
const REMOVE_TOPIC: u16 = 9;
const FEATURE_LEVEL: u16 = 12;
const CLIENT_QUOTA: u16 = 14;
const PRODUCER_IDS: u16 = 15;

/// The newest version of `PartitionRecord`, and the one written.
const PARTITION_VERSION: u16 = 2;
const PARTITION_VERSION_WITH_DIRECTORIES: u16 = 1;
const PARTITION_VERSION_WITH_ELIGIBLE_LEADERS: u16 = 2;

/// The newest version of `PartitionChangeRecord`, and the one written.
const PARTITION_CHANGE_VERSION: u16 = 2;

const TAG_LEADER_RECOVERY: u32 = 0;
const TAG_ELIGIBLE_LEADERS: u32 = 1;
const TAG_LAST_ELIGIBLE_LEADERS: u32 = 2;

/// The longest string a record can hold, in bytes; a reader of the log refuses longer ones.
pub const MAX_STRING: usize = big_endian::MAX_STRING;

/// A broker's number in its cluster (`node.id`); never a core's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BrokerId(pub i32);

impl BrokerId {
    /// No broker, as the leader of a partition that has none.
    pub const NONE: BrokerId = BrokerId(-1);
}

/// A log directory's identity (`directory.id` of `meta.properties`). Bytes of a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DirectoryId(pub [u8; 16]);

/// The broker that this is, as records name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Broker {
    /// Its number.
    pub id: BrokerId,
    /// The log directory that has the metadata.
    pub directory: DirectoryId,
}

/// One record of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A topic begins to exist.
    Topic {
        /// Its name.
        name: Arc<str>,
        /// Its id.
        id: TopicId,
    },
    /// A partition of a topic, as it now stands.
    Partition(PartitionRecord),
    /// What of a partition's state is new.
    PartitionChange(PartitionChange),
    /// One config of one resource.
    Config(ConfigRecord),
    /// A topic ceases to exist, with its partitions and configs.
    RemoveTopic(TopicId),
    /// A feature of the cluster has this level from now on.
    FeatureLevel {
        /// The feature.
        name: String,
        /// Its level; 0 is off.
        level: i16,
    },
    /// One quota of clients.
    ClientQuota(ClientQuotaRecord),
    /// A block of producer ids has been given away.
    ProducerIds {
        /// To which broker.
        broker: BrokerId,
        /// That broker's epoch; -1 when it has none.
        broker_epoch: i64,
        /// The first id after the block.
        next: ProducerId,
    },
    /// A record of any other type.
    Other(AnyRecord),
}

/// The state of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionRecord {
    /// Its topic.
    pub topic: TopicId,
    /// Its number.
    pub index: PartitionIndex,
    /// Its replicas, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// Its in-sync replicas.
    pub isr: Vec<BrokerId>,
    /// Replicas on their way out.
    pub removing: Vec<BrokerId>,
    /// Replicas on their way in.
    pub adding: Vec<BrokerId>,
    /// The leader, or [`BrokerId::NONE`].
    pub leader: BrokerId,
    /// Whether the leader may lack acknowledged records.
    pub recovery: LeaderRecovery,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// Raised by every change of this state.
    pub partition_epoch: i32,
    /// The log directory of each replica, in the order of `replicas`; empty before version 1.
    pub directories: Vec<DirectoryId>,
    /// Replicas outside the ISR that hold every acknowledged record.
    pub eligible_leaders: Option<Vec<BrokerId>>,
    /// The last such replicas before there were none.
    pub last_eligible_leaders: Option<Vec<BrokerId>>,
}

/// One config of one resource.
#[derive(Clone, PartialEq, Eq)]
pub struct ConfigRecord {
    /// What kind of thing is configured.
    pub resource: ConfigResource,
    /// Which one: a topic's or group's name, a broker's number, empty for all brokers.
    pub resource_name: String,
    /// The config.
    pub name: String,
    /// Its value; `None` deletes it.
    pub value: Option<String>,
}

impl fmt::Debug for ConfigRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_secret = is_secret_config(&self.name);
        let value = self.value.as_deref().map(|value| if is_secret { HIDDEN } else { value });
        f.debug_struct("ConfigRecord")
            .field("resource", &self.resource)
            .field("resource_name", &self.resource_name)
            .field("name", &self.name)
            .field("value", &value)
            .finish()
    }
}

/// The kinds of things that have configs. Kafka's `ConfigResource.Type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigResource {
    /// A topic.
    Topic,
    /// A broker, or all of them.
    Broker,
    /// A group, whether there is one of that name or not.
    Group,
    /// A subscription to metrics of clients (KIP-714).
    ClientMetrics,
    /// A kind this program does not look into, by Kafka's number.
    Other(i8),
}

impl ConfigResource {
    fn from_number(number: i8) -> ConfigResource {
        match number {
            2 => ConfigResource::Topic,
            4 => ConfigResource::Broker,
            16 => ConfigResource::ClientMetrics,
            32 => ConfigResource::Group,
            other => ConfigResource::Other(other),
        }
    }

    pub(super) fn number(self) -> i8 {
        match self {
            ConfigResource::Topic => 2,
            ConfigResource::Broker => 4,
            ConfigResource::ClientMetrics => 16,
            ConfigResource::Group => 32,
            ConfigResource::Other(number) => number,
        }
    }
}

impl Record {
    /// A record of a type without a variant of its own. `fields` are in the order of the table.
    pub fn of_type(name: &str, fields: Fields) -> Record {
        Record::Other(AnyRecord::new(name, fields))
    }

    /// The record's value in the log. Strings must not be longer than [`MAX_STRING`].
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        let (key, version) = self.header();
        put_varint(&mut out, FRAME_VERSION);
        put_varint(&mut out, u32::from(key));
        put_varint(&mut out, u32::from(version));
        self.put_body(&mut out);
        out.freeze()
    }

    /// The API key and the version that are written.
    fn header(&self) -> (u16, u16) {
        match self {
            Record::Topic { .. } => (TOPIC, 0),
            Record::Partition(_) => (PARTITION, PARTITION_VERSION),
            Record::PartitionChange(_) => (PARTITION_CHANGE, PARTITION_CHANGE_VERSION),
            Record::Config(_) => (CONFIG, 0),
            Record::RemoveTopic(_) => (REMOVE_TOPIC, 0),
            Record::FeatureLevel { .. } => (FEATURE_LEVEL, 0),
            Record::ClientQuota(_) => (CLIENT_QUOTA, 0),
            Record::ProducerIds { .. } => (PRODUCER_IDS, 0),
            Record::Other(other) => (other.of.key, other.of.version),
        }
    }

    fn put_body(&self, out: &mut BytesMut) {
        match self {
            Record::Topic { name, id } => {
                put_string(out, name);
                out.extend_from_slice(&id.0);
            }
            Record::Partition(partition) => return partition.put(out),
            Record::PartitionChange(change) => return change.put(out),
            Record::Config(config) => config.put(out),
            Record::ClientQuota(quota) => quota.put(out),
            Record::RemoveTopic(id) => out.extend_from_slice(&id.0),
            Record::FeatureLevel { name, level } => {
                put_string(out, name);
                out.extend_from_slice(&level.to_be_bytes());
            }
            Record::ProducerIds { broker, broker_epoch, next } => {
                out.extend_from_slice(&broker.0.to_be_bytes());
                out.extend_from_slice(&broker_epoch.to_be_bytes());
                out.extend_from_slice(&next.0.to_be_bytes());
            }
            Record::Other(other) => return other.put(out),
        }
        put_tagged(out, &[]);
    }

    /// Reads a record's value.
    ///
    /// # Errors
    ///
    /// The bytes are malformed, or of a type or version that is not known.
    pub fn decode(value: &[u8]) -> Result<Record, DecodeError> {
        let mut reader = Reader::new(value);
        let (of, version) = read_header(&mut reader)?;
        let record = match of.key {
            PARTITION => PartitionRecord::read(&mut reader, version)?,
            PARTITION_CHANGE => Record::PartitionChange(PartitionChange::read(&mut reader)?),
            TOPIC | CONFIG | REMOVE_TOPIC | FEATURE_LEVEL | CLIENT_QUOTA | PRODUCER_IDS => {
                let record = Record::read_body(of.key, &mut reader)?;
                reader.no_tagged()?;
                record
            }
            _ => return AnyRecord::decode(value).map(Record::Other),
        };
        reader.end()?;
        Ok(record)
    }

    /// The fields of a record type that has only version 0.
    fn read_body(key: u16, reader: &mut Reader<'_>) -> Result<Record, DecodeError> {
        Ok(match key {
            TOPIC => Record::Topic { name: reader.string()?.into(), id: TopicId(reader.array()?) },
            CONFIG => Record::Config(ConfigRecord {
                resource: ConfigResource::from_number(reader.i8()?),
                resource_name: reader.string()?.to_owned(),
                name: reader.string()?.to_owned(),
                value: reader.nullable_string()?.map(str::to_owned),
            }),
            CLIENT_QUOTA => Record::ClientQuota(ClientQuotaRecord::read(reader)?),
            REMOVE_TOPIC => Record::RemoveTopic(TopicId(reader.array()?)),
            FEATURE_LEVEL => {
                Record::FeatureLevel { name: reader.string()?.to_owned(), level: reader.i16()? }
            }
            _ => Record::ProducerIds {
                broker: BrokerId(reader.i32()?),
                broker_epoch: reader.i64()?,
                next: ProducerId(reader.i64()?),
            },
        })
    }
}

impl ConfigRecord {
    fn put(&self, out: &mut BytesMut) {
        out.extend_from_slice(&self.resource.number().to_be_bytes());
        put_string(out, &self.resource_name);
        put_string(out, &self.name);
        put_nullable_string(out, self.value.as_deref());
    }
}

fn partition_index(reader: &mut Reader<'_>) -> Result<PartitionIndex, DecodeError> {
    match reader.i32()? {
        index @ 0.. => Ok(PartitionIndex(index as u32)),
        negative => reader.fault(Fault::Partition(negative)),
    }
}

impl PartitionRecord {
    fn put(&self, out: &mut BytesMut) {
        out.extend_from_slice(&(self.index.0 as i32).to_be_bytes());
        out.extend_from_slice(&self.topic.0);
        put_brokers(out, &self.replicas);
        put_brokers(out, &self.isr);
        put_brokers(out, &self.removing);
        put_brokers(out, &self.adding);
        out.extend_from_slice(&self.leader.0.to_be_bytes());
        out.extend_from_slice(&self.leader_epoch.0.to_be_bytes());
        out.extend_from_slice(&self.partition_epoch.to_be_bytes());
        put_directories(out, &self.directories);
        put_tagged(out, &self.tagged());
    }

    /// The tagged fields that differ from their defaults.
    fn tagged(&self) -> Vec<(u32, BytesMut)> {
        let mut fields = Vec::new();
        if self.recovery.is_recovering() {
            fields.push((TAG_LEADER_RECOVERY, BytesMut::from(&[1u8][..])));
        }
        let lists = [
            (TAG_ELIGIBLE_LEADERS, &self.eligible_leaders),
            (TAG_LAST_ELIGIBLE_LEADERS, &self.last_eligible_leaders),
        ];
        for (tag, brokers) in lists {
            if let Some(brokers) = brokers {
                let mut field = BytesMut::new();
                put_brokers(&mut field, brokers);
                fields.push((tag, field));
            }
        }
        fields.extend(self.recovery.detail());
        fields
    }

    fn read(reader: &mut Reader<'_>, version: u16) -> Result<Record, DecodeError> {
        let index = partition_index(reader)?;
        let mut partition = PartitionRecord {
            index,
            topic: TopicId(reader.array()?),
            replicas: reader.list(broker)?,
            isr: reader.list(broker)?,
            removing: reader.list(broker)?,
            adding: reader.list(broker)?,
            leader: broker(reader)?,
            recovery: LeaderRecovery::Recovered,
            leader_epoch: LeaderEpoch(reader.i32()?),
            partition_epoch: reader.i32()?,
            directories: Vec::new(),
            eligible_leaders: None,
            last_eligible_leaders: None,
        };
        if version >= PARTITION_VERSION_WITH_DIRECTORIES {
            partition.directories = reader.list(directory)?;
        }
        reader.tagged(|tag, field| partition.read_tagged(version, tag, field))?;
        Ok(Record::Partition(partition))
    }

    fn read_tagged(
        &mut self,
        version: u16,
        tag: u32,
        field: &mut Reader<'_>,
    ) -> Result<(), DecodeError> {
        match tag {
            TAG_LEADER_RECOVERY => {
                self.recovery = match field.i8()? {
                    0 => LeaderRecovery::Recovered,
                    1 => LeaderRecovery::Recovering,
                    state => return field.fault(Fault::LeaderRecovery(state)),
                }
            }
            TAG_ELIGIBLE_LEADERS | TAG_LAST_ELIGIBLE_LEADERS
                if version < PARTITION_VERSION_WITH_ELIGIBLE_LEADERS =>
            {
                return field.fault(Fault::Tag(tag));
            }
            TAG_ELIGIBLE_LEADERS => self.eligible_leaders = field.nullable_list(broker)?,
            TAG_LAST_ELIGIBLE_LEADERS => {
                self.last_eligible_leaders = field.nullable_list(broker)?
            }
            TAG_DETAIL => self.recovery = self.recovery.with_detail(field.rest()),
            _ => _ = field.rest(),
        }
        Ok(())
    }
}

fn broker(reader: &mut Reader<'_>) -> Result<BrokerId, DecodeError> {
    reader.i32().map(BrokerId)
}

fn put_brokers(out: &mut BytesMut, brokers: &[BrokerId]) {
    put_list(out, brokers, |out, broker| out.extend_from_slice(&broker.0.to_be_bytes()));
}

fn directory(reader: &mut Reader<'_>) -> Result<DirectoryId, DecodeError> {
    reader.array().map(DirectoryId)
}

fn put_directories(out: &mut BytesMut, directories: &[DirectoryId]) {
    put_list(out, directories, |out, directory| out.extend_from_slice(&directory.0));
}
