//! The objects of tiered storage and backups, and their catalog. No I/O, no clock.

pub mod manifest;
pub mod store;
