//! Converts config values with a unit, such as `7d` or `1GiB`, to the plain numbers that Kafka's
//! protocol requires.

use corelog_config::setting::{Kind, Unit};
use corelog_config::{table, units};

use crate::failure::Failure;

/// The value to send for a config. Anything but a size or a time with a suffix stays unchanged.
///
/// # Errors
/// The suffix is not one of the config's unit, or the number is not whole or too large.
pub fn plain_value(name: &str, value: &str) -> Result<String, Failure> {
    let text = value.trim();
    let has_suffix = text.starts_with(|first: char| first.is_ascii_digit())
        && text.ends_with(char::is_alphabetic);
    let Some(unit) = unit_of(name).filter(|_| has_suffix) else { return Ok(value.to_owned()) };
    units::parse(text, unit).map(|number| number.to_string()).ok_or_else(|| Failure::BadUnit {
        name: name.to_owned(),
        value: value.to_owned(),
        expected: unit.written(),
    })
}

/// From the settings table or, for a config that only another broker has, from its name.
fn unit_of(name: &str) -> Option<Unit> {
    let known = [table::find_topic, table::find_broker, table::find_group];
    match known.into_iter().find_map(|find| find(name)).map(|setting| setting.kind) {
        Some(Kind::Number(number)) if number.unit != Unit::Count => Some(number.unit),
        Some(Kind::Number(_)) | None if name.ends_with(".ms") => Some(Unit::Millis),
        Some(Kind::Number(_)) | None if name.ends_with(".bytes") => Some(Unit::Bytes),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_times_become_plain_numbers() {
        for (name, value, expected) in [
            ("retention.ms", "7d", Ok("604800000")),
            ("retention.ms", " 90 s", Ok("90000")),
            ("segment.bytes", "1GiB", Ok("1073741824")),
            ("log.retention.hours", "7d", Ok("168")),
            ("consumer.session.timeout.ms", "1m", Ok("60000")),
            ("vendor.hotset.bytes", "2KiB", Ok("2048")),
            ("retention.ms", "-1", Ok("-1")),
            ("retention.ms", "+5", Ok("+5")),
            ("retention.ms", "never", Ok("never")),
            ("cleanup.policy", "7d", Ok("7d")),
            ("vendor.name", "7d", Ok("7d")),
            ("retention.ms", "1w", Err("ms, s, m, h or d")),
            ("retention.ms", "1GiB", Err("ms, s, m, h or d")),
            ("retention.ms", "999999999999d", Err("ms, s, m, h or d")),
            ("retention.bytes", "1GB", Err("KiB, MiB, GiB")),
            ("retention.bytes", "1.5GiB", Err("whole")),
        ] {
            match (plain_value(name, value), expected) {
                (Ok(sent), Ok(expected)) => assert_eq!(sent, expected, "{name}={value}"),
                (Err(error), Err(words)) => assert!(error.to_string().contains(words), "{error}"),
                (found, _) => panic!("{name}={value}: {found:?}"),
            }
        }
    }
}
