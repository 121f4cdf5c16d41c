//! The records of streams groups (KIP-1071): `StreamsGroup…Key` and `…Value`, all of version 0.

mod topology;

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use crate::big_endian::{
    DecodeError, Reader, put_list, put_nullable_string, put_string, put_tagged,
};
use crate::group::name::{Epoch, InstanceId, MemberId};
use crate::group::record::consumer::{MemberState, TargetEpoch, Value, tag};
use crate::group::tasks::{HeldTasks, Pairs, Role, Task, Tasks, Topology, by_subtopology};
use topology::{pairs, put_pairs};

const GROUP: i16 = 17;
const MEMBER: i16 = 19;
const TARGET_EPOCH: i16 = 20;
const TARGET: i16 = 21;
const CURRENT: i16 = 22;
const TOPOLOGY: i16 = 23;

/// In place of a topology epoch.
pub(crate) const NO_TOPOLOGY: i32 = -1;

/// A record of a streams group; without a value, a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StreamsRecord {
    /// The group's epoch. Its tombstone ends the group.
    Group(Option<StreamsEpoch>),
    /// What a member has said of itself.
    Member(MemberId, Option<Arc<StreamsMetadata>>),
    /// The group epoch that the targets are for.
    TargetEpoch(Option<TargetEpoch>),
    /// A member's target assignment.
    Target(MemberId, Option<Arc<Tasks>>),
    /// A member's current assignment.
    Current(MemberId, Option<Arc<CurrentTasks>>),
    /// The group's topology.
    Topology(Option<Arc<Topology>>),
}

impl StreamsRecord {
    /// Whether records of this type are those of streams groups.
    pub(super) fn has_type(kind: i16) -> bool {
        kind == GROUP || (MEMBER..=TOPOLOGY).contains(&kind)
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        match self {
            StreamsRecord::Group(value) => value.is_none(),
            StreamsRecord::Member(_, value) => value.is_none(),
            StreamsRecord::TargetEpoch(value) => value.is_none(),
            StreamsRecord::Target(_, value) => value.is_none(),
            StreamsRecord::Current(_, value) => value.is_none(),
            StreamsRecord::Topology(value) => value.is_none(),
        }
    }

    /// The record's type, the member in its key, and its value.
    pub(super) fn encode(&self) -> (i16, Option<&str>, Option<Bytes>) {
        match self {
            StreamsRecord::Group(value) => (GROUP, None, value.as_ref().map(Value::encode)),
            StreamsRecord::Member(id, value) => {
                (MEMBER, Some(id.as_str()), value.as_deref().map(Value::encode))
            }
            StreamsRecord::TargetEpoch(value) => {
                (TARGET_EPOCH, None, value.as_ref().map(Value::encode))
            }
            StreamsRecord::Target(id, value) => {
                (TARGET, Some(id.as_str()), value.as_deref().map(Value::encode))
            }
            StreamsRecord::Current(id, value) => {
                (CURRENT, Some(id.as_str()), value.as_deref().map(Value::encode))
            }
            StreamsRecord::Topology(value) => (TOPOLOGY, None, value.as_deref().map(Value::encode)),
        }
    }

    /// Decodes a record whose key is read up to the group id.
    pub(super) fn decode(
        kind: i16,
        key: &mut Reader<'_>,
        value: Option<&[u8]>,
    ) -> Result<StreamsRecord, DecodeError> {
        fn read<V: Value>(value: Option<&[u8]>, kind: i16) -> Result<Option<V>, DecodeError> {
            value.map(|value| V::decode(value, kind)).transpose()
        }
        let mut member = || key.fixed_string().map(MemberId::from);
        Ok(match kind {
            GROUP => StreamsRecord::Group(read(value, kind)?),
            MEMBER => StreamsRecord::Member(member()?, read(value, kind)?.map(Arc::new)),
            TARGET_EPOCH => StreamsRecord::TargetEpoch(read(value, kind)?),
            TARGET => StreamsRecord::Target(member()?, read(value, kind)?.map(Arc::new)),
            CURRENT => StreamsRecord::Current(member()?, read(value, kind)?.map(Arc::new)),
            _ => StreamsRecord::Topology(read(value, kind)?.map(Arc::new)),
        })
    }
}

/// A group's epoch, and the inputs of the assignment for that epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsEpoch {
    /// The group epoch.
    pub epoch: Epoch,
    /// A hash of the ids and partition counts of the topology's topics.
    pub hash: u64,
    /// The topology's epoch if all its topics are in order, else -1.
    pub validated: i32,
    /// The configs that the assignor uses.
    pub configs: Option<Pairs>,
    /// The topology epochs whose description Kafka's plug-in has stored and refused; only kept.
    pub described: [i32; 2],
}

impl Default for StreamsEpoch {
    fn default() -> StreamsEpoch {
        let (validated, described) = (NO_TOPOLOGY, [NO_TOPOLOGY; 2]);
        StreamsEpoch { epoch: Epoch::FIRST, hash: 0, validated, configs: None, described }
    }
}

impl Value for StreamsEpoch {
    fn put(&self, out: &mut BytesMut) {
        out.put_i32(self.epoch.0);
        out.put_u64(self.hash);
        let number = |tag: u32, epoch: i32| {
            (epoch != NO_TOPOLOGY).then(|| (tag, BytesMut::from(&epoch.to_be_bytes()[..])))
        };
        let configs = self.configs.as_ref().map(|configs| {
            let mut field = BytesMut::new();
            put_pairs(&mut field, configs);
            (1, field)
        });
        let [stored, failed] = self.described;
        let fields = [number(0, self.validated), configs, number(2, stored), number(3, failed)];
        put_tagged(out, &fields.into_iter().flatten().collect::<Vec<_>>());
    }

    fn read(value: &mut Reader<'_>) -> Result<StreamsEpoch, DecodeError> {
        let (epoch, hash) = (Epoch(value.i32()?), value.i64()?.cast_unsigned());
        let mut group = StreamsEpoch { epoch, hash, ..StreamsEpoch::default() };
        value.tagged(|tag, field| {
            match tag {
                0 => group.validated = field.i32()?,
                1 => group.configs = pairs(field)?,
                2 => group.described[0] = field.i32()?,
                3 => group.described[1] = field.i32()?,
                _ => _ = field.rest(),
            }
            Ok(())
        })?;
        Ok(group)
    }
}

/// Where a member serves interactive queries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserEndpoint {
    /// The host of `application.server`.
    pub host: Arc<str>,
    /// Its port.
    pub port: u16,
}

/// What a member has said of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsMetadata {
    /// The instance id of a static member.
    pub instance: Option<InstanceId>,
    /// Its rack.
    pub rack: Option<Arc<str>>,
    /// Its client id.
    pub client_id: Arc<str>,
    /// Where it connects from, as Java spells addresses.
    pub client_host: Arc<str>,
    /// Milliseconds that it has to revoke tasks.
    pub rebalance_ms: i32,
    /// The epoch of the topology that it runs.
    pub topology_epoch: i32,
    /// Its process; members of one process share a state directory.
    pub process: Arc<str>,
    /// Where it serves interactive queries.
    pub endpoint: Option<UserEndpoint>,
    /// Its client tags, such as its zone.
    pub tags: Pairs,
}

impl Value for StreamsMetadata {
    fn put(&self, out: &mut BytesMut) {
        put_nullable_string(out, self.instance.as_ref().map(InstanceId::as_str));
        put_nullable_string(out, self.rack.as_deref());
        put_string(out, &self.client_id);
        put_string(out, &self.client_host);
        out.put_i32(self.rebalance_ms);
        out.put_i32(self.topology_epoch);
        put_string(out, &self.process);
        out.put_i8(if self.endpoint.is_some() { 1 } else { -1 });
        if let Some(endpoint) = &self.endpoint {
            put_string(out, &endpoint.host);
            out.put_u16(endpoint.port);
            put_tagged(out, &[]);
        }
        put_pairs(out, &self.tags);
        put_tagged(out, &[]);
    }

    fn read(value: &mut Reader<'_>) -> Result<StreamsMetadata, DecodeError> {
        let member = StreamsMetadata {
            instance: value.nullable_string()?.map(InstanceId::from),
            rack: value.nullable_string()?.map(Arc::from),
            client_id: value.string()?.into(),
            client_host: value.string()?.into(),
            rebalance_ms: value.i32()?,
            topology_epoch: value.i32()?,
            process: value.string()?.into(),
            endpoint: endpoint(value)?,
            tags: pairs(value)?.unwrap_or_default(),
        };
        value.no_tagged()?;
        Ok(member)
    }
}

fn endpoint(value: &mut Reader<'_>) -> Result<Option<UserEndpoint>, DecodeError> {
    if value.i8()? < 0 {
        return Ok(None);
    }
    let (host, port) = (value.string()?.into(), value.i16()?.cast_unsigned());
    value.no_tagged()?;
    Ok(Some(UserEndpoint { host, port }))
}

impl Value for Tasks {
    fn put(&self, out: &mut BytesMut) {
        for role in Role::ALL {
            let tasks = self.iter().filter(|(_, of)| **of == role).map(|(task, _)| task);
            put_list(out, &by_subtopology(tasks), |out, (id, partitions)| {
                put_task_ids(out, id, partitions);
                put_tagged(out, &[]);
            });
        }
        put_tagged(out, &[]);
    }

    fn read(value: &mut Reader<'_>) -> Result<Tasks, DecodeError> {
        let tasks = held(value, Epoch(0))?.into_iter().map(|(task, (role, _))| (task, role));
        value.no_tagged()?;
        Ok(tasks.collect())
    }
}

/// A member's current assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentTasks {
    /// The member epoch.
    pub epoch: Epoch,
    /// The epoch before, which a member sends if a response was lost.
    pub previous: Epoch,
    /// How far the member is from its target.
    pub state: MemberState,
    /// The tasks that the member may run.
    pub assigned: HeldTasks,
    /// The tasks that the member has yet to revoke.
    pub revoking: HeldTasks,
}

impl Value for CurrentTasks {
    fn put(&self, out: &mut BytesMut) {
        out.put_i32(self.epoch.0);
        out.put_i32(self.previous.0);
        // These numbers are one above those of consumer groups.
        out.put_i8(match self.state {
            MemberState::Stable => 1,
            MemberState::Unrevoked => 2,
            MemberState::Unreleased => 3,
            MemberState::Unknown(number) => number,
        });
        put_held(out, &self.assigned);
        put_held(out, &self.revoking);
        put_tagged(out, &[]);
    }

    fn read(value: &mut Reader<'_>) -> Result<CurrentTasks, DecodeError> {
        let (epoch, previous) = (Epoch(value.i32()?), Epoch(value.i32()?));
        let state = match value.i8()? {
            1 => MemberState::Stable,
            2 => MemberState::Unrevoked,
            3 => MemberState::Unreleased,
            number => MemberState::Unknown(number),
        };
        let (assigned, revoking) = (held(value, epoch)?, held(value, epoch)?);
        value.no_tagged()?;
        Ok(CurrentTasks { epoch, previous, state, assigned, revoking })
    }
}

fn put_task_ids(out: &mut BytesMut, subtopology: &str, partitions: &[i32]) {
    put_string(out, subtopology);
    put_list(out, partitions, |out, partition| out.put_i32(*partition));
}

fn put_held(out: &mut BytesMut, held: &HeldTasks) {
    for role in Role::ALL {
        let of_role = || held.iter().filter(move |(_, (of, _))| *of == role);
        let mut epochs = of_role().map(|(_, (_, since))| since.0);
        put_list(out, &by_subtopology(of_role().map(|(task, _)| task)), |out, (id, partitions)| {
            put_task_ids(out, id, partitions);
            let field = (role == Role::Active).then(|| {
                let epochs: Vec<i32> = epochs.by_ref().take(partitions.len()).collect();
                let mut field = BytesMut::new();
                put_list(&mut field, &epochs, |out, epoch| out.put_i32(*epoch));
                (0, field)
            });
            put_tagged(out, field.as_slice());
        });
    }
}

/// Reads the lists of the three roles. Active tasks without epochs get the member's.
fn held(value: &mut Reader<'_>, member_epoch: Epoch) -> Result<HeldTasks, DecodeError> {
    let mut held = HeldTasks::new();
    for role in Role::ALL {
        value.list(|value| {
            let subtopology: Arc<str> = value.string()?.into();
            let partitions = value.list(Reader::i32)?;
            let mut epochs = Vec::new();
            tag(value, |field| {
                epochs = field.nullable_list(Reader::i32)?.unwrap_or_default();
                Ok(())
            })?;
            for (index, partition) in partitions.into_iter().enumerate() {
                let since = epochs.get(index).copied().unwrap_or(member_epoch.0.max(0));
                let since = Epoch(if role == Role::Active { since } else { 0 });
                let task = Task { subtopology: subtopology.clone(), partition };
                held.entry(task).or_insert((role, since));
            }
            Ok(())
        })?;
    }
    Ok(held)
}

#[cfg(test)]
mod tests;
