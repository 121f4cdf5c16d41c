//! Records that the image holds as they came: registrations, ACLs, credentials, tokens, and the
//! configs of whatever is no topic.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::metadata::image::Image;
use crate::metadata::image::brokers::{RegisteredBroker, RegisteredController, broker_id};
use crate::metadata::image::error::ReplayError;
use crate::metadata::record::table::{ACCESS_CONTROL_ENTRY, REGISTER_BROKER, REGISTER_CONTROLLER};
use crate::metadata::record::{
    AnyRecord, BrokerId, ConfigRecord, ConfigResource, NO_BROKER_EPOCH, Record, Value,
};
use crate::metadata::sorted::Sorted;

/// The latest record about each thing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Kept {
    /// By type, then by identity.
    records: Sorted<Arc<AnyRecord>>,
    /// Those that the image looks up elsewhere too, so that a snapshot knows no kind of resource.
    configs: Sorted<Arc<ConfigRecord>>,
    /// The registrations among `records`, parsed.
    brokers: Arc<BTreeMap<BrokerId, Arc<RegisteredBroker>>>,
    controllers: Arc<BTreeMap<BrokerId, RegisteredController>>,
}

impl Kept {
    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        let records = self.records.iter().map(|record| Record::Other(AnyRecord::clone(record)));
        records.chain(self.configs.iter().map(|config| Record::Config(ConfigRecord::clone(config))))
    }

    pub(super) fn registration(&self, broker: BrokerId) -> Option<&Arc<AnyRecord>> {
        let (key, id) = (REGISTER_BROKER.key, Value::Int(broker.0.into()));
        self.records.get(|other| other.of.key.cmp(&key).then_with(|| other.identity().cmp([&id])))
    }

    pub(super) fn has_acls(&self) -> bool {
        self.records.get(|other| other.of.key.cmp(&ACCESS_CONTROL_ENTRY)).is_some()
    }

    pub(super) fn keep(&mut self, record: &AnyRecord) {
        self.forget(record.of.key, record);
        self.records.insert(Arc::new(record.clone()), place(record.of.key, record));
        if record.of.key == REGISTER_BROKER.key {
            self.parse_broker(broker_id(record));
        } else if record.of.key == REGISTER_CONTROLLER {
            let controller = RegisteredController::of(record);
            Arc::make_mut(&mut self.controllers).insert(controller.id, controller);
        }
    }

    pub(super) fn forget(&mut self, key: u16, about: &AnyRecord) {
        self.records.remove(place(key, about));
        if key == REGISTER_BROKER.key {
            self.parse_broker(broker_id(about));
        }
    }

    pub(super) fn brokers(&self) -> &BTreeMap<BrokerId, Arc<RegisteredBroker>> {
        &self.brokers
    }

    fn parse_broker(&mut self, id: BrokerId) {
        match self.registration(id).map(|record| RegisteredBroker::of(record)) {
            Some(broker) => Arc::make_mut(&mut self.brokers).insert(id, Arc::new(broker)),
            None => Arc::make_mut(&mut self.brokers).remove(&id),
        };
    }

    pub(super) fn set_config(&mut self, record: &ConfigRecord) {
        fn key(config: &ConfigRecord) -> (i8, &str, &str) {
            (config.resource.number(), &config.resource_name, &config.name)
        }
        let place = |other: &Arc<ConfigRecord>| key(other).cmp(&key(record));
        self.configs.remove(place);
        if record.value.is_some() && record.resource != ConfigResource::Topic {
            self.configs.insert(Arc::new(record.clone()), place);
        }
    }

    pub(super) fn fence(&mut self, record: &AnyRecord, is_fenced: bool) -> Result<(), ReplayError> {
        self.registered(record, "epoch")?.set("fenced", Value::Bool(is_fenced));
        self.parse_broker(broker_id(record));
        Ok(())
    }

    pub(super) fn change_registration(&mut self, change: &AnyRecord) -> Result<(), ReplayError> {
        let registration = self.registered(change, "broker_epoch")?;
        for (name, value) in change.fields() {
            match (*name, value) {
                ("fenced" | "in_controlled_shutdown", Value::Int(sign)) if *sign != 0 => {
                    registration.set(name, Value::Bool(*sign > 0));
                }
                ("log_dirs", Value::List(all)) if all.is_empty() => {}
                ("log_dirs" | "cordoned_log_dirs", _) => registration.set(name, value.clone()),
                _ => {}
            }
        }
        self.parse_broker(broker_id(change));
        Ok(())
    }

    /// The registration that a record is about, which has its epoch in the field of this name.
    fn registered(&mut self, by: &AnyRecord, epoch: &str) -> Result<&mut AnyRecord, ReplayError> {
        let found = self.records.get_mut(place(REGISTER_BROKER.key, by));
        let found = found.filter(|found| found.get("broker_epoch") == by.get(epoch));
        found.map(Arc::make_mut).ok_or(ReplayError::NotRegistered)
    }
}

impl Image {
    /// What a broker has said of itself last.
    #[must_use]
    pub fn registration(&self, broker: BrokerId) -> Option<&Arc<AnyRecord>> {
        self.kept.registration(broker)
    }

    /// The offset at which a broker has registered last; -1 if it has not.
    #[must_use]
    pub fn broker_epoch(&self, broker: BrokerId) -> i64 {
        self.broker(broker).map_or(NO_BROKER_EPOCH, |broker| broker.epoch.0)
    }

    /// A registered broker, fenced or not.
    #[must_use]
    pub fn broker(&self, id: BrokerId) -> Option<&RegisteredBroker> {
        self.kept.brokers().get(&id).map(Arc::as_ref)
    }

    /// All registered brokers, by ascending id.
    pub fn brokers(&self) -> impl Iterator<Item = &RegisteredBroker> {
        self.kept.brokers().values().map(Arc::as_ref)
    }

    /// Whether the cluster has any ACL.
    #[must_use]
    pub fn has_acls(&self) -> bool {
        self.kept.has_acls()
    }

    /// A registered controller. Registrations stay when a controller leaves the quorum.
    #[must_use]
    pub fn controller(&self, id: BrokerId) -> Option<&RegisteredController> {
        self.kept.controllers.get(&id)
    }

    /// All registered controllers, by ascending id; none before `metadata.version` 15.
    pub fn controllers(&self) -> impl Iterator<Item = &RegisteredController> {
        self.kept.controllers.values()
    }
}

fn place(key: u16, about: &AnyRecord) -> impl Fn(&Arc<AnyRecord>) -> Ordering {
    move |other| other.of.key.cmp(&key).then_with(|| other.identity().cmp(about.identity()))
}
