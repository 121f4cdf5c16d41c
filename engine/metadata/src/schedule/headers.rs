//! The headers that say when a record of a holding topic is due.

use std::fmt;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::id::Timestamp;

/// An instant: RFC 3339, or milliseconds since 1970 as text.
pub const DELIVER_AT: &str = "deliver-at";

/// A delay from the record's timestamp, such as `1h30m`.
pub const DELIVER_AFTER: &str = "deliver-after";

/// How often the target has refused the record.
pub const ATTEMPTS: &str = "deliver-attempts";

/// Why the target has last refused the record.
pub const ERROR: &str = "deliver-error";

/// No time is longer, and a message shows no more of a value.
const MAX_VALUE_BYTES: usize = 64;

/// As milliseconds this is in 1973, and as seconds in the year 5138.
const MIN_EPOCH_MS: i64 = 100_000_000_000;

/// `humantime` panics on a sum of exactly 2^64 seconds, which takes more digits than this.
const MAX_DELAY_DIGITS: usize = 18;

/// Why a record's headers give no time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadTime {
    header: &'static str,
    /// The start of the value, escaped.
    value: String,
    cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Both,
    Repeated,
    Empty,
    Binary,
    NoInstant,
    NoZone,
    Seconds,
    NoDelay,
    NoUnit,
    Months,
    NoTimestamp,
    Overflow,
}

impl BadTime {
    fn new(header: &'static str, value: &[u8], cause: Cause) -> BadTime {
        let (shown, rest) = value.split_at(value.len().min(MAX_VALUE_BYTES));
        let dots = if rest.is_empty() { "" } else { "..." };
        BadTime { header, value: format!("{}{dots}", shown.escape_ascii()), cause }
    }
}

impl fmt::Display for BadTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BadTime { header, value, cause } = self;
        let form = match *header {
            DELIVER_AT => "a time such as 2030-01-31T09:00:00Z, or milliseconds since 1970",
            _ => "a delay such as 90s, 10m or 1h30m",
        };
        let fault = match cause {
            Cause::Both => {
                return write!(f, "a record may have {DELIVER_AT} or {DELIVER_AFTER}, not both");
            }
            Cause::Repeated => return write!(f, "a record may have the header {header} only once"),
            Cause::Empty => return write!(f, "the header {header} has no value; give {form}"),
            Cause::NoTimestamp => {
                let fault = "counts from the record's timestamp, but it has none";
                return write!(f, "the header {header} {fault}; give it one, or use {DELIVER_AT}");
            }
            Cause::Binary => "is not text",
            Cause::NoInstant => "is not a time",
            Cause::NoZone => "has no time zone",
            Cause::Seconds => "is too small for milliseconds, and may be seconds",
            Cause::NoDelay => "is not a delay",
            Cause::NoUnit => "lacks a unit",
            Cause::Months => "has the unit M, which could be months or minutes",
            Cause::Overflow => "is too large or too precise",
        };
        write!(f, "the header {header} is \"{value}\", which {fault}; give {form}")
    }
}

impl std::error::Error for BadTime {}

/// [`DELIVER_AT`] or [`DELIVER_AFTER`], if a header has that name. The case of its letters does not
/// matter, because a header that was overlooked would send its record early.
#[must_use]
pub fn time_header(name: &[u8]) -> Option<&'static str> {
    [DELIVER_AT, DELIVER_AFTER].into_iter().find(|one| name.eq_ignore_ascii_case(one.as_bytes()))
}

/// When a record with this timestamp and these headers is due, rounded up to a millisecond and not
/// before 1970. `None` if it has no time header.
pub fn due<'a>(
    timestamp: Timestamp,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> Result<Option<Timestamp>, BadTime> {
    let mut times =
        headers.filter_map(|(name, value)| Some((time_header(name)?, value.unwrap_or_default())));
    let Some((header, value)) = times.next() else { return Ok(None) };
    let read = match times.next() {
        Some((second, _)) if second == header => Err(Cause::Repeated),
        Some(_) => Err(Cause::Both),
        None if header == DELIVER_AT => text(value, Cause::NoInstant).and_then(instant),
        None => text(value, Cause::NoDelay).and_then(|delay| after(timestamp, delay)),
    };
    read.map(|ms| Some(Timestamp(ms))).map_err(|cause| BadTime::new(header, value, cause))
}

fn text(value: &[u8], if_long: Cause) -> Result<&str, Cause> {
    if value.len() > MAX_VALUE_BYTES {
        return Err(if_long);
    }
    let text = std::str::from_utf8(value.trim_ascii()).map_err(|_| Cause::Binary)?;
    match text {
        "" => Err(Cause::Empty),
        _ if text.contains(char::is_control) => Err(Cause::Binary),
        _ => Ok(text),
    }
}

fn instant(text: &str) -> Result<i64, Cause> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        let ms: i64 = text.parse().map_err(|_| Cause::Overflow)?;
        return if ms < MIN_EPOCH_MS { Err(Cause::Seconds) } else { Ok(ms) };
    }
    match OffsetDateTime::parse(text, &Rfc3339) {
        Ok(time) => whole_ms(u128::try_from(time.unix_timestamp_nanos()).unwrap_or(0)),
        Err(_) if OffsetDateTime::parse(&format!("{text}Z"), &Rfc3339).is_ok() => {
            Err(Cause::NoZone)
        }
        Err(_) => Err(Cause::NoInstant),
    }
}

fn after(timestamp: Timestamp, text: &str) -> Result<i64, Cause> {
    use humantime::DurationError::{NumberOverflow, UnknownUnit};
    if text.bytes().filter(u8::is_ascii_digit).count() > MAX_DELAY_DIGITS {
        return Err(Cause::Overflow);
    }
    let delay = humantime::parse_duration(text).map_err(|error| match error {
        UnknownUnit { unit, .. } if unit.is_empty() => Cause::NoUnit,
        NumberOverflow => Cause::Overflow,
        _ => Cause::NoDelay,
    })?;
    if text.contains('M') {
        return Err(Cause::Months);
    }
    if timestamp.0 < 0 {
        return Err(Cause::NoTimestamp);
    }
    timestamp.0.checked_add(whole_ms(delay.as_nanos())?).ok_or(Cause::Overflow)
}

fn whole_ms(nanos: u128) -> Result<i64, Cause> {
    i64::try_from(nanos.div_ceil(1_000_000)).map_err(|_| Cause::Overflow)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// 2030-01-01T00:00:00Z.
    const NEW_YEAR: i64 = 1_893_456_000_000;

    fn read(timestamp: i64, headers: &[(&str, Option<&[u8]>)]) -> Result<Option<i64>, BadTime> {
        let headers = headers.iter().map(|(name, value)| (name.as_bytes(), *value));
        due(Timestamp(timestamp), headers).map(|time| time.map(|time| time.0))
    }

    fn one(name: &str, value: &[u8]) -> Result<Option<i64>, BadTime> {
        read(1000, &[("trace", None), (name, Some(value))])
    }

    #[test]
    fn a_time_header_gives_the_due_time() {
        for (name, value, expected) in [
            (DELIVER_AT, "2030-01-01T00:00:00Z", NEW_YEAR),
            (DELIVER_AT, "2030-01-01 05:30:00+05:30", NEW_YEAR),
            (DELIVER_AT, "2029-12-31T16:00:00.250-08:00", NEW_YEAR + 250),
            (DELIVER_AT, "2030-01-01T00:00:00.000001Z", NEW_YEAR + 1),
            (DELIVER_AT, "1969-12-31T23:59:59.999Z", 0),
            (DELIVER_AT, " 1893456000000\n", NEW_YEAR),
            ("Deliver-At", "1893456000000", NEW_YEAR),
            (DELIVER_AFTER, "10m", 601_000),
            (DELIVER_AFTER, "1h30m", 5_401_000),
            (DELIVER_AFTER, "1.5s", 2500),
            (DELIVER_AFTER, "1us", 1001),
            (DELIVER_AFTER, "0", 1000),
            ("DELIVER-AFTER", "2d", 172_801_000),
        ] {
            assert_eq!(one(name, value.as_bytes()), Ok(Some(expected)), "{name}: {value}");
        }
        assert_eq!(one(ATTEMPTS, b"3"), Ok(None));
    }

    #[test]
    fn a_bad_value_is_refused_with_its_cause() {
        let binary = NEW_YEAR.to_be_bytes();
        let cases: [(&str, &[u8], Cause); 16] = [
            (DELIVER_AT, b"", Cause::Empty),
            (DELIVER_AT, &binary, Cause::Binary),
            (DELIVER_AT, b"\0\0\x01", Cause::Binary),
            (DELIVER_AT, b"tomorrow", Cause::NoInstant),
            (DELIVER_AT, b"-1", Cause::NoInstant),
            (DELIVER_AT, b"2030-02-30T00:00:00Z", Cause::NoInstant),
            (DELIVER_AT, b"2030-01-01T00:00:00", Cause::NoZone),
            (DELIVER_AT, b"1893456000", Cause::Seconds),
            (DELIVER_AT, b"9223372036854775808", Cause::Overflow),
            (DELIVER_AFTER, b" ", Cause::Empty),
            (DELIVER_AFTER, b"600", Cause::NoUnit),
            (DELIVER_AFTER, b"1h30", Cause::NoUnit),
            (DELIVER_AFTER, b"-5s", Cause::NoDelay),
            (DELIVER_AFTER, b"10M", Cause::Months),
            (DELIVER_AFTER, b"999999999y", Cause::Overflow),
            (DELIVER_AFTER, b"18446744073709551615s1000ms", Cause::Overflow),
        ];
        for (name, value, cause) in cases {
            let bad = one(name, value).unwrap_err();
            assert_eq!(bad.cause, cause, "{bad}");
        }
    }

    #[test]
    fn a_record_needs_one_time_and_a_timestamp_for_a_delay() {
        let at = (DELIVER_AT, Some("1893456000000".as_bytes()));
        let after = (DELIVER_AFTER, Some("1s".as_bytes()));
        for (timestamp, headers, cause) in [
            (0, vec![at, after], Cause::Both),
            (0, vec![at, ("Deliver-At", at.1)], Cause::Repeated),
            (0, vec![(DELIVER_AT, None)], Cause::Empty),
            (-1, vec![after], Cause::NoTimestamp),
            (i64::MAX, vec![after], Cause::Overflow),
        ] {
            assert_eq!(read(timestamp, &headers).unwrap_err().cause, cause);
        }
        assert_eq!(read(-1, &[at]), Ok(Some(NEW_YEAR)));
    }

    #[test]
    fn a_message_has_the_start_of_the_value_escaped() {
        let message = one(DELIVER_AFTER, "a\n".repeat(500).as_bytes()).unwrap_err().to_string();
        let shown = "a\\n".repeat(32);
        let advice = "which is not a delay; give a delay such as 90s, 10m or 1h30m";
        assert_eq!(message, format!("the header deliver-after is \"{shown}...\", {advice}"));
    }

    proptest! {
        #[test]
        fn a_delay_never_ends_before_it_begins(
            timestamp in any::<i64>(),
            value in "([0-9]{1,20}(\\.[0-9]{1,3})? ?(ns|ms|s|m|h|d|y)?){1,3}",
        ) {
            if let Ok(time) = read(timestamp, &[(DELIVER_AFTER, Some(value.as_bytes()))]) {
                prop_assert!(time >= Some(timestamp));
            }
        }
    }
}
