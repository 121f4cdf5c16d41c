//! Brings one topic's deletion into the store: first the record that keeps its prefix, if there is
//! to be one, and then its flag. So a keeper that sees the flag and then no record may remove the
//! prefix.

use bytes::Bytes;
use corelog_base::id::{EffectId, TopicId};
use corelog_metadata::metadata::Topic;
use corelog_metadata::tiered;

use super::context::{Context, KEYS};
use super::kept::Kept;
use super::topics::describe;
use crate::keys::{self, Key};
use crate::past::DeletedTopic;
use crate::store::{PutMode, Response, StoreError, StoreResult};

#[derive(Debug)]
enum Stage {
    /// This keeper would keep nothing, but another may have written a record.
    Find,
    /// With the last listed key.
    Measure(Option<String>),
    Record,
    Flag,
}

#[derive(Debug)]
pub(super) struct Deletion {
    topic: TopicId,
    record: DeletedTopic,
    stage: Stage,
}

/// What a result has achieved.
#[derive(Debug)]
pub(super) enum Progress {
    Failed,
    Advanced,
    Flagged,
}

impl Deletion {
    /// `last` is the topic in the previous image.
    pub(super) fn new(topic: TopicId, last: Option<&Topic>, cx: &Context) -> Deletion {
        let name = cx.image.tiering_configs().get(&tiered::deleted_key(topic));
        let is_copy = name.is_some_and(String::is_empty);
        let record = DeletedTopic {
            name: name.cloned().unwrap_or_default(),
            deleted: cx.now.wall,
            keep_ms: if is_copy { 0 } else { cx.keep_ms },
            bytes: 0,
            partitions: last.map_or(0, |last| last.partitions),
            last: last.map(|last| describe(last, cx)),
        };
        let stage = if record.keep_ms > 0 { Stage::Measure(None) } else { Stage::Find };
        Deletion { topic, record, stage }
    }

    fn key(&self, cx: &Context) -> String {
        keys::kept(&self.record.name, self.topic, cx.owner())
    }

    pub(super) fn request(&self, cx: &mut Context) -> EffectId {
        let key = self.key(cx);
        match &self.stage {
            Stage::Find => cx.get(key),
            Stage::Measure(after) => cx.list(&self.topic.to_string(), after.clone()),
            Stage::Record => cx.put(key, self.record.encode(self.topic), PutMode::Create),
            Stage::Flag => {
                let flag = keys::deleted(self.topic, cx.owner());
                cx.put(flag, Bytes::from_static(b"deleted\n"), PutMode::Immutable)
            }
        }
    }

    pub(super) fn on_stored(
        &mut self,
        result: &StoreResult,
        kept: &mut Kept,
        cx: &Context,
    ) -> Progress {
        self.stage = match (&self.stage, result) {
            (Stage::Find, Err(StoreError::NotFound)) => Stage::Flag,
            (Stage::Find, Ok(_) | Err(StoreError::TooLong(..)))
            | (Stage::Record, Err(StoreError::Conflict)) => {
                kept.expect(self.topic, self.key(cx));
                Stage::Flag
            }
            (Stage::Measure(_), Ok(Response::Objects(listed))) => {
                listed.iter().for_each(|(key, bytes)| self.count(key, *bytes));
                let last = listed.last().filter(|_| listed.len() >= KEYS);
                last.map_or(Stage::Record, |(key, _)| Stage::Measure(Some(key.clone())))
            }
            (Stage::Record, Ok(_)) => {
                kept.insert(self.topic, self.key(cx), &self.record);
                Stage::Flag
            }
            (Stage::Flag, Ok(_)) => return Progress::Flagged,
            _ => return Progress::Failed,
        };
        Progress::Advanced
    }

    fn count(&mut self, key: &str, bytes: u64) {
        let record = &mut self.record;
        record.bytes = record.bytes.saturating_add(bytes);
        if let Some(Key::Manifest(partition)) = keys::parse(key) {
            record.partitions = record.partitions.max(partition.index.0.saturating_add(1));
        }
    }
}
