//! The share coordinator over a log in memory.

mod losses;

use std::sync::Arc;

use super::DeliveryState::{Acknowledged, Archived, Available};
use super::coordinator::Output;
use super::record::{Progress, Record, Snapshot};
use super::{
    DeliveryState, MAX_BATCHES, Reply, Request, StateBatch, StateCoordinator, StateError, batches,
};
use crate::id::{LeaderEpoch, Now, Offset, PartitionIndex, Timestamp, TopicId, TopicPartition};
use crate::limits::Limit;
use crate::metadata::Image;
use crate::metadata::record::{self as metadata, BrokerId, LeaderRecovery, PartitionRecord};
use crate::share::ShareKey;
use crate::share::settings::StateSettings;

const TOPIC: TopicId = TopicId([7; 16]);
const PARTITIONS: u32 = 5;
const INTERVAL_MS: u64 = 300_000;

type Outcome = Result<Reply, StateError>;

fn key(index: u32) -> ShareKey {
    let partition = TopicPartition { topic: TOPIC, index: PartitionIndex(index) };
    ShareKey { group: "g".into(), partition }
}

fn batch(first: i64, last: i64, state: DeliveryState, delivery_count: i16) -> StateBatch {
    StateBatch { first: Offset(first), last: Offset(last), state, delivery_count }
}

fn initialize(index: u32, state_epoch: i32, start: i64) -> Request {
    Request::Initialize { key: key(index), state_epoch, start: Offset(start) }
}

fn read(index: u32, epoch: i32) -> Request {
    Request::Read { key: key(index), leader_epoch: LeaderEpoch(epoch), log: None }
}

/// With the state and leader epochs, and the start offset with the count of finished records.
fn write(index: u32, epochs: (i32, i32), start: (i64, i32), batches: &[StateBatch]) -> Request {
    Request::Write {
        key: key(index),
        state_epoch: epochs.0,
        leader_epoch: LeaderEpoch(epochs.1),
        start: Offset(start.0),
        delivery_complete_count: start.1,
        batches: batches.to_vec(),
    }
}

fn summarize(index: u32) -> Request {
    Request::Summary { key: key(index) }
}

fn state(state_epoch: i32, start: i64, batches: &[StateBatch]) -> Outcome {
    Ok(Reply::State { state_epoch, start: Offset(start), batches: batches.to_vec() })
}

/// With the counts of finished and of waiting records.
fn summary(state_epoch: i32, leader: i32, start: i64, counts: (i32, u32)) -> Outcome {
    let (leader_epoch, start) = (LeaderEpoch(leader), Offset(start));
    Ok(Reply::Summary {
        state_epoch,
        leader_epoch,
        start,
        delivery_complete_count: counts.0,
        has_due_letters: false,
        waiting: Some(counts.1),
    })
}

fn image() -> Arc<Image> {
    let mut image = Image::default();
    image.replay(&metadata::Record::Topic { name: "t".into(), id: TOPIC }).unwrap();
    for index in 0..PARTITIONS {
        let partition = PartitionRecord {
            topic: TOPIC,
            index: PartitionIndex(index),
            replicas: vec![BrokerId(0)],
            isr: vec![BrokerId(0)],
            removing: Vec::new(),
            adding: Vec::new(),
            leader: BrokerId(0),
            recovery: LeaderRecovery::Recovered,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: 0,
            directories: Vec::new(),
            eligible_leaders: None,
            last_eligible_leaders: None,
        };
        image.replay(&metadata::Record::Partition(partition)).unwrap();
    }
    Arc::new(image)
}

struct World {
    coordinator: StateCoordinator,
    image: Arc<Image>,
    now: Now,
    log: Vec<Record>,
    log_start: usize,
    /// The offsets that the operator has dropped.
    skipped: std::ops::Range<i64>,
    losses: Vec<super::Loss>,
}

impl World {
    fn new() -> World {
        let coordinator = StateCoordinator::new(StateSettings::default());
        let (image, now) = (image(), Now::default());
        let (log, losses) = Default::default();
        let mut world = World { coordinator, image, now, log, log_start: 0, skipped: 0..0, losses };
        world.reload();
        world
    }

    fn reload(&mut self) {
        let settings = StateSettings { updates_per_snapshot: 3, ..StateSettings::default() };
        self.coordinator = StateCoordinator::new(settings);
        self.coordinator.learn(&self.image);
        for (at, record) in (0..).zip(&self.log).skip(self.log_start) {
            if self.skipped.contains(&at) {
                self.coordinator.skipped(Offset(at));
                continue;
            }
            let (key, value) = record.encode();
            let read = Record::decode(&key, value.as_deref()).unwrap().unwrap();
            assert_eq!(&read, record);
            self.coordinator.replay(&read, (Offset(at), Offset(at + 1)));
        }
        self.losses.extend(self.coordinator.loaded(self.now).losses);
        self.coordinator.check_all();
    }

    /// Makes a batch durable at once, and prunes.
    fn follow(&mut self, mut output: Output) -> Option<Outcome> {
        self.losses.append(&mut output.losses);
        if let Some((number, records)) = output.batch.take() {
            assert!(output.replies.is_empty(), "a reply precedes its record");
            self.log.extend(records);
            output = self.coordinator.durable(number);
        }
        self.log_start = self.log_start.max(output.prune.map_or(0, |offset| offset.0 as usize));
        self.coordinator.check_all();
        output.replies.pop().map(|(_, outcome)| outcome)
    }

    fn ask(&mut self, request: Request) -> Outcome {
        let output = self.coordinator.request(self.now, 0, request);
        self.follow(output).expect("a reply")
    }

    fn pass(&mut self, ms: u64) {
        let until = self.now.instant.plus_ms(ms);
        while let Some(at) = self.coordinator.next_deadline().filter(|at| *at <= until) {
            self.now.instant = self.now.instant.max(at);
            let output = self.coordinator.tick(self.now);
            self.follow(output);
        }
        self.now.instant = until;
    }
}

#[test]
fn requests_get_kafkas_replies_with_and_without_reloads() {
    use StateError::{FencedLeaderEpoch, FencedStateEpoch, Uninitialized, UnknownPartition};
    let done = || Ok(Reply::Done);
    let (released, accepted) = (batch(10, 19, Available, 1), batch(14, 15, Acknowledged, 1));
    let merged = [batch(12, 13, Available, 1), accepted, batch(16, 19, Available, 1)];
    for reloads in [false, true] {
        let mut world = World::new();
        for (request, expected) in [
            (summarize(0), summary(0, 0, -1, (-1, 0))),
            (read(0, 0), Err(Uninitialized)),
            (write(0, (1, 0), (0, 0), &[]), Err(Uninitialized)),
            (Request::Delete { key: key(0) }, done()),
            (initialize(PARTITIONS, 1, -1), Err(UnknownPartition)),
            (summarize(PARTITIONS), Err(UnknownPartition)),
            (initialize(0, -1, -1), Err(StateError::Invalid("The state epoch is negative."))),
            (initialize(0, 2, -1), done()),
            (summarize(0), summary(2, 0, -1, (-1, 0))),
            (read(0, -1), Err(StateError::Invalid("The leader epoch is negative."))),
            (read(0, 5), state(2, -1, &[])),
            (read(0, 4), Err(FencedLeaderEpoch)),
            (write(0, (2, 4), (10, 0), &[]), Err(FencedLeaderEpoch)),
            (write(0, (1, 5), (10, 0), &[]), Err(FencedStateEpoch)),
            (write(0, (2, 5), (10, 0), &[released]), done()),
            (write(0, (2, 5), (12, 2), &[accepted]), done()),
            // Late writes lower neither the start offset nor the count.
            (write(0, (2, 5), (10, 0), &[released]), done()),
            (write(0, (2, 5), (12, 1), &[]), done()),
            // Nor does a late copy of the first Initialize.
            (initialize(0, 2, -1), done()),
            (summarize(0), summary(2, 5, 12, (2, 6))),
            (read(0, 6), state(2, 12, &merged)),
            (initialize(0, 1, 0), Err(FencedStateEpoch)),
            (initialize(0, 3, 4), done()),
            (read(0, 5), Err(FencedLeaderEpoch)),
            (write(0, (2, 6), (20, 0), &[]), Err(FencedStateEpoch)),
            (read(0, 6), state(3, 4, &[])),
            // A late copy of a reset does not rewind the state.
            (write(0, (3, 6), (9, 0), &[]), done()),
            (initialize(0, 3, 4), done()),
            (read(0, 6), state(3, 9, &[])),
            (Request::Delete { key: key(0) }, done()),
            (read(0, 6), Err(Uninitialized)),
            (initialize(0, 1, 0), done()),
            (write(0, (3, 6), (20, 0), &[]), Err(FencedStateEpoch)),
            (read(0, 0), state(1, 0, &[])),
        ] {
            assert_eq!(world.ask(request.clone()), expected, "{request:?}");
            if reloads {
                world.reload();
            }
        }
        let is_due_snapshot = |record: &Record| match record {
            Record::Snapshot(_, Some(snapshot)) => snapshot.progress.batches == merged,
            _ => false,
        };
        assert!(is_due_snapshot(&world.log[4]), "{:?}", world.log);
    }
}

#[test]
fn merged_batches_are_the_maximum_of_each_offset() {
    let mut seed = 1u64;
    let mut below = |bound: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        ((seed >> 33) % bound) as i64
    };
    for _ in 0..500 {
        let (mut stored, mut model, mut start) = (Vec::new(), [None; 48], -1);
        for _ in 0..6 {
            let mut new = Vec::new();
            for _ in 0..below(6) {
                let (first, state) = (below(40), DeliveryState::of(below(5) as i8).unwrap());
                new.push(batch(first, first + below(8) - 1, state, below(3) as i16));
            }
            start += below(4);
            batches::add(&mut stored, &new, Offset(start));
            let mut found = [None; 48];
            for (list, offsets) in [(&new, &mut model), (&stored, &mut found)] {
                for one in list {
                    for offset in one.first.0..=one.last.0 {
                        let cell = &mut offsets[offset as usize];
                        *cell = (*cell).max(Some((one.delivery_count, one.state)));
                    }
                }
            }
            model[..start.max(0) as usize].fill(None);
            assert_eq!(found, model);
            assert!(batches::is_normal(&stored), "{stored:?}");
        }
    }
    let mut stored = vec![batch(i64::MIN, i64::MAX, Available, 1)];
    batches::add(&mut stored, &[batch(0, i64::MAX, Archived, 1)], Offset(-1));
    assert_eq!(stored, [batch(i64::MIN, -1, Available, 1), batch(0, i64::MAX, Archived, 1)]);
}

#[test]
fn a_write_of_old_and_fresh_records_keeps_the_batches_between_them() {
    let one = |at: i64| batch(at, at, if at % 2 == 0 { Available } else { Acknowledged }, 1);
    let mut stored = Vec::from_iter((0..12).map(one));
    let new = [batch(2, 2, Acknowledged, 1), batch(12, 14, Acknowledged, 1)];
    batches::add(&mut stored, &new, Offset(0));
    let mut expected = vec![one(0), batch(1, 3, Acknowledged, 1)];
    expected.extend((4..11).map(one));
    expected.push(batch(11, 14, Acknowledged, 1));
    assert_eq!(stored, expected);
}

#[test]
fn a_load_of_a_wide_state_arrives_at_the_state_that_was_written() {
    let waiting = Vec::from_iter((0..8).map(|at| batch(2 * at, 2 * at, Available, 1)));
    let accepted = |at: i64| batch(at, at, Acknowledged, 2);
    let writes = [
        (0, waiting),
        (0, vec![accepted(12)]),
        (1, Vec::new()),
        (1, vec![accepted(4), batch(20, 20, Available, 1)]),
        (3, vec![accepted(5), batch(12, 13, Available, 1), accepted(20)]),
        (15, Vec::new()),
        (15, vec![accepted(21)]),
    ];
    for count in 1..=writes.len() {
        let mut world = World::new();
        // Without snapshots in between, the load has to merge every update.
        world.coordinator = StateCoordinator::new(StateSettings::default());
        world.coordinator.learn(&world.image);
        world.ask(initialize(0, 1, 0)).unwrap();
        for (start, written) in &writes[..count] {
            assert_eq!(world.ask(write(0, (1, 0), (*start, 0), written)), Ok(Reply::Done));
        }
        let before = world.ask(read(0, 0));
        world.reload();
        assert_eq!(world.ask(read(0, 0)), before, "after {count} writes");
    }
}

#[test]
fn records_have_kafkas_bytes() {
    let progress = |delivery_complete_count| Progress {
        snapshot_epoch: 1,
        leader_epoch: LeaderEpoch(3),
        log_epoch: None,
        start: Offset(4),
        delivery_complete_count,
        batches: vec![batch(7, 8, Archived, 9)],
    };
    let (created, written) = (Timestamp(5), Timestamp(6));
    let snapshot = Snapshot { state_epoch: 2, created, written, progress: progress(10) };
    let list = "02 0000000000000007 0000000000000008 04 0009 00";
    let times = "0000000000000005 0000000000000006";
    let whole = format!("0000 00000001 00000002 00000003 0000000000000004 {times} {list}");
    for (record, kind, value) in [
        (Record::Snapshot(key(2), Some(snapshot)), 0, Some(format!("{whole} 01 00 04 0000000a"))),
        (Record::Snapshot(key(2), None), 0, None),
        (
            Record::Update(key(2), progress(-1)),
            1,
            Some(format!("0000 00000001 00000003 0000000000000004 {list} 00")),
        ),
    ] {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let (found_key, found) = record.encode();
        assert_eq!(hex(&found_key), format!("000{kind}000167{}00000002", "07".repeat(16)));
        assert_eq!(found.as_deref().map(hex), value.map(|value| value.replace(' ', "")));
        for length in 0..found.as_ref().map_or(0, |found| found.len()) {
            let cut = found.as_deref().map(|found| &found[..length]);
            assert!(Record::decode(&found_key, cut).is_err(), "{length} bytes");
        }
    }
    assert_eq!(Record::decode(&[0, 2], Some(&[1])), Ok(None));
}

#[test]
fn a_failed_batch_is_undone_with_the_replies_behind_it() {
    let mut world = World::new();
    world.ask(initialize(0, 1, 0)).unwrap();
    let mut numbers = Vec::new();
    for (number, request) in (1..).zip([
        write(0, (1, 0), (5, 0), &[]),
        write(0, (1, 0), (9, 1), &[batch(10, 10, Acknowledged, 1)]),
        summarize(0),
        initialize(1, 1, 0),
        Request::Delete { key: key(0) },
    ]) {
        let output = world.coordinator.request(world.now, number, request);
        assert!(output.replies.is_empty());
        numbers.extend(output.batch.map(|(number, _)| number));
    }
    let error = StateError::NotAvailable;
    let mut failed = world.coordinator.failed(world.now, numbers[1], error).replies;
    failed.sort_by_key(|(number, _)| *number);
    assert_eq!(failed, [2, 3, 4, 5].map(|number| (number, Err(error))));
    assert!(world.coordinator.failed(world.now, numbers[2], error).replies.is_empty());
    assert_eq!(world.coordinator.durable(numbers[0]).replies, [(1, Ok(Reply::Done))]);
    assert_eq!(world.ask(read(0, 0)), state(1, 5, &[]));
    assert_eq!(world.ask(read(1, 0)), Err(StateError::Uninitialized));
}

#[test]
fn a_summary_counts_the_unfinished_records_that_were_delivered() {
    let mut world = World::new();
    world.ask(initialize(0, 1, 0)).unwrap();
    for (start, written, waiting) in [
        (0, batch(0, 9, Available, 0), 0),
        (0, batch(0, 4, Available, 1), 5),
        (0, batch(3, 5, Available, 2), 6),
        (0, batch(1, 1, Acknowledged, 2), 5),
        (0, batch(5, 5, Archived, 3), 4),
        (3, batch(20, 20, Available, 1), 3),
        (3, batch(30, 1 << 40, Available, 1), u32::MAX),
    ] {
        world.ask(write(0, (1, 0), (start, 0), &[written])).unwrap();
        world.reload();
        assert_eq!(world.ask(summarize(0)), summary(1, 0, start, (0, waiting)), "{written:?}");
    }
}

#[test]
fn pruning_keeps_every_state_and_a_quiet_log_stops_growing() {
    let mut world = World::new();
    let kept = [batch(100, 101, Archived, 5)];
    for index in 0..PARTITIONS {
        world.ask(initialize(index, 1, 0)).unwrap();
        world.ask(write(index, (1, 0), (1, 2), &kept)).unwrap();
    }
    for start in 2..50 {
        world.ask(write(0, (1, 0), (start, 2), &[])).unwrap();
    }
    world.pass(4 * INTERVAL_MS);
    let length = world.log.len();
    assert!(length - world.log_start <= 2 * PARTITIONS as usize, "{length} {}", world.log_start);
    world.pass(4 * INTERVAL_MS);
    assert_eq!(world.log.len(), length);
    world.reload();
    for index in 0..PARTITIONS {
        assert_eq!(world.ask(read(index, 0)), state(1, if index == 0 { 49 } else { 1 }, &kept));
    }
}

#[test]
fn pruning_waits_for_the_snapshot_that_allows_it() {
    for is_durable in [false, true] {
        let mut world = World::new();
        world.ask(initialize(0, 1, 0)).unwrap();
        let (number, _) =
            world.coordinator.request(world.now, 1, initialize(0, 2, 0)).batch.unwrap();
        world.pass(INTERVAL_MS);
        assert_eq!(world.log_start, 0);
        let output = match is_durable {
            true => world.coordinator.durable(number),
            false => world.coordinator.failed(world.now, number, StateError::NotAvailable),
        };
        assert_eq!(output.prune, is_durable.then_some(Offset(1)));
    }
}

#[test]
fn the_states_of_a_deleted_topic_get_tombstones() {
    for is_loaded in [true, false] {
        let mut world = World::new();
        for index in 0..PARTITIONS {
            world.ask(initialize(index, 1, 0)).unwrap();
        }
        Arc::make_mut(&mut world.image).replay(&metadata::Record::RemoveTopic(TOPIC)).unwrap();
        if is_loaded {
            world.coordinator.learn(&world.image);
            world.coordinator.topics_deleted(world.now);
            world.pass(100);
        } else {
            world.reload();
            world.pass(INTERVAL_MS + 100);
        }
        let tombstones = Vec::from_iter((0..PARTITIONS).map(|at| Record::Snapshot(key(at), None)));
        assert_eq!(world.log[PARTITIONS as usize..], tombstones);
        world.pass(INTERVAL_MS);
        assert_eq!(world.log_start, world.log.len() - 1);
    }
}

#[test]
fn the_batches_of_a_state_are_limited() {
    let mut world = World::new();
    world.ask(initialize(0, 1, 0)).unwrap();
    let second = |at: i64| batch(2 * at, 2 * at, Acknowledged, 1);
    let (most, more) = (Vec::from_iter((0..MAX_BATCHES as i64).map(second)), [second(1 << 20)]);
    assert_eq!(world.ask(write(0, (1, 0), (0, 0), &most)), Ok(Reply::Done));
    let output = world.coordinator.request(world.now, 1, write(0, (1, 0), (0, 0), &more));
    assert_eq!(output.limits, [Limit::StateBatches("g".into(), MAX_BATCHES)]);
    assert!(matches!(world.follow(output), Some(Err(StateError::Invalid(_)))));
    assert_eq!(world.ask(write(0, (1, 0), (1, 0), &more)), Ok(Reply::Done));
}
