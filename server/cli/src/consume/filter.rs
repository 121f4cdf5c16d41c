//! The language of `--filter`: a condition on one field of a record.

use std::cmp::Ordering;
use std::str::FromStr;

use corelog_console::log_refusal;
use corelog_core::record::Record;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::Value;

use super::path;
use crate::embedded::is_terminal_forbidden;
use crate::place::Place;

/// For `--help` and the man page.
pub(super) const HELP: &str = "Filters:
  FIELD=TEXT   FIELD!=TEXT    it is this text, or is not
  FIELD~REGEX  FIELD!~REGEX   it contains a match, or does not
  FIELD<N, <=, >, >=          it is such a number; a timestamp may be a time
  FIELD        !FIELD         it is there, or is null or missing: !value finds tombstones
  FIELD is key, value, header.NAME, timestamp, or a path into JSON: value.items.0.price";

const FIELDS: &str = "key, value, key.PATH, value.PATH, header.NAME, timestamp";
/// Each before those that it begins with.
const OPERATORS: [&str; 8] = ["!=", "!~", "<=", ">=", "=", "~", "<", ">"];

/// In the console, a longer object or array is tested as it is written, not in compact form.
const COMPACTED_BYTES: usize = 256 << 10;

/// The compiled regular expressions of a search in the console, and what each is sure to get.
const SEARCH_REGEX_BYTES: usize = 10 << 20;
const REGEX_BYTES: usize = 1 << 20;

/// A condition that records must meet.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    field: Field,
    test: Test,
    negated: bool,
}

/// Keys and values have a path into JSON, which is empty for their bytes as they are.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Field {
    Key(Vec<String>),
    Value(Vec<String>),
    Header(String),
    Timestamp,
}

#[derive(Clone, Debug)]
enum Test {
    Exists,
    Equals(String),
    Matches(Regex),
    /// A pattern that exceeds `REGEX_BYTES`, until `compiled` gives it a share of the rest.
    Large(String),
    Compares(fn(Ordering) -> bool, f64),
}

impl FromStr for Filter {
    type Err = String;

    fn from_str(text: &str) -> Result<Filter, String> {
        let found = text.char_indices().find_map(|(at, _)| {
            let operator = OPERATORS.into_iter().find(|one| text[at..].starts_with(one))?;
            Some((&text[..at], operator, &text[at + operator.len()..]))
        });
        let Some((name, operator, operand)) = found else {
            let field = Field::named(text.strip_prefix('!').unwrap_or(text))?;
            return Ok(Filter { field, test: Test::Exists, negated: text.starts_with('!') });
        };
        if name.ends_with(' ') {
            return Err(format!("leave out the spaces around `{operator}`"));
        }
        let field = Field::named(name)?;
        let test = match (&field, operand.parse()) {
            (Field::Timestamp, Ok(Place::Time(time))) => Test::new(operator, &time.to_string()),
            _ => Test::new(operator, operand),
        }?;
        Ok(Filter { field, test, negated: operator.starts_with('!') })
    }
}

impl Filter {
    /// Whether the record meets it. Of several headers with one name, one has to.
    pub(super) fn accepts(&self, record: &Record<'_>) -> bool {
        self.holds(record) != self.negated
    }

    /// The same for a record with two spellings, of which one has to pass the test.
    pub(super) fn accepts_either(&self, one: &Record<'_>, other: &Record<'_>) -> bool {
        (self.holds(one) || self.holds(other)) != self.negated
    }

    fn holds(&self, record: &Record<'_>) -> bool {
        let test = &self.test;
        match &self.field {
            Field::Key(steps) => test.holds_at(record.key, steps),
            Field::Value(steps) => test.holds_at(record.value, steps),
            Field::Header(wanted) => {
                let named = record.headers.filter(|(name, _)| *name == wanted.as_bytes());
                named.filter_map(|(_, value)| value).any(|value| test.holds(value))
            }
            Field::Timestamp => test.holds(record.timestamp.0.to_string().as_bytes()),
        }
    }
}

impl Field {
    fn named(name: &str) -> Result<Field, String> {
        let (first, path) = name.split_at(name.find('.').unwrap_or(name.len()));
        let steps: Vec<String> = path.split('.').skip(1).map(str::to_owned).collect();
        match (first, path.strip_prefix('.')) {
            ("key", _) => Ok(Field::Key(steps)),
            ("value", _) => Ok(Field::Value(steps)),
            ("header", Some(name)) => Ok(Field::Header(name.to_owned())),
            ("timestamp", None) => Ok(Field::Timestamp),
            _ => Err(format!("`{name}` is not one of {FIELDS}")),
        }
    }
}

/// The cache of the lazy DFA takes a quarter more.
fn compile_within(pattern: &str, bytes: usize) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern).size_limit(bytes).dfa_size_limit(bytes / 4).build()
}

fn compile(pattern: &str, is_in_console: bool) -> Result<Test, String> {
    let built =
        if is_in_console { compile_within(pattern, REGEX_BYTES) } else { Regex::new(pattern) };
    match built {
        Err(regex::Error::CompiledTooBig(_)) if is_in_console => Ok(Test::Large(pattern.into())),
        other => other.map(Test::Matches).map_err(|error| error.to_string()),
    }
}

/// The filters of a search, ready for use. Large expressions share what the others leave.
pub(super) fn compiled(filters: &[Filter]) -> Result<Vec<Filter>, String> {
    let small = filters.iter().filter(|it| matches!(it.test, Test::Matches(_))).count();
    let large = filters.iter().filter(|it| matches!(it.test, Test::Large(_))).count();
    let mut filters = filters.to_vec();
    for Filter { test, .. } in &mut filters {
        let Test::Large(pattern) = test else { continue };
        let share = SEARCH_REGEX_BYTES.saturating_sub(small * REGEX_BYTES) / large;
        *test = compile_within(pattern, share).map(Test::Matches).map_err(|_| {
            let why = format!(
                "a regular expression compiles to more than the console's limit of {share} \
                 bytes; begin it with `(?-u)` for ASCII classes, or use a terminal"
            );
            log_refusal(&why);
            why
        })?;
    }
    Ok(filters)
}

impl Test {
    fn new(operator: &str, operand: &str) -> Result<Test, String> {
        let order: fn(Ordering) -> bool = match operator {
            "=" if operand.starts_with(['=', '~']) => {
                return Err("write `=` or `~` alone; `~^=` finds text that begins so".to_owned());
            }
            "=" | "!=" => return Ok(Test::Equals(operand.to_owned())),
            "~" | "!~" => return compile(operand, is_terminal_forbidden()),
            "<" => Ordering::is_lt,
            "<=" => Ordering::is_le,
            ">" => Ordering::is_gt,
            _ => Ordering::is_ge,
        };
        let number = operand.parse().map_err(|_| format!("`{operand}` is not a number"))?;
        Ok(Test::Compares(order, number))
    }

    fn holds_at(&self, bytes: Option<&[u8]>, steps: &[String]) -> bool {
        let Some(bytes) = bytes else { return false };
        if steps.is_empty() {
            return self.holds(bytes);
        }
        let Some(json) = path::find(bytes, steps) else { return false };
        if json.len() > COMPACTED_BYTES && !json.starts_with('"') && is_terminal_forbidden() {
            return self.holds(json.as_bytes());
        }
        match serde_json::from_str::<Value>(json).unwrap_or_default() {
            Value::Null => false,
            Value::String(text) => self.holds(text.as_bytes()),
            other => self.holds(other.to_string().as_bytes()),
        }
    }

    fn holds(&self, bytes: &[u8]) -> bool {
        match self {
            Test::Exists => true,
            Test::Equals(text) => bytes == text.as_bytes(),
            Test::Matches(regex) => regex.is_match(bytes),
            Test::Large(_) => unreachable!("a search compiles its filters"),
            Test::Compares(order, operand) => {
                let number = str::from_utf8(bytes).ok().and_then(|text| text.parse::<f64>().ok());
                number.and_then(|number| number.partial_cmp(operand)).is_some_and(order)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::id::Timestamp;
    use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Records};

    use super::*;

    #[test]
    fn filters_choose_records() {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(NewRecord {
            timestamp: Timestamp(1000),
            key: Some(b"a=b"),
            value: Some(br#"{"user":{"name":"ann"},"prices":[9.5],"gone":null}"#),
            headers: &[("trace.id", Some(b"1")), ("trace.id", Some(b"2"))],
        });
        builder.append(NewRecord { key: Some(b"12"), ..Default::default() });
        builder.append(NewRecord { value: Some(b"\xffann"), ..Default::default() });
        let batch = builder.build().expect("small");
        let header = BatchHeader::parse(&batch).expect("whole");
        let records = Records::open(&header, &batch, 1 << 20).expect("not compressed");
        for (text, offsets) in [
            ("key=a=b", &[0][..]),
            ("key!=12", &[0, 2]),
            ("key=", &[]),
            ("key>9", &[1]),
            ("key>12", &[]),
            ("key", &[0, 1]),
            ("!value", &[1]),
            ("value~an+", &[0, 2]),
            ("value!~n$", &[0, 1]),
            ("value.user.name=ann", &[0]),
            ("value.prices.0<=9.5", &[0]),
            ("value.gone", &[]),
            ("header.trace.id=2", &[0]),
            ("header.trace.id!=2", &[1, 2]),
            ("!header.trace.id", &[1, 2]),
            ("timestamp<1000", &[1, 2]),
            ("timestamp>=1970-01-01T00:00:01Z", &[0]),
        ] {
            let filter: Filter = text.parse().expect(text);
            let chosen = records.iter().flatten().filter(|record| filter.accepts(record));
            assert_eq!(chosen.map(|record| record.offset.0).collect::<Vec<_>>(), offsets, "{text}");
        }
    }

    #[test]
    fn an_array_of_any_length_is_tested_in_compact_form() {
        let test = Test::new("~", "1,2").expect("valid");
        for length in [1, COMPACTED_BYTES] {
            let json = format!(r#"{{"a": [1, 2, "{}"]}}"#, "x".repeat(length));
            assert!(test.holds_at(Some(json.as_bytes()), &["a".to_owned()]), "{length}");
        }
    }

    #[test]
    fn the_expressions_of_a_search_in_the_console_share_a_limit() {
        for (pattern, count, is_in_console, compiles) in [
            (r"\w{32}", 3, true, true),
            (r"\w{128}", 1, true, true),
            (r"\w{32}", 10, true, false),
            (r"\w{32}", 10, false, true),
            (r"(?-u)\w{50}", 10, true, true),
            (r"\w+@\w+", 10, true, true),
        ] {
            let test = compile(pattern, is_in_console).expect(pattern);
            let filter = Filter { field: Field::Timestamp, test, negated: false };
            assert_eq!(compiled(&vec![filter; count]).is_ok(), compiles, "{count} of {pattern}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (text, words) in [
            ("", "is not one of key"),
            ("header=1", "`header` is not one of"),
            ("value.a = 1", "leave out the spaces"),
            ("key==1", "write `=` or `~` alone"),
            ("key<x", "`x` is not a number"),
            ("key~(", "unclosed group"),
        ] {
            let error = text.parse::<Filter>().expect_err(text);
            assert!(error.contains(words), "{text}: {error}");
        }
    }
}
