//! The controllers' consensus: storage, transport and voter changes around openraft, and the driver
//! of the core's controller.
//!
//! Only [`host`] uses threads, files, sockets, clocks and randomness. The rest gets them from a
//! [`Platform`](platform::Platform), so a simulator runs the same code under a seed.
//!
//! Modules, lowest first:
//!
//! - [`options`], [`error`], [`platform`]: a node's settings and environment
//! - `types`, `codec`: openraft's types, and their bytes on disk and on the wire
//! - [`store`]: the quorum directory
//! - `message`, `network`: the requests between controllers, and their sender
//! - [`inspect`]: a view of those requests, for the simulator
//! - [`node`]: one running controller
//! - [`host`]: a node on tokio

mod codec;
pub mod error;
pub mod host;
pub mod inspect;
mod message;
mod network;
pub mod node;
pub mod options;
pub mod platform;
pub mod store;
#[cfg(test)]
mod tests;
mod types;

pub use host::{Handle, Running, Service, start};
pub use options::{Founding, Options};
