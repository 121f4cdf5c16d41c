//! The files thread of a shard: creates, syncs, truncates and removes files and writes manifests,
//! with blocking calls, in the order asked. Each result goes to the shard's mailbox.
//!
//! Two more queues keep a roll and a barrier from waiting: one for allocations, one for the writes
//! to spare files.

use std::fs;
use std::io::{self, ErrorKind};
use std::mem;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use corelog_core::file::{JournalFile, ManifestName, SegmentId};
use corelog_core::id::TopicPartition;
use corelog_core::io::effect::{FileAction, FileEffect};
use corelog_core::log::{FileLease, Pages};
use corelog_mem::{Reserve, give_back_freed_slabs};
use corelog_os::SharedFd;
use corelog_os::aligned::AlignedBuf;
use corelog_os::file::{self, Access, Existence};
use corelog_os::lock::{LockError, Patience, lock_exclusive};
use corelog_os::memory::Memory;

use crate::error::{IoContext, RunError};
use crate::removed::Removed;
use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::storage::allocator::Allocator;
use crate::storage::detached::DetachedFiles;
use crate::storage::failure::outcome;
use crate::storage::file_system;
use crate::storage::kept::keep_records;
use crate::storage::layout::Layout;
use crate::storage::membership;
use crate::storage::prewrite::IdleDisk;
use crate::storage::quarantine;
use crate::storage::replace::{
    publish_draft, replace_file, sync_parent, write_draft, write_snapshot,
};
use crate::storage::segment_file;
use crate::storage::spares::Spares;
use crate::storage::spliced::PendingTruncations;
use crate::storage::start_marker;
use crate::storage::sweep::Sweeper;
use crate::storage::unsynced::UnsyncedFiles;
use crate::threads::bulk::BulkThread;
use crate::threads::pool::Queue;
use crate::threads::tail_growth::{TailGrowth, TailUse};

/// Only an earlier process can hold a lock on our files, and not for long.
const LOCK_PATIENCE: Patience = Patience { tries: 50, pause: Duration::from_millis(20) };

/// Between two megabytes when a journal file is filled that no commit waits for.
const PAUSE: Duration = Duration::from_millis(2);

/// The part of the memory that shards leave free: others may want it at once.
const KEPT_FREE: u64 = 16;

/// What a files thread works with.
pub(crate) struct FilesSetup {
    /// This start's manifest of the shard.
    pub(crate) manifest: ManifestName,
    pub(crate) layout: Layout,
    /// How many there are.
    pub(crate) shards: u16,
    pub(crate) journal_bytes: u64,
    pub(crate) tail_bytes: u64,
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) bulk: BulkThread,
    pub(crate) unsynced: Arc<UnsyncedFiles>,
    pub(crate) sweeper: Arc<Sweeper>,
    pub(crate) spares: Arc<Spares>,
    pub(crate) disk: Arc<Mutex<IdleDisk>>,
}

/// Gives a shard's files thread its commands. The files stay open until this is dropped and the
/// commands have run.
pub(crate) struct FilesThread {
    queue: Queue,
    allocations: Queue,
    pub(crate) spares: Arc<Spares>,
    shared: Arc<SharedWorker>,
}

struct SharedWorker {
    /// Never contended: the queue runs one command at a time.
    worker: Mutex<FilesWorker>,
    allocator: Allocator,
    /// Whether truncations, detached files or reserved slabs wait for the next measurement.
    wants_measures: AtomicBool,
}

impl FilesThread {
    /// Opens the shard's manifest.
    pub(super) fn new(setup: FilesSetup, queue: Queue) -> Result<FilesThread, RunError> {
        let layout = &setup.layout;
        let manifest = ManifestFile::open(&layout.manifest(setup.manifest))?;
        let root = file::open_directory(layout.root()).context("opening", layout.root())?;
        let (root, truncations) = (Arc::new(root), PendingTruncations::default());
        let (spares, allocations) = (setup.spares.clone(), queue.sibling());
        let (unsynced, mailbox) = (setup.unsynced.clone(), setup.mailbox.clone());
        let allocator = Allocator::new(layout.clone(), spares.clone(), unsynced, mailbox);
        let worker = FilesWorker {
            background: queue.sibling(),
            growth: TailGrowth::default(),
            manifest,
            root,
            has_journal: false,
            truncations,
            detached: DetachedFiles::default(),
            setup,
        };
        let (worker, wants_measures) = (Mutex::new(worker), AtomicBool::new(false));
        let shared = Arc::new(SharedWorker { worker, allocator, wants_measures });
        Ok(FilesThread { queue, allocations, spares, shared })
    }

    pub(crate) fn perform(&self, effect: FileEffect) {
        let FileAction::Allocate(allocation) = effect.action else {
            return self.send(move |worker| Some(worker.carry_out(effect)));
        };
        self.shared.allocator.add(effect.id, allocation);
        let shared = self.shared.clone();
        self.allocations.push(move || shared.allocator.run());
    }

    /// Asks how much disk and memory are free. Called by the shard.
    pub(crate) fn measure(&self, tail: TailUse) {
        let reserve = Reserve::of_this_thread().expect("a shard has a pool");
        self.send(move |worker| {
            worker.measure(&reserve, tail);
            None
        });
    }

    /// Whether [`measure`](Self::measure) must be called even while the shard is idle.
    pub(crate) fn wants_measures(&self) -> bool {
        self.shared.wants_measures.load(Ordering::Acquire) || self.spares.wants_measures()
    }

    fn send(
        &self,
        command: impl FnOnce(&mut FilesWorker) -> Option<MailboxMessage> + Send + 'static,
    ) {
        let shared = self.shared.clone();
        self.queue.push(move || {
            // No action overtakes an allocation.
            shared.allocator.run();
            let mut worker = shared.worker.lock().unwrap_or_else(PoisonError::into_inner);
            let reply = command(&mut worker);
            // Before the reply, which wakes the shard.
            let is_waiting = !worker.truncations.is_empty()
                || !worker.detached.is_empty()
                || worker.growth.has_reserve();
            shared.wants_measures.store(is_waiting, Ordering::Release);
            if let Some(reply) = reply {
                worker.setup.mailbox.send(reply);
            }
        });
    }
}

/// Opens a journal file for the shard's ring and locks it.
pub(crate) fn open_journal(layout: &Layout, journal: JournalFile) -> io::Result<SharedFd> {
    let path = layout.journal(journal);
    // Without O_DSYNC, the ring syncs the file after each commit.
    let access = if layout.syncs_each_file() { Access::WriteDirect } else { Access::WriteDurable };
    let file = file::open(&path, layout.access(access), Existence::Present)?;
    lock(&file)?;
    Ok(Arc::new(file))
}

fn lock(file: &OwnedFd) -> io::Result<()> {
    lock_exclusive(file, LOCK_PATIENCE).map_err(|error| match error {
        LockError::Held { .. } => ErrorKind::ResourceBusy.into(),
        LockError::Io(error) => error,
    })
}

struct FilesWorker {
    setup: FilesSetup,
    /// For the writes to spare files.
    background: Queue,
    manifest: ManifestFile,
    root: SharedFd,
    /// Whether a journal file was formatted.
    has_journal: bool,
    truncations: PendingTruncations,
    detached: DetachedFiles,
    growth: TailGrowth,
}

impl FilesWorker {
    fn measure(&mut self, reserve: &Reserve, tail: TailUse) {
        self.truncations.run(&self.setup.layout);
        self.detached.free_unread(&self.setup.sweeper);
        let free = file::free_bytes(&self.root);
        self.setup.spares.expire(*free.as_ref().unwrap_or(&0));
        if self.setup.spares.wants_measures() {
            let (spares, disk) = (self.setup.spares.clone(), self.setup.disk.clone());
            self.background.push(move || {
                spares.prepare();
                spares.prewrite(&disk);
            });
        }
        match free {
            Ok(bytes) => self.setup.mailbox.send(MailboxMessage::DiskFree(bytes)),
            Err(error) => tracing::warn!(%error, "cannot tell how much of the disk is free"),
        }
        if let Ok(found) = file_system::examine(&self.root, self.setup.spares.reclaimable()) {
            self.setup.mailbox.send(MailboxMessage::FileSystem(found));
        }
        // Where it is not told, limits are all there is.
        if let Ok(Memory { total, available }) = Memory::now() {
            let kept_free = total / KEPT_FREE;
            give_back_freed_slabs(available < 2 * kept_free);
            let spare = available.cast_signed() - kept_free.cast_signed();
            let each = spare / i64::from(self.setup.shards);
            let growth = self.growth.measure(reserve, tail, self.setup.tail_bytes, each);
            self.setup.mailbox.send(MailboxMessage::MemoryFree(growth));
        }
    }

    fn carry_out(&mut self, FileEffect { id, action }: FileEffect) -> MailboxMessage {
        let done = match action {
            FileAction::FormatJournal(slot) => match self.format_journal(slot) {
                Ok(file) => return MailboxMessage::JournalReady(id, slot, file),
                Err(error) => Err(error),
            },
            FileAction::EraseJournal(slot, bytes) => self.erase_journal(slot, bytes),
            FileAction::Barrier => self.setup.unsynced.sync(&self.root),
            FileAction::AppendManifest(bytes) => self.manifest.append(&bytes),
            FileAction::DraftManifest(at, bytes) => self.draft_manifest(at, &bytes).map(drop),
            FileAction::ReplaceManifest(at, bytes) => self.replace_manifest(at, &bytes),
            FileAction::Allocate(_) => unreachable!("allocations have their own queue"),
            FileAction::Truncate(segment, len) => self.truncate(segment, len),
            FileAction::TruncateRecords(segment, len) => {
                self.truncations.add(segment, len);
                self.truncations.run(&self.setup.layout);
                Ok(())
            }
            FileAction::KeepRecords(piece) => keep_records(&self.setup.layout, &piece),
            FileAction::WriteIndex(segment, pages) => self.write_index(segment, &pages),
            FileAction::RemoveSegment(segment) => self.remove_segment(segment, None),
            FileAction::DetachSegment(segment, lease) => self.remove_segment(segment, Some(lease)),
            FileAction::RemovePartition(partition) => self.remove_partition(partition),
            FileAction::Quarantine(change) => {
                self.setup.unsynced.add_quarantine(&change);
                quarantine::perform(change, &self.setup.layout, &self.setup.sweeper)
            }
            FileAction::WriteSnapshot(snapshot, bytes) => {
                write_snapshot(&self.setup.layout, snapshot, &bytes)
            }
            FileAction::MarkStart(marker) => start_marker::replace(&self.setup.layout, marker),
            FileAction::RemoveSnapshot(snapshot) => {
                self.setup.sweeper.discard(&self.setup.layout.snapshot(snapshot))
            }
            FileAction::WriteRegistration(bytes) => membership::write(&self.setup.layout, &bytes),
            FileAction::Rescue(file, bytes) => {
                replace_file(&self.setup.layout.rescued(file), &bytes)
            }
            FileAction::RemoveRescue(file) => {
                self.setup.sweeper.discard(&self.setup.layout.rescued(file))
            }
        };
        MailboxMessage::EffectDone(id, outcome(done))
    }

    fn format_journal(&mut self, slot: u16) -> io::Result<SharedFd> {
        // The first commits wait for the first file, and must not wait for the others.
        let pause = if mem::replace(&mut self.has_journal, true) { PAUSE } else { Duration::ZERO };
        let layout = &self.setup.layout;
        let journal = JournalFile { shard: self.setup.manifest.shard, slot };
        let path = layout.journal(journal);
        let file = file::open(&path, layout.access(Access::WriteDirect), Existence::Either)?;
        let filled = file::truncate(&file, 0)
            .and_then(|()| file::zero_fill(&file, self.setup.journal_bytes, pause))
            .and_then(|()| sync_parent(&path));
        drop(file);
        filled.and_then(|()| open_journal(layout, journal)).inspect_err(|_| {
            // Half a journal file is of no use and takes space.
            let _ = fs::remove_file(&path);
        })
    }

    fn erase_journal(&self, slot: u16, bytes: Range<u64>) -> io::Result<()> {
        let (layout, len) = (&self.setup.layout, bytes.end - bytes.start);
        let path = layout.journal(JournalFile { shard: self.setup.manifest.shard, slot });
        let file = file::open(&path, layout.access(Access::WriteDirect), Existence::Present)?;
        file::write_all_at(&file, &AlignedBuf::zeroed(len as usize)[..], bytes.start)?;
        file::sync_data(&file)?;
        self.setup.spares.erased_bytes.fetch_add(len, Ordering::Relaxed);
        Ok(())
    }

    fn draft_manifest(&self, at: u64, bytes: &[u8]) -> io::Result<OwnedFd> {
        write_draft(&self.setup.layout.manifest(self.setup.manifest), at, bytes)
    }

    fn replace_manifest(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let draft = self.draft_manifest(at, bytes)?;
        lock(&draft)?;
        publish_draft(&self.setup.layout.manifest(self.setup.manifest), &draft)?;
        self.manifest = ManifestFile { file: draft, end: at + bytes.len() as u64 };
        Ok(())
    }

    fn write_index(&self, segment: SegmentId, pages: &Pages) -> io::Result<()> {
        let path = self.setup.layout.index(segment);
        let file = match file::open(&path, Access::Write, Existence::Present) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.setup.unsynced.add_name(segment);
                file::open(&path, Access::Write, Existence::Either)?
            }
            file => file?,
        };
        file::write_all_at(&file, &pages.bytes, pages.at)?;
        self.setup.unsynced.add_index(segment, Arc::new(file));
        Ok(())
    }

    fn truncate(&self, segment: SegmentId, len: u64) -> io::Result<()> {
        let path = self.setup.layout.segment(segment);
        let file = Arc::new(file::open(&path, Access::Write, Existence::Present)?);
        segment_file::reaches(&file, len)?;
        file::truncate(&file, len)?;
        self.setup.spares.note_closed(segment);
        self.setup.unsynced.add(segment, file);
        Ok(())
    }

    /// `lease` is that of a file that is still being read.
    fn remove_segment(&mut self, segment: SegmentId, lease: Option<FileLease>) -> io::Result<()> {
        self.setup.bulk.forget(Removed::Segment(segment));
        self.setup.unsynced.add_removal(segment.partition);
        self.truncations.forget(Removed::Segment(segment));
        self.setup.spares.note_closed(segment);
        if let Some(lease) = lease {
            self.detached.add(&self.setup.layout.segment(segment), lease, &self.setup.sweeper)?;
        } else if self.setup.spares.keep(segment)? {
            let spares = self.setup.spares.clone();
            self.background.push(move || spares.prepare());
        }
        self.setup.sweeper.discard_segment(&self.setup.layout, segment)
    }

    fn remove_partition(&mut self, partition: TopicPartition) -> io::Result<()> {
        self.setup.bulk.forget(Removed::Partition(partition));
        self.setup.unsynced.add_removal(partition);
        self.truncations.forget(Removed::Partition(partition));
        self.setup.spares.forget(partition);
        let FilesSetup { layout, sweeper, .. } = &self.setup;
        sweeper.discard(&layout.partition(partition))?;
        // The topic's own directory goes with its last partition, which may be another shard's.
        let _ = fs::remove_dir(layout.topic(partition.topic));
        Ok(())
    }
}

/// This shard's manifest, locked: records that are whole, up to `end`.
struct ManifestFile {
    file: OwnedFd,
    end: u64,
}

impl ManifestFile {
    /// The one that recovery has written.
    fn open(path: &Path) -> Result<ManifestFile, RunError> {
        let file = file::open(path, Access::Write, Existence::Present).context("opening", path)?;
        lock(&file).context("locking", path)?;
        let end = file::size(&file).context("measuring", path)?;
        Ok(ManifestFile { file, end })
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let written = file::write_all_at(&self.file, bytes, self.end);
        match written.and_then(|()| file::sync_data(&self.file)) {
            Ok(()) => {
                self.end += bytes.len() as u64;
                Ok(())
            }
            Err(error) => {
                // What was written in part is no record; the next one goes to its place.
                let _ = file::truncate(&self.file, self.end);
                Err(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::io::event::Failure;
    use corelog_os::file::SyncFailed;

    use super::*;
    use crate::storage::failure::failure;

    #[test]
    fn only_a_write_finds_the_disk_full() {
        const EINVAL: i32 = 22;
        // One takes no byte, the other takes any and cannot be synced.
        let rows = [("/dev/full", Failure::Full), ("/dev/null", Failure::Io(EINVAL))];
        for (path, expected) in rows {
            let file = file::open(Path::new(path), Access::Write, Existence::Present);
            let mut manifest = ManifestFile { file: file.expect("open"), end: 0 };
            let error = manifest.append(b"record").expect_err(path);
            assert_eq!((failure(&error), manifest.end), (expected, 0), "{path}");
            assert_eq!(SyncFailed::of(&error).is_some(), expected != Failure::Full, "{path}");
        }
    }
}
