//! The time of day, for the expiry of credentials and for the crates above this one.

use std::time::{SystemTime, UNIX_EPOCH};

/// Milliseconds since 1970, or 0 if the clock is set before then.
#[must_use]
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
