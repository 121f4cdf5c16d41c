//! Broker 1 in a cluster. The shard is the second of two, so the test plays the first one, the
//! controller and the followers.

mod acks;
mod adoption;
mod caching;
mod mirrored;
mod parking;
mod reads;
mod roles;
mod tiering;

use super::*;
use crate::id::{BrokerEpoch, LeaderEpoch};
use crate::io::peer::{CommittedIsr, IsrChange};
use crate::io::request::{Acks, Fetched, Lookup, LookupReader, Reader, Target};
use crate::log::{Isolation, Offsets, Piece, ReadError};
use crate::metadata::record::{
    AnyRecord, Broker, BrokerId, ConfigRecord, ConfigResource, DirectoryId, PartitionRecord,
};
use crate::metadata::registration::Registration;
use crate::metadata::{Delta, Image, Record, first_state};
use crate::placement::owner;
use crate::record::batch::stamp;
use crate::settings::cluster::ClusterSettings;

const LAG_MS: u64 = 30_000;
const ANY: Reader = Reader::AnyReplica { rack: None };

/// The first of the shard's partitions; every second one from there on is the shard's too.
fn own() -> TopicPartition {
    partition(u32::from(owner(partition(0), 2) == ShardId(0)))
}

fn ids(numbers: &[i32]) -> Vec<BrokerId> {
    numbers.iter().copied().map(BrokerId).collect()
}

/// Broker 1 has the directory of [`ShardSetup::small`].
fn directory(broker: i32) -> DirectoryId {
    DirectoryId([broker as u8 + 2; 16])
}

fn follower(id: i32) -> Reader {
    Reader::Follower { id: BrokerId(id), epoch: BrokerEpoch(id.into()) }
}

fn batch(acks: Acks, bytes: usize) -> Append {
    Append { acks, ..append(own().index.0, bytes) }
}

/// The batch at `offset` of another leader's log.
fn fetched_batch(offset: i64, epoch: i32) -> Append {
    let mut batch = append(0, 10).batch.to_vec();
    stamp(&mut batch, Offset(offset), LeaderEpoch(epoch));
    let header = BatchHeader::parse(&batch).expect("a header");
    let offsets = Offsets::Kept { after: Offset(offset) };
    Append { offsets, ..Append::new(own(), header, batch.into()) }
}

fn plan() -> ShardSetup {
    let mut plan = ShardSetup { id: ShardId(1), is_fenced: true, ..setup(2, 0) };
    plan.limits.cluster = Some(ClusterSettings::new(Vec::new()).into());
    plan
}

struct Cluster {
    world: World,
    image: Image,
}

impl Cluster {
    /// Broker 1 leads [`own`] in epoch 0. Each broker's id is its epoch, and its rack.
    fn new(replicas: &[i32], isr: &[i32]) -> Cluster {
        Cluster::with(plan(), replicas, isr)
    }

    fn with(plan: ShardSetup, replicas: &[i32], isr: &[i32]) -> Cluster {
        let mut cluster = Cluster { world: World::new(plan), image: Image::default() };
        (1..=3).for_each(|id| cluster.register(id, id as u64));
        let topic = Record::Topic { name: "t".into(), id: own().topic };
        let states = (0..16).map(|index| state(partition(index), 1, replicas, isr));
        cluster
            .publish(&[topic].into_iter().chain(states.map(Record::Partition)).collect::<Vec<_>>());
        cluster.tell(Message::Registered(BrokerEpoch(1)));
        cluster
    }

    fn tell(&mut self, message: Message) {
        self.world.step(Event::Message(ShardId(0), message));
        self.world.pass(0);
    }

    fn publish(&mut self, records: &[Record]) {
        let delta = Delta::from_records(&self.image, records).expect("records that fit");
        self.image = Image::clone(&delta.image);
        self.tell(Message::Publish(Arc::new(delta), Arc::default()));
    }

    fn register(&mut self, id: i32, epoch: u64) {
        let registration = Registration { rack: Some(id.to_string()), ..Registration::default() };
        let record = registration.record(
            &self.image,
            epoch,
            BrokerId(id),
            [epoch as u8; 16],
            &[directory(id)],
        );
        self.publish(&[record.expect("a new incarnation")]);
    }

    fn set_fenced(&mut self, id: i32, is_fenced: bool) {
        let head = [1, if is_fenced { 7 } else { 8 }, 0];
        let bytes = [&head[..], &id.to_be_bytes(), &i64::from(id).to_be_bytes(), &[0]].concat();
        self.publish(&[Record::Other(AnyRecord::decode(&bytes).expect("a fencing record"))]);
    }

    fn configure(&mut self, resource: ConfigResource, name: &str, value: &str) {
        let resource_name = if resource == ConfigResource::Topic { "t" } else { "" }.to_owned();
        let (name, value) = (name.to_owned(), Some(value.to_owned()));
        self.publish(&[Record::Config(ConfigRecord { resource, resource_name, name, value })]);
    }

    /// Publishes the next state of [`own`].
    fn assign(&mut self, (leader, epoch): (i32, i32), replicas: &[i32], isr: &[i32]) {
        let partition_epoch = self.image.partition(own()).expect("it exists").epochs.partition + 1;
        let (leader_epoch, state) = (LeaderEpoch(epoch), state(own(), leader, replicas, isr));
        self.publish(&[Record::Partition(PartitionRecord {
            leader_epoch,
            partition_epoch,
            ..state
        })]);
    }

    fn produce(&mut self, append: Append) -> Ticket {
        self.world.ask(Request::Produce(vec![append]))
    }

    fn reply(&mut self, ticket: Ticket) -> Option<Reply> {
        let at = self.world.replies.iter().position(|(of, _)| *of == ticket)?;
        Some(self.world.replies.swap_remove(at).1)
    }

    fn part(offset: i64) -> FetchPart {
        FetchPart {
            partition: own(),
            offset: Offset(offset),
            max_bytes: 1 << 20,
            epoch: None,
            last_epoch: None,
            log_start: Offset::ZERO,
        }
    }

    fn poll(&mut self, reader: Reader, part: FetchPart, wait_ms: u64) -> Ticket {
        let (deadline, parts) = (self.world.now.instant.plus_ms(wait_ms), [part].into());
        let isolation = Isolation::ReadUncommitted;
        self.world.ask(Request::Fetch(Fetch {
            max_bytes: 1 << 20,
            min_bytes: 1,
            deadline,
            isolation,
            parts,
            reader,
        }))
    }

    fn polled(&mut self, ticket: Ticket) -> Option<Result<Fetched, ReadError>> {
        let Reply::Fetch(mut parts) = self.reply(ticket)? else { panic!("not a fetch") };
        parts.pop()
    }

    fn read(&mut self, reader: Reader, part: FetchPart) -> Result<Fetched, ReadError> {
        let ticket = self.poll(reader, part, 0);
        self.polled(ticket).expect("it does not wait")
    }

    /// The offsets of the batches that a read finds.
    fn fetch(&mut self, reader: Reader, offset: i64) -> Result<Vec<i64>, ReadError> {
        let mut bytes = Vec::new();
        for piece in self.read(reader, Cluster::part(offset))?.pieces {
            bytes.extend_from_slice(match &piece {
                Piece::Memory(memory) => memory,
                Piece::File { segment, at, len, .. } => {
                    &self.world.stored[segment][*at as usize..][..*len as usize]
                }
            });
        }
        let (mut offsets, mut rest) = (Vec::new(), &bytes[..]);
        while !rest.is_empty() {
            let header = BatchHeader::parse(rest).expect("whole batches");
            offsets.push(header.base_offset.0);
            rest = &rest[header.total_len()..];
        }
        Ok(offsets)
    }

    /// A follower reports its offset.
    fn reach(&mut self, id: i32, offset: i64) {
        self.fetch(follower(id), offset).expect("a follower in range");
    }

    fn look_up(
        &mut self,
        reader: LookupReader,
        target: Target,
        isolation: Isolation,
    ) -> Result<Option<i64>, ReadError> {
        let lookup = Lookup { partition: own(), epoch: None, target, isolation, reader };
        let ticket = self.world.ask(Request::Lookup(vec![lookup]));
        self.world.pass(0);
        let Some(Reply::Lookup(mut parts)) = self.reply(ticket) else { panic!("no reply") };
        parts.remove(0).map(|found| found.record.map(|(offset, _)| offset.0))
    }

    fn high(&self) -> i64 {
        self.world.shard.high_watermark(own()).expect("it is online").0
    }

    /// The proposals for [`own`] since the last call.
    fn proposals(&mut self) -> Vec<IsrChange> {
        let sent = self.world.fx.messages.drain(..).filter_map(|(_, message)| match message {
            Message::AlterIsr(changes) => Some(changes),
            _ => None,
        });
        sent.flatten().filter(|change| change.partition == own()).collect()
    }

    /// The controller accepts the one proposal. Returns the new ISR.
    fn accept(&mut self) -> Vec<BrokerId> {
        let [change] = &self.proposals()[..] else { panic!("not one proposal") };
        let isr: Vec<_> = change.isr.iter().map(|(id, _)| *id).collect();
        let IsrChange { leader_epoch, recovery, .. } = *change;
        let (leader, partition_epoch) = (BrokerId(1), change.partition_epoch + 1);
        let state =
            CommittedIsr { leader, leader_epoch, partition_epoch, isr: isr.clone(), recovery };
        self.tell(Message::IsrAltered(vec![(change.clone(), Ok(state))]));
        isr
    }
}

fn state(of: TopicPartition, leader: i32, replicas: &[i32], isr: &[i32]) -> PartitionRecord {
    let first = Broker { id: BrokerId(leader), directory: directory(1) };
    PartitionRecord {
        replicas: ids(replicas),
        isr: ids(isr),
        directories: replicas.iter().copied().map(directory).collect(),
        ..first_state(first, of.topic, of.index)
    }
}
