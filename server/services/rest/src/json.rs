//! Reads and writes JSON without trees: fields keep their order, and numbers their digits.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use corelog_http_listener::ApiError;
use serde::de::{self, Deserializer, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::{self, Result, bad_request, brief};
use crate::limits;

/// Parses a request, which is a JSON object.
pub(crate) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T> {
    match body.trim_ascii() {
        b"" | b"null" => {
            let message = "the request has no body; send a JSON object";
            return Err(ApiError::new(error::INVALID_PAYLOAD, message));
        }
        [b'{', ..] => {}
        _ => return Err(bad_request("the body is not a JSON object")),
    }
    serde_json::from_slice(body).map_err(|error| {
        // Only a refusal pays for the path.
        let again = serde_path_to_error::deserialize::<_, T>(
            &mut serde_json::Deserializer::from_slice(body),
        );
        let path = again.err().map(|error| error.path().to_string()).filter(|path| path != ".");
        let place = path.map(|path| format!(" at `{}`", brief(path))).unwrap_or_default();
        let why = error.to_string();
        let message = format!("the body is not valid{place}: {}", brief(&why));
        match why {
            why if why.starts_with("unknown field") => ApiError::new(error::UNPROCESSABLE, message),
            why if why.starts_with(TOO_LONG) => {
                let message =
                    format!("{TOO_LONG} {} elements; split the request", limits::ELEMENTS);
                limits::exceeded(error::TOO_LARGE, message)
            }
            _ => bad_request(message),
        }
    })
}

const TOO_LONG: &str = "an array has more than";

/// An array of at most [`limits::ELEMENTS`] elements, which take more memory than their text.
#[derive(Debug)]
pub(crate) struct Bounded<T>(pub(crate) Vec<T>);

impl<T> Default for Bounded<T> {
    fn default() -> Self {
        Bounded(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Bounded<T> {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> std::result::Result<Self, D::Error> {
        parser.deserialize_seq(Elements(PhantomData))
    }
}

struct Elements<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for Elements<T> {
    type Value = Bounded<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(
        self,
        mut array: A,
    ) -> std::result::Result<Bounded<T>, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = array.next_element()? {
            if elements.len() == limits::ELEMENTS {
                return Err(de::Error::custom(TOO_LONG));
            }
            elements.push(element);
        }
        Ok(Bounded(elements))
    }
}

/// A number, boolean or string, with or without quotes. Confluent's clients send both.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Loose<T>(pub(crate) T);

impl<'de, T: FromStr<Err: fmt::Display>> Deserialize<'de> for Loose<T> {
    fn deserialize<D: Deserializer<'de>>(parser: D) -> std::result::Result<Self, D::Error> {
        let raw = <&RawValue>::deserialize(parser)?.get();
        let text = match raw.as_bytes().first() {
            Some(b'{' | b'[' | b'n') => None,
            Some(b'"') => string(raw),
            _ => Some(Cow::Borrowed(raw)),
        };
        let text = text.ok_or_else(|| de::Error::custom("expected a string or a number"))?;
        text.parse().map(Loose).map_err(de::Error::custom)
    }
}

/// The text of a valid JSON value, if the value is a string.
pub(crate) fn string(json: &str) -> Option<Cow<'_, str>> {
    let inner = json.strip_prefix('"')?.strip_suffix('"')?;
    match inner.contains('\\') {
        true => serde_json::from_str::<String>(json).ok().map(Cow::Owned),
        false => Some(Cow::Borrowed(inner)),
    }
}

/// Appends valid JSON without the white space between its tokens.
pub(crate) fn compact(json: &[u8], out: &mut Vec<u8>) {
    let (mut start, mut is_in_string, mut is_escaped) = (0, false, false);
    for (number, block) in json.chunks(BLOCK).enumerate() {
        if let Some(quotes) = plain_quotes(block).filter(|_| !is_escaped) {
            is_in_string ^= quotes % 2 == 1;
            continue;
        }
        for (at, &byte) in (number * BLOCK..).zip(block) {
            match byte {
                _ if is_escaped => is_escaped = false,
                b'\\' => is_escaped = true,
                b'"' => is_in_string = !is_in_string,
                ..=b' ' if !is_in_string => {
                    out.extend_from_slice(&json[start..at]);
                    start = at + 1;
                }
                _ => {}
            }
        }
    }
    out.extend_from_slice(&json[start..]);
}

/// The bytes that one vector instruction compares.
const BLOCK: usize = 16;

/// The number of quotes in a whole block without white space or backslashes. The loop has no
/// branch, so that the compiler vectorises it.
fn plain_quotes(block: &[u8]) -> Option<u8> {
    let (mut quotes, mut is_plain) = (0u8, true);
    for &byte in <&[u8; BLOCK]>::try_from(block).ok()? {
        quotes = quotes.wrapping_add(u8::from(byte == b'"'));
        is_plain &= (byte > b' ') & (byte != b'\\');
    }
    is_plain.then_some(quotes)
}

/// Appends a value as JSON.
pub(crate) fn write<T: Serialize + ?Sized>(out: &mut Vec<u8>, value: &T) {
    serde_json::to_writer(out, value).expect("the proxy writes only what JSON can say");
}

/// An array of JSON texts, of at most [`limits::LIST`] bytes.
pub(crate) fn array(elements: impl IntoIterator<Item = Object>) -> Result<Vec<u8>> {
    let mut out = vec![b'['];
    for element in elements {
        if out.len() > limits::LIST {
            let message = format!(
                "the list has more than {} MiB; ask for one topic or resource at a time",
                limits::LIST >> 20
            );
            return Err(limits::exceeded(error::UNPROCESSABLE, message));
        }
        if out.len() > 1 {
            out.push(b',');
        }
        out.extend_from_slice(&element.finish());
    }
    out.push(b']');
    Ok(out)
}

/// A JSON object that is being written. The names of its fields need no escapes.
#[derive(Debug)]
#[must_use]
pub(crate) struct Object(Vec<u8>);

impl Object {
    pub(crate) fn new() -> Object {
        let mut text = Vec::with_capacity(256);
        text.push(b'{');
        Object(text)
    }

    pub(crate) fn with(self, name: &'static str, value: impl Serialize) -> Object {
        self.with_written(name, |out| write(out, &value))
    }

    /// Leaves the field out if there is no value.
    pub(crate) fn with_some(self, name: &'static str, value: Option<impl Serialize>) -> Object {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub(crate) fn with_object(self, name: &'static str, value: Object) -> Object {
        self.with_json(name, &value.finish())
    }

    pub(crate) fn with_json(self, name: &'static str, json: &[u8]) -> Object {
        self.with_written(name, |out| out.extend_from_slice(json))
    }

    fn with_written(mut self, name: &'static str, value: impl FnOnce(&mut Vec<u8>)) -> Object {
        self.0.extend_from_slice(if self.0.len() > 1 { b",\"" } else { b"\"" });
        self.0.extend_from_slice(name.as_bytes());
        self.0.extend_from_slice(b"\":");
        value(&mut self.0);
        self
    }

    /// The bytes that are written.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.0.push(b'}');
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_white_space_between_tokens_is_removed() {
        for (json, expected) in [
            ("{ \"b\" : 1.50,\n\t\"a\": [ 1e2 ] }", r#"{"b":1.50,"a":[1e2]}"#),
            (r#"[" \" ", "\\" , " "]"#, r#"[" \" ","\\"," "]"#),
            ("12345678901234567890123", "12345678901234567890123"),
        ] {
            // Each byte comes to lie at every place of a block.
            for padding in (0..2 * BLOCK).map(|len| "x".repeat(len)) {
                let wrap = |json| format!(r#"["{padding}",{json},"{padding}\"{padding} "]"#);
                let mut out = Vec::new();
                compact(wrap(json).as_bytes(), &mut out);
                assert_eq!(String::from_utf8(out), Ok(wrap(expected)));
            }
        }
    }

    #[tokio::test]
    async fn a_refusal_has_confluents_code_and_names_the_field() {
        #[derive(Debug, Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Request {
            list: Bounded<Loose<i32>>,
        }
        let parsed = parse::<Request>(br#"{"list": [1, "2"]}"#).expect("a request");
        assert_eq!(parsed.list.0, [Loose(1), Loose(2)]);
        let long = format!(r#"{{"list":[{}0]}}"#, "0,".repeat(limits::ELEMENTS));
        for (body, code, words) in [
            (" ", 42206, "no body"),
            ("[[1]]", 400, "not a JSON object"),
            (r#"{"list":[1,"x"]}"#, 400, "`list[1]`"),
            (r#"{"list":[2147483648]}"#, 400, "too large"),
            (r#"{"lisp":[]}"#, 422, "`lisp`"),
            (r#"{"list":[]} {}"#, 400, "trailing"),
            (&long, 413, "50000 elements"),
        ] {
            let error = parse::<Request>(body.as_bytes()).expect_err(body);
            assert_eq!(error.code, code, "{}", error.message);
            assert!(error.message.contains(words), "{}", error.message);
        }
    }
}
