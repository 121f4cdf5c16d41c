//! The integration tests of the core, in one binary.

mod files;
mod indexes;
mod reports;
mod steps;
