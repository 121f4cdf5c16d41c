//! `ssl.principal.mapping.rules`: from a certificate's subject to a user's name.

use regex::Regex;

use crate::pattern::{self, Substitution};
use crate::properties::{Properties, SettingError};

const SETTING: &str = "ssl.principal.mapping.rules";

/// The first rule that matches the whole subject decides.
#[derive(Debug)]
pub(super) struct Mapping(Vec<Option<Rule>>);

/// `RULE:pattern/replacement/case`. `DEFAULT` is `None`.
#[derive(Debug)]
struct Rule {
    /// The pattern, anchored at both ends.
    whole: Regex,
    substitution: Substitution,
    case: fn(&str) -> String,
}

impl Mapping {
    pub(super) fn new(properties: &Properties) -> Result<Mapping, SettingError> {
        let mut rest = properties.text(SETTING).unwrap_or("DEFAULT");
        let mut rules = Vec::new();
        loop {
            rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if rest.is_empty() {
                return Ok(Mapping(rules));
            }
            let (rule, after) = next_rule(rest).map_err(|fault| {
                let remedy = "write DEFAULT or RULE:pattern/replacement/ with an optional L or U, \
                              and commas between rules";
                SettingError::new(SETTING, format!("rule {} {fault}", rules.len() + 1), remedy)
            })?;
            rules.push(rule);
            rest = after;
        }
    }

    /// `None` if no rule matches.
    pub(super) fn apply(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            None => Some(subject.to_owned()),
            Some(rule) => rule
                .whole
                .is_match(subject)
                .then(|| (rule.case)(&rule.substitution.apply(subject, usize::MAX))),
        })
    }
}

fn next_rule(text: &str) -> Result<(Option<Rule>, &str), String> {
    let (rule, rest) = match text.strip_prefix("DEFAULT") {
        Some(rest) => (None, rest),
        None => {
            let rest = text.strip_prefix("RULE:").ok_or("starts with neither RULE: nor DEFAULT")?;
            let (pattern, rest) = until_slash(rest).ok_or("has no / after its pattern")?;
            let (replacement, rest) = until_slash(rest).ok_or("has no / after its replacement")?;
            let (case, rest): (fn(&str) -> String, _) = match rest.as_bytes().first() {
                Some(b'L') => (str::to_lowercase, &rest[1..]),
                Some(b'U') => (str::to_uppercase, &rest[1..]),
                _ => (str::to_owned, rest),
            };
            let substitution = Substitution::new(pattern, replacement)?;
            (Some(Rule { whole: pattern::whole(pattern)?, substitution, case }), rest)
        }
    };
    match rest.trim_start().chars().next() {
        None | Some(',') => Ok((rule, rest)),
        Some(other) => Err(format!("is followed by {other:?}")),
    }
}

/// Splits at the first slash without a backslash.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut characters = text.char_indices();
    loop {
        match characters.next()? {
            (index, '/') => return Some((&text[..index], &text[index + 1..])),
            (_, '\\') => _ = characters.next(),
            _ => {}
        }
    }
}
