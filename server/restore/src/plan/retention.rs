//! Keeps this cluster's defaults, and the time that has passed, from deleting restored records, and
//! then their backup.

use std::collections::BTreeMap;

use corelog_base::id::{Timestamp, TopicId};
use corelog_metadata::metadata::name::is_internal;
use corelog_metadata::metadata::record::{BrokerId, ConfigResource};
use corelog_metadata::metadata::{Image, Record};
use corelog_metadata::mirror::NAME;
use corelog_metadata::schedule::target_in;
use corelog_metadata::tiered::grace::{GRACE_MS, Grace};
use corelog_remote::manifest::RemoteLog;

use super::settings::{Settings, config};
use super::some;
use super::topics::Planned;
use crate::report::Report;

const POLICY: &str = "cleanup.policy";
const MS: &str = "retention.ms";
const BYTES: &str = "retention.bytes";

/// Each with the value that stands in for an unknown default. Together they keep all records.
const GUARDED: [(&str, &str); 3] = [(POLICY, "delete"), (MS, "-1"), (BYTES, "-1")];

/// The broker settings for those configs.
pub(crate) const SETTINGS: [&str; 5] = [
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.ms",
    "log.retention.minutes",
    "log.retention.hours",
];

/// Configs by name.
type Values = BTreeMap<String, String>;

/// A broker with its present [`SETTINGS`].
pub(crate) type Described = (BrokerId, BTreeMap<String, String>);

/// The defaults of [`GUARDED`].
pub(crate) struct Defaults {
    /// Those of the lost cluster that delete less than some broker's will.
    pins: BTreeMap<&'static str, String>,
    /// Those of this cluster's brokers.
    own: BTreeMap<&'static str, Vec<String>>,
    old_policy: String,
    is_known: bool,
}

impl Defaults {
    /// `stored` has the lost cluster's defaults, unless its object `cluster` was lost too.
    pub(crate) fn new(
        stored: &BTreeMap<String, String>,
        Settings { old, new }: Settings<'_>,
        brokers: &[Described],
    ) -> Defaults {
        let (mut pins, mut own, mut old_policy) = (BTreeMap::new(), BTreeMap::new(), String::new());
        for (name, unknown) in GUARDED {
            let setting = format!("log.{name}");
            let dynamic = |image: &Image, broker: Option<BrokerId>| {
                image.broker_configs(broker).get(&setting).map(|value| normal(value, 1))
            };
            let before = stored.get(name).map(|value| normal(value, 1));
            let before = before.or_else(|| dynamic(old, None));
            let mut before = before.unwrap_or_else(|| unknown.to_owned());
            // The configs of single brokers are not restored, and any broker may have led a topic.
            for own in old.brokers().filter_map(|broker| dynamic(old, Some(broker.id))) {
                if !deletes_more(name, &own, &before) {
                    before = own;
                }
            }
            let shared = dynamic(new, None).or_else(|| dynamic(old, None));
            let values = brokers.iter().filter_map(|(id, described)| {
                let set = dynamic(new, Some(*id)).or_else(|| shared.clone());
                set.or_else(|| inherited(&setting, described))
            });
            let values = Vec::from_iter(values);
            if name == POLICY {
                old_policy.clone_from(&before);
            }
            if values.iter().any(|value| deletes_more(name, value, &before)) {
                pins.insert(name, before);
            }
            own.insert(name, values);
        }
        Defaults { pins, own, old_policy, is_known: !stored.is_empty() }
    }

    /// Gives the topics the old defaults that they need, and reports those. What an earlier attempt
    /// or the operator has set in this cluster stays.
    pub(crate) fn pin(&self, topics: &mut [Planned], image: &Image, report: &mut Report) {
        for (name, _) in GUARDED {
            let (pin, mut pinned) = (self.pins.get(name), Vec::new());
            for topic in topics.iter_mut() {
                if is_internal(topic.name()) || topic.configs.contains_key(name) {
                    continue;
                }
                let policy = topic.configs.get(POLICY).unwrap_or(&self.old_policy);
                let due = pin.filter(|_| name == POLICY || policy.contains("delete"));
                let set = image.topic_by_id(topic.id).and_then(|own| own.configs.get(name));
                let Some(value) = set.or(due) else { continue };
                topic.configs.insert(name.to_owned(), value.clone());
                if Some(value) == due {
                    pinned.push(topic.name().to_owned());
                }
            }
            if let Some(value) = pin.filter(|_| !pinned.is_empty()) {
                let why = if self.is_known {
                    "this cluster's default would delete more"
                } else {
                    "the lost cluster's default is unknown"
                };
                report
                    .changed
                    .insert(format!("{name}={value} is set, as {why}: {}", some(&pinned)));
            }
        }
    }

    /// The grace periods from `now` on, for the topics whose records expire by age. Reports them.
    /// The topics must have their [pins](Defaults::pin).
    pub(crate) fn graces(
        &self,
        topics: &[Planned],
        now: Timestamp,
        report: &mut Report,
    ) -> Vec<(TopicId, Grace)> {
        let (until, mut graces) = (Timestamp(now.0.saturating_add(GRACE_MS)), Vec::new());
        let mut expiring = Vec::new();
        for topic in topics {
            let oldest = topic.logs.iter().filter_map(oldest_time).min();
            let Some((oldest, retention_ms)) = oldest.zip(self.retention_ms(topic)) else {
                continue;
            };
            graces.push((topic.id, Grace { until, retention_ms }));
            if u64::try_from(until.ms_since(oldest)).is_ok_and(|age| age > retention_ms) {
                expiring.push(topic.name());
            }
        }
        if !expiring.is_empty() {
            report.changed.insert(format!(
                "records that are past {MS} are kept for a day after the restore, and then \
                 deleted; raise {MS} to keep them, or lower it to delete them now: {}",
                expiring.join(", ")
            ));
        } else if !graces.is_empty() {
            report.changed.insert(format!("{MS} deletes no restored records for a day"));
        }
        graces
    }

    /// The shortest on any broker; `None` if the topic's records do not expire by age.
    fn retention_ms(&self, topic: &Planned) -> Option<u64> {
        let values = |name: &str| match topic.configs.get(name) {
            Some(value) => std::slice::from_ref(value),
            None => &self.own[name][..],
        };
        let is_exempt = is_internal(topic.name())
            || topic.configs.contains_key(NAME)
            || target_in(&topic.configs).is_some();
        let deletes = !is_exempt && values(POLICY).iter().any(|it| it.contains("delete"));
        values(MS).iter().filter_map(|ms| ms.trim().parse::<u64>().ok()).min().filter(|_| deletes)
    }
}

/// A time that the first records of a log do not exceed; `None` if it has none.
fn oldest_time(log: &RemoteLog) -> Option<Timestamp> {
    let paged = log.pages.first().map(|page| page.max_timestamp);
    paged.or(log.objects.first().map(|object| object.max_timestamp))
}

/// Whether a topic takes a dynamic default of the cluster that could delete its records.
pub(crate) fn inherits_any(topic: &Values, defaults: &Values) -> bool {
    let inherits = |name: &str| defaults.contains_key(&format!("log.{name}"));
    GUARDED.iter().any(|(name, _)| !topic.contains_key(*name) && inherits(name))
}

/// Gives a topic of the running cluster the dynamic defaults of its time, where the present ones
/// delete more. An unknown `retention.ms` is left to the operator, who has a day to set one.
pub(crate) fn pin_earlier(topic: &mut Values, then: &Values, now: &Values, report: &mut Report) {
    for (name, unknown) in GUARDED {
        let value = |all: &Values| all.get(&format!("log.{name}")).map(|value| normal(value, 1));
        let before = value(then).or_else(|| (name != MS).then(|| unknown.to_owned()));
        let Some((before, present)) = before.zip(value(now)) else { continue };
        if !topic.contains_key(name) && deletes_more(name, &present, &before) {
            let why = format!("the cluster's default is now {present}");
            report.changed.insert(format!("{name}={before} is set, as {why}"));
            topic.insert(name.to_owned(), before);
        }
    }
}

/// The pins that the topics of an earlier attempt lack.
pub(crate) fn missing(topics: &[Planned], image: &Image) -> Vec<Record> {
    let mut records = Vec::new();
    for topic in topics {
        let Some(own) = image.topic_by_id(topic.id) else { continue };
        for (name, _) in GUARDED {
            let value = topic.configs.get(name);
            let is_pinned = value.is_some() && !topic.saved.configs.contains_key(name);
            if is_pinned && !own.configs.contains_key(name) {
                records.push(config(ConfigResource::Topic, topic.name(), name, value));
            }
        }
    }
    records
}

fn deletes_more(name: &str, new: &str, old: &str) -> bool {
    let limit = |value: &str| value.parse::<u64>().unwrap_or(u64::MAX);
    match name {
        POLICY => new.split(',').any(|word| !old.contains(word.trim())),
        _ => limit(new) < limit(old),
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
