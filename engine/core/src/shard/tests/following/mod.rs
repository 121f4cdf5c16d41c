//! A shard follows a scripted leader.

mod lanes;
mod leader;
mod logs;
mod moves;
mod old_logs;
mod repairs;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use super::{Disk, World, append, partition};
use crate::id::{
    BrokerEpoch, EffectId, Instant, LeaderEpoch, Offset, ShardId, Ticket, TopicPartition,
};
use crate::io::effect::Notice;
use crate::io::event::Event;
use crate::io::lifecycle::LifecycleMessage;
use crate::io::message::Message;
use crate::io::notice::ClusterNotice;
use crate::io::notice::lane::LaneNotice;
use crate::io::peer::{Channel, LaneClass, PeerFailure, PeerRequest, ReplicaFetch, SendToPeer};
use crate::io::setup::{ShardLimits, ShardSetup};
use crate::lifecycle::tests::controller::first_start;
use crate::log::Log;
use crate::metadata::record::{
    Broker, BrokerId, ConfigRecord, ConfigResource, DirectoryId, PartitionRecord,
};
use crate::metadata::registration::{Endpoint, Registration};
use crate::metadata::{Delta, Image, Record, first_state};
use crate::placement::owner;
use crate::settings::cluster::ClusterSettings;
use leader::{Leader, LeaderLog, Poll, header};

const SHARD: ShardId = ShardId(1);
const PORT: u16 = 9092;

/// Broker 1 has the directory of [`ShardSetup::small`].
fn directory(broker: i32) -> DirectoryId {
    DirectoryId([(broker + 2) as u8; 16])
}

/// A batch of one record with so many bytes.
fn batch(bytes: usize) -> Bytes {
    append(0, bytes).batch
}

/// Broker 1's second shard, and broker 2, which leads.
struct Pair {
    world: World,
    leader: Leader,
    image: Image,
    /// Partitions of the shard.
    own: Vec<TopicPartition>,
    polls: VecDeque<(EffectId, Channel, Instant, Poll)>,
    /// The leader's port; requests to another fail.
    port: u16,
    fetches: Vec<(LaneClass, ReplicaFetch)>,
    /// Requests that have failed.
    failures: usize,
    partition_epoch: i32,
}

impl Pair {
    /// So many partitions, of which broker 1 is an in-sync follower.
    fn new(count: usize) -> Pair {
        let mut pair = Pair::unassigned(count, |_| {});
        (0..count).for_each(|at| pair.assign(at, 2, &[2, 1], &[2, 1]));
        pair
    }

    /// So many partitions that only broker 2 has.
    fn unassigned(count: usize, limit: impl FnOnce(&mut ShardLimits)) -> Pair {
        let mut setup =
            ShardSetup { id: SHARD, shards: 2, is_fenced: true, ..ShardSetup::small([]) };
        setup.limits.cluster = Some(Arc::new(ClusterSettings::new(Vec::new())));
        setup.membership = Some(Arc::new(first_start()));
        limit(&mut setup.limits);
        let all = (0..2 * count as u32).map(partition);
        let own: Vec<_> = all.clone().filter(|one| owner(*one, 2) == SHARD).collect();
        let mut leader = Leader::default();
        leader.logs = own.iter().map(|one| (*one, LeaderLog::default())).collect();
        let mut pair = Pair {
            world: World::new(setup),
            leader,
            image: Image::default(),
            own,
            polls: VecDeque::new(),
            port: PORT,
            fetches: Vec::new(),
            failures: 0,
            partition_epoch: 0,
        };
        pair.register(1, PORT);
        pair.register(2, PORT);
        let broker = Broker { id: BrokerId(2), directory: directory(2) };
        let mut records = vec![Record::Topic { name: "t".into(), id: partition(0).topic }];
        records.extend(all.map(|one| Record::Partition(first_state(broker, one.topic, one.index))));
        pair.publish(&records);
        let epoch = BrokerEpoch(pair.image.broker_epoch(BrokerId(1)));
        pair.world.step(Event::Message(ShardId(0), Message::Registered(epoch)));
        let unfenced = Message::Lifecycle(LifecycleMessage::Unfenced);
        pair.world.step(Event::Message(ShardId(0), unfenced));
        pair
    }

    fn publish(&mut self, records: &[Record]) {
        let delta = Delta::from_records(&self.image, records).expect("valid records");
        self.image = Image::clone(&delta.image);
        self.world
            .step(Event::Message(ShardId(0), Message::Publish(Arc::new(delta), Arc::default())));
        self.world.pass(0);
    }

    fn register(&mut self, broker: i32, port: u16) {
        let endpoints = vec![Endpoint { name: "PLAINTEXT".into(), host: "leader".into(), port }];
        let (image, incarnation) = (&self.image, [port as u8; 16]);
        let registration = Registration { endpoints, rack: None };
        let directories = [directory(broker)];
        let record =
            registration.record(image, port.into(), BrokerId(broker), incarnation, &directories);
        self.publish(&[record.expect("a new incarnation")]);
    }

    /// The state of a partition in the epoch of its leader's log.
    fn state(&mut self, at: usize, leader: i32, replicas: &[i32], isr: &[i32]) -> PartitionRecord {
        let TopicPartition { topic, index } = self.own[at];
        let ids = |all: &[i32]| all.iter().copied().map(BrokerId).collect();
        self.partition_epoch += 1;
        PartitionRecord {
            replicas: ids(replicas),
            isr: ids(isr),
            directories: replicas.iter().copied().map(directory).collect(),
            leader_epoch: self.theirs(at).epoch,
            partition_epoch: self.partition_epoch,
            ..first_state(
                Broker { id: BrokerId(leader), directory: directory(leader) },
                topic,
                index,
            )
        }
    }

    fn assign(&mut self, at: usize, leader: i32, replicas: &[i32], isr: &[i32]) {
        let state = self.state(at, leader, replicas, isr);
        self.publish(&[Record::Partition(state)]);
    }

    /// Broker 2 leads the next epoch with the records below `end`.
    fn elect(&mut self, at: usize, end: i64) {
        self.theirs(at).elect(Offset(end));
        self.assign(at, 2, &[2, 1], &[2, 1]);
    }

    fn configure(&mut self, resource: ConfigResource, name: &str, value: Option<&str>) {
        let resource_name = if resource == ConfigResource::Topic { "t" } else { "1" }.to_owned();
        let (name, value) = (name.to_owned(), value.map(str::to_owned));
        self.publish(&[Record::Config(ConfigRecord { resource, resource_name, name, value })]);
    }

    fn theirs(&mut self, at: usize) -> &mut LeaderLog {
        self.leader.logs.get_mut(&self.own[at]).expect("a partition")
    }

    fn produce(&mut self, at: usize, batches: usize, bytes: usize) {
        let batch = batch(bytes);
        (0..batches).for_each(|_| self.theirs(at).push(&batch));
    }

    fn ours(&self, at: usize) -> &Log {
        let partitions = &self.world.shard.partitions;
        partitions.storage().log(partitions.slot(self.own[at]).expect("hosted")).expect("online")
    }

    /// The follower's durable log end offset.
    fn end(&self, at: usize) -> i64 {
        self.ours(at).watermarks().durable().offset.0
    }

    /// The offset and epoch that the leader was told last.
    fn reported(&mut self, at: usize) -> (i64, Option<LeaderEpoch>) {
        let asked = self.theirs(at).asked.expect("it has fetched");
        (asked.offset.0, asked.last_epoch)
    }

    /// Lets time pass. A round trip takes a millisecond.
    fn run(&mut self, ms: u64) {
        for _ in 0..ms {
            std::mem::take(&mut self.world.fx.peers).into_iter().for_each(|one| self.receive(one));
            self.world.pass(1);
            for _ in 0..self.polls.len() {
                let (id, channel, due, poll) = self.polls.pop_front().expect("counted");
                match self.leader.respond(&poll, due <= self.world.now.instant) {
                    Some(response) => self.world.step(Event::Peer(id, Ok(response))),
                    None => self.polls.push_back((id, channel, due, poll)),
                }
            }
            self.world.pass(0);
        }
    }

    fn receive(&mut self, SendToPeer { id, channel, address, request, .. }: SendToPeer) {
        let Channel::Lane(BrokerId(2), class) = channel else { panic!("{channel:?}") };
        assert!(self.polls.iter().all(|poll| poll.1 != channel), "{channel:?} is in use");
        let result = match request {
            _ if address.port != self.port => Err(PeerFailure::Unreachable("refused".into())),
            PeerRequest::ListOffsets(questions) => Ok(self.leader.list(&questions)),
            PeerRequest::Fetch(fetch) => {
                let due = self.world.now.instant.plus_ms(fetch.max_wait_ms.into());
                let accepted = self.leader.accept(&fetch);
                self.fetches.push((class, fetch));
                match accepted {
                    Ok(poll) => return self.polls.push_back((id, channel, due, poll)),
                    Err(failure) => Err(failure),
                }
            }
            other => panic!("{other:?}"),
        };
        self.failures += usize::from(result.is_err());
        self.world.step(Event::Peer(id, result));
    }

    /// The leader's connections end, and their responses are lost.
    fn disconnect(&mut self) {
        for (id, ..) in std::mem::take(&mut self.polls) {
            self.world.step(Event::Peer(id, Err(PeerFailure::Disconnected("reset".into()))));
        }
    }

    fn notices(&mut self) -> Vec<LaneNotice> {
        let notices = self.world.notices.drain(..).filter_map(|notice| match notice {
            Notice::Cluster(ClusterNotice::Lane(notice)) => Some(notice),
            _ => None,
        });
        notices.collect()
    }

    /// Stops the shard, and asserts that its segments hold the batches of the leader.
    fn assert_equal(mut self, case: &str) {
        self.world.disk = Disk::Works;
        self.world.step(Event::Stop(Ticket(0)));
        for (at, one) in self.own.iter().enumerate() {
            let (theirs, log) = (&self.leader.logs[one], self.ours(at));
            let mut ours = Vec::new();
            for segment in &log.image().segments {
                let len = segment.end.map_or(log.watermarks().end().position.at, |end| end.bytes);
                let file = self.world.stored.get(&segment.id(*one)).map_or(&[][..], |file| file);
                ours.extend_from_slice(&file[..len as usize]);
            }
            let ours = Bytes::from(ours);
            let ours = crate::record::split(&ours).map(|batch| batch.expect(case).1);
            let is_live = |batch: &Bytes| header(batch).next_offset() > theirs.start;
            let live = theirs.batches.iter().filter(|batch| is_live(batch)).cloned();
            let same = ours.filter(is_live).eq(live);
            assert!(same, "{case}: {one:?} differs");
            assert_eq!(log.watermarks().end().offset, theirs.end, "{case}");
        }
    }
}
