//! The keeper's list of the deleted topics that the store keeps. A keeper reads each record once.

use std::collections::{BTreeMap, BTreeSet};

use corelog_base::id::{Timestamp, TopicId};

use super::context::{Context, DEFAULT_KEEP_MS};
use super::problem::Problem;
use crate::frame::Malformed;
use crate::past::DeletedTopic;
use crate::store::{Response, StoreError, StoreResult};

/// A topic and the key of a record. Each owner that has deleted the topic has its own.
pub(super) type Name = (TopicId, String);

#[derive(Clone, Copy, Debug)]
struct Record {
    deleted: Timestamp,
    keep_ms: u64,
    bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Kept {
    /// `None` until it is read.
    records: BTreeMap<Name, Option<Record>>,
    unread: BTreeSet<Name>,
    unreadable: BTreeMap<Name, Malformed>,
}

impl Kept {
    pub(super) fn problem(&self) -> Option<Problem> {
        self.unreadable.first_key_value().map(|((_, key), fault)| match fault {
            Malformed::Newer(_) => Problem::Newer(*fault),
            _ => Problem::DamagedRecord(key.clone()),
        })
    }

    pub(super) fn insert(&mut self, topic: TopicId, key: String, record: &DeletedTopic) {
        let DeletedTopic { deleted, keep_ms, bytes, .. } = *record;
        self.records.insert((topic, key), Some(Record { deleted, keep_ms, bytes }));
    }

    /// The store has this record.
    pub(super) fn expect(&mut self, topic: TopicId, key: String) {
        let name = (topic, key);
        if !self.records.contains_key(&name) {
            self.records.insert(name.clone(), None);
            self.unread.insert(name);
        }
    }

    /// The store has exactly these records.
    pub(super) fn set(&mut self, listed: BTreeSet<Name>) {
        let gone = self.records.keys().filter(|name| !listed.contains(*name));
        Vec::from_iter(gone.cloned()).iter().for_each(|name| self.forget(name));
        listed.into_iter().for_each(|(topic, key)| self.expect(topic, key));
    }

    pub(super) fn forget(&mut self, name: &Name) {
        self.records.remove(name);
        self.unread.remove(name);
        self.unreadable.remove(name);
    }

    fn of(&self, topic: TopicId) -> impl Iterator<Item = (&Name, &Option<Record>)> {
        self.records.range((topic, String::new())..).take_while(move |((id, _), _)| *id == topic)
    }

    pub(super) fn keys_of(&self, topic: TopicId) -> impl Iterator<Item = &String> {
        self.of(topic).map(|((_, key), _)| key)
    }

    pub(super) fn has(&self, topic: TopicId) -> bool {
        self.keys_of(topic).next().is_some()
    }

    /// Whether a topic is known to be kept for longer than this after its deletion.
    pub(super) fn outlasts(&self, topic: TopicId, ms: u64) -> bool {
        self.of(topic).any(|(_, record)| record.is_some_and(|one| one.keep_ms > ms))
    }

    pub(super) fn next_unread(&self) -> Option<&Name> {
        self.unread.first()
    }

    /// Returns whether the store has answered. A damaged record counts as one of now, and that of
    /// a later release never expires.
    pub(super) fn on_read(&mut self, name: Name, result: &StoreResult, cx: &Context) -> bool {
        let decoded = match result {
            Ok(Response::Object(bytes, _)) => DeletedTopic::decode(name.0, bytes),
            Err(StoreError::TooLong(excess, _)) => Err(Malformed::TooLong(*excess)),
            Err(StoreError::NotFound) => {
                self.forget(&name);
                return true;
            }
            _ => return false,
        };
        self.unread.remove(&name);
        let record = decoded.unwrap_or_else(|fault| {
            self.unreadable.insert(name.clone(), fault);
            let is_newer = matches!(fault, Malformed::Newer(_));
            let keep_ms = if is_newer { u64::MAX } else { cx.keep_ms.max(DEFAULT_KEEP_MS) };
            DeletedTopic { deleted: cx.now.wall, keep_ms, ..DeletedTopic::default() }
        });
        self.insert(name.0, name.1, &record);
        true
    }

    /// The records that may go. `oldest` is the time of the oldest snapshot. If a restore has
    /// revived a topic, only its record says that it was deleted after such a snapshot.
    pub(super) fn expired(&self, oldest: Option<Timestamp>, cx: &Context) -> Vec<Name> {
        let is_over = |one: &Record| cx.has_passed(one.deleted, one.keep_ms);
        let stays = |topic| {
            cx.image.topic_by_id(topic).is_some()
                || self.of(topic).any(|(_, record)| !record.as_ref().is_some_and(is_over))
        };
        let may_go = |topic, one: &Record| {
            is_over(one) && !(oldest.is_some_and(|taken| taken <= one.deleted) && stays(topic))
        };
        let expired =
            self.records.iter().filter(|(name, it)| it.is_some_and(|it| may_go(name.0, &it)));
        expired.map(|(name, _)| name.clone()).collect()
    }

    /// The number of the deleted topics, and their bytes.
    pub(super) fn totals(&self, cx: &Context) -> (u64, u64) {
        let (mut count, mut bytes, mut previous) = (0, 0_u64, None);
        for ((topic, _), record) in &self.records {
            if previous.replace(*topic) != Some(*topic) && cx.image.topic_by_id(*topic).is_none() {
                count += 1;
                bytes = bytes.saturating_add(record.map_or(0, |one| one.bytes));
            }
        }
        (count, bytes)
    }
}
