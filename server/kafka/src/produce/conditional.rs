//! The conditional append with which every node's schema registry writes its topic. The batch's
//! base offset is the log end offset that the writer expects.
//!
//! Kafka and older Corelog refuse a nonzero base offset, whereas they would ignore a tagged field.

use corelog_core::record::BatchHeader;

use crate::authorization::is_broker;
use crate::call::Call;

/// The topic of the schema registry. Only its first partition is used.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// Whether a batch with `acks=all` is a conditional append by a client that may make one.
pub(crate) fn is_conditional(call: &Call, (topic, index): (&str, i32), batch: &[u8]) -> bool {
    // A retry of an idempotent producer would be acknowledged as a duplicate, without a comparison.
    let has_condition = |header: BatchHeader| {
        header.base_offset.0 > 0 && header.producer().is_none() && !header.is_transactional()
    };
    (topic, index) == (SCHEMAS_TOPIC, 0)
        && BatchHeader::parse(batch).is_ok_and(has_condition)
        && is_broker(&call.broker, &call.client)
}
