//! The settings of a subscription to metrics of clients (KIP-714), by the rules of Kafka's
//! `ClientMetricsConfigs`.

use std::collections::BTreeMap;

use regex::bytes::{Regex, RegexBuilder};

use super::setting::{Form, Kind, Setting, Unit, int, row};
use super::value::{InvalidValue, Value};

/// Milliseconds between two pushes, unless a subscription wants fewer.
pub const DEFAULT_INTERVAL_MS: i32 = 300_000;

/// What a pattern can be about.
const SELECTORS: [&str; 6] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// What a client is, in the order of [`SELECTORS`].
pub(crate) type Selected<'a> = [&'a str; SELECTORS.len()];

/// Bytes of a value, and of a compiled pattern.
const VALUE_BYTES: usize = 8 << 10;
const COMPILED_BYTES: usize = 64 << 10;

pub(super) const ROWS: &[Setting] = &[
    row("interval.ms", int(100, 3_600_000).of(Unit::Millis))
        .live()
        .default("5m")
        .doc("How often clients push their metrics."),
    row("match", Kind::List(Form::Any))
        .live()
        .default("")
        .doc("Which clients are meant: those that match each `selector=pattern`."),
    row("metrics", Kind::List(Form::Any))
        .live()
        .default("")
        .doc("How the names of the wanted metrics begin; `*` is all."),
];

/// The setting of this name.
pub fn find(name: &str) -> Option<&'static Setting> {
    ROWS.iter().find(|row| row.name == name)
}

/// Why a subscription is refused. `Display` is the error message.
#[derive(Debug, thiserror::Error)]
pub enum SubscriptionError {
    #[error("A subscription has no config '{0}'; set metrics, interval.ms or match.")]
    UnknownName(String),
    #[error(transparent)]
    OutOfBounds(InvalidValue),
    #[error(transparent)]
    Malformed(InvalidValue),
    #[error("{0} is longer than {VALUE_BYTES} bytes; split the subscription.")]
    TooLong(&'static str),
    #[error("'{0}' selects no clients; write selector=pattern with one of {SELECTORS:?}.")]
    Selector(String),
    #[error("A pattern in match cannot be used; correct or simplify it: {0}")]
    Pattern(#[from] regex::Error),
}

/// Which metrics are wanted of whom.
pub struct Subscription {
    /// Beginnings of names.
    pub metrics: Vec<String>,
    pub interval_ms: i32,
    /// Each with the index of its selector.
    patterns: Vec<(usize, Regex)>,
}

impl Subscription {
    /// This may take milliseconds.
    pub fn parse(configs: &BTreeMap<String, String>) -> Result<Self, SubscriptionError> {
        let (mut metrics, mut interval_ms, mut patterns) = (vec![], DEFAULT_INTERVAL_MS, vec![]);
        for (name, text) in configs {
            let setting = find(name).ok_or_else(|| SubscriptionError::UnknownName(name.clone()))?;
            if text.len() > VALUE_BYTES {
                return Err(SubscriptionError::TooLong(setting.name));
            }
            let value =
                setting.parse_sent(text).map_err(|invalid| match text.trim().parse::<i32>() {
                    Ok(_) => SubscriptionError::OutOfBounds(invalid),
                    Err(_) => SubscriptionError::Malformed(invalid),
                })?;
            match value {
                Value::Number(ms) => interval_ms = ms as i32,
                Value::List(items) if name == "match" => patterns = compile_all(&items)?,
                Value::List(items) => metrics = items,
                _ => {}
            }
        }
        Ok(Subscription { metrics, interval_ms, patterns })
    }

    pub fn matches(&self, client: &Selected<'_>) -> bool {
        self.patterns.iter().all(|(at, pattern)| pattern.is_match(client[*at].as_bytes()))
    }
}

/// Of a selector's patterns the last one counts.
fn compile_all(items: &[String]) -> Result<Vec<(usize, Regex)>, SubscriptionError> {
    let split = items
        .iter()
        .map(|item| split(item).ok_or_else(|| SubscriptionError::Selector(item.clone())));
    let patterns: BTreeMap<usize, &str> = split.collect::<Result<_, _>>()?;
    patterns.into_iter().map(|(at, pattern)| Ok((at, compile(pattern)?))).collect()
}

fn split(item: &str) -> Option<(usize, &str)> {
    let (selector, pattern) = item.split_once('=')?;
    let at = SELECTORS.iter().position(|known| *known == selector.trim())?;
    (!pattern.is_empty() && !pattern.contains('=')).then_some((at, pattern.trim()))
}

/// For a whole text. As in Java, `\w` and its like are ASCII.
fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    // Folding the case of Unicode's classes takes seconds, before any limit counts; `x` hides `u`.
    let groups = pattern.split("(?").skip(1);
    let mut flags = groups.flat_map(|group| group.chars().take_while(char::is_ascii_alphabetic));
    if flags.any(|flag| matches!(flag, 'u' | 'x')) {
        return Err(regex::Error::Syntax("the flags u and x are not allowed".to_owned()));
    }
    let build = |pattern: &str| {
        let mut builder = RegexBuilder::new(pattern);
        builder.unicode(false).size_limit(COMPILED_BYTES).dfa_size_limit(COMPILED_BYTES).build()
    };
    // Alone first: `a)(b` is well-formed between parentheses.
    build(pattern).and_then(|_| build(&format!(r"\A(?:{pattern})\z")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_pattern_turns_unicode_on() {
        for (pattern, is_taken) in [("(?i)ux", true), ("a(?iu:b)", false), ("(?x)( ?u)a", false)] {
            assert_eq!(super::compile(pattern).is_ok(), is_taken, "{pattern}");
        }
    }
}
