//! The records of share groups (KIP-932): types 10 to 15, with values of version 0.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use crate::big_endian::{
    DecodeError, Reader, put_list, put_nullable_string, put_string, put_tagged,
};
use crate::group::name::{Epoch, MemberId};
use crate::group::partitions::Partitions;
use crate::group::record::consumer::{TargetEpoch, Value, names, put_names};
use crate::group::record::read;
use crate::id::TopicId;

const MEMBER: i16 = 10;
const EPOCH: i16 = 11;
const TARGET_EPOCH: i16 = 12;
const TARGET: i16 = 13;
const CURRENT: i16 = 14;
const STATE: i16 = 15;

/// The record types of share groups.
pub(super) const TYPES: RangeInclusive<i16> = MEMBER..=STATE;

/// The only state of a member, since no member has to revoke a partition.
const STABLE: i8 = 0;

/// One record of a share group; `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareRecord {
    /// A member's client and subscription.
    Member(MemberId, Option<ShareMetadata>),
    /// The group's epoch. The tombstone ends the group.
    Epoch(Option<ShareEpoch>),
    /// The group epoch of the target assignment.
    TargetEpoch(Option<TargetEpoch>),
    /// A member's target assignment.
    Target(MemberId, Option<Partitions>),
    /// A member's current assignment.
    Current(MemberId, Option<ShareCurrent>),
    /// The partitions that have state at the share coordinator.
    State(Option<StatePartitions>),
}

impl ShareRecord {
    pub(crate) fn is_tombstone(&self) -> bool {
        matches!(
            self,
            ShareRecord::Member(_, None)
                | ShareRecord::Epoch(None)
                | ShareRecord::TargetEpoch(None)
                | ShareRecord::Target(_, None)
                | ShareRecord::Current(_, None)
                | ShareRecord::State(None)
        )
    }

    /// The record's type, the member id in its key, and its value.
    pub(super) fn encode(&self) -> (i16, Option<&str>, Option<Bytes>) {
        fn encoded(value: Option<&impl Value>) -> Option<Bytes> {
            value.map(Value::encode)
        }
        match self {
            ShareRecord::Member(id, value) => (MEMBER, Some(id.as_str()), encoded(value.as_ref())),
            ShareRecord::Epoch(value) => (EPOCH, None, encoded(value.as_ref())),
            ShareRecord::TargetEpoch(value) => (TARGET_EPOCH, None, encoded(value.as_ref())),
            ShareRecord::Target(id, value) => (TARGET, Some(id.as_str()), encoded(value.as_ref())),
            ShareRecord::Current(id, value) => {
                (CURRENT, Some(id.as_str()), encoded(value.as_ref()))
            }
            ShareRecord::State(value) => (STATE, None, encoded(value.as_ref())),
        }
    }

    /// `kind` is one of [`TYPES`], and `key` has been read up to the end of the group id.
    pub(super) fn decode(
        kind: i16,
        key: &mut Reader<'_>,
        value: Option<&[u8]>,
    ) -> Result<ShareRecord, DecodeError> {
        Ok(match kind {
            MEMBER => ShareRecord::Member(key.fixed_string()?.into(), read(value, kind)?),
            EPOCH => ShareRecord::Epoch(read(value, kind)?),
            TARGET_EPOCH => ShareRecord::TargetEpoch(read(value, kind)?),
            TARGET => ShareRecord::Target(key.fixed_string()?.into(), read(value, kind)?),
            CURRENT => ShareRecord::Current(key.fixed_string()?.into(), read(value, kind)?),
            STATE => ShareRecord::State(read(value, kind)?),
            _ => unreachable!("{kind} is no record type of share groups"),
        })
    }
}

/// A member's client and subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareMetadata {
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// The client's id.
    pub client_id: Arc<str>,
    /// The client's address, in Java's notation.
    pub client_host: Arc<str>,
    /// The subscribed topics.
    pub topics: Arc<BTreeSet<Arc<str>>>,
}

impl Value for ShareMetadata {
    fn put(&self, out: &mut BytesMut) {
        put_nullable_string(out, self.rack.as_deref());
        put_string(out, &self.client_id);
        put_string(out, &self.client_host);
        put_names(out, &self.topics);
        put_tagged(out, &[]);
    }

    fn read(value: &mut Reader<'_>) -> Result<ShareMetadata, DecodeError> {
        let metadata = ShareMetadata {
            rack: value.nullable_string()?.map(Arc::from),
            client_id: value.string()?.into(),
            client_host: value.string()?.into(),
            topics: Arc::new(names(value)?),
        };
        value.no_tagged()?;
        Ok(metadata)
    }
}

/// A share group's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareEpoch {
    /// The epoch.
    pub epoch: Epoch,
    /// The hash of the subscribed topics' metadata; 0 without topics.
    pub hash: u64,
}

impl Value for ShareEpoch {
    fn put(&self, out: &mut BytesMut) {
        out.put_i32(self.epoch.0);
        out.put_u64(self.hash);
        put_tagged(out, &[]);
    }

    fn read(value: &mut Reader<'_>) -> Result<ShareEpoch, DecodeError> {
        let epoch = ShareEpoch { epoch: Epoch(value.i32()?), hash: value.i64()?.cast_unsigned() };
        value.no_tagged()?;
        Ok(epoch)
    }
}

/// A member's epoch and current assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareCurrent {
    /// The member's epoch.
    pub epoch: Epoch,
    /// The epoch before, which the member still sends if a response was lost.
    pub previous: Epoch,
    /// The assigned partitions.
    pub assigned: Partitions,
}

impl Value for ShareCurrent {
    fn put(&self, out: &mut BytesMut) {
        out.put_i32(self.epoch.0);
        out.put_i32(self.previous.0);
        out.put_i8(STABLE);
        // Includes the tagged fields that end the value.
        self.assigned.put(out);
    }

    fn read(value: &mut Reader<'_>) -> Result<ShareCurrent, DecodeError> {
        let (epoch, previous) = (Epoch(value.i32()?), Epoch(value.i32()?));
        value.i8()?;
        Ok(ShareCurrent { epoch, previous, assigned: Partitions::read(value)? })
    }
}

/// Partitions of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedPartitions {
    /// The topic's name.
    pub name: Arc<str>,
    /// The partitions' indexes.
    pub indexes: BTreeSet<i32>,
}

/// The partitions of a share group that have, or may have, state at the share coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatePartitions {
    /// Partitions whose initialization has begun.
    pub initializing: BTreeMap<TopicId, NamedPartitions>,
    /// Partitions that have state. Only these are assigned.
    pub initialized: BTreeMap<TopicId, NamedPartitions>,
    /// Topics whose state is being deleted, with their names.
    pub deleting: BTreeMap<TopicId, Arc<str>>,
}

impl Value for StatePartitions {
    fn put(&self, out: &mut BytesMut) {
        for topics in [&self.initializing, &self.initialized] {
            put_list(out, &Vec::from_iter(topics), |out, (id, topic)| {
                out.put_slice(&id.0);
                put_string(out, &topic.name);
                put_list(out, &Vec::from_iter(&topic.indexes), |out, index| out.put_i32(**index));
                put_tagged(out, &[]);
            });
        }
        put_list(out, &Vec::from_iter(&self.deleting), |out, (id, name)| {
            out.put_slice(&id.0);
            put_string(out, name);
            put_tagged(out, &[]);
        });
        put_tagged(out, &[]);
    }

    fn read(value: &mut Reader<'_>) -> Result<StatePartitions, DecodeError> {
        let (initializing, initialized) = (named_partitions(value)?, named_partitions(value)?);
        let deleting = value.list(|value| {
            let topic = (TopicId(value.array()?), Arc::<str>::from(value.string()?));
            value.no_tagged()?;
            Ok(topic)
        })?;
        value.no_tagged()?;
        Ok(StatePartitions { initializing, initialized, deleting: deleting.into_iter().collect() })
    }
}

fn named_partitions(
    value: &mut Reader<'_>,
) -> Result<BTreeMap<TopicId, NamedPartitions>, DecodeError> {
    let topics = value.list(|value| {
        let (id, name) = (TopicId(value.array()?), value.string()?.into());
        let indexes = value.list(Reader::i32)?.into_iter().collect();
        value.no_tagged()?;
        Ok((id, NamedPartitions { name, indexes }))
    })?;
    Ok(topics.into_iter().collect())
}
