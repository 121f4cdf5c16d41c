//! Basic types, record batches and producer state. No I/O, no clock.

#[doc(hidden)]
pub mod big_endian;
pub mod file;
pub mod finding;
pub mod id;
pub mod invariant;
pub mod limits;
#[doc(hidden)]
pub mod little_endian;
pub mod position;
pub mod producer;
pub mod record;
#[doc(hidden)]
pub mod sorted;
pub mod steady_time;
