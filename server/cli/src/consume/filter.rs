//! The language of `--filter`: a condition on one field of a record.

use std::cmp::Ordering;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{self, AtomicBool};

use corelog_console::{log_refusal, shortened};
use corelog_core::record::Record;
use corelog_schema::framing;
use regex::bytes::{Regex, RegexBuilder};

use super::decode::schema_header;
use super::operand::{Operand, Time};
use super::path;
use crate::embedded::is_terminal_forbidden;
use crate::place::Place;
use crate::progress;
use crate::registry::Part;

/// For `--help` and the man page.
pub(super) const HELP: &str = "Filters:
  FIELD=TEXT   FIELD!=TEXT    it is this text, or is not; within JSON, 12.5 is also 12.50
  FIELD~REGEX  FIELD!~REGEX   it contains a match, or does not
  FIELD<N, <=, >, >=          it is such a number, or such a time: 2026-01-31T12:00:00Z, @-15m
  FIELD        !FIELD         it is there, or is null or missing: !value finds tombstones
  FIELD is key, value, header.NAME, timestamp, or a path into JSON: value.items.0.price";

const FIELDS: &str = "key, value, key.PATH, value.PATH, header.NAME, timestamp";
/// Each before those that it begins with.
const OPERATORS: [&str; 8] = ["!=", "!~", "<=", ">=", "=", "~", "<", ">"];

/// Of a field in a warning.
const SHOWN_BYTES: usize = 40;

/// The compiled regular expressions of a search in the console, and what each is sure to get.
const SEARCH_REGEX_BYTES: usize = 10 << 20;
const REGEX_BYTES: usize = 1 << 20;

/// A condition that records must meet.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    field: Field,
    test: Test,
    negated: bool,
    /// As it was written.
    pub(super) text: String,
    /// Whether a field that cannot be compared has been reported.
    has_warned: Arc<AtomicBool>,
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
    /// The text as written, the same without its quotes, and its value if it has one.
    Equals(String, Option<String>, Option<Operand>),
    Matches(Regex),
    /// A pattern that exceeds `REGEX_BYTES`, until `compiled` gives it a share of the rest.
    Large(String),
    Compares(fn(Ordering) -> bool, Operand),
}

/// What a test looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// A whole key, value or header, or a timestamp.
    Bytes,
    /// The content of a string within JSON.
    String,
    /// Any other value within JSON, as it is written.
    Json,
}

/// What a filter has seen of its field. Of several records, the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sight {
    Nothing,
    Null(Part),
    NoJson(Part),
    NoHeader,
    NoMember,
    Encoded(Part),
    Object,
    Found,
}

impl FromStr for Filter {
    type Err = String;

    fn from_str(text: &str) -> Result<Filter, String> {
        let found = text.char_indices().find_map(|(at, _)| {
            let operator = OPERATORS.into_iter().find(|one| text[at..].starts_with(one))?;
            Some((&text[..at], operator, &text[at + operator.len()..]))
        });
        let filter = |field, test, negated| {
            Ok(Filter { field, test, negated, text: text.to_owned(), has_warned: Arc::default() })
        };
        let Some((name, operator, operand)) = found else {
            let name = text.strip_prefix('!').unwrap_or(text).trim_end();
            return filter(Field::named(name)?, Test::Exists, text.starts_with('!'));
        };
        if name.ends_with(' ') {
            return Err(format!("leave out the spaces around `{operator}`"));
        }
        let field = Field::named(name)?;
        let test = match (&field, operand.trim().parse()) {
            (Field::Timestamp, Ok(Place::Time(time))) => Test::new(operator, &time.to_string()),
            (Field::Timestamp, _) if Time::parse(operand.trim()).is_some() => {
                Err("write a date and a zone, as in 2026-01-31T12:00:00Z".to_owned())
            }
            _ => Test::new(operator, operand),
        }?;
        filter(field, test, operator.starts_with('!'))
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

    /// Whether the record has the field in a form that the test can use, or else why not.
    pub(super) fn sight(&self, record: &Record<'_>) -> Sight {
        let (part, bytes, steps) = match &self.field {
            Field::Key(steps) => (Part::Key, record.key, steps),
            Field::Value(steps) => (Part::Value, record.value, steps),
            Field::Header(wanted) => {
                let is_there = { record.headers }.any(|(name, _)| name == wanted.as_bytes());
                return if is_there { Sight::Found } else { Sight::NoHeader };
            }
            Field::Timestamp => return Sight::Found,
        };
        let Some(bytes) = bytes else {
            return if steps.is_empty() { Sight::Nothing } else { Sight::Null(part) };
        };
        let is_framed = framing::split(bytes).is_some();
        if steps.is_empty() {
            let needs_value = matches!(self.test, Test::Equals(..) | Test::Compares(..));
            return if is_framed && needs_value { Sight::Encoded(part) } else { Sight::Found };
        }
        let is_compared = matches!(self.test, Test::Compares(..));
        match path::find(bytes, steps) {
            Some(json) if is_compared && json.starts_with('{') => Sight::Object,
            Some(_) => Sight::Found,
            None if matches!(bytes.trim_ascii_start(), [b'{' | b'[', ..]) => Sight::NoMember,
            None if is_framed || schema_header(record, part.header()).is_some() => {
                Sight::Encoded(part)
            }
            None => Sight::NoJson(part),
        }
    }

    fn holds(&self, record: &Record<'_>) -> bool {
        match &self.field {
            Field::Key(steps) => self.holds_at(record.key, steps),
            Field::Value(steps) => self.holds_at(record.value, steps),
            Field::Header(wanted) => {
                let named = record.headers.filter(|(name, _)| *name == wanted.as_bytes());
                named.filter_map(|(_, value)| value).any(|value| self.passes(value, Kind::Bytes))
            }
            Field::Timestamp => self.passes(record.timestamp.0.to_string().as_bytes(), Kind::Bytes),
        }
    }

    fn holds_at(&self, bytes: Option<&[u8]>, steps: &[String]) -> bool {
        let Some(bytes) = bytes else { return false };
        if steps.is_empty() {
            return self.passes(bytes, Kind::Bytes);
        }
        match path::find(bytes, steps) {
            None | Some("null") => false,
            Some(json) => match path::string(json) {
                Some(text) => self.passes(text.as_bytes(), Kind::String),
                None => self.passes(path::compact(json).as_bytes(), Kind::Json),
            },
        }
    }

    fn passes(&self, bytes: &[u8], kind: Kind) -> bool {
        match &self.test {
            Test::Exists => true,
            Test::Equals(text, unquoted, value) => {
                bytes == text.as_bytes()
                    || unquoted.as_ref().is_some_and(|text| bytes == text.as_bytes())
                    || self.has_value(bytes, kind, value.as_ref())
            }
            Test::Matches(regex) => regex.is_match(bytes),
            Test::Large(_) => unreachable!("a search compiles its filters"),
            Test::Compares(accepts, operand) => self.order(bytes, operand).is_some_and(accepts),
        }
    }

    /// Whether a field within JSON is the operand in another spelling. A string of digits is text,
    /// so `007` is not `7`.
    fn has_value(&self, bytes: &[u8], kind: Kind, operand: Option<&Operand>) -> bool {
        let is_number = kind == Kind::Json && matches!(bytes.first(), Some(b'-' | b'0'..=b'9'));
        let Some(operand) = operand else {
            if is_number {
                let advice = "is a number, and the filter's text is not; write a number like 9.50";
                self.warn_once(&String::from_utf8_lossy(bytes), || advice);
            }
            return false;
        };
        let is_meant = is_number
            || kind == Kind::String && str::from_utf8(bytes).ok().and_then(Time::parse).is_some();
        is_meant && self.order(bytes, operand).is_some_and(Ordering::is_eq)
    }

    /// Warns of the first field that is of another kind than the operand.
    fn order(&self, bytes: &[u8], operand: &Operand) -> Option<Ordering> {
        let field = str::from_utf8(bytes).ok()?;
        let order = operand.order_of(field);
        // The record's other spelling may lack the quotes, or the name of a union's branch.
        if order.is_none() && !field.starts_with(['{', '"']) {
            self.warn_once(field, || operand.advice(field));
        }
        order
    }

    fn warn_once(&self, field: &str, advice: impl FnOnce() -> &'static str) {
        if !self.has_warned.load(atomic::Ordering::Relaxed) {
            self.has_warned.store(true, atomic::Ordering::Relaxed);
            progress::warn(format_args!(
                "the filter `{}` cannot compare some records: `{}` {}",
                self.text,
                shortened(field, SHOWN_BYTES),
                advice()
            ));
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
        let is_bound = |text: &str| Operand::parse(text.trim()).is_some();
        let order: fn(Ordering) -> bool = match operator {
            "=" if operand.starts_with(['=', '~']) => {
                return Err("write `=` or `~` alone; `~^=` finds text that begins so".to_owned());
            }
            // Other text may begin so, as XML does.
            "=" if operand.strip_prefix(['<', '>']).is_some_and(is_bound) => {
                let sign = &operand[..1];
                return Err(format!("write `{sign}=`, not `={sign}`, or put the text in quotes"));
            }
            "=" | "!=" if operand.trim() != operand => {
                let why = "leave out the space before or after the text, or put the text in quotes";
                return Err(why.to_owned());
            }
            "=" | "!=" => {
                let within = |quote: char| operand.strip_prefix(quote)?.strip_suffix(quote);
                let unquoted = path::string(operand).map(String::from);
                let unquoted = unquoted.or_else(|| within('\'').map(str::to_owned));
                let value = Operand::parse(unquoted.as_deref().unwrap_or(operand));
                return Ok(Test::Equals(operand.to_owned(), unquoted, value));
            }
            "~" | "!~" => return compile(operand, is_terminal_forbidden()),
            "<" => Ordering::is_lt,
            "<=" => Ordering::is_le,
            ">" => Ordering::is_gt,
            _ => Ordering::is_ge,
        };
        let neither =
            || format!("`{operand}` is not a number, or a time like 2026-01-31T12:00:00Z");
        Ok(Test::Compares(order, Operand::parse(operand.trim()).ok_or_else(neither)?))
    }
}

#[cfg(test)]
mod tests {
    use corelog_core::id::Timestamp;
    use corelog_core::record::{BatchBuilder, BatchHeader, Codec, NewRecord, Records};

    use super::*;
    use crate::consume::fixture::with_record;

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
    fn values_are_compared_exactly_or_with_a_warning() {
        let json = r#"{"amount":12.50,"id":9007199254740993,"code":"007","status":"failed",
            "padded":"a ","at":"2024-01-31T23:59:00.000001Z","day":"1969-12-31","ms":1706745540000,
            "clock":"23:59:00.000","list":[1.50, "a b"]}"#;
        for (text, is_met, warns) in [
            ("amount=12.50", true, false),
            ("amount=12.5", true, false),
            ("amount=12,50", false, true),
            ("amount!=12,50", true, true),
            ("status=12,50", false, false),
            ("status=<a>", false, false),
            ("status='>1'", false, false),
            ("amount!=12.50", false, false),
            (r#"amount="12.5""#, true, false),
            ("amount!='12.5'", false, false),
            (r#"code="7""#, false, false),
            (r"amount~^12\.50$", true, false),
            ("amount>12.499999999999999999", true, false),
            ("amount<13 ", true, false),
            ("id>9007199254740992", true, false),
            ("id=9007199254740992", false, false),
            ("code=7", false, false),
            ("code>6", true, false),
            (r#"status="failed""#, true, false),
            ("status!='failed'", false, false),
            ("status ", true, false),
            ("status>1", false, true),
            (r#"padded="a ""#, true, false),
            ("at>2024-01-31", true, false),
            ("at>2024-01-31T23:59:00Z", true, false),
            ("at=2024-02-01T00:59:00.000001+01:00", true, false),
            ("at>@0", true, false),
            ("at>0", false, true),
            ("at=1706745540000001", false, true),
            ("day<1970-01-01", true, false),
            ("ms>2024-01-31", false, true),
            ("clock>12:00:00", true, false),
            (r#"list=[1.50,"a b"]"#, true, false),
        ] {
            let filter: Filter = format!("value.{text}").parse().expect(text);
            let record = NewRecord { value: Some(json.as_bytes()), ..Default::default() };
            let found = with_record(0, record, |record| filter.accepts(record));
            let has_warned = filter.has_warned.load(atomic::Ordering::Relaxed);
            assert_eq!((found, has_warned), (is_met, warns), "{text}");
        }
    }

    #[test]
    fn an_array_of_any_length_is_tested_in_compact_form() {
        let filter: Filter = "value.a~1,2".parse().expect("valid");
        for length in [1, 256 << 10] {
            let json = format!(r#"{{"a": [1, 2, "{}"]}}"#, "x".repeat(length));
            assert!(filter.holds_at(Some(json.as_bytes()), &["a".to_owned()]), "{length}");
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
            let filter = Filter { test, .."key".parse().expect("valid") };
            assert_eq!(compiled(&vec![filter; count]).is_ok(), compiles, "{count} of {pattern}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (text, words) in [
            ("", "is not one of key"),
            ("header=1", "`header` is not one of"),
            ("value.a = 1", "leave out the spaces"),
            ("value.a=1 ", "leave out the space"),
            ("timestamp>2026-01-31T12:00:00", "and a zone"),
            ("key==1", "write `=` or `~` alone"),
            ("value.a=>100", "write `>=`, not `=>`"),
            ("timestamp=<2026-01-31T12:00:00Z", "write `<=`, not `=<`"),
            ("key<x", "`x` is not a number"),
            ("key~(", "unclosed group"),
        ] {
            let error = text.parse::<Filter>().expect_err(text);
            assert!(error.contains(words), "{text}: {error}");
        }
    }
}
