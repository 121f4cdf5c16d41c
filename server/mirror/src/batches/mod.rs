//! Turns fetched bytes into batches for the local log, and compares the two logs. No I/O.

mod batch;
mod comparison;
mod legacy;
mod reader;
mod run;

pub use batch::Malformed;
pub use comparison::{Comparison, compare};
pub use run::{Run, fill, prepare};

#[cfg(test)]
mod tests;
