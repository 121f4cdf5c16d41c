//! A connector's settings from flags and from a JSON file.

use std::path::PathBuf;

use clap::Args;
use serde_json::Value;

use super::Config;
use super::secrets::HIDDEN;
use crate::failure::Failure;
use crate::schema::read_text;
use crate::separator::pair;

/// A config is one record, which a worker's producer limits to 1 MiB by default.
const FILE_BYTES: u64 = 4 << 20;

#[derive(Debug, Args)]
pub(super) struct ConfigFlags {
    /// A JSON object of settings, or Connect's {"name": ..., "config": {...}}; - is standard input
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// A setting, which overrides the file; may be repeated. Secrets belong in the file
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = pair)]
    configs: Vec<(String, String)>,
}

impl ConfigFlags {
    /// The settings for the connector `name`, without that name.
    pub(super) fn read(&self, name: &str) -> Result<Config, Failure> {
        let mut config = match &self.file {
            Some(path) => parse(&read_text(path, FILE_BYTES)?).map_err(Failure::Usage)?,
            None => Config::new(),
        };
        config.extend(self.configs.iter().cloned().map(|(key, value)| (key, Some(value))));
        check(&config, name).map_err(Failure::Usage)?;
        config.remove("name");
        Ok(config)
    }
}

/// The errors quote no value.
fn parse(text: &str) -> Result<Config, String> {
    let json = serde_json::from_str(text).map_err(|why| format!("the config is no JSON: {why}"))?;
    let Value::Object(mut settings) = json else {
        return Err(r#"the config is no JSON object like {"connector.class": "..."}"#.to_owned());
    };
    if let Some(Value::Object(inner)) = settings.get("config") {
        let mut inner = inner.clone();
        if let Some(other) = settings.keys().find(|key| !matches!(&key[..], "name" | "config")) {
            return Err(format!("the config has `{other}` beside `config`; remove `{other}`"));
        }
        inner.extend(settings.remove_entry("name"));
        settings = inner;
    }
    let text = |(key, value): (String, Value)| match value {
        Value::Null => Ok((key, None)),
        Value::String(text) => Ok((key, Some(text))),
        Value::Bool(_) | Value::Number(_) => Ok((key, Some(value.to_string()))),
        _ => Err(format!("`{key}` is a list or an object; write a string, such as \"a,b\"")),
    };
    settings.into_iter().map(text).collect()
}

fn check(config: &Config, name: &str) -> Result<(), String> {
    for (key, value) in config {
        let value = value.as_deref();
        if key.is_empty() {
            return Err("a setting has no name".to_owned());
        }
        if key == "name" && value != Some(name) {
            return Err(format!("the config has another name than `{name}`; remove its `name`"));
        }
        if value.is_some_and(|value| value.contains(HIDDEN)) {
            return Err(format!(
                "`{key}` has {HIDDEN} in place of a secret; give the whole value, or leave the \
                 setting out"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_settings_or_a_request_to_connect() {
        let expected = r#"{"a":"1","b":"true","c":null,"name":"n"}"#;
        for text in [
            r#"{"name": "n", "a": 1, "b": true, "c": null}"#,
            r#"{"name": "n", "config": {"a": "1", "b": "true", "c": null}}"#,
        ] {
            assert_eq!(serde_json::to_string(&parse(text).expect(text)).expect("JSON"), expected);
        }
    }

    #[test]
    fn a_bad_file_is_refused_without_its_values() {
        for (text, words) in [
            ("password=s3cret", "no JSON: expected value at line 1"),
            (r#""s3cret""#, "no JSON object"),
            (r#"{"a": ["s3cret"]}"#, "`a` is a list"),
            (r#"{"config": {}, "initial_state": "s3cret"}"#, "`initial_state` beside"),
            (r#"{"name": "s3cret"}"#, "another name than `n`"),
            (r#"{"": "s3cret"}"#, "no name"),
            (r#"{"url": "x://[hidden]@s3cret"}"#, "`url` has [hidden]"),
        ] {
            let why = parse(text).and_then(|config| check(&config, "n")).expect_err(text);
            assert!(why.contains(words) && !why.contains("s3cret"), "{why}");
        }
    }
}
