//! A sole leader with a store. A segment has four batches, an object two, and a page three objects.

mod backups;
mod claims;
mod history;
mod holds;
mod losses;
mod retention;
mod unmirrored;
mod uploads;

use std::collections::BTreeSet;
use std::ops::Range;

use super::*;
use crate::id::{ProducerEpoch, ProducerId};
use crate::io::event::Adopted;
use crate::io::remote::{RemoteFacts, RemoteLimits, StoreRequest};
use crate::io::request::{Delete, DeletedRange, Deletion};
use crate::log::{Log, LogImage};
use crate::metadata::record::LeaderRecovery;
use crate::producer::Decision;
use crate::record::{Marker, Sequence, TransactionEnd, split};
use crate::remote::history::{Change, History};
use crate::remote::manifest::{ObjectRef, Purpose, RemoteLog, RemoteManifest};
use crate::remote::memory::MemoryStore;
use crate::remote::store::{Operation, Outage, StoreError};
use crate::remote::{keys, object, page};
use crate::tiered;

type Configs<'a> = &'a [(&'a str, &'a str)];

const ON: (&str, &str) = (tiered::ENABLE, "true");
const OFF: [(&str, &str); 2] = [(tiered::DELETE_ON_DISABLE, "true"), (tiered::ENABLE, "false")];
/// Only the active segment stays.
const EVICT: (&str, &str) = ("local.retention.bytes", "1");
const BATCH_BYTES: u64 = 1_071;
const BACKUP_MS: u64 = 20_000;
const DAY_MS: u64 = 300_000;
const PRODUCER: (ProducerId, ProducerEpoch) = (ProducerId(5), ProducerEpoch(0));

fn limits() -> RemoteLimits {
    RemoteLimits {
        object_bytes: 2_000,
        interval_bytes: 1_000,
        page_entries: 3,
        listed_keys: 4,
        task_interval_ms: 1_000,
        sweep_interval_ms: DAY_MS,
        backup_keep_ms: 0,
        manifest_interval_ms: 100,
        upload_bytes: 6_000,
        ..RemoteLimits::new([1; 16])
    }
}

fn with_backups() -> RemoteLimits {
    RemoteLimits { backup_interval_ms: Some(BACKUP_MS), ..limits() }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Refused,
    /// Performed, and reported as failed.
    Unconfirmed,
    /// Reported as failed, and performed after so many later requests.
    Late(usize),
}

struct Node {
    cluster: Cluster,
    store: MemoryStore,
    requests: Vec<Operation>,
    /// The numbers of the requests that fail.
    faults: (Range<usize>, Fault),
    /// Writes of keys with this ending fail too.
    refused: Option<&'static str>,
    is_hanging: bool,
    next_key: u8,
}

impl Node {
    fn new(configs: Configs<'_>) -> Node {
        Node::with(limits(), configs)
    }

    fn with(limits: RemoteLimits, configs: Configs<'_>) -> Node {
        let mut node = Node::without_owner(Some(limits), configs);
        node.own(MemoryStore::default());
        node
    }

    /// Eight closed records that are only in their files, and that the scrubber has not read.
    fn with_cold_segments(configs: Configs<'_>) -> Node {
        let mut plan = plan();
        plan.limits.tail_bytes = 0;
        let mut node = Node::of_plan(plan, Some(limits()), configs);
        node.own(MemoryStore::default());
        node.write(9);
        node.run(10_000);
        node
    }

    /// A tiered log with five records from `local` on, and the start that a rescan gives it.
    fn rescanned(local: i64) -> Node {
        let mut plan = plan();
        let mut adopted = Adopted::created(own(), plan.start, plan.defaults.clone());
        adopted.log = LogImage::starting(adopted.log.version, Offset(local));
        adopted.log.settle_start(true, true);
        plan.partitions.push(adopted);
        let mut node = Node::of_plan(plan, Some(limits()), &[ON]);
        node.next_key = local as u8;
        node.write(5);
        node
    }

    /// An untiered log with the offsets 8 to 12.
    fn with_deleted() -> Node {
        let mut node = Node::without_owner(Some(limits()), &[]);
        node.write(13);
        node.delete_before(8);
        node.run(1_000);
        node
    }

    fn without_owner(remote: Option<RemoteLimits>, configs: Configs<'_>) -> Node {
        Node::of_plan(plan(), remote, configs)
    }

    fn of_plan(mut plan: ShardSetup, remote: Option<RemoteLimits>, configs: Configs<'_>) -> Node {
        (plan.limits.remote, plan.limits.cleaner.backoff_ms) = (remote, 500);
        let mut node = Node {
            cluster: Cluster::with(plan, &[1], &[1]),
            store: MemoryStore::default(),
            requests: Vec::new(),
            faults: (0..0, Fault::Refused),
            refused: None,
            is_hanging: false,
            next_key: 0,
        };
        node.configure(&[&[("segment.bytes", "4400")], configs].concat());
        node
    }

    fn own(&mut self, store: MemoryStore) {
        self.store = store;
        self.cluster.configure(ConfigResource::Broker, tiered::OWNER, "us");
    }

    fn configure(&mut self, configs: Configs<'_>) {
        for (name, value) in configs {
            self.cluster.configure(ConfigResource::Topic, name, value);
        }
    }

    fn elect(&mut self, epoch: i32, recovery: LeaderRecovery) {
        let (leader_epoch, state) = (LeaderEpoch(epoch), state(own(), 1, &[1], &[1]));
        let state = PartitionRecord { leader_epoch, partition_epoch: epoch, recovery, ..state };
        self.cluster.publish(&[Record::Partition(state)]);
    }

    fn set_down(&mut self, is_down: bool) {
        self.faults = (0..if is_down { usize::MAX } else { 0 }, Fault::Refused);
    }

    fn append(&mut self, to: TopicPartition, mut builder: BatchBuilder, value: Option<&[u8]>) {
        let (timestamp, key) = (self.cluster.world.now.wall, [self.next_key]);
        self.next_key = self.next_key.wrapping_add(1);
        builder.append(NewRecord { timestamp, key: Some(&key), value, headers: &[] });
        let batch = builder.build().expect("a batch");
        let append = Append::new(to, BatchHeader::parse(&batch).expect("a header"), batch);
        let result = self.cluster.world.produce(Append { decided: Decision::trusted(), ..append });
        assert_eq!(result, Some(Ok(())));
    }

    fn write_to(&mut self, to: TopicPartition, batches: usize) {
        (0..batches)
            .for_each(|_| self.append(to, BatchBuilder::new(Codec::None), Some(&[7; 1_000])));
    }

    fn write(&mut self, batches: usize) {
        self.write_to(own(), batches);
    }

    fn begin_transaction(&mut self) {
        let builder = BatchBuilder::new(Codec::None).producer(PRODUCER.0, PRODUCER.1, Sequence(0));
        self.append(own(), builder.transactional(), Some(&[7; 1_000]));
    }

    fn end_transaction(&mut self, end: TransactionEnd) {
        let marker = Marker { end, coordinator_epoch: 0 };
        let (header, batch) = marker.batch(PRODUCER.0, PRODUCER.1, self.cluster.world.now.wall);
        assert_eq!(self.cluster.world.produce(Append::new(own(), header, batch)), Some(Ok(())));
    }

    fn delete_before(&mut self, offset: i64) {
        self.delete_in(own(), offset);
    }

    fn delete_in(&mut self, partition: TopicPartition, offset: i64) {
        let range = DeletedRange::Before(Some(Offset(offset)));
        let parts = vec![Deletion { partition, range }];
        let deadline = self.cluster.world.now.instant.plus_ms(1_000);
        self.cluster.world.ask(Request::Delete(Delete { parts, deadline }));
    }

    /// Lets time pass on both clocks. Jobs and requests take none.
    fn run(&mut self, ms: u64) {
        let until = self.cluster.world.now.instant.plus_ms(ms);
        loop {
            let world = &mut self.cluster.world;
            if !world.jobs.is_empty() {
                world.run_job();
            } else if !world.fx.remote.is_empty() && !self.is_hanging {
                let request = world.fx.remote.remove(0);
                self.perform(request);
            } else {
                let due = world.shard.next_deadline().filter(|due| *due <= until);
                let instant = due.unwrap_or(until).max(world.now.instant);
                world.now.wall.0 += (instant.0 / 1_000 - world.now.instant.0 / 1_000) as i64;
                world.now.instant = instant;
                if due.is_none() {
                    return;
                }
                world.step(Event::Tick);
            }
        }
    }

    fn perform(&mut self, StoreRequest { id, operation }: StoreRequest) {
        let (number, (failing, fault)) = (self.requests.len(), self.faults.clone());
        let error = Err(StoreError::Unavailable(Outage::Unreachable, "no route".into()));
        let is_refused =
            |end| matches!(&operation, Operation::Put { key, .. } if key.ends_with(end));
        let result = match fault {
            _ if self.refused.is_some_and(is_refused) => error,
            _ if !failing.contains(&number) => self.store.perform(&operation),
            Fault::Unconfirmed => self.store.perform(&operation).and(error),
            Fault::Refused | Fault::Late(_) => error,
        };
        if matches!(fault, Fault::Late(after) if failing.start + after == number) {
            _ = self.store.perform(&self.requests[failing.start]);
        }
        self.requests.push(operation);
        self.cluster.world.step(Event::Stored(id, result));
    }

    fn log(&self) -> &Log {
        self.cluster.world.shard.log(own()).expect("the log is online")
    }

    /// The log start and the local start.
    fn starts(&self) -> (i64, i64) {
        (self.log().log_start().0, self.log().local_start().0)
    }

    fn manifest_of(&self, partition: TopicPartition) -> RemoteManifest {
        let bytes = &self.store.objects[&keys::manifest(partition)];
        RemoteManifest::decode(partition, bytes).expect("a manifest")
    }

    fn manifest(&self) -> RemoteManifest {
        self.manifest_of(own())
    }

    fn edit_manifest(&mut self, edit: impl FnOnce(&mut RemoteManifest)) {
        let mut manifest = self.manifest();
        edit(&mut manifest);
        self.store.objects.insert(keys::manifest(own()), manifest.encode(own()));
    }

    fn objects(&self, remote: &RemoteLog) -> Vec<ObjectRef> {
        let paged = remote.pages.iter().flat_map(|one| {
            page::decode(one, &self.store.objects[&keys::page(own(), one.name)]).expect("a page")
        });
        paged.chain(remote.objects.clone()).filter(|object| object.end > remote.start).collect()
    }

    /// The offsets of the records in the listed objects, which must be sound.
    fn uploaded(&self) -> Vec<i64> {
        self.offsets_in(&self.manifest().log)
    }

    fn offsets_in(&self, remote: &RemoteLog) -> Vec<i64> {
        let mut offsets = Vec::new();
        for one in self.objects(remote) {
            let bytes = &self.store.objects[&keys::object(own(), one.name)];
            object::verify(&one, bytes).expect("a sound object");
            let batches = bytes.slice(..one.bytes as usize);
            let headers = split(&batches).map(|batch| batch.expect("a batch").0);
            offsets.extend(headers.filter(|it| it.record_count > 0).map(|it| it.base_offset.0));
        }
        offsets.retain(|offset| *offset >= remote.start.0);
        offsets
    }

    /// The changes of the history that have not expired.
    fn changes(&self) -> Vec<Change> {
        let History { pages, changes, .. } = self.manifest().history;
        let paged = pages.iter().flat_map(|one| {
            one.decode(&self.store.objects[&keys::history(own(), one.name)]).expect("a page")
        });
        paged.chain(changes).collect()
    }

    /// The objects that the manifest does not list. It must list no others.
    fn orphans(&self) -> usize {
        let RemoteManifest { log, history, .. } = self.manifest();
        let mut listed = BTreeSet::from([keys::manifest(own())]);
        listed.extend(history.pages.iter().map(|one| keys::history(own(), one.name)));
        let mut logs = vec![log];
        for Change { before, retired, .. } in self.changes() {
            listed.extend(retired.strays.iter().map(|stray| stray.key(own())));
            let (pages, objects) = (retired.pages, retired.objects);
            logs.push(RemoteLog { pages, objects, ..RemoteLog::starting_at(before.start) });
        }
        for log in &logs {
            listed.extend(log.pages.iter().map(|one| keys::page(own(), one.name)));
            listed.extend(self.objects(log).iter().map(|one| keys::object(own(), one.name)));
        }
        self.store.objects.len() - listed.len()
    }

    /// The store has these records and nothing else.
    #[track_caller]
    fn assert_stored(&self, offsets: Range<i64>, row: impl std::fmt::Debug) {
        assert_eq!((self.uploaded(), self.orphans()), (offsets.collect(), 0), "{row:?}");
    }

    fn puts(&self, suffix: &str) -> usize {
        let is_put =
            |one: &&Operation| matches!(one, Operation::Put { key, .. } if key.ends_with(suffix));
        self.requests.iter().filter(is_put).count()
    }

    fn findings(&mut self) -> Vec<&'static str> {
        let ticket = self.cluster.world.ask(Request::ClusterFacts);
        let Some(Reply::ClusterFacts(facts)) = self.cluster.reply(ticket) else {
            panic!("no facts")
        };
        let kinds = facts.findings.kinds().map(|(examples, _)| examples[0].kind);
        kinds.filter(|kind| kind.starts_with("remote") || kind.starts_with("backup")).collect()
    }

    fn facts(&mut self) -> RemoteFacts {
        let ticket = self.cluster.world.ask(Request::Describe(vec![own()]));
        let Some(Reply::Describe(mut logs)) = self.cluster.reply(ticket) else { panic!("no log") };
        logs.remove(0).expect("the log is online").remote.expect("it uses the store")
    }
}
