//! Turns fetched bytes into batches for the local log, and compares the two logs. No I/O.

mod batch;
mod comparison;
mod expansion;
mod legacy;
mod limits;
mod malformed;
mod reader;
mod run;

pub(crate) use comparison::Digest;
pub use comparison::{Comparison, compare};
pub(crate) use expansion::expand;
pub use limits::restrict_memory;
pub(crate) use limits::{BATCH_MAX, HEAP_PER_BYTE, limits};
pub use malformed::Malformed;
pub use run::{Run, fill, prepare};

#[cfg(test)]
mod tests;
