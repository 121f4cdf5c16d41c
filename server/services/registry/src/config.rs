//! The config and the mode of a subject, a context or the registry.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::contract::{Contract, Metadata, RuleSet};
use crate::error::{Code, Result};
use crate::subject;

/// What applies wherever no config in the topic says otherwise.
#[derive(Clone, Copy, Debug)]
pub struct Defaults {
    pub(crate) level: Level,
    pub(crate) validates_fields: bool,
    pub(crate) validates_new_schemas: bool,
}

impl Defaults {
    /// `None` for an unknown level.
    #[must_use]
    pub fn new(level: &str, validates_fields: bool, validates_new_schemas: bool) -> Option<Self> {
        Some(Defaults { level: named(level)?, validates_fields, validates_new_schemas })
    }
}

impl Default for Defaults {
    fn default() -> Defaults {
        Defaults { level: Level::Backward, validates_fields: false, validates_new_schemas: true }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Level {
    None,
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Level {
    pub(crate) fn is_transitive(self) -> bool {
        matches!(self, Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive)
    }

    /// Whether the new schema must read what the old schema has written.
    pub(crate) fn is_backward(self) -> bool {
        !matches!(self, Level::None | Level::Forward | Level::ForwardTransitive)
    }

    pub(crate) fn is_forward(self) -> bool {
        !matches!(self, Level::None | Level::Backward | Level::BackwardTransitive)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Mode {
    #[default]
    Readwrite,
    Readonly,
    /// As the registry's mode, it overrides the modes of subjects and contexts.
    ReadonlyOverride,
    Import,
    /// Only Confluent's registry sets this mode. Here it is read-only.
    Forward,
}

impl Mode {
    pub(crate) fn parse(text: &str) -> Result<Mode> {
        named(text).filter(|mode| *mode != Mode::Forward).ok_or_else(|| {
            Code::InvalidMode.error(format!(
                "The mode '{text}' is not supported. Use READWRITE, READONLY, READONLY_OVERRIDE or \
                 IMPORT."
            ))
        })
    }

    pub(crate) fn is_writable(self) -> bool {
        matches!(self, Mode::Readwrite | Mode::Import)
    }
}

fn named<T: DeserializeOwned>(text: &str) -> Option<T> {
    serde_json::from_value(Value::String(text.to_ascii_uppercase())).ok()
}

/// The name of a level or a mode.
pub(crate) fn name(value: impl Serialize) -> String {
    let name = serde_json::to_value(value).expect("a name is JSON");
    name.as_str().expect("a name is a string").to_owned()
}

/// The fields are in the order of Confluent's responses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Config {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) normalize: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) validate_fields: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) validate_new_schemas: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    validate_rules: Option<bool>,
    /// The level, as the response to an update spells it.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compatibility_policy: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) compatibility_group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    default_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    override_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    default_rule_set: Option<RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    override_rule_set: Option<RuleSet>,
    /// Fields of another registry's record. They are written back, and never served.
    #[serde(flatten)]
    pub(crate) unknown: Map<String, Value>,
}

impl Config {
    pub(crate) fn level(&self) -> Level {
        self.compatibility_level.expect("a served config has a level")
    }

    /// The config as a client sees it.
    pub(crate) fn served(&self, defaults: Defaults) -> Config {
        let compatibility_level = self.compatibility_level.or(Some(defaults.level));
        Config { compatibility_level, unknown: Map::new(), ..self.clone() }
    }

    /// Adds the node's checks, where they differ from what a client assumes.
    pub(crate) fn with_checks_of(mut self, defaults: Defaults) -> Config {
        let Defaults { validates_fields, validates_new_schemas, .. } = defaults;
        self.validate_fields = self.validate_fields.or(validates_fields.then_some(true));
        self.validate_new_schemas =
            self.validate_new_schemas.or((!validates_new_schemas).then_some(false));
        self
    }

    /// Only the alias.
    pub(crate) fn hollow(self) -> Config {
        Config { alias: self.alias, ..Config::default() }
    }

    /// Takes the settings that a subject with its own config still has from the registry's.
    pub(crate) fn inherit(&mut self, global: &Config) {
        self.normalize = self.normalize.or(global.normalize);
        self.validate_fields = self.validate_fields.or(global.validate_fields);
        self.validate_new_schemas = self.validate_new_schemas.or(global.validate_new_schemas);
        if self.compatibility_group.is_none() {
            self.compatibility_group.clone_from(&global.compatibility_group);
        }
    }

    pub(crate) fn defaults(&self) -> Contract {
        let rule_set = self.default_rule_set.clone();
        Contract { metadata: self.default_metadata.clone(), rule_set }
    }

    pub(crate) fn overrides(&self) -> Contract {
        let rule_set = self.override_rule_set.clone();
        Contract { metadata: self.override_metadata.clone(), rule_set }
    }
}

/// The body of `PUT /config`. A null removes a setting, and an absent setting stays.
#[derive(Clone, Debug)]
pub(crate) struct ConfigUpdate(Map<String, Value>);

impl ConfigUpdate {
    pub(crate) fn parse(mut fields: Map<String, Value>) -> Result<ConfigUpdate> {
        let served = fields.remove("compatibilityLevel");
        if let Some(level) = fields.remove("compatibility").or(served) {
            let known = level.as_str().and_then(named::<Level>);
            if known.is_none() && !level.is_null() {
                return Code::InvalidLevel.refuse(format!(
                    "Invalid compatibility level {level}. Use NONE, BACKWARD, FORWARD or FULL, or \
                     one of the last three with _TRANSITIVE."
                ));
            }
            fields.insert("compatibilityLevel".to_owned(), known.map(name).into());
        }
        let given = Config::deserialize(&Value::Object(fields.clone()))
            .map_err(|error| Code::BadRequest.error(format!("Invalid config: {error}.")))?;
        let policy = given.compatibility_policy.as_deref();
        let has_dek_alias = given.unknown.get("aliasForDeks").is_some_and(|alias| !alias.is_null());
        for (is_given, what) in [
            (policy.is_some_and(|policy| policy != "STRICT"), "a compatibilityPolicy but STRICT"),
            (given.validate_rules == Some(true), "validateRules=true"),
            (has_dek_alias, "aliasForDeks"),
        ] {
            if is_given {
                return Code::NotPermitted.refuse(format!("Corelog does not support {what}."));
            }
        }
        given.alias.as_deref().map(subject::check_scope).transpose()?;
        for rule_set in given.default_rule_set.iter().chain(&given.override_rule_set) {
            rule_set.check()?;
        }
        let metadata = [&given.default_metadata, &given.override_metadata];
        metadata.into_iter().flatten().try_for_each(Metadata::check)?;
        fields.retain(|name, _| !given.unknown.contains_key(name));
        Ok(ConfigUpdate(fields))
    }

    pub(crate) fn apply(&self, old: &Config) -> Config {
        let mut fields = serde_json::to_value(old).expect("a config is JSON");
        for (name, value) in &self.0 {
            fields[name] = if value.as_str() == Some("") { Value::Null } else { value.clone() };
        }
        serde_json::from_value(fields).expect("each field has been parsed before")
    }

    /// For the audit log, which gets no metadata and no rule's parameters.
    pub(crate) fn summary(&self) -> String {
        let settings = self.0.iter().map(|(name, value)| match value {
            Value::Object(_) | Value::Array(_) => name.clone(),
            value => format!("{name}={:.100}", value.to_string()),
        });
        Vec::from_iter(settings).join(", ")
    }
}
