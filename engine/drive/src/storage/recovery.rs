//! Carries out what recovery wants, with plain blocking calls on a few threads: no shard runs yet.

use std::collections::HashMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;

use bytes::Bytes;
use corelog_core::boot::effect::{BootAnswer, BootEffect, BootStep};
use corelog_core::boot::{Boot, BootPlan, Recovered, Salvage};
use corelog_core::file::{EntryFile, ManifestName, SegmentId, SnapshotId};
use corelog_core::id::{TopicId, TopicPartition};
use corelog_core::io::event::Failure;
use corelog_os::aligned::AlignedBuf;
use corelog_os::file::{self, Access, Existence};
use corelog_os::lock::{LockError, lock_exclusive};
use corelog_os::pagecache;

use crate::error::{IoContext, RunError};
use crate::storage::aligned::{aligned_len, into_bytes};
use crate::storage::boot_barrier::BootBarrier;
use crate::storage::directory::{DataDirectory, WRITE_PATIENCE};
use crate::storage::failure::failure;
use crate::storage::kept::Damaged;
use crate::storage::layout::{self, Layout};
use crate::storage::read_files::ReadFiles;
use crate::storage::replace::{
    publish_draft, replace_file, sync_parent, write_draft, write_snapshot,
};
use crate::storage::segment_file;
use crate::storage::start_marker;
use crate::storage::sweep::Sweeper;

/// Threads that carry out a batch. More than cores: they wait for the disk.
const THREADS: usize = 8;

/// Recovers the directory. `None` if it has damage that needs a salvage.
pub(crate) fn recover(
    directory: &mut DataDirectory,
    plan: BootPlan,
) -> Result<Option<Recovered>, RunError> {
    let DataDirectory { layout, sweeper, .. } = &*directory;
    outwait_dead_writers(layout)?;
    remove_drafts(&layout.manifests())?;
    remove_drafts(&layout.partition(TopicPartition::METADATA))?;
    let barrier = BootBarrier::begin(layout).context("syncing", layout.root())?;
    // What the directory's shards will have for their logs.
    let shards = plan.shards_in_directory() as u64;
    let read = ReadFiles::new(plan.limits.tail_bytes.saturating_mul(shards));
    let (kept, may_salvage) =
        (Damaged::new(layout, plan.start), matches!(plan.salvage, Salvage::Possible));
    let files = RecoveryFiles { layout, kept, sweeper, barrier, read, is_new: Mutex::default() };
    let mut boot = Boot::new(plan);
    let mut answers = Vec::new();
    let mut begun = false;
    loop {
        match boot.step(answers) {
            BootStep::Perform(effects) => {
                if !begun && effects.iter().any(BootEffect::changes) {
                    directory.begin()?;
                    begun = true;
                }
                answers = files.perform(&effects);
            }
            BootStep::Ready(recovered) => {
                directory.settle()?;
                directory.note_salvage(&recovered.report)?;
                return Ok(Some(*recovered));
            }
            BootStep::Refuse(refusal) if may_salvage && refusal.is_damage() => {
                directory.damage.push(RunError::Refused(refusal));
                return Ok(None);
            }
            BootStep::Refuse(refusal) => return Err(RunError::Refused(refusal)),
        }
    }
}

/// After `kill -9` writes in flight outlive their process, and the lock on their descriptor with
/// them.
fn outwait_dead_writers(layout: &Layout) -> Result<(), RunError> {
    for directory in [layout.journals(), layout.manifests()] {
        for name in file::names(&directory).context("reading", &directory)? {
            let path = directory.join(name);
            let file = file::open(&path, Access::Write, Existence::Present);
            match lock_exclusive(file.context("opening", &path)?, WRITE_PATIENCE) {
                Ok(()) => {}
                Err(LockError::Held { .. }) => return Err(RunError::StillWriting { path }),
                Err(LockError::Io(error)) => return Err(error).context("locking", path),
            }
        }
    }
    Ok(())
}

/// Removes what an earlier process was about to put into a manifest's or a snapshot's place.
fn remove_drafts(directory: &Path) -> Result<(), RunError> {
    for name in names_if_any(directory).context("reading", directory)? {
        if layout::is_draft(&name) {
            let path = directory.join(name);
            fs::remove_file(&path).context("removing", path)?;
        }
    }
    Ok(())
}

struct RecoveryFiles<'a> {
    layout: &'a Layout,
    sweeper: &'a Sweeper,
    kept: Damaged<'a>,
    barrier: BootBarrier<'a>,
    read: ReadFiles,
    /// Of the segments that were written to, whether this start has made their files.
    is_new: Mutex<HashMap<SegmentId, bool>>,
}

impl RecoveryFiles<'_> {
    /// Carries out a batch in any order; answers in the order asked.
    fn perform(&self, effects: &[BootEffect]) -> Vec<BootAnswer> {
        if let [only] = effects {
            return vec![self.answer(only)];
        }
        let next = AtomicUsize::new(0);
        let answers = Mutex::new(Vec::with_capacity(effects.len()));
        let work = || {
            loop {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let Some(effect) = effects.get(index) else { return };
                let answer = self.answer(effect);
                answers.lock().unwrap_or_else(PoisonError::into_inner).push((index, answer));
            }
        };
        thread::scope(|scope| {
            for _ in 1..effects.len().min(THREADS) {
                scope.spawn(work);
            }
            work();
        });
        let mut answers = answers.into_inner().unwrap_or_else(PoisonError::into_inner);
        answers.sort_unstable_by_key(|(index, _)| *index);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    fn answer(&self, effect: &BootEffect) -> BootAnswer {
        let answer = match effect {
            BootEffect::ListFiles => self.list_files(),
            BootEffect::ListTopics => self.list_topics().map(BootAnswer::Topics),
            BootEffect::ListPartitions(topic) => {
                self.list_partitions(*topic).map(BootAnswer::Partitions)
            }
            BootEffect::ListSegments(partition) => {
                self.list_segments(*partition).map(BootAnswer::Segments)
            }
            BootEffect::ListStartMarkers(partition) => start_marker::list(self.layout, *partition)
                .map(|all| BootAnswer::Segments(all.into_iter().map(|it| (it, 0)).collect())),
            BootEffect::ListSnapshots => self.list_snapshots().map(BootAnswer::Snapshots),
            BootEffect::ReadSnapshot(id) => {
                fs::read(self.layout.snapshot(*id)).map(|bytes| BootAnswer::Bytes(bytes.into()))
            }
            BootEffect::ReadManifest(name) => self.read_manifest(*name).map(BootAnswer::Bytes),
            BootEffect::ReadEntries(file, at, len) => {
                self.read_entries(*file, *at, *len).map(BootAnswer::Bytes)
            }
            BootEffect::ReadSegment(segment, at, len) => {
                self.read_segment(*segment, *at, *len).map(BootAnswer::Bytes)
            }
            other => {
                self.change(other).inspect(|()| self.barrier.add(other)).map(|()| BootAnswer::Done)
            }
        };
        answer.unwrap_or_else(|error| match failure(&error) {
            Failure::Full => BootAnswer::Full(error.to_string()),
            Failure::Missing
            | Failure::Short
            | Failure::Lost
            | Failure::Offline
            | Failure::Io(_) => BootAnswer::Failed(error.to_string()),
        })
    }

    fn change(&self, effect: &BootEffect) -> io::Result<()> {
        match effect {
            BootEffect::WriteSegment(segment, at, bytes) => self.write(*segment, *at, bytes),
            BootEffect::Truncate(segment, len) => {
                let path = self.layout.segment(*segment);
                let file = file::open(&path, Access::Write, Existence::Present)?;
                segment_file::reaches(&file, *len)?;
                file::truncate(file, *len)
            }
            BootEffect::RemoveSegment(segment) => {
                self.sweeper.discard_segment(self.layout, *segment)
            }
            BootEffect::OrphanSegment(segment) => self.orphan_segment(*segment),
            BootEffect::Keep(kept) => self.kept.keep(kept),
            BootEffect::WriteSnapshot(id, bytes) => write_snapshot(self.layout, *id, bytes),
            BootEffect::Barrier => self.barrier.sync(),
            BootEffect::DraftManifest(name, at, bytes) => {
                write_draft(&self.layout.manifest(*name), *at, bytes).map(drop)
            }
            BootEffect::ReplaceManifest(name, at, bytes) => {
                let path = self.layout.manifest(*name);
                publish_draft(&path, &write_draft(&path, *at, bytes)?)
            }
            BootEffect::RemoveManifest(name) => remove_durably(&self.layout.manifest(*name)),
            BootEffect::Rescue(file, bytes) => replace_file(&self.layout.rescued(*file), bytes),
            BootEffect::RemoveRescue(file) => remove_durably(&self.layout.rescued(*file)),
            BootEffect::RemoveJournal(journal) => remove_durably(&self.layout.journal(*journal)),
            BootEffect::RemoveTopic(topic) => self.sweeper.discard(&self.layout.topic(*topic)),
            BootEffect::Orphan(topic) => {
                self.orphan(&self.layout.topic(*topic), &topic.to_string())
            }
            BootEffect::RemovePartition(partition) => {
                self.sweeper.discard(&self.layout.partition(*partition))
            }
            BootEffect::OrphanPartition(partition) => {
                let name = format!("{}-{}", partition.topic, partition.index.0);
                self.orphan(&self.layout.partition(*partition), &name)
            }
            BootEffect::ListFiles
            | BootEffect::ListPartitions(_)
            | BootEffect::ListTopics
            | BootEffect::ListSnapshots
            | BootEffect::ReadSnapshot(_)
            | BootEffect::ListSegments(_)
            | BootEffect::ListStartMarkers(_)
            | BootEffect::ReadManifest(_)
            | BootEffect::ReadEntries(..)
            | BootEffect::ReadSegment(..) => Ok(()),
        }
    }

    fn list_files(&self) -> io::Result<BootAnswer> {
        let mut journals = Vec::new();
        for name in text_names(&self.layout.journals())? {
            if let Some(journal) = layout::parse_journal(&name) {
                journals.push((journal, fs::metadata(self.layout.journal(journal))?.len()));
            }
        }
        let manifests = text_names(&self.layout.manifests())?;
        let manifests = manifests.iter().filter_map(|name| layout::parse_manifest(name)).collect();
        let mut rescues = Vec::new();
        for name in text_names(&self.layout.rescue())? {
            if let Some(rescue) = layout::parse_rescue(&name) {
                rescues.push((rescue, fs::metadata(self.layout.rescued(rescue))?.len()));
            }
        }
        Ok(BootAnswer::Files { journals, manifests, rescues })
    }

    fn list_topics(&self) -> io::Result<Vec<TopicId>> {
        let names = text_names(&self.layout.topics())?;
        Ok(names.iter().filter_map(|name| TopicId::parse(name)).collect())
    }

    fn list_partitions(&self, topic: TopicId) -> io::Result<Vec<TopicPartition>> {
        let names = text_names(&self.layout.topic(topic))?;
        Ok(names.iter().filter_map(|name| layout::parse_partition(topic, name)).collect())
    }

    fn list_segments(&self, partition: TopicPartition) -> io::Result<Vec<(SegmentId, u64)>> {
        let names = names_if_any(&self.layout.partition(partition))?;
        let mut segments = Vec::new();
        for segment in names.iter().filter_map(|name| layout::parse_segment(partition, name)) {
            segments.push((segment, fs::metadata(self.layout.segment(segment))?.len()));
        }
        // Of generations the names are in another order.
        segments.sort_unstable();
        Ok(segments)
    }

    fn list_snapshots(&self) -> io::Result<Vec<SnapshotId>> {
        let names = names_if_any(&self.layout.partition(TopicPartition::METADATA))?;
        Ok(names.iter().filter_map(|name| SnapshotId::parse(name)).collect())
    }

    fn read_manifest(&self, name: ManifestName) -> io::Result<Bytes> {
        fs::read(self.layout.manifest(name)).map(Bytes::from)
    }

    /// After a failed writeback the page cache has clean pages whose bytes the device lacks.
    fn open_to_read(&self, path: &Path, access: Access) -> io::Result<OwnedFd> {
        let file = file::open(path, self.layout.access(access), Existence::Present)?;
        if self.layout.is_buffered() {
            pagecache::evict(&file)?;
        }
        Ok(file)
    }

    fn read_entries(&self, name: EntryFile, at: u64, len: u64) -> io::Result<Bytes> {
        if let Some(bytes) = self.read.get(name, at, len) {
            return Ok(bytes);
        }
        let path = self.layout.entries(name);
        let file = self.open_to_read(&path, Access::ReadDirect)?;
        let mut buffer = AlignedBuf::zeroed(aligned_len(0, len as usize));
        let count = file::read_at(file, &mut buffer, at)?;
        let bytes = into_bytes(buffer, 0..count.min(len as usize));
        if at == 0 {
            self.read.keep(name, &bytes);
        }
        Ok(bytes)
    }

    fn read_segment(&self, segment: SegmentId, at: u64, len: u32) -> io::Result<Bytes> {
        let file = self.open_to_read(&self.layout.segment(segment), Access::Read)?;
        let mut bytes = vec![0; len as usize];
        let count = file::read_at(file, &mut bytes, at)?;
        bytes.truncate(count);
        Ok(Bytes::from(bytes))
    }

    fn write(&self, segment: SegmentId, at: u64, bytes: &[u8]) -> io::Result<()> {
        // The writes of a batch come in any order, so that any of them may be the one that makes
        // the file: recovery has looked at what there is. Its barrier covers names.
        let mut known = self.is_new.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new =
            *known.entry(segment).or_insert_with(|| !self.layout.segment(segment).exists());
        drop(known);
        // The barrier writes thousands of new files far faster than one by one. A bad block of an
        // old one is found here, and concerns only its partition. A barrier that opens each file
        // again may miss a failed writeback.
        let is_deferred = is_new && !self.layout.syncs_each_file();
        let access = if is_deferred { Access::Write } else { Access::WriteDirect };
        let (file, _) = segment_file::open_or_make(self.layout, segment, access);
        file::write_all_at(file?, bytes, at)
    }

    /// Moves a file or directory away, beside what earlier starts have moved.
    fn orphan(&self, path: &Path, name: &str) -> io::Result<()> {
        let orphans = self.layout.orphans();
        let numbered = (1..).map(|number| orphans.join(format!("{name}.{number}")));
        let mut places = std::iter::once(orphans.join(name)).chain(numbered);
        let Some(place) = places.find(|place| !place.exists()) else { return Ok(()) };
        fs::rename(path, place)
    }

    fn orphan_segment(&self, segment: SegmentId) -> io::Result<()> {
        if super::segment_file::is_blank(self.layout, segment).unwrap_or(false) {
            return self.sweeper.discard_segment(self.layout, segment);
        }
        let TopicPartition { topic, index } = segment.partition;
        let name = format!("{topic}-{}-{}.log", index.0, segment.name());
        self.orphan(&self.layout.segment(segment), &name)?;
        self.sweeper.discard(&self.layout.index(segment))
    }
}

fn remove_durably(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => sync_parent(path),
    }
}

/// The names in a directory that we could have given: the others are nobody's.
fn text_names(directory: &Path) -> io::Result<Vec<String>> {
    Ok(file::names(directory)?.into_iter().filter_map(|name| name.into_string().ok()).collect())
}

/// The same of a directory that need not be there.
fn names_if_any(directory: &Path) -> io::Result<Vec<String>> {
    match text_names(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        names => names,
    }
}
