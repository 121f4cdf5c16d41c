//! Records are deleted from the start of a log, and files with them, a while later.

use super::*;
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::log::{Expired, LogConfig, ReadError};
use crate::shard::holdings::Holdings;

/// Milliseconds that files of deleted segments stay.
const DELAY: u64 = 1_000;

/// A partition with a record at each offset before 10, two in a segment.
fn filled() -> World {
    let mut plan = setup(1, 1);
    let config =
        LogConfig { segment_bytes: 4_096, file_delete_delay_ms: DELAY, ..LogConfig::default() };
    plan.partitions[0].config = Arc::new(config);
    let mut world = World::new(plan);
    (0..10).for_each(|_| assert_eq!(world.produce(append(0, 1_900)), Some(Ok(()))));
    world.pass(20_000);
    world
}

fn deleted(world: &mut World, ticket: Ticket) -> Option<Result<Offset, ReadError>> {
    let at = world.replies.iter().position(|(of, _)| *of == ticket)?;
    match world.replies.swap_remove(at).1 {
        Reply::Delete(mut parts) => parts.pop().flatten(),
        other => panic!("{other:?} for a deletion"),
    }
}

/// With a second for it.
fn delete(world: &World, before: Option<i64>) -> Request {
    let range = DeletedRange::Before(before.map(Offset));
    let parts = vec![Deletion { partition: partition(0), range }];
    Request::Delete(Delete { parts, deadline: world.now.instant.plus_ms(1_000) })
}

#[test]
fn a_log_starts_where_it_is_told_to_unless_that_is_nowhere() {
    let outside = |start: i64| Err(ReadError::OutOfRange { start: Offset(start), end: Offset(10) });
    let mut world = filled();
    for (before, expected, segments) in [
        (Some(0), Ok(0), 5),
        (Some(1), Ok(1), 5),
        (Some(5), Ok(5), 3),
        (Some(3), Ok(5), 3),
        (Some(11), outside(5), 3),
        (Some(-2), outside(5), 3),
        (Some(6), Ok(6), 2),
        (None, Ok(10), 1),
        (None, Ok(10), 1),
    ] {
        let files = world.stored.len();
        let request = delete(&world, before);
        let ticket = world.ask(request);
        assert_eq!(deleted(&mut world, ticket), Some(expected.map(Offset)), "{before:?}");
        world.pass(DELAY - 1);
        assert_eq!(world.stored.len(), files, "files are removed too early");
        world.pass(1);
        assert_eq!(world.stored.len(), segments, "files, after {before:?}");
        let start = expected.map_or(5, |start| start);
        for (offset, there) in [(start - 1, false), (start, true)] {
            let fetch = world.fetch(0, offset, 0);
            let ticket = world.ask(fetch);
            let at = world.replies.iter().position(|(of, _)| *of == ticket).expect("an answer");
            let Reply::Fetch(parts) = world.replies.swap_remove(at).1 else { panic!("no fetch") };
            assert_eq!(parts[0].is_ok(), there, "{offset} of what starts at {start}");
        }
    }
}

#[test]
fn a_deletion_is_answered_once_it_is_durable() {
    let mut world = filled();
    world.disk = Disk::Hangs;
    let request = delete(&world, Some(4));
    let ticket = world.ask(request);
    assert_eq!(deleted(&mut world, ticket), None);
    world.pass(500);
    assert_eq!(world.stored.len(), 5, "what a crash would bring back is there");
    world.disk = Disk::Works;
    world.settle();
    assert_eq!(deleted(&mut world, ticket), Some(Ok(Offset(4))));
}

#[test]
fn who_waits_for_a_deletion_too_long_or_leaves_is_forgotten_and_it_goes_on() {
    for leaves in [false, true] {
        let mut world = filled();
        world.disk = Disk::Hangs;
        let request = delete(&world, Some(4));
        let ticket = world.ask(request);
        if leaves {
            world.step(Event::Cancel(ticket));
        }
        world.pass(1_000);
        let answered = world.replies.iter().any(|(of, _)| *of == ticket);
        assert_eq!((answered, deleted(&mut world, ticket)), (!leaves, None));
        let Holdings { requests, calls, waiters, .. } = world.shard.holdings();
        assert_eq!((requests, calls, waiters), (0, 0, 0), "leaves: {leaves}");
        world.disk = Disk::Works;
        world.settle();
        let request = delete(&world, Some(0));
        let ticket = world.ask(request);
        assert_eq!(deleted(&mut world, ticket), Some(Ok(Offset(4))));
    }
}

#[test]
fn nothing_is_deleted_of_a_partition_that_goes_offline() {
    let mut world = filled();
    world.disk = Disk::Stuck;
    (0..3).for_each(|_| assert_eq!(world.produce(append(0, 1_900)), Some(Ok(()))));
    world.pass(10_000);
    world.disk = Disk::Hangs;
    let request = delete(&world, Some(8));
    let ticket = world.ask(request);
    let files = world.stored.len();
    // A segment write was under way, and fails before the manifest has what it is told.
    world.disk = Disk::Refuses(Failure::Io(5));
    world.settle();
    assert_eq!(deleted(&mut world, ticket), Some(Err(ReadError::Offline)));
    world.pass(20_000);
    assert_eq!(world.stored.len(), files);
}

#[test]
fn retention_reports_its_first_deletions_and_sums_up_the_others() {
    let mut plan = setup(1, 5);
    let mut config = LogConfig::default();
    config.retention.bytes = Some(0);
    plan.partitions.iter_mut().for_each(|log| log.config = Arc::new(config.clone()));
    let check_ms = plan.limits.retention_check_ms;
    let mut world = World::new(plan);
    let bytes = append(0, 10).batch.len() as u64;
    for round in 0..2 {
        (0..5).for_each(|index| assert_eq!(world.produce(append(index, 10)), Some(Ok(()))));
        world.pass(check_ms + 10_000);
        let detailed = |index| {
            Notice::Expired(Box::new(Expired {
                partition: partition(index),
                from: Offset(round),
                until: Offset(round + 1),
                bytes,
                retention_ms: None,
                retention_bytes: Some(0),
            }))
        };
        let others = Notice::MoreExpired { deletions: 3, bytes: 3 * bytes };
        assert_eq!(std::mem::take(&mut world.notices), [detailed(0), detailed(1), others]);
    }
}

fn truncate(world: &mut World, range: DeletedRange) -> Option<Result<Offset, ReadError>> {
    let parts = vec![Deletion { partition: partition(0), range }];
    let deadline = world.now.instant.plus_ms(1_000);
    let ticket = world.ask(Request::Delete(Delete { parts, deadline }));
    world.pass(0);
    deleted(world, ticket)
}

#[test]
fn a_truncation_flushes_only_if_it_removes_records() {
    for (from, end, writes) in [(5, 3, 0), (3, 3, 0), (2, 2, 1)] {
        let mut world = World::new(setup(1, 1));
        (0..3).for_each(|_| assert_eq!(world.produce(append(0, 10)), Some(Ok(()))));
        let answer = truncate(&mut world, DeletedRange::From(Offset(from)));
        assert_eq!((answer, world.segment_writes), (Some(Ok(Offset(end))), writes), "{from}");
        assert_eq!(world.produce(append(0, 10)), Some(Ok(())));
    }
}

#[test]
fn a_truncation_on_an_idle_shard_needs_no_other_event() {
    assert_eq!(truncate(&mut filled(), DeletedRange::All(Offset(20))), Some(Ok(Offset(20))));
}
