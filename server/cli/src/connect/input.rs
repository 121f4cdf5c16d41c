//! A connector's settings from flags and from a file of properties or JSON.

use std::path::PathBuf;

use clap::Args;
use corelog_config::security::property_pairs;
use serde_json::Value;

use super::Config;
use super::secrets::HIDDEN;
use crate::failure::Failure;
use crate::schema::read_text;
use crate::separator::pair;

/// A config is one record, which a worker's producer limits to 1 MiB by default.
const FILE_BYTES: u64 = 4 << 20;
/// A field of the request that creates a connector. It may also be given among the settings.
pub(super) const INITIAL_STATE: &str = "initial_state";
/// What a worker and `describe` print beside a connector's name and config.
const REPORTED: [&str; 8] =
    ["type", "tasks", "class", "state", "worker_id", "error", "trace", "topics"];

#[derive(Debug, Args)]
pub(super) struct ConfigFlags {
    /// Properties, a JSON object of settings, or Connect's {"name": ..., "config": {...}}; - is
    /// standard input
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
            Some(path) => parse(&read_text(path, FILE_BYTES)?, name).map_err(Failure::Usage)?,
            None => Config::new(),
        };
        config.extend(self.configs.iter().cloned().map(|(key, value)| (key, Some(value))));
        check(&config, name).map_err(Failure::Usage)?;
        config.remove("name");
        Ok(config)
    }
}

/// `None` also for RUNNING, the default, since workers before Kafka 3.7 refuse the field.
pub(super) fn take_initial_state(config: &mut Config) -> Result<Option<String>, String> {
    let state = config.remove(INITIAL_STATE).flatten().map(|it| it.trim().to_ascii_uppercase());
    match state.as_deref() {
        None | Some("RUNNING") => Ok(None),
        Some("PAUSED" | "STOPPED") => Ok(state),
        Some(_) => Err(format!("`{INITIAL_STATE}` is none of RUNNING, PAUSED and STOPPED")),
    }
}

/// The errors quote no value.
fn parse(text: &str, name: &str) -> Result<Config, String> {
    match text.trim_start().chars().next() {
        None => Err("the config is empty; write KEY=VALUE lines or a JSON object".to_owned()),
        Some('{' | '[' | '"') => parse_json(text, name),
        Some(_) => parse_properties(text),
    }
}

/// Java takes any text for properties: also nested YAML, or a password on a line of its own.
fn parse_properties(text: &str) -> Result<Config, String> {
    let mut is_continued = false;
    for (line, number) in text.lines().map(str::trim_start).zip(1..) {
        if !is_continued && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        let is_setting = line.split_once(['=', ':']).is_some_and(|(key, value)| {
            let is_word = !key.replace("\\ ", "").trim_end().contains([' ', '\t', '"', '{']);
            is_word && (line.contains('=') || !value.trim().is_empty())
        });
        if !(is_continued || is_setting) {
            return Err(format!(
                "line {number} of the config is not KEY=VALUE; write properties or a JSON object"
            ));
        }
        is_continued = (line.len() - line.trim_end_matches('\\').len()) % 2 == 1;
    }
    let text = Vec::from_iter(text.lines().map(without_end_blanks)).join("\n");
    let pairs = property_pairs(&text).map_err(|why| format!("the config's {why}"))?;
    Ok(pairs.into_iter().map(|(key, value)| (key, Some(value))).collect())
}

/// Blanks at a line's end are a slip, unless they are escaped.
fn without_end_blanks(line: &str) -> &str {
    let trimmed = line.trim_end_matches([' ', '\t']);
    if trimmed.ends_with('\\') { line } else { trimmed }
}

fn parse_json(text: &str, name: &str) -> Result<Config, String> {
    let mut json: Value =
        serde_json::from_str(text).map_err(|why| format!("the config is no JSON: {why}"))?;
    // The response to `GET /connectors?expand=info`.
    if json[name]["info"].is_object() {
        json = json[name]["info"].take();
    }
    let Value::Object(mut settings) = json else {
        return Err(r#"the config is no JSON object like {"connector.class": "..."}"#.to_owned());
    };
    if let Some(Value::Object(inner)) = settings.get("config") {
        let (mut inner, is_output) = (inner.clone(), settings.contains_key("tasks"));
        inner.extend(settings.remove_entry("name"));
        inner.extend(settings.remove_entry(INITIAL_STATE).filter(|(_, state)| !state.is_null()));
        let is_known = |key: &str| key == "config" || (is_output && REPORTED.contains(&key));
        if let Some(other) = settings.keys().find(|key| !is_known(key)) {
            return Err(format!("the config has `{other}` beside `config`; remove `{other}`"));
        }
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
            assert_eq!(
                serde_json::to_string(&parse(text, "n").expect(text)).expect("JSON"),
                expected
            );
        }
    }

    #[test]
    fn properties_keep_escaped_white_space() {
        for (text, value) in
            [(r"a=\t", "\t"), (r"a=}\r\n ", "}\r\n"), (r"a=\ ,\ ", " , "), ("a = b \r\n", "b")]
        {
            assert_eq!(parse(text, "n").expect(text)["a"].as_deref(), Some(value), "{text}");
        }
    }

    #[test]
    fn a_bad_file_is_refused_without_its_values() {
        for (text, words) in [
            ("{password=s3cret", "no JSON: key must be a string at line 1"),
            (" \n", "is empty"),
            ("a=b\\\n  c\npassword=\ns3cret", "line 4 of the config"),
            ("config:\n  password: s3cret", "line 1 of the config"),
            ("# JSON\n{\"a\": \"s3cret\"}", "line 2 of the config"),
            ("a=\\us3cret", "line 1"),
            ("a=s3cret \\u005bhid\\\n  den]", "`a` has [hidden]"),
            (r#""s3cret""#, "no JSON object"),
            (r#"{"a": ["s3cret"]}"#, "`a` is a list"),
            (r#"{"config": {}, "topics": "s3cret"}"#, "`topics` beside"),
            (r#"{"name": "s3cret"}"#, "another name than `n`"),
            (r#"{"": "s3cret"}"#, "no name"),
            (r#"{"url": "x://[hidden]@s3cret"}"#, "`url` has [hidden]"),
        ] {
            let why = parse(text, "n").and_then(|config| check(&config, "n")).expect_err(text);
            assert!(why.contains(words) && !why.contains("s3cret"), "{why}");
        }
    }
}
