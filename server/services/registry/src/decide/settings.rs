//! Changes configs and modes.

use super::{Decision, describe, writable_mode};
use crate::config::{Config, ConfigUpdate, Mode};
use crate::error::{self, Code, Result};
use crate::record::{Key, Record};
use crate::state::State;
use crate::subject::{self, GLOBAL};

/// The scope's own config. The registry always has one.
pub(crate) fn own_config(state: &State, scope: &str) -> Option<Config> {
    let default = (scope.is_empty() || scope == GLOBAL).then(Config::default);
    state.config(scope).or(default.as_ref()).map(|config| config.served(state.defaults))
}

/// The scope's own mode. The registry always has one.
pub(crate) fn own_mode(state: &State, scope: &str) -> Option<Mode> {
    let default = (scope.is_empty() || scope == GLOBAL).then_some(Mode::Readwrite);
    state.modes().get(scope).copied().or(default)
}

pub(crate) fn set_config(
    state: &State,
    scope: &str,
    update: &ConfigUpdate,
) -> Result<Decision<Config>> {
    writable_mode(state, scope)?;
    let mut config = update.apply(state.config(scope).unwrap_or(&Config::default()));
    let mut response = config.served(state.defaults);
    (response.compatibility, response.compatibility_level) = (config.compatibility_level, None);
    // Karapace needs a level in every record, and to Confluent none means the default.
    config.compatibility_level.get_or_insert(state.defaults.level);
    let mut records = Vec::new();
    if state.config(scope) != Some(&config) {
        records.push(Record::Config(scope.to_owned(), Box::new(config)).into_raw());
    }
    Ok(Decision::atomic(records, response))
}

/// The response is the old config.
pub(crate) fn delete_config(state: &State, scope: &str) -> Result<Decision<Config>> {
    let old = own_config(state, scope).ok_or_else(|| error::no_subject(scope))?;
    writable_mode(state, scope)?;
    let records = state.config(scope).map(|_| state.tombstones(&Key::Config(scope.to_owned())));
    Ok(Decision::atomic(records.unwrap_or_default(), old))
}

/// Without `force`, IMPORT needs a scope without live versions. Soft-deleted ones stay.
pub(crate) fn set_mode(
    state: &State,
    scope: &str,
    mode: Mode,
    force: bool,
) -> Result<Decision<()>> {
    let begins_import = mode == Mode::Import && state.effective_mode(scope) != Mode::Import;
    if begins_import && !force && state.entries_in(scope).any(|entry| !entry.version.is_deleted) {
        return Code::NotPermitted.refuse(format!(
            "Cannot import, because {} has schemas. Add force=true to import beside them.",
            describe(scope)
        ));
    }
    let mut records = Vec::new();
    if state.modes().get(scope) != Some(&mode) {
        records.push(Record::Mode(scope.to_owned(), mode).into_raw());
    }
    Ok(Decision::divisible(records, ()))
}

/// The response is the old mode. `is_recursive` includes the subjects of a context.
pub(crate) fn delete_mode(
    state: &State,
    scope: &str,
    is_recursive: bool,
) -> Result<Decision<Option<Mode>>> {
    let old = own_mode(state, scope);
    if old.is_none() && !is_recursive {
        return Err(error::no_subject(scope));
    }
    let is_wide = is_recursive && subject::is_wide(scope);
    let scopes = state.modes().keys();
    let scopes =
        scopes.filter(|name| *name == scope || (is_wide && subject::has_prefix(name, scope)));
    let records = scopes.flat_map(|name| state.tombstones(&Key::Mode(name.clone())));
    Ok(Decision::divisible(records.collect(), old))
}
