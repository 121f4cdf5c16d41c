//! How loads are measured and reported.
//!
//! A load sends records of [`random`] digits, in an open loop by a [`schedule`]; a [`mark`] in a
//! record says when it was due. Its [`latencies`] and what a [`process`] used for it are told in a
//! [`report`]. Command lines say where with an [`address`], and how much and how long in [`units`].
//! [`disk`] measures the disk without a broker.

pub mod address;
pub mod devices;
pub mod disk;
pub mod latencies;
pub mod mark;
pub mod process;
pub mod random;
pub mod report;
pub mod schedule;
pub mod units;
