//! The names of security settings, with and without the prefix of a listener.

use crate::rows::security_settings::{ACCESS, SASL, TLS};
use crate::rows::service_settings::SECRETS;
use crate::setting::{Setting, UpdateMode};

const PREFIX: &str = "listener.name.";

/// The prefix of a listener's own settings. As in Kafka, it is in lower case.
pub(crate) fn prefix(listener: &str) -> String {
    format!("{PREFIX}{}.", listener.to_ascii_lowercase())
}

/// Every security setting.
pub(crate) fn rows() -> impl Iterator<Item = &'static Setting> {
    ACCESS.iter().chain(TLS).chain(SASL)
}

/// The security setting of this name, without a prefix.
pub(crate) fn row(name: &str) -> Option<&'static Setting> {
    rows().find(|row| row.name == name)
}

/// The row of `listener.name.LISTENER.SETTING` or `listener.name.LISTENER.MECHANISM.SETTING`.
pub(crate) fn prefixed(name: &str) -> Option<&'static Setting> {
    let rest = name.strip_prefix(PREFIX)?;
    let is_its = |row: &&Setting| {
        rest.strip_suffix(row.name).is_some_and(|head| head.len() > 1 && head.ends_with('.'))
    };
    TLS.iter().chain(SASL).find(is_its)
}

/// The row of a security setting with or without a prefix.
pub(crate) fn find(name: &str) -> Option<&'static Setting> {
    prefixed(name).or_else(|| row(name))
}

/// Whether the value of this setting is a password or a key.
#[must_use]
pub(crate) fn is_secret(name: &str) -> bool {
    SECRETS.contains(&name) || find(name).is_some_and(|row| row.secret)
}

/// Whether this is a security setting that cannot be a dynamic config.
#[must_use]
pub fn is_static(name: &str) -> bool {
    row(name).is_some_and(|row| row.change != UpdateMode::PerBroker)
        || prefixed(name).is_some_and(|row| row.change == UpdateMode::AtStart)
}

/// `text` up to the end of the first name of a secret in it: a wrong separator or a stray
/// backslash puts the secret behind its name into another name or value.
pub(crate) fn redact(text: &str) -> String {
    let names = rows().filter(|row| row.secret).map(|row| row.name).chain(SECRETS);
    let ends = names.filter_map(|name| Some(text.find(name)? + name.len()));
    match ends.min().filter(|end| *end < text.len()) {
        Some(end) => format!("{}(hidden)", &text[..end]),
        None => text.to_owned(),
    }
}
