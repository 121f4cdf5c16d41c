//! Timestamps of records as RFC 3339 text.

use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

/// The first millisecond of the year 10000, which RFC 3339 cannot say.
const END: u64 = 253_402_300_800_000;

/// Milliseconds since 1970, never negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Time(pub(crate) i64);

/// Parses RFC 3339, or as Confluent does a number of seconds since 1970.
impl FromStr for Time {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Time, &'static str> {
        let millis = match text.parse::<f64>() {
            Ok(seconds) => seconds.is_finite().then(|| (seconds * 1000.0).round() as i64),
            Err(_) => rfc3339(text),
        };
        let millis =
            millis.filter(|millis| u64::try_from(*millis).is_ok_and(|millis| millis < END));
        millis.map(Time).ok_or("expected a time from 1970 to 9999, such as 2026-03-09T14:00:00Z")
    }
}

fn rfc3339(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let (local, ahead) = match text.strip_suffix('Z') {
        Some(local) => (local, 0),
        None => {
            let (local, zone) = text.split_at_checked(text.len().checked_sub(6)?)?;
            let (sign, rest) = zone.split_at_checked(1)?;
            let (hours, minutes) = rest.split_once(':')?;
            let minutes =
                i64::from(hours.parse::<u8>().ok()?) * 60 + i64::from(minutes.parse::<u8>().ok()?);
            (local, [("+", minutes), ("-", -minutes)].iter().find(|row| row.0 == sign)?.1)
        }
    };
    if !local.is_ascii() || local.contains(['+', 'Z']) {
        return None;
    }
    let since = humantime::parse_rfc3339_weak(local).ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some(i64::try_from(since.as_millis()).ok()? - ahead * 60_000)
}

/// The text of a record's timestamp. `None` if the record has none, or one after the year 9999.
pub(crate) fn format(millis: i64) -> Option<String> {
    let millis = u64::try_from(millis).ok().filter(|millis| *millis < END)?;
    let time = UNIX_EPOCH + Duration::from_millis(millis);
    Some(match millis % 1000 {
        0 => humantime::format_rfc3339_seconds(time).to_string(),
        _ => humantime::format_rfc3339_millis(time).to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_in_any_zone_and_written_in_utc() {
        for (text, expected) in [
            ("2021-02-05T19:14:42Z", Some("2021-02-05T19:14:42Z")),
            ("2021-02-05t20:44:42.1239+01:30", Some("2021-02-05T19:14:42.123Z")),
            ("2021-02-05T14:14:42-05:00", Some("2021-02-05T19:14:42Z")),
            ("1612552482.5", Some("2021-02-05T19:14:42.500Z")),
            ("1970-01-01T00:00:00+01:00", None),
            ("2021-02-05T19:14:42", None),
            ("2021-02-05T19:14:4é+01:00", None),
            ("1612552482000", None),
            ("NaN", None),
            ("", None),
        ] {
            let time = text.parse::<Time>().ok().and_then(|time| format(time.0));
            assert_eq!(time.as_deref(), expected, "{text}");
        }
        assert_eq!([format(-1), format(i64::MAX)], [None, None]);
    }
}
