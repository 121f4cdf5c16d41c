//! The autopilot's simulator: the real planner and image, with a model of the brokers and of the
//! controller (docs/design/autopilot.md#the-simulator).
//!
//! - `random`, `traffic`: seeded numbers; the topics and their waves
//! - `world`, `controller`, `reports`: the cluster; its changes; what its brokers say of it
//! - `spread`, `checker`: the rules; `run`: one round after another
//! - `events`: what befalls the cluster
//! - `cases`, `commands`, `planted`, `month`, `figures`: the tests

mod cases;
mod checker;
mod commands;
mod controller;
mod events;
mod figures;
mod month;
mod planted;
mod random;
mod reports;
mod run;
mod spread;
mod traffic;
mod world;
