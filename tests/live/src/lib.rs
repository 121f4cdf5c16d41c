//! A real broker under test: its process, a blocking client, and one line per test.
//!
//! Everything is on loopback. The client is small on purpose: one connection, no retries and no
//! background threads, so that a test knows exactly what was sent and what was answered.

pub mod addresses;
pub mod calls;
pub mod client;
pub mod log_dirs;
pub mod metrics;
pub mod pauses;
pub mod process;
pub mod report;
