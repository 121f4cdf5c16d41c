//! A mirror's settings: the cluster configs `mirror.NAME.*`.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use corelog_metadata::metadata::name::is_internal;
pub use corelog_metadata::mirror::FAILOVERS;
use corelog_metadata::mirror::{ADOPTED, NAME, SEALED, SEALED_ENDS, SOURCE};
use corelog_security::secret::Secret;
use serde::{Deserialize, Serialize};

use super::form::host_and_port;
use super::security_names::redact;

/// The topic config that keeps what a failover has reported, for a later run of that command.
pub const SEALED_LOSSES: &str = "mirror.sealed.losses";

/// Mirrors of one cluster, sealed or not.
pub const MAX_MIRRORS: usize = 64;

/// Bytes of one mirror's stored credentials.
pub const MAX_CREDENTIALS_BYTES: usize = MAX_PARTS * PART_BYTES;

/// A config's value has at most 32,767 bytes, so longer credentials take several.
const PART_BYTES: usize = 32_000;
const MAX_PARTS: usize = 24;

const PREFIX: &str = "mirror.";
const BOOTSTRAP: &str = "bootstrap.servers";
const CLUSTER_ID: &str = "cluster.id";
const TOPICS: &str = "topics";
const EXCLUDE: &str = "exclude";
const GROUPS: &str = "groups";
const ACLS: &str = "acls";
const RATE: &str = "max.bytes.per.second";
const STATE: &str = "state";
const CREDENTIALS: &str = "credentials";

/// Each setting with its documentation.
pub(super) const SETTINGS: [(&str, &str); 9] = [
    (BOOTSTRAP, "Brokers of the source, as `HOST:PORT,...`. The mirror exists while this is set."),
    (CLUSTER_ID, "The source's cluster id. A cluster with another id is not copied."),
    (
        TOPICS,
        "A regular expression for whole topic names; unset: all but `__.*` and the internal \
         topics of Confluent and Redpanda. The topics of Kafka's coordinators never match.",
    ),
    (EXCLUDE, "A regular expression for whole topic names that are left out; unset: none."),
    (
        GROUPS,
        "Groups whose offsets follow even if the source does not list them, separated by commas.",
    ),
    (ACLS, "`true` if ACLs follow the source; unset: `false`."),
    (RATE, "The most bytes a second that all nodes together copy; unset: no limit."),
    (STATE, "`active`, `paused` or `sealed`; unset: `active`."),
    (
        CREDENTIALS,
        "The TLS and SASL settings of `--from-config` with their files, continued in \
         `credentials.1` and so on. Never shown.",
    ),
];

/// `mirror.NAME.state`
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The mirror follows its source.
    #[default]
    Active,
    /// Nothing is copied or synced until the mirror is resumed.
    Paused,
    /// The whole mirror is promoted or failed over, and leaves the source alone.
    Sealed,
}

impl State {
    /// The config's value.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            State::Active => "active",
            State::Paused => "paused",
            State::Sealed => "sealed",
        }
    }
}

/// The settings of one mirror.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mirror {
    /// Letters, digits, `-` and `_`.
    pub name: String,
    /// `bootstrap.servers`: `HOST:PORT`, separated by commas.
    pub bootstrap: String,
    /// `cluster.id`: the source's, as the check found it.
    pub cluster_id: Option<String>,
    /// `topics`: a regular expression for whole names.
    pub topics: Option<String>,
    /// `exclude`: a regular expression for whole names that are left out.
    pub exclude: Option<String>,
    /// `groups`: ids that the source is asked for, also if it does not list them.
    pub groups: Vec<String>,
    /// `acls`: whether ACLs follow.
    pub has_acls: bool,
    /// `max.bytes.per.second`, for all nodes together.
    pub bytes_per_second: Option<u64>,
    /// `state`
    pub state: State,
    /// `credentials`, which a described mirror lacks.
    pub credentials: Option<Secret>,
}

/// The topics that a mirror follows.
#[derive(Clone, Debug)]
pub struct Selection {
    included: Option<regex::Regex>,
    excluded: Option<regex::Regex>,
}

/// Whether the brokers of Confluent or Redpanda write this topic for themselves. They never stop,
/// so a copy could not be promoted. The topics of ksqlDB hold an application's state.
#[must_use]
pub fn is_of_vendor(topic: &str) -> bool {
    let prefixes = ["_confluent-", "_confluent_", "_redpanda.", "_redpanda_"];
    prefixes.iter().any(|prefix| topic.starts_with(prefix))
        && !topic.starts_with("_confluent-ksql-")
}

impl Selection {
    /// The topics whose whole names match, or else all but `__.*` and [those of
    /// vendors](is_of_vendor).
    pub fn new(pattern: Option<&str>) -> Result<Selection, String> {
        let compile = |pattern: &str| {
            // `a)|(b` is valid only within the parentheses, and would lose the anchors.
            regex::Regex::new(pattern)?;
            regex::Regex::new(&format!("^(?:{pattern})$"))
        };
        let selection = |included| Selection { included, excluded: None };
        pattern.map(compile).transpose().map(selection).map_err(|error| {
            let text = error.to_string();
            text.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
        })
    }

    /// Whether the topic is selected. A coordinator's topic never is.
    #[must_use]
    pub fn has(&self, topic: &str) -> bool {
        let is_usual = !topic.starts_with("__") && !is_of_vendor(topic);
        !is_internal(topic)
            && self.included.as_ref().map_or(is_usual, |regex| regex.is_match(topic))
            && !self.excluded.as_ref().is_some_and(|regex| regex.is_match(topic))
    }
}

/// The name of a mirror's cluster config.
#[must_use]
pub fn key(mirror: &str, setting: &str) -> String {
    format!("{PREFIX}{mirror}.{setting}")
}

/// Refuses what cannot name a mirror.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    match (1..=64).contains(&name.len()) && name.bytes().all(is_legal) {
        true => Ok(()),
        false => Err("a mirror's name has 1 to 64 letters, digits, '-' and '_'".to_owned()),
    }
}

/// The mirror and the setting that a cluster config names, if mirrors have that setting.
#[must_use]
pub fn split_key(key: &str) -> Option<(&str, &str)> {
    let (mirror, setting) = key.strip_prefix(PREFIX)?.split_once('.')?;
    let is_known = SETTINGS.iter().any(|(known, _)| *known == setting)
        || (1..MAX_PARTS).any(|index| part(index) == setting);
    (is_known && check_name(mirror).is_ok()).then_some((mirror, setting))
}

/// Whether a cluster config holds credentials, or a part of them.
#[must_use]
pub fn is_secret(key: &str) -> bool {
    split_key(key).is_some_and(|(_, setting)| setting.starts_with(CREDENTIALS))
}

/// Whether a cluster config continues credentials that are too long for one value.
#[must_use]
pub fn is_continuation(key: &str) -> bool {
    is_secret(key) && !key.ends_with(CREDENTIALS)
}

/// Whether a topic config ties its topic to a mirror. No tool may copy such a config.
#[must_use]
pub fn is_topic_config(name: &str) -> bool {
    [NAME, SOURCE, SEALED, SEALED_ENDS, SEALED_LOSSES, FAILOVERS, ADOPTED].contains(&name)
}

/// The names of the mirrors among cluster configs. A mirror exists while it has an address.
pub fn names(configs: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    let keys = configs.keys().filter_map(|key| split_key(key));
    keys.filter(|(_, setting)| *setting == BOOTSTRAP).map(|(mirror, _)| mirror)
}

/// Checks the mirrors that get a new value when the cluster configs change. Other `mirror.*`
/// names may be those of Java brokers, or an earlier release may have stored them.
pub fn check_change(
    from: &BTreeMap<String, String>,
    to: &BTreeMap<String, String>,
) -> Result<(), String> {
    let mut changed = BTreeSet::new();
    for name in to.keys().filter(|name| from.get(*name) != to.get(*name)) {
        if let Some((mirror, _)) = split_key(name) {
            changed.insert(mirror);
        } else if let Some(mirror) = names(to).find(|mirror| name.starts_with(&key(mirror, ""))) {
            let (name, known) = (redact(name), SETTINGS.map(|(setting, _)| setting).join(", "));
            return Err(format!("{name:?} is no setting of the mirror {mirror}; use {known}"));
        }
    }
    changed.into_iter().try_for_each(|mirror| Mirror::parse(mirror, to).map(drop))
}

/// The setting with this part of the credentials.
fn part(index: usize) -> String {
    if index == 0 { CREDENTIALS.to_owned() } else { format!("{CREDENTIALS}.{index}") }
}

impl Mirror {
    /// The mirrors among cluster configs, by name, or what is wrong with each.
    #[must_use]
    pub fn all(configs: &BTreeMap<String, String>) -> BTreeMap<String, Result<Mirror, String>> {
        names(configs).map(|name| (name.to_owned(), Mirror::parse(name, configs))).collect()
    }

    /// The topics that the mirror follows.
    pub fn selection(&self) -> Result<Selection, String> {
        let excluded = Selection::new(self.exclude.as_deref())?.included;
        Ok(Selection { excluded, ..Selection::new(self.topics.as_deref())? })
    }

    fn parse(name: &str, configs: &BTreeMap<String, String>) -> Result<Mirror, String> {
        let text = |setting: &str| configs.get(&key(name, setting)).map(|value| value.trim());
        let wrong =
            |setting: &str, wanted: &str| format!("{} must be {wanted}", key(name, setting));
        let is_address = |text: &str| {
            host_and_port(text.trim()).is_some_and(|one| !one.host.is_empty() && one.port != 0)
        };
        let bootstrap = text(BOOTSTRAP).filter(|list| list.split(',').all(is_address));
        let bootstrap = bootstrap.ok_or_else(|| wrong(BOOTSTRAP, "HOST:PORT[,HOST:PORT...]"))?;
        if let Some(empty) = [TOPICS, EXCLUDE, CREDENTIALS].iter().find(|one| text(one) == Some(""))
        {
            return Err(wrong(empty, "deleted rather than empty"));
        }
        for setting in [TOPICS, EXCLUDE] {
            Selection::new(text(setting))
                .map_err(|why| wrong(setting, &format!("a regular expression: {why}")))?;
        }
        let groups = text(GROUPS).unwrap_or_default().split(',').map(str::trim);
        let rate = text(RATE).map(|rate| rate.parse::<NonZeroU64>()).transpose();
        let has_acls = text(ACLS).map_or(Ok(false), |word| word.to_ascii_lowercase().parse());
        let states = [State::Active, State::Paused, State::Sealed];
        let state = states.into_iter().find(|one| text(STATE).is_none_or(|it| it == one.name()));
        let credentials = String::from_iter((0..MAX_PARTS).map_while(|index| text(&part(index))));
        Ok(Mirror {
            name: name.to_owned(),
            bootstrap: bootstrap.to_owned(),
            cluster_id: text(CLUSTER_ID).filter(|id| !id.is_empty()).map(str::to_owned),
            topics: text(TOPICS).map(str::to_owned),
            exclude: text(EXCLUDE).map(str::to_owned),
            groups: groups.filter(|group| !group.is_empty()).map(str::to_owned).collect(),
            has_acls: has_acls.map_err(|_| wrong(ACLS, "true or false"))?,
            bytes_per_second: rate.map_err(|_| wrong(RATE, "a number above 0"))?.map(u64::from),
            state: state.ok_or_else(|| wrong(STATE, "active, paused or sealed"))?,
            credentials: (!credentials.is_empty()).then(|| credentials.into()),
        })
    }

    /// The cluster configs to set and to delete. Without credentials, the stored ones stay; empty
    /// ones delete them.
    #[must_use]
    pub fn changes(&self) -> Vec<(String, Option<String>)> {
        let settings = [
            (BOOTSTRAP, Some(self.bootstrap.clone())),
            (CLUSTER_ID, self.cluster_id.clone()),
            (TOPICS, self.topics.clone()),
            (EXCLUDE, self.exclude.clone()),
            (GROUPS, (!self.groups.is_empty()).then(|| self.groups.join(","))),
            (ACLS, self.has_acls.then(|| "true".to_owned())),
            (RATE, self.bytes_per_second.map(|rate| rate.to_string())),
            (STATE, Some(self.state.name().to_owned())),
        ];
        let mut changes = Vec::from(settings.map(|(name, value)| (key(&self.name, name), value)));
        if let Some(mut rest) = self.credentials.as_ref().map(Secret::expose) {
            for index in 0..MAX_PARTS {
                let (text, after) = rest.split_at(rest.floor_char_boundary(PART_BYTES));
                let value = (!text.is_empty()).then(|| text.to_owned());
                changes.push((key(&self.name, &part(index)), value));
                rest = after;
            }
            assert!(rest.is_empty(), "credentials have at most {MAX_CREDENTIALS_BYTES} bytes");
        }
        changes
    }
}
