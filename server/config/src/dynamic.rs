//! Broker settings that are set over the protocol, for all brokers or for this one.

use std::collections::BTreeMap;

use corelog_base::limits::largest_buffer;
use corelog_security::properties::SettingError;

use super::broker::Config;
use super::cleaner_threads;
use super::conflict;
use super::cordon;
use super::core_names;
use super::kafka_only::{self, Unsupported};
use super::memory::Memory;
use super::mirror;
use super::origin::Origin;
use super::problem::{Problem, Wrong};
use super::roles::{self, CLUSTER_WIDE};
use super::security_names as names;
use super::setting::{Effect, Setting, UpdateMode};
use super::settings::{Assigned, Settings};
use super::table;
use super::value::{Dialect, Raw, Value};

type Entries = BTreeMap<String, String>;

impl Config {
    /// This configuration with what was set over the protocol, for all brokers and for this one,
    /// in place of what was set so before. The listeners stay.
    ///
    /// # Errors
    /// Everything that is unknown, read only at the start, not allowed, or does not go together.
    pub fn with_dynamic(&self, all: &Entries, this: &Entries) -> Result<Config, Vec<Problem>> {
        let (settings, mut problems) = self.layered(all, this);
        if problems.is_empty() {
            problems.extend(conflict::check(&settings).into_iter().map(Problem::from));
        }
        match problems.is_empty() {
            true => Ok(Config::assemble(settings, self.listeners.clone(), self.controller.clone())),
            false => Err(problems),
        }
    }

    /// The same with stored entries. It never fails, because the broker has to run: those that the
    /// static settings of this start do not allow are left out, and returned as problems.
    pub fn restore_dynamic(&self, all: &Entries, this: &Entries) -> (Config, Vec<Problem>) {
        let (settings, problems) = self.layered(all, this);
        (Config::assemble(settings, self.listeners.clone(), self.controller.clone()), problems)
    }

    /// Whether this may be set over the protocol, without regard to what else is.
    pub fn accepts_dynamic(&self, name: &str, text: &str) -> bool {
        match names::find(name) {
            Some(row) => self.parse_security(row, name, text, &Origin::DynamicBroker).is_ok(),
            None => parse(self.settings(), name, text).is_ok(),
        }
    }

    /// Only one broker's settings can change: a listener's stores, and those without an effect.
    fn parse_security(
        &self,
        row: &'static Setting,
        name: &str,
        text: &str,
        origin: &Origin,
    ) -> Result<Value, Wrong> {
        let refusal = |fault, remedy: &str| Wrong::Security(SettingError::new(name, fault, remedy));
        let all = &self.security;
        let endpoints = all.listeners.iter().chain(&all.controller_listeners);
        let services = all.services.iter().filter(|one| one.tls_of.is_none());
        let endpoints = endpoints.chain(services.map(|one| &one.endpoint));
        let endpoints = endpoints.chain([&all.http, &all.to_controllers]);
        let mut with_tls = endpoints.filter(|one| one.protocol.uses_tls());
        let is_store = row.change == UpdateMode::PerListener;
        if !is_store && row.change != UpdateMode::PerBroker {
            return Err(Wrong::NotLive(row.name));
        } else if is_store && !with_tls.any(|one| name == names::prefix(&one.listener) + row.name) {
            let remedy = format!("name one in lower case: listener.name.LISTENER.{}", row.name);
            return Err(refusal("it names no TLS listener of this broker", &remedy));
        } else if *origin == Origin::DynamicDefault {
            return Err(Wrong::PerBroker(row.name));
        }
        value(row, name, text)
    }

    fn layered(&self, all: &Entries, this: &Entries) -> (Settings, Vec<Problem>) {
        let mut settings = self.settings().without_dynamic();
        let mut problems = Vec::new();
        for (entries, origin) in [(all, Origin::DynamicDefault), (this, Origin::DynamicBroker)] {
            for (name, text) in entries {
                let origin = origin.clone();
                if mirror::split_key(name).is_some() {
                    let wrong = Wrong::ClusterWide("mirror.NAME.*");
                    let is_own = origin == Origin::DynamicBroker;
                    problems.extend(is_own.then_some(Problem { origin, wrong }));
                    continue;
                }
                if let Some(row) = names::find(name) {
                    match self.parse_security(row, name, text, &origin) {
                        Ok(value) => settings.assign(name.clone(), Assigned { value, origin }),
                        Err(wrong) => problems.push(Problem { origin, wrong }),
                    }
                    continue;
                }
                match parse(&settings, name, text) {
                    Ok((cordon::NAME, _)) if origin == Origin::DynamicDefault => {
                        problems.push(Problem { origin, wrong: Wrong::PerBroker(cordon::NAME) });
                    }
                    Ok((name, _))
                        if origin == Origin::DynamicBroker
                            && roles::of_all_brokers().any(|it| it == name) =>
                    {
                        problems.push(Problem { origin, wrong: Wrong::ClusterWide(name) });
                    }
                    Ok((row, value)) => {
                        let key = table::find_key(name).map_or(row.into(), |(key, _)| key);
                        settings.assign(key, Assigned { value, origin });
                    }
                    Err(wrong) => problems.push(Problem { origin, wrong }),
                }
            }
        }
        (settings, problems)
    }
}

fn parse(settings: &Settings, name: &str, text: &str) -> Result<(&'static str, Value), Wrong> {
    let setting = table::find_dynamic(name).ok_or_else(|| unknown(names::redact(name), text))?;
    if setting.change == UpdateMode::AtStart {
        return Err(match setting.effect {
            Effect::Later(why) | Effect::Never(why) => Wrong::Refused { name: name.into(), why },
            Effect::Full | Effect::Partly(_) => Wrong::NotLive(setting.name),
        });
    }
    if CLUSTER_WIDE.contains(&name) && !roles::is_in_cluster(settings) {
        return Err(Wrong::Refused { name: name.into(), why: "this is a single node" });
    }
    let value = value(setting, name, text)?;
    let buffer = largest_buffer(name, Memory::of(settings).total);
    match value {
        Value::Number(bytes) if buffer.is_some_and(|most| bytes.unsigned_abs() > most) => {
            Err(Wrong::BeyondMemory(setting.name))
        }
        Value::Number(threads) if name == cleaner_threads::NAME => {
            cleaner_threads::check_dynamic(settings, threads).map(|()| (setting.name, value))
        }
        Value::List(ref items) if name == cordon::NAME => {
            cordon::directories(settings, items).map_err(conflict::Conflict::UnknownCordon)?;
            Ok((setting.name, value))
        }
        value => Ok((setting.name, value)),
    }
}

fn value(row: &'static Setting, name: &str, text: &str) -> Result<Value, Wrong> {
    if let Some(why) = kafka_only::refusal(row.name, text) {
        return Err(Wrong::Refused { name: name.to_owned(), why });
    }
    let raw = Raw::Plain(text.to_owned());
    row.parse(&raw, Dialect::Digits).map_err(|invalid| Wrong::bad_value(row, name, &raw, invalid))
}

fn unknown(name: String, text: &str) -> Wrong {
    if let Some((_, key)) = core_names::parse_name(&name) {
        return Wrong::NotLive(key.row().name);
    }
    if let Some(setting) = table::find_topic(&name) {
        return Wrong::TopicKey { name, instead: setting.scope.inherits_from().first().copied() };
    }
    match kafka_only::unsupported(&name, text) {
        Some(Unsupported::Ignored(why) | Unsupported::Refused(why)) => {
            Wrong::KafkaOnly { name, why }
        }
        Some(Unsupported::Replaced(instead)) => Wrong::Replaced { name, instead },
        None => Wrong::UnknownKey { name, nearest: None },
    }
}
