//! The objects of tiered storage and backups, and their catalog. No I/O, no clock.

pub mod catalog;
pub mod cluster;
mod frame;
pub mod history;
pub mod keys;
pub mod load;
pub mod manifest;
pub mod memory;
pub mod object;
pub mod page;
pub mod past;
pub mod store;

pub use frame::Malformed;

#[cfg(test)]
mod tests;
