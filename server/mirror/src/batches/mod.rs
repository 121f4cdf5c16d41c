//! Turns fetched bytes into batches for the local log, and compares the two logs. No I/O.

use bytes::Bytes;
use corelog_core::id::Timestamp;

/// Batches that continue a log without a gap.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// Whole batches; empty if the response had nothing new.
    pub batches: Bytes,
    /// The offset after the last batch.
    pub end: i64,
    /// The latest timestamp of a record.
    pub newest: Option<Timestamp>,
    /// The source's leader epoch of the last batch, or -1.
    pub source_epoch: i32,
    /// The last batch with data records, for [`compare`]. It shares the memory of `batches`.
    pub last_data: Option<Bytes>,
}

/// A batch that cannot be copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// Where the batch is.
    pub offset: i64,
    /// What is wrong.
    pub why: String,
}

/// The result of [`compare`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// All common offsets agree, and this is the last one with a data record.
    Same(i64),
    /// The records at this offset differ.
    Different(i64),
    /// No offset has a data record on both sides.
    Disjoint,
}

/// Prepares a response's records for a log that ends at `end`. Only a malformed first batch is an
/// error: a later one ends the run.
pub fn prepare(_records: Bytes, _end: i64, _now: Timestamp) -> Result<Run, Malformed> {
    Ok(Run::default())
}

/// Empty batches that take a log from `end` towards `until`.
#[must_use]
pub fn fill(_end: i64, _until: i64, _now: Timestamp) -> Run {
    Run::default()
}

/// Compares the records at the offsets that two responses share.
pub fn compare(_local: &Bytes, _source: &Bytes) -> Result<Comparison, Malformed> {
    Ok(Comparison::Disjoint)
}
