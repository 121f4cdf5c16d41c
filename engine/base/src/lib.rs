//! Basic types, record batches and producer state. No I/O, no clock.

pub mod big_endian;
pub mod file;
pub mod id;
pub mod invariant;
pub mod limits;
pub mod little_endian;
pub mod position;
pub mod producer;
pub mod record;
pub mod sorted;
