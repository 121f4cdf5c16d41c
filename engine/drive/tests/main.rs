//! The integration tests of the driver, in one binary.

mod common;

mod append_and_read;
mod cores;
mod damage;
mod directory;
mod fallback;
mod frames;
mod handoff;
mod record;
mod restart;
mod splice;
mod vanished;
