//! What the broker does, in numbers.
//!
//! ```text
//! shard (counts) ── monitor (questions, answers) ──▶ collect ──▶ report ──▶ prometheus, or JSON
//! ```
//!
//! Only `shard` runs on a shard's thread. Summing, sorting and printing are the control thread's.

pub(crate) mod collect;
pub(crate) mod histogram;
mod label;
pub(crate) mod monitor;
pub(crate) mod prometheus;
pub(crate) mod report;
pub(crate) mod shard;
pub(crate) mod telemetry;
pub(crate) mod traffic;
