//! Segment writes: whole blocks, O_DIRECT, several pieces in one operation.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use corelog_core::file::SegmentId;
use corelog_core::id::{EffectId, Instant};
use corelog_core::io::effect::{Durability, WriteSegment};
use corelog_core::io::event::{Failure, Outcome};
use corelog_mem::{BLOCK, SlabSlice};
use corelog_os::SharedFd;
use corelog_os::file::{self, Status};
use corelog_os::ring::{Op, Ring};

use super::BulkOp;
use crate::clock::Clock;
use crate::removed::Removed;
use crate::runtime::mailbox::{Mailbox, MailboxMessage};
use crate::storage::aligned::block_start;
use crate::storage::failure::{NOT_WHOLE, failure};
use crate::storage::fd_cache::FdCache;
use crate::storage::layout::Layout;
use crate::storage::segment_file;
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
            started,
            clock,
        }
    }

    /// Whether segments are being written, or were a moment ago.
    pub(super) fn is_busy(&self, now: Instant) -> bool {
        !self.in_flight.is_empty() || now < self.started.plus_ms(PAUSE_MS)
    }

    pub(super) fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    pub(super) fn is_writing(&self, removed: Removed) -> bool {
        self.in_flight.iter().any(|(_, segment, _)| removed.covers(*segment))
    }

    pub(super) fn forget(&mut self, removed: Removed) {
        self.files.forget(|segment| removed.covers(segment));
    }

    pub(super) fn start(&mut self, write: WriteSegment, ring: &mut Ring<BulkOp>) {
        let WriteSegment { id, segment, at, bytes, durability, reach } = write;
        let opened = self.open(segment, reach, durability);
        match opened.and_then(|file| Ok((segment_file::status_from(&file, reach)?, file))) {
            Ok((Status { size, allocated, .. }, file)) => {
                self.in_flight.push((id, segment, durability));
                self.started = self.clock.instant();
                let end = at + bytes.iter().map(|piece| piece.len() as u64).sum::<u64>();
                let pieces = bytes.into();
                let then = match durability {
                    Durability::AtBarrier => Then::Report,
                    Durability::Durable(_) => match self.syncing.entry(segment) {
                        Entry::Vacant(free) if end <= size => {
                            free.insert(VecDeque::new());
                            Then::Durable
                        }
                        _ => Then::Sync,
                    },
                };
                let dense = if allocated >= reach { reach } else { 0 };
                let write =
                    SegmentWrite { id, segment, file, at, pieces, submitted: 0, then, dense };
                submit(write, ring);
            }
            Err(error) => {
                self.files.forget(|open| open == segment);
                self.report(id, Outcome::Failed(failure(&error)));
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
            (Then::Synced, Ok(_)) => Outcome::Done,
            (Then::Synced, Err(error)) => self.lost(write.segment, &error),
            (Then::Durable, Err(error)) if !is_refusal(&error) => self.lost(write.segment, &error),
            (_, Err(error)) => Outcome::Failed(failure(&error)),
            (then, Ok(count)) => {
                match write.advance(count as usize).and_then(|()| write.check(count)) {
                    Ok(()) if !write.pieces.is_empty() => return submit(write, ring),
                    Ok(()) if then == Then::Sync => return self.sync(write, ring),
                    Ok(()) if then == Then::Durable => Outcome::Done,
                    Ok(()) => {
                        self.unsynced.add(write.segment, write.file.clone());
                        Outcome::Done
                    }
                    Err(failure) => Outcome::Failed(failure),
                }
            }
        };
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
            self.unsynced.add_names();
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
mod tests {
    use super::*;
    use corelog_core::id::{Offset, TopicPartition};
    use corelog_core::journal::commit::Seq;
    use corelog_mem::SlabWriter;
    use corelog_os::event::EventFd;
    use corelog_os::ring::Backend;

    use crate::testdir::TestDir;

    const SEGMENT: SegmentId = SegmentId::new(TopicPartition::METADATA, Offset(0));

    fn write_of(blocks: &[usize]) -> SegmentWrite {
        let pieces = blocks.iter().map(|blocks| {
            let mut slab = SlabWriter::new(blocks * BLOCK);
            slab.append_zeros(blocks * BLOCK);
            slab.slice(0..blocks * BLOCK)
        });
        SegmentWrite {
            id: EffectId(1),
            segment: SEGMENT,
            file: EventFd::new().expect("eventfd").descriptor(),
            at: 0,
            pieces: pieces.collect(),
            submitted: blocks.iter().sum::<usize>() * BLOCK,
            then: Then::Report,
            dense: 0,
        }
    }

    #[test]
    fn a_short_write_goes_on_only_from_a_whole_block() {
        let rows: [(usize, Result<&[usize], Failure>); 7] = [
            (6 * BLOCK, Ok(&[])),
            (BLOCK, Ok(&[2, 3])),
            (2 * BLOCK, Ok(&[1, 3])),
            (5 * BLOCK, Ok(&[1])),
            (BLOCK + 512, Err(NOT_WHOLE)),
            (0, Err(NOT_WHOLE)),
            (7 * BLOCK, Err(NOT_WHOLE)),
        ];
        for (count, expected) in rows {
            let mut write = write_of(&[1, 2, 3]);
            let left = write.advance(count).map(|()| {
                assert_eq!(write.at, count as u64);
                write.pieces.iter().map(|piece| piece.len() / BLOCK).collect::<Vec<_>>()
            });
            assert_eq!(left, expected.map(<[usize]>::to_vec), "{count}");
        }
    }
    /// Carries out one write of `len` bytes at the segment's start.
    fn write(segments: &mut SegmentWrites, ring: &mut Ring<BulkOp>, len: usize) {
        let mut slab = SlabWriter::new(BLOCK);
        slab.append_zeros(BLOCK);
        let (id, bytes) = (EffectId(1), vec![slab.slice(0..len)]);
        segments.start(
            WriteSegment {
                id,
                segment: SEGMENT,
                at: 0,
                bytes,
                durability: Durability::AtBarrier,
                reach: 0,
            },
            ring,
        );
        finish(segments, ring);
    }

    fn finish(segments: &mut SegmentWrites, ring: &mut Ring<BulkOp>) {
        while segments.in_flight() > 0 {
            ring.wait(None).expect("wait");
            for done in ring.completions().collect::<Vec<_>>() {
                let BulkOp::Write(write) = done.payload else { panic!("only writes were ordered") };
                segments.complete(write, done.result, ring);
            }
        }
    }

    #[test]
    fn a_truncation_between_the_size_check_and_the_write_fails_the_write() {
        for backend in Backend::ALL {
            const REACH: u64 = 8 * BLOCK as u64;
            let rows = [(REACH, REACH + 4096), (4096, 4096), (0, 0)];
            for durability in [Durability::AtBarrier, Durability::Durable(Seq(1))] {
                for (left, size) in rows {
                    let dir = TestDir::new();
                    let (layout, mailbox) =
                        (Layout::new(dir.path()), Mailbox::new().expect("eventfd"));
                    let file = segment_file::open(&layout, SEGMENT, 0).0.expect("a file");
                    std::fs::write(layout.segment(SEGMENT), [7; REACH as usize]).expect("written");
                    let mut segments = SegmentWrites::new(
                        layout,
                        mailbox.into(),
                        Arc::default(),
                        Clock::start(),
                        1,
                    );
                    let (mut ring, bytes) =
                        (Ring::new(backend, 8).expect("a ring"), write_of(&[1]).pieces.into());
                    let (id, segment) = (EffectId(1), SEGMENT);
                    segments.start(
                        WriteSegment { id, segment, at: REACH, bytes, durability, reach: REACH },
                        &mut ring,
                    );
                    // The kernel gets the write only with the first wait.
                    file::truncate(&file, left).expect("truncated");
                    finish(&mut segments, &mut ring);
                    let has_failed = matches!(
                        segments.mailbox.pop(),
                        Some(MailboxMessage::EffectDone(_, Outcome::Failed(Failure::Short)))
                    );
                    assert_eq!(
                        (has_failed, file::status(&file).expect("open").size),
                        (left < REACH, size)
                    );
                }
            }
        }
    }

    #[test]
    fn a_file_is_synced_for_one_write_at_a_time() {
        for backend in Backend::ALL {
            let dir = TestDir::new();
            let mailbox = Arc::new(Mailbox::new().expect("eventfd"));
            let layout = Layout::new(dir.path());
            let mut segments =
                SegmentWrites::new(layout, mailbox, Arc::default(), Clock::start(), 1);
            let mut ring = Ring::new(backend, 8).expect("a ring");
            for id in (0..3).map(EffectId) {
                let write = SegmentWrite { id, then: Then::Sync, ..write_of(&[1]) };
                segments.in_flight.push((id, SEGMENT, Durability::Durable(Seq(1))));
                segments.complete(write, Ok(BLOCK as u32), &mut ring);
            }
            for left in (0..3).rev() {
                assert_eq!(segments.syncing[&SEGMENT].len(), left, "all but one wait");
                while segments.in_flight() > left {
                    ring.wait(None).expect("wait");
                    for done in ring.completions().collect::<Vec<_>>() {
                        let BulkOp::Write(write) = done.payload else { panic!("only syncs") };
                        segments.complete(write, done.result, &mut ring);
                    }
                }
            }
            assert!(segments.syncing.is_empty());
        }
    }

    #[test]
    fn a_preallocated_write_is_its_own_sync_unless_another_is_under_way() {
        for backend in Backend::ALL {
            // Preallocated blocks, writes, and an operation with its errno; then all operations
            // (Durable write, plain Write, Sync) and the failure of the last write.
            let rows = [
                (1, 1, None, "D", None),
                (0, 1, None, "SW", None),
                (2, 2, None, "DSW", None),
                (1, 1, Some(('D', 5)), "D", Some(Failure::Lost)),
                (1, 1, Some(('D', 28)), "D", Some(Failure::Lost)),
                (1, 1, Some(('D', 1)), "D", Some(Failure::Io(1))),
                (0, 1, Some(('W', 5)), "W", Some(Failure::Io(5))),
                (2, 2, Some(('S', 5)), "DSW", Some(Failure::Lost)),
            ];
            for (blocks, writes, failing, expected, expected_failure) in rows {
                let dir = TestDir::new();
                let (layout, mailbox) = (Layout::new(dir.path()), Mailbox::new().expect("eventfd"));
                let file = segment_file::open(&layout, SEGMENT, 0).0.expect("a file");
                file::truncate(&file, blocks * BLOCK as u64).expect("extended");
                let mut segments =
                    SegmentWrites::new(layout, mailbox.into(), Arc::default(), Clock::start(), 1);
                let (mut ring, mut kinds) = (Ring::new(backend, 8).expect("a ring"), Vec::new());
                for number in 0..writes {
                    let (id, at) = (EffectId(number), number * BLOCK as u64);
                    let (bytes, durability) =
                        (write_of(&[1]).pieces.into(), Durability::Durable(Seq(1)));
                    let write =
                        WriteSegment { id, segment: SEGMENT, at, bytes, durability, reach: 0 };
                    segments.start(write, &mut ring);
                }
                while segments.in_flight() > 0 {
                    ring.wait(None).expect("wait");
                    for done in ring.completions().collect::<Vec<_>>() {
                        let BulkOp::Write(write) = done.payload else { panic!("only writes") };
                        let kind = match done.op {
                            Op::WriteVectored { syncs: true, .. } => 'D',
                            Op::WriteVectored { .. } => 'W',
                            _ => 'S',
                        };
                        kinds.push(kind);
                        let errno = failing.filter(|(failing, _)| *failing == kind);
                        let error = errno.map(|(_, errno)| io::Error::from_raw_os_error(errno));
                        segments.complete(write, error.map_or(done.result, Err), &mut ring);
                    }
                }
                kinds.sort_unstable();
                let failure = match std::iter::from_fn(|| segments.mailbox.pop()).last() {
                    Some(MailboxMessage::EffectDone(_, Outcome::Failed(failure))) => Some(failure),
                    Some(MailboxMessage::EffectDone(_, Outcome::Done)) => None,
                    other => panic!("{other:?}"),
                };
                assert_eq!((&*String::from_iter(kinds), failure), (expected, expected_failure));
                assert!(segments.syncing.is_empty());
            }
        }
    }

    #[test]
    fn the_shard_is_woken_when_a_commit_can_be_complete_or_a_write_has_failed() {
        // The commits of writes in the order of their ends (0 is none), a failing write, wake-ups.
        let rows: [(&[u64], _, _); 5] = [
            (&[1, 1, 1], None, "--w"),
            (&[1, 2, 1, 2], None, "--ww"),
            (&[2, 1], None, "-w"),
            (&[0, 1, 0], None, "www"),
            (&[1, 1, 1], Some(1), "-ww"),
        ];
        for (commits, failing, expected) in rows {
            let dir = TestDir::new();
            let (layout, mailbox) = (Layout::new(dir.path()), Mailbox::new().expect("eventfd"));
            let mut segments =
                SegmentWrites::new(layout, mailbox.into(), Arc::default(), Clock::start(), 1);
            segments.in_flight.extend((0..).zip(commits).map(|(id, commit)| match commit {
                0 => (EffectId(id), SEGMENT, Durability::AtBarrier),
                _ => (EffectId(id), SEGMENT, Durability::Durable(Seq(*commit))),
            }));
            let wakes = (0..commits.len() as u64).map(|id| {
                let outcome =
                    if failing == Some(id) { Outcome::Failed(NOT_WHOLE) } else { Outcome::Done };
                segments.end(&SegmentWrite { id: EffectId(id), ..write_of(&[1]) }, outcome);
                assert!(segments.mailbox.pop().is_some(), "every result is reported");
                if std::mem::take(&mut segments.needs_wake) { 'w' } else { '-' }
            });
            assert_eq!(String::from_iter(wakes), expected, "{commits:?}");
        }
    }

    #[test]
    fn a_new_name_is_noted_though_its_first_write_fails() {
        for backend in Backend::ALL {
            let dir = TestDir::new();
            let mailbox = Arc::new(Mailbox::new().expect("eventfd"));
            let written = Arc::new(UnsyncedFiles::default());
            let layout = Layout::new(dir.path());
            let mut segments =
                SegmentWrites::new(layout, mailbox, written.clone(), Clock::start(), 1);
            let mut ring = Ring::new(backend, 8).expect("a ring");
            // Not a whole block: the kernel refuses it, in a file that is there by now.
            write(&mut segments, &mut ring, BLOCK / 3);
            assert!(!written.covers(SEGMENT));
            write(&mut segments, &mut ring, BLOCK);
            assert!(written.covers(SEGMENT));
            assert_eq!(written.names(), Names::Changed);
        }
    }
}
