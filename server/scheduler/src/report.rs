//! What the scheduler tells its broker.

use serde::{Deserialize, Serialize};

/// The state of one partition of a holding topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionReport {
    /// The holding topic.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The unsent records. `None` until the log has been read to its end.
    pub waiting: Option<u64>,
    /// The unsent record that is due first.
    pub next: Option<Due>,
    /// Records that this process has sent.
    pub sent: u64,
    /// Times that the target has refused a record.
    pub refused: u64,
    /// Waiting records that were deleted, and so never sent.
    pub deleted: u64,
    /// The target's reason, while a refused record waits.
    pub refusal: Option<String>,
    /// Why records are not sent, once that has lasted for some seconds.
    pub problem: Option<String>,
}

/// A waiting record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Due {
    /// When it is due, in milliseconds since 1970.
    pub at_ms: i64,
    /// Its offset. For a record that is not in memory, an offset before it.
    pub offset: i64,
}
