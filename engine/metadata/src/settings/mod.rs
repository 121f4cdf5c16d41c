//! The settings that a config gives to the machines of the core.

pub mod caching;
pub mod cluster;
pub mod controller;
pub mod log;
pub mod throttle;
