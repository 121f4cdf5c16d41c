//! Segment writes against real files.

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
        overwrite: None,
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
                let (layout, mailbox) = (Layout::new(dir.path()), Mailbox::new().expect("eventfd"));
                let file = segment_file::open(&layout, SEGMENT, 0).0.expect("a file");
                std::fs::write(layout.segment(SEGMENT), [7; REACH as usize]).expect("written");
                let mut segments =
                    SegmentWrites::new(layout, mailbox.into(), Arc::default(), Clock::start(), 1);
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
        let mut segments = SegmentWrites::new(layout, mailbox, Arc::default(), Clock::start(), 1);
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
            (1, 1, Some(('D', 28)), "D", Some(Failure::Full)),
            (0, 1, Some(('S', 28)), "SW", Some(Failure::Lost)),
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
                let write = WriteSegment { id, segment: SEGMENT, at, bytes, durability, reach: 0 };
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
        let mut segments = SegmentWrites::new(layout, mailbox, written.clone(), Clock::start(), 1);
        let mut ring = Ring::new(backend, 8).expect("a ring");
        // Not a whole block: the kernel refuses it, in a file that is there by now.
        write(&mut segments, &mut ring, BLOCK / 3);
        assert!(!written.covers(SEGMENT));
        write(&mut segments, &mut ring, BLOCK);
        assert!(written.covers(SEGMENT));
        assert_eq!(written.names(), Names::Changed);
    }
}

#[test]
fn only_runs_over_written_blocks_share_the_flush_of_their_commit() {
    // Whether the segment has written blocks; the syncs of the segment for each of three commits.
    let rows = [(true, [1, 0, 0]), (false, [1, 1, 1])];
    for (backend, (is_written, expected)) in
        Backend::ALL.into_iter().flat_map(|it| rows.map(|row| (it, row)))
    {
        let dir = TestDir::new();
        let (layout, mailbox) = (Layout::new(dir.path()), Mailbox::new().expect("eventfd"));
        let open = |segment| Arc::new(segment_file::open(&layout, segment, 0).0.expect("a file"));
        let (segment, file) = (open(SEGMENT), open(SegmentId { base: Offset(1), ..SEGMENT }));
        let Some(device) = Device::of_direct_writes(&file) else {
            return eprintln!("skipped: the directory for tests is not on ext4");
        };
        let journal = crate::storage::shared_flush::UnsyncedJournal { file, device };
        file::allocate_extending(&segment, 0, 1 << 20).expect("preallocated");
        file::zero_fill(&segment, u64::from(is_written) << 20, Default::default()).expect("synced");
        let mut segments =
            SegmentWrites::new(layout, mailbox.into(), Arc::default(), Clock::start(), 1);
        let mut ring = Ring::new(backend, 8).expect("a ring");
        let syncs = [0, 1, 2].map(|seq| {
            let (at, bytes) = (seq * BLOCK as u64, Vec::from(write_of(&[1]).pieces));
            let commit =
                WriteJournal { id: EffectId(10 + seq), slot: 0, at, bytes: bytes[0].clone() };
            let (id, durability) = (EffectId(seq), Durability::Durable(Seq(seq)));
            let run = WriteSegment { id, segment: SEGMENT, at, bytes, durability, reach: 0 };
            segments.commit(vec![(commit, journal.clone())], vec![run], &mut ring);
            let (mut own, mut shared) = (0, 0);
            while segments.in_flight() > 0 {
                assert!(own + shared > 0 || segments.mailbox.is_empty(), "reported before a sync");
                ring.wait(None).expect("wait");
                for done in ring.completions().collect::<Vec<_>>() {
                    match done.payload {
                        BulkOp::Write(write) => {
                            own += u32::from(matches!(write.then, Then::Durable | Then::Synced));
                            segments.complete(write, done.result, &mut ring);
                        }
                        BulkOp::Commit(id, _) => segments.commit_written(id, Outcome::Done),
                        _ => {
                            shared += 1;
                            segments.synced(&done.result);
                        }
                    }
                }
                segments.flush(&mut ring);
            }
            assert_eq!((shared, std::iter::from_fn(|| segments.mailbox.pop()).count()), (1, 2));
            own
        });
        assert_eq!(syncs, expected, "{backend:?}");
    }
}
