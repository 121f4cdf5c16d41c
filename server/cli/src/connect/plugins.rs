//! `corelog connect plugins`, and what the plugins say of a connector's settings.

use std::collections::BTreeMap;
use std::fmt;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use serde::{Deserialize, Serialize};

use super::secrets::{HIDDEN, Types};
use super::workers::{WorkerArguments, Workers, unless};
use super::{CLASS, Config};
use crate::failure::Failure;
use crate::output::{Table, print};
use crate::rest::encoded;

const PASSWORD: &str = "PASSWORD";
/// The plugins that one command asks for. Any other counts as unknown.
const MOST_LOOKUPS: usize = 200;

#[derive(Debug, Args)]
pub(crate) struct PluginsArguments {
    /// A plugin's class or alias, to list its settings
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    class: Option<String>,
    /// Also list converters, transformations and predicates
    #[arg(long, conflicts_with = "class")]
    all: bool,
    #[command(flatten)]
    workers: WorkerArguments,
}

#[derive(Serialize)]
struct Plugins {
    plugins: Vec<Plugin>,
}

#[derive(Deserialize, Serialize)]
struct Plugin {
    class: String,
    #[serde(rename = "type")]
    kind: Option<String>,
    version: Option<String>,
}

#[derive(Serialize)]
struct Settings<'a> {
    class: &'a str,
    settings: Vec<Definition>,
}

#[derive(Deserialize, Serialize)]
struct Definition {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    required: bool,
    default_value: Option<String>,
    importance: Option<String>,
    group: Option<String>,
    documentation: Option<String>,
}

pub(super) fn run(arguments: &PluginsArguments) -> Result<(), Failure> {
    let (mut workers, output) = (arguments.workers.open(None)?, arguments.workers.output);
    let Some(class) = &arguments.class else {
        let path = format!("/connector-plugins?connectorsOnly={}", !arguments.all);
        return print(output, &Plugins { plugins: workers.get(&path)? });
    };
    let mut settings = definitions(&mut workers, class)?;
    for setting in settings.iter_mut().filter(|setting| setting.kind == PASSWORD) {
        let default = setting.default_value.take().filter(|value| !value.is_empty());
        setting.default_value = default.map(|_| HIDDEN.to_owned());
    }
    print(output, &Settings { class, settings })
}

fn definitions(workers: &mut Workers, class: &str) -> Result<Vec<Definition>, Failure> {
    workers.get(&format!("/connector-plugins/{}/config", encoded(class)))
}

/// The settings of the type PASSWORD by class. `None`: the worker does not describe the class.
#[derive(Default)]
pub(super) struct Passwords(BTreeMap<String, Option<Vec<String>>>);

impl Passwords {
    /// Adds the config's secrets to those of `workers`.
    pub(super) fn learn(&mut self, workers: &mut Workers, config: &Config) -> Result<(), Failure> {
        let types = self.types(workers, config)?;
        workers.secrets.learn(config, &types);
        Ok(())
    }

    pub(super) fn types(
        &mut self,
        workers: &mut Workers,
        config: &Config,
    ) -> Result<Types, Failure> {
        let mut types = Types::default();
        if super::value(config, CLASS).is_none() {
            types.unknown.push(String::new());
        }
        for (name, class) in config {
            let (Some(prefix), Some(class)) = (prefix_of(name), class) else { continue };
            match self.of(workers, class.trim())? {
                Some(names) => {
                    types.passwords.extend(names.iter().map(|it| format!("{prefix}{it}")))
                }
                None => types.unknown.push(prefix),
            }
        }
        Ok(types)
    }

    fn of(&mut self, workers: &mut Workers, class: &str) -> Result<Option<&[String]>, Failure> {
        if !self.0.contains_key(class) && !class.is_empty() && self.0.len() < MOST_LOOKUPS {
            // Before Kafka 3.2 the route is missing. A plugin that cannot be loaded gives 500.
            let all = unless(&[400, 403, 404, 405, 500], definitions(workers, class))?;
            let name = |setting: Definition| (setting.kind == PASSWORD).then_some(setting.name);
            let names = all.map(|all| all.into_iter().filter_map(name).collect());
            self.0.insert(class.to_owned(), names);
        }
        Ok(self.0.get(class).and_then(Option::as_deref))
    }
}

/// If this setting names a plugin: what precedes the names of that plugin's settings.
fn prefix_of(name: &str) -> Option<String> {
    let is_aliased = name.starts_with("transforms.") || name.starts_with("predicates.");
    match name {
        CLASS => Some(String::new()),
        "key.converter" | "value.converter" | "header.converter" => Some(format!("{name}.")),
        _ if is_aliased && name.ends_with(".type") => name.strip_suffix("type").map(str::to_owned),
        _ => None,
    }
}

impl fmt::Display for Plugins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.plugins.is_empty() {
            return f.write_str("no plugins; add some to the workers' plugin.path");
        }
        let mut rows = vec![["class", "type", "version"].map(str::to_owned).to_vec()];
        for Plugin { class, kind, version } in &self.plugins {
            let cells = [Some(class.as_str()), kind.as_deref(), version.as_deref()];
            rows.push(cells.map(|cell| cell.unwrap_or("-").to_owned()).to_vec());
        }
        Table(rows).fmt(f)
    }
}

impl fmt::Display for Settings<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows =
            vec![["setting", "type", "importance", "default"].map(str::to_owned).to_vec()];
        for Definition { name, kind, required, default_value, importance, .. } in &self.settings {
            let default = if *required { Some("(required)") } else { default_value.as_deref() };
            let cells = [Some(name.as_str()), Some(kind.as_str()), importance.as_deref(), default];
            rows.push(cells.map(|cell| cell.unwrap_or("-").to_owned()).to_vec());
        }
        Table(rows).fmt(f)
    }
}
