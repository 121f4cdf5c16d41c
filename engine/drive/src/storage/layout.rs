//! Where everything is in the data directory. What the core names has its path from there; the
//! other names are known here alone, and so is how a name is read.
//!
//! ```text
//! lock                                  locked while a process has the directory; its number
//! meta.properties                       whose directory this is, and how often it was started
//! journal/s<shard>-<slot>.journal       commits
//! manifest/<start>-s<shard>.manifest    how far each partition is in its segments
//! topics/<topic id>/<partition>/        <base offset>.log, and .index from its first megabyte on;
//!                                       <base offset>.<generation>.log once it was cut or cleaned
//!                                       <end offset>-<epoch>.checkpoint, snapshots of the metadata
//! orphans/<topic id>/                   what belongs to no known topic
//! orphans/<topic id>-<partition>/       a partition that is another directory's
//! orphans/<topic id>-<partition>-<segment>.log    a segment of which no manifest tells
//! rescue/<topic id>-<partition>-<start>.rescue    what a failing segment would not take
//! damaged/start-<start>/                what a salvage has replaced
//! truncated/<topic id>-<partition>.<start>-<change>/    records that a follower has lost
//! removed/                              what is no more, until its space is free
//! ```

use std::path::{Path, PathBuf};
use std::sync::Arc;

use corelog_core::file::{
    EntryFile, JournalFile, ManifestName, RescueFile, SegmentGeneration, SegmentId, SnapshotId,
};
use corelog_core::id::{DirectoryIndex, Offset, PartitionIndex, ShardId, TopicId, TopicPartition};
use corelog_os::file::Access;

/// Digits of a base offset in a file name, as Kafka pads them.
const OFFSET_DIGITS: usize = 20;

/// The directory of the files that no log has.
pub(super) const ORPHANS: &str = "orphans";

/// The paths below one data directory.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    root: PathBuf,
    is_buffered: bool,
    recycles_pages: bool,
    syncs_each_file: bool,
}

impl Layout {
    pub(crate) fn new(root: &Path) -> Layout {
        Layout {
            root: root.to_path_buf(),
            is_buffered: false,
            recycles_pages: false,
            syncs_each_file: false,
        }
    }

    pub(crate) fn buffered(self, is_buffered: bool) -> Layout {
        Layout { is_buffered, ..self }
    }

    /// Whether the directory's files are opened without O_DIRECT.
    pub(crate) fn is_buffered(&self) -> bool {
        self.is_buffered
    }

    pub(crate) fn syncing_each_file(self, syncs_each_file: bool) -> Layout {
        Layout { syncs_each_file, ..self }
    }

    /// Whether `fsync` and `fdatasync` replace `syncfs`, O_DSYNC, RWF_DSYNC and the shared flush.
    pub(crate) fn syncs_each_file(&self) -> bool {
        self.syncs_each_file
    }

    pub(crate) fn recycling_pages(self, recycles_pages: bool) -> Layout {
        Layout { recycles_pages, ..self }
    }

    /// Whether it recycles files on a tmpfs, where nothing tells which pages a socket holds.
    pub(crate) fn recycles_pages(&self) -> bool {
        self.recycles_pages
    }

    /// Whether sockets may hold pages of its files: no write would change those.
    pub(crate) fn splices(&self) -> bool {
        !self.is_buffered && !self.recycles_pages
    }

    /// What `access` becomes in this directory.
    pub(crate) fn access(&self, access: Access) -> Access {
        if self.is_buffered { access.buffered() } else { access }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn lock(&self) -> PathBuf {
        self.root.join("lock")
    }

    pub(crate) fn meta(&self) -> PathBuf {
        self.root.join("meta.properties")
    }

    pub(crate) fn meta_copy(&self) -> PathBuf {
        self.root.join("meta.properties.copy")
    }

    pub(crate) fn journals(&self) -> PathBuf {
        self.root.join("journal")
    }

    pub(crate) fn manifests(&self) -> PathBuf {
        self.root.join("manifest")
    }

    pub(crate) fn topics(&self) -> PathBuf {
        self.root.join("topics")
    }

    pub(crate) fn orphans(&self) -> PathBuf {
        self.root.join(ORPHANS)
    }

    pub(crate) fn rescue(&self) -> PathBuf {
        self.root.join("rescue")
    }

    pub(crate) fn removed(&self) -> PathBuf {
        self.root.join("removed")
    }

    /// The directories that every start finds or makes.
    pub(crate) fn directories(&self) -> [PathBuf; 6] {
        let [journals, manifests, topics, rescue] = self.directories_with_data();
        [journals, manifests, topics, rescue, self.orphans(), self.removed()]
    }

    /// Those that hold what a start needs.
    pub(crate) fn directories_with_data(&self) -> [PathBuf; 4] {
        [self.journals(), self.manifests(), self.topics(), self.rescue()]
    }

    pub(crate) fn journal(&self, file: JournalFile) -> PathBuf {
        self.root.join(file.to_string())
    }

    pub(crate) fn manifest(&self, name: ManifestName) -> PathBuf {
        self.root.join(name.to_string())
    }

    pub(crate) fn topic(&self, topic: TopicId) -> PathBuf {
        self.topics().join(topic.to_string())
    }

    pub(crate) fn partition(&self, partition: TopicPartition) -> PathBuf {
        self.topic(partition.topic).join(partition.index.0.to_string())
    }

    pub(crate) fn segment(&self, segment: SegmentId) -> PathBuf {
        self.root.join(segment.to_string())
    }

    pub(crate) fn index(&self, segment: SegmentId) -> PathBuf {
        self.segment(segment).with_extension("index")
    }

    pub(crate) fn snapshot(&self, snapshot: SnapshotId) -> PathBuf {
        self.root.join(snapshot.to_string())
    }

    pub(crate) fn rescued(&self, file: RescueFile) -> PathBuf {
        self.root.join(file.to_string())
    }

    pub(crate) fn entries(&self, file: EntryFile) -> PathBuf {
        match file {
            EntryFile::Journal(file) => self.journal(file),
            EntryFile::Rescue(file) => self.rescued(file),
        }
    }
}

/// A segment's file in one of the directories. While a log is moved, two have one of that name.
pub(crate) type SegmentFile = (DirectoryIndex, SegmentId);

/// The paths below all data directories: a shard writes its own, and sends files of any.
#[derive(Clone, Debug)]
pub(crate) struct Layouts {
    pub(crate) all: Arc<[Layout]>,
    pub(crate) own: DirectoryIndex,
}

impl Layouts {
    pub(crate) fn own(&self) -> &Layout {
        &self.all[usize::from(self.own.0)]
    }

    /// The directory of a segment.
    pub(crate) fn of(&self, (directory, _): SegmentFile) -> &Layout {
        &self.all[usize::from(directory.0)]
    }

    pub(crate) fn segment(&self, (directory, segment): SegmentFile) -> PathBuf {
        self.all[usize::from(directory.0)].segment(segment)
    }
}

/// The file beside `path` that is written first and renamed to it.
pub(crate) fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension("tmp")
}

/// Whether a file of this name is a manifest or a snapshot that was not whole yet.
pub(crate) fn is_draft(name: &str) -> bool {
    let Some(name) = name.strip_suffix(".tmp") else { return false };
    parse_manifest(name).is_some() || SnapshotId::parse(name).is_some()
}

/// Which journal file has this name.
pub(crate) fn parse_journal(name: &str) -> Option<JournalFile> {
    let (shard, slot) = name.strip_prefix('s')?.strip_suffix(".journal")?.split_once('-')?;
    Some(JournalFile { shard: ShardId(number(shard)?), slot: number(slot)? })
}

/// Which manifest has this file name.
pub(crate) fn parse_manifest(name: &str) -> Option<ManifestName> {
    let (start, shard) = name.strip_suffix(".manifest")?.split_once("-s")?;
    Some(ManifestName { start: number(start)?, shard: ShardId(number(shard)?) })
}

/// Which rescue file has this name. A topic's id may contain dashes.
pub(crate) fn parse_rescue(name: &str) -> Option<RescueFile> {
    let (rest, start) = name.strip_suffix(".rescue")?.rsplit_once('-')?;
    let (topic, index) = rest.rsplit_once('-')?;
    let index = PartitionIndex(number(index)?);
    let partition = TopicPartition { topic: TopicId::parse(topic)?, index };
    Some(RescueFile { partition, start: number(start)? })
}

/// Which partition of a topic has a directory of this name.
pub(crate) fn parse_partition(topic: TopicId, name: &str) -> Option<TopicPartition> {
    Some(TopicPartition { topic, index: PartitionIndex(number(name)?) })
}

/// Which partition has a directory of this name in `orphans/`. Later ones end in `.1`, `.2`.
pub(crate) fn parse_orphan(name: &str) -> Option<TopicPartition> {
    let name = match name.split_once('.') {
        Some((name, suffix)) => number::<u32>(suffix).map(|_| name)?,
        None => name,
    };
    let (topic, index) = name.rsplit_once('-')?;
    parse_partition(TopicId::parse(topic)?, index)
}

/// Which segment of a partition has this file name.
pub(crate) fn parse_segment(partition: TopicPartition, name: &str) -> Option<SegmentId> {
    let name = name.strip_suffix(".log")?;
    let (digits, generation) = match name.split_once('.') {
        Some((digits, generation)) => (digits, parse_generation(generation)?),
        None => (name, SegmentGeneration::default()),
    };
    let base = Offset(digits.parse().ok()?);
    let plain = digits.len() == OFFSET_DIGITS && digits.bytes().all(|d| d.is_ascii_digit());
    plain.then_some(SegmentId { partition, base, generation })
}

/// A generation that is written in names: the first is not.
fn parse_generation(text: &str) -> Option<SegmentGeneration> {
    let (cut, cleaning) = text.split_once('-').unwrap_or((text, "0"));
    let generation = SegmentGeneration { cut: number(cut)?, cleaning: number(cleaning)? };
    (generation != SegmentGeneration::default() && generation.to_string() == text)
        .then_some(generation)
}

/// A number written as we write it: no sign, no zeros in front.
fn number<T: std::str::FromStr + ToString>(text: &str) -> Option<T> {
    text.parse().ok().filter(|number: &T| number.to_string() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_written() {
        let layout = Layout::new(Path::new("/d"));
        let partition = TopicPartition { topic: TopicId([7; 16]), index: PartitionIndex(12) };
        let journal = JournalFile { shard: ShardId(1), slot: 10 };
        let name = |path: PathBuf| path.file_name().and_then(|n| n.to_str()).map(str::to_owned);
        let journal_name = name(layout.journal(journal)).expect("a name");
        assert_eq!(parse_journal(&journal_name), Some(journal));
        let manifest = ManifestName { start: 41, shard: ShardId(3) };
        let manifest_name = name(layout.manifest(manifest)).expect("a name");
        assert_eq!(parse_manifest(&manifest_name), Some(manifest));
        let draft = temporary(&layout.manifest(manifest));
        assert!(is_draft(&name(draft).expect("a name")) && !is_draft(&manifest_name));
        for topic in [TopicId([7; 16]), TopicId([0xfb; 16])] {
            let partition = TopicPartition { topic, ..partition };
            let rescue = RescueFile { partition, start: 9 };
            let rescue_name = name(layout.rescued(rescue)).expect("a name");
            assert_eq!(parse_rescue(&rescue_name), Some(rescue), "{rescue_name}");
        }
        for ((cut, cleaning), log, index) in [
            ((0, 0), "00000000000000000345.log", "00000000000000000345.index"),
            ((3, 0), "00000000000000000345.3.log", "00000000000000000345.3.index"),
            ((0, 2), "00000000000000000345.0-2.log", "00000000000000000345.0-2.index"),
            (
                (u32::MAX, 0),
                "00000000000000000345.4294967295.log",
                "00000000000000000345.4294967295.index",
            ),
        ] {
            let generation = SegmentGeneration { cut, cleaning };
            let segment = SegmentId { partition, base: Offset(345), generation };
            assert_eq!(name(layout.segment(segment)).as_deref(), Some(log));
            assert_eq!(name(layout.index(segment)).as_deref(), Some(index));
            assert_eq!(parse_segment(partition, log), Some(segment));
            let parent = layout.segment(segment).parent().map(Path::to_path_buf);
            assert_eq!(parent, Some(layout.partition(partition)));
        }
        assert_eq!(name(layout.partition(partition)).as_deref(), Some("12"));
    }

    #[test]
    fn other_names_are_nobodys() {
        for name in ["s1-2.journal.tmp", "s01-2.journal", "s1.journal", "s-1-2.journal", "lost"] {
            assert_eq!(parse_journal(name), None, "{name}");
        }
        for name in ["1-s1.manifest.tmp", "1-s+1.manifest", "1-s70000.manifest", "s1.manifest", ""]
        {
            assert_eq!(parse_manifest(name), None, "{name}");
        }
        for name in [
            "345.log",
            "+0000000000000000345.log",
            "00000000000000000345.index",
            "00000000000000000345.0.log",
            "00000000000000000345.03.log",
            "00000000000000000345.4294967296.log",
            "00000000000000000345.3.4.log",
            "00000000000000000345.3-0.log",
            "00000000000000000345.0-0.log",
            "00000000000000000345.-4.log",
            "00000000000000000345..log",
        ] {
            assert_eq!(parse_segment(TopicPartition::METADATA, name), None, "{name}");
        }
    }
}
