//! A data directory in memory: every change is durable at once, and may be the last one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use corelog_core::boot::effect::{BootAnswer, BootEffect};
use corelog_core::file::{EntryFile, JournalFile, ManifestName, RescueFile, SegmentId, SnapshotId};
use corelog_core::id::{LeaderEpoch, TopicPartition};
use corelog_core::io::setup::CleanerLimits;
use corelog_core::limits::ManifestLimits;
use corelog_core::settings::cluster::ClusterSettings;

/// A file of the core's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Journal(JournalFile),
    Manifest(ManifestName),
    Rescue(RescueFile),
    Segment(SegmentId),
    Index(SegmentId),
    Snapshot(SnapshotId),
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Journal(file) => file.fmt(f),
            Name::Manifest(name) => name.fmt(f),
            Name::Rescue(file) => file.fmt(f),
            Name::Segment(segment) => segment.fmt(f),
            Name::Snapshot(id) => id.fmt(f),
            Name::Index(segment) => write!(f, "index of {segment}"),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Directory {
    pub(crate) files: BTreeMap<Name, Vec<u8>>,
    /// Manifests in the making: no start looks at them.
    pub(crate) drafts: BTreeMap<ManifestName, Vec<u8>>,
    /// Segments that were moved away.
    pub(crate) orphans: Vec<SegmentId>,
    /// The start marker of each log.
    pub(crate) start_markers: BTreeMap<TopicPartition, SegmentId>,
    /// The number of the last start.
    pub(crate) starts: u32,
    /// The last start whose manifests were all durable.
    pub(crate) settled: u32,
    /// Below which clients were told of leader epochs.
    pub(crate) least_epoch: LeaderEpoch,
    /// Changes until the process is killed.
    pub(crate) fuse: Option<u32>,
    /// The size of a journal file, if it is not the default.
    pub(crate) journal_bytes: Option<u64>,
    /// How manifests are written.
    pub(crate) manifest_limits: ManifestLimits,
    /// The cleaner's limits, if they are not the default.
    pub(crate) cleaner: Option<CleanerLimits>,
    /// `None` for a single node.
    pub(crate) cluster: Option<Arc<ClusterSettings>>,
}

impl Directory {
    pub(crate) fn mark_start(&mut self, marker: SegmentId) {
        self.start_markers.insert(marker.partition, marker);
    }

    /// Whether the process lives on to make one more change.
    pub(crate) fn lives(&mut self) -> bool {
        match &mut self.fuse {
            Some(0) => false,
            Some(left) => {
                *left -= 1;
                true
            }
            None => true,
        }
    }

    pub(crate) fn write(&mut self, name: Name, at: u64, bytes: &[u8]) {
        let file = self.files.entry(name).or_default();
        let end = at as usize + bytes.len();
        file.resize(file.len().max(end), 0);
        file[at as usize..end].copy_from_slice(bytes);
    }

    /// Writes a part of a manifest in the making; the first begins it anew.
    pub(crate) fn draft(&mut self, name: ManifestName, at: u64, bytes: &[u8]) {
        let draft = self.drafts.entry(name).or_default();
        draft.truncate(at as usize);
        assert_eq!(draft.len() as u64, at, "parts follow each other");
        draft.extend_from_slice(bytes);
    }

    /// The manifest is from now on what was drafted.
    pub(crate) fn replace_by_draft(&mut self, name: ManifestName) {
        let draft = self.drafts.remove(&name).unwrap_or_default();
        self.files.insert(Name::Manifest(name), draft);
    }

    pub(crate) fn cut(&mut self, segment: SegmentId, len: u64) {
        self.files.entry(Name::Segment(segment)).or_default().resize(len as usize, 0);
    }

    pub(crate) fn remove(&mut self, segment: SegmentId) {
        self.files.remove(&Name::Segment(segment));
        self.files.remove(&Name::Index(segment));
    }

    /// Removes the segments of some partitions, and returns them.
    pub(crate) fn remove_partitions(
        &mut self,
        which: impl Fn(TopicPartition) -> bool,
    ) -> Vec<SegmentId> {
        let all = self.segments(None).map(|(segment, _)| segment);
        let removed = Vec::from_iter(all.filter(|segment| which(segment.partition)));
        removed.iter().for_each(|segment| self.remove(*segment));
        self.start_markers.retain(|partition, _| !which(*partition));
        removed
    }

    /// As much of a range as the file has; `None` when there is no file.
    pub(crate) fn read(&self, name: Name, at: u64, len: u64) -> Option<Bytes> {
        let file = self.files.get(&name)?;
        let from = file.len().min(at as usize);
        let to = file.len().min(from.saturating_add(len as usize));
        Some(Bytes::copy_from_slice(&file[from..to]))
    }

    /// Carries out what recovery wants; `None` when the process is killed at it.
    pub(crate) fn carry_out(&mut self, effect: &BootEffect) -> Option<BootAnswer> {
        if effect.changes() && !self.lives() {
            return None;
        }
        let read = |name, at, len| match self.read(name, at, len) {
            Some(bytes) => BootAnswer::Bytes(bytes),
            None => BootAnswer::Failed(format!("{name}: no such file")),
        };
        Some(match effect {
            BootEffect::ListFiles => self.list_files(),
            BootEffect::ListTopics => {
                let topics = self.segments(None).map(|(segment, _)| segment.partition.topic);
                let mut topics: Vec<_> = topics.collect();
                topics.dedup();
                BootAnswer::Topics(topics)
            }
            BootEffect::ListPartitions(topic) => {
                let all = self.segments(None).map(|(segment, _)| segment.partition);
                let all = BTreeSet::from_iter(all.filter(|one| one.topic == *topic));
                BootAnswer::Partitions(all.into_iter().collect())
            }
            BootEffect::ListSegments(partition) => {
                BootAnswer::Segments(self.segments(Some(*partition)).collect())
            }
            BootEffect::ListStartMarkers(of) => BootAnswer::Segments(Vec::from_iter(
                self.start_markers.get(of).map(|marker| (*marker, 0)),
            )),
            BootEffect::ListSnapshots => self.list_snapshots(),
            BootEffect::ReadSnapshot(id) => read(Name::Snapshot(*id), 0, u64::MAX >> 1),
            BootEffect::ReadManifest(name) => read(Name::Manifest(*name), 0, u64::MAX >> 1),
            BootEffect::ReadEntries(EntryFile::Journal(file), at, len) => {
                read(Name::Journal(*file), *at, *len)
            }
            BootEffect::ReadEntries(EntryFile::Rescue(file), at, len) => {
                read(Name::Rescue(*file), *at, *len)
            }
            BootEffect::ReadSegment(segment, at, len) => {
                read(Name::Segment(*segment), *at, u64::from(*len))
            }
            change => {
                self.change(change);
                BootAnswer::Done
            }
        })
    }

    fn change(&mut self, effect: &BootEffect) {
        match effect {
            BootEffect::WriteSegment(segment, at, bytes) => {
                self.write(Name::Segment(*segment), *at, bytes);
            }
            BootEffect::Truncate(segment, len) => self.cut(*segment, *len),
            BootEffect::RemoveSegment(segment) => self.remove(*segment),
            BootEffect::OrphanSegment(segment) => {
                self.orphans.push(*segment);
                self.remove(*segment);
            }
            BootEffect::DraftManifest(name, at, bytes) => self.draft(*name, *at, bytes),
            BootEffect::ReplaceManifest(name, at, bytes) => {
                self.draft(*name, *at, bytes);
                self.replace_by_draft(*name);
            }
            BootEffect::RemoveManifest(name) => drop(self.files.remove(&Name::Manifest(*name))),
            BootEffect::Rescue(file, bytes) => {
                self.files.insert(Name::Rescue(*file), bytes.to_vec());
            }
            BootEffect::RemoveRescue(file) => drop(self.files.remove(&Name::Rescue(*file))),
            BootEffect::RemoveJournal(file) => drop(self.files.remove(&Name::Journal(*file))),
            BootEffect::Barrier => {}
            BootEffect::RemoveTopic(id) => drop(self.remove_partitions(|one| one.topic == *id)),
            BootEffect::RemovePartition(gone) => drop(self.remove_partitions(|one| one == *gone)),
            BootEffect::OrphanPartition(stray) => {
                let segments = self.remove_partitions(|one| one == *stray);
                self.orphans.extend(segments);
            }
            other => panic!("no test orphans a topic: {other:?}"),
        }
    }

    fn list_snapshots(&self) -> BootAnswer {
        let snapshots = self.files.keys().copied().filter_map(|name| match name {
            Name::Snapshot(id) => Some(id),
            _ => None,
        });
        BootAnswer::Snapshots(snapshots.collect())
    }

    fn list_files(&self) -> BootAnswer {
        let (mut journals, mut manifests, mut rescues) = (Vec::new(), Vec::new(), Vec::new());
        for (name, bytes) in &self.files {
            let len = bytes.len() as u64;
            match name {
                Name::Journal(file) => journals.push((*file, len)),
                Name::Manifest(name) => manifests.push(*name),
                Name::Rescue(file) => rescues.push((*file, len)),
                Name::Segment(_) | Name::Index(_) | Name::Snapshot(_) => {}
            }
        }
        BootAnswer::Files { journals, manifests, rescues }
    }

    fn segments(&self, of: Option<TopicPartition>) -> impl Iterator<Item = (SegmentId, u64)> {
        self.files.iter().filter_map(move |(name, bytes)| match name {
            Name::Segment(segment) if of.is_none_or(|of| of == segment.partition) => {
                Some((*segment, bytes.len() as u64))
            }
            _ => None,
        })
    }
}
