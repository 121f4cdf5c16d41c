//! One pass over all partitions, in pieces: which replicas of this broker need a directory, and
//! whether any partition depends on this broker.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::id::{PartitionIndex, TopicPartition};
use crate::metadata::image::{PartitionState, Topic};
use crate::metadata::record::{BrokerId, DirectoryId};
use crate::placement::{Location, Placement, offline_id};

/// Partitions and topics that one step looks at.
const PIECE: usize = if cfg!(test) { 3 } else { 2_048 };

const MIN_ISR: &str = "min.insync.replicas";

/// The facts besides the metadata that decide where a replica belongs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Local<'a> {
    /// The partitions whose logs are offline.
    pub(super) offline: &'a BTreeSet<TopicPartition>,
    /// `lost.log.dirs`
    pub(super) lost: &'a [DirectoryId],
    pub(super) has_unusable_directories: bool,
    /// The static `min.insync.replicas`.
    pub(super) min_isr: u32,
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

/// A pass and its findings.
#[derive(Debug)]
pub(super) struct Survey {
    placement: Placement,
    /// The current topic, and its next partition.
    at: Option<(Arc<Topic>, u32)>,
    pub(super) pieces: u64,
    /// The replicas in each directory.
    pub(super) counts: Vec<u64>,
    /// Replicas whose directory the controller must be told; `None` if it is yet to be chosen.
    pub(super) misplaced: Vec<(TopicPartition, Option<DirectoryId>)>,
    /// How many of those were in a directory that is gone.
    pub(super) replaced: usize,
    /// Replicas in such a directory that wait for a leader: their number, the first, its directory.
    pub(super) waiting: Option<(usize, TopicPartition, DirectoryId)>,
    /// Whether every partition of this broker has enough in-sync replicas on other brokers.
    pub(super) is_dispensable: bool,
}

impl Survey {
    pub(super) fn new(placement: Placement) -> Survey {
        Survey {
            at: placement.image().topic_after(None).map(|topic| (topic.clone(), 0)),
            pieces: 0,
            counts: vec![0; placement.directories().len()],
            misplaced: Vec::new(),
            replaced: 0,
            waiting: None,
            is_dispensable: true,
            placement,
        }
    }

    /// Looks at the next partitions. Returns whether the pass is complete.
    pub(super) fn next_piece(&mut self, local: Local<'_>) -> bool {
        self.pieces += 1;
        let mut left = PIECE;
        while let Some((topic, first)) = self.at.take_if(|_| left > 0) {
            let end = topic.partitions.min(first.saturating_add(left as u32));
            let min_isr = self.min_isr(&topic).unwrap_or(local.min_isr as usize).max(1);
            (first..end).for_each(|index| self.look(&topic, PartitionIndex(index), min_isr, local));
            left = left.saturating_sub((end - first) as usize + 1);
            self.at = match end < topic.partitions {
                true => Some((topic, end)),
                false => self.placement.image().topic_after(Some(topic.id)).map(|t| (t.clone(), 0)),
            };
        }
        self.at.is_none()
    }

    /// The value that the metadata have for the topic or the cluster.
    fn min_isr(&self, topic: &Topic) -> Option<usize> {
        let cluster = self.placement.image().broker_configs(None);
        let text = topic.configs.get(MIN_ISR).or_else(|| cluster.get(MIN_ISR));
        text.and_then(|text| text.trim().parse().ok())
    }

    fn look(&mut self, topic: &Topic, index: PartitionIndex, min_isr: usize, local: Local<'_>) {
        let (broker, partition) =
            (self.placement.broker(), TopicPartition { topic: topic.id, index });
        let Some((_, recorded)) = topic.replicas(index).find(|(one, _)| *one == broker) else {
            return;
        };
        let state = topic.partition(index).expect("a partition of the topic");
        self.is_dispensable &= state.leader != BrokerId::NONE
            && state.isr.iter().filter(|one| **one != broker).count() >= min_isr;
        match self.placement.location(partition) {
            Location::Hosted(directory) => {
                self.counts[usize::from(directory.0)] += 1;
                let id = self.placement.directories()[usize::from(directory.0)];
                let id = if local.offline.contains(&partition) { offline_id(id) } else { id };
                if recorded != Some(id) {
                    self.misplaced.push((partition, Some(id)));
                }
            }
            Location::NotHosted => self.misplaced.push((partition, None)),
            Location::Offline(id) => {
                let is_given_up = [id, offline_id(id)].iter().any(|id| local.lost.contains(id));
                if !is_given_up && local.has_unusable_directories {
                    // Its directory may come back.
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
    }
}

/// Whether an empty log can take the place of a lost one. If the controller elected it, the other
/// replicas would truncate all their records; it elects no replica in an unregistered directory.
fn may_start_empty(broker: BrokerId, state: PartitionState<'_>) -> bool {
    let is_candidate = state.isr.contains(&broker) || state.eligible_leaders.contains(&broker);
    state.replicas == [broker] || (state.leader != BrokerId::NONE && !is_candidate)
}
