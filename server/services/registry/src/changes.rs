//! Describes decisions for the list of changes and the audit log. Each function gets the state
//! before the change. No change has a schema's text, its metadata or a rule's parameters.

use std::collections::BTreeSet;

use corelog_metadata::metadata::changes::{Action, Change, Field, Kind};
use serde_json::Value;

use crate::config::{self, Config, ConfigUpdate, Mode};
use crate::decide::{describe, settings};
use crate::state::{Entry, State};
use crate::subject;

/// The registry and its contexts have no name, because their rights are those on the cluster.
fn change(action: Action, scope: &str, summary: String) -> Change {
    let name = if subject::is_wide(scope) { "" } else { scope };
    Change::new(Kind::Schema, action, name, summary)
}

pub(crate) fn registered(state: &State, Entry { subject, version }: &Entry) -> Change {
    let latest = state.version(subject, None, false).map(|latest| latest.version);
    let action = if latest.is_some() { Action::Altered } else { Action::Created };
    let (id, number) = (version.id, version.number);
    let summary = format!("register schema {id} as version {number} of {subject}");
    change(action, subject, summary).with([
        Field::new("version", latest.as_ref().map(|latest| latest.number), Some(number)),
        Field::new("schema id", latest.as_ref().map(|latest| latest.id), Some(id)),
    ])
}

/// `what` names the subject or the version.
fn deleted(
    state: &State,
    subject: &str,
    numbers: &[i32],
    is_permanent: bool,
    what: &str,
) -> Change {
    let verb = if is_permanent { "permanently delete" } else { "soft-delete" };
    let field = |number: &i32| {
        let id = state.version(subject, Some(*number), true).map(|entry| entry.version.id);
        Field::new(format_args!("schema id of version {number}"), id, None::<i32>)
    };
    change(Action::Deleted, subject, format!("{verb} {what}")).with(numbers.iter().map(field))
}

pub(crate) fn deleted_subject(
    state: &State,
    subject: &str,
    numbers: &[i32],
    is_permanent: bool,
) -> Change {
    deleted(state, subject, numbers, is_permanent, &format!("subject {subject}"))
}

pub(crate) fn deleted_version(
    state: &State,
    subject: &str,
    number: i32,
    is_permanent: bool,
) -> Change {
    deleted(state, subject, &[number], is_permanent, &format!("version {number} of {subject}"))
}

pub(crate) fn deleted_context(context: &str) -> Change {
    change(Action::Deleted, "", format!("delete the context {context}"))
}

/// Without an update the config is deleted.
pub(crate) fn config(state: &State, scope: &str, update: Option<&ConfigUpdate>) -> Change {
    let summary = match update {
        Some(update) => format!("set the config of {}: {}", describe(scope), update.summary()),
        None => format!("delete the config of {}", describe(scope)),
    };
    let old = settings::own_config(state, scope).unwrap_or_default();
    let new = update.map(|update| update.apply(&old).served(state.defaults)).unwrap_or_default();
    change(Action::Altered, scope, summary).with(differences(&old, &new))
}

fn differences(old: &Config, new: &Config) -> Vec<Field> {
    let [old, new] = [old, new].map(|it| serde_json::to_value(it).expect("a config is JSON"));
    let names = [&old, &new].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys());
    let text = |value: &Value| match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        Value::Object(_) | Value::Array(_) => Some("[hidden]".to_owned()),
        plain => Some(plain.to_string()),
    };
    let changed = BTreeSet::from_iter(names).into_iter().filter(|name| old[name] != new[name]);
    changed.map(|name| Field::new(name, text(&old[name]), text(&new[name]))).collect()
}

pub(crate) fn set_mode(state: &State, scope: &str, mode: Mode) -> Change {
    let (old, new) = (settings::own_mode(state, scope).map(config::name), config::name(mode));
    let summary = format!("set the mode of {} to {new}", describe(scope));
    change(Action::Altered, scope, summary).with([Field::new("mode", old, Some(new))])
}

pub(crate) fn deleted_mode(scope: &str, old: Option<Mode>, is_recursive: bool) -> Change {
    let how = if is_recursive { " recursively" } else { "" };
    let field = old.map(|old| Field::new("mode", Some(config::name(old)), None::<&str>));
    change(Action::Altered, scope, format!("delete the mode of {}{how}", describe(scope)))
        .with(field)
}
