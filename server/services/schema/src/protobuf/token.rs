//! The tokens of a .proto text, and its string literals.

use std::fmt::Write;
use std::ops::Range;

/// A token's class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A name with its dots, or a number without its sign.
    Word,
    /// A string literal with its quotes.
    Text,
    Symbol(u8),
    /// A character that the language does not have, or a comment or string without an end.
    Invalid,
}

/// The tokens of a text with their places. Comments are skipped.
#[derive(Clone)]
pub(super) struct Tokens<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(text: &'a str) -> Tokens<'a> {
        Tokens { text, at: 0 }
    }
}

impl Iterator for Tokens<'_> {
    type Item = (Token, Range<usize>);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let rest = &self.text[self.at..];
            let invalid = (Some(Token::Invalid), rest.len());
            let (token, length) = match rest.as_bytes() {
                [] => return None,
                [b' ' | b'\t'..=b'\r', ..] => (None, 1),
                [b'/', b'/', ..] => (None, rest.find('\n').unwrap_or(rest.len())),
                [b'/', b'*', ..] => rest[2..].find("*/").map_or(invalid, |end| (None, end + 4)),
                bytes @ [b'"' | b'\'', ..] => {
                    text_length(bytes).map_or(invalid, |length| (Some(Token::Text), length))
                }
                bytes @ [first, ..] if is_word(*first) => (Some(Token::Word), word_length(bytes)),
                [first, ..] if b";,={}[]()<>-+:/".contains(first) => {
                    (Some(Token::Symbol(*first)), 1)
                }
                _ => invalid,
            };
            self.at += length;
            if let Some(token) = token {
                return Some((token, self.at - length..self.at));
            }
        }
    }
}

/// Whether a text has only the characters that Confluent's registry takes in a dotted name.
pub(super) fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| is_word(byte) || byte == b'-')
}

/// Whether compilers take a text as the name of a definition.
pub(super) fn is_identifier(text: &str) -> bool {
    text.starts_with(|first: char| !first.is_ascii_digit())
        && text.bytes().all(|byte| is_word(byte) && byte != b'.')
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'.'
}

fn word_length(bytes: &[u8]) -> usize {
    let is_number = matches!(bytes, [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..]);
    let is_exponent_sign = |pair: &[u8]| is_number && matches!(pair, [b'e' | b'E', b'+' | b'-']);
    1 + bytes.windows(2).take_while(|pair| is_word(pair[1]) || is_exponent_sign(pair)).count()
}

fn text_length(bytes: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        match *bytes.get(at)? {
            b'\\' => at += 2,
            byte if byte == bytes[0] => return Some(at + 1),
            _ => at += 1,
        }
    }
}

/// Each escape's letter, and the byte that the escape stands for.
const ESCAPES: [(u8, u8); 10] = [
    (b'a', 7),
    (b'b', 8),
    (b't', 9),
    (b'n', 10),
    (b'v', 11),
    (b'f', 12),
    (b'r', 13),
    (b'\\', b'\\'),
    (b'\'', b'\''),
    (b'"', b'"'),
];

/// Appends the bytes that a [`Token::Text`] stands for.
pub(super) fn unquote(literal: &str, out: &mut Vec<u8>) {
    let mut rest = &literal.as_bytes()[1..literal.len() - 1];
    while let Some((&byte, after)) = rest.split_first() {
        rest = after;
        let Some(&letter) = rest.first().filter(|_| byte == b'\\') else {
            out.push(byte);
            continue;
        };
        if !matches!(letter, b'0'..=b'7') {
            rest = &rest[1..];
        }
        match letter {
            b'0'..=b'7' => out.push(take_digits(&mut rest, 8, 3) as u8),
            b'x' | b'X' => out.push(take_digits(&mut rest, 16, 2) as u8),
            b'u' | b'U' => {
                let code = take_digits(&mut rest, 16, if letter == b'u' { 4 } else { 8 });
                let character = char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER);
                out.extend(character.encode_utf8(&mut [0; 4]).bytes());
            }
            _ => out.push(ESCAPES.iter().find(|one| one.0 == letter).map_or(letter, |one| one.1)),
        }
    }
}

fn take_digits(rest: &mut &[u8], radix: u32, most: usize) -> u32 {
    let digits = rest.iter().take(most).map_while(|byte| char::from(*byte).to_digit(radix));
    let (count, number) = digits.fold((0, 0), |(count, sum), one| (count + 1, sum * radix + one));
    *rest = &rest[count..];
    number
}

/// The string literal for some bytes.
pub(super) fn quote(bytes: &[u8]) -> String {
    let mut out = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match ESCAPES.iter().find(|one| char::from(one.1) == character) {
                Some((letter, _)) => out.extend(['\\', char::from(*letter)]),
                None if character.is_ascii_control() => octal(character as u8, &mut out),
                None => out.push(character),
            }
        }
        chunk.invalid().iter().for_each(|byte| octal(*byte, &mut out));
    }
    out + "\""
}

/// Bytes as a descriptor has them in a default.
pub(super) fn escape_bytes(bytes: &[u8]) -> String {
    let mut out = String::new();
    for byte in bytes {
        match byte {
            b'\t' | b'\n' | b'\r' | b' '..=b'~' => out.extend(byte.escape_ascii().map(char::from)),
            _ => octal(*byte, &mut out),
        }
    }
    out
}

fn octal(byte: u8, out: &mut String) {
    write!(out, "\\{byte:03o}").expect("a string takes any text");
}
