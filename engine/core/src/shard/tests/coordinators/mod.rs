//! Groups and transactions on broker 1 of a cluster, whose brokers 2 and 3 are scripted.

mod deadlines;
mod leadership;
mod markers;
mod verification;

use super::*;
use crate::group::name::{Generation, MemberId};
use crate::group::request::{self as group, CommitOffset, CommitRequest, GroupError, Within};
use crate::id::{LeaderEpoch, ProducerEpoch, ProducerId};
use crate::io::peer::{Channel, PeerError, PeerFailure, PeerRequest, PeerResponse, SendToPeer};
use crate::io::request::{GroupCall, Reader};
use crate::lifecycle::tests::controller::first_start;
use crate::metadata::image::Address;
use crate::metadata::name::{CONSUMER_OFFSETS, TRANSACTION_STATE};
use crate::metadata::record::{
    AnyRecord, Broker, BrokerId, ConfigRecord, ConfigResource, DirectoryId, PartitionRecord, Record,
};
use crate::metadata::registration::{Endpoint, Registration};
use crate::metadata::{Delta, Image, first_state};
use crate::producer::Decision;
use crate::record::{Marker, Sequence, TransactionEnd};
use crate::settings::cluster::ClusterSettings;
use crate::transaction::state::TransactionalId;

const STATE: TopicPartition = TopicPartition { topic: TopicId([8; 16]), index: PartitionIndex(0) };
const OFFSETS: TopicPartition = TopicPartition { topic: TopicId([9; 16]), ..STATE };
const EPOCH: ProducerEpoch = ProducerEpoch(0);

/// The shard, and the metadata that it has been given.
struct Cluster {
    world: World,
    image: Arc<Image>,
}

/// The registration of a broker.
fn registration(image: &Image, id: i32) -> Record {
    let endpoint = Endpoint { name: "PLAINTEXT".into(), host: format!("b{id}"), port: 9092 };
    let registration = Registration { endpoints: vec![endpoint], rack: None };
    let (offset, directories) = (image.version(), [DirectoryId([3; 16])]);
    let record = registration.record(image, offset, BrokerId(id), [offset as u8; 16], &directories);
    record.expect("a new incarnation")
}

/// The `FenceBrokerRecord` of a broker.
fn fencing(image: &Image, id: i32) -> Record {
    let epoch = image.broker_epoch(BrokerId(id));
    let value = [&[1, 7, 0][..], &id.to_be_bytes(), &epoch.to_be_bytes(), &[0]].concat();
    Record::Other(AnyRecord::decode(&value).expect("a record"))
}

/// The transactional id of a producer.
fn id_of(producer: i64) -> TransactionalId {
    TransactionalId(format!("x{producer}").into())
}

/// A commit for group `g`, without offsets.
fn commit_request(within: Option<Within>) -> CommitRequest {
    CommitRequest {
        group: "g".into(),
        member: MemberId::default(),
        instance: None,
        generation: Generation(-1),
        retention_ms: None,
        knows_not_found: true,
        within,
        offsets: Vec::new(),
    }
}

impl Cluster {
    /// Broker 1 leads the four partitions of topic `t`, and broker 2 the internal topics.
    fn new() -> Cluster {
        Cluster::with(ShardSetup::small([]))
    }

    fn with(setup: ShardSetup) -> Cluster {
        let mut image = Image::default();
        for id in 1..=3 {
            image.replay(&registration(&image, id)).expect("a registration");
        }
        let mut setup = ShardSetup { image: Arc::new(image), ..setup };
        let controller = Address { host: "controller".into(), port: 9093 };
        setup.limits.cluster = Some(Arc::new(ClusterSettings::new(vec![controller])));
        setup.membership = Some(Arc::new(first_start()));
        let mut cluster = Cluster { image: setup.image.clone(), world: World::new(setup) };
        for (name, of) in
            [("t", partition(0)), (TRANSACTION_STATE, STATE), (CONSUMER_OFFSETS, OFFSETS)]
        {
            let topic = Record::Topic { name: name.into(), id: of.topic };
            let leader = if name == "t" { 1 } else { 2 };
            cluster.publish(&[topic, cluster.state(of, leader, &[leader])]);
        }
        (1..4).for_each(|index| cluster.elect(partition(index), 1, &[1]));
        cluster
    }

    fn publish(&mut self, records: &[Record]) {
        let delta = Delta::from_records(&self.image, records).expect("records that fit");
        self.image = delta.image.clone();
        self.world
            .step(Event::Message(ShardId(0), Message::Publish(Arc::new(delta), Arc::default())));
        self.world.pass(0);
    }

    /// A mirror adopts topic `t`, or gives it back.
    fn set_mirrored(&mut self, is_mirrored: bool) {
        let (resource, resource_name) = (ConfigResource::Topic, "t".into());
        let (name, value) = (crate::mirror::NAME.into(), is_mirrored.then(|| "east".into()));
        self.publish(&[Record::Config(ConfigRecord { resource, resource_name, name, value })]);
    }

    /// The state of a partition in its next leader epoch.
    fn state(&self, of: TopicPartition, leader: i32, isr: &[i32]) -> Record {
        let directory = DirectoryId([3; 16]);
        let epochs = self.image.partition(of).map(|state| state.epochs);
        Record::Partition(PartitionRecord {
            replicas: [1, 2, 3].map(BrokerId).into(),
            directories: vec![directory, DirectoryId([4; 16]), DirectoryId([5; 16])],
            isr: isr.iter().copied().map(BrokerId).collect(),
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(epochs.map_or(0, |epochs| epochs.leader.0 + 1)),
            partition_epoch: self.image.version() as i32,
            ..first_state(Broker { id: BrokerId(1), directory }, of.topic, of.index)
        })
    }

    fn elect(&mut self, of: TopicPartition, leader: i32, isr: &[i32]) {
        self.publish(&[self.state(of, leader, isr)]);
    }

    fn log_end(&self, of: TopicPartition) -> i64 {
        let partitions = &self.world.shard.partitions;
        let log = partitions.storage().log(partitions.slot(of).expect("it is hosted"));
        log.expect("it is online").watermarks().end().offset.0
    }

    /// Broker 2 reports that it has the whole log.
    fn replicate(&mut self, of: TopicPartition) {
        let Request::Fetch(fetch) = self.world.fetch(0, self.log_end(of), 0) else { panic!() };
        let epoch = self.image.partition(of).map(|state| state.epochs.leader);
        let parts = [FetchPart { partition: of, epoch, ..fetch.parts[0] }].into();
        let broker = self.image.broker(BrokerId(2)).expect("it is registered");
        let reader = Reader::Follower { id: broker.id, epoch: broker.epoch };
        let ticket = self.world.ask(Request::Fetch(Fetch { parts, reader, ..fetch }));
        self.world.pass(0);
        assert!(matches!(self.reply(ticket), Some(Reply::Fetch(parts)) if parts[0].is_ok()));
    }

    fn reply(&mut self, ticket: Ticket) -> Option<Reply> {
        let at = self.world.replies.iter().position(|(of, _)| *of == ticket)?;
        Some(self.world.replies.swap_remove(at).1)
    }

    /// Takes the request that has been sent on a channel.
    fn sent(&mut self, channel: Channel) -> Option<SendToPeer> {
        let mut all = self.world.fx.peers.extract_if(.., |sent| sent.channel == channel);
        let (first, second) = (all.next(), all.next());
        assert!(second.is_none(), "{second:?} is in flight beside {first:?}");
        first
    }

    fn respond(&mut self, to: EffectId, result: Result<PeerResponse, PeerFailure>) {
        self.world.step(Event::Peer(to, result));
        self.world.pass(0);
    }

    /// Appends a marker, as WriteTxnMarkers does.
    fn mark(&mut self, of: TopicPartition, epoch: i16, coordinator_epoch: i32) {
        let marker = Marker { end: TransactionEnd::Committed, coordinator_epoch };
        let (header, batch) = marker.batch(ProducerId(5), ProducerEpoch(epoch), Timestamp(1));
        let decided = Decision { is_foreign: true, ..Decision::default() };
        let append = Append { decided, ..Append::new(of, header, batch) };
        assert_eq!(self.world.produce(append), Some(Ok(())));
    }

    fn ask_group(&mut self, request: group::Request) -> Ticket {
        let call = GroupCall { partition: OFFSETS, image: self.image.clone(), request };
        let ticket = self.world.ask(Request::Group(Box::new(call)));
        self.world.pass(0);
        ticket
    }

    fn commit(&mut self, offset: i64, within: Option<Within>) -> Ticket {
        let (topic, offset, metadata) = ("t".into(), Offset(offset), "".into());
        let offset =
            CommitOffset { topic, topic_id: None, partition: 0, offset, epoch: None, metadata };
        let request = CommitRequest { offsets: vec![offset], ..commit_request(within) };
        self.ask_group(group::Request::Commit(request))
    }

    fn commit_result(&mut self, ticket: Ticket) -> Option<Result<(), GroupError>> {
        Some(match self.reply(ticket)? {
            Reply::Group(Ok(group::Reply::Commit(result))) => result.and_then(|each| each[0]),
            Reply::Group(Err(error)) => Err(error),
            other => panic!("{other:?} for a commit"),
        })
    }

    fn fetch_offset(&mut self) -> Ticket {
        let topics = Some(vec![("t".into(), vec![0])]);
        let fetch = group::FetchRequest { group: "g".into(), member: None, stable: false, topics };
        self.ask_group(group::Request::Fetch(fetch))
    }

    /// The committed offset, or -1.
    fn fetched_offset(&mut self, ticket: Ticket) -> Option<Result<i64, GroupError>> {
        Some(match self.reply(ticket)? {
            Reply::Group(Ok(group::Reply::Fetch(Ok(topics)))) => {
                Ok(topics[0].partitions[0].1.as_ref().map_or(-1, |found| found.offset.0))
            }
            Reply::Group(Err(error)) => Err(error),
            other => panic!("{other:?} for an offset fetch"),
        })
    }

    fn offset(&mut self) -> Option<Result<i64, GroupError>> {
        let ticket = self.fetch_offset();
        self.fetched_offset(ticket)
    }
}
