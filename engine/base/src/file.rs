//! The files of a data directory, by what they hold. How a name is written is the driver's, but for
//! what an operator is told.

use std::fmt;

use crate::id::{LeaderEpoch, Offset, ShardId, TopicPartition};

/// What fills the last block of a segment that is not cut to its length yet. To Kafka's tools it is
/// the beginning of a batch that the file does not have, so that they end there; at zeros they
/// fail (`FileLogInputStream.nextBatch`).
pub const PADDING: u8 = 0x7f;

/// Whether a byte behind the last batch of a segment is padding, of this version or an earlier one.
#[must_use]
pub const fn is_padding(byte: u8) -> bool {
    matches!(byte, PADDING | 0)
}

/// Which file of a segment: one that is cut or cleaned goes on in a new file, of a later
/// generation, so that bytes that were written once never change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SegmentGeneration {
    /// How often the log had been cut, or a later number.
    pub cut: u32,
    /// Which cleaning of the log has made it since; 0 if none has.
    pub cleaning: u32,
}

impl SegmentGeneration {
    /// That of segments as they are appended after so many cuts.
    #[must_use]
    pub const fn appended(cut: u32) -> SegmentGeneration {
        SegmentGeneration { cut, cleaning: 0 }
    }
}

impl fmt::Display for SegmentGeneration {
    /// As in the names of files: `2`, or `2-1` for what a cleaning has made.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            SegmentGeneration { cut, cleaning: 0 } => write!(f, "{cut}"),
            SegmentGeneration { cut, cleaning } => write!(f, "{cut}-{cleaning}"),
        }
    }
}

/// A segment of a partition, named by the first offset it may hold and its generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SegmentId {
    /// The partition it belongs to.
    pub partition: TopicPartition,
    /// Its base offset, the 20 digits of its file name.
    pub base: Offset,
    /// Which file of that base offset.
    pub generation: SegmentGeneration,
}

impl SegmentId {
    /// A segment of the first generation.
    #[must_use]
    pub const fn new(partition: TopicPartition, base: Offset) -> SegmentId {
        SegmentId { partition, base, generation: SegmentGeneration::appended(0) }
    }

    /// The names of its files without their endings: the digits of the base offset, and the
    /// generation behind a dot unless it is the first. Kafka's tools read the digits before the
    /// first dot.
    #[must_use]
    pub fn name(&self) -> String {
        let (base, generation) = (self.base.0, self.generation);
        match generation == SegmentGeneration::default() {
            true => format!("{base:020}"),
            false => format!("{base:020}.{generation}"),
        }
    }
}

impl fmt::Display for SegmentId {
    /// Its file below the data directory.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TopicPartition { topic, index } = self.partition;
        write!(f, "topics/{topic}/{}/{}.log", index.0, self.name())
    }
}

/// A snapshot of the metadata (KIP-630), which lies beside the segments of their log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotId {
    /// The offset of the first record that it does not have.
    pub end: Offset,
    /// The epoch of the last that it has.
    pub epoch: LeaderEpoch,
}

impl SnapshotId {
    /// The name of its file, as Kafka gives it.
    #[must_use]
    pub fn name(self) -> String {
        format!("{:020}-{:010}.checkpoint", self.end.0, self.epoch.0)
    }

    /// Which one has a file of this name.
    #[must_use]
    pub fn parse(name: &str) -> Option<SnapshotId> {
        let (end, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
        let (end, epoch) = (Offset(end.parse().ok()?), LeaderEpoch(epoch.parse().ok()?));
        Some(SnapshotId { end, epoch }).filter(|id| id.name() == name)
    }
}

impl fmt::Display for SnapshotId {
    /// Its file below the data directory.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TopicPartition { topic, index } = TopicPartition::METADATA;
        write!(f, "topics/{topic}/{}/{}", index.0, self.name())
    }
}

/// A file of a shard's journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct JournalFile {
    /// The shard that wrote it (of the start that made it).
    pub shard: ShardId,
    /// Its place in that shard's ring.
    pub slot: u16,
}

/// Entries of a partition that are kept beside the journals, because its segments would not take
/// them or recovery could not place them: a file for each start that had to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RescueFile {
    /// Whose they are.
    pub partition: TopicPartition,
    /// The broker start that wrote it.
    pub start: u32,
}

/// A file that holds entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryFile {
    /// Part of a journal.
    Journal(JournalFile),
    /// A partition's own.
    Rescue(RescueFile),
}

/// Something in a file that only a newer Corelog reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Newer {
    /// What, in the plural.
    pub what: &'static str,
    /// The version that it says.
    pub version: u32,
}

impl fmt::Display for Newer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of version {}, which only a newer Corelog reads", self.what, self.version)
    }
}

/// A shard's manifest of one start: all manifests of a start replace those of earlier ones
/// together, once each of them is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ManifestName {
    /// The broker start that made it.
    pub start: u32,
    /// The shard of that start.
    pub shard: ShardId,
}

impl fmt::Display for JournalFile {
    /// The file below the data directory.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "journal/s{}-{}.journal", self.shard.0, self.slot)
    }
}

impl fmt::Display for ManifestName {
    /// The file below the data directory.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "manifest/{}-s{}.manifest", self.start, self.shard.0)
    }
}

impl fmt::Display for RescueFile {
    /// The file below the data directory.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TopicPartition { topic, index } = self.partition;
        write!(f, "rescue/{topic}-{}-{}.rescue", index.0, self.start)
    }
}
