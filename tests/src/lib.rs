//! Tests that cross crates.

#[path = "../sim/mod.rs"]
pub mod sim;
