//! `corelog connect create` and `corelog connect alter`

use std::fmt;
use std::process::ExitCode;

use clap::Args;
use hyper::Method;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::json;

use super::input::{ConfigFlags, INITIAL_STATE, take_initial_state};
use super::lossy_defaults::{add_safe_values, open_choices};
use super::plugins::Passwords;
use super::status::Info;
use super::validation::{Errors, lines, validate};
use super::workers::{Workers, unless};
use super::{Config, Target, connector_path};
use crate::escape::Escaped;
use crate::failure::Failure;
use crate::output::print;

/// The exit code of a dry run that finds errors.
const INVALID: u8 = 10;

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    #[command(flatten)]
    config: ConfigFlags,
    /// Have a worker validate the config, and change nothing; exit code 10 if it has errors
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct AlterArguments {
    /// Remove a setting, as null in the file does; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    #[command(flatten)]
    change: CreateArguments,
}

#[derive(Serialize)]
struct Outcome<'a> {
    #[serde(skip)]
    verb: &'static str,
    name: &'a str,
    dry_run: bool,
    errors: Errors,
    /// The given settings without their secrets. Null is a removal.
    config: Config,
}

pub(super) fn create(arguments: &CreateArguments) -> Result<ExitCode, Failure> {
    let name = arguments.target.name.as_str();
    if name.trim() != name {
        return Err(Failure::Usage(format!("{name:?} begins or ends with white space; remove it")));
    }
    let mut given = arguments.config.read(name)?;
    given.retain(|_, value| value.is_some());
    let initial_state = take_initial_state(&mut given).map_err(Failure::Usage)?;
    add_safe_values(&mut given);
    let mut workers = arguments.open("create")?;
    // This also refuses a name that the workers would store, and then could not address.
    let existing = unless::<IgnoredAny>(&[404], workers.get(&connector_path(name, "")))?;
    let mut config = given.clone();
    config.insert("name".to_owned(), Some(name.to_owned()));
    Passwords::default().learn(&mut workers, &config)?;
    let mut errors = validate(&mut workers, &config)?;
    errors.extend(open_choices(&config));
    if existing.is_some() {
        errors.insert("name".to_owned(), vec!["a connector with this name exists".to_owned()]);
    }
    if errors.is_empty() && !arguments.dry_run {
        let mut body = json!({ "name": name, "config": config });
        if let Some(state) = initial_state {
            body[INITIAL_STATE] = state.into();
        }
        workers.call::<IgnoredAny>(&Method::POST, "/connectors", Some(&body))?;
    }
    arguments.finish("created", errors, workers.secrets.hide_config(&given))
}

pub(super) fn alter(arguments: &AlterArguments) -> Result<ExitCode, Failure> {
    let (change, name) = (&arguments.change, arguments.change.target.name.as_str());
    let given = arguments.changes()?;
    let mut workers = change.open("alter")?;
    let mut config = Info::read(&mut workers, name)?.config;
    let mut passwords = Passwords::default();
    passwords.learn(&mut workers, &config)?;
    for (key, value) in &given {
        if value.is_some() {
            config.insert(key.clone(), value.clone());
        } else if config.remove(key).is_none() {
            return Err(Failure::Declined(format!("`{name}` has no setting `{key}` to remove")));
        }
    }
    passwords.learn(&mut workers, &config)?;
    let errors = validate(&mut workers, &config)?;
    if errors.is_empty() && !change.dry_run {
        // PATCH keeps what others change meanwhile. Workers before Kafka 3.8 lack it.
        let path = connector_path(name, "/config");
        let patched = workers.call::<IgnoredAny>(&Method::PATCH, &path, Some(&json!(given)));
        if unless(&[405], patched)?.is_none() {
            workers.call::<IgnoredAny>(&Method::PUT, &path, Some(&json!(config)))?;
        }
    }
    change.finish("altered", errors, workers.secrets.hide_config(&given))
}

impl AlterArguments {
    fn changes(&self) -> Result<Config, Failure> {
        let mut changes = self.change.config.read(&self.change.target.name)?;
        if changes.get(INITIAL_STATE).is_some_and(Option::is_some) {
            return Err(Failure::Usage(format!(
                "only a new connector has an `{INITIAL_STATE}`; remove that, and use `corelog \
                 connect pause`, `stop` or `resume`"
            )));
        }
        for key in &self.unset {
            if key == "name" {
                return Err(Failure::Usage("a connector's name cannot be removed".to_owned()));
            }
            if changes.insert(key.clone(), None).flatten().is_some() {
                return Err(Failure::Usage(format!("`{key}` is both set and unset; choose one")));
            }
        }
        if changes.is_empty() {
            let why = "nothing to change; use --config, --unset or --file";
            return Err(Failure::Usage(why.to_owned()));
        }
        Ok(changes)
    }
}

impl CreateArguments {
    /// A dry run needs the rights of a change too. To validate, a plugin may log in to a host that
    /// the caller names, with the connector's stored password.
    fn open(&self, verb: &str) -> Result<Workers, Failure> {
        let verb = if self.dry_run { "validate" } else { verb };
        self.target.workers.open(Some(&format!("{verb} connector {}", self.target.name)))
    }

    fn finish(
        &self,
        verb: &'static str,
        errors: Errors,
        config: Config,
    ) -> Result<ExitCode, Failure> {
        let (name, is_valid) = (self.target.name.as_str(), errors.is_empty());
        if !(is_valid || self.dry_run) {
            let errors = Vec::from_iter(lines(&errors)).join("; ");
            return Err(Failure::Declined(format!("`{name}` was not {verb}: {errors}")));
        }
        let outcome = Outcome { verb, name, dry_run: self.dry_run, errors, config };
        match print(self.target.workers.output, &outcome) {
            Err(failure) if !failure.is_closed_pipe() => Err(failure),
            _ => Ok(if is_valid { ExitCode::SUCCESS } else { INVALID.into() }),
        }
    }
}

impl fmt::Display for Outcome<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, name) = (self.verb, Escaped(self.name));
        if !self.errors.is_empty() {
            write!(f, "`{name}` would not be {verb}")?;
            return lines(&self.errors).try_for_each(|line| write!(f, "\n{}", Escaped(line)));
        }
        match self.dry_run {
            true => write!(f, "`{name}` would be {verb}"),
            false => write!(f, "{verb} `{name}`"),
        }?;
        self.config.iter().try_for_each(|(key, value)| match value {
            Some(value) => write!(f, "\n{} = {}", Escaped(key), Escaped(value)),
            None => write!(f, "\n{} is removed", Escaped(key)),
        })
    }
}
