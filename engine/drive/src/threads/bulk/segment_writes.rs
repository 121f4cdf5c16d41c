//! Segment writes: whole blocks, O_DIRECT, several pieces in one operation.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use corelog_core::file::SegmentId;
use corelog_core::id::{EffectId, Instant};
use corelog_core::io::effect::{Durability, WriteJournal, WriteSegment};
use corelog_core::io::event::{Failure, Outcome};
use corelog_mem::{BLOCK, SlabSlice};
use corelog_os::SharedFd;
use corelog_os::extents::Device;
use corelog_os::file::{self, Status};
use corelog_os::ring::{Op, Ring};

use super::BulkOp;
use super::flush_groups::FlushGroups;
use super::overwrites::{Overwrite, Overwrites};
use crate::clock::Clock;
use crate::removed::Removed;
use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::storage::aligned::block_start;
use crate::storage::failure::{NOT_WHOLE, failure};
use crate::storage::fd_cache::FdCache;
use crate::storage::layout::Layout;
use crate::storage::segment_file;
use crate::storage::shared_flush::SharedCommit;
use crate::storage::unsynced::{Names, UnsyncedFiles};

/// The kernel takes no more pieces in one call.
const MAX_PIECES: usize = 1024;

/// Writing counts as paused when no write was started for so long.
const PAUSE_MS: u64 = 100;

/// A write in flight, and the pieces that are not written yet.
pub(super) struct SegmentWrite {
    id: EffectId,
    segment: SegmentId,
    file: SharedFd,
    at: u64,
    pieces: VecDeque<SlabSlice>,
    /// Bytes of the pieces that the kernel has now.
    submitted: usize,
    /// What there is to do once all pieces are written.
    then: Then,
    /// Bytes that the file had before, if it had no holes; else 0.
    dense: u64,
    /// Set while the write is to share a flush.
    overwrite: Option<Overwrite>,
}

/// What follows the last piece of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Then {
    /// The next barrier makes it durable.
    Report,
    /// A sync of the file, after the one that is under way.
    Sync,
    /// That is under way.
    Synced,
    /// Nothing: the write is its own sync (RWF_DSYNC), which needs no kernel worker. It is within
    /// the preallocated size: before Linux 6.7 ext4 may lose a size that such a write has extended.
    Durable,
    /// The flush that the write shares with its commit.
    Share,
}

/// All segment writes of a shard.
pub(super) struct SegmentWrites {
    layout: Layout,
    mailbox: Arc<Mailbox>,
    unsynced: Arc<UnsyncedFiles>,
    files: FdCache<SegmentId>,
    in_flight: Vec<(EffectId, SegmentId, Durability)>,
    /// Whether the mailbox has a result that the shard can act on.
    needs_wake: bool,
    /// Segments that are being synced, each with the writes that wait for a sync of their own. One
    /// at a time: of two syncs of a descriptor only one is told of a failure.
    syncing: BTreeMap<SegmentId, VecDeque<SegmentWrite>>,
    groups: FlushGroups,
    overwrites: Overwrites,
    /// When a write was last started.
    started: Instant,
    clock: Clock,
}

impl SegmentWrites {
    pub(super) fn new(
        layout: Layout,
        mailbox: Arc<Mailbox>,
        unsynced: Arc<UnsyncedFiles>,
        clock: Clock,
        open_files: usize,
    ) -> SegmentWrites {
        let (files, in_flight, syncing) = (FdCache::new(open_files), Vec::new(), BTreeMap::new());
        let (started, needs_wake) = (Instant(0), false);
        SegmentWrites {
            layout,
            mailbox,
            unsynced,
            files,
            in_flight,
            needs_wake,
            syncing,
            groups: FlushGroups::default(),
            overwrites: Overwrites::default(),
            started,
            clock,
        }
    }

    /// Whether segments are being written, or were a moment ago.
    pub(super) fn is_busy(&self, now: Instant) -> bool {
        !self.in_flight.is_empty() || now < self.started.plus_ms(PAUSE_MS)
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.len() + usize::from(!self.groups.is_empty())
    }

    pub(super) fn is_writing(&self, removed: Removed) -> bool {
        self.in_flight.iter().any(|(_, segment, _)| removed.covers(*segment))
    }

    pub(super) fn forget(&mut self, removed: Removed) {
        self.files.forget(|segment| removed.covers(segment));
        self.overwrites.forget(removed);
    }

    /// Writes commits and their runs. Runs over written blocks share the flush of the commits.
    pub(super) fn commit(
        &mut self,
        commits: Vec<SharedCommit>,
        runs: Vec<WriteSegment>,
        ring: &mut Ring<BulkOp>,
    ) {
        let mut ids: Vec<_> = commits.iter().map(|(write, _)| write.id).collect();
        let device = commits[0].1.device;
        ids.extend(runs.into_iter().filter_map(|run| self.start_on(run, Some(device), ring)));
        self.groups.begin(ids, commits.iter().map(|(_, journal)| journal.file.clone()).collect());
        for (WriteJournal { id, at, bytes, .. }, journal) in commits {
            let purpose = BulkOp::Commit(id, bytes.len());
            ring.submit(Op::Write { file: journal.file, at, from: bytes }, purpose);
        }
    }

    pub(super) fn commit_written(&mut self, id: EffectId, outcome: Outcome) {
        let is_written = matches!(outcome, Outcome::Done);
        self.groups.write_ended(id, is_written);
        if !is_written {
            self.report(id, outcome);
        }
    }

    /// Starts the next shared flush, if one is due.
    pub(super) fn flush(&mut self, ring: &mut Ring<BulkOp>) {
        for file in self.groups.next_round() {
            ring.submit(Op::SyncData { file }, BulkOp::Sync);
        }
    }

    /// A sync of a shared flush has ended.
    pub(super) fn synced(&mut self, result: &io::Result<u32>) {
        if let Err(error) = result {
            let path = self.layout.root().display();
            tracing::error!(%error, %path, "cannot sync a commit and its segments");
        }
        let (mut writes, is_durable) = self.groups.sync_ended(result.is_ok());
        // Runs come before their commit: a failed sync of theirs fails the directory.
        writes.sort_unstable();
        self.in_flight.retain(|(id, ..)| !writes.contains(id));
        for id in writes {
            self.needs_wake = true;
            self.report(
                id,
                if is_durable { Outcome::Done } else { Outcome::Failed(Failure::Lost) },
            );
        }
    }

    pub(super) fn start(&mut self, write: WriteSegment, ring: &mut Ring<BulkOp>) {
        self.start_on(write, None, ring);
    }

    /// `flushed` is the device of a shared flush. Returns the write's id if it shares that.
    fn start_on(
        &mut self,
        write: WriteSegment,
        flushed: Option<Device>,
        ring: &mut Ring<BulkOp>,
    ) -> Option<EffectId> {
        let WriteSegment { id, segment, at, bytes, durability, reach } = write;
        let opened = self.open(segment, reach, durability);
        match opened.and_then(|file| Ok((segment_file::status_from(&file, reach)?, file))) {
            Ok((Status { size, allocated, .. }, file)) => {
                self.in_flight.push((id, segment, durability));
                self.started = self.clock.instant();
                let end = at + bytes.iter().map(|piece| piece.len() as u64).sum::<u64>();
                let pieces = bytes.into();
                let overwrite = flushed.and_then(|device| {
                    self.overwrites.classify((id, segment), (&file, size), at..end, device)
                });
                let then = match durability {
                    _ if overwrite.is_some() => Then::Share,
                    _ if self.overwrites.awaits(id, segment) => Then::Sync,
                    // A descriptor that the barrier opens may miss a failed writeback.
                    _ if self.layout.syncs_each_file() && self.layout.is_buffered() => Then::Sync,
                    Durability::AtBarrier => Then::Report,
                    Durability::Durable(_) if self.layout.syncs_each_file() => Then::Sync,
                    Durability::Durable(_) => match self.syncing.entry(segment) {
                        // A buffered write's ENOSPC must be told from that of its sync.
                        Entry::Vacant(free) if end <= size && !self.layout.is_buffered() => {
                            free.insert(VecDeque::new());
                            Then::Durable
                        }
                        _ => Then::Sync,
                    },
                };
                let dense = if allocated >= reach { reach } else { 0 };
                let write = SegmentWrite {
                    id,
                    segment,
                    file,
                    at,
                    pieces,
                    submitted: 0,
                    then,
                    dense,
                    overwrite,
                };
                submit(write, ring);
                overwrite.map(|_| id)
            }
            Err(error) => {
                self.files.forget(|open| open == segment);
                self.report(id, Outcome::Failed(failure(&error)));
                None
            }
        }
    }

    /// One operation of a write has ended: the whole write, or a part of it.
    pub(super) fn complete(
        &mut self,
        mut write: SegmentWrite,
        result: io::Result<u32>,
        ring: &mut Ring<BulkOp>,
    ) {
        let outcome = match (write.then, result) {
            (Then::Synced, Ok(_)) => {
                self.overwrites.synced(write.id, write.segment);
                Outcome::Done
            }
            (Then::Synced, Err(error)) => self.lost(write.segment, &error),
            (Then::Durable | Then::Share, Err(error)) if failure(&error) == Failure::Full => {
                // The core writes all blocks again. Should the error be that of a writeback, then
                // the next barrier reports it too, as a sync of the file system.
                self.unsynced.add_name(write.segment);
                Outcome::Failed(Failure::Full)
            }
            (Then::Durable | Then::Share, Err(error)) if !is_refusal(&error) => {
                self.lost(write.segment, &error)
            }
            (_, Err(error)) => Outcome::Failed(failure(&error)),
            (then, Ok(count)) => {
                match write.advance(count as usize).and_then(|()| write.check(count)) {
                    Ok(()) if !write.pieces.is_empty() => return submit(write, ring),
                    Ok(()) if then == Then::Sync => return self.sync(write, ring),
                    Ok(()) if matches!(then, Then::Durable | Then::Share) => Outcome::Done,
                    Ok(()) => {
                        self.unsynced.add(write.segment, write.file.clone());
                        Outcome::Done
                    }
                    Err(failure) => Outcome::Failed(failure),
                }
            }
        };
        if let Some(blocks) = write.overwrite.take() {
            let is_written = matches!(outcome, Outcome::Done);
            let is_in_place = is_written && blocks.is_in_place(&write.file);
            self.groups.write_ended(write.id, is_in_place);
            if is_in_place {
                return;
            } else if is_written {
                return self.sync(write, ring);
            }
        }
        self.end(&write, outcome);
        if matches!(write.then, Then::Synced | Then::Durable) {
            self.sync_next(write.segment, ring);
        }
    }

    /// After a failed sync the kernel may have dropped any dirty page. The outcome has no errno.
    fn lost(&self, segment: SegmentId, error: &io::Error) -> Outcome {
        let path = self.layout.segment(segment);
        tracing::error!(%error, path = %path.display(), "cannot write and sync a segment");
        Outcome::Failed(Failure::Lost)
    }

    /// Syncs the file of a write that is whole, once no other sync of it is under way.
    fn sync(&mut self, write: SegmentWrite, ring: &mut Ring<BulkOp>) {
        match self.syncing.entry(write.segment) {
            Entry::Occupied(waiting) => waiting.into_mut().push_back(write),
            Entry::Vacant(free) => {
                free.insert(VecDeque::new());
                submit_sync(write, ring);
            }
        }
    }

    fn sync_next(&mut self, segment: SegmentId, ring: &mut Ring<BulkOp>) {
        match self.syncing.get_mut(&segment).and_then(VecDeque::pop_front) {
            Some(next) => submit_sync(next, ring),
            None => drop(self.syncing.remove(&segment)),
        }
    }

    fn end(&mut self, write: &SegmentWrite, outcome: Outcome) {
        let at = self.in_flight.iter().position(|(id, ..)| *id == write.id);
        let (.., durability) = self.in_flight.swap_remove(at.expect("the write is in flight"));
        self.needs_wake |= !self.is_commit_incomplete(durability);
        if matches!(outcome, Outcome::Failed(_)) {
            self.files.forget(|segment| segment == write.segment);
        }
        self.report(write.id, outcome);
    }

    /// Whether the commit of a write still waits for others. The last of those wakes the shard.
    fn is_commit_incomplete(&self, durability: Durability) -> bool {
        let Durability::Durable(commit) = durability else { return false };
        let mut others = self.in_flight.iter();
        others.any(|(.., other)| matches!(other, Durability::Durable(seq) if *seq <= commit))
    }

    /// Results are only pushed to the mailbox, so that one wake-up covers them all.
    pub(super) fn wake_shard(&mut self) {
        if std::mem::take(&mut self.needs_wake) {
            self.mailbox.wake();
        }
    }

    fn report(&mut self, id: EffectId, outcome: Outcome) {
        self.needs_wake |= matches!(outcome, Outcome::Failed(_));
        self.mailbox.push(MailboxMessage::EffectDone(id, outcome));
    }

    /// Opens a segment, or makes it when it need not have any bytes. What is durable at once has
    /// its file already.
    fn open(
        &mut self,
        segment: SegmentId,
        reach: u64,
        durability: Durability,
    ) -> io::Result<SharedFd> {
        if let Some(file) = self.files.get(segment) {
            return Ok(file);
        }
        let (file, names) = match durability {
            Durability::AtBarrier => segment_file::open(&self.layout, segment, reach),
            Durability::Durable(_) => {
                (segment_file::open_present(&self.layout, segment), Names::Same)
            }
        };
        if names == Names::Changed {
            self.unsynced.add_name(segment);
        }
        let file = Arc::new(file?);
        self.files.insert(segment, file.clone());
        Ok(file)
    }
}

impl SegmentWrite {
    /// Fails if the file was truncated between the size check and the write of `count` bytes.
    fn check(&self, count: u32) -> Result<(), Failure> {
        // The search for a hole takes the inode's lock, so the count of blocks comes first.
        let is_whole =
            |status: Status| status.allocated >= block_start(self.dense) + u64::from(count);
        if self.dense == 0 || file::status(&self.file).is_ok_and(is_whole) {
            return Ok(());
        }
        let added = block_start(self.dense)..self.at;
        segment_file::check_extension(&self.file, added).map_err(|error| failure(&error))
    }

    /// Removes what the kernel has written. The rest must start at a block boundary.
    fn advance(&mut self, count: usize) -> Result<(), Failure> {
        let aligned = count.is_multiple_of(BLOCK);
        if count == 0 || count > self.submitted || (count < self.submitted && !aligned) {
            return Err(NOT_WHOLE);
        }
        self.at += count as u64;
        let mut left = count;
        while let Some(piece) = self.pieces.pop_front() {
            if piece.len() > left {
                self.pieces.push_front(piece.slice(left..piece.len()));
                break;
            }
            left -= piece.len();
        }
        Ok(())
    }
}

/// Whether the kernel has refused a write before any I/O. Another error may be that of its sync.
fn is_refusal(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, InvalidInput, PermissionDenied};
    matches!(error.kind(), FileTooLarge | InvalidInput | PermissionDenied)
}

fn submit(mut write: SegmentWrite, ring: &mut Ring<BulkOp>) {
    let from: Vec<_> = write.pieces.iter().take(MAX_PIECES).cloned().collect();
    write.submitted = from.iter().map(|piece| piece.len()).sum();
    let syncs = write.then == Then::Durable;
    let op = Op::WriteVectored { file: write.file.clone(), at: write.at, from, syncs };
    ring.submit(op, BulkOp::Write(write));
}

fn submit_sync(mut write: SegmentWrite, ring: &mut Ring<BulkOp>) {
    write.then = Then::Synced;
    ring.submit(Op::SyncData { file: write.file.clone() }, BulkOp::Write(write));
}

#[cfg(test)]
mod tests;
