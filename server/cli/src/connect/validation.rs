//! A worker's verdict on a config.

use std::collections::BTreeMap;

use hyper::Method;
use serde::Deserialize;
use serde_json::json;

use super::workers::Workers;
use super::{CLASS, Config, value};
use crate::failure::Failure;
use crate::rest::encoded;

/// The messages by setting, without secrets.
pub(super) type Errors = BTreeMap<String, Vec<String>>;

#[derive(Deserialize)]
struct Response {
    configs: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    value: Option<Verdict>,
}

#[derive(Deserialize)]
struct Verdict {
    name: String,
    errors: Vec<String>,
}

/// `workers` has learnt the config's secrets.
pub(super) fn validate(workers: &mut Workers, config: &Config) -> Result<Errors, Failure> {
    let of_class = |why: String| Ok(Errors::from([(CLASS.to_owned(), vec![why])]));
    let Some(class) = value(config, CLASS).filter(|class| !class.is_empty()) else {
        return of_class("missing; `corelog connect plugins` lists the classes".to_owned());
    };
    let path = format!("/connector-plugins/{}/config/validate", encoded(class));
    let response: Response = match workers.call(&Method::PUT, &path, Some(&json!(config))) {
        // The message goes on with all plugins and their class loaders.
        Err(Failure::Connect { why, .. }) if why.contains("Failed to find any class") => {
            return of_class(
                "not installed; `corelog connect plugins` lists the classes".to_owned(),
            );
        }
        other => other?,
    };
    let mut errors = Errors::new();
    for verdict in response.configs.into_iter().filter_map(|entry| entry.value) {
        for error in verdict.errors {
            let error = workers.secrets.hide(&error);
            let known = errors.entry(verdict.name.clone()).or_default();
            if known.last() != Some(&error) {
                known.push(error);
            }
        }
    }
    Ok(errors)
}

/// `SETTING: MESSAGE` for each error.
pub(super) fn lines(errors: &Errors) -> impl Iterator<Item = String> {
    errors.iter().flat_map(|(name, all)| all.iter().map(move |error| format!("{name}: {error}")))
}
