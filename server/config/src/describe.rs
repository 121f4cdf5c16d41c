//! Settings as DescribeConfigs shows them, with Kafka's rules for sources and synonyms.
//!
//! The synonyms of an entry are every value that could have counted, strongest layer first and,
//! within a layer, in the order in which the names count. Kafka then drops those before the first
//! one of the entry's own name, so that `retention.ms` shows none while only
//! `log.retention.hours` is set; clients rely on seeing the same.

use std::borrow::Cow;
use std::collections::BTreeMap;

use corelog_metadata::autopilot::settings as autopilot;
use corelog_metadata::metadata::changes;

use super::broker::Config;
use super::client_metrics;
use super::config_type::ConfigType;
use super::fixed::FIXED;
use super::mirror;
use super::origin::Source;
use super::roles;
use super::rows::core_settings::CoreEntry;
use super::rows::group_settings::INTERNAL;
use super::setting::{Scope, Setting, UpdateMode};
use super::settings::Settings;
use super::table;
use super::topic_values::{TopicValues, inherited};
use super::value::Value;

/// These exist only as dynamic configs. Kafka describes those only while they are set.
pub(super) const ONLY_WHEN_SET: [&str; 10] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    roles::CLUSTER_WIDE[0],
    roles::CLUSTER_WIDE[1],
    autopilot::MODE,
    autopilot::INTERVAL,
    autopilot::REPLACE_AFTER,
    autopilot::COPY_RATE,
    changes::RETENTION_MS,
    changes::RETENTION_BYTES,
];

const MIN_ISR: &str = "min.insync.replicas";

/// One entry of a DescribeConfigs response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The setting, or an alias of it.
    pub name: Cow<'static, str>,
    /// Its value; `None` when it is unset or secret.
    pub value: Option<String>,
    /// It cannot be altered over the protocol.
    pub read_only: bool,
    /// Where the value comes from.
    pub source: Source,
    /// The value is a secret and is not shown.
    pub sensitive: bool,
    /// All values that could have counted.
    pub synonyms: Vec<SynonymValue>,
    /// The type.
    pub config_type: ConfigType,
    /// What it is for.
    pub documentation: String,
}

/// A value that could have counted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SynonymValue {
    /// The setting it was given for.
    pub name: Cow<'static, str>,
    /// The value; `None` when it is secret.
    pub value: Option<String>,
    /// Where it comes from.
    pub source: Source,
}

/// The settings of this broker, by name; aliases are entries of their own.
#[must_use]
pub fn describe_broker(config: &Config) -> Vec<ConfigEntry> {
    let settings = config.settings();
    let mut entries = Vec::new();
    let is_controller = config.controller.is_some();
    for setting in
        table::broker().filter(|row| is_controller || !roles::is_for_controllers(row.name))
    {
        let value = settings.effective(setting.name).map(|assigned| &assigned.value);
        if value.is_none() && ONLY_WHEN_SET.contains(&setting.name) {
            continue;
        }
        for name in std::iter::once(&setting.name).chain(setting.aliases) {
            let synonyms = broker_synonyms(settings, setting, name);
            entries.push(entry(setting, name, value, synonyms));
        }
    }
    let fixed = FIXED.iter().filter(|row| !(is_controller && roles::is_for_controllers(row.0)));
    let fixed = fixed.filter(|row| settings.origin(row.0).source() >= Source::Static);
    entries.extend(fixed.map(|&(name, config_type, value, why)| ConfigEntry {
        name: name.into(),
        value: Some(value.to_owned()),
        read_only: table::find_dynamic(name).is_none_or(|row| row.change == UpdateMode::AtStart),
        source: Source::Default,
        sensitive: false,
        synonyms: vec![SynonymValue {
            name: name.into(),
            value: Some(value.to_owned()),
            source: Source::Default,
        }],
        config_type,
        documentation: why.to_owned(),
    }));
    entries.extend(config.layout().entries.iter().map(core_entry));
    entries
        .extend(settings.written().filter_map(|(name, it)| extra_entry(settings, name, &it.value)));
    entries.sort_by(|one, other| one.name.cmp(&other.name));
    entries
}

/// A setting that is described only while it is set: an ignored dynamic config, or one with the
/// prefix of a listener, whose synonym is the setting without the prefix.
fn extra_entry(settings: &Settings, name: &str, value: &Value) -> Option<ConfigEntry> {
    let setting = table::find_dynamic(name).filter(|_| table::find_broker(name).is_none())?;
    let name = Cow::from(name.to_owned());
    let layers = [Source::DynamicBroker, Source::DynamicDefault, Source::Static];
    let own = layers.into_iter().filter(|_| name != setting.name).filter_map(|source| {
        let value = setting.shown(&settings.at(&name, source)?.value);
        Some(SynonymValue { name: name.clone(), value, source })
    });
    let synonyms = own.chain(broker_synonyms(settings, setting, setting.name)).collect();
    Some(ConfigEntry { name, ..entry(setting, setting.name, Some(value), synonyms) })
}

/// A per-core setting, named after the cores for which it is in effect.
fn core_entry(of: &CoreEntry) -> ConfigEntry {
    let (setting, name) = (of.key.row(), Cow::from(of.name()));
    let value = setting.shown(&of.value);
    let synonym = SynonymValue { name: name.clone(), value, source: Source::Static };
    ConfigEntry { name, ..entry(setting, setting.name, Some(&of.value), vec![synonym]) }
}

/// What was set over the protocol for all brokers: the answer for the broker without a name.
#[must_use]
pub fn describe_cluster(config: &Config) -> Vec<ConfigEntry> {
    let settings = config.settings();
    let mut entries = Vec::new();
    for setting in table::broker() {
        if let Some(assigned) = settings.at(setting.name, Source::DynamicDefault) {
            let mut synonyms = broker_synonyms(settings, setting, setting.name);
            synonyms.retain(|synonym| synonym.source == Source::DynamicDefault);
            entries.push(entry(setting, setting.name, Some(&assigned.value), synonyms));
        }
    }
    entries.extend(settings.written().filter_map(|(name, _)| {
        let source = Source::DynamicDefault;
        let mut entry = extra_entry(settings, name, &settings.at(name, source)?.value)?;
        entry.synonyms.retain(|synonym| synonym.source == source);
        Some(ConfigEntry { source, ..entry })
    }));
    entries.sort_by(|one, other| one.name.cmp(&other.name));
    entries
}

/// The settings of mirrors among the cluster's stored configs.
pub fn describe_mirrors(stored: &BTreeMap<String, String>) -> impl Iterator<Item = ConfigEntry> {
    stored.iter().filter_map(|(key, text)| {
        let (_, setting) = mirror::split_key(key)?;
        let (_, doc) = mirror::SETTINGS.iter().find(|(name, _)| setting.starts_with(name))?;
        let (sensitive, source) = (mirror::is_secret(key), Source::DynamicDefault);
        let (name, value) = (Cow::from(key.clone()), (!sensitive).then(|| text.clone()));
        Some(ConfigEntry {
            synonyms: vec![SynonymValue { name: name.clone(), value: value.clone(), source }],
            name,
            value,
            read_only: false,
            source,
            sensitive,
            config_type: if sensitive { ConfigType::Password } else { ConfigType::String },
            documentation: (*doc).to_owned(),
        })
    })
}

/// Describes the topics of one request. What topics inherit from the broker is nearly all of the
/// work, so each such entry is made once, in the form `T` of the response, and then cloned.
pub struct TopicDescriber<'a, T> {
    settings: &'a Settings,
    show: Box<dyn Fn(ConfigEntry) -> T + Send + 'a>,
    /// By the rows of the table. Empty until a topic is described.
    inherited: Vec<Option<T>>,
    /// The default of `min.insync.replicas` in `inherited`.
    min_isr: u32,
}

impl<'a, T: Clone> TopicDescriber<'a, T> {
    /// `show` gives an entry the form of the response.
    pub fn new(config: &'a Config, show: impl Fn(ConfigEntry) -> T + Send + 'a) -> Self {
        let (settings, show) = (config.settings(), Box::new(show));
        TopicDescriber { settings, show, inherited: Vec::new(), min_isr: 0 }
    }

    /// The wanted settings of a topic that sets `overrides`, by name. `min_isr` is the default that
    /// its replicas imply.
    pub fn describe(
        &mut self,
        overrides: &BTreeMap<String, String>,
        min_isr: u32,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<T> {
        let (settings, show) = (self.settings, &self.show);
        let (values, _) = TopicValues::new(settings, overrides);
        let describe = |setting: &'static Setting| {
            let own = values.own(setting.name).map(|value| SynonymValue {
                name: setting.name.into(),
                value: setting.shown(value),
                source: Source::Topic,
            });
            let synonyms = own.into_iter().chain(inherited_synonyms(settings, setting)).collect();
            let mut one =
                entry(setting, setting.name, values.effective(setting).as_ref(), synonyms);
            show_default_min_isr(std::slice::from_mut(&mut one), min_isr);
            show(one)
        };
        let has_other_min_isr = std::mem::replace(&mut self.min_isr, min_isr) != min_isr;
        self.inherited.resize(table::topic().count(), None);
        let mut described = Vec::new();
        for (row, inherited) in table::topic().zip(&mut self.inherited) {
            if has_other_min_isr && row.name == MIN_ISR {
                *inherited = None;
            }
            if !is_wanted(row.name) {
                continue;
            }
            if values.own(row.name).is_some() {
                described.push(describe(row));
            } else if !table::is_described_only_when_set(row.name) {
                described.push(inherited.get_or_insert_with(|| describe(row)).clone());
            }
        }
        described
    }

    /// A setting that is on for one topic, although that topic does not set it.
    pub fn describe_as_on(&self, name: &str) -> Option<T> {
        let setting = table::find_topic(name)?;
        Some((self.show)(entry(setting, setting.name, Some(&Value::Bool(true)), Vec::new())))
    }
}

/// Gives an unset `min.insync.replicas` among some settings the value that the replicas imply.
pub fn show_default_min_isr(entries: &mut [ConfigEntry], min_isr: u32) {
    for entry in entries.iter_mut().filter(|entry| entry.name == MIN_ISR) {
        if entry.source == Source::Default {
            entry.value = Some(min_isr.to_string());
        }
        for synonym in entry.synonyms.iter_mut().filter(|one| one.source == Source::Default) {
            synonym.value = Some(min_isr.to_string());
        }
    }
}

/// The settings of a group that sets `overrides`, by name.
#[must_use]
pub fn describe_group(config: &Config, overrides: &BTreeMap<String, String>) -> Vec<ConfigEntry> {
    let settings = config.settings();
    let describe = |setting: &'static Setting| {
        let own = overrides.get(setting.name).and_then(|text| setting.parse_sent(text).ok());
        let shown = own.as_ref().map(|value| SynonymValue {
            name: setting.name.into(),
            value: setting.shown(value),
            source: Source::Group,
        });
        let value = own.or_else(|| inherited(settings, setting));
        // Unlike a topic's, a setting that the broker lacks lists its own default.
        let default = setting.default_value().filter(|_| setting.scope.synonyms().is_empty());
        let default = default.map(|value| SynonymValue {
            name: setting.name.into(),
            value: setting.shown(&value),
            source: Source::Default,
        });
        let synonyms = shown.into_iter().chain(inherited_synonyms(settings, setting));
        entry(setting, setting.name, value.as_ref(), synonyms.chain(default).collect())
    };
    let is_shown =
        |row: &&'static Setting| !INTERNAL.contains(&row.name) || overrides.contains_key(row.name);
    table::group().filter(is_shown).map(describe).collect()
}

/// The settings of a subscription to metrics of clients that sets `own`, by name.
#[must_use]
pub fn describe_client_metrics(own: &BTreeMap<String, String>) -> Vec<ConfigEntry> {
    let describe = |setting: &'static Setting| {
        let own = own.get(setting.name).and_then(|text| setting.parse_sent(text).ok());
        let shown = own.as_ref().map(|value| SynonymValue {
            name: setting.name.into(),
            value: setting.shown(value),
            source: Source::ClientMetrics,
        });
        let value = own.or_else(|| setting.default_value());
        entry(setting, setting.name, value.as_ref(), shown.into_iter().collect())
    };
    client_metrics::ROWS.iter().map(describe).collect()
}

fn entry(
    setting: &'static Setting,
    name: &'static str,
    value: Option<&Value>,
    synonyms: Vec<SynonymValue>,
) -> ConfigEntry {
    ConfigEntry {
        name: name.into(),
        value: value.and_then(|value| setting.shown(value)),
        read_only: setting.change == UpdateMode::AtStart,
        source: synonyms.first().map_or(Source::Default, |synonym| synonym.source),
        sensitive: setting.secret || matches!(value, Some(Value::Secret(_))),
        synonyms,
        config_type: setting.config_type(),
        documentation: setting.documentation(),
    }
}

/// The broker's values for a topic's or group's setting; its own default if the broker has none.
fn inherited_synonyms(settings: &Settings, of: &'static Setting) -> Vec<SynonymValue> {
    let Some(first) = of.scope.synonyms().first() else { return vec![] };
    table::find_broker(first.name)
        .map(|setting| broker_synonyms(settings, setting, first.name))
        .unwrap_or_default()
}

/// The synonyms of a broker setting, shown under `name`, which may be an alias.
fn broker_synonyms(
    settings: &Settings,
    setting: &'static Setting,
    name: &'static str,
) -> Vec<SynonymValue> {
    let names = names_that_count(setting);
    let layers = [Source::DynamicBroker, Source::DynamicDefault, Source::Static, Source::Default];
    let mut found = Vec::new();
    for source in layers {
        for of in &names {
            if let Some(assigned) = settings.at(of.name, source) {
                let name = Cow::from(if of.name == setting.name { name } else { of.name });
                found.push(SynonymValue { name, value: of.shown(&assigned.value), source });
            }
        }
    }
    let own = found.iter().position(|synonym| synonym.name == name);
    found.split_off(own.unwrap_or(found.len()))
}

/// The broker settings for the same thing in the order in which they count: for
/// `log.retention.hours` also `log.retention.ms` and `log.retention.minutes`.
fn names_that_count(setting: &'static Setting) -> Vec<&'static Setting> {
    let topic = match setting.scope {
        Scope::TopicDefault(topic) => table::find_topic(topic),
        Scope::Broker | Scope::Topic(_) | Scope::Group(_) | Scope::Core(_) => None,
    };
    match topic.map(|topic| topic.scope.synonyms()) {
        Some(synonyms) => {
            synonyms.iter().filter_map(|synonym| table::find_broker(synonym.name)).collect()
        }
        None => vec![setting],
    }
}
