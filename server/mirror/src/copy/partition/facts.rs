//! What a partition's machine is told, and what it asks for.

use serde::{Deserialize, Serialize};

use crate::copy::lag::Millis;
use crate::copy::problems::Break;
use crate::copy::sample::Sample;

/// What outlasts a copier. Other releases read it, so fields are only ever added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Checkpoint {
    /// The offset after the last batch that was given to the log.
    pub(crate) next: i64,
    pub(crate) source_end: Option<i64>,
    pub(crate) contact: Option<Millis>,
    pub(crate) caught_up: Option<Millis>,
    pub(crate) copied: Option<Millis>,
    /// Whether the log has never had a record.
    pub(crate) is_blank: bool,
    /// Whether the copy has never been complete.
    pub(crate) is_first: bool,
    pub(in crate::copy) stop: Option<Break>,
}

/// The local log.
#[derive(Clone, Debug, Default)]
pub(in crate::copy) struct Located {
    pub(crate) start: i64,
    /// The high watermark.
    pub(crate) end: i64,
    pub(crate) sample: Option<Sample>,
    /// The producers with open transactions.
    pub(crate) open: Vec<i64>,
}

/// The source's offsets, as a fetch tells them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    pub(crate) start: i64,
    pub(crate) stable: i64,
    /// The high watermark.
    pub(crate) end: i64,
}

/// A response of the source.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Contact {
    /// When the request was sent.
    pub(crate) sent: Millis,
    /// When the source has read its logs.
    pub(crate) read: Millis,
    /// Whether no partition had records, so that no limit has held any back.
    pub(crate) is_empty: bool,
}

/// What to fetch. An answer counts only while the partition still wants the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Want {
    pub(crate) offset: i64,
    /// What is enough for a comparison.
    pub(crate) bytes: Option<usize>,
    /// Counts the comparisons.
    pub(crate) round: u64,
}
