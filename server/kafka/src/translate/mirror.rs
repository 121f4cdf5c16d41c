//! The errors of appends to mirrored topics.

use corelog_core::io::mirrored::InvalidCopy;
use corelog_core::io::request::MirrorRefusal;
use corelog_core::metadata::Topic;
use corelog_core::mirror::{RESTORE, mirror_of};
use corelog_wire::error_code::ErrorCode;

use super::ApiError;

/// A refusal by the engine. `topic` is what the connection's shard knows.
pub(crate) fn refusal(refusal: MirrorRefusal, topic: Option<&Topic>) -> ApiError {
    match (refusal, topic.map(mirror_of)) {
        // Shards learn of a seal one after the other.
        (MirrorRefusal::Sealing, _) | (MirrorRefusal::ReadOnly, Some(None)) => ApiError::new(
            ErrorCode::NotEnoughReplicas,
            "The topic has left its mirror, and is about to accept writes; retry after a pause.",
        ),
        (MirrorRefusal::ReadOnly, Some(Some(RESTORE))) => ApiError::new(
            ErrorCode::NotEnoughReplicas,
            "The topic is being restored, and accepts writes once that is complete; see `corelog \
             cluster status`.",
        ),
        (MirrorRefusal::ReadOnly, mirror) => {
            let name = mirror.flatten().unwrap_or("NAME");
            let why = format!(
                "The topic is a read-only copy of the mirror {name}; write to the source cluster, \
                 or end the mirroring with `corelog mirror promote {name}`."
            );
            ApiError::new(ErrorCode::PolicyViolation, why)
        }
        (MirrorRefusal::NotMirrored, _) => ApiError::new(
            ErrorCode::PolicyViolation,
            "The topic is not mirrored; only mirrors may use the client id corelog-mirror.",
        ),
        (MirrorRefusal::MissedMarker(at), _) => {
            let why = format!(
                "The source no longer has the marker of a transaction that ends by offset {at}; \
                 delete the local topic to copy it again. If the topic was just adopted, that \
                 transaction is a local one: end it with `corelog mirror failover --topics`."
            );
            ApiError::new(ErrorCode::InvalidRecord, why)
        }
    }
}

/// Copied batches that have failed their check.
pub(crate) fn invalid(invalid: InvalidCopy) -> ApiError {
    let code = match invalid {
        InvalidCopy::Frame(_) | InvalidCopy::Crc(_) => ErrorCode::CorruptMessage,
        InvalidCopy::TooLarge(_) => ErrorCode::MessageTooLarge,
        InvalidCopy::Header(..) => ErrorCode::InvalidRecord,
    };
    ApiError::new(code, format!("The copy is refused: {invalid}; check the source's partition."))
}
