//! Passes over the partitions, in pieces: which replicas of this broker need a directory, and
//! whether any partition depends on this broker.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::{TopicId, TopicPartition};
use crate::lifecycle::walk::{Visit, Walk};
use crate::metadata::Image;
use crate::metadata::image::{Configs, PartitionState, Topic};
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::metadata::replica_defaults;
use crate::placement::even::Tally;
use crate::placement::{Location, Placement, offline_id};

/// Partitions and topics that one step looks at.
const PIECE: usize = if cfg!(test) { 3 } else { 1_024 };

const MIN_ISR: &str = "min.insync.replicas";

/// The facts besides the metadata that decide where a replica belongs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Local<'a> {
    /// The partitions whose logs are offline.
    pub(super) offline: &'a BTreeSet<TopicPartition>,
    /// The directories of new replicas that the metadata may not show yet.
    pub(super) chosen: &'a BTreeMap<TopicPartition, DirectoryId>,
    /// `lost.log.dirs`
    pub(super) lost: &'a [DirectoryId],
    pub(super) has_unusable_directories: bool,
    /// Its metadata are not read.
    pub(super) placement: &'a Placement,
    /// The placement by which recovery has opened the logs.
    pub(super) recovered: Option<&'a Placement>,
}

impl Local<'_> {
    /// The directory in which recovery has opened a log of the partition.
    fn recovered_in(&self, partition: TopicPartition) -> Option<DirectoryId> {
        let placement = self.recovered.filter(|placement| placement.image().has(partition))?;
        Some(placement.directories()[usize::from(placement.directory(partition)?.0)])
    }
}

/// The state that one pass leaves to the next.
#[derive(Debug, Default)]
pub(super) struct Surveyor {
    walk: Walk,
    /// The default `min.insync.replicas` by which `needed` was counted.
    min_isr: Option<u32>,
    /// The replicas in each directory.
    counts: Vec<Tally>,
    /// The replicas whose partitions have too few in-sync replicas on other brokers.
    needed: u64,
}

/// The findings of a pass.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) pieces: u64,
    /// The replicas in each directory, with those for which it is chosen.
    pub(super) counts: Vec<Tally>,
    /// The same for each topic with a misplaced replica, and for the one that was visited last.
    pub(super) topics: BTreeMap<TopicId, Vec<Tally>>,
    visited: Option<TopicId>,
    /// Replicas whose directory the controller must be told; `None` if it is yet to be chosen.
    pub(super) misplaced: Vec<(TopicPartition, Option<DirectoryId>)>,
    /// Whether one of those is anchored, and may need yet another directory afterwards.
    pub(super) has_anchored: bool,
    /// How many of those were in a directory that is gone.
    pub(super) replaced: usize,
    /// Replicas in such a directory that wait for a leader: their number, the first, its directory.
    pub(super) waiting: Option<(usize, TopicPartition, DirectoryId)>,
    /// Whether every partition of this broker has enough in-sync replicas on other brokers.
    pub(super) is_dispensable: bool,
}

impl Surveyor {
    /// Begins a pass. `min_isr` is the static `min.insync.replicas`.
    pub(super) fn begin(&mut self, image: &Image, directories: usize, min_isr: Option<u32>) {
        let min_isr = min_isr_of(&image.broker_configs(None)).or(min_isr);
        if !self.walk.is_complete() || (self.min_isr, self.counts.len()) != (min_isr, directories) {
            let counts = vec![Tally::default(); directories];
            *self = Surveyor { min_isr, counts, ..Surveyor::default() };
        }
        self.walk.begin(image);
    }

    /// Has the next pass look at a partition whose [`Local`] facts have changed.
    pub(super) fn revisit(&mut self, partition: TopicPartition) {
        self.walk.revisit(partition);
    }

    /// Looks at the next partitions. Returns whether the pass is complete.
    pub(super) fn next_piece(&mut self, survey: &mut Survey, local: Local<'_>) -> bool {
        survey.pieces += 1;
        survey.counts.resize(self.counts.len(), Tally::default());
        let broker = local.placement.broker();
        for _ in 0..PIECE {
            let (topic, index, sign) = match self.walk.step() {
                Some(Visit::Outdated(topic, index)) => (topic, index, -1),
                Some(Visit::Current(topic, index)) => (topic, index, 1),
                Some(Visit::Between) => continue,
                None => {
                    for (sum, recorded) in survey.counts.iter_mut().zip(&self.counts) {
                        *sum = [*sum, *recorded].into_iter().sum();
                    }
                    survey.is_dispensable = self.needed == 0;
                    return true;
                }
            };
            let state = topic.partition(index).expect("a partition of the topic");
            if !state.replicas.contains(&broker) {
                continue;
            }
            let configured = min_isr_of(&topic.configs).or(self.min_isr);
            let min_isr = configured.unwrap_or(replica_defaults::min_isr_of(&state)).max(1);
            let others = state.isr.iter().filter(|one| **one != broker).count();
            if state.leader == BrokerId::NONE || others < min_isr as usize {
                self.needed = self.needed.checked_add_signed(sign).expect("it was counted");
            }
            let location = local.placement.recorded_location_in(topic, index);
            let is_leader = state.replicas[0] == broker;
            if let Location::Hosted(directory) = location {
                let count = self.counts[usize::from(directory.0)].of(is_leader);
                *count = count.checked_add_signed(sign).expect("it was counted");
            }
            let partition = TopicPartition { topic: topic.id, index };
            if sign > 0 {
                survey.count(partition, is_leader, location, local);
            }
            if sign > 0 && survey.look(topic, partition, location, local) {
                self.walk.revisit(partition);
            }
        }
        false
    }
}

fn min_isr_of(configs: &Configs) -> Option<u32> {
    configs.get(MIN_ISR).and_then(|text| text.trim().parse().ok())
}

impl Survey {
    /// Counts a replica for its topic. A pass visits the partitions of a topic in a row.
    fn count(&mut self, at: TopicPartition, is_leader: bool, location: Location, local: Local<'_>) {
        let has_findings = |topic| self.misplaced.last().is_some_and(|(one, _)| one.topic == topic);
        let left = self.visited.replace(at.topic).filter(|last| *last != at.topic);
        if let Some(left) = left.filter(|left| !has_findings(*left)) {
            self.topics.remove(&left);
        }
        let ids = local.placement.directories();
        let counts =
            self.topics.entry(at.topic).or_insert_with(|| vec![Tally::default(); ids.len()]);
        if let Location::Hosted(directory) = location {
            *counts[usize::from(directory.0)].of(is_leader) += 1;
        } else if let Some(chosen) = local.chosen.get(&at) {
            let chosen = ids.iter().position(|id| id == chosen).expect("it is in use");
            *counts[chosen].of(is_leader) += 1;
            *self.counts[chosen].of(is_leader) += 1;
        }
    }

    /// Returns whether this broker's replica is among the findings.
    fn look(
        &mut self,
        topic: &Topic,
        partition: TopicPartition,
        location: Location,
        local: Local<'_>,
    ) -> bool {
        let broker = local.placement.broker();
        let state = topic.partition(partition.index).expect("a partition of the topic");
        let marked = |id| if local.offline.contains(&partition) { offline_id(id) } else { id };
        if let Some(id) = local.placement.anchors().get(&partition) {
            self.misplaced.push((partition, Some(marked(*id))));
            self.has_anchored = true;
            return true;
        }
        match location {
            Location::Hosted(directory) => {
                let id = marked(local.placement.directories()[usize::from(directory.0)]);
                if topic.replicas(partition.index).any(|one| one == (broker, Some(id))) {
                    return false;
                }
                self.misplaced.push((partition, Some(id)));
            }
            Location::NotHosted => self.misplaced.push((partition, None)),
            Location::Offline(id) => {
                let is_given_up = [id, offline_id(id)].iter().any(|id| local.lost.contains(id));
                if !is_given_up && local.has_unusable_directories {
                    // Its directory may come back.
                    return false;
                } else if is_given_up || may_start_empty(broker, state) {
                    // A run on other directories, such as the mount points of absent disks, may
                    // have had the replica since. The log that is still here is then used again.
                    let kept = local.recovered_in(partition);
                    self.misplaced.push((partition, kept));
                    self.replaced += usize::from(kept.is_none());
                } else {
                    self.waiting.get_or_insert((0, partition, id)).0 += 1;
                }
            }
        }
        true
    }
}

/// Whether an empty log can take the place of a lost one. If the controller elected it, the other
/// replicas would truncate all their records; it elects no replica in an unregistered directory.
fn may_start_empty(broker: BrokerId, state: PartitionState<'_>) -> bool {
    let is_candidate = state.isr.contains(&broker) || state.eligible_leaders.contains(&broker);
    state.replicas == [broker] || (state.leader != BrokerId::NONE && !is_candidate)
}
