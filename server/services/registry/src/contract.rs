//! Metadata and rule sets, the parts of a data contract. Clients run the rules; the registry
//! stores and merges them.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::error::{Code, Result};
use crate::lenient::{ObjectOnly, or_default, strings};

/// The property that repeats a schema's version.
pub(crate) const VERSION_PROPERTY: &str = "confluent:version";

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Metadata {
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(deserialize_with = "strings", skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) properties: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeSet::is_empty")]
    sensitive: BTreeSet<String>,
    #[serde(flatten)]
    _object: ObjectOnly,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RuleSet {
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    migration_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    domain_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    encoding_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enable_at: Option<String>,
    #[serde(flatten)]
    _object: ObjectOnly,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Rule {
    #[serde(deserialize_with = "or_default")]
    name: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    doc: String,
    #[serde(deserialize_with = "or_default")]
    kind: RuleKind,
    #[serde(deserialize_with = "or_default")]
    mode: RuleMode,
    #[serde(rename = "type", deserialize_with = "or_default")]
    executor: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<String>,
    #[serde(deserialize_with = "strings", skip_serializing_if = "BTreeMap::is_empty")]
    params: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    expr: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    on_success: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    on_failure: String,
    #[serde(deserialize_with = "or_default")]
    disabled: bool,
    #[serde(flatten)]
    _object: ObjectOnly,
}

/// A text and no enum, so that a kind of a later Confluent release does not hide a stored schema.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
struct RuleKind(String);

impl Default for RuleKind {
    fn default() -> RuleKind {
        RuleKind("TRANSFORM".to_owned())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
struct RuleMode(String);

impl Default for RuleMode {
    fn default() -> RuleMode {
        RuleMode("WRITEREAD".to_owned())
    }
}

/// The metadata and the rules of one schema.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Contract {
    pub(crate) metadata: Option<Metadata>,
    pub(crate) rule_set: Option<RuleSet>,
}

impl Contract {
    pub(crate) const NONE: &Contract = &Contract { metadata: None, rule_set: None };

    /// This contract with the entries of `upper`, which win.
    pub(crate) fn below(self, upper: Contract) -> Contract {
        fn merge<T>(lower: Option<T>, upper: Option<T>, add: fn(&mut T, T)) -> Option<T> {
            match (lower, upper) {
                (Some(mut lower), Some(upper)) => {
                    add(&mut lower, upper);
                    Some(lower)
                }
                (lower, upper) => lower.or(upper),
            }
        }
        Contract {
            metadata: merge(self.metadata, upper.metadata, Metadata::add),
            rule_set: merge(self.rule_set, upper.rule_set, RuleSet::add),
        }
    }

    /// The name of a rule that a writer must run. It may encrypt a field.
    pub(crate) fn writers_rule(&self) -> Option<&str> {
        let RuleSet { domain_rules, encoding_rules, .. } = self.rule_set.as_ref()?;
        let mut rules = domain_rules.iter().chain(encoding_rules);
        rules.find(|rule| !rule.disabled && rule.mode.0 != "READ").map(|rule| rule.name.as_str())
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.properties.get(name).map(String::as_str)
    }

    /// This contract without [`VERSION_PROPERTY`], and without metadata that has nothing else.
    pub(crate) fn unversioned(&self) -> Contract {
        let mut metadata = self.metadata.clone().unwrap_or_default();
        metadata.properties.remove(VERSION_PROPERTY);
        let metadata = Some(metadata).filter(|metadata| *metadata != Metadata::default());
        Contract { metadata, rule_set: self.rule_set.clone() }
    }

    /// Adds the contract's share of a GUID.
    pub(crate) fn digest(&self, md5: &mut Md5) {
        if let Some(metadata) = &self.metadata {
            md5.update([1_u8]);
            let tags = metadata.tags.iter().flat_map(|(path, tags)| [path].into_iter().chain(tags));
            let texts = tags.chain(pairs(&metadata.properties)).chain(&metadata.sensitive);
            texts.for_each(|text| md5.update(text));
        }
        if let Some(rule_set) = &self.rule_set {
            md5.update([1_u8]);
            for rule in rule_set.rules() {
                let head = [&rule.name, &rule.doc, &rule.kind.0, &rule.mode.0, &rule.executor];
                let tail = [&rule.expr, &rule.on_success, &rule.on_failure];
                let texts = head.into_iter().chain(&rule.tags).chain(pairs(&rule.params));
                texts.chain(tail).for_each(|text| md5.update(text));
                if rule.disabled {
                    md5.update([1_u8]);
                }
            }
            md5.update(rule_set.enable_at.as_deref().unwrap_or_default());
        }
    }
}

fn pairs(map: &BTreeMap<String, String>) -> impl Iterator<Item = &String> {
    map.iter().flat_map(|(name, value)| [name, value])
}

impl Metadata {
    /// Refuses a value that is marked as sensitive. Clients take a schema's metadata as part of its
    /// identity, and their rules read it, so it cannot be hidden from those who read the schema.
    pub(crate) fn check(&self) -> Result<()> {
        match self.sensitive.iter().find(|name| self.properties.contains_key(*name)) {
            None => Ok(()),
            Some(name) => Code::NotPermitted.refuse(format!(
                "The property '{name}' is sensitive, but everybody who may read the schema would \
                 see it. Give secrets to the clients in their settings; if it is no secret, take \
                 it out of the metadata's 'sensitive'."
            )),
        }
    }

    fn add(&mut self, upper: Metadata) {
        self.tags.extend(upper.tags);
        self.properties.extend(upper.properties);
        self.sensitive.extend(upper.sensitive);
    }
}

impl RuleSet {
    fn add(&mut self, upper: RuleSet) {
        for (rules, upper) in [
            (&mut self.migration_rules, upper.migration_rules),
            (&mut self.domain_rules, upper.domain_rules),
            (&mut self.encoding_rules, upper.encoding_rules),
        ] {
            let replaced = BTreeSet::from_iter(upper.iter().map(|rule| &rule.name));
            rules.retain(|rule| !replaced.contains(&rule.name));
            rules.extend(upper);
        }
        self.enable_at = upper.enable_at.or(self.enable_at.take());
    }

    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.migration_rules.iter().chain(&self.domain_rules).chain(&self.encoding_rules)
    }

    pub(crate) fn has_type(&self, executor: &str) -> bool {
        self.rules().any(|rule| rule.executor == executor)
    }

    pub(crate) fn check(&self) -> Result<()> {
        const PLACES: [&str; 5] = ["ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"];
        if self.enable_at.as_deref().is_some_and(|place| !PLACES.contains(&place)) {
            let why = format!("The rule set's enableAt must be one of {}.", PLACES.join(", "));
            return Code::InvalidRuleSet.refuse(why);
        }
        let mut names = BTreeSet::new();
        for (index, rule) in self.rules().enumerate() {
            let fault = match names.insert(&rule.name) {
                true => rule.fault(index < self.migration_rules.len()),
                false => Some("has the name of another rule"),
            };
            if let Some(fault) = fault {
                return Code::InvalidRuleSet.refuse(format!("The rule '{}' {fault}.", rule.name));
            }
        }
        Ok(())
    }
}

impl Rule {
    fn fault(&self, is_migration: bool) -> Option<&'static str> {
        let mode = self.mode.0.as_str();
        let is_named = self.name.starts_with(|c: char| c.is_alphabetic() || c == '_')
            && self.name.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '-')
            && self.name.chars().count() <= 256;
        let has_two_actions = self.on_success.contains(',') || self.on_failure.contains(',');
        if !is_named {
            Some("needs a name of up to 256 letters, digits, _ and -, with a letter or _ first")
        } else if self.executor.is_empty() {
            Some("has no type")
        } else if !matches!(self.kind.0.as_str(), "TRANSFORM" | "CONDITION") {
            Some("must have the kind TRANSFORM or CONDITION")
        } else if is_migration && !matches!(mode, "UPGRADE" | "DOWNGRADE" | "UPDOWN") {
            Some("must have the mode UPGRADE, DOWNGRADE or UPDOWN")
        } else if !is_migration && !matches!(mode, "WRITE" | "READ" | "WRITEREAD") {
            Some("must have the mode WRITE, READ or WRITEREAD")
        } else if has_two_actions && !matches!(mode, "UPDOWN" | "WRITEREAD") {
            Some("has two actions, which needs the mode UPDOWN or WRITEREAD")
        } else {
            None
        }
    }
}
