//! The users, ACLs, quotas and configs to restore. What the new cluster has set itself stays.

use std::collections::BTreeSet;

use corelog_base::id::ProducerId;
use corelog_config::mirror::{Mirror, State, is_continuation, names, split_key};
use corelog_metadata::acl::{
    Acl, CLUSTER, Decision, Operation, PatternType, Permission, Policy, ResourceType, Subject,
};
use corelog_metadata::autopilot::settings::{MODE, Mode};
use corelog_metadata::metadata::image::{
    GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION, TRANSACTION_VERSION, acl_record,
};
use corelog_metadata::metadata::record::{
    BrokerId, ConfigRecord, ConfigResource, HIDDEN, NO_BROKER_EPOCH,
};
use corelog_metadata::metadata::{Image, Record};
use corelog_metadata::mirror::NAME;
use corelog_metadata::tiered::restores::{Restore, is_unfinished};

use super::some;
use super::topics::{MIN_ISR, Planned, lower};
use crate::host::Operator;
use crate::report::Report;

/// More producer ids than a cluster hands out between two snapshots.
const PRODUCER_LEAP: i64 = 1_000_000_000;

/// The rights that a restore needs. With them the operator can grant all others.
const RIGHTS: [Operation; 3] = [Operation::Describe, Operation::Alter, Operation::AlterConfigs];

/// The features whose levels matter to clients.
const FEATURES: [&str; 4] = [GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION, TRANSACTION_VERSION];

/// The metadata of the lost cluster, and of this one.
#[derive(Clone, Copy)]
pub(crate) struct Settings<'a> {
    pub(crate) old: &'a Image,
    pub(crate) new: &'a Image,
}

impl Settings<'_> {
    /// One leap for each restore since the snapshot, whose cluster may have used ids too.
    pub(crate) fn producer_ids(self, restores: u32) -> Option<Record> {
        let leap = PRODUCER_LEAP * i64::from(restores.max(1));
        let next = ProducerId(self.old.next_producer_id().0.saturating_add(leap));
        let (broker, broker_epoch) = (BrokerId::NONE, NO_BROKER_EPOCH);
        let record = Record::ProducerIds { broker, broker_epoch, next };
        (next > self.new.next_producer_id()).then_some(record)
    }

    /// The cluster's configs but those of mirrors, the configs of groups and client metrics, and
    /// the quotas.
    pub(crate) fn configs(self, brokers: u16, report: &mut Report) -> Vec<Record> {
        let Settings { old, new } = self;
        let (mut records, own) = (Vec::new(), new.broker_configs(None));
        for (name, value) in old.broker_configs(None).iter() {
            let mut value = value.clone();
            let is_lowered = name == MIN_ISR && lower(&mut value, brokers);
            match own.get(name) {
                _ if value == HIDDEN && (own.contains_key(name) || split_key(name).is_some()) => {}
                _ if value == HIDDEN => {
                    report
                        .lost
                        .insert(format!("the secret {name}; set it with `corelog config set`"));
                }
                // A new cluster is formed with `on`, which is no operator's choice.
                Some(own) if name == MODE && own == Mode::On.name() && *own != value => {
                    records.push(config(ConfigResource::Broker, "", name, Some(&value)));
                }
                Some(own) if *own != value => {
                    report.changed.insert(format!("{name} keeps this cluster's value"));
                }
                None if split_key(name).is_none() => {
                    let note = || format!("the cluster's {MIN_ISR} is lowered to {brokers}");
                    report.changed.extend(is_lowered.then(note));
                    records.push(config(ConfigResource::Broker, "", name, Some(&value)));
                }
                _ => {}
            }
        }
        records.extend(old.records().filter(|record| match record {
            Record::ClientQuota(one) => {
                new.quotas().of(&one.entity).is_none_or(|own| !own.contains_key(&one.key))
            }
            Record::Config(ConfigRecord { resource, resource_name, name, .. }) => {
                let own = match resource {
                    ConfigResource::Group => new.group_configs(resource_name),
                    ConfigResource::ClientMetrics => new.client_metrics().get(resource_name),
                    _ => return false,
                };
                own.is_none_or(|own| !own.contains_key(name))
            }
            _ => false,
        }));
        report.quotas = old.quotas().count();
        records
    }

    /// Enters what belongs to the nodes of the lost cluster, and so is not restored.
    pub(crate) fn describe_nodes(self, report: &mut Report) {
        for id in self.old.brokers().map(|broker| broker.id) {
            let configs = self.old.broker_configs(Some(id));
            if !configs.is_empty() {
                let names = Vec::from_iter(configs.keys().map(String::as_str)).join(", ");
                report.lost.insert(format!("the dynamic configs of broker {}: {names}", id.0));
            }
        }
        // Without a snapshot, the old levels are unknown.
        for name in FEATURES.into_iter().filter(|_| self.old.metadata_version().is_some()) {
            let [old, new] =
                [self.old, self.new].map(|one| one.features().get(name).copied().unwrap_or(0));
            if old != new {
                report
                    .changed
                    .insert(format!("{name} keeps this cluster's level {new}; it was {old}"));
            }
        }
    }

    /// The mirrors, which start to copy once they exist. One whose login was not saved keeps the
    /// stand-in, or it would connect without TLS.
    pub(crate) fn mirrors(self) -> Vec<Record> {
        let (old, own) = (self.old.broker_configs(None), self.new.broker_configs(None));
        let new = old.iter().filter(|(key, _)| split_key(key).is_some() && !own.contains_key(*key));
        let new = new.filter(|(key, value)| !is_continuation(key) || *value != HIDDEN);
        new.map(|(name, value)| config(ConfigResource::Broker, "", name, Some(value))).collect()
    }

    /// The mirrors that wait for their login. Reports them.
    fn without_login(self, report: &mut Report) -> BTreeSet<String> {
        let mut configs = (*self.old.broker_configs(None)).clone();
        configs.retain(|key, _| !is_continuation(key));
        configs.extend((*self.new.broker_configs(None)).clone());
        let mut waiting = BTreeSet::new();
        for Mirror { name, state, credentials, .. } in Mirror::all(&configs).into_values().flatten()
        {
            if state != State::Sealed && credentials.is_some_and(|it| it.expose() == HIDDEN) {
                report.lost.insert(format!(
                    "the login of the mirror {name}; it copies nothing until \
                     `corelog mirror create {name} --from-config FILE`"
                ));
                waiting.insert(name);
            }
        }
        waiting
    }

    /// Enters the mirrored topics. The store may have a topic and lack its mirror.
    pub(crate) fn describe_mirrors(self, topics: &[Planned], report: &mut Report) {
        let (old, own) = (self.old.broker_configs(None), self.new.broker_configs(None));
        let known = BTreeSet::from_iter(names(&old).chain(names(&own)));
        let (waiting, mut continued) = (self.without_login(report), Vec::new());
        for topic in topics {
            let Some(mirror) = topic.configs.get(NAME) else { continue };
            if is_unfinished(&topic.configs) {
                report.lost.insert(self.unfinished(topic));
            } else if known.contains(mirror.as_str()) {
                continued.extend((!waiting.contains(mirror)).then(|| topic.name()));
            } else {
                report.lost.insert(format!(
                    "the mirror {mirror}; its topics are read-only until `corelog mirror create`"
                ));
            }
        }
        if !continued.is_empty() {
            report.changed.insert(format!("the mirror continues: {}", some(&continued)));
        }
    }

    /// The line about a topic that `topic restore` was loading. The snapshot may lack its origin.
    fn unfinished(self, topic: &Planned) -> String {
        let name = topic.name();
        let again = match Restore::of(self.old, topic.id) {
            Some(origin) => format!("`{}`", origin.command(name)),
            None => format!(
                "`corelog topic restore NAME --as {name}`, where NAME is the topic that it was \
                 being restored from"
            ),
        };
        format!(
            "the restore of the topic {name} was unfinished, so it is read-only; start over with \
             {again}, or give up with `corelog topic delete {name}`"
        )
    }

    /// A user with a password in this cluster gets no old one, under any mechanism.
    pub(crate) fn users(self, report: &mut Report) -> Vec<Record> {
        let Settings { old, new } = self;
        let record = |image: &Image, user: &str, mechanism| {
            image.scram_credential(user, mechanism).map(|credential| credential.record())
        };
        let own = new.scram_credentials();
        let own =
            own.filter(|(user, kind, _)| record(new, user, *kind) != record(old, user, *kind));
        let own = BTreeSet::from_iter(own.map(|(user, ..)| user));
        let (mut records, mut users) = (Vec::new(), BTreeSet::new());
        for (user, mechanism, _) in old.scram_credentials() {
            if own.contains(&user) {
                report.changed.insert(format!("user {user} keeps this cluster's password"));
            } else {
                records.extend(record(old, &user, mechanism));
            }
            users.insert(user);
        }
        report.users = users.len();
        report.lost.extend((old.token_count() > 0).then(|| "delegation tokens".to_owned()));
        records
    }

    /// The ACLs of the cluster resource come first, so that they share a batch: a part of them
    /// could lock out the operator or the nodes. ACL ids count up from `random`.
    pub(crate) fn acls(
        self,
        policy: Option<&Policy>,
        operator: &Operator,
        random: u128,
        report: &mut Report,
    ) -> Result<Vec<Record>, String> {
        report.acls = self.old.acls().len();
        let missing = self.old.acls().iter().filter(|acl| !self.new.acls().contains(acl));
        let mut missing = Vec::from_iter(missing);
        if missing.is_empty() {
            return Ok(Vec::new());
        }
        let policy = policy.ok_or(
            "the backup has ACLs, which this cluster would not enforce; set authorizer.class.name \
             and super.users on every node",
        )?;
        missing.sort_by_key(|acl| acl.resource_type != ResourceType::Cluster);
        let mut id = random;
        let mut record = |acl: &Acl| {
            id = id.wrapping_add(1);
            acl_record(id.to_be_bytes(), acl)
        };
        let mut records = Vec::from_iter(missing.into_iter().map(&mut record));
        let mut merged = self.new.clone();
        for one in &records {
            merged.replay(one).map_err(|why| format!("an ACL cannot be restored: {why}"))?;
        }
        let Operator { principal, groups, host } = operator;
        let subject = Subject { principal, groups, host };
        for right in RIGHTS {
            match merged.acls().authorize(policy, subject, right, ResourceType::Cluster, CLUSTER) {
                decision if decision.is_allowed() => {}
                Decision::Acl(acl) => {
                    return Err(format!(
                        "the backup's ACL {acl} would lock out {principal}; restore as another \
                         user, or add this one to super.users"
                    ));
                }
                _ => {
                    let grant = grant(operator, right);
                    report.changed.insert(format!("a new ACL keeps your right: {grant}"));
                    records.insert(0, record(&grant));
                }
            }
        }
        Ok(records)
    }
}

pub(super) fn grant(operator: &Operator, operation: Operation) -> Acl {
    Acl {
        resource_type: ResourceType::Cluster,
        resource_name: CLUSTER.to_owned(),
        pattern_type: PatternType::Literal,
        principal: operator.principal.clone(),
        host: operator.host.clone(),
        operation,
        permission: Permission::Allow,
    }
}

pub(crate) fn config(
    resource: ConfigResource,
    of: &str,
    name: &str,
    value: Option<&String>,
) -> Record {
    let (resource_name, name, value) = (of.to_owned(), name.to_owned(), value.cloned());
    Record::Config(ConfigRecord { resource, resource_name, name, value })
}
