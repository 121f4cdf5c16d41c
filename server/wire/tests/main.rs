//! The integration tests of the wire format, in one binary. `hostile.rs` is a binary of its own,
//! because it counts the allocations of its whole process.

mod holes;
mod known_bytes;
mod oracle;
