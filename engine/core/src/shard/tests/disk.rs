//! A disk without room: producers are refused at once, whatever they send, and the operator is told
//! once.

use super::*;
use crate::file::SegmentId;
use crate::io::disk::{DiskFull, Evidence, Intake, Shortage};
use crate::io::event::FileName;
use crate::io::message::Pressure;
use crate::io::moving::MoveStep;
use crate::io::verify::Verify;
use crate::limits::DirectLimits;
use crate::log::LogConfig;
use crate::log::spares::{Spare, SpareLimits, SparePool};

/// As [`setup`] has it: the reserve, and what may be dirty.
const KEPT_BACK: u64 = 2 << 20;

const REFUSED: Option<AppendError> = Some(AppendError::DiskFull);

/// What was said of the disk since the last time.
fn told(world: &mut World) -> Vec<Notice> {
    std::mem::take(&mut world.notices)
}

fn full(free: u64, evidence: Evidence, largest: &[(u8, u64)]) -> Notice {
    let shortage = Shortage { free, kept_back: KEPT_BACK, evidence };
    let topic = |(topic, bytes): &(u8, u64)| (TopicId([*topic; 16]), *bytes);
    Notice::DiskFull(Box::new(DiskFull { shortage, largest: largest.iter().map(topic).collect() }))
}

#[test]
fn the_limit_is_the_same_for_every_batch_and_is_told_once() {
    let mut plan = setup(1, 1);
    let metadata = Adopted { partition: TopicPartition::METADATA, ..plan.partitions[0].clone() };
    plan.partitions.push(metadata);
    let mut world = World::new(plan);
    world.step(Event::DiskFree(KEPT_BACK));
    assert_eq!(world.produce(append(0, 1)), Some(Ok(())));
    let size = append(0, 1).batch.len() as u64;
    let margin = KEPT_BACK / 16;
    let freed = Notice::DiskFreed { free: KEPT_BACK + margin };
    let rows = [
        (KEPT_BACK, None, None),
        (KEPT_BACK - 1, REFUSED, Some(full(KEPT_BACK - 1, Evidence::Measured, &[(7, size)]))),
        (0, REFUSED, None),
        (KEPT_BACK, REFUSED, None),
        (KEPT_BACK + margin - 1, REFUSED, None),
        (KEPT_BACK + margin, None, Some(freed)),
        (KEPT_BACK, None, None),
    ];
    for (free, refused, said) in rows {
        world.step(Event::DiskFree(free));
        assert_eq!(world.shard.wants_measures(), refused.is_some(), "{free} bytes free");
        for bytes in [1, 1_000, 200_000].into_iter().filter(|_| refused.is_some()) {
            let result = world.produce(append(0, bytes));
            assert_eq!(result.map(Result::err), Some(refused.clone()), "{free} bytes free");
        }
        assert_eq!(told(&mut world), said.into_iter().collect::<Vec<_>>(), "{free} bytes free");
    }
    assert_eq!(world.produce(append(0, 200_000)), Some(Ok(())));
}

fn preallocating(segment_bytes: u64) -> World {
    let mut plan = setup(1, 1);
    plan.limits.direct = DirectLimits { least: 8 << 10, room: 1 << 20, choice: None };
    plan.partitions[0].config = Arc::new(LogConfig { segment_bytes, ..LogConfig::default() });
    World::new(plan)
}

#[test]
fn writes_to_preallocated_space_do_not_fill_the_disk() {
    // Through the journal, and directly.
    for bytes in [5_000, 20_000] {
        let mut world = preallocating(1 << 30);
        // This preallocates twice its size.
        assert_eq!(world.produce(append(0, 100_000)), Some(Ok(())));
        world.pass(10_000);
        world.step(Event::DiskFree(KEPT_BACK));
        for _ in 0..3 {
            assert_eq!(world.produce(append(0, bytes)), Some(Ok(())), "{bytes}");
            world.pass(10_000);
        }
        assert_eq!(told(&mut world), [], "{bytes}");
        assert_eq!(world.produce(append(0, 100_000)), Some(Ok(())), "{bytes}");
        world.pass(10_000);
        assert_eq!(world.produce(append(0, 1)), REFUSED.map(Err), "beyond the preallocation");
    }
}

#[test]
fn preallocated_space_is_counted_once_over_many_rolls() {
    const FREE: u64 = 1 << 30;
    const SEGMENT: u64 = 400 << 10;
    let mut world = preallocating(SEGMENT);
    world.step(Event::DiskFree(FREE));
    for _ in 0..40 {
        assert_eq!(world.produce(append(0, 100_000)), Some(Ok(())));
        world.pass(100);
    }
    world.pass(10_000);
    let storage = world.shard.partitions.storage();
    let (size, taken) = (storage.logs().next().expect("a log").size(), FREE - storage.disk_free());
    assert!((size..size + SEGMENT).contains(&taken), "{taken} bytes for a log of {size}");
}

#[test]
fn a_disk_that_is_full_now_and_then_is_told_once_in_a_while() {
    let mut world = World::new(setup(1, 1));
    let mut lines = 0;
    for second in 0..600u64 {
        let free = if second.is_multiple_of(2) { 0 } else { u64::MAX };
        world.step(Event::DiskFree(free));
        world.pass(1_000);
        lines += told(&mut world).len();
    }
    assert!((2..=20).contains(&lines), "{lines} lines in ten minutes");
    // What lasts is told, however little time has passed.
    world.step(Event::DiskFree(u64::MAX));
    told(&mut world);
    for round in 0..2 {
        world.step(Event::DiskFree(0));
        world.pass(120_000);
        assert!(matches!(told(&mut world)[..], [Notice::DiskFull(_)]), "{round}");
        world.step(Event::DiskFree(u64::MAX));
        assert!(matches!(told(&mut world)[..], [Notice::DiskFreed { .. }]), "{round}");
    }
}

#[test]
fn a_full_disk_with_much_dirty_refuses_and_recovers() {
    // With or without room that is only said to be there: a quota.
    for measured in [0, u64::MAX] {
        let mut world = World::new(setup(1, 4));
        world.disk = Disk::Stuck;
        while world.shard.pressure() == Pressure::Open {
            assert_eq!(world.produce(append(0, 50_000)), Some(Ok(())));
        }
        world.disk = Disk::Refuses(Failure::Full);
        world.settle();
        for round in 0..10 {
            assert_eq!(world.shard.pressure(), Pressure::Open, "{round}: nobody waits for it");
            let result = world.produce(append(round % 4, 1_000));
            assert_eq!(result, Some(Err(AppendError::DiskFull)), "{round}");
            assert!(world.shard.wants_measures());
            world.step(Event::DiskFree(measured));
            world.pass(1_000);
        }
        let said = told(&mut world);
        let [Notice::DiskFull(full)] = &said[..] else { panic!("{said:?}") };
        assert_eq!(full.shortage.evidence, Evidence::ByWrite);
        world.disk = Disk::Works;
        world.step(Event::DiskFree(u64::MAX));
        assert_eq!(world.shard.pressure(), Pressure::Open);
        assert_eq!(world.produce(append(0, 50_000)), Some(Ok(())), "as soon as a write is taken");
        assert!(matches!(told(&mut world)[..], [Notice::DiskFreed { .. }]));
    }
}

#[test]
fn one_line_for_all_shards_with_the_topics_of_all() {
    let mut world = World::new(setup(2, 1));
    assert_eq!(world.produce_here(append(0, 1_000)), Some(Ok(())));
    let shortage = Shortage { free: 5, kept_back: 3 << 20, evidence: Evidence::Measured };
    let refused = Message::Disk(Intake::Refused(shortage));
    world.step(Event::Message(ShardId(1), refused));
    let asked =
        |(to, message): &(ShardId, Message)| *to == ShardId(1) && matches!(message, Message::Weigh);
    assert!(world.fx.messages.iter().any(asked));
    assert!(told(&mut world).is_empty(), "not before all have said how large topics are");
    // Meanwhile this shard finds the same.
    world.step(Event::DiskFree(0));
    let here = append(0, 1_000).batch.len() as u64;
    let there = [(TopicId([7; 16]), 100), (TopicId([9; 16]), 1 << 40)].to_vec();
    world.step(Event::Message(ShardId(1), Message::Weighed(there)));
    let largest = vec![(TopicId([9; 16]), 1 << 40), (TopicId([7; 16]), here + 100)];
    let expected = Notice::DiskFull(Box::new(DiskFull { shortage, largest }));
    assert_eq!(told(&mut world), [expected]);
    world.step(Event::Message(ShardId(1), Message::Disk(Intake::Open)));
    assert!(told(&mut world).is_empty(), "one shard has no room yet");
    world.step(Event::DiskFree(u64::MAX));
    assert_eq!(told(&mut world), [Notice::DiskFreed { free: u64::MAX }]);
}

#[test]
fn spares_give_way_to_work_that_lacks_room() {
    const FREE: u64 = 10 * KEPT_BACK;
    const SPARE: u64 = 2 * KEPT_BACK;
    fn move_in(world: &mut World, step: MoveStep) {
        world.step(Event::Message(ShardId(0), Message::Move(partition(1), step)));
    }
    let rebuild = |world: &mut World, bytes| {
        world.shard.partitions.storage().disk().has_room_above_reserve(bytes);
    };
    // A compaction asks in the same way.
    let repair = |world: &mut World, bytes| {
        world.shard.partitions.storage_mut().has_room_for(bytes);
    };
    let begin = |world: &mut World, bytes| move_in(world, MoveStep::Begin(bytes));
    let abort = |world: &mut World, bytes| {
        move_in(world, MoveStep::Begin(bytes));
        move_in(world, MoveStep::Abort);
    };
    type Work = fn(&mut World, u64);
    // The bytes that the work needs; whether spares give way, and the shard watches the disk.
    let rows: [(&str, Work, u64, bool, bool); 7] = [
        ("a rebuild that fits", rebuild, FREE - KEPT_BACK, false, false),
        ("a rebuild", rebuild, FREE, true, true),
        ("a repair that fits", repair, FREE - KEPT_BACK, false, false),
        ("a repair", repair, FREE, true, true),
        ("a small move", begin, SPARE, false, false),
        ("a move", begin, FREE, true, false),
        ("an aborted move", abort, FREE, false, false),
    ];
    for (name, work, bytes, gives_way, watches) in rows {
        let mut world = World::new(setup(1, 1));
        let (now, was) = (world.now.instant, SegmentId::new(partition(0), Offset(0)));
        let scarce = 2 * KEPT_BACK;
        let limits = SpareLimits {
            step: 1,
            retention_check_ms: 0,
            erase_ms: u64::MAX,
            scarce,
            shards: 1,
            prewritten: 0,
        };
        let mut pool = SparePool::new(limits);
        pool.note_write(was, 0..SPARE, now);
        pool.add(Spare { file: (), len: SPARE, was: Some(was), end: None }, now);
        world.step(Event::DiskFree(FREE));
        work(&mut world, bytes);
        assert_eq!(world.shard.wants_measures(), watches, "{name}");
        let freed = pool.expire(now, FREE.saturating_sub(world.shard.disk_demand()));
        assert_eq!(freed.len(), usize::from(gives_way), "{name}");
        // No new spare takes the freed space before the work is retried.
        world.step(Event::DiskFree(FREE + SPARE));
        pool.expire(now, (FREE + SPARE).saturating_sub(world.shard.disk_demand()));
        assert_eq!(pool.need(was.partition, now).is_none(), gives_way, "{name}");
        assert!(!world.shard.wants_measures(), "{name}");
    }
}

#[test]
fn a_refused_demand_expires_unless_it_is_repeated() {
    for (repeats, expected) in [(false, 0), (true, 1 << 40)] {
        let mut world = World::new(setup(1, 1));
        for minute in 0..=20 {
            world.step(Event::DiskFree(1 << 30));
            if minute == 0 || (repeats && minute == 11) {
                assert!(!world.shard.partitions.storage().disk().has_room_above_reserve(1 << 40));
            }
            assert!(minute > 10 || world.shard.disk_demand() == 1 << 40, "{minute}");
            world.pass(60_000);
        }
        assert_eq!((world.shard.disk_demand(), world.shard.wants_measures()), (expected, repeats));
    }
}

#[test]
fn a_commit_without_room_is_acknowledged_only_after_a_whole_rewrite() {
    let broken = Disk::RefusesCommits(Failure::Io(5));
    for (then, expected) in [(Disk::Works, Ok(())), (broken, Err(AppendError::Offline))] {
        let mut world = World::new(setup(1, 1));
        world.disk = Disk::RefusesCommits(Failure::Full);
        let ticket = world.ask(Request::Produce(vec![append(0, 100)]));
        // Under a quota, any number of bytes may be free.
        for free in [0, u64::MAX, 0] {
            world.step(Event::DiskFree(free));
            world.pass(1_000);
            assert_eq!(world.answer(ticket), None);
            assert_eq!(world.produce(append(0, 100)), REFUSED.map(Err));
        }
        assert!(matches!(told(&mut world)[..], [Notice::DiskFull(_)]));
        world.disk = then;
        world.step(Event::DiskFree(u64::MAX));
        assert_eq!(world.answer(ticket), Some(expected.clone()));
        let is_freed = told(&mut world).iter().any(|it| matches!(it, Notice::DiskFreed { .. }));
        assert_eq!(is_freed, expected.is_ok());
        assert_eq!(world.produce(append(0, 100)), Some(expected));
    }
}

/// A shard with one journal file, on a disk without room for a second one.
fn with_one_file() -> World {
    let mut plan = setup(1, 1);
    plan.formatted = vec![FileSlot(0)];
    (plan.limits.disk_reserve, plan.limits.dirty_bytes) = (0, 300_000);
    World::on(Disk::Small, plan)
}

#[test]
fn a_journal_without_room_for_a_second_file_is_a_full_disk() {
    let mut world = with_one_file();
    for free in [1_000, 400_000, (1 << 20) - 1] {
        world.step(Event::DiskFree(free));
        assert_eq!(world.produce(append(0, 1)), Some(Err(AppendError::DiskFull)), "{free}");
        assert_eq!(world.shard.pressure(), Pressure::Open);
        assert_eq!(world.shard.disk_demand(), u64::MAX, "{free}");
    }
    world.disk = Disk::Works;
    world.step(Event::DiskFree(u64::MAX));
    assert_eq!(world.produce(append(0, 1)), Some(Ok(())));
    assert_eq!(world.shard.disk_demand(), 1 << 20, "the file that was refused");
}

#[test]
fn what_is_in_memory_is_flushed_while_the_journal_lacks_files() {
    let mut world = with_one_file();
    world.append_for_group(append(0, 100_000));
    assert!(world.shard.holdings().unflushed > 0);
    for _ in 0..10 {
        world.step(Event::DiskFree((1 << 20) - 1));
        world.pass(1_000);
        assert_eq!(world.produce(append(0, 1)), REFUSED.map(Err), "there is one file still");
    }
    assert_eq!(world.shard.holdings().unflushed, 0);
    world.step(Event::Stop(Ticket(99)));
    assert!(world.replies.iter().any(|(ticket, _)| *ticket == Ticket(99)));
}

#[test]
fn what_groups_remember_is_bounded_while_there_is_no_journal_file() {
    let mut plan = setup(1, 1);
    plan.formatted.clear();
    let limit = plan.limits.dirty_bytes;
    let mut world = World::on(Disk::Small, plan);
    (0..100).for_each(|_| world.append_for_group(append(0, 50_000)));
    let unflushed = world.shard.holdings().unflushed;
    assert!((limit / 4 * 3..=limit).contains(&unflushed), "{unflushed} of {limit} bytes");
    world.disk = Disk::Works;
    world.step(Event::DiskFree(u64::MAX));
    world.pass(10_000);
    assert_eq!(world.shard.holdings().unflushed, 0);
}

#[test]
fn a_stop_does_not_wait_for_a_journal_file_that_has_no_room() {
    let mut plan = setup(1, 1);
    plan.formatted.clear();
    let mut world = World::on(Disk::Small, plan);
    world.append_for_group(append(0, 100));
    // It would be tried again, and the disk takes other writes.
    world.step(Event::DiskFree((1 << 20) - 1));
    world.step(Event::Stop(Ticket(99)));
    assert!(world.replies.iter().any(|(ticket, _)| *ticket == Ticket(99)));
}

#[test]
fn a_last_block_that_the_disk_has_lost_is_not_taken_for_what_was_written() {
    let mut plan = setup(1, 2);
    plan.limits.tail_bytes = 0;
    let mut world = World::new(plan);
    assert_eq!(world.produce(append(0, 100)), Some(Ok(())));
    world.pass(10_000);
    assert_eq!(world.produce(append(0, 100)), Some(Ok(())), "it is read back");
    world.disk = Disk::Unsynced;
    world.pass(10_000);
    world.stored.values_mut().for_each(|file| file.fill(0));
    assert_eq!(world.produce(append(0, 100)), Some(Err(AppendError::Offline)));
    let segment = SegmentId::new(partition(0), Offset::ZERO);
    let lost = Notice::DirectoryOffline(FileName::Segment(segment), Failure::Lost);
    assert_eq!(told(&mut world), [lost]);
    assert_eq!(
        world.produce(append(1, 100)),
        Some(Err(AppendError::Offline)),
        "what else is lost?"
    );
}

#[test]
fn a_last_block_that_is_damaged_after_its_sync_costs_only_its_batches() {
    let mut plan = setup(1, 1);
    plan.limits.tail_bytes = 0;
    let mut world = World::new(plan);
    assert_eq!(world.produce(append(0, 100)), Some(Ok(())));
    world.pass(10_000);
    world.stored.values_mut().for_each(|file| file.fill(0));
    assert_eq!(world.produce(append(0, 100)), Some(Ok(())));
    let [Notice::Damaged(notice)] = &world.notices[..] else { panic!("{:?}", world.notices) };
    assert_eq!((notice.damage.from, notice.damage.until), (Offset(0), Offset(1)));
}

#[test]
fn a_verification_is_complete_although_the_log_grows_during_its_read() {
    let mut world = World::new(setup(1, 1));
    assert_eq!(world.produce(append(0, 100)), Some(Ok(())));
    world.disk = Disk::Hangs;
    let (partition, from, until) = (partition(0), Offset::ZERO, Offset(i64::MAX));
    world.ask(Request::Verify(Verify {
        partition,
        from,
        until,
        max_bytes: 1 << 20,
        is_remote: false,
    }));
    assert_eq!(world.produce(append(0, 100)), None);
    world.disk = Disk::Works;
    world.settle();
    let verified = world.replies.iter().find_map(|(_, reply)| match reply {
        Reply::Verify(Ok(verified)) => Some((verified.next, verified.is_complete)),
        _ => None,
    });
    assert_eq!(verified, Some((Offset(1), true)));
}

/// Busy says that nothing was stored, and a client may then send the records in another batch.
#[test]
fn an_append_that_may_be_on_the_disk_is_not_answered_as_one_that_was_refused() {
    let mut world = World::new(setup(1, 1));
    world.disk = Disk::Hangs;
    let ticket = world.ask(Request::Produce(vec![append(0, 100)]));
    world.act(|shard, cx| shard.partitions.storage_mut().go_offline(cx));
    world.settle();
    assert_eq!(world.answer(ticket), Some(Err(AppendError::Offline)));
}
