//! What may be on the disks in the end.

use corelog_core::file::SegmentId;
use corelog_core::id::{DirectoryIndex, TopicPartition};

use super::{Step, World, broken};
use crate::sim::disk::{Disk, Name};
use crate::sim::excuse::Excuse;
use crate::sim::model::TopicState;

impl World {
    /// Partitions have files in the directory that the metadata names, and in no other.
    pub(super) fn check_places(&self) -> Step<()> {
        for on in self.node.directories.indexes() {
            let directory = &self.node.directories[on];
            for partition in directory.disk.partitions() {
                if self.model.directory(partition).is_some_and(|id| id != directory.id) {
                    return broken(format!("{partition:?} is left over in {on:?}"));
                }
            }
        }
        Ok(())
    }

    /// Whether all records of a segment are deleted: the next one starts where the log does, or
    /// before.
    fn is_deleted(&self, disk: &Disk, segment: SegmentId) -> bool {
        let start = self.model.start_of(segment.partition);
        disk.names().any(|name| match name {
            Name::Segment(next) => {
                let follows = next.partition == segment.partition && next.base > segment.base;
                follows && next.base.0 <= start
            }
            _ => false,
        })
    }

    /// Whether a segment may just have been replaced by a cleaned one.
    fn is_compacted(&self, segment: SegmentId) -> bool {
        let topic = self.model.topics.get(&segment.partition.topic);
        topic.is_some_and(|topic| topic.apart || topic.compacted.is_some())
    }

    /// Nothing is left on a disk that no start will use.
    pub(super) fn check_leftovers(&self, on: DirectoryIndex) -> Step<()> {
        let (start, disk) = (self.model.start, &self.node.directories[on].disk);
        for name in disk.names() {
            let wanted = match name {
                Name::Manifest(manifest) => manifest.start == start,
                Name::Journal(file) if self.node.directories.of(file.shard) != on => false,
                Name::Journal(file) => file.slot < self.node.geometry.limits.journal_files,
                Name::Rescue(_) => false,
                Name::Segment(segment) if self.is_deleted(disk, segment) => false,
                Name::Segment(segment) if is_cut_off(disk, segment) => false,
                _ => name.partition().is_none_or(|partition| {
                    partition == TopicPartition::METADATA
                        || self.model.state(partition) == TopicState::Live
                }),
            };
            // Where records go by themselves, some may just have gone.
            let may_be_going = match name {
                Name::Segment(segment) if self.model.lets_go(segment.partition) => true,
                Name::Segment(segment) | Name::Index(segment) => self.is_compacted(segment),
                _ => false,
            };
            if !wanted && !Excuse::FileBeingRemoved.covers(may_be_going) {
                return broken(format!("{name:?} is left over"));
            }
        }
        match disk.orphans.first() {
            Some(topic) => broken(format!("{topic} is an orphan")),
            None => Ok(()),
        }
    }
}

/// Whether a segment was cut off: one of a later generation has its offsets.
fn is_cut_off(disk: &Disk, segment: SegmentId) -> bool {
    disk.names().any(|name| match name {
        Name::Segment(other) => {
            let before = other.partition == segment.partition && other.base <= segment.base;
            before && other.generation.cut > segment.generation.cut
        }
        _ => false,
    })
}
