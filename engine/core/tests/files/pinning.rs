//! Logs that pins and orders hand to other shards: at every step, and when a step cannot be taken.

use std::collections::BTreeMap;
use std::sync::Arc;

use corelog_core::file::ManifestName;
use corelog_core::id::{Offset, ShardId};
use corelog_core::io::effect::{FileAction, FileEffect, Notice};
use corelog_core::io::event::{Event, Failure, Outcome};
use corelog_core::io::handover::{Delay, HandoverMessage, ORDER_MS, PinNotice};
use corelog_core::io::message::Message;
use corelog_core::io::request::{DeletedRange, Reply, Request, Target};
use corelog_core::metadata::command::{
    AlterConfigs, Alteration, Clamp, Configured, CreateTopics, Defaults, Limits, Mode, NewTopic,
    TopicRef,
};
use corelog_core::metadata::image::PINNED_CORES;
use corelog_core::metadata::record::{ConfigRecord, ConfigResource};
use corelog_core::metadata::{Command, Record};
use corelog_core::placement::owner;
use corelog_core::shard::Shard;

use super::broker::{Broker, TOPIC, index_of, partition};
use super::directory::{Directory, Name};
use super::replicas::state;
use super::{PARTITIONS, SHARDS};

/// Sets the topic's cores. Returns whether the change is answered.
pub(super) fn pin(broker: &mut Broker, cores: &str) -> bool {
    let from = broker.image.topic_by_id(TOPIC).expect("the topic").configs.clone();
    let mut to = BTreeMap::clone(&from);
    to.insert(PINNED_CORES.to_owned(), cores.to_owned());
    let of = Configured::Topic("numbers".into());
    let alterations = vec![Alteration { of, from, to: Arc::new(to) }];
    let command = AlterConfigs { alterations, mode: Mode::Apply, max_groups: 0 };
    let reply = broker.ask(Request::Metadata(Command::AlterConfigs(command)));
    matches!(reply, Some(Reply::Metadata(Ok(_))))
}

/// The record that sets the topic's cores.
pub(super) fn pinned(cores: &str) -> Record {
    Record::Config(ConfigRecord {
        resource: ConfigResource::Topic,
        resource_name: "numbers".to_owned(),
        name: PINNED_CORES.to_owned(),
        value: Some(cores.to_owned()),
    })
}

/// Orders a log to a shard. Every shard gets the order, and only its owner may act.
pub(super) fn order(broker: &mut Broker, index: u32, to: u16) {
    let order = HandoverMessage::Order { partition: partition(index), to: ShardId(to) };
    let event = || Event::Message(ShardId(0), Message::Handover(order.clone()));
    broker.settle((0..broker.shards.len()).map(|at| (at, event())).collect());
}

/// The shards that serve a partition.
pub(super) fn serving(broker: &Broker, index: u32) -> Vec<u16> {
    let shards = broker.shards.iter().filter(|shard| shard.log(partition(index)).is_some());
    shards.map(|shard| shard.id().0).collect()
}

/// A partition whose default owner is this shard.
pub(super) fn index_on(shard: u16) -> u32 {
    let is_there = |index: &u32| owner(partition(*index), SHARDS) == ShardId(shard);
    (0..PARTITIONS).find(is_there).expect("each shard has partitions")
}

/// A broker with so many batches in each partition. Thirty fill more than a segment.
pub(super) fn filled(mut directory: Directory, batches: i64) -> Broker {
    let mut broker = Broker::start(&mut directory, SHARDS).expect("fresh");
    broker.create_with(PARTITIONS as i32, &[("file.delete.delay.ms", "0")]);
    for index in 0..PARTITIONS {
        assert!((0..batches).all(|number| broker.append(index, number)));
    }
    broker
}

/// Completes the held manifest appends of one shard, and those that follow from them.
pub(super) fn write_manifest(broker: &mut Broker, shard: u16) {
    while let Some(held) = &mut broker.held_appends
        && let Some(at) = held.iter().position(|(of, _)| *of == usize::from(shard))
    {
        held[at..].rotate_left(1);
        broker.end_held_append(None);
    }
}

#[test]
fn a_pin_moves_logs_and_copies_no_data() {
    let mut broker = filled(Directory::default(), 30);
    broker.pass(20_000);
    let written = broker.segment_bytes_written;
    for (cores, shard) in [("1", Some(1)), ("0", Some(0)), ("", None), ("9", None)] {
        assert!(pin(&mut broker, cores));
        for index in 0..PARTITIONS {
            let expected = shard.unwrap_or(owner(partition(index), SHARDS).0);
            assert_eq!((serving(&broker, index), broker.read(index)), (vec![expected], Ok(30)));
        }
        assert!(!broker.shards.iter().any(Shard::is_moving), "{cores}");
    }
    assert_eq!(broker.segment_bytes_written, written);
    assert!(broker.notices.contains(&Notice::Pin(PinNotice::NoShard("numbers".into()))));
}

#[test]
fn no_acknowledged_batch_is_lost_wherever_handovers_are_killed() {
    for is_manifest_replaced in [false, true] {
        for fuse in 0.. {
            let mut directory = Directory::default();
            if is_manifest_replaced {
                directory.manifest_limits.least_bytes = 0;
            }
            let (mut broker, mut acknowledged) = (filled(directory, 2), [2; PARTITIONS as usize]);
            broker.directory.fuse = Some(fuse);
            for cores in ["1", "0", "", "1"] {
                pin(&mut broker, cores);
                for (index, count) in (0..).zip(&mut acknowledged) {
                    *count += i64::from(broker.lives() && broker.append(index, *count));
                }
            }
            let mut killed = Directory { fuse: None, ..broker.directory.clone() };
            let mut again = Broker::start(&mut killed, 1 + (fuse % 3) as u16).expect("it starts");
            for (index, count) in (0..).zip(acknowledged) {
                let read = again.read(index).expect("it is online");
                assert!((count..=count + 1).contains(&read), "{fuse}: {read} of {count}");
            }
            if broker.lives() {
                assert_eq!(acknowledged, [6; PARTITIONS as usize]);
                break;
            }
        }
    }
}

#[test]
fn an_order_moves_a_log_as_far_as_the_pins_allow() {
    let (mut broker, index) = (filled(Directory::default(), 0), index_on(0));
    // A new pin, or else an order; the shard that has the log then.
    let rows = [
        (Err(1), 1),
        (Ok("0-1"), 1),
        (Err(0), 0),
        (Ok("1"), 1),
        (Err(0), 1),
        (Ok(""), 0),
        (Err(1), 1),
        (Ok("9"), 1),
        (Err(1), 1),
        (Err(0), 0),
    ];
    for (count, (step, shard)) in (0..).zip(rows) {
        match step {
            Ok(cores) => assert!(pin(&mut broker, cores)),
            Err(to) => order(&mut broker, index, to),
        }
        broker.pass(100);
        let routes = broker.shards.iter().map(|one| one.placement().owner(partition(index)).0);
        assert_eq!(Vec::from_iter(routes), [shard; 2], "row {count}");
        assert!(serving(&broker, index) == [shard] && broker.append(index, count), "row {count}");
        let mut again = Broker::start(&mut broker.directory.clone(), 1 + count as u16 % 3);
        assert_eq!(again.as_mut().expect("it starts").read(index), Ok(count + 1));
    }
}

#[test]
fn an_order_lapses_without_a_warning_while_the_disk_is_full() {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(1));
    broker.held_appends = Some(Vec::new());
    order(&mut broker, index, 0);
    broker.end_held_append(Some(Failure::Full));
    broker.pass(ORDER_MS);
    assert!(!broker.shards.iter().any(Shard::is_moving));
    broker.held_appends = None;
    broker.disk_free(1 << 40);
    broker.pass(5_000);
    assert_eq!((serving(&broker, index), broker.read(index)), (vec![1], Ok(3)));
    assert!(!broker.notices.iter().any(|one| matches!(one, Notice::Pin(_))));
}

#[test]
fn recovery_takes_the_later_of_two_manifests() {
    // The range that the next shard deletes, and the log start and end offsets after that.
    let rows = [
        (DeletedRange::From(Offset(10)), (0, 10)),
        (DeletedRange::Before(Some(Offset(28))), (28, 30)),
    ];
    for ((range, expected), (from, to)) in rows.into_iter().flat_map(|r| [(r, (0, 1)), (r, (1, 0))])
    {
        let (mut broker, index) = (filled(Directory::default(), 30), index_on(from));
        broker.pass(20_000);
        // The previous shard never writes its tombstone.
        broker.held_appends = Some(Vec::new());
        assert!(pin(&mut broker, &to.to_string()));
        write_manifest(&mut broker, to);
        assert!(broker.delete(index, range).is_err(), "it waits for the manifest");
        write_manifest(&mut broker, to);
        broker.pass(1_000);
        let mut again = Broker::start(&mut broker.directory.clone(), SHARDS).expect("it starts");
        let [start, end] = [Target::Earliest, Target::Latest].map(|at| again.look_up(index, at));
        assert_eq!(start.zip(end).map(|(start, end)| (start.0, end.0)), Some(expected), "{to}");
    }
}

#[test]
fn deleted_files_go_in_order_across_a_handover() {
    let (mut broker, index) = (filled(Directory::default(), 90), index_on(0));
    let set_delay = |broker: &mut Broker, ms: &str| {
        let Record::Config(record) = pinned(ms) else { unreachable!("a pin is a config") };
        let name = "file.delete.delay.ms".to_owned();
        broker.publish(&[Record::Config(ConfigRecord { name, ..record })]);
    };
    let bases = |broker: &Broker| {
        Vec::from_iter(broker.directory.files.keys().filter_map(|name| match name {
            Name::Segment(segment) if index_of(*segment) == Some(index) => Some(segment.base),
            _ => None,
        }))
    };
    broker.pass(20_000);
    let all = bases(&broker);
    assert!(all.len() > 2, "{all:?}");
    set_delay(&mut broker, "60000");
    assert_eq!(broker.delete(index, DeletedRange::Before(Some(all[1]))), Ok(all[1]));
    broker.publish(&[pinned("1")]);
    broker.pass(1_000);
    assert_eq!((serving(&broker, index), bases(&broker)), (vec![1], all.clone()));
    set_delay(&mut broker, "0");
    assert_eq!(broker.delete(index, DeletedRange::Before(Some(all[2]))), Ok(all[2]));
    broker.pass(1_000);
    assert_eq!(bases(&broker), all[2..]);
}

#[test]
fn appends_do_not_wait_for_the_next_manifest() {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
    broker.pass(20_000);
    broker.held_appends = Some(Vec::new());
    assert!(pin(&mut broker, "1") && broker.append(index, 3));
    assert_eq!(serving(&broker, index), [1]);
    let mut again = Broker::start(&mut broker.directory.clone(), SHARDS).expect("it starts");
    assert_eq!(again.read(index), Ok(4));
}

#[test]
fn the_previous_manifest_does_not_stand_in_for_a_lost_one() {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
    assert!(pin(&mut broker, "1"));
    assert!((3..200).all(|number| broker.append(index, number)));
    let mut directory = broker.stop();
    let lost = Name::Manifest(ManifestName { start: directory.starts, shard: ShardId(1) });
    directory.files.remove(&lost).expect("the manifest");
    assert_eq!(Broker::start(&mut directory, SHARDS).expect("it starts").read(index), Ok(200));
}

#[test]
fn a_log_on_a_full_disk_is_read_where_it_is_until_there_is_room() {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(1));
    broker.held_appends = Some(Vec::new());
    assert!(pin(&mut broker, "0"));
    broker.end_held_append(Some(Failure::Full));
    assert_eq!((serving(&broker, index), broker.read(index)), (vec![1], Ok(3)));
    let is_delayed =
        |one: &Notice| matches!(one, Notice::Pin(PinNotice::Delayed(_, Delay::DiskFull)));
    assert!(broker.notices.iter().any(is_delayed), "{:?}", broker.notices);
    assert!(pin(&mut broker, "0,9"), "the metadata go on");
    assert_eq!(broker.held_appends.take().map(|held| held.len()), Some(0));
    broker.disk_free(1 << 40);
    broker.pass(5_000);
    broker.disk_free(1 << 40);
    assert!(broker.append(index, 3));
    assert_eq!((serving(&broker, index), broker.read(index)), (vec![0], Ok(4)));
}

#[test]
fn a_log_that_fails_while_it_is_flushed_goes_to_its_owner_at_the_next_start() {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
    broker.failing.insert(partition(index));
    assert!(pin(&mut broker, "1"));
    assert_eq!(broker.read(index), Err("Offline".to_owned()));
    let mut again = Broker::start(&mut broker.stop(), SHARDS).expect("it starts");
    assert_eq!((serving(&again, index), again.read(index)), (vec![1], Ok(3)));
}

#[test]
fn a_topic_is_deleted_at_any_stage_of_its_handover() {
    for is_flushed in [false, true] {
        let mut broker = filled(Directory::default(), 3);
        broker.pass(if is_flushed { 20_000 } else { 0 });
        broker.held_appends = Some(Vec::new());
        assert!(pin(&mut broker, "1"));
        broker.ask(Request::Metadata(Command::DeleteTopics(vec![TopicRef::ById(TOPIC)])));
        (0..SHARDS).for_each(|shard| write_manifest(&mut broker, shard));
        broker.held_appends = None;
        broker.pass(2_000);
        let is_left = |name: &Name| matches!(name, Name::Segment(one) if index_of(*one).is_some());
        assert!(!broker.directory.files.keys().any(is_left), "{is_flushed}");
        assert!(!broker.shards.iter().any(Shard::is_moving), "{is_flushed}");
    }
}

#[test]
fn a_replica_that_returns_starts_empty_whichever_shard_had_it() {
    for (cores, shard) in [("1", 1), ("", 0)] {
        let (mut broker, index) = (filled(Directory::default(), 3), index_on(0));
        broker.publish(&[pinned("1")]);
        assert!(broker.append(index, 3));
        broker.publish(&[state(index, &[(2, 4)])]);
        broker.publish(&[pinned(cores), state(index, &[(1, 3)])]);
        broker.pass(500);
        assert_eq!(serving(&broker, index), [shard]);
        for count in 0..3 {
            let mut again = Broker::start(&mut broker.directory.clone(), 1).expect("it starts");
            assert_eq!(again.read(index), Ok(count), "{cores}");
            assert!(broker.append(index, count));
        }
    }
}

/// A replica of shard 1 was removed from shard 0, which has yet to report that. It has returned,
/// and the topic is no longer pinned.
fn returned() -> (Broker, u32) {
    let (mut broker, index) = (filled(Directory::default(), 3), index_on(1));
    broker.publish(&[pinned("0")]);
    broker.pass(20_000);
    broker.publish(&[state(index, &[(2, 4)])]);
    broker.publish(&[pinned(""), state(index, &[(1, 3)])]);
    (broker, index)
}

#[test]
fn a_replica_that_returns_opens_without_a_further_event() {
    let (mut broker, index) = returned();
    assert!(serving(&broker, index).is_empty());
    broker.leap(100);
    assert!(broker.append(index, 0));
}

#[test]
fn the_empty_log_of_a_removed_replica_does_not_stand_in_for_a_lost_manifest() {
    let (mut broker, index) = returned();
    broker.pass(500);
    assert!((0..200).all(|number| broker.append(index, number)));
    let mut directory = broker.stop();
    let lost = Name::Manifest(ManifestName { start: directory.starts, shard: ShardId(1) });
    directory.files.remove(&lost).expect("the manifest");
    assert_eq!(Broker::start(&mut directory, SHARDS).expect("it starts").read(index), Ok(200));
}

#[test]
fn thousands_of_displaced_partitions_leave_the_pinned_core() {
    const MANY: u32 = 5_000;
    // The topic's records must fit one commit.
    let mut directory = Directory { journal_bytes: Some(2 << 20), ..Directory::default() };
    let mut broker = Broker::start(&mut directory, SHARDS).expect("fresh");
    let topic = NewTopic {
        name: "numbers".into(),
        id: TOPIC,
        partitions: MANY as i32,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: BTreeMap::new(),
    };
    broker.ask(Request::Metadata(Command::CreateTopics(CreateTopics {
        topics: vec![topic],
        mode: Mode::Apply,
        defaults: Defaults { partitions: 1, replication_factor: Some(1) },
        clamp: Clamp::Off,
        limits: Limits::of(10_000),
    })));
    // Neither the response nor the handovers of idle logs wait for a disk.
    broker.held_appends = Some(Vec::new());
    assert!(pin(&mut broker, "1"));
    assert!((0..MANY).all(|index| serving(&broker, index) == [1]));
}

#[test]
fn a_received_log_is_truncated_only_after_its_first_record() {
    let (mut broker, index) = (filled(Directory::default(), 30), index_on(0));
    broker.pass(20_000);
    // Shard 1 receives the log while it writes a manifest record of another.
    broker.held_appends = Some(Vec::new());
    assert!(broker.delete(index_on(1), DeletedRange::Before(Some(Offset(1)))).is_err());
    assert!(pin(&mut broker, "1"));
    assert_eq!(serving(&broker, index), [1]);

    // That write ends in the turn in which the truncation arrives.
    broker.stalled = Some((ShardId(1), Vec::new()));
    assert!(broker.cut(index, 10).is_err(), "it waits for the shard");
    let (_, calls) = broker.stalled.take().expect("it is stalled");
    let held = broker.held_appends.as_mut().expect("they are held");
    let at = held.iter().position(|(shard, _)| *shard == 1).expect("a write of shard 1");
    let (_, FileEffect { id, action }) = held.remove(at);
    let FileAction::AppendManifest(bytes) = action else { panic!("only appends are held") };
    let name = Name::Manifest(ManifestName { start: broker.directory.starts, shard: ShardId(1) });
    broker.directory.files.get_mut(&name).expect("the manifest").extend_from_slice(&bytes);
    let events = [Event::Done(id, Outcome::Done)].into_iter().chain(calls);
    broker.settle(events.map(|event| (1, event)).collect());

    // The write in flight has the log as it was received.
    write_manifest(&mut broker, 1);
    assert_eq!(broker.read(index), Ok(10));
    assert!(broker.append(index, 10));
    let mut again = Broker::start(&mut broker.directory.clone(), SHARDS).expect("it starts");
    assert_eq!(again.read(index), Ok(11));
}
