//! The changes that metadata records make. The records say where to look, and the images before and
//! after them what differs, so a record that changes nothing makes no change.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use crate::acl::{Acl, AclId};
use crate::id::{PartitionIndex, TopicId};
use crate::metadata::changes::model::{Action, Change, Field};
use crate::metadata::image::{Configs, DelegationToken, Image, Kind, PartitionState, Topic};
use crate::metadata::record::{
    AnyRecord, BrokerId, ConfigRecord, ConfigResource, HIDDEN, QuotaEntity, Record, Value,
    is_secret_config,
};

/// Something before and after the records.
type Pair<T> = [T; 2];

/// Values by their names.
type Values = BTreeMap<String, String>;

/// Whether to hide the value of a config, although its name suggests no secret.
type Hides = fn(&str) -> bool;

/// What a record is about.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Subject<'a> {
    Feature(&'a str),
    Topic(TopicId),
    Configs(Kind, &'a str),
    Acl(AclId),
    Credential(&'a str, i8),
    Token(&'a str),
    Quotas(&'a QuotaEntity),
    Throttle,
    Broker(BrokerId),
    Controller(BrokerId),
}

/// The changes from the first image to the second, which follows from it by `records`.
pub(super) fn compare(images: Pair<&Image>, records: &[Record], hides: Hides) -> Vec<Change> {
    let subjects = BTreeSet::from_iter(records.iter().filter_map(subject));
    let mut changes = Vec::from_iter(subjects.iter().filter_map(|one| change(images, one, hides)));
    let mut partitions = BTreeMap::<TopicId, BTreeSet<PartitionIndex>>::new();
    for record in records {
        if let Record::PartitionChange(change) = record {
            partitions.entry(change.topic).or_default().insert(change.index);
        }
    }
    for (id, indexes) in partitions {
        if let [Some(old), Some(new)] = images.map(|image| image.topic_by_id(id)) {
            changes.extend(of_partitions([old, new], &indexes));
        }
    }
    changes.sort_by(|one, other| (one.kind, &one.name).cmp(&(other.kind, &other.name)));
    changes
}

fn subject(record: &Record) -> Option<Subject<'_>> {
    Some(match record {
        Record::Topic { id, .. } | Record::RemoveTopic(id) => Subject::Topic(*id),
        Record::Partition(partition) => Subject::Topic(partition.topic),
        Record::Config(ConfigRecord { resource, resource_name: name, .. }) => match resource {
            ConfigResource::Topic => Subject::Configs(Kind::TopicConfig, name),
            ConfigResource::Broker => Subject::Configs(Kind::BrokerConfig, name),
            ConfigResource::Group => Subject::Configs(Kind::GroupConfig, name),
            ConfigResource::ClientMetrics => Subject::Configs(Kind::ClientMetrics, name),
            ConfigResource::Other(_) => Subject::Throttle,
        },
        Record::FeatureLevel { name, .. } => Subject::Feature(name),
        Record::ClientQuota(quota) => Subject::Quotas(&quota.entity),
        Record::Other(other) => other_subject(other)?,
        Record::PartitionChange(_) | Record::ProducerIds { .. } => return None,
    })
}

fn other_subject(record: &AnyRecord) -> Option<Subject<'_>> {
    let node = |field| BrokerId(record.int(field) as i32);
    match (record.name(), record.get("id")) {
        ("access_control_entry" | "remove_access_control_entry", Value::Uuid(id)) => {
            Some(Subject::Acl(*id))
        }
        ("user_scram_credential" | "remove_user_scram_credential", _) => {
            Some(Subject::Credential(record.text("name"), record.int("mechanism") as i8))
        }
        ("delegation_token" | "remove_delegation_token", _) => {
            Some(Subject::Token(record.text("token_id")))
        }
        ("unregister_broker", _) => Some(Subject::Broker(node("broker_id"))),
        ("unregister_controller", _) => Some(Subject::Controller(node("controller_id"))),
        _ => None,
    }
}

fn change(images: Pair<&Image>, subject: &Subject<'_>, hides: Hides) -> Option<Change> {
    let unregistered = |role, id: i32| {
        Change::new(Kind::Node, Action::Deleted, id, format_args!("unregistered {role} {id}"))
    };
    match *subject {
        Subject::Feature(name) => {
            let [old, new] = images.map(|image| image.features().get(name).map_or(0, |it| *it));
            let summary = format_args!("set feature {name} to level {new}");
            altered(Kind::Feature, name, summary, differing("level", [Some(old), Some(new)]))
        }
        Subject::Topic(id) => of_topic(images.map(|image| image.topic_by_id(id).map(|it| &**it))),
        Subject::Configs(kind @ Kind::BrokerConfig, name) => of_configs(images, kind, name, hides),
        Subject::Configs(kind, name) => of_configs(images, kind, name, |_| false),
        Subject::Acl(id) => of_acl(images.map(|image| image.acl(id))),
        Subject::Credential(user, mechanism) => of_credential(images, user, mechanism),
        Subject::Token(id) => of_token(id, images.map(|image| image.token(id))),
        Subject::Quotas(entity) => of_quotas(images, entity),
        Subject::Throttle => {
            let rates = images.map(|image| image.move_rate().map(|(rate, _)| rate));
            altered(Kind::Reassignment, "", "set the throttle of moves", differing("rate", rates))
        }
        Subject::Broker(id) => Some(unregistered("broker", id.0)),
        Subject::Controller(id) => Some(unregistered("controller", id.0)),
    }
}

/// `None` without fields.
fn altered(
    kind: Kind,
    name: &str,
    summary: impl Display,
    fields: impl IntoIterator<Item = Field>,
) -> Option<Change> {
    let change = Change::new(kind, Action::Altered, name, summary).with(fields);
    (!change.fields.is_empty()).then_some(change)
}

fn differing<T: Display + PartialEq>(name: impl Display, pair: Pair<Option<T>>) -> Option<Field> {
    let [old, new] = pair;
    (old != new).then(|| Field::new(name, old, new))
}

/// The action that leads from the one to the other, and the last that there is of the thing.
fn fate<T>(pair: &Pair<Option<T>>) -> Option<(Action, &T)> {
    match pair {
        [None, Some(new)] => Some((Action::Created, new)),
        [Some(_), Some(new)] => Some((Action::Altered, new)),
        [Some(old), None] => Some((Action::Deleted, old)),
        [None, None] => None,
    }
}

/// The values that differ, without their secrets.
fn differences([old, new]: Pair<&Values>, hides: Hides) -> Vec<Field> {
    let names = BTreeSet::from_iter(old.keys().chain(new.keys()));
    let changed = names.into_iter().filter(|name| old.get(*name) != new.get(*name));
    let field = |name: &String| {
        let is_secret = is_secret_config(name) || hides(name);
        let shown = |value: &String| if is_secret { HIDDEN.into() } else { without_logins(value) };
        Field::new(name, old.get(name).map(shown), new.get(name).map(shown))
    };
    changed.map(field).collect()
}

/// Hides the user and the password of each URL.
fn without_logins(value: &str) -> String {
    let part = |(place, part): (usize, &str)| match part.rfind('@').filter(|_| place > 0) {
        Some(at) => [HIDDEN, &part[at..]].concat(),
        None => part.to_owned(),
    };
    value.split_inclusive("://").enumerate().map(part).collect()
}

fn of_topic(pair: Pair<Option<&Topic>>) -> Option<Change> {
    let (action, Topic { name, .. }) = fate(&pair)?;
    let partitions = differing("partitions", pair.map(|topic| topic.map(|it| it.partitions)));
    if let [Some(old), Some(new)] = pair {
        let added = new.partitions.saturating_sub(old.partitions);
        let summary = format_args!("added {added} partitions to topic {name}");
        return altered(Kind::Topic, name, summary, partitions);
    }
    let factors = pair.map(|topic| topic.map(|it| it.replication_factor));
    let none = Values::new();
    let configs = differences(pair.map(|topic| topic.map_or(&none, |it| &*it.configs)), |_| false);
    let summary = format_args!("{} topic {name}", action.name());
    let change = Change::new(Kind::Topic, action, name, summary).with(partitions);
    Some(change.with(differing("replication.factor", factors)).with(configs))
}

/// The configs of a new topic belong to its creation.
fn of_configs(images: Pair<&Image>, kind: Kind, name: &str, hides: Hides) -> Option<Change> {
    let or_none = |configs: Option<&Configs>| Some(configs.cloned().unwrap_or_default());
    let [old, new] = images.map(|image| match kind {
        Kind::TopicConfig => image.topic(name).map(|topic| topic.configs.clone()),
        Kind::GroupConfig => or_none(image.group_configs(name)),
        Kind::ClientMetrics => or_none(image.client_metrics().get(name)),
        _ => Some(image.broker_configs(name.parse().ok().map(BrokerId))),
    });
    let of = match kind {
        Kind::TopicConfig => format!("topic '{name}'"),
        Kind::GroupConfig => format!("group '{name}'"),
        Kind::ClientMetrics => format!("client metrics '{name}'"),
        _ if name.is_empty() => "all brokers".to_owned(),
        _ => format!("broker '{name}'"),
    };
    let fields = differences([&*old?, &*new?], hides);
    altered(kind, name, format_args!("altered configs of {of}"), fields)
}

fn of_acl(pair: Pair<Option<Acl>>) -> Option<Change> {
    let (action, acl) = fate(&pair).filter(|_| pair[0] != pair[1])?;
    let values: [(&str, &dyn Display); 6] = [
        ("principal", &acl.principal),
        ("host", &acl.host),
        ("permission", &acl.permission),
        ("operation", &acl.operation),
        ("resource", &acl.resource_type),
        ("pattern", &acl.pattern_type),
    ];
    let [was, is] = pair.each_ref().map(Option::is_some);
    let fields = values.map(|(name, it)| Field::new(name, was.then_some(it), is.then_some(it)));
    let summary = format_args!("{} the ACL {acl}", action.name());
    Some(Change::new(Kind::Acl, action, &acl.resource_name, summary).with(fields))
}

fn of_credential(images: Pair<&Image>, user: &str, mechanism: i8) -> Option<Change> {
    let pair = images.map(|image| image.scram_credential(user, mechanism));
    let (action, _) = fate(&pair).filter(|_| pair[0] != pair[1])?;
    let verb = if action == Action::Deleted { "deleted" } else { "set" };
    let mechanism = if mechanism == 1 { "SCRAM-SHA-256" } else { "SCRAM-SHA-512" };
    let summary = format_args!("{verb} the {mechanism} credential of {user:?}");
    let [old, new] = pair.each_ref().map(|one| one.as_ref().map(|_| HIDDEN));
    let iterations = pair.each_ref().map(|one| one.as_ref().map(|it| it.iterations));
    let change = Change::new(Kind::User, action, user, summary);
    Some(change.with([Field::new("password", old, new)]).with(differing("iterations", iterations)))
}

fn of_token(id: &str, pair: Pair<Option<&DelegationToken>>) -> Option<Change> {
    let (action, DelegationToken { owner, .. }) = fate(&pair).filter(|_| pair[0] != pair[1])?;
    let verb = if action == Action::Altered { "set the expiry of" } else { action.name() };
    let summary = format_args!("{verb} the delegation token {id:?} of {owner:?}");
    let renewers = |token: &DelegationToken| Some(token.renewers.join(","));
    let fields = [
        differing("owner", pair.map(|token| Some(&token?.owner))),
        differing("renewers", pair.map(|token| renewers(token?).filter(|all| !all.is_empty()))),
        differing("expiry.timestamp.ms", pair.map(|token| Some(token?.expiry.0))),
    ];
    Some(Change::new(Kind::Token, action, id, summary).with(fields.into_iter().flatten()))
}

fn of_quotas(images: Pair<&Image>, entity: &QuotaEntity) -> Option<Change> {
    let [old, new] = images.map(|image| {
        let quotas = image.quotas().of(entity).into_iter().flatten();
        Values::from_iter(quotas.map(|(key, value)| (key.clone(), value.0.to_string())))
    });
    // The user comes before the client id.
    let parts = entity.iter().rev();
    let parts = parts.map(|(of, name)| format!("{of}={}", name.as_deref().unwrap_or("<default>")));
    let name = Vec::from_iter(parts).join(" ");
    let fields = differences([&old, &new], |_| false);
    altered(Kind::Quota, &name, format_args!("altered quotas of {name}"), fields)
}

/// The partitions that are to have other replicas, and the others that have another leader.
fn of_partitions(pair: Pair<&Topic>, indexes: &BTreeSet<PartitionIndex>) -> Vec<Change> {
    let (mut moved, mut elected) = (Vec::new(), Vec::new());
    for index in indexes {
        let [Some(old), Some(new)] = pair.map(|topic| topic.partition(*index)) else { continue };
        let (name, states) = (format!("partition {}", index.0), [old, new]);
        if let Some(field) = differing(&name, states.each_ref().map(|it| Some(target(it)))) {
            moved.push(field);
        } else {
            let leaders = states.map(|it| (it.leader != BrokerId::NONE).then_some(it.leader.0));
            elected.extend(differing(name, leaders));
        }
    }
    let name = &pair[1].name;
    let moves = format!("reassigned partitions of topic {name}");
    let elections = format!("elected leaders of topic {name}");
    let moves = altered(Kind::Reassignment, name, moves, moved);
    moves.into_iter().chain(altered(Kind::Leader, name, elections, elected)).collect()
}

/// The replicas that a partition will have once its reassignment is complete.
fn target(state: &PartitionState<'_>) -> String {
    let staying = state.replicas.iter().filter(|id| !state.removing.contains(id));
    Vec::from_iter(staying.map(|id| id.0.to_string())).join(",")
}
