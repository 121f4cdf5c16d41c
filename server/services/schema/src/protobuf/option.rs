//! Options as they were written. Confluent's registry keeps an option without knowing its
//! definition, so options are parsed and printed here, and never given to the linker.

use std::collections::HashMap;
use std::iter::Peekable;

use super::limits::{self, NESTING, invalid};
use super::token::{self, Token, Tokens, is_name};
use crate::schema::SchemaError;

/// An option's value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Literal {
    /// A number, a Boolean or an enum's value.
    Word(String),
    Text(Vec<u8>),
    /// The name of an extension is in square brackets.
    Message(Vec<(String, Literal)>),
    /// No element is a list.
    List(Vec<Literal>),
}

/// An option and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    /// At least one part. The name of an extension is in parentheses.
    pub(super) name: Vec<String>,
    pub(super) value: Literal,
}

impl Assignment {
    pub(super) fn new(name: impl Into<String>, value: Literal) -> Assignment {
        Assignment { name: vec![name.into()], value }
    }

    /// The name of the extension, if the option is a custom one.
    pub(super) fn extension(&self) -> Option<&str> {
        self.name[0].strip_prefix('(')?.strip_suffix(')')
    }

    /// The value of the name's first part: `{b: 1}` for `(a).b = 1`.
    pub(super) fn outer_value(&self) -> Literal {
        self.name[1..].iter().rev().fold(self.value.clone(), |value, part| {
            Literal::Message(vec![(part.replace('(', "[").replace(')', "]"), value)])
        })
    }

    pub(super) fn print(&self) -> String {
        format!("{} = {}", self.name.join("."), self.value.print())
    }
}

impl Literal {
    /// The elements of a list, or the value alone.
    pub(super) fn into_elements(self) -> Vec<Literal> {
        if let Literal::List(elements) = self { elements } else { vec![self] }
    }

    fn print(&self) -> String {
        match self {
            Literal::Word(word) => word.clone(),
            Literal::Text(bytes) => token::quote(bytes),
            Literal::Message(fields) => {
                let fields = fields.iter().map(|(key, value)| format!("{key}: {}", value.print()));
                format!("{{\n{}}}", comma_lines(fields))
            }
            Literal::List(all) => format!("[\n{}]", comma_lines(all.iter().map(Literal::print))),
        }
    }
}

/// Moves each line of a text two columns to the right. Empty lines too, as Confluent does.
pub(super) fn indent(text: &str) -> String {
    text.split_terminator('\n').flat_map(|line| ["  ", line, "\n"]).collect()
}

/// Indented items, with a comma after each but the last.
pub(super) fn comma_lines(items: impl Iterator<Item = String>) -> String {
    indent(&Vec::from_iter(items).join(",\n"))
}

/// Parses assignments with commas between them.
pub(super) fn parse(text: &str) -> Result<Vec<Assignment>, SchemaError> {
    let mut parser = Parser { text, tokens: Tokens::new(text).peekable() };
    let mut all = vec![parser.assignment()?];
    while parser.skip(b',') {
        all.push(parser.assignment()?);
    }
    match parser.tokens.peek() {
        Some(_) => Err(parser.expected("the end")),
        None => Ok(all),
    }
}

struct Parser<'a> {
    text: &'a str,
    tokens: Peekable<Tokens<'a>>,
}

impl<'a> Parser<'a> {
    fn take(&mut self, token: Token) -> Option<&'a str> {
        self.tokens.next_if(|next| next.0 == token).map(|(_, place)| &self.text[place])
    }

    fn skip(&mut self, symbol: u8) -> bool {
        self.take(Token::Symbol(symbol)).is_some()
    }

    fn expected(&mut self, what: &str) -> SchemaError {
        let found = self.tokens.peek().map_or("", |(_, place)| &self.text[place.clone()]);
        invalid(format!("expected {what}, but found '{found}' in the option {}", self.text.trim()))
    }

    /// The name of an extension or the URL of a type, up to the closing bracket.
    fn bracketed(&mut self, close: u8) -> Result<String, SchemaError> {
        let mut name = String::new();
        while name.is_empty() || !self.skip(close) {
            let part = [Token::Word, Token::Symbol(b'/'), Token::Symbol(b'-')]
                .into_iter()
                .find_map(|token| self.take(token));
            name += part.ok_or_else(|| self.expected("a name"))?;
        }
        Ok(name)
    }

    fn assignment(&mut self) -> Result<Assignment, SchemaError> {
        let mut name = Vec::new();
        while name.is_empty() || !self.skip(b'=') {
            if self.skip(b'(') {
                name.push(format!("({})", self.bracketed(b')')?));
            } else {
                let word = self.take(Token::Word).ok_or_else(|| self.expected("a name or '='"))?;
                name.extend(word.split('.').filter(|part| !part.is_empty()).map(str::to_owned));
            }
        }
        let depth = name.len() - 1;
        limits::check(depth, NESTING, "levels in an option")?;
        let value = if self.skip(b'[') { self.list(depth)? } else { self.value(depth)? };
        Ok(Assignment { name, value })
    }

    fn value(&mut self, depth: usize) -> Result<Literal, SchemaError> {
        limits::check(depth, NESTING, "levels in an option")?;
        for (open, close) in [(b'{', b'}'), (b'<', b'>')] {
            if self.skip(open) {
                return self.message(close, depth + 1);
            }
        }
        let mut text = None;
        while let Some(literal) = self.take(Token::Text) {
            token::unquote(literal, text.get_or_insert_default());
        }
        if let Some(text) = text {
            return Ok(Literal::Text(text));
        }
        let sign = self.take(Token::Symbol(b'-')).unwrap_or_default();
        let word = self.take(Token::Word).ok_or_else(|| self.expected("a value"))?;
        let mut word = format!("{sign}{word}");
        while let Some((_, place)) = self.tokens.next_if(|(token, place)| {
            let touches = is_name(self.text.get(place.start - 1..place.start).unwrap_or(" "));
            touches && matches!(token, Token::Word | Token::Symbol(b'-'))
        }) {
            word += &self.text[place];
        }
        Ok(Literal::Word(word))
    }

    fn list(&mut self, depth: usize) -> Result<Literal, SchemaError> {
        let mut elements = Vec::new();
        while !self.skip(b']') {
            elements.push(self.value(depth)?);
            self.skip(b',');
        }
        Ok(Literal::List(elements))
    }

    /// The values of a name that is written twice become a list.
    fn message(&mut self, close: u8, depth: usize) -> Result<Literal, SchemaError> {
        let mut fields: Vec<(String, Literal)> = Vec::new();
        let mut places = HashMap::new();
        while !self.skip(close) {
            let key = match self.skip(b'[') {
                true => format!("[{}]", self.bracketed(b']')?),
                false => self.take(Token::Word).ok_or_else(|| self.expected("a name"))?.to_owned(),
            };
            self.skip(b':');
            let value = if self.skip(b'[') { self.list(depth)? } else { self.value(depth)? };
            let _ = self.skip(b',') || self.skip(b';');
            let place = *places.entry(key.clone()).or_insert(fields.len());
            if let Some((_, known)) = fields.get_mut(place) {
                let mut all = std::mem::replace(known, Literal::List(Vec::new())).into_elements();
                all.extend(value.into_elements());
                *known = Literal::List(all);
            } else {
                fields.push((key, value));
            }
        }
        Ok(Literal::Message(fields))
    }
}

/// The value of a decimal, octal or hexadecimal integer.
pub(super) fn integer(word: &str) -> Option<i128> {
    let (sign, digits) = word.strip_prefix('-').map_or((1, word), |digits| (-1, digits));
    let magnitude = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => u64::from_str_radix(&digits[2..], 16),
        [b'0', _, ..] => u64::from_str_radix(digits, 8),
        _ => digits.parse(),
    };
    Some(sign * i128::from(magnitude.ok()?))
}
