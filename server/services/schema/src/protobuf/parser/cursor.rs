//! A place in a .proto text, from which the parser takes names, numbers, strings and options.

use std::ops::{Range, RangeInclusive};

use crate::protobuf::limits::{self, NAME_BYTES, WORDS, invalid};
use crate::protobuf::option::{self, Assignment};
use crate::protobuf::token::{self, Token, Tokens};
use crate::schema::SchemaError;

#[derive(Clone)]
pub(super) struct Cursor<'a> {
    /// The file's name, for errors.
    file: &'a str,
    text: &'a str,
    next: Option<(Token, Range<usize>)>,
    later: Tokens<'a>,
    /// The end of the last token that was taken.
    end: usize,
    /// The line of that end, from 0.
    pub(super) line: usize,
}

impl<'a> Cursor<'a> {
    /// Refuses a text with an invalid token, or with too many tokens.
    pub(super) fn new(file: &'a str, text: &'a str) -> Result<Cursor<'a>, SchemaError> {
        let mut later = Tokens::new(text);
        let cursor = Cursor { file, text, next: later.next(), later, end: 0, line: 0 };
        let mut words = 0;
        for (token, place) in Tokens::new(text) {
            match token {
                Token::Invalid => {
                    let why = match text[place.clone()].chars().next().unwrap_or_default() {
                        '/' => "the comment has no end".to_owned(),
                        '"' | '\'' => "the string has no end".to_owned(),
                        other => format!("unexpected character {other:?}"),
                    };
                    return Err(cursor.error(place.start, &why));
                }
                Token::Symbol(_) => continue,
                Token::Word => check_length(place.len())?,
                Token::Text => {}
            }
            words += 1;
            limits::check(words, WORDS, "names, numbers and strings in a file")?;
        }
        Ok(cursor)
    }

    /// The offset of the next token.
    pub(super) fn at(&self) -> usize {
        self.next.as_ref().map_or(self.text.len(), |(_, place)| place.start)
    }

    /// The next token. Empty at the end.
    pub(super) fn peek(&self) -> &'a str {
        self.next.as_ref().map_or("", |(_, place)| &self.text[place.clone()])
    }

    /// The token that follows `count` others.
    pub(super) fn peek_after(&self, count: usize) -> &'a str {
        self.later.clone().nth(count - 1).map_or("", |(_, place)| &self.text[place])
    }

    pub(super) fn is(&self, token: Token) -> bool {
        self.next.as_ref().is_some_and(|next| next.0 == token)
    }

    pub(super) fn take(&mut self) -> &'a str {
        let (taken, start) = (self.peek(), self.end);
        self.end = self.at() + taken.len();
        self.line += self.text[start..self.end].matches('\n').count();
        self.next = self.later.next();
        taken
    }

    pub(super) fn skip(&mut self, token: &str) -> bool {
        self.peek() == token && !self.take().is_empty()
    }

    /// Skips a keyword before a type, whose leading dot needs no space.
    pub(super) fn skip_before_type(&mut self, keyword: &str) -> bool {
        let touches = self.peek().strip_prefix(keyword).is_some_and(|rest| rest.starts_with('.'));
        if touches && let Some((_, place)) = &mut self.next {
            place.start += keyword.len();
        }
        touches || self.skip(keyword)
    }

    pub(super) fn require(&mut self, token: &str) -> Result<(), SchemaError> {
        if self.skip(token) { Ok(()) } else { Err(self.expected(&format!("'{token}'"))) }
    }

    /// Whether a block has another statement. If not, takes the closing brace.
    pub(super) fn has_statement(&mut self) -> Result<bool, SchemaError> {
        while self.skip(";") {}
        if self.next.is_none() { Err(self.expected("'}'")) } else { Ok(!self.skip("}")) }
    }

    pub(super) fn error(&self, at: usize, why: &str) -> SchemaError {
        // A string may span lines, but before an error it more likely lacks a quote.
        let open = Tokens::new(&self.text[..at]).find(|(token, place)| {
            *token == Token::Text && self.text[place.clone()].contains('\n')
        });
        let (at, why) = open.map_or((at, why), |(_, place)| (place.start, "the string has no end"));
        let before = &self.text[..at];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
        invalid(format!("{}:{line}:{column}: {why}", self.file))
    }

    pub(super) fn expected(&self, what: &str) -> SchemaError {
        match self.peek() {
            "" => invalid(format!("{}: expected {what}, but reached end of file", self.file)),
            found => self.error(self.at(), &format!("expected {what}, but found '{found}'")),
        }
    }

    /// The name of a definition or a package.
    pub(super) fn name(&mut self) -> Result<String, SchemaError> {
        match self.peek().starts_with('.') {
            true => Err(self.expected("an identifier")),
            false => self.type_name(),
        }
    }

    /// A name that may start with a dot. Confluent's registry takes a hyphen for a letter.
    pub(super) fn type_name(&mut self) -> Result<String, SchemaError> {
        let (start, mut name) = (self.clone(), String::new());
        while self.is(Token::Word) || self.peek() == "-" {
            let has_dot = name.ends_with('.') || self.peek().starts_with('.');
            if !(name.is_empty() || has_dot || self.at() == self.end) {
                break;
            }
            name += self.take();
            check_length(name.len())?;
        }
        match name.strip_prefix('.').unwrap_or(&name).split('.').any(str::is_empty) {
            true => Err(start.expected("an identifier")),
            false => Ok(name),
        }
    }

    pub(super) fn integer(&mut self, valid: &RangeInclusive<i32>) -> Result<i32, SchemaError> {
        let sign = if *valid.start() < 0 && self.skip("-") { -1 } else { 1 };
        let number = option::integer(self.peek()).and_then(|one| i32::try_from(sign * one).ok());
        let number = number.filter(|number| valid.contains(number)).ok_or_else(|| {
            self.expected(&format!("an integer from {} to {}", valid.start(), valid.end()))
        })?;
        self.take();
        Ok(number)
    }

    /// The first and the last number of `1`, `1 to 5` or `1 to max`.
    pub(super) fn range(&mut self, valid: &RangeInclusive<i32>) -> Result<[i32; 2], SchemaError> {
        let first = self.integer(valid)?;
        if !self.skip("to") {
            return Ok([first, first]);
        }
        Ok([first, if self.skip("max") { *valid.end() } else { self.integer(valid)? }])
    }

    pub(super) fn string(&mut self) -> Result<String, SchemaError> {
        let (start, mut bytes) = (self.clone(), None);
        while self.is(Token::Text) {
            token::unquote(self.take(), bytes.get_or_insert_default());
        }
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        text.ok_or_else(|| start.expected("a string in UTF-8"))
    }

    /// The options in square brackets, if there are some.
    pub(super) fn brackets(&mut self) -> Result<Vec<Assignment>, SchemaError> {
        if self.skip("[") && !self.skip("]") { self.options("]") } else { Ok(Vec::new()) }
    }

    /// The options before the token `close`, which is taken too.
    pub(super) fn options(&mut self, close: &str) -> Result<Vec<Assignment>, SchemaError> {
        let (start, mut depth) = (self.at(), 0);
        loop {
            match self.peek() {
                "" => break,
                "}" | "]" | ";" if depth == 0 => break,
                "}" | "]" => depth -= 1,
                "{" | "[" => depth += 1,
                _ => {}
            }
            self.take();
        }
        let options = option::parse(&self.text[start..self.at()]).map_err(|error| match error {
            SchemaError::Invalid(why) => self.error(start, &why),
            limit => limit,
        })?;
        self.require(close).map(|()| options)
    }
}

fn check_length(bytes: usize) -> Result<(), SchemaError> {
    limits::check(bytes, 2 * NAME_BYTES, "bytes in a name or a number")
}
