//! A shard follows the metadata of a cluster: it has logs for its broker's replicas only.

use std::sync::Arc;

use super::{World, append, partition};
use crate::id::ShardId;
use crate::io::event::Event;
use crate::io::message::Message;
use crate::io::request::AppendError;
use crate::io::setup::ShardSetup;
use crate::metadata::record::{Broker, BrokerId, DirectoryId, PartitionRecord};
use crate::metadata::{Controller, Image, Record, first_state};

/// Broker 1 has the directory of [`ShardSetup::small`].
fn broker(id: i32) -> Broker {
    Broker { id: BrokerId(id), directory: DirectoryId([id as u8 + 2; 16]) }
}

fn assigned(replicas: &[i32]) -> Record {
    Record::Partition(PartitionRecord {
        replicas: replicas.iter().map(|id| broker(*id).id).collect(),
        directories: replicas.iter().map(|id| broker(*id).directory).collect(),
        ..first_state(broker(replicas[0]), partition(0).topic, partition(0).index)
    })
}

#[test]
fn a_log_exists_while_its_broker_is_a_replica() {
    // The replicas, and the log end offset after one more append.
    let steps: &[(&str, &[i32], Option<i64>)] = &[
        ("created elsewhere", &[2, 3], None),
        ("added", &[2, 3, 1], Some(1)),
        ("another first replica", &[3, 1], Some(2)),
        ("first replica", &[1, 3], Some(3)),
        ("removed", &[3, 2], None),
        ("changed elsewhere", &[2], None),
    ];
    let mut world = World::new(ShardSetup::small([]));
    let mut controller = Controller::new(broker(2), Image::default());
    let topic = Record::Topic { name: "t".into(), id: partition(0).topic };
    controller.replay(&[topic]).expect("a new topic");
    for (name, replicas, end) in steps {
        let delta = controller.replay(&[assigned(replicas)]).expect("its partition");
        world.step(Event::Message(ShardId(0), Message::Publish(Arc::new(delta), Arc::default())));
        let answer = end.map(drop).ok_or(AppendError::NotLeader);
        assert_eq!(world.produce(append(0, 10)), Some(answer), "{name}");
        assert_eq!(world.shard.high_watermark(partition(0)).map(|end| end.0), *end, "{name}");
    }
}
