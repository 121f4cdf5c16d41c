//! A broker that follows a scripted controller.

mod channel;
mod controller;
mod following;
mod snapshots;

use std::sync::Arc;

use corelog_core::id::{BrokerEpoch, LeaderEpoch, PartitionIndex, ShardId, TopicId};
use corelog_core::io::effect::Notice;
use corelog_core::io::event::Event;
use corelog_core::io::message::Message;
use corelog_core::io::notice::ClusterNotice;
use corelog_core::io::notice::observer::ObserverNotice;
use corelog_core::io::peer::{Channel, PeerFailure, PeerRequest, PeerResponse, SendToPeer};
use corelog_core::metadata::Record;
use corelog_core::metadata::image::Address;
use corelog_core::metadata::record::{
    BrokerId, LeaderRecovery, PartitionChange, PartitionRecord, ReplicaChange,
};
use corelog_core::settings::cluster::ClusterSettings;
use corelog_core::shard::observer::ObserverStatus;

use super::broker::{Broker, TOPIC, index_of};
use super::directory::{Directory, Name};
use controller::Controller;

fn address(port: u16) -> Address {
    Address { host: "controller".into(), port }
}

fn empty_directory() -> Directory {
    let settings = ClusterSettings::new(vec![address(1), address(2)]);
    Directory { cluster: Some(Arc::new(settings)), ..Directory::default() }
}

/// A record without fields.
fn marker(key: u8) -> Record {
    Record::decode(&[1, key, 0, 0]).expect("a record without fields")
}

const NO_OP: u8 = 20;
const BEGIN: u8 = 23;
const END: u8 = 24;
const ABORT: u8 = 25;

fn feature(level: i16) -> Record {
    Record::FeatureLevel { name: "test.version".into(), level }
}

fn level(broker: &Broker) -> Option<i16> {
    broker.image.features().get("test.version").copied()
}

/// A topic whose partitions broker 1, which is under test, leads with broker 2 as its follower.
fn topic(name: &str, id: TopicId, partitions: u32) -> Vec<Record> {
    let partition = |index| PartitionRecord {
        topic: id,
        index: PartitionIndex(index),
        replicas: vec![BrokerId(1), BrokerId(2)],
        isr: vec![BrokerId(1)],
        removing: Vec::new(),
        adding: Vec::new(),
        leader: BrokerId(1),
        recovery: LeaderRecovery::Recovered,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 0,
        directories: Vec::new(),
        eligible_leaders: None,
        last_eligible_leaders: None,
    };
    let partitions = (0..partitions).map(partition).map(Record::Partition);
    [Record::Topic { name: name.into(), id }].into_iter().chain(partitions).collect()
}

/// Gives a partition of [`TOPIC`] other replicas, and a leader that is alone in the ISR.
fn reassign(index: u32, replicas: &[i32], leader: i32) -> Record {
    let (leader, mut change) = (BrokerId(leader), ReplicaChange::default());
    change.lists[0] = Some(Vec::from_iter((leader != BrokerId::NONE).then_some(leader)));
    change.lists[1] = Some(replicas.iter().copied().map(BrokerId).collect());
    Record::PartitionChange(PartitionChange {
        leader: Some(leader),
        replicas: Some(Box::new(change)),
        ..PartitionChange::of(TOPIC, PartitionIndex(index))
    })
}

/// The registration of broker 1, unfenced, in epoch 0.
fn registration() -> Record {
    let fields: [&[u8]; 5] = [&[1, 0, 0], &[0, 0, 0, 1], &[9; 16], &[0; 8], &[1, 1, 0, 0, 0]];
    Record::decode(&fields.concat()).expect("a RegisterBrokerRecord of version 0")
}

/// A cluster in which the broker has two records in each of the two partitions of [`TOPIC`].
fn with_records() -> (Controller, Directory) {
    let mut controller = Controller::new();
    controller.commit(&[registration()]);
    controller.commit(&topic("numbers", TOPIC, 2));
    let mut broker = Broker::join(&mut empty_directory(), &controller);
    assert!(
        [(0, 0), (0, 1), (1, 0), (1, 1)].iter().all(|(at, number)| broker.append(*at, *number))
    );
    (controller, broker.stop())
}

/// The partitions of [`TOPIC`] that have segments.
fn stored(directory: &Directory) -> Vec<u32> {
    let mut all = Vec::from_iter(directory.files.keys().filter_map(|name| match name {
        Name::Segment(segment) => index_of(*segment),
        _ => None,
    }));
    all.dedup();
    all
}

impl Broker {
    /// Starts with two shards, and catches up.
    fn join(directory: &mut Directory, controller: &Controller) -> Broker {
        let mut broker = Broker::start(directory, 2).expect("it starts");
        broker.follow(controller);
        let registered = Event::Message(ShardId(0), Message::Registered(BrokerEpoch(0)));
        broker.settle([(0, registered.clone()), (1, registered)].into());
        broker
    }

    fn status(&self) -> ObserverStatus {
        self.shards[0].observer_status().expect("shard 0 of a cluster")
    }

    /// The request in flight on a channel.
    fn request(&self, channel: Channel) -> Option<&SendToPeer> {
        self.peers.iter().map(|(_, sent)| sent).find(|sent| sent.channel == channel)
    }

    /// Ends that request, and returns it.
    fn respond(
        &mut self,
        channel: Channel,
        response: Result<PeerResponse, PeerFailure>,
    ) -> PeerRequest {
        let at = self.peers.iter().position(|(_, sent)| sent.channel == channel);
        let (shard, sent) = self.peers.remove(at.expect("a request is in flight"));
        assert!(self.request(channel).is_none(), "two requests on {channel:?}");
        self.settle([(shard, Event::Peer(sent.id, response))].into());
        sent.request
    }

    /// Serves the observer's request, unless the controller would let it wait.
    fn fetch_once(&mut self, controller: &Controller) -> bool {
        let sent = self.request(Channel::Observer).filter(|_| self.lives());
        let response = sent.and_then(|sent| controller.serve(&sent.request));
        response.map(|response| self.respond(Channel::Observer, Ok(response))).is_some()
    }

    fn follow(&mut self, controller: &Controller) {
        assert!((0..1_000).any(|_| !self.fetch_once(controller)), "the observer never rests");
    }

    fn observer_notices(&self) -> Vec<&ObserverNotice> {
        let own = self.notices.iter().filter_map(|notice| match notice {
            Notice::Cluster(ClusterNotice::Observer(notice)) => Some(notice),
            _ => None,
        });
        own.collect()
    }
}
