//! One cluster's metadata, its catalogs and a faulty store. Every catalog is that of broker 1, and
//! acts as the keeper.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use corelog_base::big_endian::{put_list, put_string};
use corelog_base::id::{LeaderEpoch, Now, PartitionIndex, Timestamp, TopicId};
use corelog_metadata::metadata::record::{
    BrokerId, ConfigRecord, ConfigResource, LeaderRecovery, PartitionRecord,
};
use corelog_metadata::metadata::{Image, Record, snapshot};
use corelog_metadata::settings::cluster::{CORELOG_VERSION, HISTORY_LEVEL};
use corelog_metadata::tiered;

use crate::catalog::{Catalog, Input, Output, Problem, Settings, encode_snapshot};
use crate::cluster::ClusterObject;
use crate::keys;
use crate::memory::MemoryStore;
use crate::past::DeletedTopic;
use crate::store::{Operation, Outage, PutMode, Response, StoreError, StoreResult};

#[derive(Default)]
pub(super) struct World {
    pub(super) store: MemoryStore,
    pub(super) image: Image,
    pub(super) catalogs: Vec<Catalog>,
    pub(super) now: Now,
    pub(super) random: u64,
    pub(super) is_faulty: bool,
    pub(super) has_no_controller: bool,
    /// The conditions that the store ignores.
    pub(super) ignores: Option<fn(&PutMode) -> bool>,
    /// Whether listings are in descending order.
    pub(super) is_unordered: bool,
    /// A key that no deletion removes.
    pub(super) lasting: Option<String>,
    pub(super) requests: usize,
    /// Those of them that continue a listing of snapshots, flags or records.
    pub(super) further_pages: usize,
    /// The settings of the catalogs that start next.
    pub(super) keep_ms: u64,
    pub(super) has_no_backups: bool,
    /// By how much the wall clock is ahead.
    pub(super) jump_ms: i64,
    delayed: Vec<Operation>,
}

pub(super) fn id(number: u64) -> TopicId {
    TopicId((u128::from(number) + 100).to_be_bytes())
}

impl World {
    pub(super) fn new(seed: u64, brokers: usize, keep_ms: u64) -> World {
        let mut world = World { random: seed, keep_ms, ..World::default() };
        world
            .image
            .replay(&Record::FeatureLevel { name: "metadata.version".into(), level: 30 })
            .unwrap();
        world.restart(brokers);
        world
    }

    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.random = twox_hash::XxHash3_64::oneshot(&self.random.to_le_bytes());
        self.random % limit
    }

    pub(super) fn restart(&mut self, brokers: usize) {
        let settings = Settings {
            backup_interval_ms: Some(300_000).filter(|_| !self.has_no_backups),
            keep_ms: self.keep_ms,
            defaults: [("retention.ms".into(), "5".into())].into(),
            ..Settings::new(BrokerId(1), "id".into())
        };
        self.catalogs = (0..brokers)
            .map(|_| Catalog::new(settings.clone(), self.below(u64::MAX).into()))
            .collect();
    }

    /// Sets a config of a topic, or with an empty name, of the cluster.
    pub(super) fn set(&mut self, topic: &str, name: &str, value: Option<&str>) {
        let resource =
            if topic.is_empty() { ConfigResource::Broker } else { ConfigResource::Topic };
        let config = ConfigRecord {
            resource,
            resource_name: topic.into(),
            name: name.into(),
            value: value.map(str::to_owned),
        };
        self.image.replay(&Record::Config(config)).unwrap();
    }

    pub(super) fn create(&mut self, number: u64) {
        self.image
            .replay(&Record::Topic { name: number.to_string().into(), id: id(number) })
            .unwrap();
        self.set(&number.to_string(), tiered::ENABLE, Some("true"));
    }

    pub(super) fn add_partition(&mut self, number: u64) {
        let record = PartitionRecord {
            topic: id(number),
            index: PartitionIndex(0),
            replicas: vec![BrokerId(1)],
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
        self.image.replay(&Record::Partition(record)).unwrap();
    }

    /// Registers an unfenced broker of a cluster, which supports this level.
    pub(super) fn register(&mut self, broker: i32, level: i16) {
        let mut out = BytesMut::from(&[1, 0, 4][..]);
        out.put_i32(broker);
        // Not migrating, the incarnation, the epoch, and no listeners.
        out.put_bytes(0, 1 + 16 + 8);
        out.put_u8(1);
        put_list(
            &mut out,
            &[("kraft.version", 1), (CORELOG_VERSION, level)],
            |out, (name, most)| {
                put_string(out, name);
                out.put_i16(0);
                out.put_i16(*most);
                out.put_u8(0);
            },
        );
        // No rack, not fenced, not shutting down, and no tagged fields.
        out.put_bytes(0, 4);
        self.image.replay(&Record::decode(&out).unwrap()).unwrap();
    }

    /// Adds four objects to a topic's prefix.
    pub(super) fn upload(&mut self, number: u64) {
        self.store
            .objects
            .extend((0..4).map(|at| (format!("{}/{at}/manifest", id(number)), Bytes::new())));
    }

    pub(super) fn delete(&mut self, number: u64) {
        self.image.replay(&Record::RemoveTopic(id(number))).unwrap();
        self.set("", &tiered::deleted_key(id(number)), Some(&number.to_string()));
    }

    pub(super) fn count(&self, prefix: impl ToString) -> usize {
        let prefix = prefix.to_string();
        self.store.objects.keys().filter(|key| key.starts_with(&prefix)).count()
    }

    pub(super) fn bytes(&self, topic: TopicId) -> u64 {
        let own = self.store.objects.iter().filter(|(key, _)| key.starts_with(&topic.to_string()));
        own.map(|(_, bytes)| bytes.len() as u64).sum()
    }

    /// The record that keeps a deleted topic.
    pub(super) fn record(&self, number: u64) -> Option<DeletedTopic> {
        let key = keys::kept(&number.to_string(), id(number), tiered::owner(&self.image)?);
        Some(DeletedTopic::decode(id(number), self.store.objects.get(&key)?).unwrap())
    }

    pub(super) fn cluster(&self) -> Option<ClusterObject> {
        ClusterObject::decode(self.store.objects.get(keys::CLUSTER)?).ok()
    }

    pub(super) fn saved(&self) -> Image {
        let saved = self.cluster().unwrap().snapshot.unwrap();
        snapshot::decode(None, &self.store.objects[&keys::snapshot(&saved)]).unwrap()
    }

    pub(super) fn status(&self) -> (bool, Vec<Problem>) {
        (
            self.catalogs.iter().all(Catalog::is_open),
            self.catalogs.iter().flat_map(Catalog::problems).collect(),
        )
    }

    pub(super) fn run(&mut self, seconds: u64) {
        (0..seconds).for_each(|_| self.tick(1));
    }

    pub(super) fn tick(&mut self, seconds: u64) {
        self.now.instant = self.now.instant.plus_ms(seconds * 1_000);
        self.now.wall =
            Timestamp(1_800_000_000_000 + self.now.instant.0 as i64 / 1_000 + self.jump_ms);
        let mut inputs = VecDeque::new();
        for broker in 0..self.catalogs.len() {
            let lags = self.is_faulty && self.below(4) > 0;
            inputs.push_back((
                broker,
                if lags { Input::Tick } else { Input::Image(Arc::new(self.image.clone())) },
            ));
        }
        for turn in 0.. {
            assert!(turn < 100_000, "a catalog never rests");
            if (!self.is_faulty || self.below(20) == 0)
                && let Some(operation) = self.delayed.pop()
            {
                _ = self.apply(&operation);
            }
            let Some((broker, input)) = inputs.pop_front() else { return };
            for output in self.catalogs[broker].handle(self.now, input) {
                inputs.push_back((broker, self.answer(output)));
            }
        }
    }

    fn answer(&mut self, output: Output) -> Input {
        match output {
            Output::Store(id, operation) => Input::Stored(id, self.perform(operation)),
            Output::Encode(id, image) => Input::Encoded(id, encode_snapshot(&image, self.now.wall)),
            Output::Configure(id, changes) => {
                let is_taken =
                    changes[0].0 == tiered::OWNER && tiered::owner(&self.image).is_some();
                if is_taken || self.has_no_controller || (self.is_faulty && self.below(4) == 0) {
                    return Input::Configured(id, Err("refused".into()));
                }
                if changes[0].0 == tiered::RAISE_LEVEL {
                    let (name, level) = (CORELOG_VERSION.into(), HISTORY_LEVEL);
                    self.image.replay(&Record::FeatureLevel { name, level }).unwrap();
                }
                changes.iter().for_each(|(name, value)| self.set("", name, value.as_deref()));
                Input::Configured(id, Ok(()))
            }
        }
    }

    fn perform(&mut self, mut operation: Operation) -> StoreResult {
        self.requests += 1;
        if let Operation::List { folder, after: Some(_), .. } = &operation {
            self.further_pages += usize::from(TopicId::parse(folder).is_none());
        }
        if let Operation::Put { mode, .. } = &mut operation
            && self.ignores.is_some_and(|ignores| ignores(mode))
        {
            *mode = PutMode::Immutable;
        }
        if let Operation::Delete(all) = &mut operation {
            all.retain(|key| Some(key) != self.lasting.as_ref());
        }
        match (self.is_faulty, self.below(24)) {
            (true, 0) => {}
            (true, 1) => _ = self.apply(&operation),
            (true, 2) => self.delayed.push(operation),
            (true, 3) => return self.apply(&operation).and_then(|_| self.apply(&operation)),
            _ => return self.apply(&operation),
        }
        Err(StoreError::Unavailable(Outage::Slow, "timeout".into()))
    }

    /// After each operation the snapshots of `cluster` exist, and have not become older.
    fn apply(&mut self, operation: &Operation) -> StoreResult {
        let before = self.cluster().unwrap_or_default();
        let mut result = self.store.perform(operation);
        if let (true, Ok(Response::Objects(listed))) = (self.is_unordered, &mut result) {
            listed.reverse();
        }
        let after = self.cluster().unwrap_or_default();
        let newest = |it: &ClusterObject| it.snapshot.map_or(it.dropped, |one| one.revision);
        assert!(
            newest(&after) >= newest(&before)
                && (after.snapshot.is_some() || before.snapshot.is_none() || after.ended.is_some())
        );
        for one in after
            .snapshots()
            .filter(|_| !matches!(operation, Operation::Get { .. } | Operation::List { .. }))
        {
            assert!(self.store.objects.contains_key(&keys::snapshot(&one)));
        }
        result
    }
}
