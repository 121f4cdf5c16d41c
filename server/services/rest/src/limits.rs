//! The limits of the proxy (docs/rest-proxy.md), and the log line of a refusal.

use std::time::Duration;

use corelog_http_listener::{ApiError, LogGate, Reservation, reserve};
use futures_util::FutureExt;

use crate::error::{Result, TOO_MANY};

/// Bytes of a body with records, and of one record in a stream.
pub(crate) const RECORDS_BODY: usize = 16 << 20;

/// Bytes of any other body.
pub(crate) const OTHER_BODY: usize = 1 << 20;

/// Records of one request, and headers of one record.
pub(crate) const ELEMENTS: usize = 50_000;

/// Entries of v3's `records:batch`.
pub(crate) const BATCH: usize = 10_000;

/// Bytes of a list in a response.
pub(crate) const LIST: usize = 32 << 20;

/// Bytes of the records in one response. A larger first record is still delivered.
pub(crate) const READ_BYTES: usize = 4 << 20;

/// Bytes of a fetched batch after decompression.
pub(crate) const DECOMPRESSED: usize = 32 << 20;

/// The longest wait for records.
pub(crate) const READ_WAIT: Duration = Duration::from_secs(60);

/// Consumer instances on one node, and event streams: of one user, and of all.
const PER_USER: usize = 256;
const PER_NODE: usize = 512;

/// The time in which the records of one request are encoded with their schemas.
pub(crate) const ENCODING: Duration = Duration::from_secs(5);

/// The time after which a response ends with the records that are decoded.
pub(crate) const DECODING: Duration = Duration::from_secs(1);

/// The time after which an unused consumer instance is deleted, or a silent stream is ended.
pub(crate) const IDLE: Duration = Duration::from_secs(300);

/// Partitions of a manual assignment, and topics of a subscription.
pub(crate) const ASSIGNED: usize = 10_000;

/// The time in which a record in a stream must be complete.
pub(crate) const STREAMED_RECORD: Duration = Duration::from_secs(60);

/// Up to so many bytes, JSON is handled where it arrives: a change of threads would cost more.
pub(crate) const INLINE: usize = 128 << 10;

/// The error of a request beyond a limit. `message` has no text of the client's.
pub(crate) fn exceeded(code: u32, message: String) -> ApiError {
    static GATE: LogGate = LogGate::new();
    if GATE.opens() {
        tracing::warn!("the REST proxy has refused a request: {message}");
    }
    ApiError::new(code, message)
}

/// Refuses one more of `what` to a user, given the tenant of each one that exists.
pub(crate) fn check_room<'a>(
    owners: impl ExactSizeIterator<Item = &'a str>,
    tenant: &str,
    what: &str,
) -> Result<()> {
    let message = if owners.len() >= PER_NODE {
        format!("this node has {PER_NODE} {what}; use another node, or end some")
    } else if owners.filter(|owner| *owner == tenant).count() >= PER_USER {
        format!("the user has {PER_USER} {what} on this node; end those that are not used")
    } else {
        return Ok(());
    };
    Err(exceeded(TOO_MANY, message))
}

/// A share of the budget for bytes that exist already, which waiting would not bound.
pub(crate) fn charge(bytes: usize) -> Result<Reservation> {
    tokio::task::unconstrained(reserve(bytes)).now_or_never().unwrap_or_else(|| {
        let message =
            "the memory for records is used up; try again, or raise services.memory.bytes";
        Err(exceeded(503, message.to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_user_cannot_take_all_places() {
        for (of_a, of_b, has_room) in [(255, 256, true), (256, 0, false), (0, 512, false)] {
            let owners = [vec!["a"; of_a], vec!["b"; of_b]].concat();
            assert_eq!(check_room(owners.into_iter(), "a", "streams").is_ok(), has_room);
        }
    }
}
