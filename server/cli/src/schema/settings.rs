//! `corelog schema level` and `corelog schema mode`

use std::fmt;

use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::{Value, json};

use super::arguments::{RegistryArguments, subject};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::print;
use crate::registry::{Registry, context, found, setting_path};

const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[value(rename_all = "SCREAMING_SNAKE_CASE")]
enum Mode {
    Readwrite,
    Readonly,
    ReadonlyOverride,
    Import,
}

#[derive(Debug, Args)]
pub(crate) struct LevelArguments {
    /// The new level
    #[arg(long, value_name = "LEVEL", ignore_case = true, conflicts_with = "unset")]
    #[arg(value_parser = PossibleValuesParser::new(LEVELS))]
    set: Option<String>,
    #[command(flatten)]
    scope: Scope,
}

#[derive(Debug, Args)]
pub(crate) struct ModeArguments {
    /// The new mode
    #[arg(long, value_name = "MODE", value_enum, ignore_case = true, conflicts_with = "unset")]
    set: Option<Mode>,
    #[command(flatten)]
    scope: Scope,
}

#[derive(Debug, Args)]
struct Scope {
    /// A subject, or a context as :.NAME: [default: the registry]
    #[arg(value_parser = subject)]
    subject: Option<String>,
    /// Remove the own setting, so that the inherited one applies
    #[arg(long)]
    unset: bool,
    #[command(flatten)]
    registry: RegistryArguments,
}

#[derive(Serialize)]
struct Setting {
    subject: Option<String>,
    value: String,
    is_inherited: bool,
}

pub(super) fn level(arguments: &LevelArguments) -> Result<(), Failure> {
    let LevelArguments { set, scope } = arguments;
    let (mut registry, path) = (scope.registry.open()?, setting_path("config", scope.name()));
    if let Some(level) = set {
        registry.put(&path, &json!({"compatibility": level.to_ascii_uppercase()}))?;
    }
    if scope.unset
        && let Some(Value::Object(own)) = found(registry.get(&path))?
    {
        // The API removes only a whole config.
        let is_other = |name: &&String| !name.starts_with("compatibilityLevel");
        let others = Vec::from_iter(own.keys().filter(is_other).map(String::as_str));
        if !others.is_empty() {
            return Err(Failure::Declined(format!(
                "the level cannot be unset, because the same config has {}; use --set",
                others.join(", ")
            )));
        }
        registry.delete::<Value>(&path)?;
    }
    scope.show(&mut registry, "config", "compatibilityLevel")
}

pub(super) fn mode(arguments: &ModeArguments) -> Result<(), Failure> {
    let ModeArguments { set, scope } = arguments;
    let (mut registry, path) = (scope.registry.open()?, setting_path("mode", scope.name()));
    if let Some(mode) = set {
        // Without `force`, IMPORT refuses live versions and removes the soft-deleted ones.
        let query = if *mode == Mode::Import { "?force=true" } else { "" };
        registry.put(&format!("{path}{query}"), &json!({"mode": mode}))?;
    }
    if scope.unset {
        found(registry.delete::<Value>(&path))?;
    }
    scope.show(&mut registry, "mode", "mode")
}

/// The `config` or the `mode` that applies to a scope.
pub(super) fn effective(
    registry: &mut Registry,
    setting: &str,
    scope: &str,
) -> Result<Value, Failure> {
    let own = format!("{}?defaultToGlobal=true", setting_path(setting, scope));
    // Some registries have no answer for a subject without schemas.
    for path in [own, setting_path(setting, context(scope))] {
        if let Some(value) = found(registry.get(&path))? {
            return Ok(value);
        }
    }
    registry.get(&setting_path(setting, ""))
}

impl Scope {
    fn name(&self) -> &str {
        self.subject.as_deref().unwrap_or_default()
    }

    fn show(&self, registry: &mut Registry, setting: &str, field: &str) -> Result<(), Failure> {
        let path = setting_path(setting, self.name());
        let is_inherited = found(registry.get::<Value>(&path))?.is_none();
        let effective = effective(registry, setting, self.name())?;
        let value = effective[field].as_str().ok_or_else(|| Failure::Registry {
            url: registry.url(),
            why: format!("the response to GET {path} has no `{field}`"),
        })?;
        let (subject, value) = (self.subject.clone(), value.to_owned());
        print(self.registry.output, &Setting { subject, value, is_inherited })
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let origin = if self.is_inherited { " (inherited)" } else { "" };
        write!(f, "{}{origin}", Escaped(&self.value))
    }
}
