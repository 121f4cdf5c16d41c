//! A follower learns in one delta that a mirror has adopted its topic, and that it leads.

use super::*;
use crate::id::{ProducerEpoch, ProducerId};
use crate::io::mirrored::split_copy;
use crate::io::request::MirrorRefusal;
use crate::mirror::NAME;
use crate::record::Sequence;

fn mirror_config(value: Option<&str>) -> Record {
    let (resource, resource_name, name) = (ConfigResource::Topic, "t".into(), NAME.into());
    Record::Config(ConfigRecord { resource, resource_name, name, value: value.map(str::to_owned) })
}

/// The copy of one batch at offset 0.
fn first_copy(is_transactional: bool) -> Request {
    let id = ProducerId(7).mirrored();
    let builder = BatchBuilder::new(Codec::None).producer(id, ProducerEpoch(0), Sequence(0));
    let mut builder = if is_transactional { builder.transactional() } else { builder };
    builder.append(NewRecord::default());
    let copy = split_copy(own(), &builder.build().expect("a batch"), 1 << 20);
    Request::Produce(copy.expect("a valid batch").appends)
}

#[test]
fn an_election_that_overtakes_an_adoption_takes_no_offset() {
    for is_transactional in [true, false] {
        let mut cluster = Cluster::new(&[1, 2], &[1, 2]);
        cluster.publish(&[mirror_config(Some("east"))]);
        cluster.reach(2, 0);
        cluster.world.ask(first_copy(is_transactional));
        cluster.reach(2, 1);
        cluster.assign((2, 1), &[1, 2], &[1, 2]);
        cluster.publish(&[mirror_config(None)]);

        // So many elections take several pieces.
        let mut records = vec![mirror_config(Some("east"))];
        for of in (0..16).map(partition) {
            let epochs = cluster.image.partition(of).expect("it exists").epochs;
            records.push(Record::Partition(PartitionRecord {
                leader_epoch: LeaderEpoch(2),
                partition_epoch: epochs.partition + 1,
                ..state(of, 1, &[1, 2], &[1])
            }));
        }
        let delta = Delta::from_records(&cluster.image, &records).expect("records that fit");
        cluster
            .world
            .step(Event::Message(ShardId(0), Message::Publish(Arc::new(delta), Arc::default())));
        for error in [AppendError::NotLeader, AppendError::Mirror(MirrorRefusal::ReadOnly)] {
            assert_eq!(cluster.world.produce(batch(Acks::Leader, 10)), Some(Err(error)));
            cluster.world.pass(0);
        }
        let log = cluster.world.shard.log(own()).expect("it is online");
        assert_eq!(log.watermarks().end().offset, Offset(1));
        assert_eq!(log.producers().has_mirrored_open(), is_transactional);
    }
}
