//! Logical types: which are valid, and their values in the plain style.
//!
//! A plain value has another JSON type or length than the underlying value, so encoding accepts
//! both. A value that has no plain form, such as a date after the year 9999, stays as it is.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::decimal;
use crate::json::Json;

const SECONDS_PER_DAY: i64 = 86_400;

/// `digits` counts the decimal places of a second: 3, 6 or 9.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Logical {
    Decimal { precision: u32, scale: u32 },
    BigDecimal,
    Uuid,
    Duration,
    Date,
    Time { digits: u32 },
    Timestamp { digits: u32, is_utc: bool },
}

impl Logical {
    /// The logical type in the definition of a type. `size` is that of a fixed type.
    pub(super) fn of(json: &Json, keyword: &str, size: Option<usize>) -> Option<Logical> {
        let timestamp = |digits, is_utc| Logical::Timestamp { digits, is_utc };
        Some(match (json.get("logicalType")?.as_str()?, keyword, size) {
            ("decimal", "bytes" | "fixed", _) => decimal(json, size)?,
            ("big-decimal", "bytes", _) => Logical::BigDecimal,
            ("uuid", "string", _) | ("uuid", _, Some(16)) => Logical::Uuid,
            ("duration", _, Some(12)) => Logical::Duration,
            ("date", "int", _) => Logical::Date,
            ("time-millis", "int", _) => Logical::Time { digits: 3 },
            ("time-micros", "long", _) => Logical::Time { digits: 6 },
            ("timestamp-millis", "long", _) => timestamp(3, true),
            ("timestamp-micros", "long", _) => timestamp(6, true),
            ("timestamp-nanos", "long", _) => timestamp(9, true),
            ("local-timestamp-millis", "long", _) => timestamp(3, false),
            ("local-timestamp-micros", "long", _) => timestamp(6, false),
            ("local-timestamp-nanos", "long", _) => timestamp(9, false),
            _ => return None,
        })
    }

    /// What a plain value looks like, for a message.
    pub(super) fn example(self) -> Option<String> {
        let like = |what: &str, text: &str, digits: u32, zone: &str| {
            format!("{what} like \"{text}.{}{zone}\"", "0".repeat(digits as usize))
        };
        Some(match self {
            Logical::Decimal { precision, scale } => format!(
                "a number of at most {} digits with {scale} of them after the point",
                precision.min(decimal::DIGITS)
            ),
            Logical::Date => "a date like \"2024-01-31\"".to_owned(),
            Logical::Time { digits } => like("a time", "23:59:00", digits, ""),
            Logical::Timestamp { digits, is_utc } => {
                like("a timestamp", "2024-01-31T23:59:00", digits, if is_utc { "Z" } else { "" })
            }
            Logical::BigDecimal | Logical::Uuid | Logical::Duration => return None,
        })
    }

    /// The plain JSON of an `int` or a `long`.
    pub(super) fn show_integer(self, value: i64) -> Option<String> {
        let (seconds, digits) = match self {
            Logical::Date => (value.checked_mul(SECONDS_PER_DAY)?, 0),
            Logical::Time { digits } | Logical::Timestamp { digits, .. } => {
                (value.div_euclid(10_i64.pow(digits)), digits)
            }
            _ => return None,
        };
        let at = OffsetDateTime::from_unix_timestamp(seconds).ok().filter(|at| at.year() >= 0)?;
        let date = format!("{:04}-{:02}-{:02}", at.year(), u8::from(at.month()), at.day());
        let (fraction, width) = (value.rem_euclid(10_i64.pow(digits)), digits as usize);
        let time =
            format!("{:02}:{:02}:{:02}.{fraction:0width$}", at.hour(), at.minute(), at.second());
        match self {
            Logical::Date => Some(format!("\"{date}\"")),
            Logical::Timestamp { is_utc: true, .. } => Some(format!("\"{date}T{time}Z\"")),
            Logical::Timestamp { .. } => Some(format!("\"{date}T{time}\"")),
            _ => (0..SECONDS_PER_DAY).contains(&seconds).then(|| format!("\"{time}\"")),
        }
    }

    /// The `int` or `long` of a plain text. `None` also if digits would be lost.
    pub(super) fn read_integer(self, text: &str) -> Option<i64> {
        const NANOS: i128 = 1_000_000_000;
        let unit = |digits: u32| NANOS / 10_i128.pow(digits);
        let (instant, unit) = match self {
            Logical::Date => (format!("{text}T00:00:00Z"), NANOS * i128::from(SECONDS_PER_DAY)),
            Logical::Time { digits } => (format!("1970-01-01T{text}Z"), unit(digits)),
            Logical::Timestamp { digits, is_utc: true } => (text.to_owned(), unit(digits)),
            Logical::Timestamp { digits, .. } => (format!("{text}Z"), unit(digits)),
            _ => return None,
        };
        let nanos = OffsetDateTime::parse(&instant, &Rfc3339).ok()?.unix_timestamp_nanos();
        // The parser rounds a leap second down, and drops the digits after the ninth.
        let fraction =
            instant.bytes().skip("1970-01-01T00:00:00.".len()).take_while(u8::is_ascii_digit);
        let is_exact = !instant.contains(":60") && fraction.skip(9).all(|digit| digit == b'0');
        i64::try_from(nanos / unit).ok().filter(|_| is_exact && nanos % unit == 0)
    }

    /// The plain JSON of `bytes` or of a fixed type.
    pub(super) fn show_bytes(self, bytes: &[u8]) -> Option<String> {
        match self {
            Logical::Decimal { scale, .. } => decimal::show(bytes, scale),
            Logical::Uuid => {
                let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
                let groups = [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]];
                Some(format!("\"{}\"", groups.join("-")))
            }
            _ => None,
        }
    }

    /// The bytes of a plain value. `size` is that of a fixed type.
    pub(super) fn read_bytes(self, json: &Json, size: Option<usize>) -> Option<Vec<u8>> {
        match (self, json) {
            (Logical::Decimal { precision, scale }, Json::Number(number)) => {
                decimal::read(number, precision, scale, size)
            }
            (Logical::Uuid, Json::String(text)) => {
                let is_hex = text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
                let is_uuid = is_hex && text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
                let value = u128::from_str_radix(&text.replace('-', ""), 16).ok()?;
                is_uuid.then(|| value.to_be_bytes().to_vec())
            }
            _ => None,
        }
    }
}

fn decimal(json: &Json, size: Option<usize>) -> Option<Logical> {
    let int = |json: &Json| match json {
        Json::Number(digits) => u32::try_from(digits.parse::<i32>().ok()?).ok(),
        _ => None,
    };
    let precision = int(json.get("precision")?)?;
    let scale = json.get("scale").map_or(Some(0), int)?;
    let most = size.map_or(f64::MAX, |size| std::f64::consts::LOG10_2 * (8.0 * size as f64 - 1.0));
    let is_valid = precision > 0 && f64::from(precision) <= most && scale <= precision;
    is_valid.then_some(Logical::Decimal { precision, scale })
}
