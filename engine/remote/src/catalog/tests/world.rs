//! One cluster's metadata, its catalogs and a faulty store. No broker is registered, so every
//! catalog acts as the keeper.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use corelog_base::id::{Now, Timestamp, TopicId};
use corelog_metadata::metadata::record::{BrokerId, ConfigRecord, ConfigResource};
use corelog_metadata::metadata::{Image, Record, snapshot};
use corelog_metadata::tiered;

use crate::catalog::{Catalog, Input, Output, Problem, Settings, encode_snapshot};
use crate::cluster::ClusterObject;
use crate::keys;
use crate::memory::MemoryStore;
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
    delayed: Vec<Operation>,
}

pub(super) fn id(number: u64) -> TopicId {
    TopicId((u128::from(number) + 100).to_be_bytes())
}

impl World {
    pub(super) fn new(seed: u64, brokers: usize) -> World {
        let mut world = World { random: seed, ..World::default() };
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
            backup_interval_ms: Some(300_000),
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

    /// Adds four objects to a topic's prefix.
    pub(super) fn upload(&mut self, number: u64) {
        self.store
            .objects
            .extend((0..4).map(|at| (format!("{}/{at}/manifest", id(number)), Bytes::new())));
    }

    pub(super) fn delete(&mut self, number: u64) {
        self.image.replay(&Record::RemoveTopic(id(number))).unwrap();
        self.set("", &tiered::deleted_key(id(number)), Some("name"));
    }

    pub(super) fn count(&self, prefix: impl ToString) -> usize {
        let prefix = prefix.to_string();
        self.store.objects.keys().filter(|key| key.starts_with(&prefix)).count()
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
        self.now.wall = Timestamp(1_800_000_000_000 + self.now.instant.0 as i64 / 1_000);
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
                changes.iter().for_each(|(name, value)| self.set("", name, value.as_deref()));
                Input::Configured(id, Ok(()))
            }
        }
    }

    fn perform(&mut self, mut operation: Operation) -> StoreResult {
        self.requests += 1;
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
        assert!(after.snapshot.map(|one| one.revision) >= before.snapshot.map(|one| one.revision));
        for one in after.snapshot.iter().chain(&after.previous) {
            assert!(self.store.objects.contains_key(&keys::snapshot(one)));
        }
        result
    }
}
