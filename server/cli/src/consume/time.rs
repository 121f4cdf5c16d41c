//! A record's timestamp as text.

use std::io::{self, Write};
use std::time::{Duration, UNIX_EPOCH};

/// Milliseconds since 1970 at which RFC 3339 ends.
const YEAR_10000: u64 = 253_402_300_800_000;

/// A timestamp that is no date stays a number.
pub(crate) fn write_time(out: &mut impl Write, timestamp: i64) -> io::Result<()> {
    match u64::try_from(timestamp) {
        Ok(ms) if ms < YEAR_10000 => {
            let time = UNIX_EPOCH + Duration::from_millis(ms);
            write!(out, "{}", humantime::format_rfc3339_millis(time))
        }
        _ => write!(out, "{timestamp}"),
    }
}
