//! The security settings of one listener or one client, under Kafka's names.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use crate::secret::Secret;

/// Settings that were set explicitly; their reader knows the defaults. `Debug` hides all values.
///
/// A listener's prefix is already removed: `listener.name.x.ssl.keystore.location` is here as
/// `ssl.keystore.location`, and `listener.name.x.plain.sasl.jaas.config` as
/// `plain.sasl.jaas.config`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties(BTreeMap<String, Secret>);

/// A setting that cannot be used. No part of it contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{setting}: {fault}; {remedy}")]
pub struct SettingError {
    /// Its name in the [`Properties`].
    pub setting: String,
    /// What is wrong.
    pub fault: String,
    /// What to do.
    pub remedy: String,
}

impl SettingError {
    /// An error from its three parts.
    pub fn new(setting: impl Display, fault: impl Display, remedy: impl Display) -> SettingError {
        let [setting, fault, remedy] = [setting.to_string(), fault.to_string(), remedy.to_string()];
        SettingError { setting, fault, remedy }
    }
}

impl Properties {
    /// Sets or replaces a value.
    pub fn set(&mut self, name: impl Into<String>, value: impl Into<Secret>) {
        self.0.insert(name.into(), value.into());
    }

    /// Removes a value.
    pub fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// A value without surrounding blanks. It may be empty.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.expose().trim())
    }

    /// A value that is not empty.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.is_empty())
    }

    /// The items of a list with commas.
    #[must_use]
    pub fn list(&self, name: &str) -> Vec<&str> {
        let items = self.get(name).into_iter().flat_map(|list| list.split(','));
        items.map(str::trim).filter(|item| !item.is_empty()).collect()
    }

    /// A number or a boolean, or `default` if it is not set.
    ///
    /// # Errors
    /// The value has another type.
    pub fn parse<T: FromStr + Display>(&self, name: &str, default: T) -> Result<T, SettingError> {
        let Some(text) = self.text(name) else { return Ok(default) };
        text.to_ascii_lowercase().parse().map_err(|_| {
            let remedy = format!("use a value such as {default}");
            SettingError::new(name, format!("{text:?} is not valid"), remedy)
        })
    }

    /// All names, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// These settings, with those that start with `prefix` overriding the ones without it.
    #[must_use]
    pub fn with_prefix(&self, prefix: &str) -> Properties {
        let mut all = self.clone();
        for (name, value) in &self.0 {
            if let Some(name) = name.strip_prefix(prefix) {
                all.set(name, value.clone());
            }
        }
        all
    }
}

impl<N: Into<String>, V: Into<Secret>> FromIterator<(N, V)> for Properties {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Properties {
        Properties(pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}
