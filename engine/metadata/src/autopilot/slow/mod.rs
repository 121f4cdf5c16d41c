//! Finds a slow broker, and decides when it is sidelined (docs/design/slow-brokers.md).
//!
//! - `timings`: what brokers measure
//! - `evidence`: which brokers look slow in one set of measurements
//! - `stored`: the state in the metadata
//! - `judge`: the verdicts over time

mod evidence;
mod judge;
mod stored;
#[cfg(test)]
mod tests;
mod timings;

pub use judge::{Judge, Ruling};
pub use timings::{Effort, Recent, Timings, WATCHED};
