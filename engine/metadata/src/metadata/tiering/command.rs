//! The brokers' own commands, and their encoding in a tagged field of a request.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use crate::big_endian::{
    DecodeError, Fault, Reader, put_bytes, put_list, put_nullable_string, put_string,
};
use crate::id::{LeaderEpoch, PartitionIndex, TopicId, TopicPartition};
use crate::metadata::image::{Configs, Page};
use crate::metadata::record::Record;

/// A change that tiering, backups or a restore need. A repeated command does no harm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TieringCommand {
    /// Sets or removes reserved cluster configs. The owner can be set only once.
    SetConfigs(Vec<(String, Option<String>)>),
    /// Holds leaders, each in a new epoch.
    Hold(Vec<LeaderHold>),
    /// Releases the held leader of this epoch. In a cluster, AlterPartition does that.
    Release(TopicPartition, LeaderEpoch),
    /// Starts a restore on a cluster without topics of users.
    BeginRestore {
        /// The cluster's new name in the store.
        owner: String,
        /// The value of the config that marks the restore.
        marker: String,
    },
    /// During a restore, creates a topic or adds its missing partitions.
    RestoreTopic(RestoredTopic),
    /// During a restore, writes configs, quotas, ACLs and credentials, and leaps producer ids.
    Restore(Vec<Record>),
    /// Creates the read-only topic of a `topic restore` with the config of its
    /// [origin](crate::tiered::restores::Restore), or adds its missing partitions.
    BeginTopic(RestoredTopic, String),
    /// Sets or removes configs of such a topic, which then takes writes.
    OpenTopic(TopicId, Vec<(String, Option<String>)>),
    /// Adds changes that are no metadata to the list of changes. It is encoded as `SetConfigs`,
    /// which an earlier release's controller refuses at once, without a failure of the connection.
    RecordChanges(Vec<Page>),
}

/// A leader that must compare its log with the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderHold {
    /// The partition.
    pub partition: TopicPartition,
    /// Its leader epoch. Nothing changes in any other.
    pub epoch: LeaderEpoch,
    /// The lowest new epoch. An operator sends 0, and is refused if `epoch` is over.
    pub least: LeaderEpoch,
}

/// A topic that a restore creates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredTopic {
    /// The name.
    pub name: Arc<str>,
    /// The id, under which the store has its objects.
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: u32,
    /// Lowered to the number of brokers.
    pub replication_factor: u16,
    /// They are not validated.
    pub configs: Configs,
    /// The first epoch of each new partition.
    pub leader_epoch: LeaderEpoch,
}

impl TieringCommand {
    /// A byte for the kind of command, and then its fields.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        match self {
            TieringCommand::SetConfigs(configs) => {
                out.put_u8(0);
                put_changes(&mut out, configs);
            }
            TieringCommand::Hold(holds) => {
                out.put_u8(1);
                put_list(&mut out, holds, |out, hold| {
                    put_leader(out, hold.partition, hold.epoch);
                    out.put_i32(hold.least.0);
                });
            }
            TieringCommand::Release(partition, epoch) => {
                out.put_u8(2);
                put_leader(&mut out, *partition, *epoch);
            }
            TieringCommand::BeginRestore { owner, marker } => {
                out.put_u8(3);
                put_string(&mut out, owner);
                put_string(&mut out, marker);
            }
            TieringCommand::RestoreTopic(topic) => {
                out.put_u8(4);
                topic.put(&mut out);
            }
            TieringCommand::Restore(records) => {
                out.put_u8(5);
                put_list(&mut out, records, |out, record| put_bytes(out, &record.encode()));
            }
            TieringCommand::BeginTopic(topic, origin) => {
                out.put_u8(6);
                topic.put(&mut out);
                put_string(&mut out, origin);
            }
            TieringCommand::OpenTopic(id, configs) => {
                out.put_u8(7);
                out.put_slice(&id.0);
                put_changes(&mut out, configs);
            }
            TieringCommand::RecordChanges(pages) => {
                let configs = pages.iter().map(|page| (page.label(), Some(page.text.clone())));
                return TieringCommand::SetConfigs(configs.collect()).encode();
            }
        }
        out.freeze()
    }

    /// The inverse of [`encode`](Self::encode).
    ///
    /// # Errors
    ///
    /// The bytes are malformed, or of an unknown kind of command.
    pub fn decode(bytes: &[u8]) -> Result<TieringCommand, DecodeError> {
        let reader = &mut Reader::new(bytes);
        let command = match reader.array()? {
            [0] => configs_or_pages(changes(reader)?),
            [1] => TieringCommand::Hold(reader.list(|one| {
                Ok(LeaderHold {
                    partition: partition(one)?,
                    epoch: epoch(one)?,
                    least: epoch(one)?,
                })
            })?),
            [2] => TieringCommand::Release(partition(reader)?, epoch(reader)?),
            [3] => TieringCommand::BeginRestore {
                owner: reader.string()?.to_owned(),
                marker: reader.string()?.to_owned(),
            },
            [4] => TieringCommand::RestoreTopic(RestoredTopic::read(reader)?),
            [5] => TieringCommand::Restore(reader.list(|one| Record::decode(one.bytes()?))?),
            [6] => {
                TieringCommand::BeginTopic(RestoredTopic::read(reader)?, reader.string()?.into())
            }
            [7] => TieringCommand::OpenTopic(TopicId(reader.array()?), changes(reader)?),
            [kind] => return reader.fault(Fault::RecordVersion { key: kind.into(), version: 0 }),
        };
        reader.end().map(|()| command)
    }
}

impl RestoredTopic {
    fn put(&self, out: &mut BytesMut) {
        put_list(out, &Vec::from_iter(self.configs.iter()), |out, (name, value)| {
            put_string(out, name);
            put_string(out, value);
        });
        put_string(out, &self.name);
        out.put_slice(&self.id.0);
        out.put_u32(self.partitions);
        out.put_u16(self.replication_factor);
        out.put_i32(self.leader_epoch.0);
    }

    fn read(reader: &mut Reader<'_>) -> Result<RestoredTopic, DecodeError> {
        let configs =
            reader.list(|one| Ok((one.string()?.to_owned(), one.string()?.to_owned())))?;
        Ok(RestoredTopic {
            configs: Arc::new(configs.into_iter().collect()),
            name: reader.string()?.into(),
            id: TopicId(reader.array()?),
            partitions: reader.i32()?.cast_unsigned(),
            replication_factor: reader.i16()?.cast_unsigned(),
            leader_epoch: epoch(reader)?,
        })
    }
}

fn put_changes(out: &mut BytesMut, configs: &[(String, Option<String>)]) {
    put_list(out, configs, |out, (name, value)| {
        put_string(out, name);
        put_nullable_string(out, value.as_deref());
    });
}

fn changes(reader: &mut Reader<'_>) -> Result<Vec<(String, Option<String>)>, DecodeError> {
    reader.list(|one| Ok((one.string()?.to_owned(), one.nullable_string()?.map(str::to_owned))))
}

fn configs_or_pages(configs: Vec<(String, Option<String>)>) -> TieringCommand {
    let pages = configs.iter().map(|(name, text)| Page::labelled(name, text.as_deref()?));
    match pages.collect::<Option<Vec<_>>>() {
        Some(pages) if !pages.is_empty() => TieringCommand::RecordChanges(pages),
        _ => TieringCommand::SetConfigs(configs),
    }
}

fn put_leader(out: &mut BytesMut, partition: TopicPartition, epoch: LeaderEpoch) {
    out.put_slice(&partition.topic.0);
    out.put_u32(partition.index.0);
    out.put_i32(epoch.0);
}

fn partition(reader: &mut Reader<'_>) -> Result<TopicPartition, DecodeError> {
    let topic = TopicId(reader.array()?);
    Ok(TopicPartition { topic, index: PartitionIndex(reader.i32()?.cast_unsigned()) })
}

fn epoch(reader: &mut Reader<'_>) -> Result<LeaderEpoch, DecodeError> {
    reader.i32().map(LeaderEpoch)
}
