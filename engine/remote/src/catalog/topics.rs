//! Keeps the `topic` objects up to date. A new keeper reads each once; then only changes cost
//! requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use corelog_base::id::{EffectId, Timestamp, TopicId};
use corelog_metadata::metadata::{Image, Topic};
use corelog_metadata::settings::cluster::was_lowered;
use corelog_metadata::tiered;

use super::context::{Context, Task};
use super::problem::Problem;
use crate::cluster::{Revision, TopicObject};
use crate::frame::Malformed;
use crate::keys;
use crate::past::TopicPast;
use crate::store::{PutMode, Response, StoreError, StoreResult};

#[derive(Clone, Copy, Debug)]
struct Step {
    topic: TopicId,
    /// Then even an equal object is written, which fences a delayed write of an undone change.
    is_changed: bool,
    is_write: bool,
}

/// The times of what an object has yet to show. A write may come much later.
#[derive(Clone, Copy, Debug)]
struct Noticed {
    created: Option<Timestamp>,
    changed: Timestamp,
}

#[derive(Debug, Default)]
pub(super) struct Topics {
    tasks: [Task<Step>; 8],
    compared: Option<Arc<Image>>,
    changed: BTreeSet<TopicId>,
    unchecked: BTreeSet<TopicId>,
    noticed: BTreeMap<TopicId, Noticed>,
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
                // An earlier release must be able to read the object of ended backups too.
                None if was_lowered(&cx.image) && tiered::has_backup_objects(&cx.image) => {
                    self.unchecked.insert(topic.id);
                }
                Some(None) if needs_object(topic, cx) => {
                    self.notice(topic.id, Some(cx.image_times[0]), cx);
                }
                Some(Some(old)) if !is_same(old, topic) => self.notice(topic.id, None, cx),
                _ => {}
            }
        }
        self.noticed.retain(|id, _| cx.image.topic_by_id(*id).is_some());
        self.unreadable.retain(|id, _| cx.image.topic_by_id(*id).is_some());
        self.newer.retain(|id, offset| {
            let waits = *offset > cx.image.version();
            self.unchecked.extend((!waits).then_some(*id));
            waits
        });
    }

    fn notice(&mut self, topic: TopicId, created: Option<Timestamp>, cx: &Context) {
        self.changed.insert(topic);
        self.noticed.entry(topic).or_insert(Noticed { created, changed: cx.now.wall });
    }

    pub(super) fn on_stored(&mut self, id: EffectId, result: &StoreResult, cx: &mut Context) {
        let taken =
            self.tasks.iter_mut().enumerate().find_map(|(at, task)| Some((at, task.take(id)?)));
        let Some((at, step)) = taken else { return };
        let Some(topic) = cx.image.topic_by_id(step.topic) else { return };
        let write = match result {
            Ok(Response::Written(_)) => None,
            Ok(Response::Object(bytes, version)) => {
                let past = self.successor(step, bytes, describe(topic, cx), cx);
                past.map(|past| (past, PutMode::Update(version.clone())))
            }
            Err(StoreError::TooLong(_, version)) => {
                self.newer.remove(&step.topic);
                Some((describe(topic, cx).into(), PutMode::Update(version.clone())))
            }
            Err(StoreError::NotFound) if !step.is_write => {
                let created = self.noticed.get(&step.topic).and_then(|one| one.created);
                let created = created.filter(|_| cx.keep_ms > 0);
                let past = TopicPast { created, ..describe(topic, cx).into() };
                needs_object(topic, cx).then_some((past, PutMode::Create))
            }
            _ => {
                self.changed.insert(step.topic);
                self.tasks.iter_mut().for_each(|task| task.pause(cx.after(cx.settings.retry_ms)));
                return self.tasks[at].fail(Problem::of(result), cx);
            }
        };
        let Some((past, mode)) = write else {
            self.noticed.remove(&step.topic);
            return self.tasks[at].succeed();
        };
        let id = cx.put(keys::topic(step.topic), past.encode(step.topic), mode);
        self.tasks[at].wait(id, Step { is_write: true, ..step });
    }

    /// What replaces a stored object, if anything does.
    fn successor(
        &mut self,
        step: Step,
        stored: &[u8],
        new: TopicObject,
        cx: &Context,
    ) -> Option<TopicPast> {
        self.newer.remove(&step.topic);
        let mut past = match TopicPast::decode(step.topic, stored) {
            Ok(past) => past,
            Err(newer @ Malformed::Newer(_)) => {
                self.unreadable.insert(step.topic, newer);
                return None;
            }
            Err(_) => return Some(new.into()),
        };
        let is_older = past.current.revision < new.revision;
        let offset = std::mem::replace(&mut past.current.revision.offset, new.revision.offset);
        let differs = past.current != new;
        if !is_older {
            self.newer.extend(differs.then_some((step.topic, offset)));
            return None;
        } else if past.has_history() && was_lowered(&cx.image) {
            return Some(new.into());
        }
        let until = self.noticed.get(&step.topic).map_or(cx.now.wall, |one| one.changed);
        past.earlier.retain(|one| !cx.has_passed(one.until, one.keep_ms));
        past.change(new, until, cx.keep_ms);
        (step.is_changed || differs).then_some(past)
    }
}

pub(super) fn describe(topic: &Topic, cx: &Context) -> TopicObject {
    TopicObject {
        owner: cx.owner().to_owned(),
        revision: Revision { generation: cx.generation, offset: cx.image.version() },
        name: topic.name.to_string(),
        partitions: topic.partitions,
        replicas: topic.replication_factor.into(),
        configs: BTreeMap::clone(&topic.configs),
    }
}

/// A topic that is no longer tiered may still have objects.
pub(super) fn needs_object(topic: &Topic, cx: &Context) -> bool {
    cx.has_backups()
        || tiered::is_tiered(topic)
        || topic.configs.contains_key(tiered::DELETE_ON_DISABLE)
}
