//! Records that the image holds as they came: registrations, ACLs, credentials, tokens, and the
//! configs of whatever is no topic.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::acl::{Acl, AclId, Acls};
use crate::metadata::image::brokers::{RegisteredBroker, RegisteredController, broker_id};
use crate::metadata::image::error::ReplayError;
use crate::metadata::image::scram::{Removals, decoy_config};
use crate::metadata::image::tokens::DelegationToken;
use crate::metadata::image::{Image, acls};
use crate::metadata::record::table::{
    ACCESS_CONTROL_ENTRY, DELEGATION_TOKEN, REGISTER_BROKER, REGISTER_CONTROLLER,
    USER_SCRAM_CREDENTIAL,
};
use crate::metadata::record::{
    AnyRecord, BrokerId, ConfigRecord, ConfigResource, HIDDEN, NO_BROKER_EPOCH, Record, Value,
    is_secret_config,
};
use crate::sorted::Sorted;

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
    /// The ACLs and the tokens among `records`, parsed, and the number of SCRAM credentials.
    pub(super) acls: Acls,
    tokens: Sorted<Arc<DelegationToken>>,
    pub(super) credentials: usize,
    pub(super) removals: Removals,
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

    pub(super) fn of_type(&self, key: u16) -> impl Iterator<Item = &Arc<AnyRecord>> {
        self.records.range(move |other| other.of.key.cmp(&key))
    }

    pub(super) fn find(&self, key: u16, identity: &[Value]) -> Option<&Arc<AnyRecord>> {
        self.records
            .get(|other| other.of.key.cmp(&key).then_with(|| other.identity().cmp(identity)))
    }

    pub(super) fn has_acls(&self) -> bool {
        self.records.get(|other| other.of.key.cmp(&ACCESS_CONTROL_ENTRY)).is_some()
    }

    pub(super) fn keep(&mut self, record: &AnyRecord) {
        self.remove(record.of.key, record);
        self.records.insert(Arc::new(record.clone()), place(record.of.key, record));
        if record.of.key == REGISTER_BROKER.key {
            self.parse_broker(broker_id(record));
        } else if record.of.key == REGISTER_CONTROLLER {
            let controller = RegisteredController::of(record);
            Arc::make_mut(&mut self.controllers).insert(controller.id, controller);
        } else if record.of.key == ACCESS_CONTROL_ENTRY {
            acls::parse(record).into_iter().for_each(|(id, acl)| self.acls.insert(id, acl));
        } else if record.of.key == DELEGATION_TOKEN {
            let id = record.text("token_id");
            self.tokens
                .insert(Arc::new(DelegationToken::of(record)), |other| other.id.as_str().cmp(id));
        } else if record.of.key == USER_SCRAM_CREDENTIAL {
            self.credentials += 1;
        }
    }

    pub(super) fn forget(&mut self, key: u16, about: &AnyRecord) {
        self.remove(key, about);
        if key == USER_SCRAM_CREDENTIAL {
            let user = about.text("name");
            let of_user = |other: &Arc<AnyRecord>| {
                other.of.key.cmp(&key).then_with(|| other.text("name").cmp(user))
            };
            if self.records.range(of_user).next().is_none() {
                self.removals.add(user);
            }
        }
    }

    fn remove(&mut self, key: u16, about: &AnyRecord) {
        let Some(record) = self.records.remove(place(key, about)) else { return };
        if key == REGISTER_BROKER.key {
            self.parse_broker(broker_id(about));
        } else if key == REGISTER_CONTROLLER {
            Arc::make_mut(&mut self.controllers).remove(&RegisteredController::of(&record).id);
        } else if key == ACCESS_CONTROL_ENTRY {
            acls::parse(&record).into_iter().for_each(|(id, acl)| self.acls.remove(id, &acl));
        } else if key == DELEGATION_TOKEN {
            self.tokens.remove(|other| other.id.as_str().cmp(record.text("token_id")));
        } else if key == USER_SCRAM_CREDENTIAL {
            self.credentials -= 1;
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

    pub(super) fn config(&self, resource: ConfigResource, of: &str, name: &str) -> Option<&str> {
        let found = self.configs.get(|other| config_key(other).cmp(&(resource.number(), of, name)));
        found?.value.as_deref()
    }

    pub(super) fn set_config(&mut self, record: &ConfigRecord) {
        let place = |other: &Arc<ConfigRecord>| config_key(other).cmp(&config_key(record));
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

    /// A config of Kafka's unknown resource type, which no request reads or changes.
    pub(crate) fn private_config(&self, resource_name: &str, name: &str) -> Option<&str> {
        self.kept.config(ConfigResource::Other(0), resource_name, name)
    }

    /// Whether the cluster has any ACL.
    #[must_use]
    pub fn has_acls(&self) -> bool {
        self.kept.has_acls()
    }

    /// The ACLs, as an index for the authorizer.
    #[must_use]
    pub fn acls(&self) -> &Acls {
        &self.kept.acls
    }

    /// A number that differs whenever the ACLs do. It has no order.
    #[must_use]
    pub fn acls_version(&self) -> u64 {
        self.kept.acls.fingerprint()
    }

    pub(in crate::metadata) fn has_acl_id(&self, id: AclId) -> bool {
        self.kept.find(ACCESS_CONTROL_ENTRY, &[Value::Uuid(id)]).is_some()
    }

    pub(in crate::metadata) fn acl(&self, id: AclId) -> Option<Acl> {
        let record = self.kept.find(ACCESS_CONTROL_ENTRY, &[Value::Uuid(id)])?;
        acls::parse(record).map(|(_, acl)| acl)
    }

    /// The delegation token with this id. It may have expired.
    #[must_use]
    pub fn token(&self, id: &str) -> Option<&DelegationToken> {
        self.kept.tokens.get(|other| other.id.as_str().cmp(id)).map(Arc::as_ref)
    }

    /// All delegation tokens, by id.
    pub fn tokens(&self) -> impl Iterator<Item = &DelegationToken> {
        self.kept.tokens.iter().map(Arc::as_ref)
    }

    /// The number of delegation tokens.
    #[must_use]
    pub fn token_count(&self) -> usize {
        self.kept.tokens.len()
    }

    /// A registered controller. It stays registered when it leaves the quorum.
    #[must_use]
    pub fn controller(&self, id: BrokerId) -> Option<&RegisteredController> {
        self.kept.controllers.get(&id)
    }

    /// All registered controllers, by ascending id; none before `metadata.version` 15.
    pub fn controllers(&self) -> impl Iterator<Item = &RegisteredController> {
        self.kept.controllers.values()
    }

    /// This image without those registrations.
    pub fn without_controllers(mut self) -> Image {
        for record in Vec::from_iter(self.kept.of_type(REGISTER_CONTROLLER).cloned()) {
            self.kept.forget(REGISTER_CONTROLLER, &record);
        }
        self
    }

    /// This image with [`HIDDEN`] for each password and key among the configs of brokers, and
    /// without its decoy key.
    pub fn without_secrets(mut self) -> Image {
        self.kept.set_config(&decoy_config(None));
        let secrets = self.kept.configs.iter().filter(|config| {
            config.resource == ConfigResource::Broker && is_secret_config(&config.name)
        });
        for config in Vec::from_iter(secrets.cloned()) {
            let value = Some(HIDDEN.to_owned());
            self.replay_config(&ConfigRecord { value, ..ConfigRecord::clone(&config) });
        }
        self
    }
}

fn config_key(config: &ConfigRecord) -> (i8, &str, &str) {
    (config.resource.number(), &config.resource_name, &config.name)
}

fn place(key: u16, about: &AnyRecord) -> impl Fn(&Arc<AnyRecord>) -> Ordering {
    move |other| other.of.key.cmp(&key).then_with(|| other.identity().cmp(about.identity()))
}
