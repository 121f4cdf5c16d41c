//! Logs that are on their way to another directory or shard while the metadata change.

use super::*;
use crate::id::DirectoryIndex;
use crate::io::handover::{GateMessage, HandoverMessage};
use crate::io::moving::MoveStep;
use crate::io::request::Move;
use crate::metadata::record::{Broker, BrokerId, DirectoryId};
use crate::metadata::{Delta, Image, Record, first_state};

const PARTITIONS: u32 = 32;
const SHARD: ShardId = ShardId(1);
const DIRECTORIES: [DirectoryId; 2] = [DirectoryId([3; 16]), DirectoryId([4; 16])];

/// A topic whose partitions are spread unevenly, so their shards do not follow from their indexes.
fn topic(name: &str, id: TopicId) -> Vec<Record> {
    let state = |index: u32| {
        let broker = Broker {
            id: BrokerId(1),
            directory: DIRECTORIES[usize::from(!index.is_multiple_of(3))],
        };
        Record::Partition(first_state(broker, id, PartitionIndex(index)))
    };
    let topic = Record::Topic { name: name.into(), id };
    [topic].into_iter().chain((0..PARTITIONS).map(state)).collect()
}

/// One of four shards on two directories, and its partitions.
fn shard() -> (World, Vec<TopicPartition>) {
    let delta = Delta::from_records(&Image::default(), &topic("t", partition(0).topic));
    let (image, directories) = (delta.expect("a topic").image, DIRECTORIES.into());
    let setup = ShardSetup { id: SHARD, shards: 4, directories, image, ..ShardSetup::small([]) };
    let placement = setup.placement().at_start();
    let own = (0..PARTITIONS).map(partition).filter(|one| placement.owner(*one) == SHARD);
    let (own, owners) = (Vec::from_iter(own), placement.owners().clone());
    let partitions = ShardSetup::small(own.clone()).partitions;
    (World::new(ShardSetup { owners, partitions, ..setup }), own)
}

/// Has the shard apply the first piece of a change. Each tick applies another.
fn begin_delta(world: &mut World, records: &[Record]) {
    let placement = world.shard.placement();
    let delta = Delta::from_records(placement.image(), records).expect("valid records");
    let defaults = placement.defaults_for(&delta);
    world.step(Event::Message(ShardId(0), Message::Publish(Arc::new(delta), defaults)));
}

/// Answers the steps of a move until the shard asks for no more, and returns them.
fn answer_steps(world: &mut World) -> Vec<(ShardId, MoveStep)> {
    let mut steps = Vec::new();
    while let Some((to, message)) = world.fx.messages.pop() {
        if let Message::Move(_, step) = message {
            if !matches!(step, MoveStep::Abort) {
                world.step(Event::Message(to, Message::MoveDone(Ok(()))));
            }
            steps.push((to, step));
        }
    }
    steps
}

#[test]
fn a_move_ends_on_the_shard_where_it_began_although_its_topic_is_deleted() {
    let (mut has_copied_after_deletion, mut has_forgotten) = (false, false);
    for partition in shard().1 {
        let (mut world, _) = shard();
        assert_eq!(world.produce(append(partition.index.0, 10_000)), Some(Ok(())));
        world.pass(10_000);
        let to = DirectoryIndex(1 - world.shard.placement().directory_of(SHARD).0);
        let receiver = world.shard.placement().default_owner_in(to, partition);
        world.ask(Request::Move(vec![Move { partition, to }]));
        begin_delta(&mut world, &[Record::RemoveTopic(partition.topic)]);
        let mut steps = answer_steps(&mut world);
        world.pass(0);
        steps.extend(answer_steps(&mut world));
        assert!(matches!(steps[..], [(_, MoveStep::Begin(_)), .., (_, MoveStep::Abort)]));
        assert!(steps.iter().all(|(to, _)| *to == receiver), "{partition:?}");
        has_copied_after_deletion |= steps.len() > 2;
        has_forgotten |= world.shard.placement().default_owner_in(to, partition) != receiver;
    }
    assert!(has_copied_after_deletion && has_forgotten);
}

#[test]
fn the_gates_of_an_overdue_handover_open_during_a_long_delta() {
    let (mut world, own) = shard();
    let placement = world.shard.placement();
    let to = placement.shards_of(placement.directory_of(SHARD)).find(|other| *other != SHARD);
    let order = HandoverMessage::Order { partition: own[0], to: to.expect("a second shard") };
    // No other shard confirms the closing.
    world.step(Event::Message(ShardId(0), Message::Handover(order)));
    begin_delta(&mut world, &topic("u", TopicId([8; 16])));
    for (ms, opens) in [(0, false), (1_000, true)] {
        world.now.instant = world.now.instant.plus_ms(ms);
        world.step(Event::Tick);
        let has_sent = |is: fn(&Message) -> bool| world.fx.messages.iter().any(|(_, it)| is(it));
        assert!(has_sent(|it| matches!(it, Message::Gate(GateMessage::Close(..)))));
        assert_eq!(has_sent(|it| matches!(it, Message::Gate(GateMessage::Open(..)))), opens);
        assert!(!has_sent(|it| matches!(it, Message::Applied(_))), "the delta goes on");
    }
}
