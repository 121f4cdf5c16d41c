//! When a share group's epoch rises, and the target assignment that follows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::group::assignor::{Reader, simple};
use crate::group::history::Cause;
use crate::group::name::MemberId;
use crate::group::partitions::Partitions;
use crate::group::protocol::Turn;
use crate::group::protocol::consumer::subscription::hash_of;
use crate::group::protocol::share::ShareGroup;
use crate::group::record::TargetEpoch;
use crate::group::record::share::{ShareEpoch, ShareRecord};
use crate::id::TopicId;
use crate::metadata::{Image, Topic};
use crate::share::settings::ShareGroupConfig;

impl ShareGroup {
    /// The subscribed topics that exist, by name.
    pub(super) fn subscribed<'a>(&self, image: &'a Image) -> Vec<&'a Arc<Topic>> {
        if image.topic_count() < self.subscribers.len() {
            let is_subscribed = |topic: &&Arc<Topic>| self.subscribers.contains_key(&topic.name);
            return image.topics().filter(is_subscribed).collect();
        }
        self.subscribers.keys().filter_map(|name| image.topic(name)).collect()
    }

    /// The initialized partitions of these topics.
    fn assignable(&self, topics: &[&Arc<Topic>]) -> Partitions {
        let of = |topic: &&Arc<Topic>| Some((topic.id, self.state.initialized.get(&topic.id)?));
        let topics = topics.iter().filter_map(of);
        topics.flat_map(|(id, own)| own.indexes.iter().map(move |index| (id, *index))).collect()
    }

    /// Raises the group's epoch if there is a cause, if its topics have changed, or if partitions
    /// have been initialized since the last assignment.
    pub(crate) fn refresh(&mut self, cause: Option<Cause>, turn: &mut Turn<'_>) {
        let image: &Image = turn.image;
        if cause.is_none() && self.compared == Some(image.topics_version()) {
            return;
        }
        let topics = self.subscribed(image);
        let hash = hash_of(topics.iter().copied());
        let has_unassigned = || {
            let assigned: Partitions = self.targets.values().flat_map(Partitions::iter).collect();
            !self.is_target_stale() && assigned != self.assignable(&topics)
        };
        if cause.is_some() || hash != self.epoch.hash || has_unassigned() {
            let value = ShareEpoch { epoch: self.epoch.epoch.next(), hash };
            self.write(ShareRecord::Epoch(Some(value)), turn);
            turn.began(&self.id, cause.unwrap_or(Cause::TopicsChanged));
        }
        self.lacks_state = topics.iter().any(|topic| !self.is_initialized(topic));
        self.compared = Some(image.topics_version());
    }

    pub(super) fn is_target_stale(&self) -> bool {
        self.epoch.epoch > self.target_epoch.epoch
    }

    /// Milliseconds until the next assignment is allowed (KIP-1263). A group that has no partition
    /// yet does not wait, nor does one whose clock was set back.
    pub(super) fn assignment_wait_ms(&self, config: &ShareGroupConfig, turn: &Turn<'_>) -> i32 {
        let since = i32::try_from(turn.now.wall.ms_since(self.target_epoch.time));
        match since {
            Ok(since @ 0..) if !self.targets.values().all(Partitions::is_empty) => {
                (config.assignment_interval_ms - since).max(0)
            }
            _ => 0,
        }
    }

    /// Computes the target assignment, if the group has changed and the interval allows.
    pub(crate) fn retarget(&mut self, config: &ShareGroupConfig, turn: &mut Turn<'_>) {
        if !self.is_target_stale() || self.assignment_wait_ms(config, turn) > 0 {
            return;
        }
        let mut moved = 0;
        for (id, target) in self.assign(turn.image) {
            let before = self.targets.get(&id);
            if before != Some(&target) {
                let had = |topic, index| before.is_some_and(|own| own.contains(topic, index));
                moved += target.iter().filter(|(topic, index)| !had(*topic, *index)).count();
                self.write(ShareRecord::Target(id, Some(target)), turn);
            }
        }
        let value = TargetEpoch { epoch: self.epoch.epoch, time: turn.now.wall };
        self.write(ShareRecord::TargetEpoch(Some(value)), turn);
        turn.moved(&self.id, moved);
        turn.ended(&self.id, value.epoch.0);
    }

    fn assign(&self, image: &Image) -> Vec<(MemberId, Partitions)> {
        let none = Partitions::default();
        let assignable = self.assignable(&self.subscribed(image));
        // Until the first state exists, every join comes here, whatever the assignment interval.
        if assignable.is_empty() {
            return self.members.keys().map(|id| (id.clone(), none.clone())).collect();
        }
        let mut resolved: BTreeMap<_, Arc<BTreeSet<TopicId>>> = BTreeMap::new();
        let mut readers = Vec::with_capacity(self.members.len());
        for (id, member) in &self.members {
            let names = &member.metadata.topics;
            let ids = || names.iter().filter_map(|name| Some(image.topic(name)?.id)).collect();
            let topics = resolved.entry(names).or_insert_with(|| Arc::new(ids())).clone();
            let before = self.targets.get(id).unwrap_or(&none);
            readers.push(Reader { member: id, instance: None, topics, before });
        }
        let given = simple::assign(&readers, &assignable);
        self.members.keys().cloned().zip(given).collect()
    }
}
