//! The environment variables of the clouds, which hold the keys.

use std::collections::BTreeMap;
use std::env;
use std::process::Command;
use std::str::FromStr;

use corelog_config::remote::Cloud;
use corelog_security::secret::Secret;

/// The longest text of an error, in characters.
const LONGEST_TEXT: usize = 400;

/// A longer value is a key, even if it stands in the variable for the path of a key.
const LONGEST_PATH: usize = 255;

/// The variables of one cloud that are not empty.
#[derive(Debug)]
pub(crate) struct Environment(BTreeMap<String, Secret>);

impl Environment {
    pub(crate) fn of_process(cloud: Cloud) -> Environment {
        let all = env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Environment::new(all.filter(|(name, _)| name.starts_with(cloud.variables())))
    }

    /// Trims the values: a secret that was read from a file often ends with a line break.
    pub(crate) fn new(variables: impl Iterator<Item = (String, String)>) -> Environment {
        let set = variables.filter(|(_, value)| !value.trim().is_empty());
        Environment(set.map(|(name, value)| (name, Secret::from(value.trim()))).collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(Secret::expose)
    }

    /// The variables that `object_store` knows as options of type `K`.
    pub(crate) fn options<K: FromStr>(&self) -> Vec<(K, &str)> {
        let all = self.0.iter().map(|(name, value)| (name.to_ascii_lowercase(), value.expose()));
        all.filter_map(|(name, value)| Some((name.parse().ok()?, value))).collect()
    }

    /// A variable that no HTTP header could hold. Only a service account's JSON has several lines.
    pub(crate) fn unprintable(&self) -> Option<&str> {
        let is_bad = |text: &str| !text.starts_with('{') && text.contains(char::is_control);
        self.0.iter().find(|(_, value)| is_bad(value.expose())).map(|(name, _)| name.as_str())
    }

    /// One short line without any key.
    pub(crate) fn redact(&self, text: &str) -> String {
        let is_secret = |name: &str, value: &str| {
            value.starts_with('{')
                || value.len() > LONGEST_PATH
                || ["KEY", "SECRET", "TOKEN"].iter().any(|it| name.contains(it))
        };
        let all = self.0.iter().filter(|(name, value)| is_secret(name, value.expose()));
        let mut secrets = Vec::from_iter(all.map(|(_, value)| value.expose()));
        // One key may be a part of another.
        secrets.sort_by_key(|secret| secret.len());
        let text = secrets.iter().rfold(text.to_owned(), |text, it| text.replace(it, "[hidden]"));
        text.replace(char::is_control, " ").chars().take(LONGEST_TEXT).collect()
    }
}

/// Removes the variables of all clouds from the environment of a child process.
pub fn hide_keys(command: &mut Command) {
    for (name, _) in env::vars_os() {
        if Cloud::ALL.iter().any(|cloud| name.to_string_lossy().starts_with(cloud.variables())) {
            command.env_remove(name);
        }
    }
}
