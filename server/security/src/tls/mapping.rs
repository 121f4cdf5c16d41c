//! `ssl.principal.mapping.rules`: from a certificate's subject to a user's name.

use regex::{Captures, Regex};

use crate::properties::{Properties, SettingError};

const SETTING: &str = "ssl.principal.mapping.rules";

/// The first rule that matches the whole subject decides.
#[derive(Debug)]
pub(super) struct Mapping(Vec<Option<Rule>>);

/// `RULE:pattern/replacement/case`. `DEFAULT` is `None`.
#[derive(Debug)]
struct Rule {
    pattern: Regex,
    /// The pattern, anchored at both ends.
    whole: Regex,
    replacement: Vec<Piece>,
    case: fn(&str) -> String,
}

#[derive(Debug)]
enum Piece {
    Literal(char),
    Group(usize),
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
            Some(rule) => rule.whole.is_match(subject).then(|| (rule.case)(&rule.replace(subject))),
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
            let pattern = translate(pattern);
            let (whole, pattern) = (format!(r"\A(?:{pattern})\z"), compile(&pattern)?);
            let replacement = pieces(replacement, &pattern)?;
            (Some(Rule { pattern, whole: compile(&whole)?, replacement, case }), rest)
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

/// Rewrites the escapes that mean something else in Java, whose classes are ASCII.
fn translate(pattern: &str) -> String {
    let (mut translated, mut characters) = (String::new(), pattern.chars());
    while let Some(character) = characters.next() {
        let Some(escaped) = (character == '\\').then(|| characters.next()).flatten() else {
            translated.push(character);
            continue;
        };
        let negation = if escaped.is_ascii_uppercase() { "^" } else { "" };
        match escaped {
            'd' | 'D' => translated += &format!("[{negation}0-9]"),
            'w' | 'W' => translated += &format!("[{negation}0-9A-Za-z_]"),
            's' | 'S' => translated += &format!("[{negation}[:space:]]"),
            '<' | '>' => translated.push(escaped),
            _ => translated.extend(['\\', escaped]),
        }
    }
    translated
}

fn compile(pattern: &str) -> Result<Regex, String> {
    Regex::new(pattern).map_err(|error| {
        let error = error.to_string();
        let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("has a pattern that cannot be used ({cause})")
    })
}

/// Java's syntax: `$1`, `${name}` and `\` before a literal. A group's number has as many digits as
/// name an existing group. In Kafka a reference to no group is literal text.
fn pieces(replacement: &str, pattern: &Regex) -> Result<Vec<Piece>, String> {
    let digit = |character: &char| character.to_digit(10).map(|digit| digit as usize);
    let (mut pieces, mut rest) = (Vec::new(), replacement.chars().peekable());
    while let Some(character) = rest.next() {
        pieces.push(match character {
            '\\' => Piece::Literal(rest.next().unwrap_or('\\')),
            '$' if rest.next_if_eq(&'{').is_some() => {
                let name: String = rest.by_ref().take_while(|c| *c != '}').collect();
                let group = pattern.capture_names().position(|one| one == Some(name.as_str()));
                Piece::Group(group.ok_or(format!("refers to {name:?}, which is no group"))?)
            }
            '$' => {
                rest.peek().and_then(digit).ok_or("has a $ without a group; write \\$")?;
                let mut group = None;
                while let Some(next) = rest.peek().and_then(digit)
                    && group.unwrap_or(0) * 10 + next < pattern.captures_len()
                {
                    group = Some(group.unwrap_or(0) * 10 + next);
                    rest.next();
                }
                group.map_or(Piece::Literal('$'), Piece::Group)
            }
            _ => Piece::Literal(character),
        });
    }
    Ok(pieces)
}

impl Rule {
    /// Java's `replaceAll`, which also replaces an empty match directly after another match.
    fn replace(&self, subject: &str) -> String {
        let (mut name, mut copied, mut from) = (String::new(), 0, 0);
        while from <= subject.len()
            && let Some(captures) = self.pattern.captures_at(subject, from)
        {
            let found = captures.get(0).expect("group 0 is the match");
            name += &subject[copied..found.start()];
            self.expand(&captures, &mut name);
            copied = found.end();
            let next = subject[copied..].chars().next().map_or(1, char::len_utf8);
            from = if found.is_empty() { copied + next } else { copied };
        }
        name + &subject[copied..]
    }

    fn expand(&self, captures: &Captures, name: &mut String) {
        for piece in &self.replacement {
            match *piece {
                Piece::Literal(character) => name.push(character),
                Piece::Group(group) => name.extend(captures.get(group).map(|one| one.as_str())),
            }
        }
    }
}
