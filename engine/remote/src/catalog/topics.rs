//! Keeps the `topic` objects up to date. A new keeper reads each once; then only changes cost
//! requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_base::id::{EffectId, TopicId};
use corelog_metadata::metadata::{Image, Topic};
use corelog_metadata::tiered;

use super::context::{Context, Task};
use super::problem::Problem;
use crate::cluster::{Revision, TopicObject};
use crate::frame::Malformed;
use crate::keys;
use crate::store::{PutMode, Response, StoreError, StoreResult};

#[derive(Clone, Copy, Debug)]
struct Step {
    topic: TopicId,
    /// Then even an equal object is written, which fences a delayed write of an undone change.
    is_changed: bool,
    is_write: bool,
}

#[derive(Debug, Default)]
pub(super) struct Topics {
    tasks: [Task<Step>; 8],
    compared: Option<Arc<Image>>,
    changed: BTreeSet<TopicId>,
    unchecked: BTreeSet<TopicId>,
    /// The offsets of objects that differ from the image, and are not older.
    newer: BTreeMap<TopicId, u64>,
    /// Objects of a later release, which are left alone.
    unreadable: BTreeMap<TopicId, Malformed>,
}

/// Whether a restore would create the same topic from both.
pub(super) fn is_same(a: &Topic, b: &Topic) -> bool {
    (a.id, a.partitions, a.replication_factor, &a.configs)
        == (b.id, b.partitions, b.replication_factor, &b.configs)
}

impl Topics {
    pub(super) fn problem(&self) -> Option<Problem> {
        let unreadable = self.unreadable.values().next().copied().map(Problem::Newer);
        self.tasks.iter().find_map(Task::problem).or(unreadable)
    }

    pub(super) fn is_behind(&self) -> bool {
        !self.newer.is_empty()
    }

    pub(super) fn poll(&mut self, cx: &mut Context) {
        if self.compared.as_ref().is_none_or(|old| old.version() != cx.image.version()) {
            self.compare(cx);
        }
        for at in 0..self.tasks.len() {
            if !self.tasks[at].is_ready(cx) {
                continue;
            }
            let is_free = |id: &TopicId| {
                self.tasks.iter().filter_map(Task::step).all(|step| step.topic != *id)
            };
            let Some(topic) = self.changed.iter().chain(&self.unchecked).copied().find(is_free)
            else {
                self.tasks[at].succeed();
                continue;
            };
            self.unchecked.remove(&topic);
            let step = Step { topic, is_changed: self.changed.remove(&topic), is_write: false };
            self.tasks[at].wait(cx.get(keys::topic(topic)), step);
        }
    }

    fn compare(&mut self, cx: &Context) {
        let before = self.compared.replace(cx.image.clone());
        for topic in cx.image.topics_by_id() {
            match before.as_ref().map(|image| image.topic_by_id(topic.id)) {
                None if needs_object(topic, cx) => _ = self.unchecked.insert(topic.id),
                Some(None) if needs_object(topic, cx) => _ = self.changed.insert(topic.id),
                Some(Some(old)) if !is_same(old, topic) => _ = self.changed.insert(topic.id),
                _ => {}
            }
        }
        self.unreadable.retain(|id, _| cx.image.topic_by_id(*id).is_some());
        self.newer.retain(|id, offset| {
            let waits = *offset > cx.image.version();
            self.unchecked.extend((!waits).then_some(*id));
            waits
        });
    }

    pub(super) fn on_stored(
        &mut self,
        id: EffectId,
        result: &StoreResult,
        generation: u32,
        cx: &mut Context,
    ) {
        let taken =
            self.tasks.iter_mut().enumerate().find_map(|(at, task)| Some((at, task.take(id)?)));
        let Some((at, step)) = taken else { return };
        let Some(topic) = cx.image.topic_by_id(step.topic) else { return };
        let new = TopicObject {
            owner: cx.owner().to_owned(),
            revision: Revision { generation, offset: cx.image.version() },
            name: topic.name.to_string(),
            partitions: topic.partitions,
            replicas: topic.replication_factor.into(),
            configs: BTreeMap::clone(&topic.configs),
        };
        let mode = match result {
            Ok(Response::Written(_)) => None,
            Ok(Response::Object(bytes, version)) => {
                self.replaces(step, bytes, &new).then(|| PutMode::Update(version.clone()))
            }
            Err(StoreError::TooLong(_, version)) => {
                self.newer.remove(&step.topic);
                Some(PutMode::Update(version.clone()))
            }
            Err(StoreError::NotFound) if !step.is_write => {
                needs_object(topic, cx).then_some(PutMode::Create)
            }
            _ => {
                self.changed.insert(step.topic);
                self.tasks.iter_mut().for_each(|task| task.pause(cx.after(cx.settings.retry_ms)));
                return self.tasks[at].fail(Problem::of(result), cx);
            }
        };
        let Some(mode) = mode else { return self.tasks[at].succeed() };
        let id = cx.put(keys::topic(step.topic), new.encode(step.topic), mode);
        self.tasks[at].wait(id, Step { is_write: true, ..step });
    }

    fn replaces(&mut self, step: Step, stored: &[u8], new: &TopicObject) -> bool {
        self.newer.remove(&step.topic);
        let mut old = match TopicObject::decode(step.topic, stored) {
            Ok(old) => old,
            Err(newer @ Malformed::Newer(_)) => {
                self.unreadable.insert(step.topic, newer);
                return false;
            }
            Err(_) => return true,
        };
        let is_older = old.revision < new.revision;
        let offset = std::mem::replace(&mut old.revision.offset, new.revision.offset);
        if !is_older && old != *new {
            self.newer.insert(step.topic, offset);
        }
        is_older && (step.is_changed || old != *new)
    }
}

/// A topic that is no longer tiered may still have objects.
fn needs_object(topic: &Topic, cx: &Context) -> bool {
    cx.settings.backup_interval_ms.is_some()
        || tiered::is_tiered(topic)
        || topic.configs.contains_key(tiered::DELETE_ON_DISABLE)
}
