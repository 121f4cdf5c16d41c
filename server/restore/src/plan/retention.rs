//! Keeps this cluster's defaults from deleting restored records, and then their backup.
//!
//! The backup has the lost cluster's dynamic defaults, but not those in its nodes' files. So only
//! a cluster-wide dynamic default is trusted, and this cluster's only if the backup has no other.

use std::collections::{BTreeMap, BTreeSet};

use corelog_core::metadata::name::is_internal;
use corelog_core::metadata::record::{BrokerId, ConfigResource};
use corelog_core::metadata::{Image, Record};

use super::settings::{Settings, config};
use super::some;
use super::topics::Planned;
use crate::report::Report;

const POLICY: &str = "cleanup.policy";
const MS: &str = "retention.ms";
const BYTES: &str = "retention.bytes";

/// Each with the value that keeps all records. The policy decides whether the others matter.
const GUARDED: [(&str, &str); 3] = [(POLICY, ""), (MS, "-1"), (BYTES, "-1")];

/// The broker settings for those configs.
pub(crate) const SETTINGS: [&str; 5] = [
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.ms",
    "log.retention.minutes",
    "log.retention.hours",
];

/// Time to load the records, and to read the report.
const GRACE_MS: u64 = 24 * 3_600_000;

/// A broker with its present [`SETTINGS`].
pub(crate) type Described = (BrokerId, BTreeMap<String, String>);

/// For each of [`GUARDED`], the untrusted defaults that delete records after the restore.
pub(crate) struct Defaults([BTreeSet<String>; 3]);

impl Defaults {
    pub(crate) fn new(Settings { old, new }: Settings<'_>, brokers: &[Described]) -> Defaults {
        Defaults(GUARDED.map(|(name, keeps)| {
            let setting = format!("log.{name}");
            let dynamic = |image: &Image, broker: Option<BrokerId>| {
                image.broker_configs(broker).get(&setting).map(|value| normal(value, 1))
            };
            let trusted = dynamic(old, None).or_else(|| dynamic(new, None));
            let shared = dynamic(new, None).or_else(|| dynamic(old, None));
            let values = brokers.iter().filter_map(|(id, described)| {
                let set = dynamic(new, Some(*id)).or_else(|| shared.clone());
                set.or_else(|| inherited(&setting, described))
            });
            values.filter(|value| *value != keeps && Some(value) != trusted.as_ref()).collect()
        }))
    }

    /// The untrusted defaults of a config, if a topic depends on them.
    fn of(&self, name: &str, topic: &Planned) -> Option<&BTreeSet<String>> {
        let matters = match name {
            POLICY => !topic.is_tiered,
            _ => topic.configs.get(POLICY).is_none_or(|policy| policy.contains("delete")),
        };
        let inherits = matters && !is_internal(topic.name()) && !topic.configs.contains_key(name);
        let values = &self.0[GUARDED.iter().position(|one| one.0 == name)?];
        (inherits && !values.is_empty()).then_some(values)
    }

    pub(crate) fn needs_age(&self, topic: &Planned) -> bool {
        self.of(MS, topic).is_some()
    }

    /// Overrides each default that would delete some of a topic's records, the oldest of which has
    /// this age. What an earlier attempt or the operator has set in this cluster stays.
    pub(crate) fn guard(&self, topic: &mut Planned, age_ms: u64, image: &Image) {
        let own = image.topic_by_id(topic.id);
        for (name, keeps) in GUARDED {
            let mut values = self.of(name, topic).into_iter().flatten();
            let is_due = values.any(|value| deletes(name, value, topic, age_ms));
            let set = own.and_then(|own| own.configs.get(name)).map(String::as_str);
            if let Some(value) = set.or(is_due.then_some(keeps)) {
                topic.configs.entry(name.to_owned()).or_insert_with(|| value.to_owned());
            }
        }
    }

    /// Enters each override, and the untrusted defaults that still apply.
    pub(crate) fn describe(&self, topics: &[Planned], report: &mut Report) {
        for ((name, keeps), values) in GUARDED.into_iter().zip(&self.0) {
            for topic in topics.iter().filter(|one| is_guarded(one, name, keeps)) {
                let topic = topic.name();
                report.changed.insert(format!(
                    "{topic} gets {name}={keeps} and keeps its records, which this cluster's \
                     default would delete; set a value, or run `corelog config set topic {topic} \
                     --unset {name}`"
                ));
            }
            let heirs = topics.iter().filter(|one| self.of(name, one).is_some());
            let heirs = Vec::from_iter(heirs.map(Planned::name));
            if !heirs.is_empty() {
                let values = Vec::from_iter(values.iter().map(String::as_str)).join(" or ");
                report.changed.insert(format!(
                    "this cluster's default {name}={values} applies, which may not be the lost \
                     cluster's: {}",
                    some(&heirs)
                ));
            }
        }
    }
}

/// The overrides that the topics of an earlier attempt lack.
pub(crate) fn missing(topics: &[Planned], image: &Image) -> Vec<Record> {
    let mut records = Vec::new();
    for topic in topics {
        let Some(own) = image.topic_by_id(topic.id) else { continue };
        for (name, keeps) in GUARDED {
            if is_guarded(topic, name, keeps) && !own.configs.contains_key(name) {
                let value = topic.configs.get(name);
                records.push(config(ConfigResource::Topic, topic.name(), name, value));
            }
        }
    }
    records
}

fn is_guarded(topic: &Planned, name: &str, keeps: &str) -> bool {
    !topic.saved.configs.contains_key(name) && topic.configs.get(name).is_some_and(|it| it == keeps)
}

fn deletes(name: &str, value: &str, topic: &Planned, age_ms: u64) -> bool {
    let bytes = topic.logs.iter().map(|log| log.bytes).max().unwrap_or(0);
    let exceeds = |amount: u64| value.parse::<u64>().is_ok_and(|limit| amount > limit);
    let was_compacted = topic.logs.iter().any(|log| log.compacted > log.start);
    match name {
        _ if bytes == 0 => false,
        POLICY => value.contains("compact") != was_compacted,
        MS => exceeds(age_ms.saturating_add(GRACE_MS)),
        _ => exceeds(bytes),
    }
}

/// A broker's value of a setting. A time may be given in larger units.
fn inherited(setting: &str, described: &BTreeMap<String, String>) -> Option<String> {
    let scaled = |name: &str, factor: i64| described.get(name).map(|value| normal(value, factor));
    scaled(setting, 1).or_else(|| {
        let stem = setting.strip_suffix(".ms")?;
        let minutes = scaled(&format!("{stem}.minutes"), 60_000);
        minutes.or_else(|| scaled(&format!("{stem}.hours"), 3_600_000))
    })
}

/// Each negative number means no limit.
fn normal(value: &str, factor: i64) -> String {
    match value.trim().parse::<i64>() {
        Ok(number) => number.saturating_mul(factor).max(-1).to_string(),
        Err(_) => value.trim().to_owned(),
    }
}
