//! Finds the replicas that may move to another directory.

use std::collections::{BTreeMap, BTreeSet};

use crate::autopilot::disks::Facts;
use crate::autopilot::disks::layout::{Layout, Replica};
use crate::autopilot::report::{Disk, Report};
use crate::autopilot::settings::may_balance;
use crate::id::{TopicId, TopicPartition};
use crate::metadata::image::Reason;
use crate::metadata::record::{BrokerId, DirectoryId};

/// The rounds for which a replica rests after a move: a day by default.
pub(super) const REST_ROUNDS: u64 = 2_880;

/// The rounds for which it does not move for any reason after a failure.
const FAILURE_ROUNDS: u64 = 20;

/// Partitions among which one plan seeks replicas that the report does not list.
const SAMPLED: usize = 2_048;

/// The replicas that rest, and how far the search for unlisted ones is.
#[derive(Debug, Default)]
pub(super) struct Movable {
    /// Each with the round in which that ends.
    resting: BTreeMap<TopicPartition, u64>,
    failed: BTreeMap<TopicPartition, u64>,
    cursor: Option<(TopicId, u32)>,
    round: u64,
}

impl Facts<'_> {
    /// The directory of this broker's replica.
    pub(super) fn directory_of(&self, partition: TopicPartition) -> Option<DirectoryId> {
        let index = self.placement.directory(partition)?;
        let id = self.placement.directories()[usize::from(index.0)];
        self.placement.image().has(partition).then_some(id)
    }

    /// Whether a replica is in this directory, and nothing holds it there. One that is catching up
    /// or being reassigned has no figures to go by.
    pub(super) fn may_leave(&self, partition: TopicPartition, directory: DirectoryId) -> bool {
        let (image, broker) = (self.placement.image(), self.placement.broker());
        let Some(topic) = image.topic_by_id(partition.topic) else { return false };
        let is_steady = topic.partition(partition.index).is_some_and(|state| {
            let is_in_sync = state.leader != BrokerId::NONE && state.isr.contains(&broker);
            (is_in_sync || !self.placement.is_clustered())
                && state.adding.is_empty()
                && state.removing.is_empty()
        });
        is_steady && !self.is_held(partition) && self.directory_of(partition) == Some(directory)
    }

    /// Whether its topic is pinned or has opted out, or the replica is about to leave the broker.
    pub(super) fn is_held(&self, partition: TopicPartition) -> bool {
        let (image, broker) = (self.placement.image(), self.placement.broker());
        image.topic_by_id(partition.topic).is_some_and(|topic| !may_balance(topic))
            || image.pins().of(partition.topic).is_some()
            || image.partition(partition).is_some_and(|state| state.removing.contains(&broker))
    }
}

impl Movable {
    pub(super) fn begin_round(&mut self) {
        self.round += 1;
        self.failed.retain(|_, until| *until > self.round);
        if self.round.is_multiple_of(FAILURE_ROUNDS) {
            self.resting.retain(|_, until| *until > self.round);
        }
    }

    pub(super) fn rest(&mut self, partition: TopicPartition) {
        self.resting.insert(partition, self.round + REST_ROUNDS);
    }

    pub(super) fn note_failure(&mut self, partition: TopicPartition) {
        self.failed.insert(partition, self.round + FAILURE_ROUNDS);
    }

    fn is_resting(&self, partition: TopicPartition, facts: &Facts<'_>) -> bool {
        let rest_ms = REST_ROUNDS.saturating_mul(facts.settings.interval_ms);
        let last = facts.placement.image().last_move(partition);
        self.resting.get(&partition).is_some_and(|until| *until > self.round)
            || last.is_some_and(|last| {
                last.reason == Reason::Operator && facts.now.0.abs_diff(last.at.0) < rest_ms
            })
    }

    /// Gives a layout the listed replicas that may move, and some of the others.
    pub(super) fn add_to(&mut self, layout: &mut Layout, report: &Report, facts: &Facts<'_>) {
        let is_partial = |disk: &Disk| disk.listed.len() < disk.replicas as usize;
        let mut sample = BTreeMap::<_, BTreeSet<_>>::new();
        if report.disks.iter().any(is_partial) {
            for partition in self.next_sample(facts) {
                let Some(directory) = facts.directory_of(partition) else { continue };
                sample.entry(directory).or_default().insert(partition);
            }
        }
        for disk in &report.disks {
            let mut unlisted =
                sample.remove(&disk.id).filter(|_| is_partial(disk)).unwrap_or_default();
            let (mut bytes, mut load) = (disk.total.bytes, disk.total.whole_load());
            for (partition, figures) in &disk.listed {
                unlisted.remove(partition);
                bytes = bytes.saturating_sub(figures.bytes);
                load = load.saturating_sub(figures.whole_load());
            }
            let others = u64::from(disk.replicas).saturating_sub(disk.listed.len() as u64).max(1);
            let listed = disk.listed.iter().map(|(one, it)| (*one, it.bytes, it.whole_load()));
            let unlisted = unlisted.into_iter().map(|one| (one, bytes / others, load / others));
            for (partition, bytes, load) in listed.chain(unlisted) {
                if facts.may_leave(partition, disk.id) && !self.failed.contains_key(&partition) {
                    let is_resting = self.is_resting(partition, facts);
                    layout.add_movable(disk.id, Replica { partition, bytes, load, is_resting });
                }
            }
        }
    }

    /// The next partitions of the metadata. After the last comes the first.
    fn next_sample(&mut self, facts: &Facts<'_>) -> Vec<TopicPartition> {
        let (image, mut sample) = (facts.placement.image(), Vec::new());
        while sample.len() < SAMPLED.min(image.partition_count() as usize) {
            let current = self.cursor.and_then(|(id, next)| Some((image.topic_by_id(id)?, next)));
            let current = current.filter(|(topic, next)| *next < topic.partitions);
            let later =
                || image.topic_after(self.cursor.map(|(id, _)| id)).or(image.topic_after(None));
            let Some((topic, first)) = current.or_else(|| Some((later()?, 0))) else { break };
            let before = sample.len();
            sample.extend(topic.partitions_from(first).take(SAMPLED - before));
            self.cursor = Some((topic.id, first + (sample.len() - before) as u32));
        }
        sample
    }
}
