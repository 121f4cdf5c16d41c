//! Stored data and truncation do not break the cleaner's invariants, and loans are returned.

use super::*;
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::io::setup::{CleanerLimits, ShardLimits};
use crate::log::LogConfig;
use crate::shard::apply::Change;

const BACKOFF_MS: u64 = 15_000;

/// Partition 0 is compacted, and has ten keys in recorded, closed segments of one record each. The
/// cleaner has not run on them, and has memory for seven keys.
fn dirty(partitions: u32) -> World {
    let mut plan = setup(1, partitions);
    let mut config = LogConfig { segment_bytes: 1, ..LogConfig::default() };
    config.compaction.compacts = true;
    plan.partitions[0].config = Arc::new(config);
    plan.limits.cleaner.map_bytes = 0;
    plan.limits.cleaner.backoff_ms = BACKOFF_MS;
    let mut world = World::new(plan);
    world.pass(0);
    for key in 0..=10 {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(NewRecord { key: Some(&[key]), value: Some(b"v"), ..NewRecord::default() });
        let batch = builder.build().expect("a batch");
        let header = BatchHeader::parse(&batch).expect("a header");
        assert_eq!(world.produce(Append::new(partition(0), header, batch)), Some(Ok(())));
    }
    world.pass(BACKOFF_MS - 1);
    world
}

fn run_cleaner(world: &mut World) {
    world.pass(1);
    while !world.jobs.is_empty() {
        world.run_job();
    }
}

#[test]
fn a_damaged_base_offset_makes_a_log_uncleanable() {
    let mut world = dirty(1);
    let eighth = world.stored.iter_mut().find(|(file, _)| file.base == Offset(7));
    eighth.expect("a segment").1[..8].copy_from_slice(&1_000_i64.to_be_bytes());
    run_cleaner(&mut world);
    let is_damaged = |why: &str| why.contains("damaged");
    let notices = &world.notices[..];
    assert!(matches!(notices, [Notice::Uncleanable(_, why), ..] if is_damaged(why)), "{notices:?}");
    assert!(matches!(notices.last(), Some(Notice::Damaged(one)) if one.damage.from == Offset(7)));
}

#[test]
fn a_log_that_is_truncated_after_it_was_chosen_is_cleaned_up_to_its_new_end() {
    // Choosing among three logs takes two steps.
    let mut world = dirty(3);
    world.now.instant = world.now.instant.plus_ms(1);
    world.step(Event::Tick);
    let parts = vec![Deletion { partition: partition(0), range: DeletedRange::From(Offset(3)) }];
    let deadline = world.now.instant.plus_ms(1_000);
    let ticket = world.ask(Request::Delete(Delete { parts, deadline }));
    assert!(world.replies.iter().any(|(of, _)| *of == ticket), "the log is truncated");
    run_cleaner(&mut world);
    let storage = world.shard.partitions.storage();
    let log = storage.logs().next().expect("a log");
    assert_eq!((log.image().cleaned, log.watermarks().end().offset), (Offset(3), Offset(3)));
}

#[test]
fn a_loan_is_returned_on_every_path() {
    type Interruption = fn(&mut World);
    let rows: [(&str, Interruption); 5] = [
        ("deletion", |world| {
            world.act(|shard, cx| shard.apply(Change::Removed(partition(0)), cx));
        }),
        ("truncation", |world| {
            let range = DeletedRange::From(Offset::ZERO);
            let parts = vec![Deletion { partition: partition(0), range }];
            let deadline = world.now.instant.plus_ms(1_000);
            world.ask(Request::Delete(Delete { parts, deadline }));
        }),
        ("offline", |world| world.act(|shard, cx| shard.partitions.storage_mut().go_offline(cx))),
        ("stop", |world| world.step(Event::Stop(Ticket(u64::MAX)))),
        ("config", |world| {
            let config = Arc::new(LogConfig::default());
            world.act(|shard, cx| shard.apply(Change::Configured(partition(0), config), cx));
        }),
    ];
    for (path, interrupt) in rows {
        for is_paused in [false, true] {
            let mut world = borrowing(is_paused);
            interrupt(&mut world);
            run_jobs(&mut world);
            assert_eq!(loans(&world), (0, 0), "{path}, paused is {is_paused}");
        }
    }
}

#[test]
fn a_smaller_buffer_restarts_a_compaction_within_it() {
    for is_paused in [false, true] {
        let mut world = borrowing(is_paused);
        assert_eq!(loans(&world), (400, 400));
        set_limits(&mut world, 200);
        run_jobs(&mut world);
        assert_eq!(loans(&world), (200, 200), "paused is {is_paused}");
    }
}

#[test]
fn a_log_is_not_offered_to_the_balancer_while_it_is_compacted() {
    let offered = |world: &mut World| {
        let slot = world.shard.partitions.slot(partition(0)).expect("it has a log");
        let storage = world.shard.partitions.storage_mut();
        // Work counts from the first round on.
        storage.take_work(0);
        storage.count_work(slot, 1);
        storage.take_work(1).1.len()
    };
    for is_paused in [false, true] {
        let mut world = borrowing(is_paused);
        assert_eq!(offered(&mut world), 0, "paused is {is_paused}");
        let limits = ShardLimits::small().cleaner;
        world.shard.partitions.storage_mut().set_cleaner_limits(limits, world.now.instant);
        run_cleaner(&mut world);
        assert_eq!(offered(&mut world), 1, "paused is {is_paused}");
    }
}

/// A compaction that waits for its first job, or for the end of a long pause after that.
fn borrowing(is_paused: bool) -> World {
    let mut world = dirty(1);
    set_limits(&mut world, 1 << 20);
    world.pass(1);
    if is_paused {
        world.run_job();
    }
    assert_eq!(world.jobs.is_empty(), is_paused);
    assert_ne!(loans(&world), (0, 0));
    world
}

/// Sets the buffer's size, and a rate of one byte per second.
fn set_limits(world: &mut World, map_bytes: u64) {
    let limits = CleanerLimits { map_bytes, bytes_per_second: 1, ..ShardLimits::small().cleaner };
    world.shard.partitions.storage_mut().set_cleaner_limits(limits, world.now.instant);
    world.settle();
}

fn run_jobs(world: &mut World) {
    world.settle();
    while !world.jobs.is_empty() {
        world.run_job();
    }
}

/// Bytes that are borrowed, and that are lent.
fn loans(world: &World) -> (u64, u64) {
    (world.shard.borrowed_key_bytes(), world.shard.key_buffer().expect("shard 0").lent_bytes)
}
