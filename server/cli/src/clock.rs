//! The time of day.

use corelog_core::id::Timestamp;
use corelog_security::clock::now_ms;

pub(super) fn now() -> Timestamp {
    Timestamp(now_ms())
}
