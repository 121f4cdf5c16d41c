//! What recovery wants of the file system, and what it is told. A boot runs before any shard does,
//! alone on the directory, so its driver may simply block.

use bytes::Bytes;
use corelog_mem::SlabSlice;

use crate::boot::{BootRefusal, Recovered};
use crate::file::{EntryFile, JournalFile, ManifestName, RescueFile, SegmentId, SnapshotId};
use crate::id::{Offset, TopicId, TopicPartition};

/// One act that recovery wants done. A batch of them may be carried out in any order and at once;
/// the next batch comes after all of them are answered.
#[derive(Clone, Debug)]
pub enum BootEffect {
    /// Which journal files, manifests and rescue files there are.
    ListFiles,
    /// Which topics have a directory.
    ListTopics,
    /// Which partitions of a topic have one.
    ListPartitions(TopicId),
    /// Which segments a partition's directory holds, with the lengths of their files.
    ListSegments(TopicPartition),
    /// Which [start markers](crate::log::LogImage::start_marker) a partition's directory holds.
    /// Answered like `ListSegments`.
    ListStartMarkers(TopicPartition),
    /// Which snapshots of the metadata there are.
    ListSnapshots,
    /// A whole snapshot.
    ReadSnapshot(SnapshotId),
    /// A whole manifest.
    ReadManifest(ManifestName),
    /// Part of a journal or rescue file; whole blocks.
    ReadEntries(EntryFile, u64, u64),
    /// Part of a segment; shorter only at the end of the file.
    ReadSegment(SegmentId, u64, u32),
    /// Whole blocks into a segment, creating file and directories when missing.
    WriteSegment(SegmentId, u64, SlabSlice),
    /// Cuts or extends a segment's file to this length.
    Truncate(SegmentId, u64),
    /// Removes a segment and its index.
    RemoveSegment(SegmentId),
    /// Moves a segment to `orphans/`, and removes its index.
    OrphanSegment(SegmentId),
    /// Makes everything so far durable, names and sizes too (syncfs).
    Barrier,
    /// Writes part of a manifest into a temporary file, behind so many bytes; the first begins it
    /// anew.
    DraftManifest(ManifestName, u64, Bytes),
    /// The same with the last part, or the only one; then there is the manifest: sync, rename,
    /// directory sync.
    ReplaceManifest(ManifestName, u64, Bytes),
    /// Removes a manifest, durably.
    RemoveManifest(ManifestName),
    /// Makes a rescue file: temporary file, sync, rename, directory sync.
    Rescue(RescueFile, Bytes),
    /// Removes a rescue file, durably.
    RemoveRescue(RescueFile),
    /// Removes a journal file, durably.
    RemoveJournal(JournalFile),
    /// Removes everything of a deleted topic.
    RemoveTopic(TopicId),
    /// Moves a directory that belongs to no known topic to `orphans/`.
    Orphan(TopicId),
    /// Removes a copy that a move has not finished.
    RemovePartition(TopicPartition),
    /// Moves a partition to `orphans/` that is another directory's.
    OrphanPartition(TopicPartition),
    /// Puts something into this start's directory in `damaged/`, durably.
    Keep(Kept),
    /// Makes a snapshot of the metadata: temporary file, sync, rename, directory sync.
    WriteSnapshot(SnapshotId, Bytes),
}

/// What a salvage keeps for the operator. A missing file is no failure.
#[derive(Clone, Debug)]
pub enum Kept {
    /// A copy of a journal or rescue file.
    Entries(EntryFile),
    /// A copy of a manifest.
    Manifest(ManifestName),
    /// A copy of these bytes of a segment.
    SegmentEnd(SegmentId, std::ops::Range<u64>),
    /// The metadata log with its snapshots, which is moved.
    MetadataLog,
    /// The partitions that may have lost records which no other replica has, and the log end
    /// offset of each.
    Losses(Vec<(TopicPartition, Offset)>),
}

impl BootEffect {
    /// Whether it changes what is on disk.
    #[must_use]
    pub fn changes(&self) -> bool {
        match self {
            BootEffect::ListFiles
            | BootEffect::ListTopics
            | BootEffect::ListSnapshots
            | BootEffect::ReadSnapshot(_)
            | BootEffect::ListPartitions(_)
            | BootEffect::ListSegments(_)
            | BootEffect::ListStartMarkers(_)
            | BootEffect::ReadManifest(_)
            | BootEffect::ReadEntries(..)
            | BootEffect::ReadSegment(..)
            | BootEffect::Barrier => false,
            BootEffect::WriteSegment(..)
            | BootEffect::Truncate(..)
            | BootEffect::RemoveSegment(_)
            | BootEffect::OrphanSegment(_)
            | BootEffect::DraftManifest(..)
            | BootEffect::ReplaceManifest(..)
            | BootEffect::RemoveManifest(_)
            | BootEffect::Rescue(..)
            | BootEffect::RemoveRescue(_)
            | BootEffect::RemoveJournal(_)
            | BootEffect::RemoveTopic(_)
            | BootEffect::RemovePartition(_)
            | BootEffect::OrphanPartition(_)
            | BootEffect::Keep(_)
            | BootEffect::WriteSnapshot(..)
            | BootEffect::Orphan(_) => true,
        }
    }
}

/// The answer to one [`BootEffect`].
#[derive(Clone, Debug)]
pub enum BootAnswer {
    /// To `ListFiles`.
    Files {
        /// Journal files with their lengths.
        journals: Vec<(JournalFile, u64)>,
        /// Manifests.
        manifests: Vec<ManifestName>,
        /// Rescue files with their lengths.
        rescues: Vec<(RescueFile, u64)>,
    },
    /// To `ListTopics`.
    Topics(Vec<TopicId>),
    /// To `ListPartitions`.
    Partitions(Vec<TopicPartition>),
    /// To `ListSegments`: with the lengths of their files, ascending; empty when there is none.
    Segments(Vec<(SegmentId, u64)>),
    /// To `ListSnapshots`.
    Snapshots(Vec<SnapshotId>),
    /// To the reads.
    Bytes(Bytes),
    /// To the rest.
    Done,
    /// The disk is full; the message is the operating system's. Ends the boot.
    Full(String),
    /// It failed; the message is the operating system's. Ends the boot, unless it concerns a single
    /// partition's segments, or a snapshot.
    Failed(String),
}

/// What recovery has decided after a batch of answers.
#[derive(Debug)]
pub enum BootStep {
    /// Carry these out and come back.
    Perform(Vec<BootEffect>),
    /// All is durable and known: run these shards, in order.
    Ready(Box<Recovered>),
    /// This directory must not be served; nothing was lost by looking.
    Refuse(BootRefusal),
}

/// The first failure among answers.
pub(super) fn refuse_failures(answers: &[BootAnswer]) -> Result<(), BootRefusal> {
    refuse_full(answers)?;
    let failed = answers.iter().find_map(|answer| match answer {
        BootAnswer::Failed(error) => Some(error.clone()),
        _ => None,
    });
    failed.map_or(Ok(()), |error| Err(BootRefusal::Io(error)))
}

/// A full disk among answers: it is full for all.
pub(super) fn refuse_full(answers: &[BootAnswer]) -> Result<(), BootRefusal> {
    let full = answers.iter().find_map(|answer| match answer {
        BootAnswer::Full(error) => Some(error.clone()),
        _ => None,
    });
    full.map_or(Ok(()), |error| Err(BootRefusal::Io(error)))
}
