//! What the store remembers of a topic: its earlier configs, and its deletion.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::id::{Timestamp, TopicId};
use corelog_base::little_endian::{Fields, put_list, put_string};

use crate::cluster::{TopicObject, get_configs, get_time, put_configs, put_time};
use crate::frame::{Format, Malformed, flag, text};

const TOPIC: Format = Format(b"CLRT", "topic objects");
const DELETED: Format = Format(b"CLRD", "records of deleted topics");

/// The most earlier states of a topic, and the most bytes of their configs.
const STATES: usize = 64;
const STATE_BYTES: usize = 1 << 20;

/// The whole `topic` object. Without a creation time and earlier states it has version 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicPast {
    /// The latest state.
    pub current: TopicObject,
    /// A time shortly before the topic's creation, if a keeper has seen that.
    pub created: Option<Timestamp>,
    /// Oldest first.
    pub earlier: Vec<EarlierState>,
}

/// A topic before a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierState {
    /// When the keeper saw the change.
    pub until: Timestamp,
    /// How long this state is kept after that, at least.
    pub keep_ms: u64,
    /// The number of its partitions.
    pub partitions: u32,
    /// The number of replicas of its first partition.
    pub replicas: u32,
    /// Its own configs.
    pub configs: BTreeMap<String, String>,
}

/// Keeps the prefix of a deleted topic in the store. It is created once, and never changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletedTopic {
    /// The topic's name.
    pub name: String,
    /// When the keeper saw the deletion.
    pub deleted: Timestamp,
    /// How long the prefix stays after that.
    pub keep_ms: u64,
    /// The bytes below the prefix.
    pub bytes: u64,
    /// The partitions that the keeper knew of, or that have objects.
    pub partitions: u32,
    /// The topic in the last metadata that the keeper saw, if those had it.
    pub last: Option<TopicObject>,
}

impl TopicPast {
    /// The topic at a time; `None` before its creation.
    #[must_use]
    pub fn at(&self, time: Timestamp) -> Option<TopicObject> {
        if self.created.is_some_and(|created| time < created) {
            return None;
        }
        let current = self.current.clone();
        Some(match self.earlier.iter().find(|one| time < one.until).cloned() {
            Some(EarlierState { partitions, replicas, configs, .. }) => {
                TopicObject { partitions, replicas, configs, ..current }
            }
            None => current,
        })
    }

    /// Replaces the latest state, and keeps that for so long if it differs.
    pub fn change(&mut self, new: TopicObject, until: Timestamp, keep_ms: u64) {
        let TopicObject { partitions, replicas, configs, .. } =
            std::mem::replace(&mut self.current, new);
        let new = &self.current;
        if keep_ms > 0
            && (partitions, replicas, &configs) != (new.partitions, new.replicas, &new.configs)
        {
            self.earlier.push(EarlierState { until, keep_ms, partitions, replicas, configs });
        }
        let bytes = |all: &[EarlierState]| -> usize {
            let configs = all.iter().flat_map(|one| &one.configs);
            configs.map(|(name, value)| name.len() + value.len()).sum()
        };
        // The state with the shortest life goes, and its predecessor answers for its time.
        while self.earlier.len() > STATES
            || (self.earlier.len() > 1 && bytes(&self.earlier) > STATE_BYTES)
        {
            let all = &mut self.earlier;
            let life = |at: &usize| all[*at].until.ms_since(all[at - 1].until);
            let at = (1..all.len()).min_by_key(life).expect("there are two states");
            all[at - 1].until = all.remove(at).until;
        }
    }

    /// Whether the object needs a reader that knows the history.
    pub(crate) fn has_history(&self) -> bool {
        self.created.is_some() || !self.earlier.is_empty()
    }

    /// The object, which decodes only for the same topic.
    #[must_use]
    pub fn encode(&self, id: TopicId) -> Bytes {
        TOPIC.encode_version(1 + u8::from(self.has_history()), &id.0, |out| {
            self.current.put(out);
            if self.has_history() {
                put_time(out, self.created);
                put_list(out, &self.earlier, EarlierState::put);
            }
        })
    }

    /// Reads and verifies the object.
    pub fn decode(id: TopicId, bytes: &[u8]) -> Result<TopicPast, Malformed> {
        TOPIC.decode_versions(2, &id.0, bytes, |version, f| {
            let mut past = TopicPast::from(TopicObject::get(f)?);
            if version > 1 {
                (past.created, past.earlier) = (get_time(f)?, f.list(EarlierState::get)?);
            }
            Some(past)
        })
    }
}

impl From<TopicObject> for TopicPast {
    fn from(current: TopicObject) -> TopicPast {
        TopicPast { current, created: None, earlier: Vec::new() }
    }
}

impl TopicObject {
    /// A `topic` object without a history.
    #[must_use]
    pub fn encode(&self, id: TopicId) -> Bytes {
        TopicPast::from(self.clone()).encode(id)
    }

    /// The latest state in a `topic` object.
    pub fn decode(id: TopicId, bytes: &[u8]) -> Result<TopicObject, Malformed> {
        TopicPast::decode(id, bytes).map(|past| past.current)
    }
}

impl EarlierState {
    fn put(out: &mut BytesMut, one: &EarlierState) {
        out.put_i64_le(one.until.0);
        out.put_u64_le(one.keep_ms);
        out.put_u32_le(one.partitions);
        out.put_u32_le(one.replicas);
        put_configs(out, &one.configs);
    }

    fn get(f: &mut Fields<'_>) -> Option<EarlierState> {
        Some(EarlierState {
            until: Timestamp(f.i64()?),
            keep_ms: f.u64()?,
            partitions: f.u32()?,
            replicas: f.u32()?,
            configs: get_configs(f)?,
        })
    }
}

impl DeletedTopic {
    /// The time from which a keeper removes the topic.
    #[must_use]
    pub fn expires(&self) -> Timestamp {
        Timestamp(self.deleted.0.saturating_add_unsigned(self.keep_ms))
    }

    /// The object, which decodes only for the same topic.
    #[must_use]
    pub fn encode(&self, id: TopicId) -> Bytes {
        DELETED.encode(&id.0, |out| {
            put_string(out, self.name.as_bytes());
            out.put_i64_le(self.deleted.0);
            out.put_u64_le(self.keep_ms);
            out.put_u64_le(self.bytes);
            out.put_u32_le(self.partitions);
            out.put_u8(u8::from(self.last.is_some()));
            self.last.iter().for_each(|last| last.put(out));
        })
    }

    /// Reads and verifies the object.
    pub fn decode(id: TopicId, bytes: &[u8]) -> Result<DeletedTopic, Malformed> {
        DELETED.decode(&id.0, bytes, |f| {
            Some(DeletedTopic {
                name: text(f)?,
                deleted: Timestamp(f.i64()?),
                keep_ms: f.u64()?,
                bytes: f.u64()?,
                partitions: f.u32()?,
                last: if flag(f)? { Some(TopicObject::get(f)?) } else { None },
            })
        })
    }
}
