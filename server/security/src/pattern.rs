//! Regular expressions and replacements as Java writes them, for the rules that map principals.
//!
//! An error completes the sentence "the rule ...".

use regex::Regex;

/// A pattern that must match a whole text.
pub(crate) fn whole(pattern: &str) -> Result<Regex, String> {
    compile(pattern)?;
    compile(&format!("^(?:{pattern})$"))
}

/// A pattern and its replacement.
#[derive(Debug)]
pub(crate) struct Substitution {
    pattern: Regex,
    replacement: Vec<Piece>,
}

#[derive(Debug)]
enum Piece {
    Literal(char),
    Group(usize),
}

impl Substitution {
    pub(crate) fn new(pattern: &str, replacement: &str) -> Result<Substitution, String> {
        let pattern = compile(pattern)?;
        Ok(Substitution { replacement: pieces(replacement, &pattern)?, pattern })
    }

    /// Replaces the first `limit` matches. As in Java, an empty match may follow another match.
    pub(crate) fn apply(&self, text: &str, mut limit: usize) -> String {
        let (mut result, mut copied, mut from) = (String::new(), 0, 0);
        while limit > 0
            && from <= text.len()
            && let Some(captures) = self.pattern.captures_at(text, from)
        {
            let found = captures.get(0).expect("group 0 is the match");
            result += &text[copied..found.start()];
            for piece in &self.replacement {
                match *piece {
                    Piece::Literal(character) => result.push(character),
                    Piece::Group(group) => result.extend(captures.get(group).map(|m| m.as_str())),
                }
            }
            (copied, limit) = (found.end(), limit - 1);
            let next = text[copied..].chars().next().map_or(1, char::len_utf8);
            from = if found.is_empty() { copied + next } else { copied };
        }
        result + &text[copied..]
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
    Regex::new(&translate(pattern)).map_err(|error| {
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
