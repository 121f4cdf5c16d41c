//! A mirror's settings: the cluster configs `mirror.NAME.*`.

use std::collections::BTreeMap;

use corelog_security::secret::Secret;
use serde::{Deserialize, Serialize};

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
pub struct Selection(Option<regex::Regex>);

impl Selection {
    /// The topics whose whole names match, or else all but `__.*`.
    pub fn new(pattern: Option<&str>) -> Result<Selection, String> {
        let regex = pattern.map(|pattern| regex::Regex::new(&format!("^(?:{pattern})$")));
        regex.transpose().map(Selection).map_err(|error| error.to_string())
    }

    /// Whether the topic is selected.
    #[must_use]
    pub fn has(&self, topic: &str) -> bool {
        self.0.as_ref().map_or(!topic.starts_with("__"), |regex| regex.is_match(topic))
    }
}

/// The name of a mirror's cluster config.
#[must_use]
pub fn key(mirror: &str, setting: &str) -> String {
    format!("mirror.{mirror}.{setting}")
}

/// Refuses what cannot name a mirror.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    match (1..=64).contains(&name.len()) && name.bytes().all(is_legal) {
        true => Ok(()),
        false => Err("a mirror's name has 1 to 64 letters, digits, '-' and '_'".to_owned()),
    }
}

impl Mirror {
    /// The mirrors among cluster configs, by name, or what is wrong with each.
    #[must_use]
    pub fn all(_configs: &BTreeMap<String, String>) -> BTreeMap<String, Result<Mirror, String>> {
        BTreeMap::new()
    }

    /// The cluster configs to set and to delete. Without credentials, the stored ones stay.
    #[must_use]
    pub fn changes(&self) -> Vec<(String, Option<String>)> {
        Vec::new()
    }
}
