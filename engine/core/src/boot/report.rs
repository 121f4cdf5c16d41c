//! What recovery tells: what it did, or why it refuses.

use std::fmt;

use crate::file::{JournalFile, ManifestName, Newer, SnapshotId};
use crate::id::{Offset, ShardId, TopicId, TopicPartition};
use crate::journal::scan::Damage;
use crate::metadata::record::DirectoryId;

/// What recovery found and did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BootReport {
    /// Partitions that are served.
    pub partitions: usize,
    /// Journal entries that said more than the segments.
    pub replayed_entries: usize,
    /// Bytes written into segments.
    pub written_bytes: u64,
    /// Journal entries of topics that the metadata does not know.
    pub unknown_entries: usize,
    /// Partitions that were made anew from their segments, because a manifest is lost.
    pub rescanned: usize,
    /// The previous start's incarnation, if the manifest of shard 0 was found.
    pub last_incarnation: Option<[u8; 16]>,
    /// Files of segments that were removed, since manifests name others in their place.
    pub removed_segments: usize,
    /// Files of segments that are kept in `orphans/`, since no log has them.
    pub orphaned_segments: usize,
    /// Partitions that are not served, and why.
    pub offline: Vec<(TopicPartition, String)>,
    /// Partitions that are kept in `orphans/`, since they are another directory's.
    pub orphaned_partitions: usize,
    /// Directories that are neither in use nor given up, and how many partitions they have.
    pub absent: Vec<(DirectoryId, u64)>,
    /// Snapshots of the metadata that were passed over, and why.
    pub damaged_snapshots: Vec<(SnapshotId, String)>,
    /// Whether this start has salvaged its directories.
    pub is_salvaged: bool,
    /// The damage that the salvage has passed over.
    pub damage: Vec<String>,
    /// The partitions that may have lost records which no other replica has, and the log end
    /// offset of each.
    pub losses: Vec<(TopicPartition, Offset)>,
}

impl BootReport {
    /// Adds that of another directory.
    pub fn add(&mut self, other: BootReport) {
        self.partitions += other.partitions;
        self.replayed_entries += other.replayed_entries;
        self.written_bytes += other.written_bytes;
        self.unknown_entries += other.unknown_entries;
        self.rescanned += other.rescanned;
        self.last_incarnation = self.last_incarnation.or(other.last_incarnation);
        self.removed_segments += other.removed_segments;
        self.orphaned_segments += other.orphaned_segments;
        self.offline.extend(other.offline);
        self.orphaned_partitions += other.orphaned_partitions;
        self.damaged_snapshots.extend(other.damaged_snapshots);
        self.damage.extend(other.damage);
        self.losses.extend(other.losses);
        // All go by the same metadata.
        self.absent = other.absent;
    }
}

/// Why a directory is not served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootRefusal {
    /// The file system failed; the text is the operating system's.
    Io(String),
    /// A journal is damaged below what it had acknowledged.
    Journal {
        /// Whose journal.
        shard: ShardId,
        /// Where, and how that is known.
        damage: Damage,
    },
    /// A journal file is missing that a manifest names, or has another length.
    JournalFile {
        /// Which.
        file: JournalFile,
        /// The length it was made with.
        expected: u64,
        /// The length it has; `None` when it is missing.
        found: Option<u64>,
    },
    /// The journal of a shard whose manifest is lost is damaged.
    UnclaimedJournal(Damage),
    /// There are no manifests, or only those of an earlier start, though shards have run.
    NoManifests {
        /// The start that is known to have had all its manifests; 0 when topics or journals alone
        /// say that shards have run.
        settled: u32,
        /// The newest start of which there is a manifest.
        found: Option<u32>,
    },
    /// A newer Corelog has written a file.
    Newer {
        /// Its name below the data directory.
        file: String,
        /// What cannot be read.
        newer: Newer,
    },
    /// The metadata partition cannot be recovered.
    Metadata(String),
    /// Another file is damaged. Only a start that can salvage is refused for this.
    Damaged(String),
    /// The metadata are older than the logs of this topic. Likewise.
    Stale(TopicId),
    /// The directory with this id has no journal file, as if a volume were not mounted, and has the
    /// only replica of a partition.
    NoJournals(DirectoryId),
}

impl BootRefusal {
    /// Whether a [salvage](crate::boot::Salvage) gets past it.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        !matches!(self, BootRefusal::Io(_) | BootRefusal::Newer { .. } | BootRefusal::NoJournals(_))
    }
}

impl fmt::Display for BootRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BootRefusal::Io(why) | BootRefusal::Damaged(why) => f.write_str(why),
            BootRefusal::Stale(topic) => write!(f, "the metadata are older than topics/{topic}"),
            BootRefusal::NoJournals(id) => write!(
                f,
                "journal/ is empty, and partitions without another replica may have records in it \
                 (`lost.log.dirs={}` goes on without those records)",
                TopicId(id.0)
            ),
            BootRefusal::Journal { shard, damage } => {
                write!(f, "the journal of shard {} is damaged: {damage}", shard.0)
            }
            BootRefusal::UnclaimedJournal(damage) => {
                write!(f, "a manifest is lost, and the journal of its shard is damaged: {damage}")
            }
            BootRefusal::JournalFile { file, expected, found } => {
                write!(f, "the journal file {file} is {}", wrong_length(*found, *expected))
            }
            BootRefusal::NoManifests { settled, found } => {
                match found {
                    None => write!(f, "there is no manifest in manifest/")?,
                    Some(found) => write!(f, "manifest/ has no manifest newer than start {found}")?,
                }
                match settled {
                    0 => write!(f, ", though the directory holds data of topics or a journal"),
                    start => {
                        let name = ManifestName { start: *start, shard: ShardId(0) };
                        write!(f, ", though start {start} had written {name}")
                    }
                }
            }
            BootRefusal::Newer { file, newer } => write!(f, "{file} has {newer}"),
            BootRefusal::Metadata(why) => {
                write!(f, "the cluster metadata cannot be recovered: {why}")
            }
        }
    }
}

/// In which way a file is not as it was made.
pub(super) fn wrong_length(found: Option<u64>, expected: u64) -> String {
    match found {
        None => "missing".to_owned(),
        Some(found) => format!("{found} bytes long and was made with {expected}"),
    }
}
