//! Topics and partitions that have files in a directory and do not belong there. What is known to
//! be deleted, or a copy that a move has not finished, is removed; all else is kept aside.

use std::collections::BTreeSet;

use crate::boot::BootPlan;
use crate::boot::effect::{BootAnswer, BootEffect};
use crate::boot::inventory::Inventory;
use crate::id::{DirectoryIndex, TopicId, TopicPartition};
use crate::metadata::record::BrokerId;
use crate::placement::Placement;
use crate::position::Position;

/// The look for them.
#[derive(Debug)]
pub(super) struct Strays {
    directory: DirectoryIndex,
    is_in_cluster: bool,
    /// Partitions that never had a record here. A whole log is no such copy: the metadata may be
    /// older than it, or its directory was given up.
    unfinished: BTreeSet<TopicPartition>,
    /// Partitions that were kept aside.
    pub(super) orphaned: usize,
}

impl Strays {
    pub(super) fn new(plan: &BootPlan, inventory: &Inventory) -> Strays {
        let empty = inventory.states.iter().filter(|(_, log)| log.synced == Position::default());
        let empty = empty.map(|(partition, _)| *partition);
        let unfinished = empty.filter(|one| !inventory.entries.contains_key(one)).collect();
        let (directory, is_in_cluster) = (plan.directory(), plan.is_in_cluster());
        Strays { directory, is_in_cluster, unfinished, orphaned: 0 }
    }

    /// Whether the controllers have removed this broker's replica, and another broker leads the
    /// partition. A log is only created after its assignment is durable here, so metadata without
    /// that assignment are later ones.
    pub(super) fn is_reassigned(&self, placement: &Placement, one: TopicPartition) -> bool {
        let state = placement.image().partition(one).filter(|_| self.is_in_cluster);
        state.is_some_and(|state| {
            state.leader != BrokerId::NONE && !state.replicas.contains(&placement.broker())
        }) && placement.directory(one).is_none()
    }

    /// What is to be done about the topics and partitions that were listed.
    pub(super) fn step(
        &mut self,
        placement: &Placement,
        answers: &[BootAnswer],
    ) -> Vec<BootEffect> {
        let mut effects = Vec::new();
        for answer in answers {
            match answer {
                BootAnswer::Topics(all) => {
                    effects.extend(all.iter().filter_map(|id| self.topic(placement, *id)));
                }
                BootAnswer::Partitions(all) => {
                    effects.extend(all.iter().filter_map(|one| self.partition(placement, *one)));
                }
                _ => {}
            }
        }
        effects
    }

    fn topic(&self, placement: &Placement, id: TopicId) -> Option<BootEffect> {
        let is_elsewhere = |one| placement.directory(one) != Some(self.directory);
        match placement.image().topic_by_id(id) {
            Some(topic) => {
                topic.partitions_from(0).any(is_elsewhere).then_some(BootEffect::ListPartitions(id))
            }
            None if id == TopicId::METADATA => None,
            None if placement.image().was_removed(id) => Some(BootEffect::RemoveTopic(id)),
            None => Some(BootEffect::Orphan(id)),
        }
    }

    fn partition(&mut self, placement: &Placement, one: TopicPartition) -> Option<BootEffect> {
        match placement.directory(one) {
            Some(directory) if directory == self.directory => None,
            // While its own directory is away, this may be all that is left of it.
            Some(_) if self.unfinished.contains(&one) && placement.image().has(one) => {
                Some(BootEffect::RemovePartition(one))
            }
            None if self.is_reassigned(placement, one) => Some(BootEffect::RemovePartition(one)),
            _ => {
                self.orphaned += 1;
                Some(BootEffect::OrphanPartition(one))
            }
        }
    }
}
