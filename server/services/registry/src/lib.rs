//! The schema registry, with Confluent's routes and `_schemas` topic.
//!
//! Every node follows the topic into a `State`. A request that changes something is a pure
//! decision (`decide`), whose records are appended on condition that the log has not grown since
//! (`store`). `http` and the REST proxy reach both through [`Registry`], which checks rights.

mod http;
mod registry;

mod access;
mod broker;
mod store;

mod catalog;
mod decide;
pub mod history;
pub mod index;
mod room;
mod state;

mod changes;
mod config;
mod contract;
mod definition;
mod error;
mod lenient;
mod limits;
mod record;
mod subject;

#[cfg(test)]
mod tests;

pub use broker::Broker;
pub use config::Defaults;
pub use http::router;
pub use registry::{Registered, Registry};
pub use room::{FINDING, Room};
pub use store::Settings;
