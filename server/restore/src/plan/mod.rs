//! The decisions of a restore. No I/O.

pub(crate) mod as_of;
pub(crate) mod copies;
pub(crate) mod groups;
pub(crate) mod known;
pub(crate) mod listing;
pub(crate) mod newcomers;
pub(crate) mod ownership;
pub(crate) mod positions;
mod progress;
pub(crate) mod retention;
pub(crate) mod schedules;
pub(crate) mod settings;
#[cfg(test)]
mod tests;
pub(crate) mod timeline;
pub(crate) mod topic;
pub(crate) mod topics;

use corelog_base::id::Timestamp;

/// The schema registry's topic.
pub(crate) const SCHEMAS: &str = "_schemas";

/// The names that a line of the report shows.
const SHOWN: usize = 5;

/// The first few names, and the number of the others.
pub(crate) fn some(names: &[impl AsRef<str>]) -> String {
    let first = Vec::from_iter(names.iter().take(SHOWN).map(AsRef::as_ref));
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// A time in UTC, as RFC 3339 writes it and `--as-of` reads it.
pub(crate) fn time(Timestamp(ms): Timestamp) -> String {
    const DAY_MS: i64 = 86_400_000;
    if !(0..8_000 * 365 * DAY_MS).contains(&ms) {
        return format!("@{ms}");
    }
    let (mut year, mut month, mut days) = (1970, 1, ms / DAY_MS);
    loop {
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let length = match month {
            2 => 28 + i64::from(is_leap),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        if days < length {
            break;
        }
        (year, month, days) = (year + month / 12, month % 12 + 1, days - length);
    }
    let (day, hours, minutes) = (days + 1, ms / 3_600_000 % 24, ms / 60_000 % 60);
    let (seconds, ms) = (ms / 1_000 % 60, ms % 1_000);
    format!("{year}-{month:02}-{day:02}T{hours:02}:{minutes:02}:{seconds:02}.{ms:03}Z")
}
