//! The client against a mock cluster, and its view of a cluster.

mod connection;
pub(super) mod mock;
mod pool;
mod records;
mod transactions;
mod view;
